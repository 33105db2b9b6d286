/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up RDMA on the client's end of one connection, and provides the buffers for its calls (rdma.h). The client
 * offers its RDMA address to the server with the first large call. Owner: the loop. */
#pragma once

#include "rpc/rdma_fabric.h"

/* The client's RDMA state for one connection. A zeroed struct has no connection. */
struct rdma_caller {
    enum { RDMA_UNUSED, RDMA_RESTING, RDMA_JOINING, RDMA_JOINED } state;
    char reason[RDMA_REASON_MAX]; /* why the data goes by TCP, although the server has RDMA */

    /* The fields below are private. */
    struct rpc_conn *conn;
    struct rdma_path_options options;
    struct rdma_path *path;
    struct rdma_slot *trial;
    uint64_t token, rest_until_ns;
    uint32_t failures;
};

/* Initializes the state for a new connection. `features` comes from the server's HELLO. */
void rdma_caller_init(struct rdma_caller *c, struct loop *loop, struct rpc_conn *conn, struct rdma_budget *budget,
                      uint64_t features);
void rdma_caller_fini(struct rdma_caller *c);

/* Starts to set up RDMA, unless a recent failure forbids it. Returns whether RDMA is ready. */
bool rdma_caller_join(struct rdma_caller *c);
/* Returns a registered buffer for a call with so much data, or NULL if the data must go by TCP. */
struct rdma_slot *rdma_caller_slot(struct rdma_caller *c, uint32_t bytes);
void rdma_caller_take_verdict(struct rdma_caller *c, const struct rpc_frame *f);
/* Reports that the server's RDMA transfer to or from this buffer has failed. */
void rdma_caller_fail(struct rdma_caller *c, struct rdma_slot *slot, int error);
