/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a client's reads of each attachment (served.h). */
#include "report/served.h"

#include <stdatomic.h>

#define STRIPES 16 /* copies of each counter, so that concurrent readers seldom share a cache line */

struct served_attachment {
    struct {
        _Alignas(64) struct counter counts[SERVED_COUNTS];
    } stripes[STRIPES];
    uint32_t attachment;
    uint64_t reported[SERVED_COUNTS];
};

static const enum field fields[SERVED_COUNTS] = {[SERVED_OPENS] = F_open,
                                                 [SERVED_OPENED_BYTES] = F_data,
                                                 [SERVED_READ_BYTES] = F_read,
                                                 [SERVED_JUMPS] = F_get,
                                                 [SERVED_FETCHED_BYTES] = F_fetch};

void served_fini(struct served *s)
{
    for (unsigned i = 0; i < SERVED_SLOTS; i++)
        free(s->slots[i]);
}

static struct served_attachment *install_attachment(struct served_attachment *_Atomic *slot, uint32_t attachment)
{
    struct served_attachment *other = NULL, *made = aligned_alloc(_Alignof(struct served_attachment), sizeof(*made));
    if (!made)
        return NULL;
    *made = (struct served_attachment){.attachment = attachment};
    if (atomic_compare_exchange_strong(slot, &other, made))
        return made;
    free(made);
    return other;
}

struct counter *served_counters(struct served *s, uint32_t attachment)
{
    static _Atomic unsigned threads;
    static _Thread_local unsigned thread;
    if (!thread)
        thread = ++threads;
    for (unsigned i = 0; attachment && i < SERVED_SLOTS; i++) {
        struct served_attachment *_Atomic *slot = &s->slots[(attachment + i) % SERVED_SLOTS];
        struct served_attachment *a = *slot;
        a = a ? a : install_attachment(slot, attachment);
        if (!a || a->attachment == attachment)
            return a ? a->stripes[thread % STRIPES].counts : NULL;
    }
    return NULL;
}

uint64_t served_runs_add(struct served_runs *r, uint64_t offset, uint64_t end, bool may_be_ahead, bool *ret_jumped)
{
    unsigned i = offset ? 0 : SERVED_RUNS;
    while (i < SERVED_RUNS && atomic_load_explicit(&r->ends[i], memory_order_relaxed) != offset)
        i++;
    const bool goes_on = i < SERVED_RUNS;
    if (!goes_on) {
        i = atomic_load_explicit(&r->begun, memory_order_relaxed) % SERVED_RUNS;
        atomic_store_explicit(&r->begun, i + 1, memory_order_relaxed);
    }
    const uint64_t earlier = goes_on ? atomic_load_explicit(&r->uncounted[i], memory_order_relaxed) : 0;
    const uint32_t later = goes_on && may_be_ahead ? (uint32_t)(end - offset) : 0;
    atomic_store_explicit(&r->ends[i], end, memory_order_relaxed);
    atomic_store_explicit(&r->uncounted[i], later, memory_order_relaxed);
    *ret_jumped = offset && !goes_on;
    return earlier + (end - offset) - later;
}

static void pack(struct served_attachment *a, struct rows *w)
{
    bool has_row = false;
    for (enum served_count c = 0; c < SERVED_COUNTS; c++) {
        uint64_t sum = 0;
        for (unsigned i = 0; i < STRIPES; i++)
            sum += counter_get(&a->stripes[i].counts[c]);
        if (sum == a->reported[c])
            continue;
        if (!has_row) {
            rows_add(w, ROW_SERVED);
            rows_number(w, F_id, a->attachment);
        }
        has_row = true;
        rows_number(w, fields[c], sum - a->reported[c]);
        a->reported[c] = sum;
    }
}

void served_pack(struct served *s, struct rows *w)
{
    for (unsigned i = 0; i < SERVED_SLOTS; i++)
        if (s->slots[i])
            pack(s->slots[i], w);
}

uint64_t served_count_of(struct row row, enum served_count count)
{
    return row_number(row, fields[count]);
}
