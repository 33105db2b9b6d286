/* SPDX-License-Identifier: Apache-2.0 */
/* Sends requests to masters and workers without opening a session, so that masters respond even if there is no leader.
 * Any number of requests can be in flight. Connections are made on first use, and kept. */
#pragma once

#include <semaphore.h>

#include "rpc/rpc_client.h"

struct query_client; /* opaque; for use by one thread */

/* Creates a client with its event loop. Errors: those of loop_new(). */
int query_client_new(struct query_client **ret);
void query_client_free(struct query_client *a); /* no request may be in flight; accepts NULL */

struct question {
    const char *address; /* the master's address; borrowed until the request ends, like `message` */
    uint16_t type;
    const struct wire_desc *desc;
    const void *message;
    uint64_t deadline_ns;

    /* These fields are valid when the request has ended. */
    int result;       /* 0 or an error, as for rpc_call.done */
    bool absent;      /* no process listens at the address */
    char reason[256]; /* why the master cannot be reached, or "" */
    struct buf body;  /* the body of the response; the caller frees it */

    /* The fields below are private. */
    struct query_client *query_client;
    struct query_client_line *line;
    struct rpc_call call;
    sem_t over;
    bool ended;
};

void question_start(struct query_client *a, struct question *q);
bool question_ended(struct question *q); /* does not wait */
void question_wait(struct question *q);
void question_cancel(struct question *q); /* the request ends soon, with -CV_CANCELLED unless it completed first */

/* Tests whether large transfers between this host and a worker would use RDMA. */
struct rdma_trial {
    char address[256];
    int result; /* the result of rpc_client_try_rdma(); -EINPROGRESS: the worker did not respond in time */
    char reason[RDMA_REASON_MAX];
};
void query_client_try_rdma(struct rdma_trial *trials, unsigned count, uint64_t deadline_ns);
