/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block store's disk formats. Formats are exact: a reader that meets an unknown version or a wrong size stops
 * (-CV_FORMAT_TOO_NEW, -CV_BAD_FORMAT), it never guesses. docs/internals/worker.md has the drawing.
 *
 *   DIR/identity              whose directory this is (struct block_identity), written once by block_store_format()
 *   DIR/lock                  held (flock) while a worker has the directory open
 *   DIR/files/00..ff/<id>     backing files: name is the file id in 16 hex digits, folder its lowest byte
 *   DIR/segments/<id>         segments: struct block_segment_head, then entries (struct block_entry_head + data)
 *   DIR/bundles/<id>          bundles: a table of struct block_entry_head, then the data of each on pages of its own
 *   DIR/written/<inode>.<id>  a hard link to every backing file with data that no under file system has. These
 *                             files are kept when the index cannot be read any more
 *   DIR/index/                RocksDB
 *   DIR/index.mark            sequence number the index has reached on disk (struct block_index_mark)
 *   DIR/mounted               the mount of the file system that the first start of a boot found (struct block_mounted)
 *   DIR/sync.failed           empty in format 1; its time of modification is that of the last failed sync
 *
 * Integers are little-endian, in keys big-endian, so that RocksDB's bytewise order is the numeric order. A row is one
 * of the packed structs below; its last field is the CRC32C of the key followed by the row without that field.
 */
#pragma once

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/block/disk/block_stretch.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "rows are copied to disk as they are in memory");

#define BLOCK_FORMAT_VERSION 1 /* the format of rows, of file headers, and of a directory without bundles */
#define BLOCK_FORMAT_BUNDLES 2 /* the format of a directory that has ever had a bundle */

/* ---- files ---- */

#define BLOCK_IDENTITY_MAGIC 0x5249445f4b4c4256ull /* "VBLK_DIR" */
#define BLOCK_MARK_MAGIC     0x4b52414d5f584449ull /* "IDX_MARK" */
#define BLOCK_SEGMENT_MAGIC  0x544d4745535f4b42ull /* "BK_SEGMT" */
#define BLOCK_ENTRY_MAGIC    0x52544e45u           /* "ENTR" */

struct block_identity {
    uint64_t magic;
    uint32_t version; /* BLOCK_FORMAT_* */
    uint32_t directory_id;
    uint8_t cluster[16]; /* uuid */
    uint64_t worker_id;
    uint64_t created_ns; /* when the directory was created, by the wall clock */
    uint32_t kind;       /* enum block_kind */
    uint8_t page_shift;  /* the space of chunks is accounted in steps of 4 KiB << this */
    uint8_t zero[71];
    uint32_t crc; /* checksum of all fields above */
} __attribute__((packed));
static_assert(sizeof(struct block_identity) == 128, "disk format");

/* The file index.mark, by which a start detects an index that has lost rows. It is rewritten in place and synced, at
 * most once a second and at close. */
struct block_index_mark {
    uint64_t magic;
    uint32_t version;
    uint32_t crc;      /* checksum of the struct, with this field taken as 0 */
    uint64_t sequence; /* RocksDB sequence number of the last synced batch */
    uint8_t zero[40];
} __attribute__((packed));
static_assert(sizeof(struct block_index_mark) == 64, "disk format");

/* The file `mounted`, by which a start detects that the file system was mounted again. Its format 1 ends before
 * `version`, and readers of format 1 ignore the rest. */
#define BLOCK_MOUNTED_VERSION 2
struct block_mounted {
    uint64_t boot;  /* hash of the boot id */
    uint64_t mount; /* an id that changes when the file system is remounted; 0: not known */
    uint32_t version;
    uint32_t crc; /* checksum of all fields above */
} __attribute__((packed));
static_assert(sizeof(struct block_mounted) == 24, "disk format");

#define BLOCK_SEGMENT_ALIGN 64u /* a segment's entries begin at multiples of this */

struct block_segment_head {
    uint64_t magic;
    uint32_t version;
    uint32_t directory_id;
    uint64_t segment_id;
    uint8_t zero[36];
    uint32_t crc; /* checksum of all fields above */
} __attribute__((packed));
static_assert(sizeof(struct block_segment_head) == BLOCK_SEGMENT_ALIGN, "disk format");

/* Describes one small file. In a segment, the file's bytes follow this head. */
struct block_entry_head {
    uint32_t magic;
    uint32_t version;
    uint64_t inode;
    uint64_t block_version;
    uint32_t length; /* bytes of data, up to 128 KiB */
    uint32_t attachment;
    uint32_t crc[2]; /* CRC32C of each 64 KiB unit of data; 0 for one that is not there */
    uint32_t offset; /* in a bundle: where the data begins */
    uint64_t epoch;  /* the write epoch; set only in a bundle */
    uint8_t zero[8];
    uint32_t head_crc; /* checksum of all fields above */
} __attribute__((packed));
static_assert(sizeof(struct block_entry_head) == BLOCK_SEGMENT_ALIGN, "disk format");

