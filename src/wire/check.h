/* SPDX-License-Identifier: Apache-2.0 */
/* The constants of the diagnostic requests that cv fsck, cv doctor and cv why send (messages_check.def). Values are
 * retired, never reused: new ones go to the end. */
#pragma once

/* Clocks that differ by more raise the health code CLOCK_SKEW. */
#define CLOCK_SKEW_MAX_MS 2000

/* The values of fsck_scan.range. */
enum fsck_range {
    FSCK_ONE = 1,   /* one inode */
    FSCK_DIRECTORY, /* the names in one directory, with their inodes */
    FSCK_NAMES,     /* the names of all directories, with only the numbers and types of their inodes */
    FSCK_INODES,    /* all inodes that have reached the database */
    /* The ranges from here on return only the damaged rows of their tables. */
    FSCK_EXTENTS,
    FSCK_XATTRS,
    FSCK_INLINE,
    FSCK_ORPHANS,
    /* The ranges from here on also return only damaged rows, with the row's key as its name. */
    FSCK_TRASH,
    FSCK_WRITEBACK,
    FSCK_COUNTER_ROWS,
    FSCK_JOBS,
    FSCK_RANGES
};

/* The bits of fsck_inode.flags. */
enum fsck_inode_flag {
    FSCK_WRITTEN = 1,  /* the inode has extents */
    FSCK_FETCHED = 2,  /* the store has content of the inode */
    FSCK_DELETED = 4,  /* the inode has no name, and should have none */
    FSCK_IN_STORE = 8, /* the inode is below an attachment that has an under file system */
    FSCK_SAVED = 16,   /* the inode has extents, but the under file system has all of its content too */
};

/* The kinds of damage. cli/fsck/fsck.def says what each means, and how it is repaired. */
enum fsck_damage {
    DAMAGE_NONE,
    DAMAGE_MEMORY_DIFFERS,
    DAMAGE_INODE_UNREADABLE,
    DAMAGE_DIRECTORY_MISSING,
    DAMAGE_NAME_DANGLING,
    DAMAGE_NAME_TYPE,
    DAMAGE_NAME_EXTRA,
    DAMAGE_ENTRY_COUNT,
    DAMAGE_LINK_COUNT,
    DAMAGE_PARENT_WRONG,
    DAMAGE_INODE_NAMELESS,
    DAMAGE_ORPHAN_FORGOTTEN,
    DAMAGE_ROWS_STRAY,
    DAMAGE_BLOCKS_STRAY,
    DAMAGE_OBJECT_CHANGED,
    DAMAGE_CACHE_DIFFERS,
    DAMAGE_CACHE_CORRUPT,
    DAMAGE_DATA_CORRUPT,
    DAMAGE_DATA_MISSING,
    DAMAGE_TRASH_STRAY,
    DAMAGE_JOB_STRAY,
    DAMAGE_SYNC_STRAY,
    DAMAGE_SYNC_FORGOTTEN,
    DAMAGE_SYNC_COUNT,
    DAMAGE_REPLICA_DAMAGED,
    DAMAGE_REPLICA_STALE,
    DAMAGE_REPLICA_IN_MEMORY,
    DAMAGE_KINDS
};

/* block_inspect.flags. Without any, the worker only checks that it has the written data. */
enum inspect_flag {
    INSPECT_CHECKSUMS = 1, /* read the chunks, and verify their checksums */
    INSPECT_STORE = 2,     /* fetch the cached chunks again, and compare */
    INSPECT_REPAIR = 4,    /* drop bad cached chunks, refuse reads of bad written ones, and report a changed object */
};

/* Why a block was fetched: block_history_response.cause. */
enum fetch_cause { FETCH_READ = 1, FETCH_AHEAD, FETCH_LOAD, FETCH_PIN, FETCH_WRITE, FETCH_CAUSES };

/* The last stage that a network test to another daemon has passed: probe_result.reached. */
enum probe_step { PROBE_NOTHING, PROBE_RESOLVED, PROBE_CONNECTED, PROBE_GREETED, PROBE_ALL };
#define PROBE_TARGETS_MAX 32u
