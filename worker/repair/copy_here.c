/* SPDX-License-Identifier: Apache-2.0 */
/* Serves a block repair's requests to this same worker by direct calls, without the network. */
#include "worker/repair/copy_here.h"

#include "worker/block/store/block_lineage.h"
#include "worker/repair/copy_sums.h"
#include "worker/request/worker_request.h"

static bool write_whole(struct worker_core *c, const struct msg_block_write *m, const void *data, uint32_t n,
                        struct buf *response)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    struct block_whole whole = {worker_block_grant(&m->block), data, n};
    if (!m->whole || n > BLOCK_PACKED_MAX || worker_route_take(c->volumes, &m->block, ROUTE_WRITE, true, &route) < 0)
        return false;
    block_write_wholes(worker_route_store(route), &whole, 1);
    if (whole.result < 0)
        return false;
    c->written_bytes += n;
    return msg_block_write_response_encode(&(struct msg_block_write_response){.boot = worker_route_wrote(route, n)},
                                           response) == 0;
}

static bool put_lineage(struct worker_core *c, const struct msg_block_lineage *m)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_key key = worker_block_key(&m->block);
    return worker_route_take(c->volumes, &m->block, ROUTE_LOOKUP, true, &route) == 0 &&
           block_lineage_put(worker_route_store(route), &key, m->lineage) == 0;
}

bool copy_here(struct worker_core *c, uint16_t type, const void *message, const void *data, uint32_t n,
               struct buf *response)
{
    /* With several volumes, send a request: one disk may hang, and only a request has a deadline. */
    if (!worker_volumes_lone(c->volumes))
        return false;
    if (type == MSG_block_write)
        return write_whole(c, message, data, n, response);
    if (type == MSG_block_lineage)
        return put_lineage(c, message);
    if (type == MSG_block_sync) {
        const struct msg_block_sync *m = message;
        return m->boot &&
               /* If the boot id has changed, writes may be lost. Sending block_sync as a request would then fail
                * too. */
               worker_volumes_confirm(c->volumes, m->inode, m->boot) == 0;
    }
    const struct msg_block_sums *m = type == MSG_block_sums ? message : NULL;
    return m && m->target && copy_target_is_empty(c->volumes, &m->block) &&
           msg_block_sums_response_encode(&(struct msg_block_sums_response){.missing = 1}, response) == 0;
}
