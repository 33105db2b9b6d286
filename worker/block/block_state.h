/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside the block store: what is in memory of blocks and files, and how threads share it.
 *
 * One mutex (lock) guards everything in struct block_store and below. It is never held across I/O or an index call. A
 * thread that needs the disk marks what it works on and releases the lock:
 *
 *   refs                  an operation holds the block in memory
 *   busy (block)          one thread changes what the block is: its version, the states of its chunks. Others that want to do so
 *                         wait for `changed`; readers continue with what is present, writers step aside.
 *   readers, writers      descriptors of it are in use; filling: chunks a fill owns
 *   busy (file)           one thread creates, retires or empties the file
 *   loading               the row is being read
 *
 * Order: block busy, evict_lock, file busy, mark_lock, sync_lock, lock. A thread that evicts or has a file never waits
 * for a block: it tries and gives up. A state changes in memory when the index has it, except for dropped chunks: they
 * leave memory first.
 */
#pragma once

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/bits.h"
#include "base/error.h"
#include "base/list.h"
#include "base/pool.h"
#include "worker/block/block_dir.h"
#include "worker/block/block_evict.h"
#include "worker/block/block_format.h"
#include "worker/block/block_index.h"
#include "worker/block/block_io.h"
#include "worker/block/block_store.h"

#define BLOCK_PAGE     4096u
#define BLOCK_ID_LISTS 2048u

/* After files/00 to files/ff. */
enum { BLOCK_FOLDER_SEGMENTS = 256, BLOCK_FOLDER_BUNDLES, BLOCK_FOLDER_WRITTEN, BLOCK_FOLDERS };

struct block_file {
    struct block_file *hash_next;
    struct list blocks;          /* resident blocks with data in it */
    struct list unsynced;        /* on store.unsynced: sealed since the mark */
    struct list open;            /* on store.open_files, when fd >= 0: oldest first */
    struct list of_id;           /* on store.by_id, once it has an id */
    struct list flowing;         /* on store.flowing */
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
    bool syncing; /* one thread has asked fd whether all is on disk */
    bool exists;  /* has its row (or will have it with the batch being made) */
    bool fresh;   /* it may have a name that is not on disk */
    bool written; /* has, or should have, its second name */
    bool linked;  /* we made sure of it */
    bool lost;    /* as on disk */
    bool missing; /* the index knows it, the file system does not */
    bool retired; /* unlinked, no longer in the table */
};

struct block {
    struct block *hash_next;
    struct list lru;
    struct list of_file;
    struct list of_opened;   /* store.opened: has, or had, open chunks */
    struct block_file *file; /* NULL: no data here */
    uint64_t inode, version, base_version, epoch;
    uint64_t present, open; /* chunks; open is part of present */
    uint64_t filling;       /* a fill owns them */
    uint64_t checked;       /* sealed chunks verified (or made), and still trusted: block_trust.c */
    uint64_t written;       /* content newer than base_version */
    uint64_t doubt;         /* sealed in a doubtful range */
    uint64_t damaged;       /* CRC mismatch: of present */
    struct block_heat heat;
    uint32_t index, length, base_length, attachment;
    uint32_t allocated;            /* open chunks are charged up to here */
    uint32_t durable;              /* dirty: as the row says: bytes of it that are on disk */
    uint32_t cuts;                 /* how often it became shorter */
    struct block_stretches torn;   /* answers -CV_DATA_DAMAGED */
    struct block_stretches mended; /* torn as its row says: what was written anew is torn until it is on disk */
    struct block_stretches gaps;   /* some of the stretches nothing was written to yet, of the newest */
    struct block_stretches filled; /* as in the writing row */
    uint32_t entry_offset;         /* packed: as in its row */
    uint32_t next_offset;          /* where the last read ended */
    uint32_t refs, readers, writers;
    uint32_t calm; /* looks for calm blocks (seal_calm()) since the last write */
    uint8_t shift; /* bundled: as in its row */
    bool exists;   /* has a row */
    bool loading, busy, packed, pinned, lost;
    bool unsaved; /* length or torn are newer than the row's */
    bool watched; /* has its writing row: may be written */
    bool recent;  /* used since unloading last looked */
};

