/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports committed entries to the master, in order of index: only the index for the entries that it has proposed
 * itself, the payload for all others. Payloads come from the ring; a master that is far behind gets them from disk, in
 * portions that a file thread reads. At most bound(journal_link_bytes) bytes are on their way, so a slow master fills
 * no queue of ours.
 */
#include <assert.h>
#include <errno.h>

#include "base/bound.h"
#include "base/error.h"
#include "base/log.h"
#include "journal/link/journal_link_internal.h"

/* ---- entries that the master has proposed ---- */

/* Remove the master's entries first..last from the count of proposals in flight, because they were reported as
 * committed, or truncated. */
static void release_proposed(struct journal_link *l, uint64_t first, uint64_t last, bool committed)
{
    struct link_session *s = &l->session;
    uint64_t now = loop_now(l->options.loop);
    for (uint64_t i = first; i <= last; i++) {
        s->inflight_entries--;
        s->inflight_bytes -= s->proposed[i % LINK_PROPOSED_MAX].bytes;
        if (committed)
            histogram_add(&journal_driver_metrics(l->driver)->commit_ns,
                          now - s->proposed[i % LINK_PROPOSED_MAX].arrived_ns);
    }
}

void link_send_truncated(struct journal_link *l, uint64_t from)
{
    struct link_session *s = &l->session;
    bool gone = false;
    while (s->range_count && s->ranges[s->range_count - 1].last >= from) {
        struct link_range *range = &s->ranges[s->range_count - 1];
        uint64_t first = max(range->first, from);
        release_proposed(l, first, range->last, false);
        gone = true;
        if (range->first >= from)
            s->range_count--;
        else
            range->last = from - 1;
    }
    s->sent_durable = min(s->sent_durable, from - 1);
    struct msg_link_truncate m = {.from = from};
    if (gone)
        link_send(l, MSG_link_truncate, &m);
}

/* If the attached master has proposed the next log entries itself, it already has their payloads. So only count
 * them as sent, up to index `limit`. Returns whether there were any. */
static bool send_proposed_entries(struct journal_link *l, uint64_t limit)
{
    struct link_session *s = &l->session;
    struct link_range *range = &s->ranges[0];
    if (!s->range_count || s->sent + 1 < range->first)
        return false;
    uint64_t last = min(range->last, limit);
    release_proposed(l, s->sent + 1, last, true);
    s->sent = last;
    range->first = last + 1;
    if (range->first > range->last) {
        s->range_count--;
        memmove(range, range + 1, s->range_count * sizeof(*range));
    }
    return true;
}

/* ---- other entries ---- */

static void send_entries(struct journal_link *l, const struct journal_entry *const *entries, uint32_t count)
{
    struct link_session *s = &l->session;
    struct buf list cleanup(buf_fini) = {};
    struct iovec data[RAFT_APPEND_ENTRIES_MAX];
    uint32_t bytes = 0;
    int r = 0;
    for (uint32_t i = 0; i < count && r == 0; i++) {
        const struct journal_entry *e = entries[i];
        struct rec_link_entry rec = {.index = e->index,
                                     .term = e->term,
                                     .type = e->type,
                                     .op_count = e->op_count,
                                     .length = e->size,
                                     .crc = e->data_crc};
        r = rec_link_entry_append(&list, &rec);
        data[i] = (struct iovec){(void *)(uintptr_t)e->data, e->size};
        bytes += e->size;
    }
    uint64_t last = entries[count - 1]->index;
    struct msg_link_entries m = {.entries = wire_list_of(&list, count),
                                 .commit = journal_driver_view(l->driver)->apply_to};
    struct frame_header h = {.type = MSG_link_entries, .flags = FRAME_ONE_WAY};
    if (r == 0)
        r = rpc_conn_send_data(l->master->conn, &h, msg_link_entries_desc(), &m, data, count);
    if (r < 0) {
        link_drop_master(l, r, "entries cannot be sent");
        return;
    }
    s->sent = s->sent_committed = last;
    s->frames[(s->frame_head + s->frame_count++) % LINK_FRAMES_MAX].last = last;
    s->frames[(s->frame_head + s->frame_count - 1) % LINK_FRAMES_MAX].bytes = bytes;
    s->window += bytes;
    counter_add(&journal_driver_metrics(l->driver)->told_entries, count);
}

static int read_disk(void *arg)
{
    struct journal_link *l = arg;
    l->disk.result =
        journal_store_read(journal_driver_store(l->driver), l->disk.from, l->disk.to, LINK_SEND_BYTES, &l->disk.read);
    return 0;
}

static void disk_done(struct io_op *op, int result)
{
    struct journal_link *l = container_of(op, struct journal_link, disk.op);
    l->disk.busy = false;
    int r = result < 0 ? result : l->disk.result;
    if (!link_has_master(l) || l->stopping || l->disk.generation != l->generation) {
        journal_read_fini(&l->disk.read);
        if (l->stopping)
            link_finish_stop(l);
        else
            link_notify(l); /* a master that attached since may be waiting for its own disk read */
        return;
    }
    if (r < 0) {
        link_drop_master(l, r, "an entry cannot be read");
    } else {
        const struct journal_entry *entries[JOURNAL_READ_ENTRIES_MAX];
        for (uint32_t i = 0; i < l->disk.read.count; i++)
            entries[i] = &l->disk.read.entries[i];
        send_entries(l, entries, l->disk.read.count);
    }
    bool more = link_has_master(l) && !journal_ring_find(journal_driver_ring(l->driver), l->session.sent + 1);
    if (!more)
        journal_read_fini(&l->disk.read);
    link_notify(l);
}

