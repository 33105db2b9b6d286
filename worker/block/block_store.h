/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block store keeps a worker's cached and written file data in one directory of a disk. docs/internals/worker.md
 * draws the directory, the states of a chunk and what is synced when; worker/block/disk/block_format.h is what is on
 * disk.
 *
 * Data is named (inode, block index, version). A block is a range of a file (default 64 MiB, see block_bytes);
 * it is kept in chunks of 1 MiB, each absent, open (being written in place, no CRC promised) or checksummed (a CRC32C
 * for each 64 KiB unit is in the index). The store holds one version of a block; a fill or write of a newer one
 * replaces it. Clean data can be fetched again and may go any time nobody uses it; written (dirty) data stays until
 * block_write_clean() or block_store_remove().
 *
 * Bytes of an inode lie in one sparse backing file at their natural offsets; files of up to 128 KiB lie packed:
 * clean ones in segments, those that were written in one piece in bundles. So a read is always one descriptor,
 * one offset, one length.
 *
 * Threads: every function may be called from any thread. Those marked BLOCKING do disk I/O (or wait for a thread
 * that does) and belong on an I/O thread. The others take one short lock, never wait for the disk, and return
 * -CV_NOT_PREPARED when the response is not in memory: call the blocking function named beside them, then try again.
 * The store has no threads of its own: block_store_maintain() is to be called about once a second, block_store_flow()
 * may be.
 *
 * Errors every function may return: -CV_BAD_CHECKSUM the index is damaged (block_store_open() heals it: close and
 * open again); -EIO and friends from the disk; -CV_STOPPING the directory left service (status.failed says why).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "wire/data_flags.h"
#include "attachment/tier.h"

#define BLOCK_CHUNK_BYTES (1u << 20)
#define BLOCK_UNIT_BYTES  (1u << 16)
#define BLOCK_CHUNK_UNITS 16u
#define BLOCK_BYTES_MIN   (1u << 20)
#define BLOCK_BYTES_MAX   (64u << 20) /* so that one 64-bit word has a bit for each chunk of a block */
#define BLOCK_PACKED_MAX  (128u << 10)

struct block_store;
struct block_fill;
struct block_generations;
struct block;

struct block_key {
    uint64_t inode;
    uint64_t version;
    uint32_t index;
};

enum block_kind { BLOCK_MEM = TIER_MEM, BLOCK_SSD = TIER_SSD, BLOCK_HDD = TIER_HDD };

/* ---- a directory, the store ---- */

struct block_identity_options {
    uint8_t cluster[16];
    uint64_t worker_id;
    uint32_t directory_id;
    enum block_kind kind;
    uint32_t page_bytes; /* the least disk space that a file takes; 0: query the file system */
};

/* The upper bits of a file id name its directory, so the ids of a worker's directories differ. Its first directory has
 * the id 1. */
#define BLOCK_DIRECTORY_SHIFT  48
#define BLOCK_DIRECTORY_ID_MAX 65535u
static inline uint64_t block_first_file_id(uint32_t directory_id)
{
    return (directory_id > 1 ? (directory_id - 1ull) << BLOCK_DIRECTORY_SHIFT : 0) + 1;
}

/* Format `path`, an existing and empty directory, as a block store. BLOCKING. Errors: -CV_ALREADY_FORMATTED;
 * -ENOTEMPTY; -EOPNOTSUPP the file system cannot punch holes. */
int block_store_format(const char *path, const struct block_identity_options *o);

/* Remove all files of a closed store from its directory. BLOCKING. */
int block_store_erase(const char *path);

/* Read the identity that formatting wrote to the directory: cluster, worker_id, directory_id, kind. BLOCKING. Errors:
 * -CV_NOT_FORMATTED; -CV_BAD_CHECKSUM; -CV_FORMAT_TOO_NEW. */
int block_store_identity(const char *path, struct block_identity_options *ret);

#define BLOCK_MEMORY_BYTES (UINT64_C(64) << 20)

