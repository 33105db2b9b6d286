/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The times of directories in buckets (attachment/directory_date.h).
 *
 * An import gives a new directory the fixed date. Before a request shows that directory, the leader queries the bucket for
 * its date, unless the directory has more than DATE_SIBLINGS_MAX siblings. Each later listing renews the date. A first
 * listing must not change a time that has been shown, because tar would report a change. So a directory among so many
 * siblings keeps the fixed date when it is listed.
 *
 * A directory that is changed here has the times of our clock from then on. One that an older version has imported has
 * no flag, and counts as undated.
 */
#pragma once

#include "attachment/directory_date.h"
#include "meta/meta_core.h"

static inline void set_all_times(struct meta_inode *i, int64_t time_ns)
{
    i->mtime_ns = i->atime_ns = i->ctime_ns = i->btime_ns = time_ns;
}

/* ---- requests that show times ---- */

/* Must the request first fetch the date of this child of `parent`? Reads no text of either inode. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child);
/* Does a directory lack a date that a request would fetch? False if its parent is not in memory. */
bool date_is_lacking(const struct run *u, const struct meta_inode *i);
/* Returns 0, or -CV_NOT_LISTED if the directory's date must be fetched from the bucket first. */
int require_date(struct run *u, const struct meta_inode *i);

/* As require_date(), for the subdirectories in a page of a listing. Their dates are fetched together. */
struct due_dates {
    struct buf list; /* the directories whose dates are due; the caller frees the buffer */
    bool is_renewal; /* one of the directories had a date before */
};
int due_dates_add(struct run *u, struct due_dates *due, const struct meta_inode *child);
int require_dates(struct run *u, const struct meta_inode *parent, const struct due_dates *due);

/* ---- imports. These change *dir, and the caller puts its row ---- */

/* Give an undated directory its fetched date. Returns whether *dir has changed. */
bool date_take(const struct run *u, struct meta_inode *dir, const struct directory_date *date);
/* Update the time after an import. listed: NULL unless the import ends a listing. changed: the names differ from
 * before. Returns whether *dir has changed. */
bool date_follow(const struct run *u, struct meta_inode *dir, const struct directory_date *listed, bool changed);
/* Change the time of a directory before some of its names are forgotten. */
void date_forget(const struct run *u, struct meta_inode *dir);
/* Replace the time that an older version invented with the fixed date, if no request will fetch a real one. Returns
 * whether *child has changed. */
bool date_replace_invented(const struct run *u, const struct meta_inode *parent, struct meta_inode *child);

/* Mark the parents that may have borrowed dir's old date as undated, and put them. Reserve: DATE_DEPTH_MAX inodes. */
void date_outdate_above(struct run *u, const struct meta_inode *dir);
