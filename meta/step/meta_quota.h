/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Quotas, as operations meet them (docs/operating/security.md). meta_usage.h keeps the sums.
 *
 * Every name in a directory counts in that directory's quota, unless the directory has a row in the table quota_walk. A directory gets
 * that row when it gets another quota: one is set or removed, or the directory moves. The leader works these rows off in the background
 * (op/meta_op_quota.c). Since they are rows, neither a failover nor a rename makes it miss anything.
 *
 * Nothing is refused that a client has answered already (u->logged), and nothing that a store brings. Checks return 0, -EDQUOT,
 * -EXDEV, or an error of read_inode(). Without quotas they look at nothing.
 */
#pragma once

#include "meta/meta_core.h"

/* The quota of what is in this directory. Names of a read-only attachment count nowhere. */
uint64_t quota_within(const struct run *u, const struct meta_inode *dir);

int quota_check_new(struct run *u, const struct meta_inode *dir);
int quota_check_size(struct run *u, const struct meta_inode *i, uint64_t size);
int quota_check_grant(struct run *u, const struct meta_inode *i, const struct msg_write_grant *msg);
/* It gets a further name in dir, or its first. */
int quota_check_link(struct run *u, const struct meta_inode *i, const struct meta_inode *dir);
/* leaving: what it replaces, or NULL. */
int quota_check_move(struct run *u, const struct meta_inode *i, const struct meta_inode *from,
                     const struct meta_inode *to, const struct meta_inode *leaving);

/* It has a name in dir now. Call this before put_inode(). Returns whether its row has changed. */
bool quota_follow(struct run *u, struct meta_inode *i, const struct meta_inode *dir);

/* It has gone to the trash. If it still counts, it gets an orphan row: so the next leader finds it, too. Reserve: one row. */
void quota_await_close(struct run *u, const struct meta_inode *i);
/* It is restored, or counts no more: remove that row. Reserve: one row. */
void quota_await_no_more(struct run *u, const struct meta_inode *i);

/* Nobody has this orphan open any more, and it stays. Errors: of put_reserve(). */
int quota_release(struct run *u, const struct meta_inode *i);

/* Put the rows that the operation has changed. It needs no reserve. */
void quota_put_changed(struct run *u);

/* Show the quota with the least room in place of the whole cluster. Errors: of read_inode(). */
int quota_statfs(struct run *u, uint64_t inode, struct msg_statfs_response *a);

/* An unnamed file gets a name. Has it used a credit (content_credit()) that `replaced`, which may be NULL, does not pay back? */
int quota_check_credit(struct run *u, const struct meta_inode *i, const struct meta_inode *replaced);
int quota_check_copy(struct run *u, const struct meta_inode *source, const struct meta_inode *dir,
                     const struct meta_inode *replaced);
