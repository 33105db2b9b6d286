/* SPDX-License-Identifier: Apache-2.0 */
/* Steps that operations share: resolving names, keeping imported names fresh, creating and unlinking inodes. */
#pragma once

#include "meta/meta_core.h"
#include "meta/meta_staleness.h"
#include "attachment/attachment_commit.h"

/* These flags are in the ufs_flags of a directory. A file keeps its storage class there, and no class has such a
 * number. */
#define UFS_FLAG_FINAL (1u << 30) /* the directory's names never change */
/* The directory's time is to come from the bucket (meta_date.h). */
#define UFS_FLAG_UNDATED (1u << 29)
/* Alone, this bit marks a time from version 0.7, which may be too old. That version never sets both bits. */
#define UFS_FLAG_SEARCHED (UFS_FLAG_UNDATED | 1u << 28)
/* With UFS_FLAG_SEARCHED: 0 if the time is exact, or else how much its search might cost. */
#define UFS_ESTIMATE_SHIFT 26
#define UFS_ESTIMATE_MASK  (3u << UFS_ESTIMATE_SHIFT)
/* The store has lost the directory. Its ufs_mtime_ns says when we noticed that. */
#define UFS_FLAG_VACANT      (1u << 25)
#define UFS_FLAG_HAD_VACANT  (1u << 24) /* a subdirectory has been vacant, and may still be */
#define UFS_FLAG_LARGE       (1u << 23) /* the directory has more than a page of names in the bucket */
#define UFS_FLAG_FORGOTTEN   (1u << 22) /* the directory was completely listed before names were forgotten */
#define UFS_FLAG_CHANGED     (1u << 21) /* the undated directory has changed, so cached pages cannot give its time */
#define UFS_FLAG_STORED      (1u << 20) /* the search has left the time that the directory's marker stores */
#define UFS_FLAG_NOTICED     (1u << 19) /* the directory's time is when we noticed a change, such as a deletion */
#define UFS_FINGERPRINT_MASK 0xffffu    /* with UFS_FLAG_SEARCHED: directory_date_fingerprint() */

/* Lookups and listings hide a vacant directory. It stays for the mounts that may have it (meta_op_import.c). */
static inline bool is_vacant(const struct meta_inode *i)
{
    return i->ufs_flags & UFS_FLAG_VACANT;
}

/* The upper limit of max_staleness for a vacant directory, since cv refresh does not reach a hidden directory. */
#define VACANT_STALENESS_NS 30000000000ull

/* As max_staleness_ns(), for the names of one directory. */
static inline uint64_t max_staleness_in(const struct run *u, const struct meta_inode *dir)
{
    if (dir->ufs_flags & UFS_FLAG_VACANT)
        return min(max_staleness_ns(u, dir->attachment), (uint64_t)VACANT_STALENESS_NS);
    return dir->ufs_flags & UFS_FLAG_FINAL ? UINT64_MAX : max_staleness_ns(u, dir->attachment);
}

/* The next component of a path; false at its end. */
static inline bool next_component(struct text *path, struct text *ret)
{
    while (path->n && *path->p == '/')
        path->p++, path->n--;
    uint32_t n = 0;
    while (n < path->n && path->p[n] != '/')
        n++;
    *ret = (struct text){path->p, n};
    path->p += n;
    path->n -= n;
    return n > 0;
}

int check_name(struct text name); /* -ENOENT empty, -EINVAL ".", "..", '/' or zero in it, -ENAMETOOLONG */
void lease_cover(const struct run *u, const struct meta_inode *i); /* grant a lease on i, which the response shows */
void attr_fill(const struct run *u, struct rec_attr *a, const struct meta_inode *i);
/* As read_target(), for a directory. Errors: -ESTALE; -ENOTDIR. */
int read_directory(struct run *u, uint64_t id, struct meta_inode *ret);
/* Read an inode that a message names, and recall its delegation or catalogs if needed. Errors: -ESTALE it is gone. */
int read_target(struct run *u, uint64_t id, struct meta_inode *ret);
/* Does a vacant directory have this name? Returns 1 and reads it, or returns 0 and sets ret->id to 0. */
int read_vacant(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *ret);
/* Check that the caller may create this name, and read its directory into *ret. A vacant directory may still have the
 * name, so call vacant_clear_name() later. Errors: -EEXIST, -EACCES and others, in Linux's order. */
