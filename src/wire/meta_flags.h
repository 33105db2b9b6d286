/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The flags and limits of the namespace requests that clients send to the master (messages_meta.def). Values are
 * retired, never reused. Where Linux has numbers for the same (open flags, RENAME_*, XATTR_*, R_OK ...), the fields
 * hold those of x86-64 Linux.
 */
#pragma once

/* The bits of op_head.flags. */
enum op_flag {
    OP_DURABLE = 1,  /* respond when a majority has all that the result depends on, in any ack mode: fsync, O_SYNC */
    OP_FRESH = 2,    /* use the store's current names, whatever max_staleness allows */
    OP_KNOWN = 4,    /* use the known names, however old, without a request to the store */
    OP_PATIENT = 64, /* the client retries after CV_STORE_FIRST and CV_STORE_WORKS; other clients get CV_BUSY instead */
    OP_NO_TRASH = 1024,       /* removed or replaced files do not go to the trash */
    OP_FINALIZES = 4096,      /* every client sets it: without it, a master of 0.7 finalizes at the last close */
    OP_KEEPS = 1 << 20,       /* the client keeps provisional changes, and replays them after CV_REPLAY_FIRST */
    OP_PROVISIONAL = 1 << 21, /* with OP_KEEPS: the client has space to keep this change */
};

/* A marker in the first place of op_head.groups, which is no valid group. It says that a kernel has checked the
 * caller's permissions, with the capabilities and id maps that only the kernel knows. The master trusts the marker from
 * a client that could also act as root, and announces that in session_open_response.heeds_kernel. */
#define GROUP_KERNEL_CHECKED 0xffffffffu

/* With OP_FRESH: if the bits from this one on have a value n > 0, names may be up to 2^(n - 1) ms old. */
#define OP_AGE_SHIFT 14
#define OP_AGE_MASK  (31u << OP_AGE_SHIFT)

/* open.flags, create.flags, held_handle.flags, beside those of open(2): the kernel opens a program to run it, which
 * needs the right to execute, not to read. (Its __FMODE_EXEC, which FUSE passes on; open(2) lets no caller give it.) */
#define OPEN_EXEC 0x20u
/* create.flags, with an empty name: the file has none until it is linked. O_TMPFILE without its O_DIRECTORY. */
#define OPEN_UNNAMED 0x400000u
/* open.flags, for CURVINE_ONE_STATE: the reader needs bytes that nobody has overwritten since the open. Appends do not
 * matter. The open fails with -CV_FILE_CHANGED if a writer may still overwrite bytes. That writer was told to stop, so
 * retry. */
#define OPEN_ONE_STATE 0x10000000u
/* rename.flags, in addition to those of renameat2(2): replace the target only if it has the given inode and version. */
#define RENAME_IF_SAME 0x10000u

/* The bits of setattr.valid, which select the fields to set. Numbers as in FUSE. */
enum setattr_valid {
    SETATTR_MODE = 1,
    SETATTR_UID = 2,
    SETATTR_GID = 4,
    SETATTR_SIZE = 8,
    SETATTR_ATIME = 16,
    SETATTR_MTIME = 32,
    SETATTR_ATIME_NOW = 128, /* with SETATTR_ATIME: the master's time */
    SETATTR_MTIME_NOW = 256,
    SETATTR_FLAGS = 1 << 16, /* not in FUSE: sets INODE_IMMUTABLE and INODE_APPEND from setattr.flags */
    SETATTR_ALL = 16 + 32 + 8 + 4 + 2 + 1 + 128 + 256 + SETATTR_FLAGS,
};

/* attr.flags: a store may have more names in this directory. INODE_LISTING_PARTIAL, INODE_LISTING_UNKNOWN. */
#define ATTR_INCOMPLETE (32u | 64u)
/* attr.flags, beside enum inode_flag: the inode belongs to an attachment that takes no writes. */
#define ATTR_READ_ONLY 0x80000000u
/* attr.flags: Changes of names, and closing a written file, wait for the store (writeback_wait). So does fsync. */
#define ATTR_CLOSE_SAVES 0x40000000u
#define ATTR_FSYNC_SAVES 0x20000000u
/* attr.flags: A change of names is acknowledged only after the store has it. */
#define ATTR_STORE_FIRST 0x08000000u

/* The bits of attr.flags that only say where a file's content is stored and whether it is saved: INODE_HAS_EXTENTS,
 * INODE_HAS_INLINE, INODE_DIRTY, INODE_LOCAL_ATTRS, INODE_COUNTED. */
#define ATTR_OF_CONTENT (2u | 4u | 16u | 128u | 256u)
#define ATTR_WRITTEN    (2u | 4u | 16u) /* the inode has written blocks, inline content, or unsaved changes */