struct block_seg_writer {
    struct block_file *file; /* NULL: none yet */
    uint64_t at;             /* next free byte */
    bool rolling;
};

struct block_store {
    struct block_dir dir;
    struct block_index *index;
    struct block_store_options options;
    uint64_t boot;       /* hash of the boot id, not 0 */
    uint8_t boot_id[16]; /* the kernel's, mixed with block_dir_remount_id() */
    uint64_t disk_boot;  /* as boot, but it also changes when the file system is mounted again */

    pthread_mutex_t evict_lock; /* one eviction at a time; held across I/O */
    pthread_mutex_t mark_lock;  /* one sync of everything at a time; held across I/O */
    pthread_mutex_t sync_lock;  /* writes of index.mark; held across I/O */
    pthread_mutex_t lock;       /* guards all below */
    pthread_cond_t changed;     /* busy, loading, filling, writers, rolling went down */

    struct block **blocks;
    uint32_t block_mask;
    struct pool block_pool;
    struct list lru; /* resident blocks, oldest first */
    struct block_file **files;
    uint32_t file_mask;
    struct list by_id[BLOCK_ID_LISTS]; /* the same files */
    struct pool file_pool;
    struct list open_files;
    uint32_t open_count;
    uint64_t block_count, file_count;
    struct list opened; /* blocks with open chunks: to be sealed when writing has paused */

    uint64_t size;     /* the capacity that is asked for */
    uint64_t capacity; /* below size while the disk is full; above it while the store shrinks */
    uint64_t used, reserved;
    int64_t left;             /* below 0 while a file is given back between its row and its unlink */
    uint64_t filling;         /* part of reserved: for clean data */
    uint64_t left_ns;         /* when left moved last */
    uint64_t wanted;          /* written data waits for so much, which clean data may not take... */
    uint64_t wanted_until_ns; /* ...until then */
    uint64_t clean_news;      /* changes by which something may have become evictable */

    uint64_t seal_next, seal_limit;     /* next number; numbers below the limit may be given out */
    uint64_t id_next, id_end, id_limit; /* file ids that have their creating row: [next, end) */
    bool limit_busy;
    struct list unsynced; /* files, each held */
    struct list flowing;  /* files, each held: block_flow.c */
    pthread_cond_t flow_wanted;
    uint64_t flow_eager_until_ns;
    bool flow_ended;
    struct block_file *graveyard; /* through hash_next: to be closed and released */
    struct block_row_dir row;     /* mark and doubts; boot id */
    uint64_t hand_inode, hand_segment;
    uint32_t hand_index;
    uint64_t compact_next; /* evict_lock */

    /* What the hand found when it last went round in vain: an error; for so many bytes, with clean_news as it was. evict_lock */
    int vain;
    uint64_t vain_bytes, vain_news, vain_until_ns;

    struct block_seg_writer fills, survivors; /* segments being appended to */

    struct block_seg_writer bundle; /* that is being added to */
    uint32_t bundle_entries;
    uint64_t garbage_rows; /* in the index, or in a batch on its way there */

    _Atomic uint32_t *generations; /* block_trust.c */
    int generations_fd;
    _Atomic enum block_verify verify;
    bool sees_page_cache;

    int mark_fd;
    uint64_t mark_ns;                      /* when index.mark was written last */
    uint64_t names;                        /* given to files so far */
    uint64_t folder_synced[BLOCK_FOLDERS]; /* names up to this one are on disk */
    uint64_t group_names;                  /* names when block_group.c looked last */
    bool group_works, group_busy;
    int failed;
    struct block_store_status stats; /* counters only */
};

/* ---- errors (block_store.c) ---- */

/* The directory failed and accepts no new data. Logs once. Returns r. */
int block_store_fail(struct block_store *s, int r, const char *what);

/* -CV_STOPPING when the directory left service. */
int block_store_check(struct block_store *s);

/* Judge an error of an index call: damage is remembered for the next open. Returns r. */
int block_store_index_error(struct block_store *s, int r);

