/* SPDX-License-Identifier: Apache-2.0 */
/* Steps that operations share. */
#pragma once

#include "meta/meta_core.h"
#include "meta/meta_staleness.h"
#include "attachment/attachment_commit.h"

/* In the ufs_flags of a directory. No storage class has such a number. */
#define UFS_FLAG_FINAL   (1u << 30) /* its names never change */
#define UFS_FLAG_UNDATED (1u << 29) /* its time is to come from the bucket (meta_date.h) */
#define UFS_FLAG_DATED   (1u << 28) /* its time has come from there */
#define UFS_FLAG_LARGE   (1u << 27) /* it then had more than a page of names */
#define UFS_FLAG_CROWDED (1u << 26) /* it then had more than DATE_SIBLINGS_MAX subdirectories */
#define UFS_FLAG_VACANT  (1u << 25) /* the store has lost it. Its ufs_mtime_ns says when we noticed that */

/* Look-ups and listings hide a vacant directory. It stays for the mounts that may have it (meta_op_import.c). */
static inline bool is_vacant(const struct run *u, const struct meta_inode *i)
{
    return i->ufs_flags & UFS_FLAG_VACANT && read_only(u, i->attachment);
}

#define VACANT_STALENESS_NS 30000000000ull /* cv refresh does not reach a hidden directory */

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
void lease_cover(const struct run *u, const struct meta_inode *i); /* ask for the lease on what the response shows */
void attr_fill(const struct run *u, struct rec_attr *a, const struct meta_inode *i);
/* See a directory for something in it: -ESTALE there is no such inode, -ENOTDIR. */
int read_directory(struct run *u, uint64_t id, struct meta_inode *ret);
/* See an inode a message names: -ESTALE there is none. */
int read_target(struct run *u, uint64_t id, struct meta_inode *ret);
/* A name about to be made: the directory, searched and writable, without it. -EEXIST, -EACCES ... in Linux's order. */
int read_new_name(struct run *u, uint64_t parent, struct text name, struct meta_inode *ret);
/* A name that is there, with its inode: -ENOENT. Only searching the directory is checked. */
int read_old_name(struct run *u, const struct meta_inode *parent, struct text name, struct meta_inode *ret);
/* Before names of a directory are shown: -CV_NOT_LISTED it may have others than are here. first: it is a new listing, not the
 * next page of one. */
int require_listing(struct run *u, const struct meta_inode *dir, bool first);
/* -CV_NOT_LISTED until the store has been asked for this one name since the request came. */
int read_fresh_name(struct run *u, const struct meta_inode *dir, struct text name);
/* Has the store answered this question (meta_unlisted) for the request? */
bool has_response(const struct meta_request *q, uint64_t question, struct text name);
/* Its times are to be shown. Those of a directory follow its names, so one that was listed is listed again, if one request does it. */
int require_times(struct run *u, const struct meta_inode *i);
bool is_dated(const struct run *u, const struct meta_inode *i); /* is it such a directory? */
/* For how long the name of child in dir may be shown; child 0: all its names. It sets `expiring`, as a lookup does. */
uint64_t fresh_left_ns(struct run *u, const struct meta_inode *dir, uint64_t child);
/* 0 once the whole directory has been asked for, -CV_NOT_LISTED before. -ENODATA: it has no under file system; -ENOENT: it has no place
 * there, or, with known_only, was never listed. */
int require_comparison(struct run *u, const struct meta_inode *dir, bool known_only);
/* A directory lost or gained a name. */
void directory_changed(struct run *u, struct meta_inode *d, int entries, int links);

/* A new inode under a name; the directory row is put too. With an empty name the directory stays as it is. */
struct new_node {
    struct text name, target;
    uint32_t mode;   /* with type; umask taken off */
    uint32_t masked; /* the bits that the umask took */
    uint64_t rdev;
    struct text prefix; /* a directory that gets no object: its ufs_at, as if a listing had shown it */
    bool opened;        /* a handle comes with it */
};
#define NEW_NODE_ROWS 3
int put_new_node(struct run *u, struct meta_inode *parent, const struct new_node *n, struct meta_inode *ret);
/* Will it be INODE_STAGED? */
bool new_node_is_staged(const struct run *u, const struct meta_inode *parent, const struct new_node *n);

/* One name of the inode is gone; puts its row, or what remains of it. Returns the `extra` of REDO_unlink. Reserve:
 * DROP_LINK_ROWS. */
#define DROP_LINK_ROWS 2
int drop_link(struct run *u, struct meta_inode *i);
/* Remove a name without a change in its store. The caller puts the directory's row. Reserve: 1 + DROP_LINK_ROWS, and one operation. */
void drop_imported(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i);
/* An inode without a name waits to be purged. held: somebody may have it open. Reserve: DROP_LINK_ROWS. */
void put_orphan(struct run *u, struct meta_inode *i, bool held);
/* An orphan gets a name in parent. Takes one row; the inode's row and the name are the caller's. */
void orphan_adopt(struct run *u, struct meta_inode *i, const struct meta_inode *parent);
