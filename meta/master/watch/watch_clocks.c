/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the daemons' clocks vote on the cluster's time, and stores the jumps that are in doubt. */
#include "attachment/tier.h"
#include "meta/master/live/master_roster.h"
#include "meta/master/watch/watch_internal.h"
#include "wire/meta_flags.h"

#define DOUBT_MIN_MS 86400000u /* for the history, and for a TTL that is set later */

static bool see_ttl(void *arg, const struct meta_attachment_row *row)
{
    uint64_t *longest_ms = arg;
    struct attachment_cache cache = {0};
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        if (row->mode == ATTACHMENT_SCRATCH && text_equal(name, TEXT(ATTACHMENT_TTL)))
            (void)attachment_cache_set(&cache, name, value, NULL);
    *longest_ms = max(*longest_ms, max(cache.ttl_ms, row->trash_ms));
    return true;
}

static void on_saved(void *arg, int error, uint64_t revision)
{
    struct master_clock *clock = arg;
    if (error < 0 && error != -CV_LEVEL_TOO_LOW)
        clock->save_ns = clock_ns() + NS_PER_S;
}

static void save_jumps(struct master_watch *w)
{
    struct master_clock *clock = &w->o.core->clock;
    uint64_t longest_ms = DOUBT_MIN_MS;
    uint8_t value[CLOCK_JUMPS_BYTES];
    if (!clock->leads || clock_ns() < clock->save_ns)
        return;
    master_core_read_lock(w->o.core);
    meta_attachments(w->o.core->meta, see_ttl, &longest_ms);
    master_core_unlock(w->o.core);
    const uint32_t n = master_clock_save(clock, longest_ms * NS_PER_MS, clock_ns(), value);
    const struct msg_record_put put = {
        .kind = RECORD_CLOCK, .key = CLOCK_RECORD_KEY, .value = {(const char *)value, n}};
    on_saved(clock, master_records_put(&w->records, &put, on_saved, clock), 0);
}

void watch_clocks(struct master_watch *w, struct findings *f)
{
    struct buf readings cleanup(buf_fini) = {0};
    if (master_roster_clocks(w->o.roster, clock_ns(), &readings) == 0)
        master_clock_vote(&w->o.core->clock, (void *)readings.p, readings.n / sizeof(struct clock_reading));
    save_jumps(w);
}
