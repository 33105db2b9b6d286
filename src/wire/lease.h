/* SPDX-License-Identifier: Apache-2.0 */
/* The constants of leases and notices, which the leader and its clients share (messages_lease.def,
 * docs/reference/semantics.md). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

/* A lease ends this long after the last response that granted it, or earlier if its session stops renewing. */
#define LEASE_TERM_MS 30000u

/* The values of session_renew.listens. */
enum listens {
    LISTENS_FILES = 1,  /* the client listens to changes of the files that it has open */
    LISTENS_LEASES = 2, /* the client also wants notices about everything that it has seen in responses */
};

/* The values of notice.kind. */
enum notice_kind {
    NOTICE_INODE = 1, /* attributes or layout of the inode changed; version: of its content now;
                           * name ".": it is a directory, and its mode, owner, group or ACL may have changed */
    NOTICE_NAME = 2,  /* this name in the directory `inode` was created, replaced or removed */
    /* Anything may have changed, and all leases have ended. If notice.version is 1, the leases of catalogs remain. */
    NOTICE_ALL = 3,
    /* Another writer of the inode waits for our write lease. If notice.version is 1, a copy waits for it instead. */
    NOTICE_WRITE_LEASE = 4,
    NOTICE_GIVE_BACK = 5,    /* a client waits for this delegation; inode 0: for all. The leader repeats the notice */
    NOTICE_CATALOG = 6,      /* like NOTICE_INODE, for an inode that catalogs may have */
    NOTICE_CATALOG_NAME = 7, /* like NOTICE_CATALOG, and the inode may have lost its name */
    /* The client must drop entries from its catalog. notice.inode is the first of 64 consecutive inodes, and
     * notice.version has a bit for each of them. */
    NOTICE_CATALOG_RECALL = 8,
    NOTICE_CATALOG_ATIMES = 9, /* name: pairs of an inode and its new access time */
};

/* The lease that comes with a response. */
struct lease_mark {
    uint64_t stamp; /* the response reflects all notices up to this sequence number; 0: it has no lease */
    bool of_store;  /* a store may change these names unnoticed, so they are valid only for the response's lease_ms */
};

#define LEASE_MARK_SIZE 9

static inline void lease_mark_encode(struct lease_mark mark, uint8_t out[LEASE_MARK_SIZE])
{
    put_le64(out, mark.stamp);
    out[8] = mark.of_store;
}

static inline struct lease_mark lease_mark_decode(const uint8_t *p, uint32_t n)
{
    return n < LEASE_MARK_SIZE ? (struct lease_mark){} : (struct lease_mark){get_le64(p), p[8]};
}
