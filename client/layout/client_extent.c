/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an inode's written blocks (extents) sorted by number, and describes a block for messages to workers. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/data/search.h"
#include "client/layout/client_layout.h"

/* Returns the index of the first extent at or after this block. */
static uint32_t extent_place(const struct client_inode *in, uint32_t block)
{
    return search_first(i, in->layout.extent_count, in->layout.extents[i].block >= block);
}

struct client_extent *client_extent_find(const struct client_inode *in, uint32_t block)
{
    uint32_t i = extent_place(in, block);
    return i < in->layout.extent_count && in->layout.extents[i].block == block ? &in->layout.extents[i] : NULL;
}

struct client_extent *client_extent_from(const struct client_inode *in, uint32_t block)
{
    uint32_t i = extent_place(in, block);
    return i < in->layout.extent_count ? &in->layout.extents[i] : NULL;
}

bool client_extent_has(const struct client_extent *e, uint64_t worker)
{
    for (uint32_t k = 0; k < e->replica_count; k++)
        if (e->replicas[k] == worker)
            return true;
    return false;
}

bool client_extent_shows_past(const struct client_inode *in, const struct client_extent *e)
{
    return e && e->valid && (e->min_epoch || e->valid > client_base_length(in, e->block));
}

bool client_extent_reads_from(const struct client_extent *e, uint64_t worker)
{
    return e->unsettled ? e->replicas[0] == worker : client_extent_has(e, worker);
}

/* Removes the replicas that the master no longer names. Under one epoch the master's list only shrinks, so the order
 * of its responses does not matter. */
void client_extent_narrow(struct client_extent *e, const struct rec_extent *r)
{
    uint64_t left[CLIENT_REPLICAS_MAX];
    uint8_t n = 0;
    for (uint32_t at = 0; at + 8 <= r->replicas.n && n < e->replica_count; at += 8)
        if (client_extent_has(e, get_le64(r->replicas.p + at)))
            left[n++] = get_le64(r->replicas.p + at);
    if (!n)
        return;
    memcpy(e->replicas, left, n * sizeof(left[0]));
    e->replica_count = n;
    e->unsettled = n > 1 && (e->unsettled || r->unsettled);
}

/* Returns whether r names a worker that we did not write to. */
static bool has_moved(const struct client_extent *e, const struct rec_extent *r)
{
    for (uint32_t k = 0; k < CLIENT_REPLICAS_MAX && 8 * (k + 1) <= r->replicas.n; k++)
        if (!client_extent_has(e, get_le64(r->replicas.p + (size_t)8 * k)))
            return true;
    return false;
}

/* Returns whether another client has been granted our block since our grant, going by the master's extent r. The
 * block's worker has then truncated it to the length that the master knew. A newer epoch usually shows that, with two
 * exceptions: r comes from a grant that does not name the block's previous epoch (r->before), or our session has ended,
 * which brings new epochs too. If the block has also moved to a worker that we did not write to, the result is true in
 * any case, since that worker has only what the master knew. */
bool client_extent_taken(const struct client_inode *in, const struct client_extent *e, const struct rec_extent *r,
                         bool granted)
{
    return e && e->ours && r->epoch > e->epoch &&
           (has_moved(e, r) || (e->session == in->cv->session && (!granted || (r->before && r->before != e->epoch))));
}

/* Adds or updates the extent of a block, under the lock. If the grant is the same as before, our uncommitted length is
 * kept. */
