/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The format of the namespace on disk and in the log: the tables of the metadata database, row keys and row values (in
 * the log they stand in a redo record: meta_redo.h). Decoding is strict: an unknown version, table or presence bit is
 * -CV_FORMAT_TOO_NEW, a missing or trailing byte -CV_BAD_FORMAT; neither is ever skipped over. The functions have no
 * state, so any thread may call them.
 *
 * Notation: u8, u16, u32, u64 little-endian in values, big-endian in keys (be), so that bytewise order is numeric
 * order. v = varint: 7 bits a byte, low bits first, at most 10 bytes, shortest form only. z = varint of a signed
 * difference, zigzag. bytes = v length, then that many bytes.
 *
 * Keys (a key in the family "small" or "queue" begins with the table's letter):
 *
 *      inode      id be64                                attachment  'M' id be32
 *      dentry     parent be64, name                      quota       'Q' id be64
 *      extent     inode be64, block be32                 job         'J' id be64
 *      ttl        't' due be64, inode be64               worker      'W' id be64
 *      writeback  'm' see writeback/writeback_item.h     session     'S' id be64
 *      inline     'i' inode be64                         slot        's' session be64, slot be16
 *      xattr      'x' inode be64, name                   grant       'g' kind u8
 *      orphan     'o' inode be64                         state       'a'
 *      record     'R' kind u8, key                       counter row       'Y' attachment be64
 *      trash      'T' attachment be32, removed ns be64   quota_walk  'q' directory be64
 *
 * Values: meta_rows.def has a line for each field. Values with a single field begin with a version byte, too:
 *
 *      xattr, inline                the bytes after the version
 *      orphan   since u64 (ns)
 *      grant    limit v: ids below it were granted at some time. Kind 0: of inodes and sessions; 1: of attachments
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "wire/freeze.h"
#include "wire/record.h"

#define META_ROW_VERSION 1

/* The feature level says which formats a cluster may write. docs/internals/formats.md lists the levels. Rows of all
 * levels stay readable, but a leader raises a lower level to META_LEVEL_MIN before it serves (op/meta_op_level.c). */
#define META_LEVEL_MIN            13
#define META_LEVEL_TEMP_PREFIXES  14 /* adds LEDGER_TEMP_PREFIX to inode rows, and ENTRY_TEMP_PREFIX to entries */
#define META_LEVEL_WRITTEN_COPIES 15 /* workers keep host copies of written blocks */
#define META_FEATURE_LEVEL        15 /* the highest level that this program knows */

/* The level that a daemon supports with this value of its option feature_level_max. */
static inline uint32_t meta_level_max(uint32_t option)
{
    return !option || option > META_FEATURE_LEVEL ? META_FEATURE_LEVEL
           : option < META_LEVEL_MIN              ? META_LEVEL_MIN
                                                  : option;
}

#define META_NAME_MAX        255
#define META_TARGET_MAX      4095
#define META_XATTR_MAX       65536 /* the most bytes of an attribute's value, and of all attribute names of an inode */
#define META_ETAG_MAX        255
#define META_ACL_MAX         2044 /* An ACL of 255 entries. Two ACLs fit where a symlink has its target. */
#define META_TRASH_MAX       288  /* bytes of an encoded trash row */
#define META_UFS_AT_MAX      2048
#define META_KEY_MAX         272
#define META_VALUE_MAX       (META_XATTR_MAX + 16)
#define META_INODE_MAX       8192 /* bytes of an encoded inode row */
#define META_SLOT_MAX        80   /* bytes of an encoded slot row */
#define META_SLOTS_MAX       1024 /* the most slots of a session */
#define META_ATTACHMENTS_MAX 1024
#define META_ATTACHMENT_MAX  16384 /* bytes of an encoded attachment row */
#define META_PATH_MAX        4096  /* the most bytes of an attachment's path, its URI, or a parameter's value */
#define META_PARAMS_MAX      64
#define META_WORKERS_MAX     4096
#define META_WORKER_MAX      1100 /* bytes of an encoded worker row */
#define META_RECORD_HEAD     16   /* bytes of a record row before its content, at most */
#define META_ROOT            1ull
#define META_FIRST_ID        1024ull      /* lower ids are reserved for inodes that exist from the start */
#define META_ID_LIMIT        (1ull << 48) /* the top 16 bits of an id are the shard, which is 0 */
#define META_BLOCK_SHIFT     26           /* the block size of files whose row names no other */

/* The column families of the metadata database. */
#define META_FAMILIES_(F) F(inode) F(dentry) F(extent) F(queue) F(small)
enum meta_family {
#define F(name) META_FAMILY_##name,
    META_FAMILIES_(F)
#undef F
        META_FAMILY_COUNT
};
const char *meta_family_name(enum meta_family family); /* for example "inode" */

/* TABLE(name, code, family, letter); codes are retired, never reused */
// clang-format off
#define META_TABLES_(TABLE)                                                                                            \
    TABLE(inode,   1,  inode,  0)   TABLE(dentry,  2,  dentry, 0)   TABLE(extent,  3,  extent, 0)                        \
    TABLE(ttl,     4,  queue,  't') TABLE(writeback,  5,  queue,  'm') TABLE(inline,  6,  small,  'i')                      \
    TABLE(xattr,   7,  small,  'x') TABLE(orphan,  8,  small,  'o') TABLE(attachment,   9,  small,  'M')                      \
    TABLE(quota,   10, small,  'Q') TABLE(job,     11, small,  'J') TABLE(worker,  12, small,  'W')                      \
    TABLE(session, 13, small,  'S') TABLE(slot,    14, small,  's') TABLE(grant,   15, small,  'g')                      \
    TABLE(state,   16, small,  'a') TABLE(record,  17, small,  'R') TABLE(counters,   18, small,  'Y')                      \
    TABLE(trash,   19, queue,  'T') TABLE(quota_walk, 22, queue, 'q')
// clang-format on
enum meta_table {
#define TABLE(name, code, family, letter) META_TABLE_##name = code,
    META_TABLES_(TABLE)
#undef TABLE
        META_TABLE_COUNT /* the list is in the order of its codes, which may have gaps */
};
const char *meta_table_name(enum meta_table table);        /* for example "inode"; "?" if the table is unknown */
enum meta_family meta_table_family(enum meta_table table); /* the table must be known */
bool meta_table_known(uint8_t code);

/* --- keys. out has META_KEY_MAX bytes; the length is returned. ------------------------------------------------- */
uint32_t meta_key_inode(uint64_t inode, uint8_t *out);
uint32_t meta_key_dentry(uint64_t parent, struct text name, uint8_t *out); /* empty name: the prefix of the directory */
uint32_t meta_key_extent(uint64_t inode, uint32_t block, uint8_t *out);
/* Builds the key of an extended attribute. An empty name gives the prefix of all the inode's attributes. */
uint32_t meta_key_xattr(uint64_t inode, struct text name, uint8_t *out);
/* Builds the key of a row of inline, orphan, quota, quota_walk, job, worker or session. */
uint32_t meta_key_id(enum meta_table table, uint64_t id, uint8_t *out);
uint32_t meta_key_slot(uint64_t session, uint32_t slot, uint8_t *out);
uint32_t meta_key_grant(uint8_t kind, uint8_t *out);
uint32_t meta_key_attachment(uint32_t attachment, uint8_t *out);
uint32_t meta_key_state(uint8_t *out);
uint32_t meta_key_record(uint8_t kind, struct text key, uint8_t *out);

/* Is the key well-formed for its table? */
bool meta_key_fits(enum meta_table table, struct text key);

/* --- values. Encoders return the length written to out (its max is stated there). Decoders: -CV_BAD_FORMAT,
 * -CV_FORMAT_TOO_NEW; decoded text borrows from the value. ------------------------------------------------------- */

/* Which optional fields an inode row has: META_HAS_RDEV ... */
enum meta_present {
#define WHEN(name, bit, rule, fields)                 META_HAS_##name = bit,
#define ROW(name, tag, fields, optional)              fields optional
#define ROW_OF(type, id, name, tag, fields, optional) fields optional
#include "meta/format/meta_rows.def"
};

/* flags of an inode row; also in rec_attr.flags */
enum inode_flag {
    INODE_HAS_XATTR = 1,   /* xattr_count > 0. Without this flag, a client needs no request (CURVINE_HAS_XATTR) */
    INODE_HAS_EXTENTS = 2, /* extent rows may exist */
    INODE_HAS_INLINE = 4,  /* an inline row may exist */
    INODE_ORPHAN = 8,      /* the inode has no name, and is kept for open handles or until its rows are purged */
    INODE_DIRTY = 16,      /* the inode has data that its under file system lacks */
    /* Only some names of this UFS directory are imported, or none. Without either flag, all are. */
    INODE_LISTING_PARTIAL = 32,
    INODE_LISTING_UNKNOWN = 64,
    /* The store cannot hold the inode's mode, owner, times or links, so the namespace's values are authoritative. */
    INODE_LOCAL_ATTRS = 128,
    INODE_COUNTED = 256, /* `allocated` is the sum of the file's extent rows; set by writes from feature level 3 on */
    INODE_ACL = 512,     /* the two ACL flags occur only in rec_attr.flags: the row has the lists themselves */
    INODE_DEFAULT_ACL = 1024,
    INODE_IMMUTABLE = 2048, /* chattr +i */
    INODE_APPEND = 4096,    /* chattr +a */
    INODE_STAGED = 1 << 20, /* an unpublished inode, at or below the hidden directory STAGING_NAME (wire/objects.h) */
    INODE_UNCHECKED = 1 << 21, /* a directory of the bucket may have this file's name (meta/meta_sought.h) */
    INODE_FLAGS_ALL = 511 | INODE_IMMUTABLE | INODE_APPEND | INODE_STAGED | INODE_UNCHECKED,
};

/* quota_flags of an inode row */
enum inode_quota_flag {
    QUOTA_PENDING = 1, /* a directory with a row in quota_walk: its children may still count in another quota */
    QUOTA_FREED = 2,   /* the inode has no name, and counts in no quota */
};

/* What an inode adds to the sums of a quota. */
struct meta_charge {
    uint64_t quota; /* 0: the inode counts in no quota */
    uint64_t bytes, size, space;
    bool directory, unlisted, pending;
};

#define META_QUOTA_MAX      128
#define META_QUOTA_WALK_MAX 272

#define META_WRITEBACK_MAX      11200 /* bytes of an encoded writeback row */
#define META_COUNTERS_MAX       480
#define META_LEDGER_KEY_MAX     384
#define META_LEDGER_DATA_MAX    4096
#define META_LEDGER_ENTRY_MAX   6784
#define META_GENERATION_WORDS   18
#define META_LEDGER_WORDS       (18 * META_GENERATION_WORDS)
#define META_LEDGER_COUNTS_MAX  (8 + 8 * META_LEDGER_WORDS)
#define META_WRITEBACK_PAST_MAX 288
#define META_UPLOAD_ID_MAX      1023
#define META_MESSAGE_MAX        400

/* flags of an extent row */
enum extent_flag {
    EXTENT_TRACKED = 1,   /* the other flags are reliable. Without this flag, the replicas may differ */
    EXTENT_UNSETTLED = 2, /* the block's replicas may differ below the valid length */
    EXTENT_SUSPECT = 4,   /* a replica may be damaged */
    EXTENT_FLAGS_ALL = 7,
};

#define META_REPLICAS_MAX 8
#define META_STALE_MAX    3
#define META_EXTENT_MAX   154 /* bytes of an encoded extent row */
#define META_STATE_SIZE   65

// clang-format off
/* Generates the struct, encoder and decoder of each row: struct meta_slot_row, meta_slot_encode() and so on. */
#define VERSION_AND(name)            uint8_t name;
#define V64(name)                    uint64_t name;
#define V32(name)                    uint32_t name;
#define BELOW(name, limit)           uint32_t name;
#define FLAGS(name, all)             uint32_t name;
#define DIFF(type, name, of)         type name;
#define U8(name)                     uint8_t name;
#define U16(type, name)              type name;
#define U32(name)                    uint32_t name;
#define U64(name)                    uint64_t name;
#define S64(name)                    int64_t name;
#define YES(name)                    bool name;
#define BYTES(name, most)            struct text name;
#define LIST64(count, name, most)    uint32_t count; uint64_t name[most];
#define PARAMS(count, name)          uint32_t count; struct text name;
#define NOT_STORED(type, name)       type name;
#define WHEN(name, bit, rule, fields) fields
#define SINCE(version, rule, fields) fields
#define ROW(name, tag, fields, optional)                                                                               \
    struct tag { fields optional };                                                                                    \
    uint32_t meta_##name##_encode(const struct tag *row, uint8_t *out);                                                \
    int meta_##name##_decode(struct text value, struct tag *ret);
#define ROW_OF(type, id, name, tag, fields, optional)                                                                  \
    struct tag { type id; fields optional };                                                                           \
    uint32_t meta_##name##_encode(const struct tag *row, uint8_t *out);                                                \
    int meta_##name##_decode(type id, struct text value, struct tag *ret);
#include "meta/format/meta_rows.def"
// clang-format on

uint32_t meta_u64_encode(uint64_t fixed, uint8_t *out); /* Encodes an orphan row: a version and a u64. Max: 16 bytes. */
[[nodiscard]] int meta_u64_decode(struct text value, uint64_t *ret);
uint32_t meta_limit_encode(uint64_t limit, uint8_t *out); /* Encodes a grant row. Max: 16 bytes. */
[[nodiscard]] int meta_limit_decode(struct text value, uint64_t *ret);

#define ATTACHMENT_ROW_ACK 8 /* the lowest bit of enum attachment_ack in the row's flags */
static inline uint8_t meta_attachment_ack(const struct meta_attachment_row *m)
{
    return m->flags >> ATTACHMENT_ROW_ACK & 3;
}
static inline void meta_attachment_set_ack(struct meta_attachment_row *m, uint8_t ack)
{
    m->flags = (m->flags & ~(3u << ATTACHMENT_ROW_ACK)) | (uint32_t)ack << ATTACHMENT_ROW_ACK;
}
/*
 * Returns an upper bound for the size of the encoded row. For a row that decodes, that is at most META_ATTACHMENT_MAX.
 */
uint32_t meta_attachment_bytes(const struct meta_attachment_row *m);
/*
 * These two write and read an attachment's parameters one by one. meta_param_put() writes at most 16 bytes plus the
 * name and the value, and returns the end. meta_param_next() returns false after the last parameter.
 */
uint8_t *meta_param_put(uint8_t *p, struct text name, struct text value);
bool meta_param_next(struct text *params, struct text *name, struct text *value);
