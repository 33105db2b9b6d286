/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps an SQLite database in WAL mode to one session at a time. Its connections share an index in the mapped file
 * DATABASE-shm. Two kernels do not share such pages, so the hosts would overwrite each other's commits.
 *
 * While a process uses the index, it holds a shared lock on one byte of that file. So between sessions, that lock is
 * exclusive.
 *
 * A lock request does not name its file. The lock is known by its byte, and by the lock that the same process already
 * has on the database. The bytes of both are part of the file format: sqlite.org/walformat.html, fileformat2.html.
 */
#pragma once

#include "lock/lock_table.h"

/* Returns whether l is the lock with which a process of this account begins to use the index of a database. */
bool lock_sqlite_joins_index(const struct lock_account *a, const struct rec_lock *l);

/* If l is such a lock, returns a holder of another account that uses the index, and its lock in *ret. Otherwise returns
 * NULL. *ret is exclusive, since that is how it acts. */
struct lock_holder *lock_sqlite_blocker(const struct lock_table *t, const struct lock_account *a,
                                        const struct rec_lock *l, struct rec_lock *ret);
