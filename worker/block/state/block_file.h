/* SPDX-License-Identifier: Apache-2.0 */
/* The in-memory state of the block store's data files: backing files, segments and bundles. */
#pragma once

#include "worker/block/state/block_around.h"
#include "worker/block/state/block_core.h"

struct block_file {
    struct block_file *hash_next;
    struct list blocks;          /* the resident blocks that have data in this file */
    struct list trusted;         /* in a segment or bundle: a list that includes all its verified blocks */
    struct list unsynced;        /* link in store.unsynced, if the file has changed since the last periodic sync */
    struct list open;            /* link in store.open_files while fd >= 0; the oldest comes first */
    struct list of_id;           /* link in store.by_id, once the file has an id */
    struct list flowing;         /* link in store.flowing */
    struct block_around around;  /* read-around state; only for a segment */
    uint64_t flow_from, flow_to; /* the sequentially written range whose writeback has not started */
    uint64_t flow_bytes;         /* bytes written between flow_from and flow_to */
    uint64_t named;              /* store.names when the file's newest directory entry was created */
    uint64_t key;                /* inode, or id of a segment or bundle */
    uint64_t id;
    uint64_t exported;  /* the boot in which a client got a descriptor, encoded as in struct block_row_file */
    uint64_t condemned; /* bytes of dropped chunks, which leave `used` only when the file is unlinked */
    /* The evictable bytes of the file's blocks in memory: those read repeatedly, and the others (block_evict.h). */
    uint64_t warm_bytes, cold_bytes;
    uint64_t held_bytes; /* the file's part of store.held_bytes */
    /* Above 0 while over half of the file's reads need a fetch. It rises by twice the fetched bytes, and falls by the
     * bytes that are read by message. */
    uint32_t growth;
    uint32_t refs;            /* references by blocks and operations */
    uint32_t users;           /* threads that use fd */
    uint32_t writers;         /* those of `users` that write */
    uint32_t changes, synced; /* count of possible writes; that count at the last successful sync */
    /* `changes` when the last syncfs (block_group.c) began; 0: that sync did not count this file. */
    uint32_t enlisted;
    int fd;           /* -1: not open */
    uint8_t type;     /* enum block_file_type */
    uint8_t shift;    /* block i begins at i << shift */
    uint8_t deferred; /* syncs that left this file to paced writeback (block_flow.c) */
    bool grew;        /* the file has grown sequentially since the last deferred sync */
    bool flows;       /* the thread of block_flow.c writes the file back */
    bool loading, busy;
    bool syncing;  /* a thread is in fdatasync */
    bool fresh;    /* a directory entry of the file may not be synced yet */
    bool written;  /* the file has, or needs, a hard link in DIR/written */
    bool linked;   /* this process has made or checked the link in DIR/written */
    bool link_due; /* the link in DIR/written failed, so the next fsync must make it */
    bool missing;  /* the index has the file, but the file system does not */
    bool retired;  /* unlinked, no longer in the table */
    /* The following flags are only hints, unless the thread holds the store's lock or has claimed the file. */
    _Atomic bool exists; /* the file has its row, or gets it with the current batch */
    _Atomic bool lost;   /* the index has lost the rows of the file's written data */
    /* The following fields detect a truncation by another program (block_size.h). */
    _Atomic bool knows_size; /* the file's size was checked since loading, also against unloaded blocks */
    _Atomic bool tearing;    /* a thread is still marking the truncated ranges as lost */
    _Atomic uint32_t losses; /* how often the file was found too short */
    _Atomic uint32_t doubts; /* how often the file may have been too short; a read is repeated if this changes */
    _Atomic uint64_t least_size;
    _Atomic bool is_shortened; /* the store is truncating the file now, so a new fill must wait */
    uint64_t filled_size;      /* for a file without written data: the size that fills found or made; 0: no fill yet */
};

/* Raise the size below which the file counts as truncated by another program. The store itself cannot truncate below
 * `size` while the caller is one of the file's writers, or has claimed the file or the block at that offset. Lock
 * held. */
static inline void block_file_reaches(struct block_file *f, uint64_t size)
{
    if (size > f->least_size)
        f->least_size = size;
}

/* Get a reference to the backing file of an inode, or to a segment, and load its row if needed. `exists` says whether
 * there is such a file. Lock not held, BLOCKING. block_file_unhold() drops the reference. */
int block_file_hold(struct block_store *s, enum block_file_type type, uint64_t key, struct block_file **ret);
void block_file_unhold(struct block_store *s, struct block_file *f);
void block_file_unhold_locked(struct block_store *s, struct block_file *f);

/* Returns the file, or NULL if it is not in memory. Lock held. */
struct block_file *block_file_find(struct block_store *s, enum block_file_type type, uint64_t key);

