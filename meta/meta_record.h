/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the cluster's small key-value records (wire/record.h), such as access keys and jobs. Every master
 * has the committed ones in memory. Uncommitted changes are only in the overlay. Locks as in meta.h; a record's strings
 * are valid while the lock is held.
 */
#pragma once

#include "wire/message.h"
#include "wire/record.h"

struct meta;
struct row;

bool meta_record_find(const struct meta *m, enum record_kind kind, struct text key, struct rec_record *ret); /* [R] */

/* As meta_record_find(), but includes uncommitted changes, whose response may have been sent already. [R] */
bool meta_record_newest(const struct meta *m, enum record_kind kind, struct text key, struct rec_record *ret);

/* The first record whose key follows `after`. [R] To walk a kind:
 *
 *      for (struct rec_record r = {}; meta_record_next(m, RECORD_MUTE, r.key, &r);)
 */
bool meta_record_next(const struct meta *m, enum record_kind kind, struct text after, struct rec_record *ret);

/* --- inside the core --------------------------------------------------------------------------------------------- */

/* The records of one kind, sorted by key. All zero is an empty set. */
struct record_set {
    struct rec_record **records; /* each record shares one allocation with its key and value */
    uint32_t count, capacity;
    uint64_t value_bytes;
};

/* Update the set from a committed or loaded row of the table `record`. Errors: -ENOMEM. */
[[nodiscard]] int records_commit(struct meta *m, const struct row *r);
void records_fini(struct meta *m);

struct run;
/*
 * meta_op_record.c has these functions for operations that check rights and limits themselves. record_read() gives the
 * newest version, committed or not, or the revision RECORD_ABSENT. Call record_reserve() for all records of a change
 * first. It uses the request's data buffer.
 */
struct rec_record record_read(struct run *u, uint8_t kind, struct text key);
int record_reserve(struct run *u, uint32_t count, uint64_t value_bytes);
void record_write(struct run *u, uint8_t kind, struct text key, struct text value);
void record_erase(struct run *u, uint8_t kind, struct text key);
