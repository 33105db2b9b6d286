/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Block store: what a worker keeps in one directory. docs/internals/worker.md draws the directory, the states of a chunk
 * and what is synced when; worker/block/disk/block_format.h is what is on disk.
 *
 * Data is named (inode, block index, version). A block is a stretch of a file (default 64 MiB, see block_bytes);
 * it is kept in chunks of 1 MiB, each absent, open (being written in place, no CRC promised) or sealed (a CRC32C for
 * each 64 KiB unit is in the index). The store holds one version of a block; a fill or write of a newer one replaces
 * it. Clean data can be fetched again and may go any time nobody uses it; written (dirty) data stays until
 * block_write_clean() or block_store_remove().
 *
 * Bytes of an inode lie in one sparse backing file at their natural offsets; files of up to 128 KiB lie packed:
 * clean ones in segments, those that were written in one piece in bundles. So a read is always one descriptor,
 * one offset, one length.
 *
 * Threads: every function may be called from any thread. Those marked BLOCKING do disk I/O (or wait for a thread
 * that does) and belong on an I/O thread. The others take one short lock, never wait for the disk, and answer
 * -CV_NOT_PREPARED when the response is not in memory: call the blocking function named beside them, then try again.
 * The store has no threads of its own: block_store_maintain() is to be called about once a second, block_store_flow() may be.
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
#define BLOCK_BYTES_MAX   (64u << 20) /* so the chunks of a block are the bits of one word */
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
    uint32_t page_bytes; /* the least that a file takes; 0: as the file system says */
};

/* The upper bits of a file id name its directory, so the ids of a worker's directories differ. Its first directory has the id 1. */
#define BLOCK_DIRECTORY_SHIFT  48
#define BLOCK_DIRECTORY_ID_MAX 65535u
static inline uint64_t block_first_file_id(uint32_t directory_id)
{
    return (directory_id > 1 ? (directory_id - 1ull) << BLOCK_DIRECTORY_SHIFT : 0) + 1;
}

/* Make path (an existing, empty directory) a store's directory. BLOCKING.
 * Errors: -CV_ALREADY_FORMATTED; -ENOTEMPTY; -EOPNOTSUPP the file system cannot punch holes. */
int block_store_format(const char *path, const struct block_identity_options *o);

/* Remove all that a closed store has in its directory. BLOCKING. */
int block_store_erase(const char *path);

/* Whose directory this is, as format wrote it; sets path's cluster, worker_id, directory_id, kind. BLOCKING.
 * Errors: -CV_NOT_FORMATTED; -CV_BAD_CHECKSUM; -CV_FORMAT_TOO_NEW. */
int block_store_identity(const char *path, struct block_identity_options *ret);

#define BLOCK_MEMORY_BYTES (UINT64_C(64) << 20)

struct block_store_options {
    struct {
        const char *path;
        uint64_t capacity_bytes; /* of data; leave the file system 5 % and the index 0.1 % more */
    } dirs[1];                   /* a worker has a store for each of its directories */
    uint32_t dir_count;          /* 1 */
    uint8_t cluster[16];
    uint64_t worker_id;
    struct block_generations *generations; /* borrowed; NULL: a table of its own */
    struct block_curve *curve;             /* borrowed; it gets a sample of the reads. May be NULL */
    uint64_t reserve_bytes;                /* clean data gives way, so that the file system keeps so much free */
    uint32_t reserve_percent;   /* the same, as a part of the file system; written data may take only a quarter of it */
    uint64_t memory_bytes;      /* for the state of what is used; 0: BLOCK_MEMORY_BYTES */
    uint64_t index_cache_bytes; /* RocksDB's block cache; 0: 64 MiB */
    uint32_t files_max;         /* descriptors kept open; 0: 32,768, within DESCRIPTORS_CACHE_FILES */
    uint32_t segment_bytes;     /* 0: 1/128 of the capacity, within 1 and 64 MiB */
    uint32_t calm_max;          /* calls of block_store_maintain() without a write before a block is sealed; 0: 30 */
    /* May a client still have a descriptor of this file? Any thread that loads a file asks. NULL: yes. */
    bool (*is_held)(void *arg, uint64_t file_id);
    void *arg;
};

