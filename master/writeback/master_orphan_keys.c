/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the staging objects that write-back has left orphaned in stores, for cv health. */
#include "master/writeback/master_orphan_keys.h"

#include "base/clock.h"
#include "wire/writeback_flags.h"

#define PAUSE_MIN_NS (10 * NS_PER_S)
#define PAUSE_MAX_NS (24 * 3600 * NS_PER_S)

/* ---- on the thread ufs ---- */

static void on_response(struct master_staged *staged)
{
    struct master_orphan_keys *s = container_of(staged, struct master_orphan_keys, staged);
    s->responded = true;
    thread_wake(s->thread);
}

static void list_page(struct loop_job *job)
{
    struct master_orphan_keys *s = container_of(job, struct master_orphan_keys, job);
    master_staged_list(&s->staged, TEXT(""), (struct text){(const char *)s->after.p, (uint32_t)s->after.n});
}

/* ---- one search ---- */

static void search_begin(struct master_orphan_keys *s, struct orphan_key_count *c)
{
    s->searched = c;
    s->found = s->after.n = 0;
    s->staged.ufs = s->ufs;
    s->staged.attachment = c->attachment;
    s->staged.done = on_response;
    s->job.run = list_page;
    loop_post(master_ufs_loop(s->ufs), &s->job);
}

static void search_continue(struct master_orphan_keys *s, struct meta_request *q)
{
    struct orphan_key_count *c = s->searched;
    const struct text next = s->staged.page.next;
    const struct msg_writeback_strays check = {
        .attachment = c->attachment, .command = ORPHAN_KEYS_CHECK, .keys = s->staged.page.orphan_keys};
    int r = s->staged.result ?: master_core_read(s->core, q, MSG_writeback_strays, &check);
    s->found += r == 0 ? q->response.writeback_strays.orphan_keys.count : 0;
    s->after.n = 0;
    if (r == 0 && next.n && (r = buf_append(&s->after, next.p, next.n)) == 0)
        return loop_post(master_ufs_loop(s->ufs), &s->job);
    if (r == 0)
        c->keys = s->found;
    c->pause_ns = c->pause_ns ? min(4 * c->pause_ns, (uint64_t)PAUSE_MAX_NS) : PAUSE_MIN_NS;
    c->due_ns = r < 0 || c->keys ? clock_ns() + c->pause_ns : UINT64_MAX;
    s->searched = NULL;
}

/* ---- all attachments ---- */

static uint32_t place_of(const struct master_orphan_keys *s, uint32_t attachment)
{
    uint32_t n = 0;
    while (n < array_size(s->counts) && s->counts[n].attachment != attachment)
        n++;
    return n;
}

static void track_attachments(struct master_orphan_keys *s, const struct wire_list *attachments)
{
    bool stays[META_ATTACHMENTS_MAX] = {};
    rec_for_each (writeback_attachment, m, attachments) {
        uint32_t n = place_of(s, m.attachment);
        if (n == array_size(stays) && (n = place_of(s, 0)) == array_size(stays))
            continue; /* all slots are in use; the next call finds a free one for this attachment */
        s->counts[n].attachment = m.attachment;
        stays[n] = true;
    }
    for (struct orphan_key_count *c = s->counts; c < s->counts + array_size(stays); c++)
        if (c->attachment && !stays[c - s->counts]) {
            c->keys = c->due_ns = c->pause_ns = 0;
            c->attachment = 0;
        }
}

void master_orphan_keys_advance(struct master_orphan_keys *s, const struct wire_list *attachments,
                                struct meta_request *q)
{
    if (atomic_exchange(&s->responded, false))
        search_continue(s, q);
    if (s->searched)
        return;
    track_attachments(s, attachments);
    const uint64_t now = clock_ns();
    const bool outdated = atomic_exchange(&s->outdated, false);
    for (struct orphan_key_count *c = s->counts; c < s->counts + array_size(s->counts); c++) {
        if (outdated && c->keys) /* count again after a short delay, since more deletions may follow */
            c->due_ns = now + NS_PER_S / 2;
        if (c->attachment && c->due_ns <= now && !s->searched)
            search_begin(s, c);
    }
}

void master_orphan_keys_outdate(struct master_orphan_keys *s)
{
    s->outdated = true;
}

uint64_t master_orphan_keys_of(const struct master_orphan_keys *s, uint32_t attachment)
{
    const uint32_t n = place_of(s, attachment);
    return n < array_size(s->counts) ? s->counts[n].keys : 0;
}

uint64_t master_orphan_keys_total(const struct master_orphan_keys *s)
{
    uint64_t sum = 0;
    for (size_t n = 0; n < array_size(s->counts); n++)
        sum += s->counts[n].keys;
    return sum;
}

void master_orphan_keys_fini(struct master_orphan_keys *s)
{
    master_staged_fini(&s->staged);
    buf_fini(&s->after);
}
