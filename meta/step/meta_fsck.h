/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks of single rows for cv fsck. meta_op_fsck.c uses them to find damage, and meta_op_repair.c before it repairs.
 * They read the stored rows, and compare the tree with them. A result holds for the moment of its request, so
 * concurrent changes cause no false alarm. cv does the counts that take many requests (cli/fsck/fsck_links.c).
 * Errors: those of read_row(). Damage is no error.
 */
#pragma once

#include "meta/meta_core.h"
#include "wire/check.h"

/* Set ret->inode and ret->damage. An inode that does not exist, or cannot be decoded, has mode 0. */
int fsck_read_inode(struct run *u, uint64_t id, struct rec_fsck_row *ret);
/* As fsck_read_inode(), for a row that the caller has read already. */
int fsck_judge_inode(struct run *u, uint64_t id, struct text value, struct rec_fsck_row *ret);

/* As fsck_read_inode(), for the inode that the name ret->parent, ret->name points to. value: the name's row. */
int fsck_judge_name(struct run *u, struct text value, struct rec_fsck_row *ret);

/* Is a row of this table a leftover? owner: the result for the inode in its key. */
bool fsck_is_leftover(enum meta_table table, const struct rec_fsck_row *owner);

/* A table whose rows are checked and repaired one at a time, by their keys. */
struct fsck_keyed {
    enum meta_table table;
    enum fsck_damage damage;
    /* Returns 1 if the row is damaged. */
    int (*is_damaged)(struct run *u, struct text key, struct text value, uint64_t *ret_inode);
};
/* Find such a table by its id, or by its kind of damage. NULL: there is none. */
const struct fsck_keyed *fsck_keyed_by_table(enum meta_table table);
const struct fsck_keyed *fsck_keyed_by_damage(enum fsck_damage damage);