#define BLOCK_BUNDLE_ENTRIES     1024u
#define BLOCK_BUNDLE_TABLE_BYTES (BLOCK_BUNDLE_ENTRIES * (uint32_t)sizeof(struct block_entry_head))

/* ---- rows ---- */

/* The kinds of index rows: the first byte of a row's key. Each comment says what follows in the key. At start, a worker
 * reads only the few rows of kinds A, d, n, u, a, c, e, E, g, p, w and x. */
enum block_row_kind {
    BLOCK_ROW_STORE = 'A',    /*                                        struct block_row_store */
    BLOCK_ROW_DIR = 'd',      /* directory id be32                      struct block_row_dir */
    BLOCK_ROW_LIMIT = 'n',    /* directory id be32                      struct block_row_limit */
    BLOCK_ROW_CREATING = 'c', /* file id be64                           struct block_row_creating */
    BLOCK_ROW_FILE = 'f',     /* inode be64, directory id be32          struct block_row_file */
    BLOCK_ROW_SEGMENT = 's',  /* segment id be64                        struct block_row_segment */
    BLOCK_ROW_ACTIVE = 'a',   /* segment id be64                        struct block_row_mark: still appended to */
    BLOCK_ROW_LEFT = 'x',     /* file id be64                           struct block_row_left */
    BLOCK_ROW_BLOCK = 'b',    /* inode be64, block be32                 struct block_row_block */
    BLOCK_ROW_CHUNK = 'k',    /* inode be64, block be32, chunk u8       struct block_row_chunk */
    BLOCK_ROW_PENDING = 'p',  /* inode be64, block be32                 struct block_row_pending */
    BLOCK_ROW_WRITING = 'w',  /* inode be64, block be32                 struct block_row_writing */
    BLOCK_ROW_TORN = 't',     /* inode be64, block be32                 struct block_row_torn */
    BLOCK_ROW_ROLE = 'r',     /* inode be64, block be32                 struct block_row_role */
    BLOCK_ROW_LINEAGE = 'l',  /* inode be64, block be32                 struct block_row_lineage */
    BLOCK_ROW_GARBAGE = 'g',  /* bundle id be64, offset be32            struct block_row_garbage */
    BLOCK_ROW_PADDING = 'e',  /* file id be64                           struct block_row_padding */
    BLOCK_ROW_PADS = 'E',     /* struct block_row_mark: 0.5 may have extended files (block_unpad.h) */
    /* Sums: a bare u64 changed by RocksDB's uint64add merge, in the batch whose rows change it. */
    BLOCK_ROW_USED = 'u',       /* directory id be32: bytes of used space */
    BLOCK_ROW_ATTACHMENT = 'm', /* attachment be32: bytes cached or written of this attachment */
    BLOCK_ROW_BUNDLED = 'B',    /* bundle id be64: the space of its entries, garbage included */
    BLOCK_ROW_DEAD = 'D',       /* segment id be64: bytes of entries that are obsolete */
};
#define BLOCK_ROW_KEY_MAX 16

/* Names the cluster and the worker that the index belongs to. */
struct block_row_store {
    uint8_t version;
    uint8_t cluster[16];
    uint64_t worker_id;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_store) == 29, "disk format");

/* The directory's sync state. A chunk gets a rising checksum_seq with its checksums. Data up to synced_checksum_seq
 * (the sync mark) is on disk. Each range in `doubt` has the chunks that were checksummed shortly before a power cut or
 * a failed fsync. Those are verified each time before they are served. */
#define BLOCK_DOUBTS 4
struct block_row_dir {
    uint8_t version;
    uint8_t boot_id[16]; /* the boot that synced_checksum_seq belongs to */
    uint64_t synced_checksum_seq;
    uint64_t hand_inode; /* the inode at which eviction continues */
    uint64_t hand_segment;
    struct {
        uint64_t first, last; /* the checksum_seq range of chunks that may not be on disk; 0, 0: unused */
    } doubt[BLOCK_DOUBTS];
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_dir) == 109, "disk format");

/* File ids and sequence numbers below these limits may have been allocated. A start continues from the limits. */
struct block_row_limit {
    uint8_t version;
    uint64_t file_id;
    uint64_t checksum_seq;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_limit) == 21, "disk format");