/* Send the entries from..to, as many as fit one message. Returns false when the sending must continue later. */
static bool send_foreign_entries(struct journal_link *l, uint64_t from, uint64_t to)
{
    struct link_session *s = &l->session;
    if (s->window >= bound(journal_link_bytes) || s->frame_count == LINK_FRAMES_MAX ||
        rpc_conn_congested(l->master->conn))
        return false; /* sending resumes at link_applied, or when the connection has drained */
    const struct journal_entry *entries[RAFT_APPEND_ENTRIES_MAX];
    uint32_t count = 0;
    uint64_t bytes = 0;
    while (from + count <= to && count < RAFT_APPEND_ENTRIES_MAX && bytes < LINK_SEND_BYTES) {
        struct journal_record *record = journal_ring_find(journal_driver_ring(l->driver), from + count);
        if (!record)
            break;
        entries[count++] = &record->entry;
        bytes += record->entry.size;
    }
    if (count) {
        send_entries(l, entries, count);
        return true;
    }
    counter_add(&journal_driver_metrics(l->driver)->disk_reads, 1);
    l->disk.busy = true;
    l->disk.generation = l->generation;
    l->disk.from = from;
    l->disk.to = to;
    io_work(l->options.loop, &l->disk.op, read_disk, l, disk_done);
    return false;
}

/* ---- all together ---- */

static void send_committed(struct journal_link *l)
{
    struct link_session *s = &l->session;
    if (s->sent <= s->sent_committed)
        return;
    struct msg_link_committed m = {.index = s->sent};
    (void)journal_driver_term(l->driver, s->sent, &m.term);
    s->sent_committed = s->sent;
    link_send(l, MSG_link_committed, &m);
}

/* Report the master's entries that are on our disk, but not committed yet. */
static void send_durable(struct journal_link *l)
{
    struct link_session *s = &l->session;
    uint64_t durable = journal_driver_view(l->driver)->durable;
    if (!s->range_count || durable < s->ranges[0].first || durable <= max(s->sent_durable, s->sent))
        return;
    struct msg_link_durable m = {.index = durable};
    (void)journal_driver_term(l->driver, durable, &m.term);
    s->sent_durable = durable;
    link_send(l, MSG_link_durable, &m);
}

/* Tell the master to switch to the installed snapshot, once there is one. The next entry that it needs is no longer in
 * the log. */
static void send_install(struct journal_link *l)
{
    struct link_session *s = &l->session;
    const char *directory;
    uint64_t index = journal_driver_installed(l->driver, &directory);
    if (s->install_reported || index + 1 < journal_driver_view(l->driver)->first)
        return;
    struct msg_link_install m = {.index = index, .directory = text_of(directory)};
    (void)journal_driver_term(l->driver, index, &m.term);
    s->install_reported = true;
    link_send(l, MSG_link_install, &m);
}

void link_notify(struct journal_link *l)
{
    struct link_session *s = &l->session;
    if (link_has_master(l) && s->sent + 1 < journal_driver_view(l->driver)->first) {
        send_install(l);
        return;
    }
    while (link_has_master(l) && !l->disk.busy && s->sent < journal_driver_view(l->driver)->apply_to) {
        uint64_t limit = journal_driver_view(l->driver)->apply_to;
        if (send_proposed_entries(l, limit))
            continue;
        send_committed(l);
        if (s->range_count)
            limit = min(limit, s->ranges[0].first - 1);
        if (!link_has_master(l) || !send_foreign_entries(l, s->sent + 1, limit))
            break;
    }
    if (!link_has_master(l))
        return;
    send_committed(l);
    send_durable(l);
}

static void note_unfit(struct journal_link *l, uint8_t unfit)
{
    struct link_session *s = &l->session;
    if (s->unfit == LINK_UNFIT_DISK && unfit == LINK_FIT)
        log_info("the file system of the master's database has room again: it can lead");
    else if (s->unfit != LINK_UNFIT_DISK && unfit == LINK_UNFIT_DISK)
        log_warn(-ENOSPC, "the file system of the master's database is nearly full: another one should lead");
    if (s->unfit != LINK_UNFIT_DAMAGE && unfit == LINK_UNFIT_DAMAGE)
        log_warn(-EIO, "the master cannot read all of its database: another one should lead");
    s->unfit = unfit;
}

void link_on_applied(struct journal_link *l, const struct msg_link_applied *m)
{
    struct link_session *s = &l->session;
    if (m->applied > s->sent || m->applied < s->applied || m->flushed > m->applied) {
        link_drop_master(l, -CV_BAD_MESSAGE, "applied entries it was not sent");
        return;
    }
    s->applied = m->applied;
    s->flushed = m->flushed;
    s->can_lead = m->can_lead;
    note_unfit(l, m->unfit);
    if (m->lease_back)
        link_lease_back(l);
    while (s->frame_count && s->frames[s->frame_head % LINK_FRAMES_MAX].last <= m->applied) {
        s->window -= s->frames[s->frame_head % LINK_FRAMES_MAX].bytes;
        s->frame_head++;
        s->frame_count--;
    }
    int r = link_notify_app(l);
    if (r < 0 && r != -CV_STOPPING)
        link_drop_master(l, r, "applied entries that are not in the log");
    if (r < 0 || !link_has_master(l))
        return;
    link_send_credit(l);
    link_notify(l);
}
