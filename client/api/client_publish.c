/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of CURVINE_PUBLISH: sync the file, find the directory, and have the master give the file its name. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/random.h"
#include "client/api/client_steps.h"
#include "client/content/client_content.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

_Static_assert(CURVINE_IF_NOT_FOUND + 1 == KEY_NOT_FOUND, "client_codec.c adds one");

/* ---- in an older cluster. A link cannot replace a name, so the file has a temporary one for a moment. ---- */

static struct curvine_text temporary_name(const struct path_call *p)
{
    return (struct curvine_text){p->temporary, (uint32_t)strlen(p->temporary)};
}

static void link_as(struct path_call *p, struct curvine_text name, path_then *then)
{
    path_step(p,
              &(struct curvine_request){.op = CURVINE_LINK, .inode = p->attr.inode, .inode2 = p->inode2, .name = name},
              then);
}

static void on_named(struct path_call *p, int result)
{
    if (result < 0)
        return path_end(p, result);
    p->request->attr = p->step.attr;
    p->insists = true;
    path_step(p, &(struct curvine_request){.op = CURVINE_FSYNC, .inode = p->attr.inode}, path_end);
}

static void on_temporary_removed(struct path_call *p, int result)
{
    path_end(p, p->result);
}

static void on_renamed(struct path_call *p, int result)
{
    if (result == 0)
        return on_named(p, 0);
    p->result = result;
    path_step(p, &(struct curvine_request){.op = CURVINE_UNLINK, .inode = p->attr.inode, .name = temporary_name(p)},
              on_temporary_removed);
}

static void on_temporary_linked(struct path_call *p, int result)
{
    const struct curvine_request *q = p->request;
    const struct curvine_request rename = {.op = CURVINE_RENAME,
                                           .inode = p->attr.inode,
                                           .name = temporary_name(p),
                                           .inode2 = p->attr.inode,
                                           .value = p->last,
                                           .flags = q->flags == CURVINE_IF_SAME ? RENAME_IF_SAME : 0,
                                           .if_inode = q->if_inode,
                                           .if_version = q->if_version};
    result < 0 ? path_end(p, result) : path_step(p, &rename, on_renamed);
}

/* The rename decides. This lookup avoids most renames that would fail, after which the file could get no other name. */
static void on_replaced_stat(struct path_call *p, int result)
{
    const struct curvine_request *q = p->request;
    const struct curvine_attr *there = &p->step.attr;
    if (result < 0 && result != -ENOENT)
        return path_end(p, result);
    if (result == 0 && there->inode == p->inode2)
        return on_named(p, 0);
    if (q->flags == CURVINE_IF_SAME && (result < 0 || there->inode != q->if_inode || there->version != q->if_version))
        return path_end(p, -CV_CONFLICT);
    if (result == 0 && S_ISDIR(there->mode))
        return path_end(p, -EISDIR);
    if (p->cancelled)
        return path_end(p, -CV_CANCELLED);
    snprintf(p->temporary, sizeof(p->temporary), TEMPORARY_NAME "%016llx", (unsigned long long)random_u64());
    p->insists = true;
    link_as(p, temporary_name(p), on_temporary_linked);
}

static void replace(struct path_call *p)
{
    path_step(p, &(struct curvine_request){.op = CURVINE_LOOKUP, .inode = p->attr.inode, .name = p->last},
              on_replaced_stat);
}

static void on_linked(struct path_call *p, int result)
{
    result == -EEXIST && p->request->flags == CURVINE_ALWAYS ? replace(p) : on_named(p, result);
}

static void link_and_rename(struct path_call *p)
{
    if (p->request->flags != CURVINE_IF_SAME)
        link_as(p, p->last, on_linked);
    else if (p->attr.flags & CURVINE_BUCKET_FIRST)
        path_end(p, -EOPNOTSUPP);
    else
        replace(p);
}

/* ---- in one step ---- */

static void on_published(struct path_call *p, int result)
{
    if ((result == -CV_UNKNOWN_MESSAGE || result == -CV_LEVEL_TOO_LOW) && p->request->file)
        link_and_rename(p);
    else
        on_named(p, result);
}

static void place_found(struct path_call *p, int result)
{
    const struct curvine_request *q = p->request;
    const struct curvine_request publish = {.op = CURVINE_PUBLISH,
                                            .inode = p->attr.inode,
                                            .inode2 = p->inode2,
                                            .name = p->last,
                                            .value = p->inode2 ? p->last2 : p->value,
                                            .flags = q->flags,
                                            .mode = q->path_flags & CURVINE_KEEP_RIGHTS ? PUBLISH_KEEPS : 0,
                                            .umask = q->umask,
                                            .offset = p->inode2 ? 0 : q->inode2,
                                            .size = q->size,
                                            .if_inode = q->if_inode,
                                            .if_version = q->if_version};
    result < 0 ? path_end(p, result) : path_step(p, &publish, on_published);
}

static void staged_found(struct path_call *p, int result)
{
    p->inode2 = p->attr.inode;
    if (result == 0)
        result = client_path_split(p->path2, &(struct text){0}, &p->last2);
    result < 0 ? path_end(p, result) : path_find_place(p, place_found);
}

/* fsync reports lost writes once. A second attempt must not publish what is left. */
static void on_synced(struct path_call *p, int result)
{
    if (result == 0)
        result = client_writer_error(p->request->file->inode);
    result < 0 ? path_end(p, result) : path_find_place(p, place_found);
}

void path_publish(struct path_call *p)
{
    const struct curvine_request *q = p->request;
    if ((!q->file && !(p->head_flags & OP_AS_OBJECT)) || q->flags > CURVINE_IF_NOT_FOUND)
        return path_end(p, -EINVAL);
    if (!q->file)
        return p->path2 ? path_find(p, p->path2, 0, staged_found) : path_find_place(p, place_found);
    p->inode2 = curvine_file_inode(q->file);
    path_step(p, &(struct curvine_request){.op = CURVINE_FSYNC, .file = q->file}, on_synced);
}