/* Open a formatted directory. Walks nothing, whatever the number of files; heals a damaged index (clean data is
 * forgotten, written data kept and what cannot be attributed reported in status.lost_blocks). BLOCKING.
 * Errors: -CV_NOT_FORMATTED; -CV_WRONG_CLUSTER (or worker); -CV_LOCKED another process has it; -CV_FORMAT_TOO_NEW. */
int block_store_open(const struct block_store_options *o, struct block_store **ret);

/* Sync and close. Nothing may be in use: reads, fills and writes have ended. NULL is fine. BLOCKING. */
struct block_store *block_store_free(struct block_store *s);
DEFINE_CLEANUP(struct block_store *, block_store_free)

/* Housekeeping: sync what was sealed and move the mark, evict down to the watermark, give written blocks their CRCs when
 * writing has paused (so that damage to the only copy is found). Call about once a second from one thread. BLOCKING. */
int block_store_maintain(struct block_store *s);

/* For one thread, over and over: wait until a file is written in large sequence, and bring the next step of it to
 * the disk. Returns false after block_store_flow_end(). BLOCKING. */
bool block_store_flow(struct block_store *s);
void block_store_flow_end(struct block_store *s);

/* Bring everything acknowledged so far to the disk. BLOCKING. */
int block_store_sync(struct block_store *s);

/* The same for the index alone. BLOCKING. */
int block_store_sync_index(struct block_store *s);

/* Free at least bytes by dropping clean, unpinned data, coldest first; *ret_freed may be more. BLOCKING.
 * Errors: -CV_NO_SPACE less than that could be freed (what could be was). */
int block_store_evict(struct block_store *s, uint64_t bytes, uint64_t *ret_freed);

/* Have clean data give way to so many bytes of written data, which are to be reserved (by a write) soon. BLOCKING.
 * Errors: -CV_NO_SPACE what is there cannot be evicted; -CV_BUSY it is in use, or being given back: ask again. */
int block_store_make_space(struct block_store *s, uint64_t bytes);

/* Bytes that can be written if all but `unevictable` bytes are evicted. UINT64_MAX: without evicting. */
uint64_t block_store_free_space(struct block_store *s, uint64_t unevictable);

/* Did written data wait for room a moment ago? */
bool block_store_full(struct block_store *s);

struct block_store_status {
    uint64_t capacity_bytes, used_bytes, reserved_bytes; /* used + reserved <= capacity, always */
    uint64_t left_bytes;                                 /* part of used: unlinked files whose descriptors are out */
    uint64_t warm_bytes;                                 /* part of used: clean data that eviction takes last */
    uint64_t size_bytes;                                 /* as configured */
    /* The parts of the capacity that the file system has space for: beside the reserve, and with the reserve that written data may take.
     * Users see these. They follow every other program on the disk, so neither placement nor the watermarks may follow them. */
    uint64_t usable_bytes, writable_bytes;
    uint64_t resident_blocks, resident_files, open_files, memory_bytes;
    uint64_t hits, misses, prepares; /* block_read_begin(): found, absent, not in memory */
    uint64_t filled_bytes, evicted_bytes, written_bytes, verified_bytes;
    uint64_t damaged_chunks, lost_blocks; /* found damaged since start; written blocks lost with the index */
    uint64_t file_opens, file_syncs;
    int failed; /* 0, or why the directory accepts no new data */
};
void block_store_status(struct block_store *s, struct block_store_status *ret);

/* A file operation in the directory gave error r while doing `what`. If that condemns the disk (base/disk_error.h), the directory leaves
 * service. Any other error is only logged, and the caller's request fails. Returns r. */
int block_store_io_error(struct block_store *s, int r, const char *what);