struct block_store_options {
    struct {
        const char *path;
        uint64_t capacity_bytes; /* limit of the data; leave 5 % for the file system and 0.1 % for the index */
    } dirs[1];                   /* a worker has a store for each of its directories */
    uint32_t dir_count;          /* always 1 */
    uint8_t cluster[16];
    uint64_t worker_id;
    struct block_generations *generations; /* borrowed; NULL: the store makes its own table */
    struct block_curve *curve;             /* borrowed, may be NULL; receives a sample of the reads */
    uint64_t reserve_bytes;                /* clean data is evicted to keep this much of the file system free */
    /* The free space to keep, in per cent of the file system. Written data may take only a quarter of this reserve. */
    uint32_t reserve_percent;
    uint64_t memory_bytes;      /* memory for the state of blocks; 0: BLOCK_MEMORY_BYTES */
    uint64_t index_cache_bytes; /* RocksDB's block cache; 0: 64 MiB */
    uint32_t files_max;         /* descriptors kept open; 0: 32,768, within DESCRIPTORS_CACHE_FILES */
    uint32_t segment_bytes;     /* 0: 1/128 of the capacity, within 1 and 64 MiB */
    uint32_t calm_max; /* calls of block_store_maintain() without a write before a block is checksummed; 0: 30 */
    /* Returns whether a client may still have a descriptor of this file. Any thread that loads a file calls it. NULL:
     * always true. */
    bool (*is_held)(void *arg, uint64_t file_id);
    void *arg;
};

/* Open a formatted directory. This scans no folders, however many files there are. A damaged index is rebuilt: clean
 * data is forgotten, written data is kept, and written data whose rows are lost is counted in status.lost_blocks.
 * BLOCKING. Errors: -CV_NOT_FORMATTED; -CV_WRONG_CLUSTER (or worker); -CV_LOCKED another process has the directory;
 * -CV_FORMAT_TOO_NEW. */
int block_store_open(const struct block_store_options *o, struct block_store **ret);

/* Sync and close. Nothing may be in use: reads, fills and writes have ended. NULL is fine. BLOCKING. */
struct block_store *block_store_free(struct block_store *s);
DEFINE_CLEANUP(struct block_store *, block_store_free)

/* Housekeeping: sync checksummed data and record how far it is synced, evict down to the watermark, give written blocks
 * their CRCs when writing has paused (so that damage to the only copy is found). Call about once a second from one
 * thread. BLOCKING. */
int block_store_maintain(struct block_store *s);

/* One thread calls this in a loop. It waits for a file with long sequential writes, and writes the file's next part
 * back to the disk. Returns false after block_store_flow_end(). BLOCKING. */
bool block_store_flow(struct block_store *s);
void block_store_flow_end(struct block_store *s);

/* Bring everything acknowledged so far to the disk. BLOCKING. */
[[nodiscard]] int block_store_sync(struct block_store *s);

/* Sync only the index to the disk. BLOCKING. */
[[nodiscard]] int block_store_sync_index(struct block_store *s);

/* Free at least bytes by dropping clean, unpinned data, coldest first; *ret_freed may be more. BLOCKING.
 * Errors: -CV_NO_SPACE less than that could be freed (what could be was). */
int block_store_evict(struct block_store *s, uint64_t bytes, uint64_t *ret_freed);

/* Evict clean data to make space for this many bytes, which a write will reserve soon. BLOCKING. Errors: -CV_NO_SPACE
 * the stored data cannot be evicted; -CV_BUSY the data is in use or being released: retry. */
int block_store_make_space(struct block_store *s, uint64_t bytes);

/* Bytes that can be written if all but `unevictable` bytes are evicted. UINT64_MAX: without evicting. */
uint64_t block_store_free_space(struct block_store *s, uint64_t unevictable);

/* Returns whether a write waited for free space a moment ago. */
bool block_store_full(struct block_store *s);

struct block_store_status {
    uint64_t capacity_bytes, used_bytes, reserved_bytes; /* used + reserved never exceeds the capacity */
    uint64_t left_bytes;                                 /* part of used: unlinked files that clients still have open */
    uint64_t warm_bytes;                                 /* part of used: clean data that eviction takes last */
    uint64_t size_bytes;                                 /* the configured capacity */
    /* The capacity, limited by the file system's free space. usable_bytes leaves the whole reserve free; writable_bytes
     * includes the part of the reserve that written data may take. Both are for display. They change with every other
     * program on the disk, so placement and eviction watermarks must not depend on them. */
    uint64_t usable_bytes, writable_bytes;
    uint64_t resident_blocks, open_files, memory_bytes;
    uint64_t hits; /* calls of block_read_begin() that found the data */
    uint64_t filled_bytes, evicted_bytes, verified_bytes;
    uint64_t damaged_chunks, lost_blocks; /* found damaged since start; written blocks lost with the index */
    uint64_t file_opens, file_syncs;
    int failed; /* 0, or the error for which the directory accepts no new data */
};
void block_store_status(struct block_store *s, struct block_store_status *ret);