/* block_index_write, judged. */
int block_store_commit(struct block_store *s, struct block_batch *b, bool sync);

/* Write index.mark when it is older than a second (or at once). */
int block_store_mark(struct block_store *s, bool at_once);

/* ---- numbers (block_store.c); lock not held, BLOCKING ---- */
int block_store_file_id(struct block_store *s, uint64_t *ret); /* its creating row is on disk */

/* f is to be synced when the mark moves next. Lock held. */
void block_store_unsynced(struct block_store *s, struct block_file *f);

/* [from, from + n) of f was written (block_flow.c). Lock held. */
void block_flow_note(struct block_store *s, struct block_file *f, uint64_t from, uint32_t n);

/* Is the disk so far behind with f that the sync of this second leaves it to the flow thread? Lock held. */
bool block_flow_defers(struct block_store *s, struct block_file *f);

/* All of f is about to be synced. Lock held. */
void block_flow_syncing(struct block_store *s, struct block_file *f, bool for_writer);

/* block_store_sync(), but for the streams that are deferred. */
int block_store_sync_most(struct block_store *s);

/* A seal number for data that is written to f; f is synced before the mark reaches the number. NULL: it is on disk. */
int block_store_seal(struct block_store *s, struct block_file *f, uint64_t *ret);

/* ---- space (block_space.c) ---- */

enum block_space_for { BLOCK_SPACE_CLEAN, BLOCK_SPACE_WRITTEN };

/* Reserve bytes, evicting if need be. Clean data gives way to written data: it takes no more than half of the capacity on its way
 * in, and nothing that written data waits for. Lock not held, no file held, BLOCKING.
 * Errors: -CV_NO_SPACE; -CV_BUSY (for written data) there will be room soon: ask again. */
int block_space_reserve(struct block_store *s, uint64_t bytes, enum block_space_for what);

/* Reserve from what is held back for survivors of eviction (as if it were for written data). */
int block_space_reserve_survivor(struct block_store *s, uint64_t bytes);

void block_space_unreserve(struct block_store *s, uint64_t bytes, enum block_space_for what); /* lock held */

/* What was reserved is used from now on; what was used is free. Lock held. */
void block_space_take(struct block_store *s, uint64_t bytes, enum block_space_for what);
void block_space_free(struct block_store *s, uint64_t bytes);

/* Charge bytes that are on the disk already, also above the capacity. Lock held. */
void block_space_owe(struct block_store *s, uint64_t bytes);

/* What has to be freed before bytes fit. */
uint64_t block_space_missing(struct block_store *s, uint64_t bytes);

/* Bytes of unlinked files that are likely to be free soon: descriptors are still being given back. Lock held. */
uint64_t block_space_leaving(const struct block_store *s);

/* left has moved. Lock held. */
void block_space_left(struct block_store *s, int64_t delta);

/* Judge an error of a data write. A disk that is full though there should be room: what is used counts as all there is,
 * until block_space_look() finds room again (-CV_NO_SPACE). Anything else: the directory leaves service. */
int block_space_write_error(struct block_store *s, int r);
void block_space_look(struct block_store *s);

/* ---- eviction (block_hand.c); lock and file claims not held, BLOCKING ---- */

struct block_freed {
    uint64_t now, later; /* later: when the descriptors of unlinked files are closed */
};

/* Evict until bytes can be reserved. Errors: -CV_NO_SPACE nothing more can go; -CV_BUSY it is in use now. */
int block_hand_make_room(struct block_store *s, uint64_t bytes);

/* Free bytes; hard: if need be also by unlinking files whose descriptors are out. Errors: -CV_NO_SPACE it was less. */
int block_hand_evict(struct block_store *s, uint64_t bytes, bool hard, uint64_t *ret_freed);