/* Take the directory out of service whatever r is: it is gone or hangs, or only a new open can make memory, index and files agree again.
 * Logs once. Returns r. */
int block_store_fail(struct block_store *s, int r, const char *what);

/* Has the index run out of space? Then reads go on, new changes give -CV_NO_SPACE, and changes that have begun wait, as do syncs. */
bool block_store_index_is_full(struct block_store *s);
void block_store_stop_waiting(struct block_store *s); /* from now on, those fail the store */

/* The store holds no byte of an inode from this offset on, because the file system or RLIMIT_FSIZE allows no larger file. Whole chunks. */
uint64_t block_store_file_bytes_max(const struct block_store *s);

/* So many stores share the descriptors that this process may have open. */
void block_store_set_neighbours(struct block_store *s, uint32_t stores);

/* status.failed, without a lock. */
int block_store_failed(const struct block_store *s);

/* Stands for the boot of this host and the mount of its disk, not 0: what is written and not synced is lost with it. It is also another
 * one at the first open after a failed sync. */
uint64_t block_store_boot(const struct block_store *s);

/* A number that rises with every change of the index. */
uint64_t block_store_changes(struct block_store *s);

/* Bytes stored for one attachment. BLOCKING. */
int block_store_attachment_bytes(struct block_store *s, uint32_t attachment, uint64_t *ret);

/* The stored blocks, in order of (inode, index): up to max blocks after *cursor, which is moved. For reports and orphan
 * proposals. Returns the number, 0 at the end. Start with a cursor of zeros. BLOCKING. */
struct block_cursor {
    uint64_t inode;
    uint32_t index;
    bool started;
    bool one_file; /* end with this inode: the next file with data can lie behind millions of rows without any */
};
struct block_info {
    uint64_t inode, version, base_version, epoch;
    uint32_t index, attachment, length;
    bool dirty, packed, pinned, lost;
};
int block_store_list(struct block_store *s, struct block_cursor *cursor, struct block_info *out, int max);

/* Space that cannot be evicted. */
struct block_unevictable {
    uint64_t dirty;  /* what is charged for written chunks: data that is nowhere else */
    uint64_t pinned; /* the length of pinned blocks */
    /* Gets each part of dirty; may be NULL. */
    int (*each_dirty)(struct block_unevictable *sum, uint32_t attachment, uint64_t bytes);
};
/* Look at up to max blocks after *cursor and add them to *sum. Start with a cursor of zeros; a pass over everything gives the sums,
 * as of about now. Returns the number of blocks looked at, 0 at the end. BLOCKING. */
int block_store_unevictable(struct block_store *s, struct block_cursor *cursor, int max, struct block_unevictable *sum);

/* Forget an inode: all of it (its removal is committed), or only what is clean and not pinned (free). Descriptors
 * that are out keep their bytes charged. BLOCKING. Errors: -CV_BUSY something of it is being filled or written.
 * DELETED is ALL without a sync, for an inode that nobody reads again. A power cut before the next block_store_sync_index() may
 * bring its rows back without their file: remove it again then. */
enum block_remove_what { BLOCK_REMOVE_ALL, BLOCK_REMOVE_CLEAN, BLOCK_REMOVE_DELETED };
int block_store_remove(struct block_store *s, uint64_t inode, enum block_remove_what what);

/* The inode was cut to size under this epoch (committed): forget its blocks that begin at or after size, written data
 * too, unless they were granted anew since (a higher epoch). A written block in which the end lies
 * is cut there. Descriptors that are out see zeros. BLOCKING. Errors: -CV_BUSY as block_store_remove(), or being read. */
int block_store_truncate(struct block_store *s, uint64_t inode, uint64_t size, uint64_t epoch);

/* Forget one block, written data too, if it still is what it was said to be. BLOCKING. Errors: -ESTALE it is not;
 * -CV_BUSY as above. */
