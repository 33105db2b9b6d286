/* SPDX-License-Identifier: Apache-2.0 */
/* Backing files, segments and bundles in memory. */
#pragma once

#include "worker/block/state/block_around.h"
#include "worker/block/state/block_core.h"

struct block_file {
    struct block_file *hash_next;
    struct list blocks;          /* resident blocks with data in it */
    struct list trusted;         /* of a segment or bundle: at least those of them that are `checked` */
    struct list unsynced;        /* on store.unsynced: sealed since the mark */
    struct list open;            /* on store.open_files, when fd >= 0: oldest first */
    struct list of_id;           /* on store.by_id, once it has an id */
    struct list flowing;         /* on store.flowing */
    struct block_around around;  /* of a segment */
    uint64_t flow_from, flow_to; /* written in sequence, and not yet on its way to the disk */
    uint64_t flow_bytes;         /* how much of it was written */
    uint64_t named;              /* store.names with its last name */
    uint64_t key;                /* inode, or id of a segment or bundle */
    uint64_t id;                 /* file id */
    uint64_t exported;           /* as on disk */
    uint64_t condemned;          /* bytes that leave `used` when the file is unlinked */
    uint32_t refs;               /* blocks and operations */
    uint32_t users;              /* of fd */
    uint32_t writers;            /* of them */
    uint32_t changes, synced;    /* times something may have been written; of them on disk, says fd */
    uint32_t enlisted;           /* changes when the last group sync began; 0: not part of it */
    int fd;                      /* -1: not open */
    uint8_t type;                /* enum block_file_type */
    uint8_t shift;               /* block_shift */
    uint8_t deferred;            /* syncs that left it to the flow thread */
    bool grew;                   /* as a stream, since the last of those syncs */
    bool flows;                  /* that thread takes what is written */
    bool loading, busy;
    bool syncing;  /* one thread has asked fd whether all is on disk */
    bool fresh;    /* it may have a name that is not on disk */
    bool written;  /* has, or should have, its second name */
    bool linked;   /* we made sure of it */
    bool link_due; /* the second name was refused, so the next fsync has to make it */
    bool missing;  /* the index knows it, the file system does not */
    bool retired;  /* unlinked, no longer in the table */
    /* Without the lock or the claim, these only say whether a closer look is needed. */
    _Atomic bool exists; /* has its row (or will have it with the batch being made) */
    _Atomic bool lost;   /* as on disk */
    /* block_size.h */
    _Atomic bool knows_size; /* its size was checked since it was loaded, also for the blocks that are not */
    _Atomic bool tearing;    /* a thread still marks such blocks */
    _Atomic uint32_t losses; /* how often it was found too short */
    _Atomic uint32_t doubts; /* how often it may have been: what was being read then does not count */
    _Atomic uint64_t least_size;
    _Atomic bool is_shortened; /* by us, at this moment: a fill that begins must wait */
    uint64_t filled_size;      /* of a file that is only cached: what fills have seen or made; 0: none has come */
};

/* The file has had this size since our last cut. We cannot cut below it while the caller is one of its writers, or has claimed
 * it or the block there. Lock held. */
static inline void block_file_reaches(struct block_file *f, uint64_t size)
{
    if (size > f->least_size)
        f->least_size = size;
}

/* The backing file of an inode, or a segment, from memory or its row; exists says whether there is one. Lock not
 * held, BLOCKING. Ends with block_file_unhold(). */
int block_file_hold(struct block_store *s, enum block_file_type type, uint64_t key, struct block_file **ret);
void block_file_unhold(struct block_store *s, struct block_file *f);
void block_file_unhold_locked(struct block_store *s, struct block_file *f);

/* The resident file of this id, held; NULL: none. Lock held. */
struct block_file *block_file_hold_id(struct block_store *s, uint64_t id);

void block_file_claim(struct block_store *s, struct block_file *f);   /* lock held, waits */
void block_file_unclaim(struct block_store *s, struct block_file *f); /* lock held */

/* Make the file of one that has none, in use by the caller afterwards. id has its creating row already. Claimed,
 * lock not held, BLOCKING. The row is for the caller's batch, which is where the creating row ends too. */
int block_file_create(struct block_store *s, struct block_file *f, uint64_t id, uint8_t shift);
void block_file_put_row(struct block_store *s, struct block_batch *batch, const struct block_file *f); /* backing */

/* The backing file of an inode: held, in use and claimed; made if there is none. Lock not held, BLOCKING.
 * Errors: -EINVAL other block size; -CV_BUSY its file is missing; -CV_DATA_DAMAGED lost. */
int block_file_obtain(struct block_store *s, uint64_t inode, uint32_t block_bytes, struct block_file **ret);

/* Give it the second name, by which the data is found when the index is lost. Claimed, lock not held, BLOCKING. The caller's rows may be
 * written already, so it fails only with the disk. After any other error, block_file_link_if_due() tries again: held, not claimed. */
int block_file_link_written(struct block_store *s, struct block_file *f);
int block_file_link_if_due(struct block_store *s, struct block_file *f);

/* Ends the claim, use and hold that block_file_obtain() began. Lock not held. */
void block_file_let_go(struct block_store *s, struct block_file *f);

/* Open it and count a user. Lock not held, BLOCKING. Errors: -ENOENT the file is gone. */
int block_file_use(struct block_store *s, struct block_file *f);
void block_file_unuse_locked(struct block_store *s, struct block_file *f);
void block_file_unuse(struct block_store *s, struct block_file *f);

/* Exported: somebody may read it, so it is only unlinked. Out: a session holds it, too, so its bytes stay charged until the release. */
bool block_file_exported(const struct block_store *s, const struct block_file *f);
bool block_file_out(const struct block_store *s, const struct block_file *f);

/* It has got a name just now. Lock held. */
void block_file_named(struct block_store *s, struct block_file *f);

/* fdatasync, and its folders unless they were synced since it got its names. In use, lock not held, BLOCKING. A failed fdatasync takes the
 * directory out of service. Linux tells of a failed writeback once, by descriptors that were open when it failed: so there is
 * one for each file, it stays open while something is not synced, and one thread at a time asks. */
int block_file_sync(struct block_store *s, struct block_file *f);

/* The same, without the fdatasync if this process has synced the file since its last change. */
int block_file_sync_changes(struct block_store *s, struct block_file *f);

/* If many new files wait for a sync, sync them together (block_group.c). Lock not held, BLOCKING. */
void block_group_sync(struct block_store *s);

/* The ways a file goes. Rows first: put_going adds them to a batch that is then synced; unlink does the rest, and the
 * bytes leave `used`, or are counted as left if its descriptors are out. Claimed, lock not held, BLOCKING. */
void block_file_put_going(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t left);
int block_file_unlink(struct block_store *s, struct block_file *f, uint64_t bytes);

/* Two steps of that: nobody finds it any more (lock held); its names go (lock not held, BLOCKING). */
void block_file_gone(struct block_store *s, struct block_file *f);
int block_file_unlink_names(struct block_store *s, const struct block_file *f);

/* Unlink a backing file in which no block has data any more; its condemned bytes go with it. Does nothing if one has.
 * Held, not claimed, lock not held, BLOCKING. */
int block_file_reap(struct block_store *s, struct block_file *f);
int block_file_reap_deleted(struct block_store *s, struct block_file *f); /* as BLOCK_REMOVE_DELETED */

/* Close what is not used any more. Lock not held, BLOCKING. */
void block_files_bury(struct block_store *s);