/* What chunk is charged, in bytes. */
static inline uint32_t block_pages(uint32_t end, uint32_t chunk)
{
    uint32_t start = chunk * BLOCK_CHUNK_BYTES;
    uint32_t n = end <= start ? 0 : min(end - start, BLOCK_CHUNK_BYTES);
    return (n + BLOCK_PAGE - 1) / BLOCK_PAGE;
}
static inline uint32_t block_chunk_charge(const struct block *b, uint32_t chunk)
{
    return BLOCK_PAGE * block_pages(b->open >> chunk & 1 ? b->allocated : b->length, chunk);
}
uint64_t block_charge(const struct block *b, uint64_t chunks);

/* ---- blocks (block_state.c) ---- */

/* Lock held. NULL: not resident. */
struct block *block_find(struct block_store *s, uint64_t inode, uint32_t index);

/* The block, loaded if need be; exists says whether there is anything. Lock not held, BLOCKING. Ends with
 * block_unhold(). Errors: -CV_BUSY the memory budget is used up by blocks in use. */
int block_hold(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret);
void block_unhold(struct block_store *s, struct block *b);
void block_unhold_locked(struct block_store *s, struct block *b);

/* b may have open chunks now. Lock held. */
void block_note_open(struct block_store *s, struct block *b);

/* Become the one who changes the block. Lock held; claim waits, BLOCKING. */
void block_claim(struct block_store *s, struct block *b);
bool block_try_claim(struct block_store *s, struct block *b);
void block_unclaim(struct block_store *s, struct block *b);

/* hold and claim in one, and back. Lock not held. */
int block_take(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret);
void block_give_back(struct block_store *s, struct block *b);

/* Say that the block's data is in f from now on (NULL: nowhere). Lock held. */
void block_attach(struct block_store *s, struct block *b, struct block_file *f);

static inline bool block_dirty(const struct block *b)
{
    return b->exists && b->version != b->base_version;
}

/* Written data that is packed lies in a bundle, clean data in a segment. */
static inline bool block_bundled(const struct block *b)
{
    return b->packed && block_dirty(b);
}

/* What holds whenever a block changes hands. Lock held. */
static inline void block_check_state(const struct block *b)
{
    assert(!((b->open | b->written | b->doubt | b->damaged | b->checked) & ~b->present));
    assert(!(b->present & b->filling) && !(b->open & b->checked));
    assert(!b->present || (b->exists && b->file));
    assert(!b->packed || (b->exists && b->present == 1 &&
                          b->file->type == (block_dirty(b) ? BLOCK_FILE_BUNDLE : BLOCK_FILE_SEGMENT)));
}

/* Chunks that can be fetched again. */
static inline uint64_t block_clean_chunks(const struct block *b)
{
    return b->pinned || b->lost ? 0 : block_dirty(b) ? b->present & ~b->written & ~b->open : b->present;
}

/* Chunks of which we know that they are zeros: never here, never in the under file system. */
uint64_t block_zero_chunks(const struct block *b);

static inline uint32_t block_chunk_count(uint32_t length)
{
    return (length + BLOCK_CHUNK_BYTES - 1) / BLOCK_CHUNK_BYTES;
}
static inline uint32_t block_chunk_length(const struct block *b, uint32_t chunk)
{
    uint32_t start = chunk * BLOCK_CHUNK_BYTES;
    return b->length <= start ? 0 : min(b->length - start, BLOCK_CHUNK_BYTES);
}

/* Rows from state. */
void block_put_row(struct block_store *s, struct block_batch *batch, const struct block *b);
void block_add_charge(struct block_store *s, struct block_batch *batch, uint32_t attachment, int64_t delta);
struct block_row_chunk block_open_row(const struct block *b, uint32_t allocated, uint32_t chunk);
void block_put_packed_row(struct block_batch *batch, const struct block *b, uint64_t segment, uint32_t offset,
                          const uint32_t unit_crc[2], uint64_t seal);
void block_put_chunk(struct block_batch *batch, const struct block *b, uint32_t chunk, struct block_row_chunk *row);
static inline int64_t block_packed_bytes(uint32_t length)
{
    return (int64_t)((sizeof(struct block_entry_head) + length + BLOCK_SEGMENT_ALIGN - 1) / BLOCK_SEGMENT_ALIGN *
                     BLOCK_SEGMENT_ALIGN);
}