enum block_file_type { BLOCK_FILE_BACKING = 1, BLOCK_FILE_SEGMENT = 2, BLOCK_FILE_BUNDLE = 3 };

/* A file that may exist without a file row or segment row. This row is synced before the file is created or unlinked,
 * and deleted in the batch that adds the file's row. A start unlinks the files of all remaining rows. */
struct block_row_creating {
    uint8_t version;
    uint8_t type; /* enum block_file_type */
    uint32_t directory_id;
    uint64_t inode; /* not 0: the file may also have a name in DIR/written */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_creating) == 18, "disk format");

#define BLOCK_EXPORT_ENDS UINT64_C(1) /* in `exported`: the export ends at the last release, not with the boot */
/* In `exported`: this bit is flipped once clients have closed all descriptors of a file that stays exported until the
 * reboot. */
#define BLOCK_EXPORT_IDLE UINT64_C(2)

/* The backing file of an inode in one directory. */
struct block_row_file {
    uint8_t version;
    uint8_t block_shift; /* block i begins at i << block_shift */
    uint8_t written;     /* the file has a hard link in DIR/written */
    uint8_t lost;        /* the index has lost the rows of the file's written data: reads give -CV_DATA_DAMAGED */
    uint64_t file_id;
    uint64_t exported; /* hash of the boot id in which a client got a descriptor; void in another boot */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_file) == 24, "disk format");

/* A backing file was extended with a huge hole (padding). Only 0.5 wrote this row (block_unpad.h). It outlives a
 * deleted file for a moment. */
struct block_row_padding {
    uint8_t version;
    uint64_t inode, size;
    uint64_t boot; /* 0: the added hole is synced; 2: it is only planned; odd: it is certain only in this boot */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_padding) == 29, "disk format");

struct block_row_segment {
    uint8_t version;
    uint8_t closed; /* the segment takes no more entries, and `bytes` is its length */
    uint16_t zero;
    uint32_t directory_id;
    uint64_t bytes;    /* the accounted space: the full size at first, the real length once closed */
    uint64_t exported; /* the boot in which a client got a descriptor, encoded as in struct block_row_file */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_segment) == 28, "disk format");

/* An unlinked file that clients still have open, so its bytes still count as used. The row is invalid after a
 * reboot. */
struct block_row_left {
    uint8_t version;
    uint8_t type;
    uint32_t directory_id;
    uint64_t bytes;
    uint64_t exported;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_left) == 26, "disk format");

enum block_row_flags {
    BLOCK_FLAG_PACKED = 1, /* data is in a segment; if it is dirty, in a bundle */
    BLOCK_FLAG_PINNED = 2, /* the block is never evicted */
    BLOCK_FLAG_TORN = 8,   /* the block has lost ranges, listed in a struct block_row_torn */
    BLOCK_FLAG_LOST = 4,   /* written under an abandoned grant: reads give -CV_DATA_DAMAGED */
};

/* One block. It is dirty (has written data) while block_version differs from base_version. The row may outlive the
 * block's data, because it keeps the highest epoch. */
struct block_row_block {
    uint8_t version;
    uint8_t flags;
    uint8_t block_shift; /* in a bundle: the shift that a backing file would have */
    uint8_t zero;
    uint32_t attachment;
    uint64_t block_version;
    uint64_t base_version; /* the version in the under file system; 0: none */
    uint64_t epoch;        /* highest write epoch seen; 0: never written here */
    uint32_t length;       /* bytes of the file in this block; if dirty, only those on disk */
    uint32_t base_length;  /* absent chunks below this length are in the under file system; those above are zeros */
    uint64_t file_id;      /* backing file, segment or bundle; 0: no data here */
    union {
        /* If dirty and not packed: how many bytes of the block lie below the end of its data file. Before 0.5: 0. */
        uint32_t in_file;
        /* If packed: the offset of the struct block_entry_head in a segment, or of the data in a bundle. */
        uint32_t entry_offset;
    };
    union {
        uint32_t unit_crc[2]; /* if packed: the CRC32C of each 64 KiB unit */
        uint32_t reach;       /* the length with unsynced writes; only in files that 0.5 extended (block_unpad.h) */
    };
    union {
        uint64_t checksum_seq; /* if packed: the sequence number of the entry's checksums */
        uint64_t reach_boot;   /* the boot (as in struct block_row_writing) in which `reach` is valid */
    };
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_block) == 72, "disk format");

enum block_chunk_state { BLOCK_CHUNK_ABSENT = 0, BLOCK_CHUNK_OPEN = 1, BLOCK_CHUNK_CHECKSUMMED = 2 };

/* One chunk of 1 MiB that is not absent. A checksummed chunk reaches to the end of the chunk or of the block. Before a
 * block grows past a shorter checksummed chunk, it opens that chunk. */
