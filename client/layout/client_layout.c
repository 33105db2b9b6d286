/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches and applies the layout and size that all open files of one inode share, and merges them with the writes of
 * this process. A layout is valid for lease_ms from when it was requested. While somebody reads, the tick renews it
 * earlier, so readers do not wait.
 *
 * A response may be older than what we know, if it was requested before a grant, commit or truncation of ours got its
 * response. "generation" counts those three events: a layout that was requested under another generation is ignored and
 * requested again.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/layout/client_layout.h"
#include "wire/written_copy.h"

#define LEASE_MIN_MS   200
#define LAYOUT_TIME_MS 3000
#define ALONE_MS       5000 /* a read-only file's layout stays valid for this long when no master responds */

/* ---- layouts ---------------------------------------------------------------------------------------------------- */

static int set_inline(struct client_inode *in, struct text data)
{
    in->pending.inline_reported |= data.n > 0;
    if (in->pending.inline_dirty) /* our inline content is newer than the response's */
        return 0;
    struct client_bytes *b = NULL;
    if (data.n) {
        b = client_bytes_new(data.n);
        if (!b)
            return -ENOMEM;
        memcpy(b->p, data.p, data.n);
    }
    client_bytes_unref(in->layout.inline_data);
    in->layout.inline_data = b;
    return 0;
}

/* Returns whether r's newer epoch may come from our own grant in flight. r is then ignored, since only that grant's
 * response says whether our writes are still valid. */
static bool awaits_grant_response(const struct client_inode *in, const struct rec_extent *r)
{
    const struct client_extent *e = client_extent_find(in, r->block);
    return in->pending.grant_call && r->block - in->pending.grant_first < in->pending.grant_count && e && e->ours &&
           r->epoch > e->epoch;
}

/* Lets the block be read from a host copy, if the layout allows that and has all that we know of the block. */
static int allow_copies(struct client_inode *in, const struct rec_layout *l, const struct rec_extent *r)
{
    struct client_extent *e = client_extent_find(in, r->block);
    const bool is_current =
        e->epoch == r->epoch && e->valid == r->valid_length && l->overwrites >= in->overwrites.reported;
    e->copy_version = is_current && !e->ours ? written_copy_version(l, r) : 0;
    return 0;
}

int client_layout_apply(struct client_inode *in, const struct rec_layout *l, bool whole)
{
    if (l->block_shift && (l->block_shift < CLIENT_SHIFT_MIN || l->block_shift > CLIENT_SHIFT_MAX))
        return -CV_BAD_MESSAGE;
    int r = 0;
    pthread_rwlock_wrlock(&in->lock);
    if (l->block_shift)
        in->layout.shift = l->block_shift;
    in->layout.base_version = l->base_version;
    in->layout.base_bytes = l->base_bytes;
    in->layout.attachment = l->attachment;
    in->layout.flags = l->flags;
    in->layout.marks = l->marks;
    in->layout.size_limit = l->size_limit;
    /* Keep our extents if the inline content is moving or has moved to block 0. Until our commit, the master names
     * only the inline content. */
    bool converted = l->inline_data.n && in->layout.extent_count &&
                     (in->pending.converting || (!in->layout.inline_data && client_inode_dirty(in)));
    uint32_t end = l->next_block ? l->next_block : UINT32_MAX;
    if (!converted)
        client_extents_drop(in, l, l->first_block, end);
    rec_for_each (extent, e, &l->extents)
        if (r == 0 && !awaits_grant_response(in, &e))
            r = client_extent_put(in, &e, false) ?: allow_copies(in, l, &e);
    if (whole || l->first_block <= in->layout.known_end || !in->layout.next_known) {
        in->layout.next_known = l->next_block != 0;
        in->layout.known_end = l->next_block ? l->next_block : 0;
    }
    if (r == 0 && l->first_block == 0 && !converted)
        r = set_inline(in, l->inline_data);
    pthread_rwlock_unlock(&in->lock);
    client_chunks_drop_stale(in);
    return r;
}

/* Returns where the pending writes end. A write that waits for the layout has no position yet, and must not preserve a
 * size that another client has truncated. */