/* Returns a new reference to the file with this id, or NULL if it is not in memory. Lock held. */
struct block_file *block_file_hold_id(struct block_store *s, uint64_t id);

/* Waits for the file's exclusive lock; store lock held. */
void block_file_claim(struct block_store *s, struct block_file *f);
void block_file_unclaim(struct block_store *s, struct block_file *f); /* store lock held */

/* Create the file on disk for an f that does not exist, and open it as block_file_use() does. `id` already has its
 * `creating` row. The caller's batch must add the file's row, which also deletes the `creating` row. The caller has
 * claimed f. Lock not held, BLOCKING. */
int block_file_create(struct block_store *s, struct block_file *f, uint64_t id, uint8_t shift);
/* Adds the row of a backing file to the batch. */
void block_file_put_row(struct block_store *s, struct block_batch *batch, const struct block_file *f);

/* Get the backing file of an inode, and create it if there is none. On return the caller has a reference, the open
 * descriptor and the file's claim. Lock not held, BLOCKING. Errors: -EINVAL the file has another block size; -CV_BUSY
 * it is missing on disk; -CV_DATA_DAMAGED it is marked as lost. */
int block_file_obtain(struct block_store *s, uint64_t inode, uint32_t block_bytes, struct block_file **ret);

/* Create a hard link to f in DIR/written, by which the data is found when the index is lost. The caller has claimed f.
 * Lock not held, BLOCKING. The caller's rows may be written already, so only a failed disk is an error. After any other
 * error, block_file_link_if_due() tries again; its caller has a reference to f, but no claim. */
int block_file_link_written(struct block_store *s, struct block_file *f);
int block_file_link_if_due(struct block_store *s, struct block_file *f);

/* Releases the claim, the descriptor and the reference that block_file_obtain() gave. Lock not held. */
void block_file_let_go(struct block_store *s, struct block_file *f);

/* Open the file and count a user. Lock not held, BLOCKING. Errors: -ENOENT the file is gone. */
int block_file_use(struct block_store *s, struct block_file *f);
void block_file_unuse_locked(struct block_store *s, struct block_file *f);
void block_file_unuse(struct block_store *s, struct block_file *f);

/* block_file_exported(): a client may read the file directly, so it may be unlinked but not punched. block_file_out():
 * in addition, a session has not released it yet, so its bytes count as used until the release. */
bool block_file_exported(const struct block_store *s, const struct block_file *f);
bool block_file_out(const struct block_store *s, const struct block_file *f);

/* Update store.held_bytes, the rarely read bytes that eviction could take if clients closed their descriptors. Call it
 * after f's cold_bytes or its export have changed. Lock held. */
void block_file_count_held(struct block_store *s, struct block_file *f);

/* Note that f has a new directory entry, so that its folder needs a sync. Lock held. */
void block_file_named(struct block_store *s, struct block_file *f);

/* fdatasync the file, and sync its folders if its directory entries are not synced yet. Call block_file_use() first.
 * Lock not held, BLOCKING. A failed fdatasync takes the directory out of service. Linux reports a failed writeback
 * once, to descriptors that were open when it failed. So each file has one descriptor, which stays open until all is
 * synced, and one thread syncs at a time. */
[[nodiscard]] int block_file_sync(struct block_store *s, struct block_file *f);

/* block_file_sync(), without the fdatasync if this process has synced the file since its last change. */
[[nodiscard]] int block_file_sync_changes(struct block_store *s, struct block_file *f);

/* If many new files wait for a sync, sync them together (block_group.c). Lock not held, BLOCKING. */
void block_group_sync(struct block_store *s);

/* Delete a file in two steps. block_file_put_going() adds the rows to a batch, which the caller syncs. Then
 * block_file_unlink() unlinks the file and frees its `bytes`; while clients have descriptors, the bytes count as
 * unlinked but open (`left`) instead. The caller has claimed f. Lock not held, BLOCKING. */
void block_file_put_going(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t left);
int block_file_unlink(struct block_store *s, struct block_file *f, uint64_t bytes);

/* Two parts of block_file_unlink(): remove f from the table (lock held); unlink its names (lock not held, BLOCKING). */
void block_file_gone(struct block_store *s, struct block_file *f);
int block_file_unlink_names(struct block_store *s, const struct block_file *f);

/* Unlink a backing file if no block has data in it any more, and free the space of its dropped chunks. The caller has a
 * reference to f, but no claim. Lock not held, BLOCKING. */
int block_file_reap(struct block_store *s, struct block_file *f);
/* block_file_reap() without a sync, as for BLOCK_REMOVE_DELETED. */
int block_file_reap_deleted(struct block_store *s, struct block_file *f);

/* Close and free the files that nobody uses any more. Lock not held, BLOCKING. */
void block_files_bury(struct block_store *s);
