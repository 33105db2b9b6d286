/* SPDX-License-Identifier: Apache-2.0 */
/* Sends requests to another worker over one connection, which runs on the background loop or on a loop for downloads.
 * The connection is dropped when the peer is silent. Call the functions on the background loop. */
#pragma once

#include "rpc/rpc_client.h"
#include "worker/core/worker_core.h"

struct peer_link;

/* One request to another worker. Zero it before its first use. */
struct peer_call {
    /* Called with the response, or an error. The arguments are those of rpc_call.done. */
    void (*done)(struct peer_call *call, int result, const struct rpc_frame *f);
    /* Set it if the response carries data. It handles the response on the connection's loop. done() then gets its
     * result, and no frame. The request's message must stay valid until then. */
    int (*receive)(struct peer_call *call, const struct rpc_frame *f);
    bool prompt; /* the peer needs no fetch to respond, so a missed deadline counts as its failure */

    /* Private to fill_peers.c. */
    void (*ended)(struct peer_call *call, int result, const struct rpc_frame *f);
    struct fill_peer *peer;
    const void *message;
    uint16_t type;
    uint32_t loop_index;
    uint64_t sent_ns, deadline_ns;

    /* Private to peer_link.c. */
    struct rpc_call rpc;
    struct peer_link *link;
    struct loop_job job;
    int result;
};

/* Returns NULL if there is no memory. */
struct peer_link *peer_link_new(const struct worker_core *core, struct loop *loop, uint64_t worker,
                                const char *address);
/* End the link's calls. Then the link is freed, and closed() runs. */
void peer_link_close(struct peer_link *l, void (*closed)(void *arg), void *arg);

/* Send the request. call->ended() runs later, never inside this call. */
void peer_link_call(struct peer_link *l, struct peer_call *call);
