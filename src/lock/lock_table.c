/* SPDX-License-Identifier: Apache-2.0 */
/* Stores byte-range file locks by inode and owner, and splits and merges their ranges as fcntl(2) does
 * (lock_table.h). */
#include "lock/lock_table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/data/search.h"

bool lock_is_valid(const struct rec_lock *l)
{
    return l->type <= LOCK_NONE && l->flock <= 1 && l->first <= l->last && l->last <= LOCK_END;
}

bool lock_excludes(const struct rec_lock *a, const struct rec_lock *b)
{
    return a->flock == b->flock && a->first <= b->last && b->first <= a->last &&
           (a->type == LOCK_EXCLUSIVE || b->type == LOCK_EXCLUSIVE);
}

/* ---- one holder ---- */

/* Returns the index of the first range that ends at this byte or later. */
static uint32_t range_from(const struct lock_holder *h, uint64_t byte)
{
    return search_first(i, h->count, h->ranges[i].last >= byte);
}

struct rec_lock lock_holder_get(const struct lock_holder *h, uint32_t index)
{
    const struct lock_range *r = &h->ranges[index];
    return (struct rec_lock){h->link.key, h->owner, r->first, r->last, h->pid, r->type, h->flock};
}

bool lock_holder_blocks(const struct lock_holder *h, const struct lock_account *a, const struct rec_lock *l,
                        struct rec_lock *ret)
{
    if (l->type == LOCK_NONE || h->flock != l->flock || (h->account == a && h->owner == l->owner))
        return false;
    for (uint32_t i = range_from(h, l->first); i < h->count && h->ranges[i].first <= l->last; i++)
        if (l->type == LOCK_EXCLUSIVE || h->ranges[i].type == LOCK_EXCLUSIVE) {
            *ret = lock_holder_get(h, i);
            return true;
        }
    return false;
}

bool lock_holder_covers(const struct lock_holder *h, const struct rec_lock *l)
{
    if (!h || l->type == LOCK_NONE)
        return l->type == LOCK_NONE;
    uint64_t next = l->first;
    for (uint32_t i = range_from(h, next); i < h->count && next <= l->last; i++) {
        if (h->ranges[i].first > next || (l->type == LOCK_EXCLUSIVE && h->ranges[i].type != LOCK_EXCLUSIVE))
            return false;
        next = h->ranges[i].last + 1;
    }
    return next > l->last;
}

/* The change that a new lock makes to an owner's sorted ranges. It replaces those that it overlaps or touches, [from,
 * to), by at most three: their remainders on either side, and the lock itself. */
struct splice {
    uint32_t from, to, count;
    struct lock_range with[3];
};

static void splice_add(struct splice *s, uint64_t first, uint64_t last, uint8_t type)
{
    struct lock_range *before = s->count ? &s->with[s->count - 1] : NULL;
    if (before && before->type == type && before->last + 1 == first)
        before->last = last;
    else if (type != LOCK_NONE)
        s->with[s->count++] = (struct lock_range){first, last, type};
}

static struct splice splice_of(const struct lock_holder *h, const struct rec_lock *l)
{
    struct splice s = {.from = range_from(h, l->first ? l->first - 1 : 0)};
    s.to = s.from;
    while (s.to < h->count && h->ranges[s.to].first <= l->last + 1)
        s.to++;
    if (s.from < s.to && h->ranges[s.from].first < l->first)
        splice_add(&s, h->ranges[s.from].first, l->first - 1, h->ranges[s.from].type);
    splice_add(&s, l->first, l->last, l->type);
    if (s.from < s.to && h->ranges[s.to - 1].last > l->last)
        splice_add(&s, l->last + 1, h->ranges[s.to - 1].last, h->ranges[s.to - 1].type);
    return s;
}

static int holder_set(struct lock_table *t, struct lock_holder *h, const struct rec_lock *l)
{
    const struct splice s = splice_of(h, l);
    uint32_t count = h->count - (s.to - s.from) + s.count;
    if (h->account->ranges - h->count + count > bound(lock_ranges))
        return -ENOLCK;
    if (count >= h->capacity) {
        struct lock_range *wider = reallocarray(h->ranges, 2 * (size_t)count + 1, sizeof(*wider));
        if (!wider)
            return -ENOMEM;
        h->ranges = wider;
        h->capacity = 2 * count + 1;
    }
    memmove(h->ranges + s.from + s.count, h->ranges + s.to, (h->count - s.to) * sizeof(*h->ranges));
    memcpy(h->ranges + s.from, s.with, s.count * sizeof(*h->ranges));
    h->account->ranges = h->account->ranges - h->count + count;
    t->ranges = t->ranges - h->count + count;
    h->count = count;
    return 0;
}

/* ---- the table ---- */

static struct lock_holder *holder_of(struct link *l)
{
    return l ? container_of(l, struct lock_holder, link) : NULL;
}

struct lock_holder *lock_table_first(const struct lock_table *t, uint64_t inode)
{
    return holder_of(link_table_find(&t->holders, inode));
}

struct lock_holder *lock_table_next(const struct lock_holder *h)
{
    return holder_of(link_table_next(&h->link));
}

struct lock_holder *lock_table_find(const struct lock_table *t, const struct lock_account *a, const struct rec_lock *l)
{
    struct lock_holder *h = lock_table_first(t, l->inode);
    while (h && (h->account != a || h->owner != l->owner || h->flock != l->flock))
        h = lock_table_next(h);
    return h;
}

struct lock_holder *lock_table_blocker(const struct lock_table *t, const struct lock_account *a,
                                       const struct rec_lock *l, struct rec_lock *ret)
{
    struct lock_holder *h = lock_table_first(t, l->inode);
    while (h && !lock_holder_blocks(h, a, l, ret))
        h = lock_table_next(h);
    return h;
}

int lock_table_set(struct lock_table *t, struct lock_account *a, const struct rec_lock *l)
{
    struct lock_holder *h = lock_table_find(t, a, l);
    if (!h && l->type == LOCK_NONE)
        return 0;
    if (!h) {
        h = malloc(sizeof(*h));
        if (!h)
            return -ENOMEM;
        *h = (struct lock_holder){.account = a, .owner = l->owner, .pid = l->pid, .flock = l->flock};
        link_table_add(&t->holders, &h->link, l->inode);
        list_push_back(&a->holders, &h->of_account);
    }
    int r = holder_set(t, h, l);
    if (!h->count)
        lock_table_drop(t, h);
    return r;
}

void lock_table_drop(struct lock_table *t, struct lock_holder *h)
{
    h->account->ranges -= h->count;
    t->ranges -= h->count;
    link_table_remove(&t->holders, &h->link);
    list_remove(&h->of_account);
    free(h->ranges);
    free(h);
}
