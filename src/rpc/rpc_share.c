/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts each client's use of a server (rpc_share.h). On each network thread, a client may have half of
 * connections_max, but at least 64. A sixteenth is reserved for daemons. When all are in use, a server closes the
 * oldest that has not authenticated. A request that waits for a store or for another client does not count.
 */
#include "rpc/rpc_share.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"

static struct rpc_share **place_of(struct rpc_shares *all, uint64_t holder, uint32_t host)
{
    struct rpc_share **at = &all->buckets[(host ^ holder) % SHARE_BUCKETS];
    while (*at && ((*at)->holder != holder || (*at)->host != host))
        at = &(*at)->next;
    return at;
}

struct rpc_share *rpc_share_get(struct rpc_shares *all, uint64_t holder, const char *peer)
{
    const char *port = strrchr(peer, ':'); /* for a unix socket, the pid takes the place of the port */
    uint32_t host = crc32c(0, peer, port ? (size_t)(port - peer) : 0);
    struct rpc_share **at = place_of(all, holder, host);
    if (!*at && (*at = malloc(sizeof(**at)))) {
        **at = (struct rpc_share){.holder = holder, .host = host};
        list_init(&(*at)->line);
    }
    if (*at)
        (*at)->references++;
    return *at;
}

void rpc_share_put(struct rpc_shares *all, struct rpc_share *s)
{
    if (!s || --s->references)
        return;
    *place_of(all, s->holder, s->host) = s->next;
    free(s);
}

void rpc_share_begin(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes)
{
    s->bytes += bytes;
    all->busy += ++s->requests == SHARE_BUSY;
}

void rpc_share_end(struct rpc_shares *all, struct rpc_share *s, uint32_t bytes)
{
    s->bytes -= bytes;
    all->busy -= s->requests-- == SHARE_BUSY;
}

bool rpc_share_is_full(const struct rpc_shares *all, const struct rpc_share *s, uint32_t of_connection)
{
    if (of_connection && s->bytes >= SHARE_BYTES)
        return true;
    return of_connection >= SHARE_FLOOR && s->requests >= SHARE_BUSY && s->requests >= SHARE_REQUESTS / all->busy;
}

bool rpc_share_is_congested(const struct rpc_share *s, uint64_t of_connection)
{
    return s->unsent >= SHARE_UNSENT && of_connection >= SHARE_UNSENT / 4096;
}

bool rpc_share_must_yield(struct rpc_share *s, uint64_t iteration)
{
    s->in_iteration = s->iteration == iteration ? s->in_iteration + 1 : 1;
    s->iteration = iteration;
    return s->in_iteration >= SHARE_PER_ITERATION;
}
