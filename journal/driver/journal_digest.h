/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes a digest of a range of this log, so that running journals can compare their logs over the network (cv raft
 * compare). The digest is the hash chain of journal_format.h, begun anew at the first entry of the range and computed
 * from what is read back from the disk. So two logs that differ before the range, or were compacted differently, still
 * agree on it. The first entry where logs differ is found by halving.
 *
 * On the way each entry is checked against its own checksum and the stored chain. So damage on one disk shows wherever
 * in the log it is; the check at a start reads only the end.
 */
#pragma once

#include "io/loop.h"
#include "journal/driver/journal_driver.h"

enum { DIGEST_ENTRIES_MAX = 1024 };

struct journal_digest {
    /* The range of log entries to hash. The digest covers at most DIGEST_ENTRIES_MAX entries, and only those committed
     * here. If `from` is 0, only the log's indexes are reported. */
    uint64_t from, to;
    uint64_t first, last, commit; /* the log's first entry, its last entry on disk, and the last known as committed */
    uint64_t covered;             /* the last entry that the digest covers; `from` - 1 if it covers none */
    uint64_t digest;
    uint64_t before;  /* the stored hash chain of entry from - 1 */
    uint64_t damaged; /* the first entry that differs from what was written; 0: none up to covered */
};

/* Read the range. first, last and commit must be set. May block; any thread. Errors: -ENOENT from is not in this log
 * (any more); -ENOMEM. */
int journal_digest_read(const struct journal_store *s, struct journal_digest *d);

/* Append the digest as JSON, with its node. */
int journal_digest_write(const struct journal_digest *d, uint64_t node, struct buf *out);

/* Computes a digest on a file thread. Set digest.from and digest.to. done() runs on the loop, never inside the call. */
struct journal_digest_job {
    struct journal_digest digest;
    void (*done)(struct journal_digest_job *job, int result);

    /* The following fields are private to the implementation. */
    struct io_op op;
    const struct journal_store *store;
};
void journal_digest_start(struct loop *loop, struct journal_driver *driver, struct journal_digest_job *job);
