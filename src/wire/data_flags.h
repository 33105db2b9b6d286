/* SPDX-License-Identifier: Apache-2.0 */
/* The flags and limits of the requests that read and write blocks on workers (messages_data.def). Values are retired,
 * never reused. */
#pragma once

/* A later incarnation of the cluster may begin from a state that lacks the last ids, versions and epochs that the
 * earlier one issued. It must not issue them again, so incarnation n begins above (n - 1) times this. */
#define INCARNATION_STEP (1ull << 36)

/* The flags of the requests block_read, block_open and block_fill. */
enum block_request_flag {
    BLOCK_PIN = 1,     /* fill: keep the block until it is unpinned or removed */
    BLOCK_AHEAD = 2,   /* read-ahead: fetched after the blocks that somebody waits for */
    BLOCK_NO_FILL = 4, /* read: -ENODATA instead of fetching */
    BLOCK_VERIFY = 8,  /* read: an earlier response failed its checksums, so the worker verifies the chunks first */
    BLOCK_LOAD = 64,   /* fill: the request is from cv load, not from a reader */
    /* Open: before each read, the client checks that the chunks in the response's `watch` are still in the
     * page cache. */
    BLOCK_WATCHES = 128,
    BLOCK_GENERATIONS_WANTED = 256, /* open: also send the descriptor of the worker's table of generations */
    /* In block_fill, with BLOCK_AHEAD: a speculative prefetch. It fails with -CV_NO_SPACE if the file would displace
     * data in use. */
    BLOCK_GUESS = 1 << 11,
    /* read, fill: a small random read. If the store is distant, the worker returns the requested bytes before it has
     * fetched their whole chunk. A fill then returns -EAGAIN, and the client sends block_read instead. */
    BLOCK_RANDOM = 1 << 9,
    BLOCK_HOST_COPY = 1 << 12, /* read, fill: fetch a copy from the block's owner. -CV_NO_SPACE if it cannot be kept */
    /* 1 << 13 is retired. */
    BLOCK_FOLLOWS_MOVES = 1 << 14, /* open: the client checks the table of generations before each read */
    BLOCK_OPEN_AGAIN = 1 << 15,    /* open: the client has the block open, so this is no new use of it */
    /* In block_read and block_fill: during a long fetch from the store, the worker may respond -CV_STORE_WORKS to show
     * that the fetch makes progress. The client then retries. */
    BLOCK_PATIENT = 1 << 24,
    /* In block_read: nobody writes the file, and the reader retries with BLOCK_VERIFY after a wrong checksum. So the
     * worker may compute the checksum first, and send the bytes from its file later. Workers of 0.7 ignore it. */
    BLOCK_FINISHED = 1 << 28,
    /* In block_fill, with BLOCK_GUESS: a mount's page cache has this block now. The worker fetches nothing, and drops
     * its own pages of it. Workers of 0.7 ignore it. */
    BLOCK_DELIVERED = 1 << 29,
};

/* From this bit on, block_fill.flags has the set of tiers (attachment/tier.h) that should hold the block. */
#define BLOCK_TIERS_SHIFT 16

/* The number of counters in the table that a worker shares with local clients. A counter changes when a block_open
 * response becomes invalid. Each has 32 bits in the host's order, and is never 0. */
#define BLOCK_GENERATIONS       16384u
#define BLOCK_GENERATIONS_BYTES (BLOCK_GENERATIONS * sizeof(uint32_t))

/* The values of block_space.how. */
enum block_space { BLOCK_ALLOCATE = 1, BLOCK_PUNCH = 2, BLOCK_ZERO = 3 };

/* The bits of block_release.flags. */
enum block_release_flag {
    /* Also release every file that the message's list `held` lacks, since responses to the client were lost. */
    BLOCK_RELEASE_OTHERS = 1,
};

/* The flags of responses. */
enum block_response_flag {
    BLOCK_CRC_UNITS = 1, /* read: the response has a CRC for each 64 KiB unit, instead of one for all data */
    BLOCK_SEGMENT = 2,   /* open: many blocks share the file */
    BLOCK_WHOLE = 4,     /* open: every byte of the block is readable */
    /* In the response to block_read: the worker sends no data, because many hosts read this block. The client asks the
     * worker on its own host (`home`) to fetch a copy, with BLOCK_HOST_COPY. */
    BLOCK_CROWDED = 8,
    /* Read: the worker did not wait for a store or another worker, so the latency measures this worker alone. */
    BLOCK_AT_HAND = 16,
};

/* The values that say whether the worker on a client's host keeps its own copy of a block from another host: never,
 * only if many hosts read the block (BLOCK_CROWDED), or at once. */
enum block_keep { KEEP_NOT = 0, KEEP_IF_CROWDED = 1, KEEP_NOW = 2 };

/* The values of block_keep.again. The client has read as much as the block has before; or it loads the whole file in
 * jumps, as loaders of models do. */
enum block_again { AGAIN_READ = 1, AGAIN_LOADS = 2 };

/* Before a worker fetches a clean block from the store, it queries this many peers, in the block's placement order. */
#define BLOCK_PEERS_QUERIED 3u

#define TWINS_MAX 4u /* the most files with the same content that an origin_response names */

/* The leader's responses to a worker that asks whether its blocks are still needed (blocks_check). GIVEN_UP: the block
 * was written under a grant of an earlier incarnation, and cv-journal force-new-cluster or a restore has discarded that
 * grant. The worker keeps the block, but reports it as damaged. SAVED: the file was uploaded since, so the block may be
 * evicted. */
enum block_verdict { BLOCK_KEEP = 0, BLOCK_DROP = 1, BLOCK_GIVEN_UP = 2, BLOCK_SAVED = 3 };

/* The flags of presence and block_state. OPEN: some chunks have no checksums yet, and get them when writing pauses.
 * DAMAGED: written data no longer matches its checksums. */
enum block_state_flag {
    BLOCK_DIRTY = 1,
    BLOCK_PACKED = 2,
    BLOCK_PINNED = 4,
    BLOCK_LOST = 8,
    BLOCK_OPEN = 16,
    BLOCK_DAMAGED = 32,
};

/* A flag of block_fill, sent when a file is opened: only check that the store still has the file's object. The response
 * -EINPROGRESS means that a distant store has begun to send the object. */
#define BLOCK_CHECK_ONLY (1u << 25)
