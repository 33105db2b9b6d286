/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks what the kernel has cached of each inode that is open here, or was open and is still in the kernel. An entry
 * has:
 *
 *  - the version of the content at the last open: when it has not changed, the kernel keeps the pages it has;
 *  - where the kernel believes the file to end, while it is open for reading;
 *  - whether the caller of a truncation on this host may not have woken up. The kernel lowers its size only then;
 *  - the mode: whether a write has set-id bits to clear.
 *
 * An entry may go without harm while the inode is not open: the kernel then drops its pages at the next open.
 *
 * A table of fixed size also has an upper bound of the kernel's size of the files that were used last. So an open
 * notices a truncation of which no notice has come. The kernel's attributes of an older file have expired, so the
 * kernel refreshes them before the open.
 *
 * The kernel marks a directory that it has removed as dead, for as long as anybody holds it or a file in it. The trash
 * may bring the same inode back in that time. Its next *life* then needs another node id, so a removed directory has an
 * entry, too. That entry goes when the kernel forgets the dead directory, unless the kernel has seen the next life by
 * then.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "fuse/coherence/cvfs_eof.h"

#define CVFS_NODE_SHARDS     16u
#define CVFS_NODE_LIFE_SHIFT 48 /* inode numbers have no higher bits */
#define CVFS_NODE_LIFE       (UINT64_MAX << CVFS_NODE_LIFE_SHIFT)

/* A *caller* is a number for whoever waits for a truncation or a read: a thread's id, an OPEN with O_TRUNC, or a
 * handle. These bits mark the last two kinds. */
#define CVFS_CALLER_OPENS  (1u << 31)
#define CVFS_CALLER_HANDLE (1u << 30)

struct curvine_attr;

struct cvfs_node; /* opaque; defined in cvfs_node.c */
struct cvfs_size_row;

struct cvfs_nodes {
    uint32_t size_sets;
    struct cvfs_node_shard {
        pthread_mutex_t lock; /* guards the shard */
        pthread_cond_t raised;
        struct cvfs_node **buckets;
        struct cvfs_size_row *sizes;
        uint32_t bucket_count, count, idle;
        uint64_t callers_until_ns; /* cvfs_eof.callers_until_ns, for all files of the shard that have no reader */
        _Atomic uint32_t removed, uncached; /* counts of the entries for removed and for uncached directories */
        struct list writes;                 /* the running writes through the page cache (struct cvfs_page_write) */
        _Atomic uint32_t write_count;
    } shards[CVFS_NODE_SHARDS];
};

int cvfs_nodes_init(struct cvfs_nodes *n);
void cvfs_nodes_fini(struct cvfs_nodes *n);

/* Notes the open of a file with these attributes, with flags as for open(2). Sets *ret_keep when the kernel's pages are
 * still valid.
 *
 * The pages are not kept when a reader opens a file with holes that another program may have mapped for writing. We do
 * not learn of a page that is changed through a mapping, so SEEK_DATA would call it a hole, and cp would leave it out.
 * Before the kernel drops the pages, it writes the changed ones back. Errors: -ENOMEM. Any thread, like all below. */
int cvfs_node_open(struct cvfs_nodes *n, const struct curvine_attr *attr, uint32_t flags, bool *ret_keep);
/* Notes that a request has come for a descriptor that was opened at this version, which proves that the kernel has
 * dropped the older pages. Until then each open drops them: a second program could read them before the first has
 * woken up. */
void cvfs_node_opened(struct cvfs_nodes *n, uint64_t inode, uint64_t version);
/* Set and get when a worker last delivered the first byte of this open inode; 0: never. */
void cvfs_node_set_checked(struct cvfs_nodes *n, uint64_t inode, uint64_t now_ns);
uint64_t cvfs_node_checked_ns(struct cvfs_nodes *n, uint64_t inode);
/* Notes the close of a file. Returns the backing id that nobody uses any more, or 0. */
int32_t cvfs_node_close(struct cvfs_nodes *n, uint64_t inode, uint32_t flags);

/* Chooses an inode's backing id for passthrough, and returns it. The kernel requires all opens of an inode to have the
 * same id, or none (0). The first offer decides. */
int32_t cvfs_node_choose(struct cvfs_nodes *n, uint64_t inode, int32_t backing, bool overrule);
bool cvfs_node_is_passed(struct cvfs_nodes *n, uint64_t inode);

/* Notes that the kernel is about to mark this directory as dead. */
void cvfs_node_removed(struct cvfs_nodes *n, uint64_t inode);

/* Returns the node id: the inode, with the count of its removals in the high bits. shown: the kernel gets this id in an
 * entry. */
uint64_t cvfs_node_id(struct cvfs_nodes *n, uint64_t inode, bool shown);

/* Set and query whether the kernel is forbidden to cache this directory's attributes (cvfs_notify.h). The ban lasts for
 * the next `responses` responses that carry them. shown: count one of those responses. */
