/* SPDX-License-Identifier: Apache-2.0 */
/* The bounded list of recent events for cv top, in which repeated events are counted. */
#include "master/top/top_events.h"

#include <ctype.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"

#define CODE_BYTES 32u
#define TEXT_BYTES 300u

struct stored_event {
    uint64_t likeness, serial, at_ns, repeats;
    bool from_log;
    struct rows row;
};

void top_events_fini(struct top_events *e)
{
    for (uint32_t i = 0; i < e->count; i++)
        rows_fini(&e->stored[i].row);
    free(e->stored);
    *e = (struct top_events){};
}

static struct text shorten(struct text text, uint32_t n)
{
    return (struct text){text.p, min(text.n, n)};
}

static uint64_t likeness(const struct top_event *event)
{
    char words[TEXT_BYTES] = "";
    uint32_t n = 0;
    for (uint32_t i = 0; i < min(event->text.n, TEXT_BYTES); i++)
        if (!event->from_log || !isdigit((unsigned char)event->text.p[i]))
            words[n++] = event->text.p[i];
    return hash_bytes(hash_bytes(event->from_log, event->name.p, event->name.n), words, n);
}

/* Chooses the event to evict: the oldest event of the larger group, so that log lines and the leader's events cannot
 * push each other out. */
static struct stored_event *victim(const struct top_events *e)
{
    struct stored_event *oldest[2] = {NULL, NULL};
    uint32_t from_log = 0;
    for (struct stored_event *k = e->stored; k < e->stored + e->count; k++) {
        from_log += k->from_log;
        if (!oldest[k->from_log] || k->at_ns < oldest[k->from_log]->at_ns)
            oldest[k->from_log] = k;
    }
    return oldest[from_log * 2 >= e->count];
}

static struct stored_event *place_for(struct top_events *e, uint64_t like)
{
    for (uint32_t i = 0; i < e->count; i++)
        if (e->stored[i].likeness == like)
            return &e->stored[i];
    if (!e->stored && !(e->stored = calloc(bound(top_events), sizeof(*e->stored))))
        return NULL;
    struct stored_event *k = e->count < bound(top_events) ? &e->stored[e->count++] : victim(e);
    if (k)
        *k = (struct stored_event){.likeness = like, .serial = ++e->serial, .row = k->row};
    return k;
}

void top_events_add(struct top_events *e, const struct top_event *event)
{
    struct stored_event *k = place_for(e, likeness(event));
    if (e->on_event)
        e->on_event(e->arg, event);
    if (!k)
        return;
    k->at_ns = event->at_ns;
    k->from_log = event->from_log;
    k->repeats++;
    rows_clear(&k->row);
    rows_add(&k->row, ROW_EVENT);
    rows_number(&k->row, F_id, k->serial);
    rows_number(&k->row, F_level, event->level);
    rows_number(&k->row, F_repeats, k->repeats);
    rows_text(&k->row, F_name, shorten(event->name, TOP_NAME_BYTES));
    rows_text(&k->row, F_code, shorten(event->code, CODE_BYTES));
    rows_text(&k->row, F_text, shorten(event->text, TEXT_BYTES));
}

void top_events_write(const struct top_events *e, bool administrator, uint64_t now_ns, uint64_t wall_ns, struct rows *w)
{
    for (uint32_t i = 0; i < e->count; i++) {
        const struct stored_event *k = &e->stored[i];
        uint64_t age_ns = now_ns - min(k->at_ns, now_ns);
        if (k->from_log && !administrator)
            continue;
        rows_add(w, ROW_EVENT);
        rows_cells(w, row_first(rows_bytes(&k->row), ROW_EVENT).cells);
        rows_number(w, F_age, age_ns / NS_PER_MS);
        rows_number(w, F_time, (wall_ns - age_ns) / NS_PER_MS);
    }
}
