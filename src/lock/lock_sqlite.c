/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the locks of SQLite's WAL mode (lock_sqlite.h). */
#include "lock/lock_sqlite.h"

#define INDEX_BYTE         128u        /* in DATABASE-shm: the byte that each user of the index locks */
#define DATABASE_LAST_BYTE 0x400001ffu /* in DATABASE: the end of the range that each reader and writer locks */

static bool is_on_database(const struct lock_holder *h)
{
    return !h->flock && h->ranges[h->count - 1].last == DATABASE_LAST_BYTE;
}

bool lock_sqlite_joins_index(const struct lock_account *a, const struct rec_lock *l)
{
    if (l->type == LOCK_NONE || l->first != INDEX_BYTE || l->last != INDEX_BYTE)
        return false;
    list_for_each (e, &a->holders) {
        const struct lock_holder *h = list_entry(e, struct lock_holder, of_account);
        if ((h->owner == l->owner || h->pid == l->pid) && is_on_database(h))
            return true;
    }
    return false;
}

struct lock_holder *lock_sqlite_blocker(const struct lock_table *t, const struct lock_account *a,
                                        const struct rec_lock *l, struct rec_lock *ret)
{
    struct rec_lock exclusive = *l;
    exclusive.type = LOCK_EXCLUSIVE;
    struct lock_holder *h = lock_sqlite_joins_index(a, l) ? lock_table_first(t, l->inode) : NULL;
    while (h && (h->account == a || !lock_holder_blocks(h, a, &exclusive, ret)))
        h = lock_table_next(h);
    if (h)
        ret->type = LOCK_EXCLUSIVE;
    return h;
}