void cvfs_node_set_uncached(struct cvfs_nodes *n, uint64_t inode, uint16_t responses);
bool cvfs_node_is_uncached(struct cvfs_nodes *n, uint64_t inode, bool shown);

/* Handles the kernel's FORGET of the inode. */
void cvfs_node_forget(struct cvfs_nodes *n, uint64_t inode);

/* Notes that another host has changed the inode, whose content has this version and size now. True: it is open, and the
 * kernel's pages are outdated. */
bool cvfs_node_changed(struct cvfs_nodes *n, uint64_t inode, uint64_t version, uint64_t size);

/* Notes that the kernel may have any size for this file, which is about to be opened. */
void cvfs_node_doubt_size(struct cvfs_nodes *n, uint64_t inode);

/* Notes that a call of this host is getting its response, after which the kernel updates the file's attributes
 * (cvfs_eof.h). */
void cvfs_node_updated(struct cvfs_nodes *n, uint64_t inode);

/* Notes that the caller of a request holds the file's lock alone. So the earlier calls that set its size have
 * returned. */
void cvfs_node_caller_has_lock(struct cvfs_nodes *n, uint64_t inode);
/* Notes that this thread requests the file's attributes. A probe does so under the file's lock (cvfs_probe.c). */
void cvfs_node_refreshed(struct cvfs_nodes *n, uint64_t inode, uint32_t tid);

/* Notes that this caller makes another request, so its truncation or read has returned. */
void cvfs_node_returned(struct cvfs_nodes *n, uint64_t inode, uint32_t caller);

/* Notes that a write has bypassed the kernel's pages. True: a reader has the inode open. The next open drops the pages
 * anyway. is_unread: the writer's handle has created the file and has read nothing, so it counts as no reader. */
bool cvfs_node_appended(struct cvfs_nodes *n, uint64_t inode, bool is_unread);

/* Notes the inode's current mode, if it is open. */
void cvfs_node_note_mode(struct cvfs_nodes *n, const struct curvine_attr *attr);

/* The last known mode of an open inode; 0: not open. */
uint32_t cvfs_node_mode(struct cvfs_nodes *n, uint64_t inode);

/* Locks the inode's shard. Returns the cvfs_eof of a file that is open for reading, or NULL. Unlock in either case. */
struct cvfs_eof *cvfs_node_lock(struct cvfs_nodes *n, uint64_t inode);
void cvfs_node_unlock(struct cvfs_nodes *n, uint64_t inode);

/* Returns the inode's count of opens. Call this function and the next four between cvfs_node_lock() and
 * cvfs_node_unlock(). */
uint32_t cvfs_node_opens(struct cvfs_nodes *n, uint64_t inode);
/* Notes that the kernel gets this size of a file that has no reader. */
void cvfs_node_report_size(struct cvfs_nodes *n, uint64_t inode, uint64_t size);
/* Returns the time by which the kernel has applied this host's last truncation, if threads stall for at most
 * CVFS_STALL_NS. 0: it has certainly applied it. */
uint64_t cvfs_node_truncated_by_ns(struct cvfs_nodes *n, uint64_t inode);
void cvfs_node_truncation_followed(struct cvfs_nodes *n, uint64_t inode);
void cvfs_node_returned_locked(struct cvfs_nodes *n, uint64_t inode, uint32_t caller);

/* As cvfs_eof_raise_end(). It also wakes a truncation that waits for the raise. */
void cvfs_node_raise_end(struct cvfs_nodes *n, uint64_t inode);

/* Notes that this host has written or allocated up to `end`. */
void cvfs_node_wrote(struct cvfs_nodes *n, uint64_t inode, uint64_t end, struct cvfs_call call);

/* Call these before and after a truncation by this host. attr: its result; NULL: it has failed. */
void cvfs_node_truncating(struct cvfs_nodes *n, uint64_t inode, uint64_t unique);
void cvfs_node_truncated(struct cvfs_nodes *n, uint64_t inode, uint32_t caller, const struct curvine_attr *attr);

/* A write through the page cache that is in progress. The kernel changes a page and unlocks it before it sends the
 * WRITE. If the page is dropped and read again in between, the old bytes would stay in the page cache. So such a READ
 * waits for the write. */
struct cvfs_page_write {
    struct list link, reads;
    uint64_t inode, offset, end;
};
void cvfs_node_write_begin(struct cvfs_nodes *n, struct cvfs_page_write *w, uint32_t tid);
void cvfs_node_write_end(struct cvfs_nodes *n, struct cvfs_page_write *w); /* the caller takes over w->reads */
/* Queues a READ behind a running write through the page cache that overlaps it. False: there is no such write. */
bool cvfs_node_read_waits(struct cvfs_nodes *n, uint64_t inode, uint64_t offset, uint64_t end, struct list *read);
