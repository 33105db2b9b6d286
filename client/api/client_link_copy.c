/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Emulates a hard link by a copy. An object has only one key. So in an attachment that writes back, a link publishes a
 * copy if the name is absent. That is enough for programs that commit by link and unlink. A change in place
 * would reach only one of the two files. So the master refuses to open them for writing (meta_link_copies.h), and we
 * refuse writes through the descriptors that were open before.
 *
 *      stat --> open --> create without a name --> read and write --> sync --> publish --> close both
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/error.h"
#include "client/api/client_steps.h"
#include "client/content/client_content.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define PIECE_BYTES (4u << 20)

struct link_copy {
    struct curvine_file *from, *to;
    uint64_t offset, size;
    uint32_t mode;
    char buffer[];
};

/* Closes the next open file of the copy. Errors are ignored: a file that was published is in the store, and any other
 * is gone. */
static void close_next(struct path_call *p, int result)
{
    struct curvine_file *file = p->copy->to ? take(p->copy->to) : take(p->copy->from);
    if (file)
        return path_step(p, &(struct curvine_request){.op = CURVINE_RELEASE, .file = file}, close_next);
    free(p->copy);
    path_end(p, p->result);
}

static void finish(struct path_call *p, int result)
{
    p->result = result;
    p->insists = true;
    close_next(p, 0);
}

/* Sets whether the source's open files refuse writes: for now, or for good. */
static void mark_open_files(const struct path_call *p, bool is_being_linked, bool is_linked)
{
    const struct client_inode *in = client_inode_find(p->cv, p->inode2);
    if (!in)
        return;
    list_for_each (e, &in->open_files) {
        struct curvine_file *f = list_entry(e, struct curvine_file, link);
        f->is_being_linked = is_being_linked;
        f->is_linked |= is_linked;
    }
}

static void on_published(struct path_call *p, int result)
{
    mark_open_files(p, false, result == 0);
    p->request->attr = p->step.attr;
    p->request->parent = p->step.parent;
    p->request->lease_ms = 0; /* the attributes get no lease, because closing the files takes time */
    finish(p, result);
}

static void on_synced(struct path_call *p, int result)
{
    const struct curvine_request publish = {.op = CURVINE_PUBLISH,
                                            .inode = p->attr.inode,
                                            .inode2 = curvine_file_inode(p->copy->to),
                                            .name = p->last,
                                            .flags = CURVINE_IF_ABSENT,
                                            .mode = PUBLISH_LIKE,
                                            .offset = p->inode2};
    if (result < 0 || curvine_file_size(p->copy->from) != p->copy->size)
        return finish(p, result < 0 ? result : -CV_FILE_CHANGED);
    mark_open_files(p, true, false);
    path_step(p, &publish, on_published);
}

static void copy_next(struct path_call *p, int written);

static void on_read(struct path_call *p, int n)
{
    struct link_copy *c = p->copy;
    const struct curvine_request write = {
        .op = CURVINE_WRITE, .file = c->to, .offset = c->offset, .value = {c->buffer, (uint32_t)n}};
    n <= 0 ? finish(p, n ?: -CV_FILE_CHANGED) : path_step(p, &write, copy_next);
}

static void copy_next(struct path_call *p, int written)
{
    struct link_copy *c = p->copy;
    if (written < 0)
        return finish(p, written);
    c->offset += (uint64_t)written;
    const struct curvine_request read = {.op = CURVINE_READ,
                                         .file = c->from,
                                         .offset = c->offset,
                                         .length = (uint32_t)min(c->size - c->offset, (uint64_t)PIECE_BYTES),
                                         .buffer = c->buffer};
    if (read.length)
        path_step(p, &read, on_read);
    else
        path_step(p, &(struct curvine_request){.op = CURVINE_FSYNC, .file = c->to}, on_synced);
}

static void on_created(struct path_call *p, int result)
{
    p->copy->to = result < 0 ? NULL : p->step.file;
    copy_next(p, min(result, 0));
}

static void on_opened(struct path_call *p, int result)
{
    struct link_copy *c = p->copy;
    if (result < 0)
        return finish(p, result);
    c->from = p->step.file;
    c->size = curvine_file_size(c->from);
    const struct curvine_request create = {
        .op = CURVINE_CREATE, .inode = p->attr.inode, .name = {"", 0}, .mode = c->mode, .flags = O_RDWR | OPEN_UNNAMED};
    path_step(p, &create, on_created);
}

static void on_target(struct path_call *p, int result)
{
    const struct curvine_request make = {
        .op = CURVINE_SYMLINK, .inode = p->attr.inode, .name = p->last, .value = p->step.data};
    result < 0 ? path_end(p, result) : path_step(p, &make, path_end_as_step);
}

static void on_stat(struct path_call *p, int result)
{
    const struct curvine_attr a = p->step.attr;
    if (result < 0 || !(a.flags & ATTR_PUBLISHES) || a.flags & (CURVINE_IMMUTABLE | CURVINE_APPEND_ONLY) ||
        !(S_ISREG(a.mode) || S_ISLNK(a.mode)))
        return path_end(p, result < 0 ? result : -EPERM);
    if (S_ISLNK(a.mode))
        return path_step(p, &(struct curvine_request){.op = CURVINE_READLINK, .inode = a.inode}, on_target);
    p->copy = malloc(sizeof(*p->copy) + PIECE_BYTES);
    if (!p->copy)
        return path_end(p, -ENOMEM);
    *p->copy = (struct link_copy){.mode = a.mode & 0777};
    path_step(p, &(struct curvine_request){.op = CURVINE_OPEN, .inode = a.inode, .flags = O_RDONLY | CURVINE_ONE_STATE},
              on_opened);
}

void path_link_copy(struct path_call *p)
{
    path_step(p, &(struct curvine_request){.op = CURVINE_GETATTR, .inode = p->inode2}, on_stat);
}
