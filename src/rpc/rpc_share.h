/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits each client to a fair share of a server's event loop. A client is the holder of a key at one address, or a
 * user of this host. Daemons are not limited.
 *
 * Only counts are kept. The server stops reading a connection whose client is beyond its share, so nothing is refused
 * and the requests wait in the client's own memory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

#define SHARE_REQUESTS 2048 /* requests in progress at once, which the busy clients divide among them */
/* A client counts as busy if it has at least this many requests in progress. Every client is allowed at least this
 * many. */
#define SHARE_BUSY          64
#define SHARE_FLOOR         16           /* SHARE_REQUESTS pauses no connection with fewer requests in progress */
#define SHARE_BYTES         (64u << 20)  /* the most bytes of one client's requests in progress */
#define SHARE_OVERHEAD      4096         /* bytes that each request adds for the server's state */
#define SHARE_UNSENT        (256u << 20) /* the most bytes of responses that one client may leave unread */
#define SHARE_PER_ITERATION 512          /* requests of one client in one iteration of the loop */
#define SHARE_BUCKETS       1024

struct rpc_share {
    struct rpc_share *next;
    uint64_t holder, bytes, unsent, iteration;
    struct list line; /* the client's connections that wait for a later iteration; the server manages this queue */
    uint32_t host;    /* a checksum of the address */
    uint32_t references, connections, requests, in_iteration;
};

struct rpc_shares {
    struct rpc_share *buckets[SHARE_BUCKETS];
    uint32_t busy;
};

/* Finds or creates the counters of a client. `peer` is the text of rpc_conn_peer(). Returns NULL if memory runs out. */
struct rpc_share *rpc_share_get(struct rpc_shares *all, uint64_t holder, const char *peer);
/* Releases a reference to a client's counters. s may be NULL. */
void rpc_share_put(struct rpc_shares *all, struct rpc_share *s);

void rpc_share_begin(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes);
void rpc_share_end(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes);

/* Returns whether a connection of client s must pause, given its own number of requests in progress. */
bool rpc_share_is_full(const struct rpc_shares *all, const struct rpc_share *s, uint32_t of_connection);
/* Returns whether a connection of client s must pause because the client leaves too many responses unread.
 * of_connection: its own unsent bytes. A connection whose responses are being read continues. */
bool rpc_share_is_congested(const struct rpc_share *s, uint64_t of_connection);
/* Counts a frame of the client in this loop iteration. Returns true if the client has used up its quota for the
 * iteration. */
bool rpc_share_must_yield(struct rpc_share *s, uint64_t iteration);
