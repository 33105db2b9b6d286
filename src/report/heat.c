/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the busiest inodes (heat.h). */
#include "report/heat.h"

#include "base/hash.h"

#define REQUEST_BYTES 65536 /* a request to the master takes about as long as reading so many bytes */
#define FETCH_FACTOR  4     /* a byte fetched from a store weighs so many times as much as one read from the cache */

uint64_t heat_weight(const struct heat *h)
{
    return h->read + h->write + h->fetch * FETCH_FACTOR + h->meta * REQUEST_BYTES;
}

void heat_sum(struct heat *h, const struct heat *more)
{
    h->read += more->read;
    h->write += more->write;
    h->fetch += more->fetch;
    h->meta += more->meta;
}

void heat_count(struct heat *slots, uint32_t n, const struct heat *more)
{
    if (!more->inode)
        return;
    struct heat *set = &slots[((hash_u64(more->inode) >> 32) * (n / HEAT_WAYS) >> 32) * HEAT_WAYS], *h = set;
    for (uint32_t i = 1; i < HEAT_WAYS && h->inode != more->inode; i++)
        if (set[i].inode == more->inode || set[i].rank < h->rank)
            h = &set[i];
    if (h->inode != more->inode)
        *h = (struct heat){.inode = more->inode, .rank = h->rank};
    heat_sum(h, more);
    h->rank += heat_weight(more);
}

static int heavier_first(const void *a, const void *b)
{
    uint64_t x = heat_weight(a), y = heat_weight(b);
    return (x < y) - (x > y);
}

uint32_t heat_sort(struct heat *slots, uint32_t n)
{
    uint32_t used = 0;
    for (uint32_t i = 0; i < n; i++)
        if (heat_weight(&slots[i]))
            slots[used++] = slots[i];
    qsort(slots, used, sizeof(*slots), heavier_first);
    return used;
}

static void pack_amount(struct rows *w, enum field field, uint64_t amount)
{
    if (amount)
        rows_number(w, field, amount);
}

void heat_pack(const struct heat *h, struct rows *w)
{
    rows_add(w, ROW_HOT);
    rows_number(w, F_id, h->inode);
    pack_amount(w, F_read, h->read);
    pack_amount(w, F_write, h->write);
    pack_amount(w, F_fetch, h->fetch);
    pack_amount(w, F_meta, h->meta);
}

struct heat heat_unpack(struct row row)
{
    struct heat h = {};
    for (struct cell c; cell_next(&row.cells, &c);)
        switch (c.field) {
        case F_id: h.inode = c.number; break;
        case F_read: h.read = c.number; break;
        case F_write: h.write = c.number; break;
        case F_fetch: h.fetch = c.number; break;
        case F_meta: h.meta = c.number; break;
        default: break;
        }
    return h;
}
