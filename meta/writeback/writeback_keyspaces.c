/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the database rows of write-back: each attachment's queue, its indexes and its counters. */
#include "meta/writeback/writeback_item.h"

#include "base/bound.h"
#include "wire/meta_flags.h"

bool writeback_is_on(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return k && k->now && k->attachment.flags & ATTACHMENT_WRITEBACK;
}

bool writeback_goes_first(const struct run *u, uint32_t attachment)
{
    return writeback_is_on(u, attachment) && is_cached(u, attachment);
}

bool writeback_has_ledger(const struct run *u, uint32_t attachment)
{
    return writeback_is_on(u, attachment) && !is_cached(u, attachment);
}

/* --- keyspaces --------------------------------------------------------------------------------------------------- */

struct text writeback_key(uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                          uint8_t out[META_KEY_MAX])
{
    out[0] = 'm';
    put_be32(out + 1, attachment);
    out[WRITEBACK_ATTACHMENT_PREFIX] = (uint8_t)keyspace;
    put_be64(out + WRITEBACK_KEYSPACE_PREFIX, p.a);
    put_be64(out + WRITEBACK_KEYSPACE_PREFIX + 8, p.b);
    return key_of(out, WRITEBACK_KEYSPACE_PREFIX + 16);
}

static int places_read(struct run *u, struct text from, uint32_t prefix_n, uint32_t most, struct writeback_place *ret)
{
    struct scan s;
    struct text k, value;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_writeback, from, prefix_n, WRITEBACK_SCAN_PAGE, true);
    while (r == 0 && n < most && (r = scan_next(&s, &k, &value)) == 0)
        ret[n++] = (struct writeback_place){get_be64(k.p + WRITEBACK_KEYSPACE_PREFIX),
                                            get_be64(k.p + WRITEBACK_KEYSPACE_PREFIX + 8)};
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : (int)n;
}

int writeback_keyspace_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                            struct writeback_place from, uint32_t most, struct writeback_place *ret)
{
    uint8_t key[META_KEY_MAX];
    return places_read(u, writeback_key(attachment, keyspace, from, key), WRITEBACK_KEYSPACE_PREFIX, most, ret);
}

/* The scan begins at the remembered head of the queue (hint_ns), to skip the many tombstones before it. Each step also
 * leaves a tombstone at the time when its lease would have ended. To skip those, the scan reads only the due times that
 * share their first four bytes with hint_ns (a range of 4.3 s), if until_ns lies in that range. */
int writeback_window_read(struct run *u, uint32_t attachment, uint64_t until_ns, struct writeback_window *ret)
{
    uint8_t key[META_KEY_MAX];
    const uint64_t hint_ns = registry_find(&u->m->counter_rows, attachment)->hint_ns, near_ns = hint_ns | UINT32_MAX;
    const bool is_near = until_ns < near_ns;
    const struct writeback_place from = {writeback_scan_start(hint_ns), 0};
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_WINDOW);
    ret->count = places_read(u, writeback_key(attachment, KEYSPACE_DUE, from, key),
                             WRITEBACK_KEYSPACE_PREFIX + (is_near ? 4 : 0), most, ret->due);
    ret->end_ns = ret->count == (int)most ? ret->due[most - 1].a : is_near ? near_ns : UINT64_MAX;
    return min(ret->count, 0);
}

int writeback_value_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text *ret)
{
    uint8_t key[META_KEY_MAX];
    return read_row(u, META_TABLE_writeback, writeback_key(attachment, keyspace, p, key), ret);
}

void writeback_value_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text value)
{
    uint8_t bytes[META_KEY_MAX];
    const struct text key = writeback_key(attachment, keyspace, p, bytes);
    value.n ? put_row(u, META_TABLE_writeback, key, value) : put_no_row(u, META_TABLE_writeback, key);
}

int writeback_number_at(struct run *u, struct text key, uint64_t *ret)
{
    struct text value;
    *ret = 0;
    int r = read_row(u, META_TABLE_writeback, key, &value);
    return r == 0 ? meta_limit_decode(value, ret) : r == -ENOENT ? 0 : r;
}

int writeback_number_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t *ret)
{
    uint8_t key[META_KEY_MAX];
    return writeback_number_at(u, writeback_key(attachment, keyspace, p, key), ret);
}

void writeback_number_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t number)
{
    uint8_t value[16];
    writeback_value_put(u, attachment, keyspace, p, key_of(value, meta_limit_encode(number, value)));
}

void writeback_keyspace_remove(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                               struct writeback_place p)
{
    writeback_value_put(u, attachment, keyspace, p, TEXT(""));
}

