/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shares the table of leases (meta/table/meta_leases.h) between the master's threads. The applier queues notices, and
 * the network loop with the holder's connection sends them. An acknowledgement wakes the loops whose responses wait.
 * One mutex guards all of this. It is taken after the namespace's lock, never before.
 */
#pragma once

#include <pthread.h>

#include "meta/meta.h"
#include "rpc/rpc_server.h"

struct master_leases {
    pthread_mutex_t lock;
    struct leases table;
    struct list waiting; /* the network loops (struct lease_post) whose responses wait for lease holders */
};

/* The lease state of one network loop. */
struct lease_post {
    struct master_leases *leases;
    struct loop *loop;
    struct loop_job wake; /* the loop's job, which calls lease_post_woken() and then checks the waiting responses */
    /* The connections (struct lease_line) with notices to send; the lock guards this and the next two fields. */
    struct list due;
    struct list of_waiting;
    bool woken;
};

/* The lease state of one connection. It is all zero until its session renews. */
struct lease_line {
    struct lease_post *post;
    struct rpc_peer *peer;
    uint64_t session;
    struct list of_due;
};

/* Initializes the shared table of leases. Errors: -ENOMEM. */
int master_leases_init(struct master_leases *l, struct meta *m, uint32_t lease_ms);
void master_leases_fini(struct master_leases *l);

/* The applier calls master_leases_lead() under the write lock when it begins to lead, and master_leases_end() when a
 * session's end has committed. */
void master_leases_lead(struct master_leases *l, const struct meta *m);
void master_leases_end(struct master_leases *l, uint64_t session);

/* All functions below run on the network loop that owns the struct lease_post. */
void lease_post_init(struct lease_post *p, struct master_leases *l, struct loop *loop,
                     void (*wake)(struct loop_job *job));
void lease_post_woken(struct lease_post *p);
/* Sends the queued notices. Call it before the response to a change or a renewal, which must not overtake them. */
void lease_post_send(struct lease_post *p);
/* Returns whether the lease holders have acknowledged the change, so that its response may leave. If not, the next
 * acknowledgement wakes the loop, unless it calls lease_post_rest() first. */
bool lease_post_settled(struct lease_post *p, struct lease_barrier *barrier, uint64_t now_ns);
void lease_post_rest(struct lease_post *p);

/* Renews the leases of the connection's session. Returns the number that identifies its stream of notices. */
uint64_t lease_line_renew(struct lease_line *line, struct lease_post *p, struct rpc_peer *peer,
                          const struct msg_session_renew *m);
void lease_line_acknowledge(struct lease_line *line, const struct msg_notices_seen *m);
void lease_line_lost(struct lease_line *line);
