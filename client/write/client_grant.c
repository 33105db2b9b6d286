/* SPDX-License-Identifier: Apache-2.0 */
/* Requests the right to write blocks (a grant) from the master, and applies the response to the layout. A file has one
 * such request in flight at a time. */
#include <stdlib.h>

#include "client/write/client_piece.h"

#define GRANT_AHEAD 4 /* the most blocks that a sequential writer requests at a time */

/* Carries the record of unsynced writes over to a new grant. If the block still had our epoch just before this grant,
 * it was not copied to another worker in between. So an fsync may refer to our writes by the grant's new version. */
static void carry_unsynced(struct client_extent *e, const struct rec_extent *r)
{
    if (!e || !r->before || r->before != e->epoch)
        return;
    e->unsynced = e->unsynced == e->version ? r->version : e->unsynced;
    e->syncing = e->syncing == e->version ? r->version : e->syncing;
}

int client_grant_take(struct client_inode *in, const struct msg_write_grant_response *a)
{
    int r = 0;
    client_overwrites_update(in, &a->layout, 0);
    pthread_rwlock_wrlock(&in->lock);
    if (a->layout.block_shift && in->layout.extent_count == 0)
        in->layout.shift = a->layout.block_shift;
    in->layout.marks = a->layout.marks;
    if (in->layout.base_version != a->layout.base_version) {
        in->layout.base_version = a->layout.base_version;
        client_extents_drop_saved(in);
    }
    rec_for_each (extent, e, &a->layout.extents) {
        struct client_extent *old = client_extent_find(in, e.block);
        carry_unsynced(old, &e);
        bool ours = old && old->ours && !client_extent_taken(in, old, &e, true);
        uint32_t written = ours ? old->valid : 0;
        uint64_t min_epoch = written ? old->min_epoch : 0;
        /* The master may have handled this grant before a commit that we sent earlier. That commit may be repeated only
         * if the block still has its committed length. A shorter block was truncated by another client. */
        bool carried = ours && e.valid_length >= old->committed;
        if (r == 0)
            r = client_extent_put(in, &e, true);
        struct client_extent *x = client_extent_find(in, e.block);
        if (r == 0 && x) { /* what we wrote under our previous grant stays valid under this one */
            x->valid = max(x->valid, written);
            x->min_epoch = max(x->min_epoch, min_epoch);
            x->carried = carried;
        }
    }
    in->layout.base_bytes = a->layout.base_bytes;
    in->layout.flags = a->layout.flags;
    pthread_rwlock_unlock(&in->lock);
    in->layout.version = a->attr.version;
    in->layout.generation++;
    client_chunks_drop_stale(in);
    return r;
}

/* Returns a worker that seems to be down although the master may not know it yet, or 0. New blocks should avoid it. */
static uint64_t suspect_worker(const struct client_inode *in)
{
    const struct client_content *c = in->cv->content;
    for (unsigned i = 0; in->layout.marks && i < c->worker_count; i++)
        if (c->workers[i]->up && client_worker_is_suspect(c->workers[i]))
            return c->workers[i]->id;
    return 0;
}

static bool has_piece_in_flight(const struct client_inode *in, uint32_t block)
{
    list_for_each (e, &in->writer->pieces) {
        const struct client_piece *p = list_entry(e, struct client_piece, link);
        if (p->block == block && p->state == PIECE_SENT)
            return true;
    }
    return false;
}

/* Returns how many blocks a grant requests. A sequential writer requests several, but none that it is already
 * writing: a new epoch would start from the committed length. */
static uint32_t blocks_to_request(const struct client_inode *in, uint32_t block)
{
    uint32_t most =
        block && block == in->writer->grant_next ? min(in->pending.grant_count * 2, (uint32_t)GRANT_AHEAD) : 1;
    for (uint32_t n = 1; n < most; n++) {
        const struct client_extent *e = client_extent_find(in, block + n);
        if (e && max(e->valid, e->sent) > e->committed)
            return n;
    }
    return most;
}

/* Requests a grant for a block. A grant that moves the block to another worker waits for the block's writes in
 * flight, so that the old worker acknowledges nothing afterwards. A grant for overwriting or renewing waits
 * likewise, since it may bring a new epoch. */
void client_grant_want(struct client_inode *in, uint32_t block, bool overwrites, uint64_t deadline_ns,
                       void (*done)(struct client_master_call *m, int result))
{
    const struct client_extent *e = client_extent_find(in, block);
    uint64_t avoid = e && !e->valid ? e->avoid : 0;
    if (in->pending.grant_call || in->pending.reopening || in->cv->state == CLIENT_CLOSING ||
        ((avoid || (e && (e->overwrites || e->renews))) && has_piece_in_flight(in, block)))
        return;
    if (e && e->renews && e->valid > e->committed && client_inode_dirty(in)) {
        in->writer->dirty_since_ns = 0; /* the next tick commits */
        return;
    }
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return;
    m->user = in;
    in->pending.grant_call = m;
    client_inode_ref(in);
    in->pending.grant_count = blocks_to_request(in, block);
    in->pending.grant_first = block;
    in->writer->grant_renews = e && e->renews;
    struct msg_write_grant q = {
        .inode = in->inode,
        .handle = client_reopen_handle(in, in->writer->grant_handle),
        .first_block = block,
        .count = in->pending.grant_count,
        .near = client_near_worker(in->cv),
        .avoid = e ? avoid : suspect_worker(in),
        .flags = GRANT_ALWAYS | (overwrites || (e && e->overwrites) ? GRANT_OVERWRITE : 0) |
                 (in->writer->grant_renews ? GRANT_RENEW : 0),
    };
    if (in->overwrites.ours == OVERWRITE_WANTED) {
        in->overwrites.ours = OVERWRITE_REQUESTED;
        q.flags |= GRANT_IN_PLACE;
    }
    m->q.offset = in->writer->grant_handle;
    client_head(in, &q.head);
    client_master_call(in->cv, m, MSG_write_grant, true, false, msg_write_grant_desc(), &q, deadline_ns, done);
    /* Remember the deadline as the call has rounded it up. A later deadline would count as progress, and give the
     * writes more time. */
    in->writer->grant_deadline_ns = call_of(&m->q)->lead.deadline_ns;
}
