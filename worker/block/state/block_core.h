/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block store's internal state, a map of its source files, and its locking rules. Each folder calls only those
 * below it.
 *
 *   store/  block_store.c                                 format, open, close
 *           block_maintain.c                              the work of each second
 *           block_curve.c                                 estimated hit rates of other cache sizes
 *           block_saved.c, block_copy.c                   after an upload; copies from another store
 *           block_lineage.c                               which versions of a block had the same content
 *           block_move.c                                  both ends of a move between volumes
 *           block_list.c, block_remove.c, block_export.c  lists; removal and pins; descriptors for clients
 *   write/  block_holes.c, block_write.c, block_grant.c   fallocate; writes; new epochs, CRCs, becoming clean
 *           block_bundle.c, block_unpack.c                small written files; giving one a file of its own
 *           block_sync.c, block_durable.c, block_flow.c   syncs; the synced length; paced writeback
 *           block_interrupted.c                           blocks that were being written at a power cut
 *           block_change.c, block_gaps.c                  one change of a written block
 *   read/   block_read.c, block_fill.c, block_check.c     reads; fills; CRCs
 *   space/  block_reserve.c, block_hand.c, block_clear.c     making space: the eviction clock, clearing segments
 *           block_drop.c, block_retire.c                  dropping chunks, and whole files
 *           block_segment.c, block_sweep.c                small clean files; garbage of bundles
 *   state/  block_unpad.c, block_size.c                   migration from 0.5; truncation by other programs
 *           block_trust.c, block_use.c                    when to verify again; read counts and recent evictions
 *           block_state.c, block_file.c, block_group.c    blocks and files in memory
 *           block_cohorts.c, block_evict.c                the age of unloaded blocks; the eviction policy
 *           block_space.c, block_commit.c                 space accounting; batches, ids, disk failure
 *           block_generations.c                           the table by which clients learn of changes
 *           block_heal.c                                  a damaged index
 *   disk/   block_index.c, block_dir.c, block_io.c        the index, the directory, system calls
 *
 * One mutex (lock) guards everything in struct block_store and below. It is never held across I/O or an index call. A
 * thread that needs the disk marks what it works on and releases the lock:
 *
 *   refs                  an operation holds the block in memory
 *   busy (block)          one thread changes what the block is: its version, the states of its chunks. Others that want to do so
 *                         wait for `changed`; readers continue with what is present, writers step aside. Threads that
 *                         verify different chunks share it.
 *   readers, writers      descriptors of it are in use; filling: chunks a fill owns
 *   busy (file)           one thread creates, retires or empties the file
 *   loading               the row is being read
 *
 * Order: block busy, space_queue, evict_lock, file busy, mark_lock, sync_lock, lock. A thread that evicts or has a file
 * never waits for a block: it tries and gives up. A state changes in memory when the index has it, except for dropped
 * chunks: they leave memory first.
 */
#pragma once

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/data/bits.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/list.h"
#include "base/data/pool.h"
#include "worker/block/disk/block_dir.h"
#include "worker/block/state/block_cohorts.h"
#include "worker/block/state/block_sample.h"
#include "worker/block/disk/block_format.h"
#include "worker/block/disk/block_index.h"
#include "worker/block/disk/block_io.h"
#include "worker/block/block_store.h"

#define BLOCK_PAGE     4096u
#define BLOCK_ID_LISTS 2048u

/* Indexes of the folders that follow files/00 to files/ff. */
enum { BLOCK_FOLDER_SEGMENTS = 256, BLOCK_FOLDER_BUNDLES, BLOCK_FOLDER_WRITTEN, BLOCK_FOLDERS };

enum block_space_for { BLOCK_SPACE_CLEAN, BLOCK_SPACE_WRITTEN };

struct block_seg_writer {
    struct block_file *file; /* the file that is being appended to; NULL: none yet */
    uint64_t at;             /* next free byte */
    bool rolling;
    /* Reserves space for a new segment. Only the writer for fetched files has it: block_reserve_space(), which may
     * evict. Eviction appends the entries that it keeps to a separate writer (`survivors`). */
    int (*reserve)(struct block_store *s, uint64_t bytes, enum block_space_for what);
};

struct block_store {
    struct block_dir dir;
    struct block_index *index;
    struct block_store_options options;
    uint64_t boot;       /* hash of the boot id, not 0 */
    uint8_t boot_id[16]; /* the kernel's boot id, mixed with block_dir_remount_id() and block_dir_failed_sync_id() */
    uint64_t disk_boot;  /* like `boot`, but it also changes after a remount and after a failed sync */

    pthread_mutex_t evict_lock; /* one eviction at a time; held across I/O */
    pthread_mutex_t mark_lock;  /* one sync of everything at a time; held across I/O */
    pthread_mutex_t sync_lock;  /* serializes writes of index.mark; held across I/O */
    pthread_mutex_t lock;       /* guards all fields below */
    pthread_cond_t changed;     /* signalled when busy, loading, filling, writers or rolling goes down */

    struct block **blocks;
    uint32_t block_mask;
    struct pool block_pool;
    struct list lru; /* resident blocks, oldest first */
    struct block_file **files;
    uint32_t file_mask;
    struct list by_id[BLOCK_ID_LISTS]; /* the resident files, hashed by file id */
    struct pool file_pool;
    struct list open_files;
    uint32_t open_count;
    uint64_t block_count;
    bool expects_absent;        /* the last block that was looked up had no row */
    struct list hot;            /* blocks that were read again twice: candidates for a faster tier */
    struct block_ghost *ghosts; /* recently evicted blocks; block_mask + 1 entries */
    struct block_policy policy;
    struct block_cohorts cohorts;
    uint64_t overflow_until; /* not all cached blocks fit into memory, until stats.evicted_bytes reaches this */
    struct block_samples samples;
    struct list opened;    /* blocks with open chunks, which get checksums when writing has paused */
    uint32_t opened_count; /* length of `opened` at the last maintenance, counted up to that scan's limit */

