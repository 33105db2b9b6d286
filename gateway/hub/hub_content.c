/* SPDX-License-Identifier: Apache-2.0 */
/* Serves a Hub client's GET and HEAD of a file. The Hub would redirect, but the gateway sends the bytes itself. */
#include <fcntl.h>
#include <inttypes.h>

#include "gateway/hub/hub_call.h"

int hub_get_content(struct hub_call *c)
{
    struct exchange *x = c->x;
    struct curvine_file *file = NULL;
    struct curvine_attr attr;
    const char *id, *place;
    int r = hub_look_up(c, c->path, &attr);
    if (r < 0 || !S_ISREG(attr.mode))
        return r < 0 ? r : -ENOENT;
    if ((r = hub_content_id(c, &attr, NULL, &id)) < 0 || (r = hub_place(c, c->path, &place)) < 0)
        return r;
    struct download_range range = {0, attr.size};
    if (download_parse_range(&x->arena, header_of(x, "range"), attr.size, &range) < 0)
        return hub_refuse(c, 416, NULL, "the range begins after the file's %" PRIu64 " bytes", attr.size);
    if (equals(x->method, "HEAD"))
        x->head_length = range.length;
    else if ((r = files_open(c->cv, place, O_RDONLY | CURVINE_ONE_STATE, &file, NULL)) < 0 ||
             (r = download_init(&x->download, file, range.offset, range.length, !x->secure)) < 0)
        return r == -ENOENT ? -ESTALE : r;
    exchange_reply(x, "X-Repo-Commit", c->commit);
    exchange_reply(x, "ETag", arena_printf(&x->arena, "\"%s\"", id));
    exchange_reply(x, "Accept-Ranges", "bytes");
    exchange_reply(x, "Content-Type", "application/octet-stream");
    if (range.partial)
        exchange_reply(x, "Content-Range",
                       arena_printf(&x->arena, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, range.offset,
                                    range.offset + range.length - 1, attr.size));
    x->status = range.partial ? 206 : 200;
    return 0;
}