/* Commit the versions, the epoch and the flag lost of a claimed block; the rest of its row stays. Lock not held, BLOCKING. */
int block_edit_row(struct block_store *s, const struct block *b, bool sync);

bool block_grant_ok(const struct block_grant *g); /* do its numbers make sense? */

/* May [offset, end) be written under this epoch now (block_write.c)? Lock held. Errors: as block_write_start(). */
int block_write_allowed(const struct block *b, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        uint32_t end);

/* ---- how far written blocks are on disk (block_durable.c) ---- */

/* fdatasync the file and write down how long its written blocks are on disk. Returns 0; *ret_all false: blocks that are
 * being changed come another time (never when patient: then it waits for them). In use, lock not held, BLOCKING. */
int block_durable_save(struct block_store *s, struct block_file *f, bool patient, bool *ret_all);

/* Something is written to the block from now on; or all of it is sealed, or gone. */
void block_durable_put(struct block_store *s, struct block_batch *batch, const struct block *b);
void block_durable_end(struct block_batch *batch, const struct block *b);

/* Gaps: what nothing was written to yet, below the length that is on disk. A write into one that is lost would be taken for a
 * hole: so the writing row says first that it is going to be filled. Lock held.
 * note: a write of [from, to) begins; false: it has to be prepared. fill: prepare it; false: a sync has to come first.
 * opened: chunks of which nothing was here. */
bool block_durable_note(struct block *b, uint32_t from, uint32_t to);
bool block_durable_fill(const struct block *b, uint32_t from, uint32_t to, struct block_stretches *filled);
void block_durable_opened(struct block *b, uint64_t chunks);

/* At start, before and after block_drop_recover(): after another boot files end where what is known to be on disk does;
 * after the same one (a kill) what was written and not synced is synced with the next mark. */
int block_durable_recover(struct block_store *s);
int block_durable_resume(struct block_store *s);

/* Is the row older than what is in memory? */
static inline bool block_unsaved(const struct block *b)
{
    return b->exists && b->version != b->base_version &&
           (b->durable < b->length || block_stretches_any(&b->filled) ||
            memcmp(&b->torn, &b->mended, sizeof(b->torn)) != 0);
}

/* ---- files (block_file.c) ---- */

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

/* Give it the second name, by which the data is found when the index is lost. Claimed, lock not held, BLOCKING. */
int block_file_link_written(struct block_store *s, struct block_file *f);

/* Ends the claim, use and hold that block_fill_file() began. Lock not held. */
void block_file_let_go(struct block_store *s, struct block_file *f);

/* Open it and count a user. Lock not held, BLOCKING. Errors: -ENOENT the file is gone. */
int block_file_use(struct block_store *s, struct block_file *f);
void block_file_unuse_locked(struct block_store *s, struct block_file *f);
void block_file_unuse(struct block_store *s, struct block_file *f);

bool block_file_exported(const struct block_store *s, const struct block_file *f);

/* It has got a name just now. Lock held. */
void block_file_named(struct block_store *s, struct block_file *f);

/* fdatasync, and its folders unless they were synced since it got its names. In use, lock not held, BLOCKING. An error takes the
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

/* ---- whole files (block_retire.c) ---- */

/* Dropping all blocks of a backing file in two steps, so that many files share one synced batch. prepare claims the file
 * and its blocks, adds to the batch, and takes the blocks' data out of memory: from then on nobody finds it. After the commit
 * finish unlinks the file; abort lets go when the commit failed, and the store with it. All blocks must be clean,
 * unpinned, not being filled or written, and, if its descriptors are not out, not being read; with only_cold such as
 * the hand would take. held: a block of it the caller has claimed, or NULL. BLOCKING.
 * Errors: -CV_BUSY it is not so; -ENOENT the file is gone. Then nothing has changed. */
struct block_retire {
    struct block_file *file;
    struct block *held;
    struct block **blocks; /* claimed and held by us, but for `held` */
    uint32_t count, capacity;
    uint64_t bytes;
};
int block_retire_prepare(struct block_store *s, struct block_file *f, struct block *held, bool only_cold,
                         struct block_batch *batch, struct block_retire *ret);
