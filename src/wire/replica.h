/* SPDX-License-Identifier: Apache-2.0 */
/* The flags and states with which writers, workers and the leader keep the replicas of written blocks in sync and
 * repair them (messages_replica.def). Values are retired, never reused. */
#pragma once

#include <stdbool.h>

#define REPLICAS_MAX           3u /* the most replicas that a user may request */
#define REPLICA_BATCH_MAX      256u
#define REPLICAS_FOUND_MAX     512u
#define STALE_ROWS_PER_MESSAGE 1024u

/* The bits of write_grant.flags. */
enum grant_flag {
    GRANT_OVERWRITE = 2, /* the writer will overwrite bytes of first_block that it or others wrote before */
    GRANT_RENEW = 4, /* first_block gets a new epoch, so that workers refuse an earlier write that is still in flight */
    /* The writer will change bytes below the file's size, in any block that it was granted, until it gives up its write
     * lease. */
    GRANT_IN_PLACE = 16,
    /* Without these bits, a master of 0.7 grants one replica, and counts each write as an overwrite. */
    GRANT_ALWAYS = 1 | 8 | 64 | 128,
};

/* The bits of replica_stale.flags. */
enum stale_flag {
    /* For fsync: also mark the failed workers' replicas as stale in every block of the file whose replicas may differ
     * (unsettled blocks). The leader refuses the request if any block with data has no usable replica on another
     * worker. */
    STALE_UNSYNCED = 1,
    /* A failed worker has lost unsynced writes. The leader refuses the request if a block's version differs from the
     * one in the request. The other replicas may then be copies from that worker, and lack the same writes. */
    STALE_REBOOTED = 2,
    /* A reader reports the failure, and has not tried the other replicas: refuse unless one of them is up. */
    STALE_READ = 4,
};

enum replica_cause { REPLICA_INTERRUPTED = 1, REPLICA_DAMAGED = 2, REPLICA_MISSING = 3 };

/* Special checksums in block_sums: a chunk that only the under file system has, and a chunk that cannot be read.
 * Real hashes are above these. */
enum chunk_sum { SUM_BASE = 0, SUM_DAMAGED = 1 };

enum repair_state {
    REPAIR_DUE,
    REPAIR_WRITER,      /* the repair waits until the file is closed */
    REPAIR_WORKER,      /* the repair waits until a worker returns or is declared out */
    REPAIR_NO_SPACE,    /* no worker on another host takes data */
    REPAIR_UNREACHABLE, /* no replica responds */
};

enum repair_flag {
    REPAIR_SHORT = 1, /* the block has fewer replicas than it should */
    REPAIR_LONE = 2,  /* only one of the block's replicas responds */
    REPAIR_OPEN = 4,  /* the block's writers have to pause for the copy */
};

#define SCRUB_KEY   "scrub"   /* the key of the REPLICAS record that holds a scrub_order */
#define DEFAULT_KEY "default" /* the key of the REPLICAS record that says the cluster began with replicas */
