/* SPDX-License-Identifier: Apache-2.0 */
/* Lists stores that have real directories. Such a store returns names in any order, so each directory is read whole and
 * sorted. A listing that stops at its max keeps its directories for the call that continues after the last key. So a
 * listing in pages reads each directory once. Only for src/ufs. */
#pragma once

#include "ufs/ufs_impl.h"

/* One directory (level) of a listing, with all its entries. ops->read_level fills and sorts it, on any thread. */
struct ufs_level {
    struct ufs_level *up;
    const struct ufs_op *read; /* the operation that fills the level; new entries count as its progress. May be NULL */
    char *directory;           /* the directory's key: "" or with a final '/' */
    struct ufs_entry *entries; /* the entries own their texts. One of type 0 is left out */
    size_t count, capacity, at;
    uint64_t count_max; /* a directory with more entries fails with -E2BIG; 0: no limit */
    bool keeps_marker;  /* list the directory's own marker object too, as a recursive listing of a bucket does */
};

/* Copies name, entry->target and entry->xattrs. Errors: -ENOMEM. */
int ufs_level_add(struct ufs_level *l, struct text name, const struct ufs_entry *entry);
/* Replaces an entry of a listed directory by `with`, which has the same key but another type, target or xattrs. Copies
 * the texts. Errors: -ENOMEM. */
int ufs_level_amend(struct ufs_entry *e, const struct ufs_entry *with);
/* Changes an entry of a listed directory from a file into a directory. */
void ufs_entry_make_directory(struct ufs_entry *e);
/* Sorts by key and drops repeated names. */
void ufs_level_sort(struct ufs_level *l);

/* Implements ops->list for a store that has ops->read_level. */
void ufs_tree_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max,
                   bool recursive);
void ufs_tree_forget(struct ufs *u);