int block_retire_finish(struct block_store *s, struct block_retire *x);
void block_retire_abort(struct block_store *s, struct block_retire *x);

/* All of it for one file. */
int block_retire(struct block_store *s, struct block_file *f, struct block *held);

/* ---- dropping chunks (block_drop.c) ---- */

/* Give up chunks of a claimed block: memory, rows (synced), disk; the last one takes row and file along. The caller has
 * made sure nobody fills, writes or needs them. A file that was exported goes as a whole.
 * Errors: -CV_BUSY somebody reads the block, or it is exported and cannot be retired now. BLOCKING. */
int block_drop(struct block_store *s, struct block *b, uint64_t chunks);

/* All of a claimed block, written data and epoch too: memory, rows (synced), disk; also in a file that was exported.
 * Errors: -CV_BUSY somebody reads the block. BLOCKING. */
int block_drop_all(struct block_store *s, struct block *b);

/* Forget all of a claimed block, written data and epoch too. The bytes stay in the file, condemned, until it is reaped. */
int block_forget(struct block_store *s, struct block *b);

/* Remove the held file of a deleted inode with one batch, if it has only block 0 and nobody uses it. BLOCKING.
 * Errors: -EAGAIN it is not that simple; nothing has changed. */
int block_drop_deleted(struct block_store *s, struct block_file *f);

/* Something of this block is pending. */
void block_drop_put_pending(struct block_batch *batch, const struct block *b, uint32_t cut);

/* Cut a block's bytes to length: zeros from there on, and the file ends there if this was its last block. In use; nobody
 * else writes to the file. BLOCKING. */
int block_drop_cut(struct block_store *s, struct block_file *f, uint32_t index, uint32_t length);
/* The same for any bytes of the file. to UINT64_MAX: all that follow. */
int block_drop_cut_range(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to);

/* Punch chunks of a block that are absent. Lock not held, BLOCKING. */
int block_drop_punch(struct block_store *s, struct block_file *f, uint32_t index, uint64_t chunks);

/* Nothing of this block is pending any more. settled: claimed, lock not held, BLOCKING; for want of memory that is left to the
 * next start, so not after a cut. */
void block_drop_put_settled(struct block_batch *batch, const struct block *b);
int block_drop_settled(struct block_store *s, struct block *b);

/* At start: punch what fills and drops have left. */
int block_drop_recover(struct block_store *s);

/* ---- segments (block_segment.c) ---- */

/* Append a small file; the entry is written, not synced. Lock not held, BLOCKING. *ret_file is held and stays, whatever is
 * evicted, until block_segment_appended(): when a block says that its data is there, or it is not needed. */
int block_segment_append(struct block_store *s, struct block_seg_writer *w, struct block_entry_head *head,
                         const void *data, struct block_file **ret_file, uint32_t *ret_offset);
void block_segment_appended(struct block_store *s, struct block_file *f); /* lock held */

enum block_segment_why {
    BLOCK_SEGMENT_COMPACT, /* to be rid of dead entries: cold ones are copied too */
    BLOCK_SEGMENT_NOT_OUT, /* the hand passes: cold ones go. Not if descriptors are out */
    BLOCK_SEGMENT_ANY,     /* the same for any, also one that is being appended to */
};

/* Copy what is wanted out of a segment, drop the rest, unlink it; adds to *freed. evict_lock held, BLOCKING.
 * Errors: -CV_BUSY in use, or nothing to gain. */
int block_segment_evict(struct block_store *s, uint64_t id, enum block_segment_why why, struct block_freed *freed);

/* At start: close what was being appended to. BLOCKING. */
int block_segment_recover(struct block_store *s);

/* ---- bundles (block_bundle.c, block_sweep.c) ---- */

static inline uint32_t block_bundled_bytes(uint32_t length)
{
    return BLOCK_PAGE * block_pages(length, 0);
}

/* If the inode's data is in a bundle, sync that. Returns 1 if so, else 0. BLOCKING. */
int block_bundle_sync(struct block_store *s, uint64_t inode);

