/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the libfabric endpoint of an event loop, with its registered buffers (*slots*) and RDMA transfers. A *path*
 * is one connection's use of its loop's endpoint. The endpoint opens with its first path, and closes with its last.
 * Owner: the loop. */
#pragma once

#include "rpc/rdma.h"
#include "rpc/rpc_conn.h"

struct rdma_path;

struct rdma_slot {
    uint8_t *bytes;
    /* The address and key of the client's buffer. On a client, rdma_slot_take() fills it in. */
    struct rec_rdma_window window;
};

struct rdma_path_options {
    struct loop *loop;
    const struct rpc_conn *conn;
    enum rdma_provider provider;
    struct rdma_budget *budget;
    bool exposes; /* the other end may read and write the path's slots */
    /* Called once, never from inside rdma_path_new(), when the endpoint has opened or failed to. `failure` is NULL, or
     * the reason. Not called if the path is freed before. */
    void (*opened)(void *arg, const char *failure);
    void *arg;
};

/* Creates the RDMA state of one connection (a path), and starts to open the loop's libfabric endpoint if necessary.
 * Errors: -ENOMEM; -CV_FORKED. */
int rdma_path_new(const struct rdma_path_options *options, struct rdma_path **ret);
struct rdma_path *rdma_path_ref(struct rdma_path *p);
struct rdma_path *rdma_path_unref(struct rdma_path *p); /* p may be NULL */

struct text rdma_path_address(const struct rdma_path *p);
int rdma_path_connect(struct rdma_path *p, struct text address); /* call it once. Errors: -EINVAL, -ENOMEM */

/* Stops giving the path's endpoint to new paths, because after a failed transfer a provider may never reach that peer
 * again. New paths get a new endpoint. The owners of the other paths on the old one should replace them. */
void rdma_path_retire(struct rdma_path *p);
bool rdma_path_is_retired(const struct rdma_path *p);

/* Takes a registered buffer (slot) from the pool. A slot holds a reference to its path. Errors: -CV_BUSY the memory
 * budget is used up; others: the device cannot register the memory. */
int rdma_slot_take(struct rdma_path *p, uint32_t bytes, struct rdma_slot **ret);
void rdma_slot_give_back(struct rdma_slot *s); /* s may be NULL */
/* Gives up an RDMA buffer into which the other end may still write. Its pages are dropped, and its addresses are not
 * reused while the endpoint is open. */
void rdma_slot_abandon(struct rdma_slot *s);
const char *rdma_slot_failure(int error);

/* Starts an RDMA read of the client's buffer s->window into the slot, or an RDMA write if the window is for a response.
 * done() runs once, later. After an error the caller no longer owns the slot. */
void rdma_slot_transfer(struct rdma_slot *s, void (*done)(void *arg, int result), void *arg);

/* Records the reason that rdma_last_failure() returns. */
void rdma_note_failure(const struct rpc_conn *conn, const char *reason);