/* Report that a file operation in the directory gave error r while doing `what`. If the error means that the disk has
 * failed (base/disk/disk_error.h), the directory leaves service. Any other error is only logged, and the caller's
 * request fails. Returns r. */
int block_store_io_error(struct block_store *s, int r, const char *what);

/* Take the directory out of service, whatever the error r is. Call it when the directory is gone or hangs, or when only
 * reopening can make memory, index and files agree again. Logs once. Returns r. */
int block_store_fail(struct block_store *s, int r, const char *what);

/* Has the index run out of space? Then reads go on, new changes give -CV_NO_SPACE, and changes that have begun wait, as
 * do syncs. */
bool block_store_index_is_full(struct block_store *s);
/* Stop waiting for space in a full index: from now on, a change that would wait takes the store out of service. */
void block_store_stop_waiting(struct block_store *s);

/* Returns the largest file size that the file system and RLIMIT_FSIZE allow, rounded down to whole chunks. The store
 * keeps no byte of an inode beyond it. */
uint64_t block_store_file_bytes_max(const struct block_store *s);

/* Set how many stores share the descriptors that this process may have open. */
void block_store_set_neighbours(struct block_store *s, uint32_t stores);

/* Returns block_store_status.failed, without taking a lock. */
int block_store_failed(const struct block_store *s);

/* Returns a non-zero id of this host's boot and of the disk's mount. When the id changes, unsynced writes may be lost.
 * The id also changes at the first open after a failed sync. */
uint64_t block_store_boot(const struct block_store *s);

/* A number that rises with every change of the index. */
uint64_t block_store_changes(struct block_store *s);

/* Bytes stored for one attachment. BLOCKING. */
int block_store_attachment_bytes(struct block_store *s, uint32_t attachment, uint64_t *ret);

/* List up to max stored blocks after *cursor, in order of (inode, index), and advance the cursor. Reports and the
 * search for orphaned blocks use this. Returns the number, 0 at the end. Start with a cursor of zeros. BLOCKING. */
struct block_cursor {
    uint64_t inode;
    uint32_t index;
    bool started;
    bool one_file; /* stop after this inode: millions of rows without data may precede the next file */
};
struct block_info {
    uint64_t inode, version, base_version, epoch;
    uint32_t index, attachment, length;
    bool dirty, packed, pinned, lost;
};
int block_store_list(struct block_store *s, struct block_cursor *cursor, struct block_info *out, int max);

/* Space that cannot be evicted. */
struct block_unevictable {
    uint64_t dirty;  /* the disk space of written chunks, whose data exists nowhere else */
    uint64_t pinned; /* the length of pinned blocks, without their written chunks */
    /* Called for each amount that is added to `dirty`; may be NULL. */
    int (*each_dirty)(struct block_unevictable *sum, uint32_t attachment, uint64_t bytes);
};
/* Scan up to max blocks after *cursor and add them to *sum. Start with a cursor of zeros; a pass over everything gives
 * the sums, as of about now. Returns the number of blocks scanned, 0 at the end. BLOCKING. */
int block_store_unevictable(struct block_store *s, struct block_cursor *cursor, int max, struct block_unevictable *sum);

/* Delete an inode's data. ALL deletes everything, after the master has committed the file's removal. CLEAN deletes only
 * what is clean and not pinned (cv free). Files that clients have open still count as used space. DELETED is ALL
 * without a sync, for an inode that nobody reads again. A power cut before the next block_store_sync_index() may bring
 * its rows back without their file: remove it again then. BLOCKING. Errors: -CV_BUSY a part of the inode is being
 * filled or written. */
enum block_remove_what { BLOCK_REMOVE_ALL, BLOCK_REMOVE_CLEAN, BLOCK_REMOVE_DELETED };
int block_store_remove(struct block_store *s, uint64_t inode, enum block_remove_what what);

/* Apply a committed truncation of the inode to `size`, made under this epoch. Blocks that begin at or after size are
 * deleted, written data too, unless they have a higher epoch. A written block that contains the new end is truncated
 * there. Clients that have a descriptor see zeros. BLOCKING. Errors: -CV_BUSY as block_store_remove(), or a block is
 * being read. */
int block_store_truncate(struct block_store *s, uint64_t inode, uint64_t size, uint64_t epoch);

/* Forget one block, written data too, if it still has this version and epoch. BLOCKING. Errors: -ESTALE it has changed;
 * -CV_BUSY as block_store_truncate(). */
