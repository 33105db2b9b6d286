/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The in-memory state of the block store's blocks, with the functions that load them, count references to them (hold),
 * lock them exclusively (claim), and write their index rows.
 */
#pragma once

#include "worker/block/state/block_evict.h"
#include "worker/block/state/block_file.h"

struct block {
    struct block *hash_next;
    struct list lru;
    struct list of_file;
    struct list of_trusted;  /* link in block_file.trusted */
    struct list of_hot;      /* link in block_store.hot */
    struct list of_opened;   /* link in block_store.opened, if the block has or had open chunks */
    struct block_file *file; /* NULL: no data here */
    uint64_t inode, version, base_version, epoch;
    uint64_t present, open; /* masks of chunks; open is a subset of present */
    uint64_t filling;       /* chunks that a fill owns */
    uint64_t checked;       /* chunks whose CRCs were verified or computed, and need no new check yet: block_trust.c */
    uint64_t checking;      /* chunks being verified, by threads that share the block's claim */
    uint64_t opening;       /* chunks verified for a change that will open them; until the claim ends */
    uint64_t written;       /* chunks with content newer than base_version */
    uint64_t doubt;         /* chunks checksummed shortly before a power cut or failed sync (struct block_row_dir) */
    uint64_t damaged;       /* present chunks with a CRC mismatch */
    uint64_t fetched;       /* chunks that were fetched and not read since */
    uint64_t round;         /* the sync round that makes the block durable: block_await_round() */
    struct block_heat heat;
    uint32_t index, length, base_length, attachment;
    uint32_t allocated;          /* the space of open chunks is accounted up to this offset */
    uint32_t durable;            /* if dirty: the bytes that are on disk, as in the row */
    uint32_t in_file;            /* how far the file on disk reaches into the block, if that is dirty and not packed */
    uint32_t truncations;        /* how often the block, or its part of the file, became shorter */
    struct block_stretches torn; /* lost bytes: reads give -CV_DATA_DAMAGED */
    /* The lost ranges as the index row has them. Unlike in `torn`, rewritten bytes stay in them until they are
     * synced. */
    struct block_stretches mended;
    struct block_stretches gaps; /* some of the newest ranges that were never written */
    uint64_t blank;              /* chunks that were opened for a write which has not begun yet */
    /* Holes in the synced part of the block that are now being written. After a power cut they may look like holes
     * again, so they then count as lost. */
    struct block_stretches filled;
    uint32_t entry_offset; /* if packed: the entry's offset in its segment or bundle */
    uint32_t entry_crc[2]; /* if packed: the CRC of each 64 KiB unit */
    uint32_t next_offset;  /* where the last read ended */
    struct {
        uint8_t chunk;
        uint16_t units;  /* mask of the 64 KiB units that this pass has read */
    } passes[4];         /* readers' recent passes through chunks: block_use.c */
    uint32_t warm_bytes; /* the block's part of its file's warm_bytes, and of stats.warm_bytes */
    uint32_t cold_bytes; /* the block's part of its file's cold_bytes */
    uint32_t refs, readers, writers;
    uint32_t calm;      /* passes of checksum_idle_blocks() since the last write */
    uint16_t claimants; /* threads that wait for the block's exclusive lock in block_claim() */
    uint8_t shift;      /* if bundled: block_shift of the block's row */
    bool exists;        /* the block has a row in the index */
    bool loading, busy, packed, pinned, lost;
    bool unsaved;       /* `length` or `torn` has changed since the index row was written */
    bool watched;       /* the index marks the block as being written (BLOCK_ROW_WRITING), so writes may begin */
    bool cleaning;      /* a thread is in block_write_clean() */
    bool was_opened;    /* a local client has opened the block */
    bool recent;        /* the block was used since unload_one() last passed it */
    uint8_t page_shift; /* page_shift of the directory's identity */
};

static inline uint32_t block_pages(uint32_t end, uint32_t chunk)
{
    uint32_t start = chunk * BLOCK_CHUNK_BYTES;
    uint32_t n = end <= start ? 0 : min(end - start, BLOCK_CHUNK_BYTES);
    return (n + BLOCK_PAGE - 1) / BLOCK_PAGE;
}

/* Returns the bytes of space that are accounted for a chunk of so many pages. */
static inline uint32_t block_pages_charge(uint8_t page_shift, uint32_t pages)
{
    return ((pages + (1u << page_shift) - 1) >> page_shift << page_shift) * BLOCK_PAGE;
}
static inline uint32_t block_charge_until(const struct block *b, uint32_t end, uint32_t chunk)
{
    return block_pages_charge(b->page_shift, block_pages(end, chunk));
}
static inline uint32_t block_chunk_charge(const struct block *b, uint32_t chunk)
{
    return block_charge_until(b, b->open >> chunk & 1 ? b->allocated : b->length, chunk);
}
uint64_t block_charge(const struct block *b, uint64_t chunks);

/* Returns the size of these chunks in bytes. It is too high if they include a short last chunk, but never above b's
 * length. */
static inline uint32_t block_bytes_of(const struct block *b, uint64_t chunks)
{
    return min((uint32_t)__builtin_popcountll(chunks) * BLOCK_CHUNK_BYTES, b->length);
}

static inline int64_t block_packed_bytes(uint32_t length)
{
    return (int64_t)((sizeof(struct block_entry_head) + length + BLOCK_SEGMENT_ALIGN - 1) / BLOCK_SEGMENT_ALIGN *
                     BLOCK_SEGMENT_ALIGN);
}

/* Returns the block, or NULL if it is not in memory. Lock held. */
struct block *block_find(struct block_store *s, uint64_t inode, uint32_t index);

