/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers when the leader last queried a store about each inode, and decides whether that result is within
 * max_staleness (meta_fresh.h). The table holds about one directory for each 4 KiB of master.memory_bytes, up to two
 * million.
 *
 * A listing is renewed during a *margin* at the end of max_staleness. The margin is a fifth of that time. If the
 * listing takes less than half of max_staleness, the margin is at least 1.5 times its duration, and at most that half.
 * So readers do not wait for the renewal.
 *
 * What a result proves:
 * - Any page of a listing proves that a name exists. To prove that a name does not exist takes a lookup, or a whole
 *   listing that a program has requested.
 * - In a read-only bucket without attributes=metadata, a fresh name also proves that the directories above it exist.
 *
 * A lookup of one of a listing's names is a *use*. If the directory is small and a program has listed it, a lookup of
 * the directory itself is a use too. These uses earn the credit for the renewal. The renewal is speculative, and no
 * call waits for it.
 *
 * The leader remembers when it last *queried* the store for each name and each whole listing. These times are only in
 * memory, so a new leader queries again. fresh_judge() applies these rules:
 * - A result is fresh if the leader requested it at most max_staleness before the call began. A retried call begins
 *   with its first attempt, and the client says how long ago that was.
 * - A lease ends before its metadata would be older than max_staleness.
 *
 * A job, such as cv load, needs a result that the leader requested after the job began. That may be a prefetched
 * result.
 */
#include "meta/table/meta_fresh.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/hash.h"

#define FIRST_SETS 1024u

int fresh_init(struct fresh *f, uint32_t slots)
{
    uint32_t sets = 1;
    while (sets * FRESH_WAYS < slots)
        sets *= 2;
    *f = (struct fresh){.sets = min(sets, FIRST_SETS), .sets_max = sets};
    f->slots = calloc((size_t)f->sets * FRESH_WAYS, sizeof(*f->slots));
    return f->slots ? 0 : -ENOMEM;
}

void fresh_fini(struct fresh *f)
{
    free(f->slots);
    *f = (struct fresh){};
}

/*
 * Returns one of an inode's candidate slots. Each inode has two sets, and the places alternate between them, so a new
 * inode takes the emptier.
 */
static struct fresh_slot *slot_at(const struct fresh *f, uint64_t hash, uint32_t place)
{
    return &f->slots[((place % 2 ? hash >> 32 : hash) & (f->sets - 1)) * FRESH_WAYS + place / 2];
}

static struct fresh_slot *find(const struct fresh *f, uint64_t inode)
{
    const uint64_t hash = hash_u64(inode);
    for (uint32_t i = 0; inode && i < 2 * FRESH_WAYS; i++)
        if (slot_at(f, hash, i)->inode == inode)
            return slot_at(f, hash, i);
    return NULL;
}

static void put(struct fresh *f, uint64_t inode, uint64_t requested_ns)
{
    const uint64_t hash = hash_u64(inode);
    struct fresh_slot *oldest = slot_at(f, hash, 0);
    for (uint32_t i = 0; i < 2 * FRESH_WAYS; i++) {
        struct fresh_slot *slot = slot_at(f, hash, i);
        if (slot->inode == inode) {
            slot->requested_ns = max(slot->requested_ns, requested_ns);
            return;
        }
        if (slot->requested_ns < oldest->requested_ns)
            oldest = slot;
    }
    f->count += !oldest->inode;
    *oldest = (struct fresh_slot){inode, requested_ns};
}

/* Double the table. Without memory it stays as it is. */
static void grow(struct fresh *f)
{
    struct fresh larger = {calloc((size_t)f->sets * 2 * FRESH_WAYS, sizeof(*f->slots)), f->sets * 2, f->sets_max};
    if (!larger.slots)
        return;
    for (size_t i = 0; i < (size_t)f->sets * FRESH_WAYS; i++)
        if (f->slots[i].inode)
            put(&larger, f->slots[i].inode, f->slots[i].requested_ns);
    free(f->slots);
    *f = larger;
}

/* The table grows when it is five eighths full. Below that, an inode hardly ever finds both of its sets full. */
void fresh_note(struct fresh *f, uint64_t inode, uint64_t requested_ns)
{
    if (f->sets < f->sets_max && f->count >= f->sets * FRESH_WAYS / 8 * 5)
        grow(f);
    put(f, inode, requested_ns);
}

uint64_t fresh_at(const struct fresh *f, uint64_t inode)
{
    const struct fresh_slot *slot = find(f, inode);
    return slot ? slot->requested_ns : 0;
}

void fresh_forget(struct fresh *f, uint64_t inode)
{
    struct fresh_slot *slot = find(f, inode);
    if (!slot)
        return;
    *slot = (struct fresh_slot){};
    f->count--;
}

void fresh_clear(struct fresh *f)
{
    f->count = 0;
    memset(f->slots, 0, (size_t)f->sets * FRESH_WAYS * sizeof(*f->slots));
}

/* A listing is renewed margin_ns before it expires. That margin grows with the listing's duration, unless the listing
 * takes half of allowed_ns or more. An earlier start would not help then: even listings without a pause leave the names
 * up to twice that duration old. */
struct fresh_verdict fresh_judge(struct fresh_facts f)
{
    const uint64_t began_ns = f.now_ns - min(f.age_ns, f.now_ns), half_ns = f.allowed_ns / 2;
    struct fresh_verdict v = {.oldest_ns = began_ns - min(f.allowed_ns, began_ns)};
    v.margin_ns = max(f.allowed_ns / 5, f.took_ns < half_ns ? min(f.took_ns / 2 * 3, half_ns) : 0);
    v.fresh = f.requested_ns && f.requested_ns >= v.oldest_ns;
    const uint64_t old_ns = f.now_ns - min(f.requested_ns, f.now_ns);
    if (!v.fresh || old_ns > f.allowed_ns)
        return v;
    v.left_ns = f.allowed_ns - old_ns;
    v.expiring = v.left_ns < v.margin_ns;
    return v;
}
