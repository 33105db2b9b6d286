/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the record of the cluster's time, so that later leaders know its unconfirmed jumps. After a jump back, the
 * record enters the journal before any change with the new date. */
#include "attachment/tier.h"
#include "master/apply/master_applier_internal.h"
#include "meta/meta_record.h"
#include "wire/meta_flags.h"

/* The least time for which a clock jump stays on record as unconfirmed. So a wrong clock does not at once expire the
 * history's entries, or files whose TTL is set later. */
#define DOUBT_MIN_MS 86400000u

static bool visit_ttl(void *arg, const struct meta_attachment_row *row)
{
    uint64_t *longest_ms = arg;
    struct attachment_cache cache = {};
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        if (row->mode == ATTACHMENT_SCRATCH && text_equal(name, TEXT(ATTACHMENT_TTL)))
            (void)attachment_cache_set(&cache, name, value, NULL);
    *longest_ms = max(*longest_ms, max(cache.ttl_ms, row->trash_ms));
    return true;
}

/* Executes the change that stores the clock's record. Records are always in memory, so there is nothing to prepare. */
static int put_record(struct master_applier *s, struct text value)
{
    struct master_core *core = s->core;
    const struct msg_record_put put = {.kind = RECORD_CLOCK, .key = CLOCK_RECORD_KEY, .value = value};
    struct buf body cleanup(buf_fini) = {};
    struct meta_request q cleanup(meta_request_fini);
    meta_request_init(&q);
    int r = msg_record_put_encode(&put, &body);
    r = r ?: meta_request_decode(&q, MSG_record_put, body.p, body.n);
    r = r ?: meta_execute(core->meta, &q, master_clock_steady_ns(&core->clock));
    r = r ?: q.error;
    s->clock_revision = r == 0 ? q.response.record_put.revision : 0;
    return r;
}

void applier_clock_undone(struct master_applier *s)
{
    struct rec_record stored = {};
    (void)meta_record_find(s->core->meta, RECORD_CLOCK, CLOCK_RECORD_KEY, &stored);
    s->owes_clock = stored.revision < s->clock_revision;
}

/* Returns whether the clock's record must be stored now. A record that the journal has rejected is retried only with
 * the next request. Retrying it alone would be a busy loop. */
static bool is_due(const struct master_applier *s)
{
    return clock_ns() >= s->core->clock.save_ns || (s->owes_clock && s->waiting.first);
}

void applier_save_clock(struct master_applier *s)
{
    struct master_core *core = s->core;
    if (applier_state(s) != APPLIER_LEADING || s->stopping || !is_due(s) || !core->leading ||
        !applier_close_if_due(s, false))
        return;
    uint64_t longest_ms = DOUBT_MIN_MS;
    uint8_t value[CLOCK_JUMPS_BYTES];
    meta_attachments(core->meta, visit_ttl, &longest_ms);
    const uint32_t n = master_clock_save(&core->clock, longest_ms * NS_PER_MS, clock_ns(), value);
    s->owes_clock = false;
    const int r = put_record(s, (struct text){(const char *)value, n});
    if (r < 0)
        core->clock.save_ns = 0; /* retry in the next iteration of the loop */
}
