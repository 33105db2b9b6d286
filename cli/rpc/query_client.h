/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Questions to masters that need no session, so they are answered when nobody leads: any number at the same time, over
 * connections that are made when they are first needed, and kept.
 */
#pragma once

#include <semaphore.h>

#include "rpc/rpc_client.h"

struct query_client; /* opaque; of one thread */

/* Errors: those of loop_new(). */
int query_client_new(struct query_client **ret);
void query_client_free(struct query_client *a); /* no question may be under way; NULL is fine */

struct question {
    const char *address; /* of the master; stays the caller's to the end, like message */
    uint16_t type;
    const struct wire_desc *desc;
    const void *message;
    uint64_t deadline_ns;

    /* When it has ended. */
    int result;       /* as rpc_call.done */
    bool absent;      /* nobody listens there */
    char reason[256]; /* why it cannot be reached, in words; or "" */
    struct buf body;  /* of the response; the caller's */

    /* Private. */
    struct query_client *query_client;
    struct query_client_line *line;
    struct rpc_call call;
    sem_t over;
    bool ended;
};

void question_start(struct query_client *a, struct question *q);
bool question_ended(struct question *q); /* does not wait */
void question_wait(struct question *q);
void question_cancel(struct question *q); /* it ends soon, with -CV_CANCELLED unless it was faster */

/* How would large transfers between this host and a worker travel? It tries RDMA, if the worker has it. */
struct rdma_trial {
    char address[256];
    int result; /* as rpc_client_try_rdma(); -EINPROGRESS: the worker did not answer in time */
    char reason[RDMA_REASON_MAX];
};
void query_client_try_rdma(struct rdma_trial *trials, unsigned count, uint64_t deadline_ns);
