/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The times of directories in buckets (attachment/directory_date.h).
 *
 * An import gives a new directory the fixed date. Before a request shows that directory, the leader asks the bucket for its date, unless
 * the directory has more than DATE_SIBLINGS_MAX siblings. Each later listing renews the date. A first listing must not change a time
 * that has been shown, because tar would report a change. So a directory among so many siblings keeps the fixed date when it is listed.
 *
 * A directory that is changed here has the times of our clock from then on. One that an older version has imported has no flag,
 * and counts as undated.
 */
#pragma once

#include "attachment/directory_date.h"
#include "meta/meta_core.h"

static inline void set_all_times(struct meta_inode *i, int64_t time_ns)
{
    i->mtime_ns = i->atime_ns = i->ctime_ns = i->btime_ns = time_ns;
}

/* ---- requests that show times ---- */

/* Does this child of `parent` lack the date that the request should show? Only the numbers of both are used, and no text. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child);
/* The same, for a caller without the parent. False if the parent is not in memory. */
bool date_is_lacking(const struct run *u, const struct meta_inode *i);
/* 0, or -CV_NOT_LISTED if the bucket has to be asked first. */
int require_date(struct run *u, const struct meta_inode *i);

/* The same for the subdirectories in a page of a listing, which are asked for together. */
struct due_dates {
    struct buf list; /* the caller frees it */
    bool is_renewal; /* one of them had a date before */
};
int due_dates_add(struct run *u, struct due_dates *due, const struct meta_inode *child);
int require_dates(struct run *u, const struct meta_inode *parent, const struct due_dates *due);

/* ---- imports. These change *dir, and the caller puts its row ---- */

/* Returns whether *dir has changed. */
bool date_take(const struct run *u, struct meta_inode *dir, const struct directory_date *date);
/* After an import. listed: NULL unless it ends a listing. changed: it has found other names than before. Returns whether *dir has changed. */
bool date_follow(const struct run *u, struct meta_inode *dir, const struct directory_date *listed, bool changed);
/* Before names of the directory are forgotten. */
void date_forget(const struct run *u, struct meta_inode *dir);
/* Replace the time that an older version has invented, where no request will. Returns whether *child has changed. */
bool date_replace_invented(const struct run *u, const struct meta_inode *parent, struct meta_inode *child);

/* The directories above may have borrowed the date that `dir` had. Puts their rows. Reserve: DATE_DEPTH_MAX inodes. */
void date_outdate_above(struct run *u, const struct meta_inode *dir);