static uint64_t end_of_writes(struct client_inode *in)
{
    uint64_t end = 0;
    list_for_each (e, &in->pending.writes) {
        const struct client_io *io = list_entry(e, struct client_io, order);
        if (io->gathered || io->request->op == CURVINE_WRITE)
            end = max(end, io->end);
    }
    return min(end, in->pending.size_next); /* cap at size_next, which leaves out writes that have failed */
}

void client_attr_apply(struct client_inode *in, const struct curvine_attr *attr, uint32_t lease_ms, uint64_t sent_ns)
{
    in->layout.lease_ms = max(lease_ms, (uint32_t)LEASE_MIN_MS);
    if (in->layout.version && attr->version != in->layout.version) /* written blocks may have been written again */
        client_chunks_drop(in, 0, 0, UINT32_MAX);
    in->layout.version = attr->version;
    client_times_update(in, attr);
    pthread_rwlock_wrlock(&in->lock);
    if (!client_inode_dirty(in)) {
        in->layout.size = attr->size;
        in->pending.size_next = max(end_of_writes(in), attr->size);
        in->layout.allocated_bytes = attr->blocks * 512;
        in->layout.fresh_bytes = 0;
    }
    in->layout.until_ns = min(sent_ns + in->layout.lease_ms * NS_PER_MS, client_session_until_ns(in->cv));
    pthread_rwlock_unlock(&in->lock);
}

void client_overwrites_update(struct client_inode *in, const struct rec_layout *l, uint64_t sent_ns)
{
    struct client_overwrites *o = &in->overwrites;
    o->reported = max((uint64_t)o->reported, l->overwrites);
    o->requested_ns = max(o->requested_ns, sent_ns);
    /* The count of overwrites stays valid for a lease only if a change of the file would bring us a notice. A leader
     * sends notices only for the handles that it knows. */
    if (sent_ns > o->noticed_ns && in->cv->notices.holder && !in->pending.reopening)
        o->until_ns = sent_ns + in->cv->lease_ms * NS_PER_MS;
}

void client_overwrites_noticed(struct client_inode *in)
{
    in->overwrites.until_ns = 0;
    in->overwrites.noticed_ns = clock_ns();
}

bool client_layout_ready(struct client_inode *in, uint32_t block)
{
    return clock_ns() < in->layout.until_ns && (!in->layout.next_known || block < in->layout.known_end);
}

/* Notifies the listener of a change whose notice was missed, or has overtaken an earlier response. */
static void check_version(struct client_inode *in, const struct curvine_attr *attr, uint64_t sent_ns)
{
    struct client_notices *s = &in->cv->notices;
    const struct rec_notice n = {
        .kind = NOTICE_INODE, .inode = in->inode, .version = attr->version, .size = attr->size};
    if (s->listener && attr->version != in->layout.version)
        s->checks_work = max(s->checks_work, s->listener->changed(s->listener, &n));
    client_layout_set_missed(in, in->layout.noticed_ns >= sent_ns);
}

