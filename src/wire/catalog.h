/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The catalog lets a client look up and open the unchanged objects of attachments without the leader
 * (docs/internals/client.md). The messages are in messages_lease.def.
 */
#pragma once

#include "base/bytes.h"

/* A page of the catalog covers an aligned range of this many inode ids. A listing gives its names consecutive ids. */
#define CATALOG_PAGE_INODES 1024u
#define CATALOG_RENEW_MAX   1024u /* directories or paths in one catalog_renew */

/* The bits of catalog_page.flags. */
enum catalog_page_flag {
    /* The client understands ATTR_UNCHECKED, so the page may include files that only a HEAD request has found. */
    CATALOG_UNCHECKED = 1,
    CATALOG_EXPLAIN = 2, /* return no page and no lease; only report why the catalog lacks this inode, if it does */
};

/* lookup.single, open.single: which files the client can open without a handle. */
enum catalog_single_use {
    SINGLE_NONE = 0,
    SINGLE_READ_ONLY = 1, /* files of read-only attachments */
    SINGLE_ANY = 2,       /* also files of writable attachments, whose next change then waits for a recall */
};

#define CATALOG_RECORD_MAX 1024u /* bytes of catalog_single.record */

#define ATTR_INLINE 4u /* a bit of ATTR_WRITTEN: the master has the content, even after its upload */

/* A page of the catalog carries the content of the small files that the master stores itself (inline). It does so for
 * the aligned range of this many inode ids around the requested one, and for further inodes if it fits. */
#define CATALOG_INLINE_INODES 128u
#define CATALOG_INLINE_BYTES  (512u << 10) /* the inline content of one page, which must fit into a message */

/* Why the catalog lacks a file: catalog_page_response.left_out. Values are retired, never reused. */
enum catalog_left_out {
    CATALOG_NOT_SAID = 0, /* no reason is given */
    CATALOG_HAS_IT = 1,
    CATALOG_NO_STORE = 2,
    CATALOG_UNSAVED = 3,
    CATALOG_IN_USE = 4,     /* the file is open for writing, or in a delegated directory */
    CATALOG_NOT_OBJECT = 5, /* the file's content is in written blocks, or in an object that grows */
    CATALOG_OTHER_NAME = 6,
    CATALOG_UNREADABLE = 7, /* the file's directory is unreadable */
    CATALOG_RECALLED = 8,
    CATALOG_NOT_LISTED = 9, /* the file qualifies, but its directory was not listed within max_staleness */
    CATALOG_LEFT_OUT_COUNT
};

#define CATALOG_ATIME_SIZE 16u /* bytes of one pair of inode and time in NOTICE_CATALOG_ATIMES */

/* Before a file changes, the leader makes clients drop (recalls) their catalog entries for a group of this many inodes.
 * So the removal of a tree does not wait for one recall per file. */
#define CATALOG_GROUP_INODES 64u

/* Returns the bit for this inode's group of CATALOG_GROUP_INODES ids in catalog_page_response.recalled. If the bit is
 * set, the leader could not lease an entry of that group, and the client must not use the group's entries in this
 * page. */
static inline uint32_t catalog_group_bit(uint64_t inode)
{
    return 1u << inode % CATALOG_PAGE_INODES / CATALOG_GROUP_INODES;
}

/* A client that has opened a file from its catalog registers the open with the leader after this time. */
#define CATALOG_REGISTER_MS 1000u
/* op_head.flags of an open that registers a file opened from the catalog. The client has the file open already, so the
 * file may have been unlinked since. */
#define OP_WAS_OPEN (1u << 13)

/* op_head.flags of a path lookup (walk) that makes or checks a ticket. It gets no ordinary lease. If the path is a
 * store's file, the response's field `target` holds a catalog_state. */
#define OP_FOR_TICKET (1u << 22)

/* The versions of a path's directory and attachment. A ticket stays valid for every client that gets the same values.
 * No value is ever reused, not even by another leader. */
struct catalog_state {
    uint64_t directory_state; /* changes whenever a file of the directory changes */
    /* The attachment's version. It also changes when the file's path does, and the leader then notifies the client. 0:
     * the session has no lease. */
    uint64_t attachment_state;
    uint64_t now_ns, until_ns; /* by the leader's clock: the time now, and until when the path is fresh */
    uint64_t directory;        /* the directory's inode */
    /* The client renews its lease in the last renew_ms before until_ns. Uses in that time count when the leader decides
     * whether to list the directory again. Not encoded. If 0, until_ns is earlier by that margin instead, so that the
     * client looks the path up again in time. */
    uint32_t renew_ms;
};

#define CATALOG_STATE_SIZE 40

static inline void catalog_state_encode(const struct catalog_state *s, uint8_t out[CATALOG_STATE_SIZE])
{
    put_le64(out, s->directory_state);
    put_le64(out + 8, s->attachment_state);
    put_le64(out + 16, s->now_ns);
    put_le64(out + 24, s->until_ns);
    put_le64(out + 32, s->directory);
}

static inline struct catalog_state catalog_state_decode(const char *p, uint32_t n)
{
    if (n < 32)
        return (struct catalog_state){};
    return (struct catalog_state){get_le64(p), get_le64(p + 8), get_le64(p + 16), get_le64(p + 24),
                                  n < CATALOG_STATE_SIZE ? 0 : get_le64(p + 32)};
}