/* Get a reference to the block, and load it if needed. `exists` says whether the store has anything of it. Lock not
 * held, BLOCKING. block_unhold() drops the reference. Errors: -CV_BUSY the memory budget is used up by blocks in
 * use. */
int block_hold(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret);
void block_unhold(struct block_store *s, struct block *b);
void block_unhold_locked(struct block_store *s, struct block *b);

/* Note that b may have open chunks now. Lock held. */
void block_note_open(struct block_store *s, struct block *b);

/* Call it when the rows of b are committed, and its file is synced or queued for the periodic sync. The next sync round
 * then makes all of b durable. Lock held. */
void block_await_round(struct block_store *s, struct block *b);

/* A claim is the exclusive right to change the block. Lock held; block_claim() waits, BLOCKING. */
void block_claim(struct block_store *s, struct block *b);
bool block_try_claim(struct block_store *s, struct block *b);
void block_unclaim(struct block_store *s, struct block *b);

/* block_take() gets a reference to the block and its exclusive lock (claim). block_give_back() releases both. Store
 * lock not held. */
int block_take(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret);
void block_give_back(struct block_store *s, struct block *b);

/* Update the sums of warm and cold bytes after b's chunks or their read counts have changed. block_attach() includes
 * this. Lock held. */
void block_count_heat(struct block_store *s, struct block *b);

/* Note that b may have verified chunks in f now. block_attach() includes this. Lock held. */
void block_note_checked(struct block *b, struct block_file *f);

/* Say that the block's data is in f from now on (NULL: nowhere). Lock held. */
void block_attach(struct block_store *s, struct block *b, struct block_file *f);

static inline bool block_dirty(const struct block *b)
{
    return b->exists && b->version != b->base_version;
}

/* Returns whether the block lies in a bundle. Written data that is packed lies in a bundle, clean data in a segment. */
static inline bool block_bundled(const struct block *b)
{
    return b->packed && block_dirty(b);
}

/* Assert the invariants that are true whenever a thread releases a block. Lock held. */
static inline void block_check_state(const struct block *b)
{
    assert(!((b->open | b->written | b->doubt | b->damaged | b->checked) & ~b->present));
    assert(!(b->present & b->filling) && !(b->open & b->checked));
    assert(!b->present || (b->exists && b->file));
    assert(b->length <= BLOCK_BYTES_MAX && b->allocated <= BLOCK_BYTES_MAX);
    assert(!b->writers || (b->file && b->writers <= b->file->writers));
    assert(!b->file || (b->file->refs && !list_empty(&b->of_file)));
    assert(!b->file || b->file->type != BLOCK_FILE_BACKING || b->file->key == b->inode);
    assert(!b->packed || !b->checked || !list_empty(&b->of_trusted));
    assert(!b->packed || (b->length <= BLOCK_PACKED_MAX && !b->index && !b->open));
    assert(!b->packed || (b->exists && b->present == 1 &&
                          b->file->type == (block_dirty(b) ? BLOCK_FILE_BUNDLE : BLOCK_FILE_SEGMENT)));
}

/* Returns the chunks that eviction may drop, because they can be fetched again. A pinned or lost block has none. */
static inline uint64_t block_clean_chunks(const struct block *b)
{
    return b->pinned || b->lost ? 0 : block_dirty(b) ? b->present & ~b->written & ~b->open : b->present;
}

/* Returns the space that evicting these chunks would free. The clean chunks of a written block do not count, since they
 * are the last resort. */
static inline uint64_t block_evictable_bytes(const struct block *b, uint64_t chunks)
{
    chunks &= b->file && !block_dirty(b) ? block_clean_chunks(b) : 0;
    return !chunks ? 0 : b->packed ? (uint64_t)block_packed_bytes(b->length) : block_bytes_of(b, chunks);
}

/* Returns the chunks that are known to be zeros: neither this store nor the under file system ever had them. */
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

/* These functions add a block's rows to the batch, from its state in memory. */
void block_put_row(struct block_store *s, struct block_batch *batch, const struct block *b);
void block_add_charge(struct block_store *s, struct block_batch *batch, uint32_t attachment, int64_t delta);
struct block_row_chunk block_open_row(const struct block *b, uint32_t allocated, uint32_t chunk);
void block_put_packed_row(struct block_batch *batch, const struct block *b, uint64_t segment, uint32_t offset,
                          const uint32_t unit_crc[2], uint64_t checksum_seq);
void block_put_chunk(struct block_batch *batch, const struct block *b, uint32_t chunk, struct block_row_chunk *row);

/* Write the versions, the epoch and the flag `lost` of a claimed block to its index row, and keep the rest of the row.
 * Lock not held, BLOCKING. */
int block_edit_row(struct block_store *s, const struct block *b, bool sync);

/* These add and delete the index row that marks a block as being written. Add it before the first write. Delete it when
 * the whole block is checksummed, or gone. */
void block_put_writing(struct block_store *s, struct block_batch *batch, const struct block *b);
void block_put_writing_end(struct block_batch *batch, const struct block *b);

/* Returns whether a written block's index row is behind its state in memory. */
static inline bool block_unsaved(const struct block *b)
{
    return b->exists && b->version != b->base_version &&
           (b->durable < b->length || block_stretches_any(&b->filled) ||
            memcmp(&b->torn, &b->mended, sizeof(b->torn)) != 0);
}

static inline uint32_t block_bundled_bytes(uint32_t length)
{
    return BLOCK_PAGE * block_pages(length, 0);
}

/* Converts an offset in the block to an offset in its data file. */
uint64_t block_place_of(const struct block *b, uint32_t offset);

/* Returns how many bytes of the block a backing file of this size contains. */
uint32_t block_bytes_below(const struct block *b, uint64_t size);
