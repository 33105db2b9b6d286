/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives the directories of a bucket a modification time, their *date* (attachment/directory_date.h). Programs delete by
 * that time, so it must never be older than on a disk.
 *
 * - An import gives a new directory the present time. Before a request shows it, the leader searches the bucket for
 *   its date. If the search exceeds its budget or fails, the date is an *estimate*: the time of the search.
 * - The row keeps a fingerprint of the names that the date stands for. The date moves only if names have changed, so
 *   copies of objects and forgetting do not move it. A deletion leaves no time, so it has the time at which we saw it.
 * - A date expires like a name. A listing of the directory renews it, or else another search.
 * - A change through Curvine has the time of our clock, and voids the fingerprint.
 *
 * Only a listing of the parent replaces an estimate. The directory's own first listing must not change a time that has
 * been shown, because tar would report a change.
 */
#pragma once

#include "attachment/directory_date.h"
#include "meta/meta_core.h"

static inline void set_all_times(struct meta_inode *i, int64_t time_ns)
{
    i->mtime_ns = i->atime_ns = i->ctime_ns = i->btime_ns = time_ns;
}

/* ---- requests that show times ---- */

/* Must a listing of the parent first search the date of this subdirectory? This reads no string of the parent. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child);
/* Has no search for the directory's date been made yet, although a request would make one? */
bool date_is_lacking(const struct run *u, const struct meta_inode *i);
/* Returns 0, or -CV_NOT_LISTED if the directory's date must be searched first. */
int require_date(struct run *u, const struct meta_inode *i);

/* The subdirectories in one page of a listing are searched together. `due` collects them. */
int due_dates_add(struct run *u, struct buf *due, const struct meta_inode *child);
int require_dates(struct run *u, const struct meta_inode *parent, const struct buf *due);

/* Imports the results of searches, an array of struct dated_directory. The directories may have gone or changed. */
int date_import(struct run *u, struct text results);

/* ---- imports of names. These change *dir, and the caller puts its row ---- */

/* What an import has found out about the names of a directory. */
struct date_news {
    const struct directory_date *listed; /* NULL unless the import ends a listing */
    uint64_t requested_ns;               /* when the store was asked */
    uint64_t newest_ns;                  /* the upload time of the newest object that the import adds or replaces */
    bool has_changed;                    /* the store has other names or objects than before */
    bool has_new_directory;              /* one change is a new subdirectory */
    bool has_lost_name;                  /* one change is a deletion */
};

/* Updates the directory's time after an import. Returns whether *dir has changed. */
bool date_follow(const struct run *u, struct meta_inode *dir, struct date_news news);
/* Gives a directory the present time, until a request searches its date. */
void date_restart(const struct run *u, struct meta_inode *dir);
/* Must the directory not be forgotten, because a new search would give it another time? In a read-only attachment
 * nothing is deleted by time, and too many directories may have an estimate. */
bool date_needs_row(const struct run *u, const struct meta_inode *i);
/* Makes requests check the directory's date, which its listing has kept fresh so far. Call this before some of its
 * names are forgotten. */
void date_forget(const struct run *u, struct meta_inode *dir);
