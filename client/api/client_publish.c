/* SPDX-License-Identifier: Apache-2.0 */
/* Implements CURVINE_PUBLISH: syncs the file, finds the directory, and has the master give the file its name. */
#include <errno.h>

#include "base/error.h"
#include "client/api/client_steps.h"
#include "client/content/client_content.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

_Static_assert(CURVINE_IF_NOT_FOUND + 1 == KEY_NOT_FOUND, "client_codec.c adds one");

static void on_published(struct path_call *p, int result)
{
    if (result < 0)
        return path_end(p, result);
    p->request->attr = p->step.attr;
    p->insists = true;
    path_step(p, &(struct curvine_request){.op = CURVINE_FSYNC, .inode = p->attr.inode}, path_end);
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
        result = client_path_split(p->path2, &(struct text){}, &p->last2);
    result < 0 ? path_end(p, result) : path_find_place(p, place_found);
}

/* Continues a PUBLISH after its sync, unless the file has ever lost writes. fsync reports a loss only once, and a
 * second attempt must not publish the damaged file. */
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