int block_store_forget(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* Mark a block as lost, because a recovery of the masters has discarded the part of their log that granted its writing.
 * The block gives -CV_DATA_DAMAGED from now on, to readers and writers, until the inode or the block is forgotten (it
 * is not evicted either). A clean one is forgotten at once. BLOCKING. Errors: as block_store_forget(). */
int block_store_give_up(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* Drop one block if it is clean and not pinned. If clients have descriptors of its file, the whole file is dropped.
 * BLOCKING. Errors: -CV_BUSY. */
int block_store_drop_clean(struct block_store *s, uint64_t inode, uint32_t index);

/* Pin or unpin the inode's cached blocks, to protect them from eviction. Later fills need the flag BLOCK_FILL_PINNED.
 * BLOCKING. */
int block_store_pin(struct block_store *s, uint64_t inode, bool pinned);

/* ---- how blocks are used ---- */

/* Count one read of the block, because a local client has received its descriptor. again: the client had the block open
 * already, and continues to read. */
void block_store_opened(struct block_store *s, uint64_t inode, uint32_t index, bool again);

/* Note that a load wants this block, so that eviction treats it as if the load had just fetched it. */
void block_store_expect(struct block_store *s, uint64_t inode, uint32_t index);

/* Returns the evictable bytes that were read, fetched or written within a day. It visits all blocks in memory. */
uint64_t block_store_bytes_in_use(struct block_store *s);

/* List the hot blocks: clean blocks of which a quarter was read again twice since the last call. A block whose file is
 * exported is listed when the export has ended. Returns their number. */
int block_store_take_hot(struct block_store *s, struct block_key *out, int max);

enum block_heat_change { BLOCK_HEAT_COOLER, BLOCK_HEAT_HOT };
void block_store_set_heat(struct block_store *s, uint64_t inode, uint32_t index, enum block_heat_change how);

struct block_usage {
    uint64_t bytes; /* the disk space that is accounted to the block */
    /* Wall clock time of the block's last read or fetch. If the store has forgotten that: the last change of its
     * file. */
    uint32_t used_s;
    bool warm;     /* eviction would spare some chunks of the block */
    bool exported; /* clients hold descriptors of the block's backing file */
    bool writing;  /* the block was not checksummed since its last write */
};
int block_store_usage(struct block_store *s, uint64_t inode, uint32_t index,
                      struct block_usage *ret); /* BLOCKING. Errors: -ENODATA. */

/* ---- presence ---- */

/* The state of a block's chunks. Bit c of each mask stands for chunk c. If clients have descriptors of the file, a
 * chunk leaves `readable` only when it is damaged. */
struct block_presence {
    uint64_t version, epoch;
    uint64_t file_id;  /* the block's data file; changes when the file is replaced. 0: none */
    uint32_t length;   /* bytes of the block known here */
    uint64_t readable; /* chunks that are checksummed, open, or known to be zeros */
    uint64_t checksummed, open, filling;
    /* Checksummed chunks that are verified or new, and not known to have left the page cache since. */
    uint64_t checked;
    uint64_t watch; /* checked chunks that a reader by descriptor must still find in the page cache */
    /* `checked` and `watch` are valid while word `slot` of block_store_generations() equals `generation`. */
    uint32_t slot, generation;
    uint64_t damaged; /* chunks of written data with a CRC mismatch: reads give -CV_DATA_DAMAGED */
    /* Chunks with bytes that a power cut has lost. Those bytes give -CV_DATA_DAMAGED, and the chunks are not in
     * `readable`. */
    uint64_t torn;
    bool dirty, packed, pinned;
};

/* Get the masks of the block's chunks from memory. Errors: -CV_NOT_PREPARED (block_prepare()); -ENODATA nothing of this
 * block is here (in any version). */
int block_presence(struct block_store *s, uint64_t inode, uint32_t index, struct block_presence *ret);

/* Load the state of a block into memory, and open its file. BLOCKING. Errors: -ENODATA the store has nothing of the
 * block. */
int block_prepare(struct block_store *s, uint64_t inode, uint32_t index);

/* Returns true if memory alone shows that nothing of the block is here. The block then counts as prepared for a fill.
 * Fast. */
bool block_prepare_absent(struct block_store *s, uint64_t inode, uint32_t index);

/* ---- reading ---- */

/* The setting worker.verify, which says when checksummed chunks are verified (docs/internals/worker.md). The store
 * treats ALWAYS like DISK; the worker's read path adds the other checks. Any thread may set it. */
enum block_verify { VERIFY_DISK, VERIFY_ALWAYS, VERIFY_ONCE };
void block_store_set_verify(struct block_store *s, enum block_verify verify);

enum block_read_flags {
    /* Do not verify checksummed chunks: the reader checks whole chunks against block_read_crcs(), or the file was
     * exported. Chunks that a power cut may have damaged are still verified. */
    BLOCK_READ_UNCHECKED = 1,
    BLOCK_READ_RECHECK = 4, /* block_read_prepare() also verifies the chunks that have left the page cache unnoticed */
    BLOCK_READ_UNCOUNTED = 2, /* the read is not a client's, so eviction does not count it */
};

/* A range of a file to pread, sendfile or hand out. The bytes stay until block_read_end(). The file may end before the
 * range does: the missing bytes are zeros. */
struct block_read {
    int fd; /* owned by the store: do not close */
    uint64_t fd_offset;
    uint32_t length;     /* at most the requested length: ends at the first unreadable chunk, or at the block's end */
    uint32_t doubts;     /* the file's count of suspected truncations when the read began, to detect a new one */
    struct block *block; /* owned by the store */
    struct block_file *file;
};

/* Begin a read of `length` bytes at `offset` in the block, and return where they lie. Chunks that have left the page
 * cache since their verification are verified again. A read at or beyond the block's end gets length 0. A read stops
 * before bytes that a power cut has lost. Fast. Errors: -ENODATA the first chunk is absent in this version: fill it;
 * -CV_NOT_PREPARED: call block_read_prepare(); -CV_DATA_DAMAGED written data whose CRC does not match, or that was lost
 * in a power cut. */
int block_read_begin(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                     unsigned flags, struct block_read *ret);
void block_read_end(struct block_store *s, struct block_read *r);

/* After a read of bytes that no CRC covers, these two return whether nobody has truncated the file during the read. If
 * they return false, repeat the read. The first is fast, and also returns false when it cannot be sure. The second is
 * BLOCKING. is_short: the file ended early. */
bool block_read_seems_untruncated(struct block_store *s, const struct block_read *r);
bool block_read_is_untruncated(struct block_store *s, const struct block_read *r, bool is_short);

/* Require a new verification of the chunks in the mask `gone`, which have left the page cache. For the chunks in
 * `perhaps`, first ask the kernel whether they have left. The masks refer to r's block. */
void block_read_doubt(struct block_store *s, const struct block_read *r, uint64_t gone, uint64_t perhaps);
/* Call this before a read without verification, which may bring pages from the disk. It keeps those pages from being
 * mistaken for verified ones. BLOCKING: it may prefetch the neighbouring files of a segment. */
void block_read_from_disk(struct block_store *s, const struct block_read *r, uint32_t offset);
/* Note that the reader has found all of a small block in the page cache, with the right checksum. */
void block_read_matched(struct block_store *s, const struct block_read *r);

/* Do the blocking work for which block_read_begin() returned -CV_NOT_PREPARED: load the block, open its file, verify
 * its chunks. A clean chunk that does not match its CRC is dropped, which gives -ENODATA. BLOCKING. Errors as
 * block_read_begin(). */
int block_read_prepare(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                       unsigned flags);

/* Prepare a read, begin it and pread the bytes, in one call. Returns the number of bytes read. BLOCKING. */
int block_read(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length);
int block_read_with(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length,
                    unsigned flags); /* flags: BLOCK_READ_UNCOUNTED or 0 */

/* Get the CRC32C of each 64 KiB unit of a checksummed chunk, and the number of bytes that they cover. Does no disk I/O
 * unless may_block. Errors: -CV_NOT_PREPARED call it with may_block; -ENODATA not checksummed in this version. */
int block_read_crcs(struct block_store *s, const struct block_key *key, uint32_t chunk, bool may_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length);

/* A reader found a chunk damaged or unreadable: verify it again, and drop it (clean) or flag it (dirty). BLOCKING.
 * Returns 0 it is fine; -ENODATA dropped; -CV_DATA_DAMAGED. */
int block_read_verify(struct block_store *s, const struct block_key *key, uint32_t chunk);

/* Read a chunk (below 64) from the disk and check it. Nothing is dropped, but the next reader verifies what is damaged.
 * Returns its bytes; 0: it is not here. BLOCKING.
 * Errors: -ENODATA it is damaged and can be fetched again; -CV_DATA_DAMAGED it is damaged and was written. */
int block_inspect(struct block_store *s, const struct block_key *key, uint32_t chunk);

/* Check that the file of a block's written chunks is there, without reading it. BLOCKING. Errors: -CV_DATA_DAMAGED it
 * is not. */
int block_inspect_file(struct block_store *s, uint64_t inode, uint32_t index);

/* Detect which chunks of a block a power cut has lost, as a reader would, so that block_presence() no longer shows
 * them. Unless the block is packed, this reads only the chunks in which the file has holes. BLOCKING. */
void block_find_losses(struct block_store *s, uint64_t inode, uint32_t index);

/* Drop these chunks because their content is wrong, even if they are pinned. Only chunks that can be fetched again are
 * dropped. BLOCKING. */
int block_discard(struct block_store *s, const struct block_key *key, uint64_t chunks);

/* ---- descriptors for local clients ---- */

/* Create the shared-memory table of change counters (block_presence.generation). A client maps one table for each
 * worker, so all stores of a worker share it. */
int block_generations_new(struct block_generations **ret);
struct block_generations *block_generations_free(struct block_generations *g);
DEFINE_CLEANUP(struct block_generations *, block_generations_free)
/* Makes clients request the state of every block again. */
void block_generations_change_all(struct block_generations *g);

/* Returns a descriptor of the shared-memory table of change counters (generations), by which local clients notice that
 * a block has changed. The store owns the descriptor. */
int block_store_generations(const struct block_store *s);

/* Returns whether the store lies on tmpfs, where no read waits for a disk. */
bool block_store_is_tmpfs(const struct block_store *s);

struct block_export {
    int fd;           /* read-only; the caller passes it on and closes it */
    uint64_t file_id; /* for block_export_release(), and to compare with block_presence.file_id */
    bool segment;     /* the file is a segment: the client must know no offsets but those that we send */
};

/* Export the file of a read: get a read-only descriptor for a local client. The index records the export first. From
 * then on the file is never punched, overwritten by a refresh, or reused. Eviction unlinks it, and its bytes count as
 * used until block_export_release(). Call block_presence() after the export: a block that is complete then stays
 * complete. BLOCKING. Errors: -EOPNOTSUPP the file is a bundle, whose data a write would move away from the reader. */
int block_export(struct block_store *s, const struct block_read *r, struct block_export *ret);

enum block_export_advice {
    BLOCK_EXPORT_GIVE,
    BLOCK_EXPORT_WITHHOLD, /* the client should read by message */
    /* The client gets no descriptor, and should close its idle ones. Call block_export_recalled() when it is told. */
    BLOCK_EXPORT_RECALL,
};

/* Advises whether a local client should get the descriptor of a clean file now. Eviction cannot take parts of an open
 * file, so it might have to evict frequently read data instead (block_export.c). evictable: the result of
 * block_store_free_space(). Fast. */
enum block_export_advice block_export_advise(struct block_store *s, uint64_t inode, uint64_t file_bytes,
                                             uint64_t evictable);
void block_export_recalled(struct block_store *s);

/* Treat an exported file as exported until the host reboots, even after its release, because the kernel's mappings of
 * it outlive the descriptors. After the release, deleting the file frees its space at once. BLOCKING. Errors: -ENODATA
 * the file was unlinked, or is not exported. */
int block_export_until_boot(struct block_store *s, uint64_t file_id);
/* Returns the most space that open files may take if they stay exported until the next boot
 * (block_export_until_boot()). */
uint64_t block_export_whole_max(struct block_store *s);

/* End a file's export. Call it when all its descriptors that were given out are closed (sessions closed them or ended),
 * and no block_export() of it is under way. BLOCKING. */
int block_export_release(struct block_store *s, uint64_t file_id);

/* List the ids of unlinked files that clients still have open, up to max ids above `after`. After a restart, the worker
 * asks the sessions about them. Returns their number. BLOCKING. */
int block_export_left(struct block_store *s, uint64_t after, uint64_t *out, int max);

/* ---- filling: clean content fetched from elsewhere ---- */

struct block_shape {
    uint32_t block_bytes; /* power of two, BLOCK_BYTES_MIN to BLOCK_BYTES_MAX, the same for all blocks of an inode */
    uint32_t length;      /* bytes of this block that are part of the file, 1..block_bytes */
    uint64_t file_bytes;  /* size of the whole file; a file of up to BLOCK_PACKED_MAX is packed */
    uint32_t attachment;
};

enum block_fill_flags {
    BLOCK_FILL_PINNED = 1,
    BLOCK_FILL_GROWN =
        2, /* The fill follows block_store_grow(). Clients may still map the old end, so a failure punches nothing. */
    BLOCK_FILL_AHEAD = 4, /* a prefetch or a load: the reader comes later, so all older data is evicted first */
};

/* Begin to fill chunks [first, first + count) of a block. Space for all of them is reserved, evicting if need be. The
 * fill owns the chunks of *ret_mine; the others are there already or are being filled by somebody else (the caller must
 * coalesce concurrent fetches). An older version of the block is dropped first. BLOCKING. Errors: -CV_NO_SPACE, also
 * beyond block_store_file_bytes_max(); -EALREADY nothing is left to fill; -ESTALE a newer version is here; -CV_BUSY the
 * older version is being read or written and cannot be replaced now: serve without caching. */
int block_fill_begin(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                     uint32_t first, uint32_t count, unsigned flags, struct block_fill **ret, uint64_t *ret_mine);

/* block_fill_begin() for a small file after block_prepare_absent(). Fast. NULL: call block_fill_begin() instead. */
struct block_fill *block_fill_begin_absent(struct block_store *s, const struct block_key *key,
                                           const struct block_shape *place, unsigned flags);

/* Returns how many bytes of the block come from the source. The rest of the block is zeros. */
uint32_t block_fill_bytes(const struct block_fill *f);

/* Write bytes as they come in, offset within the block. Ranges come in any order; within one 64 KiB unit bytes come in
 * order, or the unit begins again at its start. Bytes are checksummed here. One thread at a time for each chunk.
 * BLOCKING. Errors: -EINVAL not in a chunk of this fill or not in order; -CV_NO_SPACE, -EIO the chunk is lost. */
int block_fill_write(struct block_fill *f, uint32_t offset, const void *p, uint32_t n);

/* Checksum a chunk whose bytes are all written, which makes it readable. crc: what the source says the units are
 * (checked, -CV_BAD_CHECKSUM), or NULL. BLOCKING (one index write, no sync). Errors: -EAGAIN bytes are missing. */
int block_fill_checksum(struct block_fill *f, uint32_t chunk, const uint32_t *crc);

/* Write and checksum several fills of small files at once, all of one store. They share one write to the segment and
 * one to the index. data[i] has all bytes of fills[i]. BLOCKING. Returns how many fills, from the first on, are
 * checksummed: at least one. Errors: as block_fill_write(); then none is checksummed. */
#define BLOCK_PACK_MAX 32u
bool block_fill_is_packed(const struct block_fill *f);
int block_fill_pack(struct block_fill *const *fills, const void *const *data, unsigned count);

/* End the fill, and discard the chunks that it has not checksummed. NULL is fine. BLOCKING. */
struct block_fill *block_fill_end(struct block_fill *f);
DEFINE_CLEANUP(struct block_fill *, block_fill_end)

/* ---- writing: content only we have ---- */

/* What a write grant says about one block; key.version is the version this grant's data gets. */
struct block_grant {
    struct block_key key;
    uint64_t epoch;
    struct block_shape place; /* length: the committed length; the first use of the grant zeroes what lies beyond */
    uint64_t base_version;    /* the block's version in the under file system; 0: none */
    uint32_t base_length;     /* the block's length in the under file system */
    uint32_t first_bytes;     /* a hint: a write of so many bytes at offset 0 follows */
};

/* Start writing the block under a new epoch; repeated calls do nothing. The epoch is on disk on return. Cached content
 * of the base version, or of the version written before, is kept. If place.length exceeds the length of a dirty block
 * here, a power cut has lost the difference. That range gives -CV_DATA_DAMAGED until it is truncated away, or rewritten
 * from its start or up to its end. BLOCKING. Errors: -CV_STALE_EPOCH the block has had a higher epoch or version;
 * -CV_BUSY it is being filled; -CV_NO_SPACE. */
int block_write_begin(struct block_store *s, const struct block_grant *g);

/* A write of a whole small file. result -EAGAIN: the block exists already, the file is too large, or space is short:
 * use block_write(). */
struct block_whole {
    struct block_grant grant;
    const void *data;
    uint32_t length;
    int result;
};
#define BLOCK_WHOLES_MAX 32u

/* block_write_begin() and block_write() for many small files, with one batch for all files. They go into a bundle,
 * which raises the directory to format 2. BLOCKING. */
void block_write_wholes(struct block_store *s, struct block_whole *files, unsigned count);

struct block_write {
    int fd;
    uint64_t fd_offset;
    uint32_t offset, length;
    uint32_t losses; /* the file's count of detected truncations when the write began, to notice a new one */
    struct block *block;
    struct block_file *file;
};

/* Find the place in the file for a write of n bytes at offset within the block. Fast when the chunks are open already.
 * The block's length grows as needed; space is reserved. This is the first half of block_write(); tests call it to
 * crash in the middle of a write. Errors: -CV_STALE_EPOCH; -CV_NOT_PREPARED: block_write_prepare(); -CV_NO_SPACE;
 * -EINVAL beyond the block; -CV_DATA_DAMAGED the write begins and ends inside a range that a power cut has lost. */
int block_write_start(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, uint32_t n,
                      struct block_write *ret);

/* Mark the write's chunks as open (without CRCs). The index has that on disk before the first byte changes. BLOCKING. A
 * chunk that has no readable content gets its bytes of `data` at once. With NULL it reads as zeros until it is written.
 * Errors: as block_write_start(); -ENODATA a chunk that is only partly overwritten has content in the under file system
 * that is not here: fill it (a fill with the grant's version), then try again. */
int block_write_prepare(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        const void *data, uint32_t n);

/* Prepare, start and complete a write in one call. Returns 0 when all bytes are in the file (not synced). BLOCKING. */
int block_write(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, const void *p,
                uint32_t n);

/* Do fallocate(2) on a range of a written block. ALLOCATE reserves space, so that no later write there fails for lack
 * of space, even after a restart. It keeps the content, and extends the block with zeros. ZERO does the same, and also
 * zeroes the content. PUNCH zeroes the range up to the block's length, and frees its space. BLOCKING. Errors: as
 * block_write_start(); -CV_NO_SPACE nothing of the range is allocated; -ENODATA as block_write_prepare(), and for
 * ALLOCATE of any chunk whose content is only in the under file system. */
int block_space_change(struct block_store *s, const struct block_key *key, uint64_t epoch, enum block_space how,
                       uint32_t offset, uint32_t n);

/* SEEK_DATA and SEEK_HOLE within the first `length` bytes of a written block. *ret_data is the first data at or after
 * offset, and *ret_hole the first hole after that; each is `length` if there is none. *ret_holes (may be NULL) is
 * how many of the `length` bytes use no space. A range that was allocated and never written is a hole that uses space.
 * BLOCKING. Errors: -ENODATA nothing of this version is here; -CV_DATA_DAMAGED. */
int block_space_find(struct block_store *s, const struct block_key *key, uint32_t length, uint32_t offset,
                     uint32_t *ret_data, uint32_t *ret_hole, uint32_t *ret_holes);

/* Everything written to this inode so far survives a power cut when this returns 0. Errors: -CV_BUSY it was truncated
 * repeatedly during the sync: retry. BLOCKING. */
[[nodiscard]] int block_write_sync(struct block_store *s, uint64_t inode);

/* Does the store have bytes [from, length) of the block, in key's version or a later one? BLOCKING. Errors: -ENODATA
 * no. */
int block_write_confirm(struct block_store *s, const struct block_key *key, uint32_t from, uint32_t length);

/* Apply a truncation that the master has made under this epoch. Does nothing unless the block is written, longer, and
 * of an older epoch. BLOCKING. Errors: -CV_BUSY. */
int block_write_truncate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t epoch, uint32_t length);

/* Sync the open chunks of a block, and then store their CRCs. This happens before an upload, or when writing has
 * paused. BLOCKING. Errors: -CV_STALE_EPOCH the block has another version or a newer epoch; -CV_BUSY it is being
 * written. */
int block_write_checksum(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* Mark a written block as clean, so that it may be evicted. Call it when the master has committed that this version and
 * epoch are uploaded. Checksums the block first. BLOCKING. Errors: -CV_STALE_EPOCH the block has another version or a
 * newer epoch, and stays dirty; -ENODATA. */
int block_write_clean(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* These functions follow an upload that gave the file a base_version above the versions of its written blocks.
 * block_write_rebase(): the block is the uploaded content, so it stays cached under base_version if it has this length.
 * The other two make one block, or each block of the inode, evictable if it is older than base_version. BLOCKING.
 * Errors: -CV_BUSY; for a rebase, also those of block_write_clean(). */
int block_write_rebase(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t length,
                       uint64_t base_version);
int block_write_outdate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t base_version);
int block_store_outdate(struct block_store *s, uint64_t inode, uint64_t base_version);
/* Declare that this version only appends to all older ones. Their cached whole chunks count for this version from now
 * on. BLOCKING. Errors: -CV_BUSY an older version is in use. */
int block_store_grow(struct block_store *s, const struct block_key *key, uint32_t length);

/* Change the capacity; any thread. The store grows at once. It shrinks as block_store_maintain() evicts, and never
 * below what cannot be evicted. */
void block_store_resize(struct block_store *s, uint64_t bytes);
/* Returns the smallest capacity that works with the store's segment size. */
uint64_t block_store_size_min(const struct block_store *s);
