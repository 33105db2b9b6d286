/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives the directories of a bucket a modification time, their *date*, which the bucket itself does not store
 * (attachment/directory_date.h).
 *
 * An import gives a new directory a fixed date, DATE_FIXED_NS. Before a request shows that directory, the leader
 * queries the bucket for its date, unless the directory has more than DATE_SIBLINGS_MAX siblings. Each later listing
 * renews the date. A first listing must not change a time that has been shown, because tar would report a change. So a
 * directory among so many siblings keeps the fixed date when it is listed.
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

/* Must the request first fetch the modification time of this subdirectory from the bucket? This reads no string of
 * either inode. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child);
/* Does the directory lack the modification time that a request would fetch from the bucket? False if its parent is not
 * in memory. */
bool date_is_lacking(const struct run *u, const struct meta_inode *i);
/* Returns 0, or -CV_NOT_LISTED if the directory's modification time must be fetched from the bucket first. */
int require_date(struct run *u, const struct meta_inode *i);

/* The subdirectories in one page of a listing whose modification times must be fetched. They are fetched together. */
struct due_dates {
    struct buf list; /* the directories whose dates are due; the caller frees the buffer */
    bool is_renewal; /* one of the directories had a date before */
};
int due_dates_add(struct run *u, struct due_dates *due, const struct meta_inode *child);
int require_dates(struct run *u, const struct meta_inode *parent, const struct due_dates *due);

/* ---- imports. These change *dir, and the caller puts its row ---- */

/* Gives a directory the modification time that was fetched from the bucket, if it still lacks one. A directory of a
 * frozen attachment is exempt, and keeps its time. Returns whether *dir has changed. */
bool date_take(const struct run *u, struct meta_inode *dir, const struct directory_date *date);
/* Update the time after an import. listed: NULL unless the import ends a listing. changed: the names differ from
 * before. Returns whether *dir has changed. */
bool date_follow(const struct run *u, struct meta_inode *dir, const struct directory_date *listed, bool changed);
/* Changes a directory's modification time, so that programs list it again. Call this before some of its names are
 * forgotten. */
void date_forget(const struct run *u, struct meta_inode *dir);
/* Replaces the time that an older version invented with DATE_FIXED_NS, if no request will fetch a real one. Returns
 * whether *child has changed. */
bool date_replace_invented(const struct run *u, const struct meta_inode *parent, struct meta_inode *child);

/* Marks the parents that may have taken their time from dir's old one as needing a new time, and writes them. Reserve:
 * DATE_DEPTH_MAX inodes. */
void date_outdate_above(struct run *u, const struct meta_inode *dir);