    /* Counts the rounds of the periodic sync (block_sync.c). A round that a block waits for always syncs the index. */
    struct {
        uint64_t begun, ended, awaited;
    } rounds;

    /* Tracks the written blocks that were unloaded from memory, though they may not be synced or checksummed yet. */
    struct {
        uint64_t round; /* the last sync round that an unloaded block waits for */
        /* How many blocks were unloaded from memory with open chunks, which have no CRCs yet. And for how many of them
         * the maintenance has since searched, to checksum them. */
        uint64_t open, open_checksummed;
        /* Position of the scan for blocks that the index marks as being written; only block_store_maintain() uses it
         * and the next two fields. */
        struct block_cursor pass;
        /* The value of `open` when the scan began, and the time at which the scan must pause in this second. */
        uint64_t open_at_pass, pass_until_ns;
        uint64_t count, since_ns; /* how many blocks of any kind were unloaded in the present hour, and since when */
        bool inherited;           /* an earlier process may have left bundles unsynced */
    } unloaded;
    bool has_neighbours;

    uint64_t size; /* the requested capacity */
    /* The effective capacity: below size while the disk is full, above it while the store shrinks. */
    uint64_t capacity;
    uint64_t limit;    /* if used + reserved exceeds this, the file system has less than its reserve free */
    uint64_t usable;   /* used, plus the file system's free space beyond the reserve */
    uint64_t writable; /* used, plus the free space that written data may take */
    bool limit_stuck;  /* eviction could not get below `limit`, since the last check of the disk */
    uint64_t used, reserved;
    /* Bytes of unlinked files that clients have open. It is briefly negative if a client releases a file after the
     * index has recorded its deletion, but before it is unlinked. */
    int64_t left;
    uint64_t held_bytes; /* rarely read (cold) bytes that eviction could take if clients closed their descriptors */
    uint64_t recall_at;  /* no client is asked to close descriptors until stats.filled_bytes reaches this */
    uint64_t filling;    /* the part of `reserved` that is for clean data */
    uint64_t left_ns;    /* when the count of bytes in unlinked, open files (`left`) last changed */
    uint64_t wanted;     /* bytes that a write waits for, and that clean data may not take */
    uint64_t wanted_until_ns; /* when `wanted` expires */
    uint64_t clean_news;      /* counts the changes that may have made data evictable */
    struct list space_queue;  /* threads that found no space, oldest first; only the first evicts (block_reserve.c) */

    /* The next sequence number for checksums, and the end of the numbers that may be given out. */
    uint64_t checksum_seq_next, checksum_seq_limit;
    /* [id_next, id_end): unused file ids that already have their `creating` row. */
    uint64_t id_next, id_end, id_limit;
    bool limit_busy;
    struct list unsynced; /* files that wait for a sync; the list has a reference to each */
    struct list flowing;  /* files that wait for paced writeback (block_flow.c); the list has a reference to each */
    pthread_cond_t flow_wanted;
    uint64_t flow_eager_until_ns;
    bool flow_ended;
    struct block_file *graveyard; /* files to be closed and freed, linked through hash_next */
    /* The directory's index row: how far its data is synced, ranges that a power cut may have lost, and boot id. */
    struct block_row_dir row;
    uint64_t hand_inode, hand_segment;
    uint32_t hand_index;
    uint64_t compact_next; /* the next segment to check for compaction; guarded by evict_lock */

    /* The last eviction that freed nothing: its error, the bytes that it needed, and the count of changes that may make
     * data evictable (clean_news) at that time. Guarded by evict_lock. */
    int vain;
    uint64_t vain_bytes, vain_news, vain_until_ns;

    /* The open segments for fetched files, and for files that an eviction keeps. */
    struct block_seg_writer fills, survivors;

    struct block_seg_writer bundle; /* the bundle that takes new entries */
    uint32_t bundle_entries;
    uint64_t garbage_rows; /* garbage rows in the index, or in an uncommitted batch */

    /* own_generations is NULL if the options supply a table. */
    struct block_generations *generations, *own_generations;
    _Atomic enum block_verify verify;
    bool is_tmpfs, can_query_page_cache;
    bool is_open;                    /* the recovery at start is over */
    uint64_t fs_file_bytes_max;      /* the largest file of the file system */
    _Atomic uint64_t file_bytes_max; /* the largest file size that the file system and RLIMIT_FSIZE allow */

    /* Sorted keys of the blocks that were being written at a power cut (block_interrupted.h). */
    struct block_key *interrupted;
    _Atomic size_t interrupted_count;

    int mark_fd;
    uint64_t mark_ns;                      /* when index.mark was written last */
    uint64_t names;                        /* counts the directory entries that were created for data files */
    uint64_t folder_synced[BLOCK_FOLDERS]; /* for each folder: the value of `names` up to which it is synced */
    uint64_t group_names;                  /* the value of `names` when block_group.c last tried a group sync */
    bool group_works, group_busy;
    uint64_t quiet_until_ns;         /* block_store_io_error() logs nothing before this time */
    bool sync_failed;                /* a sync has failed, so unsynced data may turn into zeros at any time */
    _Atomic int failed;              /* 0, or the error for which the store has failed; set under the lock */
    struct block_store_status stats; /* only the counters are kept here */
};
