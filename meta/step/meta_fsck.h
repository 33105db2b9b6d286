/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What cv fsck asks of the namespace: meta_op_fsck.c finds damage, meta_op_repair.c repairs it. Both judge single rows with the
 * functions below, which read the rows themselves and compare the tree with them. A judgement holds for the moment of its
 * request, so changes that go on meanwhile cause no false alarm. cv counts what needs many requests (cli/fsck/fsck_links.c).
 * Errors: those of read_row(). Damage is no error.
 */
#pragma once

#include "meta/meta_core.h"
#include "wire/check.h"

/* Set ret->inode and ret->damage. An inode that does not exist, or cannot be decoded, has mode 0. */
int fsck_read_inode(struct run *u, uint64_t id, struct rec_fsck_row *ret);
/* The same of a row that the caller has at hand. */
int fsck_judge_inode(struct run *u, uint64_t id, struct text value, struct rec_fsck_row *ret);

/* The same of what the name ret->parent, ret->name points to. value: the name's row. */
int fsck_judge_name(struct run *u, struct text value, struct rec_fsck_row *ret);

/* Whether a row of this table is left over, given what is known of the inode in its key. */
bool fsck_is_leftover(enum meta_table table, const struct rec_fsck_row *owner);

/* A table whose rows are judged and repaired one at a time, by their keys. */
struct fsck_keyed {
    enum meta_table table;
    enum fsck_damage damage;
    int (*is_damaged)(struct run *u, struct text key, struct text value, uint64_t *ret_inode); /* 1 or 0 */
};
/* The one with this table, or with this damage. NULL: there is none. */
const struct fsck_keyed *fsck_keyed_by_table(enum meta_table table);
const struct fsck_keyed *fsck_keyed_by_damage(enum fsck_damage damage);
