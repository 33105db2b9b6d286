/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches what a client may do at this worker. Daemons and the cluster key pass. For a client key, and for a plain user
 * of this host, the worker queries the leader for capabilities: the role, and the rights to each file, for some
 * seconds. They come from the leader directly, so the client has nothing to forge or to pass on.
 *
 *      request --> known, and still valid? -- yes --> served, or refused
 *                        | no                              ^
 *                        '--> MSG capability (background loop) --'
 *
 * All connections of a key share its role and its rights to ranges of inodes (spans), so their number does not matter
 * to the leader. A key for all files costs one request per period. Any other key costs one per span and period, and one
 * per connection for each file outside a span. While no leader responds, what is known stays valid: open files remain
 * readable. One cache for each connection. Owner: its network loop.
 */
#pragma once

#include "rpc/rpc_server.h"

struct worker_auth_cache; /* opaque */
struct worker_master;

struct worker_auth_cache_options {
    struct loop *loop, *background;
    struct worker_master *master; /* use it only on the background loop */
    void (*serve)(struct rpc_request *rpc, void *user);
    void *user;
    uint64_t bytes; /* the memory limit for one client's cached rights (worker.rights_bytes) */
};

/* For rpc_server_options.admit. It admits everybody, since the cache checks each request. */
int worker_auth_cache_admit(struct auth_principal *p, void *user);

/* At HELLO. *ret is NULL when this peer needs no checks. Errors: -ENOMEM. */
int worker_auth_cache_new(const struct worker_auth_cache_options *o, struct rpc_peer *peer,
                          const struct msg_hello *hello, struct worker_auth_cache **ret);
/* Call it when the connection is gone. The cache frees itself when its requests to the leader have ended. NULL is
 * fine. */
void worker_auth_cache_end(struct worker_auth_cache *g);

/* Calls serve(), now or later, or responds with a refusal. */
void worker_auth_cache_request(struct worker_auth_cache *g, struct rpc_request *rpc);

/* Returns whether the client may read every file. True for NULL. */
bool worker_auth_cache_allows_all(const struct worker_auth_cache *g);
/* Returns the subtree of the client's key, or 0. */
uint64_t worker_auth_cache_subtree(const struct worker_auth_cache *g);
