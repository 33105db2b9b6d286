/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What each client has of a server's loop, so that none takes all. A client is the holder of a key at one address, or a user of this
 * host. Daemons have no share: nothing here holds them back.
 *
 * Only counts are kept. The server stops reading a connection whose client is beyond its share, so nothing is refused and the
 * requests wait in the client's own memory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

#define SHARE_REQUESTS      2048        /* in work at once; the busy clients divide them */
#define SHARE_BUSY          64          /* requests in work from which a client is busy; no share is smaller */
#define SHARE_FLOOR         16          /* requests that a connection may have in work whatever its client has */
#define SHARE_BYTES         (64u << 20) /* of one client's requests in work */
#define SHARE_OVERHEAD      4096        /* bytes that a request counts beside its own: what the server keeps about it */
#define SHARE_UNSENT        (256u << 20) /* bytes of answers that wait for one client to read them */
#define SHARE_PER_ITERATION 512          /* requests of one client in one turn of the loop */
#define SHARE_BUCKETS       1024

struct rpc_share {
    struct rpc_share *next;
    uint64_t holder, bytes, unsent, iteration;
    struct list line; /* the server's: connections that wait for a turn */
    uint32_t host;    /* a checksum of the address */
    uint32_t references, connections, requests, in_iteration;
};

struct rpc_shares {
    struct rpc_share *buckets[SHARE_BUCKETS];
    uint32_t busy;
};

/* peer: as rpc_conn_peer(). NULL: no memory. */
struct rpc_share *rpc_share_get(struct rpc_shares *all, uint64_t holder, const char *peer);
/* NULL is fine. */
void rpc_share_put(struct rpc_shares *all, struct rpc_share *s);

void rpc_share_begin(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes);
void rpc_share_end(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes);

/* Whether a connection of s that has so many requests in work must wait. */
bool rpc_share_is_full(const struct rpc_shares *all, const struct rpc_share *s, uint32_t of_connection);
/* The same for a connection that has so many bytes to send. One whose responses are read goes on. */
bool rpc_share_is_congested(const struct rpc_share *s, uint64_t of_connection);
/* Count a frame in this turn; true: the others come first now. */
bool rpc_share_must_yield(struct rpc_share *s, uint64_t iteration);