int read_new_name(struct run *u, uint64_t parent, struct text name, struct meta_inode *ret);
/* Look up a name, and read its inode. It checks only the right to search the directory. Errors: -ENOENT. */
int read_old_name(struct run *u, const struct meta_inode *parent, struct text name, struct meta_inode *ret);
/* Returns -CV_NOT_LISTED if the directory must be listed in its store first. `first` says that the request begins a
 * listing. Only then does a stale listing count as missing. */
int require_listing(struct run *u, const struct meta_inode *dir, bool first);
/* With --rw: -CV_NOT_LISTED until the store has been queried for this name since the call began. */
int read_fresh_name(struct run *u, const struct meta_inode *dir, struct text name);
/* Has the store already answered this query (struct meta_unlisted) for this request? */
bool has_response(const struct meta_request *q, uint64_t question, struct text name);
/*
 * Call this before showing an inode's times. A directory's times follow its names, so a stale listing of one page is
 * renewed first.
 */
int require_times(struct run *u, const struct meta_inode *i);
/* Is i a directory whose listing is renewed before its times are shown? */
bool is_dated(const struct run *u, const struct meta_inode *i);
/* Returns how long the name of `child` in dir stays within max_staleness; with child 0, all names of dir. It sets
 * q->expiring, as a lookup does. */
uint64_t fresh_left_ns(struct run *u, const struct meta_inode *dir, uint64_t child);
/* For MSG compare: -CV_NOT_LISTED until the request has listed the whole directory. -ENODATA: it has no under file
 * system. -ENOENT: it has no key there, or, with known_only, was never listed. */
int require_comparison(struct run *u, const struct meta_inode *dir, bool known_only);
/* Updates a directory's counts and times after it has lost or gained a name. */
void directory_changed(struct run *u, struct meta_inode *d, int entries, int links);

/* put_new_node() creates this inode and its name, and puts the directory's row. An empty name changes no directory. */
struct new_node {
    struct text name, target;
    uint32_t mode;   /* the mode with the file type, and with the umask applied */
    uint32_t masked; /* the bits that the umask took */
    uint64_t rdev;
    struct text prefix;        /* the ufs_at of an implicit directory, which gets no object */
    bool opened;               /* the create also opens the file for writing */
    struct meta_inode *vacant; /* a directory that mkdir reuses instead (meta_vacant.h), or NULL */
};
#define NEW_NODE_ROWS 3
int put_new_node(struct run *u, struct meta_inode *parent, const struct new_node *n, struct meta_inode *ret);
/* Returns the attributes that the new inode would have. It has no id yet. */
struct meta_inode new_node_inode(const struct run *u, const struct meta_inode *parent, const struct new_node *n);
/* Will the new inode lie in the hidden directory for unpublished files (INODE_STAGED)? */
bool new_node_is_staged(const struct run *u, const struct meta_inode *parent, const struct new_node *n);

/* Drop one link of the inode, and put or delete its row. Returns LINK_*, the `extra` of REDO_unlink. Reserve:
 * DROP_LINK_ROWS. */
#define DROP_LINK_ROWS 2
int drop_link(struct run *u, struct meta_inode *i);
/* Remove a name without a change in its store. The caller puts the directory's row. Reserve: 1 + DROP_LINK_ROWS, and
 * one operation. */
void drop_imported(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i);
/* Make an inode without names an orphan, to be purged. held: somebody may have it open. Reserve: DROP_LINK_ROWS. */
void put_orphan(struct run *u, struct meta_inode *i, bool held);
/* An orphan gets a name in parent. This puts one row. The caller puts the inode and the name. */
void orphan_adopt(struct run *u, struct meta_inode *i, const struct meta_inode *parent);