struct block_row_chunk {
    uint8_t version;
    uint8_t state;          /* enum block_chunk_state */
    uint16_t pages;         /* the chunk's accounted space, in 4 KiB; an open chunk may grow that far */
    uint32_t length;        /* checksummed: bytes the CRCs cover */
    uint64_t block_version; /* the block's version when this content was made; above base_version: written */
    uint64_t checksum_seq;  /* the sequence number that the chunk got with its checksums */
    uint32_t unit_crc[16];  /* checksummed: CRC32C of each 64 KiB unit; 0 for a missing unit */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_chunk) == 92, "disk format");

/* Chunks of this block are being filled, or were dropped and are being punched. The next start punches the absent
 * chunks. With a truncated_length, the block is being truncated, and the next start completes that. */
#define BLOCK_NOT_TRUNCATED UINT32_MAX
struct block_row_pending {
    uint8_t version;
    uint32_t truncated_length; /* bytes of the block, or BLOCK_NOT_TRUNCATED */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_pending) == 9, "disk format");

/* The block is being written, so its file may be longer than its block row says. After a reboot that extra length is
 * not trusted. This row is on disk before the first byte is written. */
struct block_row_writing {
    uint8_t version;
    uint64_t boot; /* hash of the boot id */
    /* Holes below the synced length that are being written: a power cut may lose that data. */
    struct block_stretches filled;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_writing) == 45, "disk format");

/* Bytes that were acknowledged and then lost in a power cut: reading them gives -CV_DATA_DAMAGED. */
struct block_row_torn {
    uint8_t version;
    struct block_stretches torn;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_torn) == 37, "disk format");

/* While a written block moves between two volumes, this row says whether this volume's copy is arriving or has left
 * (its role). From feature level 7 on. */
struct block_row_role {
    uint8_t version;
    uint8_t role;     /* enum block_role */
    uint32_t since_s; /* when the copy got this role, by the wall clock */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_role) == 10, "disk format");

/* The earlier versions of a block that had the same content (block_lineage.h). The row counts only while the block has
 * block_version, so releases that do not know it may leave it behind. */
struct block_row_lineage {
    uint8_t version;
    uint64_t block_version, since, until;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_lineage) == 29, "disk format");

/* Pages of a bundle that are to be punched. A new bundle has such a row with 0 bytes at offset 0, until it takes no
 * more entries. */
struct block_row_garbage {
    uint8_t version;
    uint32_t bytes;
    uint64_t inode; /* the inode that owned the pages */
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_garbage) == 17, "disk format");

/* A row without content: only its existence matters. One of the kind ACTIVE marks a segment that is being appended to,
 * which the next start closes at its current length. */
struct block_row_mark {
    uint8_t version;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct block_row_mark) == 5, "disk format");

/* ---- keys and checks (block_format.c) ---- */

struct block_row_key {
    uint8_t n;
    uint8_t p[BLOCK_ROW_KEY_MAX];
};

struct block_row_key block_key_plain(enum block_row_kind kind);            /* the key of a row kind that has no id */
struct block_row_key block_key_u32(enum block_row_kind kind, uint32_t id); /* id: a directory or an attachment */
/* id: a file id, a segment id, or the inode of a key prefix. */
struct block_row_key block_key_u64(enum block_row_kind kind, uint64_t id);
struct block_row_key block_key_file(uint64_t inode, uint32_t directory_id);
/* Also the common prefix of the keys of the block's chunks, with BLOCK_ROW_CHUNK. */
struct block_row_key block_key_block(enum block_row_kind kind, uint64_t inode, uint32_t index);
struct block_row_key block_key_chunk(uint64_t inode, uint32_t index, uint8_t chunk);

/* Set version and crc of a row of n bytes before it is written under key. */
void block_row_finish(const struct block_row_key *key, void *row, size_t n);

/* Copy what was read under key into row. Errors: -CV_BAD_FORMAT wrong size; -CV_FORMAT_TOO_NEW a later version;
 * -CV_BAD_CHECKSUM damaged. */
int block_row_read(const struct block_row_key *key, const void *p, size_t size, void *row, size_t n);

/* Set and check the checksums of the files' heads. Check errors as block_row_read(). */
void block_identity_finish(struct block_identity *d);
int block_identity_check(const struct block_identity *d);
void block_mark_finish(struct block_index_mark *d);
int block_mark_check(const struct block_index_mark *d);
void block_segment_head_finish(struct block_segment_head *d);
int block_segment_head_check(const struct block_segment_head *d);
void block_entry_head_finish(struct block_entry_head *d);
int block_entry_head_check(const struct block_entry_head *d);