void writeback_row_put(struct run *u, const struct meta_inode *i, const struct meta_writeback_row *row)
{
    uint8_t value[META_WRITEBACK_MAX];
    writeback_value_put(u, i->attachment, KEYSPACE_ITEM, (struct writeback_place){0, i->id},
                        key_of(value, meta_writeback_encode(row, value)));
}

void writeback_move_begin(struct run *u, const struct meta_inode *dir)
{
    const uint8_t no_name[] = {META_ROW_VERSION};
    writeback_value_put(u, dir->attachment, KEYSPACE_MOVE, (struct writeback_place){0, dir->id}, key_of(no_name, 1));
}

struct writeback_place writeback_claim_place(struct text key, bool directory)
{
    uint64_t first = hash_bytes(directory, key.p, key.n);
    return (struct writeback_place){first, hash_bytes(first, key.p, key.n)};
}

/* --- the counter row --------------------------------------------------------------------------------------------- */

struct meta_writeback_counters writeback_counters(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->counter_rows, attachment);
    struct meta_writeback_counters counters;
    bool known = k && k->now && meta_writeback_counters_decode(key_of(k->now, k->now_n), &counters) == 0;
    return known ? counters : (struct meta_writeback_counters){};
}

void writeback_counters_put(struct run *u, uint32_t attachment, const struct meta_writeback_counters *counters)
{
    uint8_t key[META_KEY_MAX], value[META_COUNTERS_MAX];
    put_row(u, META_TABLE_counters, key_of(key, meta_key_id(META_TABLE_counters, attachment, key)),
            key_of(value, meta_writeback_counters_encode(counters, value)));
}

/*
 * Returns why write-back is paused, or 0. A restored namespace is older than its store, so it stays paused until a user
 * resumes it.
 */
uint8_t writeback_paused(const struct run *u, const struct meta_writeback_counters *counters)
{
    return counters->incarnation != u->m->incarnation ? WRITEBACK_RESTORED : counters->paused ? WRITEBACK_PAUSED : 0;
}

bool writeback_is_paused(const struct run *u, uint32_t attachment)
{
    const struct meta_writeback_counters counters = writeback_counters(u, attachment);
    return writeback_paused(u, &counters);
}

void writeback_counters_add(struct meta_writeback_counters *counters, const struct meta_inode *i, int sign)
{
    uint64_t one = (uint64_t)sign;
    if (!i->writeback_due_ns)
        return;
    counters->queued += one;
    counters->unrecorded += i->unrecorded_ns ? one : 0;
    counters->spreading += i->writeback_flags & MARK_SPREADING ? one : 0;
    if (i->writeback_flags & MARK_SAVED)
        return;
    counters->pending += one;
    counters->pending_bytes += one * i->writeback_bytes;
    if (i->writeback_flags & MARK_BLOCKED)
        counters->blocked += one;
    else if (i->writeback_moved_ns && !S_ISDIR(i->mode))
        counters->moving += one;
}

void writeback_account(struct run *u, const struct meta_inode *before, const struct meta_inode *after)
{
    struct meta_writeback_counters counters = writeback_counters(u, after->attachment);
    writeback_counters_add(&counters, before, -1);
    writeback_counters_add(&counters, after, 1);
    writeback_counters_put(u, after->attachment, &counters);
    if (before->unrecorded_ns && before->unrecorded_ns != after->unrecorded_ns)
        writeback_keyspace_remove(u, after->attachment, KEYSPACE_INBOX,
                                  (struct writeback_place){before->unrecorded_ns, after->id});
    if (after->unrecorded_ns && before->unrecorded_ns != after->unrecorded_ns)
        writeback_number_put(u, after->attachment, KEYSPACE_INBOX,
                             (struct writeback_place){after->unrecorded_ns, after->id}, 0);
    if (before->writeback_due_ns == after->writeback_due_ns)
        return;
    if (before->writeback_due_ns)
        writeback_keyspace_remove(u, after->attachment, KEYSPACE_DUE,
                                  (struct writeback_place){before->writeback_due_ns, after->id});
    else
        writeback_row_put(u, after, &(struct meta_writeback_row){});
    if (!after->writeback_due_ns)
        return writeback_keyspace_remove(u, after->attachment, KEYSPACE_ITEM, (struct writeback_place){0, after->id});
    writeback_number_put(u, after->attachment, KEYSPACE_DUE,
                         (struct writeback_place){after->writeback_due_ns, after->id}, 0);
    struct registry_row *k = registry_find(&u->m->counter_rows, after->attachment);
    k->hint_ns = min(k->hint_ns, after->writeback_due_ns);
}
