/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bitmap of the inodes that requests have used lately. The table has one bit for each inode in each of two *periods*,
 * the current and the previous one. Inodes may share a bit, so an unused inode may seem used. A used one never seems
 * unused. Each period shares the bits differently.
 *
 * The table is only in the leader's memory. Until its first period has ended, every inode counts as used.
 *
 * Owner: the apply thread. Readers note uses under the shared lock.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* The two bitmaps. A struct that is all zero records no uses. */
struct used {
    _Atomic uint64_t *current, *previous;
    uint64_t bits;   /* the size of each bitmap; a power of two */
    uint64_t period; /* the number of the current period */
};

/* Begin the next period. The first call fixes the number of bits, which it rounds up. Errors: -ENOMEM the current
 * period goes on. */
int used_next_period(struct used *t, uint64_t bits);
void used_fini(struct used *t);

/* Mark the inode as used. Returns false if the current period had its bit already, or if there is no table. */
bool used_note(const struct used *t, uint64_t inode);
/* Returns false only if nobody has used the inode for at least one whole period. */
bool used_lately(const struct used *t, uint64_t inode);