static void on_layout(struct client_master_call *m, int result)
{
    struct client_inode *in = m->user;
    struct msg_layout_response a;
    uint64_t sent_ns = m->q.offset;
    if (result == 0)
        result = msg_layout_response_decode(m->response.p, m->response.n, &a);
    if (result == 0)
        client_overwrites_update(in, &a.layout, sent_ns);
    if (result == 0 && in->layout.requested_generation == in->layout.generation) {
        struct curvine_attr attr = {
            .size = a.attr.size,
            .blocks = a.attr.blocks,
            .mtime_ns = a.attr.mtime_ns,
            .ctime_ns = a.attr.ctime_ns,
            .version = a.attr.version,
        };
        if (in->layout.missed)
            check_version(in, &attr, sent_ns);
        result = client_layout_apply(in, &a.layout, false);
        if (result == 0)
            client_attr_apply(in, &attr, a.lease_ms, sent_ns);
        in->layout.index = max(in->layout.index, m->q.index);
    }
    client_master_call_fini(m);
    free(m);
    in->layout.call = NULL;
    if (result < 0 && !client_worker_error(result))
        client_layout_set_missed(in, false);
    /* No master has responded. A read-only file keeps its layout. Readers of a writable file keep waiting, and the
     * tick retries: other hosts may still reach the masters and change it. */
    bool alone = result < 0 && client_worker_error(result) && in->cv->state != CLIENT_CLOSING;
    if (alone && in->layout.until_ns && in->layout.flags & LAYOUT_READ_ONLY)
        in->layout.until_ns = clock_ns() + ALONE_MS * NS_PER_MS;
    if (result < 0 && !alone)
        client_io_wake_error(&in->layout.waiting, result);
    else if (!alone || client_layout_ready(in, 0))
        client_io_wake(&in->layout.waiting);
    /* If the notice of a change arrived while the request was in flight, expire the layout, but only now. The waiting
     * reads have used it by then, so a busy writer cannot starve them. */
    if (in->layout.noticed_ns >= sent_ns)
        client_layout_expire(in);
    if (result == 0 && in->layout.missed)
        client_layout_want(in, 0, UINT64_MAX);
    client_inode_unref(in);
}

void client_layout_want(struct client_inode *in, uint32_t block, uint64_t deadline_ns)
{
    if (in->layout.call || in->cv->state == CLIENT_CLOSING)
        return;
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return; /* the next tick retries, or the deadline ends the wait */
    m->user = in;
    in->layout.call = m;
    client_inode_ref(in);
    in->layout.requested_generation = in->layout.generation;
    bool more = in->layout.next_known && block >= in->layout.known_end && clock_ns() < in->layout.until_ns;
    struct msg_layout q = {.inode = in->inode, .first_block = more ? in->layout.known_end : 0};
    client_head(in, &q.head);
    m->q.offset = clock_ns();
    client_master_call(in->cv, m, MSG_layout, false, false, msg_layout_desc(), &q,
                       min(deadline_ns, clock_ns() + LAYOUT_TIME_MS * NS_PER_MS), on_layout);
}

/* ---- attributes in responses ---- */

/* Estimates st_blocks. While the file is written, a hole may count as data, since workers count holes only before a
 * commit. */
static uint64_t client_blocks(const struct client_inode *in)
{
    uint64_t bytes = in->layout.allocated_bytes + in->layout.fresh_bytes;
    if (in->layout.inline_data)
        bytes = in->layout.inline_data->n;
    else if (!(in->layout.flags & LAYOUT_COUNTED) && in->layout.extent_count)
        bytes = in->layout.size;
    return (bytes + client_size(in) - in->layout.size + 511) / 512;
}

/* Corrects the attributes of an inode that is written here, if the master lacks our writes or the response is older
 * than our commit. */
void client_attr_patch(struct curvine *cv, struct curvine_attr *attr, uint64_t index)
{
    struct client_inode *in = attr->inode && cv->content->inodes.count ? client_inode_find(cv, attr->inode) : NULL;
    if (!in)
        return;
    bool older = index && index < in->layout.index;
    if (!older)
        client_times_update(in, attr);
    if (client_inode_dirty(in) || older) {
        attr->size = client_size(in);
        attr->blocks = client_blocks(in);
        client_times_patch(in, attr);
    } else if (attr->version != in->layout.version && in->layout.version)
        client_layout_expire(in); /* another client has changed the file */
}

bool client_attr_learn(const struct client_call *call, const struct curvine_attr *attr)
{
    if (!call->lease.stamp || !client_view_of(call->cv) || !attr->inode)
        return false;
    const struct view_source from = {call->lease.stamp, call->sent_ns, clock_ns()};
    const struct client_inode *in = client_inode_find(call->cv, attr->inode);
    return client_view_put_attr(client_view_of(call->cv), &from, attr, in && client_inode_dirty(in));
}

void client_attr_learn_from(struct client_master_call *m, const struct rec_attr *attr)
{
    const struct curvine_attr decoded = client_attr_of(attr);
    client_attr_learn(call_of(&m->q), &decoded);
}
