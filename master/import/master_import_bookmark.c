/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bookmarks let a long listing resume after a restart, a failover or an outage of the store. A listing keeps the time
 * of its first page, because it is as old as its oldest names. It resumes from its last saved position only if it began
 * less than max_staleness ago.
 */
#include "base/bound.h"
#include "base/clock.h"
#include "master/import/master_import_internal.h"

static bool may_resume(const struct listing *l, uint64_t age_ns)
{
    if (l->reports_changes || age_ns >= l->requested_ns)
        return false;
    list_for_each (e, &l->of->waits)
        if (list_entry(e, struct master_import_wait, link)->oldest_ns > l->requested_ns - age_ns)
            return false;
    return true;
}

void import_bookmark_resume(struct listing *l)
{
    const struct master_import_sink *sink = &l->of->import->sink;
    struct rec_bookmark b;
    if (!sink->recall || l->of->compare_only || l->guess || l->flat || l->from_flat ||
        !sink->recall(sink->arg, l->of->inode, &b, &l->cursor.last))
        return;
    uint64_t age_ns = clock_wall_ns() - b.began_ns;
    if (may_resume(l, age_ns)) {
        l->requested_ns -= age_ns;
        l->names_before = b.names;
    } else {
        l->cursor.last.n = 0;
        sink->mark(sink->arg, &(struct rec_bookmark){.directory = l->of->inode});
    }
}

/* Notes the position from which an interrupted listing could resume. It notes none once the listing has left out names
 * that cannot be shown, because a resumed listing would not report them. The position must also be the cursor's last
 * key, since only that resumes a listing in every store. */
void import_bookmark_offer(struct listing *l, uint64_t names)
{
    if (names < l->mark_names + bound(master_bookmark_names) || l->mark_key.n || l->cursor.by_levels ||
        !text_equal(import_text(&l->after), import_text(&l->cursor.last)) || l->left_out.counts[STORE_LEFT_OUT])
        return;
    if (l->of->import->sink.mark && !l->of->compare_only && !l->guess &&
        buf_append(&l->mark_key, l->after.p, l->after.n) == 0)
        l->mark_names = names;
}

void import_bookmark_save(struct listing *l, bool complete)
{
    const struct master_import_sink *sink = &l->of->import->sink;
    struct rec_bookmark b = {.directory = l->of->inode};
    if (complete && (l->mark_names || l->names_before))
        sink->mark(sink->arg, &b);
    if (complete || !l->mark_key.n || l->seen.count < l->mark_names + l->ready_names)
        return;
    b.began_ns = clock_wall_ns() - (clock_ns() - l->requested_ns);
    b.names = l->names_before + l->mark_names;
    b.key = (struct text){(const char *)l->mark_key.p, (uint32_t)l->mark_key.n};
    sink->mark(sink->arg, &b);
    l->mark_key.n = 0;
}
