/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the catalogs of clients (wire/catalog.h) coherent, with leases and recalls. The leader remembers which inodes
 * it has given out, and which holders have pages of which attachments. It does not remember who has which page. So a
 * lease takes one bit, and lasts while its session renews. Attachments share bits, which costs only a needless notice.
 *
 * The leader may not know that a client has opened a file from its catalog. If a listing removes the file, its inode is
 * kept for as long as a silent session can last. A client's change waits instead, until the holders have reported their
 * open files:
 *
 *      given --(a change comes)--> recalling --(all acknowledge)--> recalled --(no change for 30 s)--> forgotten
 *
 * For a ticket, a walk gives out the directories of its path. Tickets outlive sessions, so a change also renews their
 * states. They keep no file open, so they need no recall.
 */
#pragma once

#include "meta/meta_core.h"
#include "wire/catalog.h"

bool catalog_covers(const struct run *u, uint32_t attachment);
/* A hash of the inode's mode, owner, group and ACL. */
uint64_t rights_hash(const struct meta_inode *i);

/* Leases the entries of this page to the caller, and sets the response's holder, stamp and recalled. For a page without
 * entries, it sets only holder and stamp. */
void catalog_grant(const struct run *u, struct msg_catalog_page_response *a);

/* Leases one entry to the caller, and sets its holder and stamp. Returns false if the caller gets no leases, or the
 * file's group of inodes is being recalled. */
bool catalog_grant_single(const struct run *u, struct rec_catalog_single *single);

/* These two record that a reader may read an inode, in the cache of permissions of meta_readable.h. Other requests may
 * clear that cache at any time, and a file's bit must not outlast those of its directories. So catalog_readable_add()
 * returns false after a clear since catalog_readable_begin(), as it does when the cache is full. */
uint64_t catalog_readable_begin(const struct run *u);
bool catalog_readable_add(const struct run *u, uint64_t begun, struct text reader, uint64_t inode);
/* Appends the bitmap of the files near this inode that the reader may read to the request's data. Returns 1, or 0 if
 * the inode's own bit is not set. Errors: -ENOMEM. */
int catalog_append_readable(const struct run *u, struct text reader, uint64_t inode);

/* The directories that a walk has passed. */
struct catalog_path {
    bool refused;
    uint32_t count;
    struct catalog_step {
        uint64_t directory, staleness_ns;
        uint32_t attachment;
    } steps[32];
};
void catalog_path_add(const struct run *u, struct catalog_path *p, const struct meta_inode *directory,
                      uint64_t staleness_ns);
/* Leases the path to this file, for a ticket. Returns the encoded catalog_state, which lies in the request's data, or
 * an empty string. */
struct text catalog_grant_path(const struct run *u, const struct catalog_path *p, const struct meta_inode *file);
/* Leases a path for the tickets of all files in its last directory. The caller reports when it uses them, so the lease
 * may last for all of max_staleness. */
struct catalog_state catalog_grant_directory(const struct run *u, const struct catalog_path *p);
/* Leases one component of a path, as for tickets, so the notices about it carry no names. Returns false if the caller
 * gets no leases. */
bool catalog_grant_step(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child);

/* If the request would change this inode, recall it from the catalogs. Errors: -CV_OWNED the recall has not ended. */
int catalog_recall(const struct run *u, const struct meta_inode *i);
/* Recall the inode without waiting. True: no catalog or kernel has it from a page, so its removal costs no notice. */
bool catalog_withdraw(const struct run *u, const struct meta_inode *i);
/* Are the inode and its group of 64 left out of catalog pages, because one of them has changed recently? */
bool catalog_is_recalled(const struct run *u, const struct meta_inode *i);
/* May a catalog have the inode, and so need notices of its changes? */
bool catalog_has(const struct run *u, const struct meta_inode *i);
/* As catalog_has(), but also true if tickets were given for the file's directory. */
bool catalog_is_in_data_set(const struct run *u, const struct meta_inode *i);

/* Notifies the catalogs that the inode has changed. The caller holds the lock of the leases. `cause` is the notice that
 * other lease holders get. */
void catalog_inode_changed(const struct run *u, struct leases *t, const struct lease_change *cause,
                           const struct meta_inode *i);
/* Invalidates all tickets after a NOTICE_ALL. The caller holds the lock of the leases. With `files`, files too may have
 * changed without a notice. */
void catalog_all_changed(struct leases *t, bool files);
/* Forgets that catalogs have an inode, once its row is deleted. */
void catalog_inode_ended(const struct run *u, const struct meta_inode *i);

/* The new access times of one request. They go to catalogs in one notice, for which nobody waits. */
struct catalog_atimes {
    uint64_t attachments; /* a bit for each attachment, as in lease_holder.catalogs */
    struct buf times;     /* the times, encoded as in NOTICE_CATALOG_ATIMES */
};
void catalog_atimes_add(const struct run *u, struct catalog_atimes *a, const struct meta_inode *i);
void catalog_atimes_send(const struct run *u, struct catalog_atimes *a); /* Sends the times, and frees them. */

/* May a client have this file open without a handle? */
bool catalog_may_be_open(const struct run *u, const struct meta_inode *i);
/* May a client have the file open, because that client has not responded to a recall? */
bool catalog_recall_failed(const struct run *u, const struct meta_inode *i);
/* Must this orphan stay, because a client may have opened it from its catalog? Then meta_catalog_tick() has it purged
 * later. */
bool catalog_keeps_orphan(struct run *u, const struct meta_inode *i);