int client_extent_put(struct client_inode *in, const struct rec_extent *r, bool granted)
{
    uint32_t i = extent_place(in, r->block);
    bool there = i < in->layout.extent_count && in->layout.extents[i].block == r->block;
    if (r->valid_length > client_block_bytes(in) || r->replicas.n % 8 || !r->replicas.n)
        return -CV_BAD_MESSAGE;
    if (there && in->layout.extents[i].epoch > r->epoch) /* the response is older than our extent */
        return 0;
    if (!there) {
        int err = array_reserve(&in->layout.extents, &in->layout.extent_capacity, in->layout.extent_count + 1, 4);
        if (err < 0)
            return err;
        memmove(&in->layout.extents[i + 1], &in->layout.extents[i],
                (in->layout.extent_count - i) * sizeof(in->layout.extents[0]));
        in->layout.extent_count++;
        in->layout.extents[i] = (struct client_extent){.block = r->block};
    }
    struct client_extent *e = &in->layout.extents[i];
    bool same = there && e->version == r->version && e->epoch == r->epoch;
    /* Report a loss if acknowledged data is gone. It is no loss if the file was truncated after our write was
     * committed. */
    bool truncated = there && r->valid_length < e->committed;
    bool lost = there && (truncated ? e->written > in->pending.committed_generation : e->valid > e->committed);
    if (lost && (!in->pending.commit_call || e->valid > r->valid_length) && client_extent_taken(in, e, r, granted))
        in->ops->lost(in, -CV_STALE_EPOCH);
    e->granted = granted || (same && e->granted);
    e->ours = granted || (same && e->ours);
    e->avoid = same && !granted ? e->avoid : 0;
    e->valid = same ? max(e->valid, r->valid_length) : r->valid_length;
    e->committed = same ? max(e->committed, r->valid_length) : r->valid_length;
    if (!same) {
        e->recount = e->counted = e->renews = false;
        e->sent = 0;
        e->late = 0;
    }
    if (!e->recount && !e->counted)
        e->holes = r->holes;
    e->min_epoch = same ? max(e->min_epoch, r->min_epoch) : r->min_epoch;
    e->copy_version = 0;
    e->version = r->version;
    e->epoch = r->epoch;
    e->session = in->cv->session;
    e->overwrites &= !granted;
    in->layout.replicated |= in->layout.marks && r->replicas.n > 8;
    if (same) {
        client_extent_narrow(e, r);
        return 0;
    }
    e->unsettled = r->unsettled;
    e->replica_count = (uint8_t)min(r->replicas.n / 8, (uint32_t)CLIENT_REPLICAS_MAX);
    for (unsigned k = 0; k < e->replica_count; k++)
        e->replicas[k] = get_le64(r->replicas.p + (size_t)8 * k);
    return 0;
}

/* Drops the extents in [first, end) that the response does not name. */
void client_extents_drop(struct client_inode *in, const struct rec_layout *l, uint32_t first, uint32_t end)
{
    struct wire_list rest = l->extents; /* sorted by block, like ours */
    struct rec_extent r;
    bool more = wire_list_next(rec_extent_desc(), &rest, &r);
    uint32_t to = extent_place(in, first);
    for (uint32_t i = to; i < in->layout.extent_count; i++) {
        while (more && r.block < in->layout.extents[i].block)
            more = wire_list_next(rec_extent_desc(), &rest, &r);
        if (in->layout.extents[i].block >= end || (more && r.block == in->layout.extents[i].block))
            in->layout.extents[to++] = in->layout.extents[i];
    }
    in->layout.extent_count = to;
}

void client_extents_drop_saved(struct client_inode *in)
{
    uint32_t to = 0;
    for (uint32_t i = 0; i < in->layout.extent_count; i++)
        if (in->layout.extents[i].version > in->layout.base_version)
            in->layout.extents[to++] = in->layout.extents[i];
    in->layout.extent_count = to;
}

uint32_t client_base_length(const struct client_inode *in, uint32_t block)
{
    uint64_t start = (uint64_t)block << in->layout.shift;
    return in->layout.base_bytes > start
               ? (uint32_t)min(in->layout.base_bytes - start, (uint64_t)client_block_bytes(in))
               : 0;
}

void client_block_desc(const struct client_inode *in, uint32_t block, struct rec_block *ret)
{
    const struct client_extent *e = client_extent_find(in, block);
    uint32_t base = client_base_length(in, block);
    *ret = (struct rec_block){
        .inode = in->inode,
        .index = block,
        .version = e ? e->version : in->layout.base_version,
        .epoch = e ? e->epoch : 0,
        .valid_length = e ? e->valid : base,
        .base_version = in->layout.base_version,
        .base_length = base,
        .block_bytes = client_block_bytes(in),
        .file_bytes = max(in->layout.size, in->layout.base_bytes),
        .attachment = in->layout.attachment,
        .min_epoch = e ? e->min_epoch : 0,
        .unsettled = e && e->unsettled,
    };
}

/* Lists the workers that may have the block. Of replicas that may differ, only the first is read. */
unsigned client_block_owners(struct client_inode *in, uint32_t block, uint64_t ret[CLIENT_OWNERS_MAX])
{
    const struct client_extent *e = client_extent_find(in, block);
    const unsigned count = !e ? 0 : e->unsettled ? 1 : e->replica_count;
    return client_worker_map_choose(in->cv->content->worker_map, in->inode, block, e ? e->replicas : NULL, count, ret);
}