int block_store_forget(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* The grant this block was written under was given up with a part of the log: what is in it answers -CV_DATA_DAMAGED from now
 * on, to readers and writers, until the inode or the block is forgotten (it is not evicted either). A clean one is forgotten
 * at once. BLOCKING. Errors: as block_store_forget(). */
int block_store_give_up(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* Drop one block if it is clean and not pinned; a file whose descriptors are out goes as a whole. BLOCKING. Errors: -CV_BUSY. */
int block_store_drop_clean(struct block_store *s, uint64_t inode, uint32_t index);

/* Pin or unpin what is cached of an inode now (later fills: flag BLOCK_FILL_PINNED). BLOCKING. */
int block_store_pin(struct block_store *s, uint64_t inode, bool pinned);

/* ---- how blocks are used ---- */

/* A client of this host has got the block's descriptor: that counts as one read of it. again: it had the block open, and reads on. */
void block_store_opened(struct block_store *s, uint64_t inode, uint32_t index, bool again);

/* Clean blocks of which a quarter was read again twice since the last call. One whose file is exported comes when that has ended.
 * Returns their number. */
int block_store_take_hot(struct block_store *s, struct block_key *out, int max);

enum block_heat_change { BLOCK_HEAT_COOLER, BLOCK_HEAT_HOT };
void block_store_set_heat(struct block_store *s, uint64_t inode, uint32_t index, enum block_heat_change how);

struct block_usage {
    uint64_t bytes; /* charged for it */
    uint32_t
        used_s; /* wall clock of its last read or fetch. If the store does not remember it: the last change of its file */
    bool warm;     /* eviction would spare some of it */
    bool exported; /* it has a file of its own, whose descriptors are out */
    bool writing;  /* not sealed since the last write */
};
int block_store_usage(struct block_store *s, uint64_t inode, uint32_t index,
                      struct block_usage *ret); /* BLOCKING. Errors: -ENODATA. */

/* ---- presence ---- */

/* Bit c of each word stands for chunk c of the block. In an exported file only damage takes bits from readable. */
struct block_presence {
    uint64_t version, epoch;
    uint64_t file_id;  /* of its file; a different one later means the file was replaced. 0: none */
    uint32_t length;   /* bytes of the block known here */
    uint64_t readable; /* sealed or open, or known to be zeros: bytes are at their place */
    uint64_t checksummed, open, filling;
    uint64_t checked;          /* of sealed: verified, or made, and not known to have left the page cache since */
    uint64_t watch;            /* of checked: readers by descriptor have to see that they are still in the page cache */
    uint32_t slot, generation; /* checked and watch hold while this word of block_store_generations() has this value */
    uint64_t damaged;          /* written data whose CRC does not match: reads answer -CV_DATA_DAMAGED */
    uint64_t torn; /* with bytes that were lost in a power cut: these bytes answer -CV_DATA_DAMAGED; not in readable */
    bool dirty, packed, pinned;
};

/* Errors: -CV_NOT_PREPARED (block_prepare()); -ENODATA nothing of this block is here (in any version). */
int block_presence(struct block_store *s, uint64_t inode, uint32_t index, struct block_presence *ret);

/* Bring the state of a block into memory and its file open. BLOCKING. Errors: -ENODATA nothing of it is here. */
int block_prepare(struct block_store *s, uint64_t inode, uint32_t index);

/* For who is about to fill it: true if memory alone shows that nothing of the block is here. It then counts as prepared. Fast. */
bool block_prepare_absent(struct block_store *s, uint64_t inode, uint32_t index);

/* ---- reading ---- */

/* When sealed chunks are verified: docs/internals/worker.md. ALWAYS is DISK here; the worker does the rest. Any thread. */
enum block_verify { VERIFY_DISK, VERIFY_ALWAYS, VERIFY_ONCE };
void block_store_set_verify(struct block_store *s, enum block_verify verify);

enum block_read_flags {
    BLOCK_READ_UNCHECKED = 1, /* the reader checks whole chunks itself against block_read_crcs(), or the file was
                                 exported: do not verify sealed chunks (those in doubt after a power cut still are) */
    BLOCK_READ_UNCOUNTED = 2, /* no use of the data by a client: it does not get warmer */
};

/* A stretch to pread, sendfile or hand out. Valid until block_read_end(); meanwhile the bytes stay. The file may end before
 * the stretch does: what is missing are zeros. */
struct block_read {
    int fd; /* the store's: do not close */
    uint64_t fd_offset;
    uint32_t length;     /* up to what was asked for: ends at the first chunk that is not readable, or at the length */
    uint32_t doubts;     /* of the file at the beginning */
    struct block *block; /* the store's */
    struct block_file *file;
};

/* Find length bytes from offset within the block. What has left the page cache since it was verified is verified again.
 * A read at or beyond the block's length gets length 0; one that reaches into what a power cut tore ends before it. Fast.
 * Errors: -ENODATA the first chunk is absent in this version: fill it; -CV_NOT_PREPARED: block_read_prepare();
 * -CV_DATA_DAMAGED written data whose CRC does not match, or that was lost in a power cut. */
int block_read_begin(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                     unsigned flags, struct block_read *ret);
void block_read_end(struct block_store *s, struct block_read *r);

/* After reading bytes that no CRC covers: has nobody cut the file under the read? If somebody has, begin it again.
 * The first is fast, and also says no when it cannot tell. The second is BLOCKING. is_short: the file ended early. */
bool block_read_seems_untruncated(struct block_store *s, const struct block_read *r);
bool block_read_is_untruncated(struct block_store *s, const struct block_read *r, bool is_short);

/* Chunks of the block that r reads have left the page cache (gone), or may have: the kernel is asked about those. */
void block_read_doubt(struct block_store *s, const struct block_read *r, uint64_t gone, uint64_t perhaps);
/* An unchecked read at this offset is about to bring in pages, which nobody may take for verified ones. BLOCKING: it may read around. */
void block_read_from_disk(struct block_store *s, const struct block_read *r, uint32_t offset);
/* The reader has found all of a small block in the page cache, with the right checksum. */
void block_read_matched(struct block_store *s, const struct block_read *r);

/* Load, open and verify what block_read_begin() missed. A clean chunk that does not match its CRC is dropped, and
 * then -ENODATA says so. BLOCKING. Errors as block_read_begin(). */
int block_read_prepare(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                       unsigned flags);

/* Both and the pread in one. Returns bytes read. BLOCKING. */
int block_read(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length);
int block_read_with(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length,
                    unsigned flags); /* BLOCK_READ_UNCOUNTED or 0 */

/* CRC32C of the units of a sealed chunk and the bytes they cover. Does no disk I/O unless may_block.
 * Errors: -CV_NOT_PREPARED call it with may_block; -ENODATA not sealed in this version. */
int block_read_crcs(struct block_store *s, const struct block_key *key, uint32_t chunk, bool may_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length);

/* A reader found a chunk damaged or unreadable: look again, and drop it (clean) or flag it (dirty). BLOCKING.
 * Returns 0 it is fine; -ENODATA dropped; -CV_DATA_DAMAGED. */
int block_read_verify(struct block_store *s, const struct block_key *key, uint32_t chunk);

/* Read a chunk (below 64) from the disk and check it. Nothing is dropped, but the next reader verifies what is damaged. Returns its bytes; 0: it is not here. BLOCKING.
 * Errors: -ENODATA it is damaged and can be fetched again; -CV_DATA_DAMAGED it is damaged and was written. */
int block_inspect(struct block_store *s, const struct block_key *key, uint32_t chunk);

/* Look whether the file of a block's written chunks is there, without reading it. BLOCKING. Errors: -CV_DATA_DAMAGED it is not. */
int block_inspect_file(struct block_store *s, uint64_t inode, uint32_t index);

/* Find what a power cut has taken from a block, as a reader would, so that block_presence() no longer shows it. Of a block that
 * is not packed, this reads only the chunks in which the file has holes. BLOCKING. */
void block_find_losses(struct block_store *s, uint64_t inode, uint32_t index);

/* Drop those of the chunks that can be fetched again, pinned or not: their content is wrong. BLOCKING. */
int block_discard(struct block_store *s, const struct block_key *key, uint64_t chunks);

/* ---- descriptors for local clients ---- */

/* The table of generations (block_presence). Clients map one for each worker, so its stores share it. */
int block_generations_new(struct block_generations **ret);
struct block_generations *block_generations_free(struct block_generations *g);
DEFINE_CLEANUP(struct block_generations *, block_generations_free)
void block_generations_change_all(struct block_generations *g); /* clients ask about every block again */

/* A descriptor of the table. It is the store's. */
int block_store_generations(const struct block_store *s);

/* Then no read waits for a disk. */
bool block_store_is_tmpfs(const struct block_store *s);

struct block_export {
    int fd;           /* read-only, the caller's to pass on and close */
    uint64_t file_id; /* to release it, and to hold against block_presence.file_id */
    bool segment;     /* a segment: the client gets offsets from us, and must know no others */
};

/* A descriptor of the file that a read comes from. On disk first: from now on this file is never punched, overwritten by a
 * refresh, or reused; eviction unlinks it and its bytes stay charged until block_export_release(). Export first,
 * then look at the presence: complete then stays complete. BLOCKING.
 * Errors: -EOPNOTSUPP it is a bundle: a write would move the data from under the reader. */
int block_export(struct block_store *s, const struct block_read *r, struct block_export *ret);

/* An exported file is treated as such until the host boots again, whatever is released: the kernel's mappings of it outlive the
 * descriptors. Once released, it frees its bytes when it goes. BLOCKING. Errors: -ENODATA it was unlinked, or is not exported. */
int block_export_until_boot(struct block_store *s, uint64_t file_id);
uint64_t block_export_whole_max(struct block_store *s); /* what such files may take while they are open */

/* All descriptors of this file that were given out are closed (sessions closed them or ended), and no block_export() of it
 * is under way. BLOCKING. */
int block_export_release(struct block_store *s, uint64_t file_id);

/* Files whose descriptors are out and that are unlinked already (after a restart: ask the sessions). Up to max ids
 * above after; returns their number. BLOCKING. */
int block_export_left(struct block_store *s, uint64_t after, uint64_t *out, int max);

/* ---- filling: clean content fetched from elsewhere ---- */

struct block_shape {
    uint32_t block_bytes; /* power of two, BLOCK_BYTES_MIN to BLOCK_BYTES_MAX, the same for all blocks of an inode */
    uint32_t length;      /* bytes of this block that are part of the file, 1..block_bytes */
    uint64_t file_bytes;  /* size of the whole file; up to BLOCK_PACKED_MAX it is packed */
    uint32_t attachment;
};

enum block_fill_flags {
    BLOCK_FILL_PINNED = 1,
    BLOCK_FILL_GROWN =
        2, /* after block_store_grow(): clients may still map the old end, so a failure punches nothing */
    BLOCK_FILL_AHEAD = 4, /* the reader comes later, so eviction passes the block once */
};

/* Begin to fill chunks [first, first + count) of a block. Space for all of them is reserved, evicting if need be. The
 * fill owns the chunks of *ret_mine; the others are there already or are being filled by somebody else (single
 * flight is the caller's). An older version of the block is dropped first. BLOCKING.
 * Errors: -CV_NO_SPACE, also beyond block_store_file_bytes_max(); -EALREADY nothing is left to fill; -ESTALE a newer version is here; -CV_BUSY the older
 * version is being read or written and cannot be replaced now: serve without caching. */
int block_fill_begin(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                     uint32_t first, uint32_t count, unsigned flags, struct block_fill **ret, uint64_t *ret_mine);

/* The same for a small file after block_prepare_absent(). Fast. NULL: it takes block_fill_begin(). */
struct block_fill *block_fill_begin_absent(struct block_store *s, const struct block_key *key,
                                           const struct block_shape *place, unsigned flags);

/* Bytes of the block that the source has to give: the last chunk's end there, zeros follow. */
uint32_t block_fill_bytes(const struct block_fill *f);

/* Write bytes as they come in, offset within the block. Stretches come in any order; within one 64 KiB unit bytes
 * come in order, or the unit begins again at its start. Bytes are checksummed here. One thread at a time for each
 * chunk. BLOCKING. Errors: -EINVAL not in a chunk of this fill or not in order; -CV_NO_SPACE, -EIO the chunk is lost. */
int block_fill_write(struct block_fill *f, uint32_t offset, const void *p, uint32_t n);

/* All bytes of the chunk are written: readable from now on. crc: what the source says the units are (checked,
 * -CV_BAD_CHECKSUM), or NULL. BLOCKING (one index write, no sync). Errors: -EAGAIN bytes are missing. */
int block_fill_checksum(struct block_fill *f, uint32_t chunk, const uint32_t *crc);

/* Write and seal fills of one store that go to a segment. They share one write of it, and one of the index. data[i]: all bytes of fills[i].
 * BLOCKING. Returns how many of the first ones are sealed, at least one. Errors: as block_fill_write(); none is sealed. */
#define BLOCK_PACK_MAX 32u
bool block_fill_is_packed(const struct block_fill *f);
int block_fill_pack(struct block_fill *const *fills, const void *const *data, unsigned count);

/* End: chunks not sealed are given back, nothing of them stays. NULL is fine. BLOCKING. */
struct block_fill *block_fill_end(struct block_fill *f);
DEFINE_CLEANUP(struct block_fill *, block_fill_end)

/* ---- writing: content only we have ---- */

/* What a write grant says about one block; key.version is the version this grant's data gets. */
struct block_grant {
    struct block_key key;
    uint64_t epoch;
    struct block_shape place; /* length: the committed valid length; the store zeroes beyond it on first contact */
    uint64_t base_version;    /* what the under file system has of this block; 0: nothing */
    uint32_t base_length;     /* bytes of it */
    uint32_t first_bytes;     /* a hint: a write of so many bytes at offset 0 follows */
};

/* First contact under an epoch, repeated calls do nothing. On disk when it returns. Cached content of the
 * base version (or of the version written before) carries over. When place.length is more than is here of a dirty block, a
 * power cut took it: that stretch answers -CV_DATA_DAMAGED from now on, until it is cut off or written from its start or to
 * its end. BLOCKING.
 * Errors: -CV_STALE_EPOCH a higher epoch or version was here; -CV_BUSY being filled; -CV_NO_SPACE. */
int block_write_begin(struct block_store *s, const struct block_grant *g);

/* All of a small file. result -EAGAIN: it has a past, is too large, or room is short: write it in the usual way. */
struct block_whole {
    struct block_grant grant;
    const void *data;
    uint32_t length;
    int result;
};
#define BLOCK_WHOLES_MAX 32u

/* First contact and write in one, with one batch for all files. They go into a bundle, which raises the directory to format 2.
 * BLOCKING. */
void block_write_wholes(struct block_store *s, struct block_whole *files, unsigned count);

struct block_write {
    int fd;
    uint64_t fd_offset;
    uint32_t offset, length;
    uint32_t losses; /* of the file at the start */
    struct block *block;
    struct block_file *file;
};

/* Write n bytes at offset within the block: where to. Fast when the chunks are open already. The block's length
 * grows as needed; space is reserved. The first half of block_write(), for tests that die in it.
 * Errors: -CV_STALE_EPOCH; -CV_NOT_PREPARED: block_write_prepare(); -CV_NO_SPACE; -EINVAL beyond the block;
 * -CV_DATA_DAMAGED it begins and ends within what a power cut tore. */
int block_write_start(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, uint32_t n,
                      struct block_write *ret);

/* Open the chunks for writing: on disk before the first byte changes. BLOCKING.
 * A chunk that has no readable content gets its bytes of `data` at once. With NULL it reads as zeros until it is written.
 * Errors: as block_write_start(); -ENODATA a chunk that is only partly overwritten has content in the under file
 * system that is not here: fill it (a fill with the grant's version), then try again. */
int block_write_prepare(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        const void *data, uint32_t n);

/* All of it in one. Returns 0 when everything is written to the file (not synced). BLOCKING. */
int block_write(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, const void *p,
                uint32_t n);

/* What fallocate(2) does to a stretch of a written block. ALLOCATE: there is room for it: no later write there fails for want of
 * space, also after a restart. What was there stays, the block grows with zeros. ZERO: the same, and zeros whatever was there.
 * PUNCH: zeros up to the block's length, and the space is given back. BLOCKING.
 * Errors: as block_write_start(); -CV_NO_SPACE nothing of it is allocated; -ENODATA as block_write_prepare(), and for
 * ALLOCATE of any chunk whose content is only in the under file system. */
int block_space_change(struct block_store *s, const struct block_key *key, uint64_t epoch, enum block_space how,
                       uint32_t offset, uint32_t n);

/* Of the first length bytes of a written block: the first data at or after offset, the first hole after that (both length when
 * there is none), and, unless ret_holes is NULL, how many of all use no space. What was allocated and never written is a
 * hole that uses space. BLOCKING. Errors: -ENODATA nothing of this version is here; -CV_DATA_DAMAGED. */
int block_space_find(struct block_store *s, const struct block_key *key, uint32_t length, uint32_t offset,
                     uint32_t *ret_data, uint32_t *ret_hole, uint32_t *ret_holes);

/* Everything written to this inode so far survives a power cut when this returns 0. Errors: -CV_BUSY it was cut again and again
 * meanwhile: ask again. BLOCKING. */
int block_write_sync(struct block_store *s, uint64_t inode);

/* Does the store have bytes [from, length) of the block, in key's version or a later one? BLOCKING. Errors: -ENODATA no. */
int block_write_confirm(struct block_store *s, const struct block_key *key, uint32_t from, uint32_t length);

/* The master has cut the block to this length under this epoch. Does nothing unless it is written, longer, and of an older epoch.
 * BLOCKING. Errors: -CV_BUSY. */
int block_write_truncate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t epoch, uint32_t length);

/* Give the open chunks of a block their CRCs (before an upload, or when writing paused): synced first. BLOCKING.
 * Errors: -CV_STALE_EPOCH the block moved on; -CV_BUSY it is being written. */
int block_write_checksum(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* A record was committed that the under file system has this version and epoch: the block is clean and may be
 * evicted. Seals first. BLOCKING. Errors: -CV_STALE_EPOCH the block moved on and stays dirty; -ENODATA. */
int block_write_clean(struct block_store *s, const struct block_key *key, uint64_t epoch);

/* The file was uploaded and got a base_version above the versions of its written blocks. Rebase: this block is its content, and stays
 * cached under that version if it has this length. Outdate: one block, or each of the inode, may be evicted if it is older. BLOCKING.
 * Errors: -CV_BUSY; of rebase, as block_write_clean(). */
int block_write_rebase(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t length,
                       uint64_t base_version);
int block_write_outdate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t base_version);
int block_store_outdate(struct block_store *s, uint64_t inode, uint64_t base_version);
/* The content of this version begins with that of all older ones. Their whole chunks count for it from now on. BLOCKING.
 * Errors: -CV_BUSY an older version is in use. */
int block_store_grow(struct block_store *s, const struct block_key *key, uint32_t length);

/* Change the capacity; any thread. The store grows at once. It shrinks as block_store_maintain() evicts, and never below
 * what cannot be evicted. */
void block_store_resize(struct block_store *s, uint64_t bytes);
/* The smallest capacity that works with the segment size it was opened with. */
uint64_t block_store_size_min(const struct block_store *s);
