/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts a client's offer of RDMA on the server's end of one connection, and transfers the data of its requests
 * (rdma.h). Owner: the loop. */
#pragma once

#include "rpc/rdma_fabric.h"

struct rdma_peer;

/* Returns the features for the HELLO on this connection. service may be NULL. */
uint64_t rdma_features(const struct rdma_service *service, const struct rpc_conn *conn);

/* Handles a client's rdma_offer, and replaces *peer. Errors: -CV_BAD_MESSAGE; -ENOMEM. */
int rdma_peer_take_offer(struct rdma_peer **peer, struct loop *loop, struct rpc_conn *conn,
                         struct rdma_service *service, const struct rpc_frame *f);
struct rdma_peer *rdma_peer_free(struct rdma_peer *p);

/* The RDMA transfer of one request. `window` describes the client's buffer. */
struct rdma_transfer {
    struct rec_rdma_window window;
    struct rdma_slot *slot;
    /* Reports the transfer's result, once and asynchronously. -EAGAIN: the client's buffer is untouched. */
    void (*done)(void *arg, int result);
    void *arg;
    struct buf response; /* the response's body, while the data is transferred */
    uint64_t index;

    /* The fields below are private. */
    struct loop *loop;
    struct rdma_path *path;
    struct io_op read;
    struct rpc_release *release;
};

/* Creates the transfer for a request frame that names a client's RDMA buffer. p may be NULL. Errors: -CV_BAD_MESSAGE;
 * -ENOMEM. */
int rdma_transfer_new(struct rdma_peer *p, const struct rpc_frame *f, struct rdma_transfer **ret);
struct rdma_transfer *rdma_transfer_free(struct rdma_transfer *t);

/* Takes a local buffer, t->slot, to transfer the first `bytes` of the client's buffer. Returns false if they must go by
 * TCP. */
bool rdma_transfer_reserve(struct rdma_transfer *t, uint32_t bytes);
void rdma_transfer_start(struct rdma_transfer *t);
/* Reads the response's data from a file into the RDMA buffer, and then starts the transfer. release runs when the file
 * has been read. */
void rdma_transfer_start_from(struct rdma_transfer *t, int fd, uint64_t offset, struct rpc_release *release);
