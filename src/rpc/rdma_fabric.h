/* SPDX-License-Identifier: Apache-2.0 */
/* The libfabric endpoint of a loop, with its pinned buffers (slots) and transfers. A path is one connection's use of
 * its loop's endpoint. The endpoint opens with its first path, and closes with its last. Owner: the loop. */
#pragma once

#include "rpc/rdma.h"
#include "rpc/rpc_conn.h"

struct rdma_path;

struct rdma_slot {
    uint8_t *bytes;
    struct rec_rdma_window window; /* the client's memory. rdma_slot_take() fills in its own for a client */
};

struct rdma_path_options {
    struct loop *loop;
    const struct rpc_conn *conn;
    enum rdma_provider provider;
    struct rdma_budget *budget;
    bool exposes; /* the other end may read and write the path's slots */
    /* Runs once, later, unless the path is freed before. `failure` is NULL, or the reason. */
    void (*opened)(void *arg, const char *failure);
    void *arg;
};

/* Creates a path, and starts to open the loop's endpoint if necessary. Errors: -ENOMEM; -CV_FORKED. */
int rdma_path_new(const struct rdma_path_options *options, struct rdma_path **ret);
struct rdma_path *rdma_path_ref(struct rdma_path *p);
struct rdma_path *rdma_path_unref(struct rdma_path *p); /* p may be NULL */

struct text rdma_path_address(const struct rdma_path *p);
int rdma_path_connect(struct rdma_path *p, struct text address); /* call it once. Errors: -EINVAL, -ENOMEM */

/* Retires the path's endpoint. After a failed transfer, a provider may never reach that peer again. New paths then
 * get a new endpoint, and the others should move. */
void rdma_path_retire(struct rdma_path *p);
bool rdma_path_is_retired(const struct rdma_path *p);

/* Takes a pinned buffer from the pool. A slot holds a reference to its path. Errors: -CV_BUSY the budget is used up;
 * others: the device cannot pin the memory. */
int rdma_slot_take(struct rdma_path *p, uint32_t bytes, struct rdma_slot **ret);
void rdma_slot_give_back(struct rdma_slot *s); /* s may be NULL */
/* Gives up a slot into which the other end may still write. Its pages are dropped, and its addresses are not reused
 * while the endpoint is open. */
void rdma_slot_abandon(struct rdma_slot *s);
const char *rdma_slot_failure(int error);

/* Reads s->window, or writes it if it is for a response. done() runs once, later. After an error the slot is gone. */
void rdma_slot_transfer(struct rdma_slot *s, void (*done)(void *arg, int result), void *arg);

/* Records the reason that rdma_last_failure() returns. */
void rdma_note_failure(const struct rpc_conn *conn, const char *reason);