#define ACCESSED_MAX 128u /* the most inodes in one MSG accessed */

#define TRASH_PAGE        250u /* the most entries of the trash that one request handles */
#define TRASH_KEEP_MAX_MS (3650ull * 24 * 3600 * 1000)

/* The bits of readdir.flags. */
enum readdir_flag {
    READDIR_ATTR = 1, /* return the attributes of each entry */
    READDIR_TAGS = 2, /* with READDIR_ATTR: also return each entry's ETag */
};

/* The bits of compare.flags. */
enum compare_flag {
    COMPARE_TAKE = 1,  /* import the differences from the store */
    COMPARE_KNOWN = 2, /* compare only if the directory was listed before */
    /* Send no request to the store. The leader only drops its metadata of the directory's files that are not open. The
     * response counts them in `gone`, and its `listed` is 0. */
    COMPARE_FORGET = 4,
};

/* The values of store_change.what. */
enum store_change { STORE_ADDED = 1, STORE_CHANGED, STORE_GONE, STORE_UNSAVED, STORE_LEFT_OUT, STORE_CHANGES };
#define COMPARE_NAMED 2000u

#define FORGET_NAMES_MAX 500u /* the most names in one MSG forget, or in one page of forget_scan */

#define INLINE_MAX 4096 /* bytes of a written file that the inode's inline row holds */

/* The bits of layout.flags. */
enum layout_flag {
    LAYOUT_READ_ONLY = 1,  /* the attachment is read-only */
    LAYOUT_PREFETCH = 256, /* a reader may prefetch speculatively, with BLOCK_GUESS */
    LAYOUT_SHARED = 2,  /* another session may be writing too: sizes go to the master before a write is acknowledged */
    LAYOUT_COUNTED = 4, /* the master has counted the holes in the file's extents */
    /* The file is too large for the cache. Clients must not keep the descriptors of its cache files, because a worker
     * cannot free the space of a cache file that is open. */
    LAYOUT_SPILLS = 1024,
    LAYOUT_FINISHED = 2048, /* nobody has the written file open for writing, so hosts may copy it: written_copy.h */
    LAYOUT_GATHER = 4096,   /* without LAYOUT_PREFETCH: a reader may still gather a file that it is loading */
};

/* The bits of write_commit.valid. */
enum commit_valid { COMMIT_SIZE = 1, COMMIT_MTIME = 2, COMMIT_LENGTHS = 4, COMMIT_INLINE = 8, COMMIT_CLOSE = 16 };
/* write_commit.failure. FAILED: a write failed, and the writer has not repeated it. MENDED: the writer has repeated
 * it since the last FAILED. */
enum commit_failure { COMMIT_FAILED = 1, COMMIT_MENDED };
/* write_commit.finalize. FINALIZES: the handle has finished this version. LOST: its writes were lost with a mount's
 * daemon. */
enum commit_finalization { COMMIT_FINALIZES = 1, COMMIT_LOST };
#define COMMIT_LENGTHS_MAX 1024u /* blocks one write_commit may name */

/* The values of attachment.mode. */
enum attachment_mode {
    ATTACHMENT_CACHE = 1,   /* the store is authoritative */
    ATTACHMENT_FS = 2,      /* the cluster is authoritative; the store holds a copy */
    ATTACHMENT_SCRATCH = 3, /* there is no store */
};

/* attachment.ack_mode: when the changes in the attachment are acknowledged. */
enum attachment_ack {
    ATTACHMENT_ACK_CLUSTER = 0, /* the attachment follows master.ack_mode */
    ATTACHMENT_ACK_QUORUM = 1,
    ATTACHMENT_ACK_LOCAL = 2,
    ATTACHMENT_ACK_APPLIED = 3,
};

/* The bits of attachment.flags and attachment_remove.flags. */
enum attachment_flag {
    ATTACHMENT_WRITABLE = 1,        /* in mode cache: writes go through to the store */
    ATTACHMENT_CHECK = 2,           /* attachment_add: preflight only, change nothing */
    ATTACHMENT_FORCE = 4,           /* attachment_remove: even if some data is only in the cluster */
    ATTACHMENT_WRITEBACK = 8,       /* changes are written back to the store. Never set by version 0.1 */
    ATTACHMENT_TRASH_IN_CACHE = 16, /* only the master sets it: the trash keeps no file whose bytes are in the store */
};

/* The duty of a worker, in MSG worker_duty and in its row. A worker that drains serves its data, but gets no new
 * written blocks. */
enum worker_duty { WORKER_SERVING = 0, WORKER_DRAINING = 1, WORKER_REMOVED = 2 };
