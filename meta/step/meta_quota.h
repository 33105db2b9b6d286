/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Quota checks and bookkeeping for operations (docs/internals/quotas.md). meta_usage.h keeps the sums.
 *
 * Every name in a directory counts in that directory's quota, unless the directory has a row in the table quota_walk. A
 * directory gets that row when it gets another quota: one is set or removed, or the directory moves. The leader works
 * these rows off in the background (op/meta_op_quota.c). Since they are rows, neither a failover nor a rename makes it
 * miss anything.
 *
 * The checks refuse no import, and no change that a client has acknowledged already (u->logged). Checks return 0,
 * -EDQUOT, -EXDEV, or an error of read_inode(). Without quotas they read no row.
 */
#pragma once

#include "meta/meta_core.h"

/* The quota for the names in this directory. Names of a read-only attachment count in none. */
uint64_t quota_within(const struct run *u, const struct meta_inode *dir);

int quota_check_new(struct run *u, const struct meta_inode *dir);
int quota_check_size(struct run *u, const struct meta_inode *i, uint64_t size);
int quota_check_grant(struct run *u, const struct meta_inode *i, const struct msg_write_grant *msg);
/* Check that i may get its first or a further name in dir. */
int quota_check_link(struct run *u, const struct meta_inode *i, const struct meta_inode *dir);
/* Checks that i may move to another directory. `leaving` is the inode that i replaces, or NULL. */
int quota_check_move(struct run *u, const struct meta_inode *i, const struct meta_inode *from,
                     const struct meta_inode *to, const struct meta_inode *leaving);

/* Give i the quota of dir, where it has got a name. Call this before put_inode(). Returns whether *i has changed. */
bool quota_follow(struct run *u, struct meta_inode *i, const struct meta_inode *dir);

/* Gives an open file in the trash an orphan row, so that the next leader finds it too. Such a file counts in its quota
 * until it is closed. Reserve: one row. */
void quota_await_close(struct run *u, const struct meta_inode *i);
/* Remove the orphan row of quota_await_close(), because the file is restored or no longer counts. Reserve: one row. */
void quota_await_no_more(struct run *u, const struct meta_inode *i);

/*
 * Removes an orphan from its quota's sums, if nobody has it open but it cannot be purged yet. Errors: of put_reserve().
 */
int quota_release(struct run *u, const struct meta_inode *i);

/* Put the quota rows that the operation has changed. It reserves by itself. */
void quota_put_changed(struct run *u);

/* Make statfs show the quota with the least headroom, in place of the whole cluster. Errors: of read_inode(). */
int quota_statfs(struct run *u, uint64_t inode, struct msg_statfs_response *a);

/* Call this before an unnamed file gets a name. It returns -EDQUOT if the file has exceeded its quota on credit
 * (content_credit()), and removing `replaced` does not free as much. `replaced` may be NULL. */
int quota_check_credit(struct run *u, const struct meta_inode *i, const struct meta_inode *replaced);
int quota_check_copy(struct run *u, const struct meta_inode *source, const struct meta_inode *dir,
                     const struct meta_inode *replaced);