/* block_write_clean() of a claimed, bundled block. Gives it back. BLOCKING. */
int block_bundle_clean(struct block_store *s, struct block *b);

/* These bytes of a bundle become garbage with the batch, which must be committed. Lock held. */
void block_sweep_put(struct block_store *s, struct block_batch *batch, uint64_t bundle, uint32_t offset, uint32_t bytes,
                     uint64_t inode);

/* Free the garbage that nobody reads. evict_lock held, BLOCKING. */
int block_sweep(struct block_store *s);
int block_sweep_recover(struct block_store *s); /* at start */

/* ---- block_unpack.c ---- */

/* The packed block leaves its segment or bundle with the batch. Lock held. */
void block_unpack_put_left(struct block_store *s, struct block_batch *batch, const struct block *b);

/* Read all of a claimed, packed block. BLOCKING. Errors: -CV_DATA_DAMAGED data has what could be read. */
int block_unpack_read(struct block_store *s, struct block *b, void *data);

/* block_unpack() if the claimed block is bundled under this epoch. */
int block_unpack_to_write(struct block_store *s, struct block *b, uint64_t epoch);

/* Give a claimed, packed block a backing file. If it is damaged, clean data is dropped and written data becomes torn. BLOCKING. */
int block_unpack(struct block_store *s, struct block *b, uint32_t block_bytes);

/* ---- shared by fills and writes (block_fill.c) ---- */

/* The backing file of an inode: held, in use and claimed; made if there is none. Lock not held, BLOCKING.
 * Errors: -EINVAL other block size; -CV_BUSY its file is missing; -CV_DATA_DAMAGED lost. */
int block_fill_file(struct block_store *s, uint64_t inode, uint32_t block_bytes, struct block_file **ret);

/* ---- CRCs (block_check.c) ---- */

/* Verify a chunk of a claimed block against the index; one that is open has to be readable. In memory: checked, or damaged. Lock
 * not held, BLOCKING.
 * Returns 0 fine, -CV_DATA_DAMAGED it does not match (clean or not), other errors. */
int block_check_chunk(struct block_store *s, struct block *b, uint32_t chunk);

/* What becomes of the damaged chunks of a claimed block: clean ones are dropped (-ENODATA), written ones stay flagged
 * (-CV_DATA_DAMAGED). 0: there are none. BLOCKING. */
int block_check_settle(struct block_store *s, struct block *b);

/* These chunks of a claimed block are going to lose their CRCs and keep some of their bytes. Verify those that are not trusted,
 * or the next CRC would make damage look good. Lock not held, BLOCKING. Errors: -CV_DATA_DAMAGED; -ENODATA one has to be fetched. */
int block_check_before_change(struct block_store *s, struct block *b, uint64_t chunks);

/* The CRCs of a sealed chunk from its row; packed: as it was when the lock was held last. BLOCKING, unless must_not_block.
 * Errors: -ENOENT there is no such row: the index is damaged if the block is claimed; else the chunk may be on its way out. */
int block_check_row(struct block_store *s, const struct block *b, bool packed, uint32_t chunk, bool must_not_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length);

/* Where in its file byte offset of the block lies. */
uint64_t block_place_of(const struct block *b, uint32_t offset);

/* ---- how long verified chunks are trusted (block_trust.c) ---- */

int block_trust_init(struct block_store *s);
void block_trust_fini(struct block_store *s);
bool block_trust_watches(const struct block_store *s); /* does trust end when a page leaves the page cache? */
uint32_t block_trust_slot(const struct block *b);

/* Lock held. announce: clients have to ask about b again. withdraw: these chunks are to be verified again. */
void block_trust_announce(struct block_store *s, const struct block *b);
void block_trust_withdraw(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_withdraw_file(struct block_store *s, struct block_file *f);

/* Withdraw what has left the page cache: of these chunks; of these bytes and of what the kernel may read with them.
 * b is held and its file in use. Lock held, but not while the kernel is asked. */
void block_trust_look_at_chunks(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_before_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t n);
