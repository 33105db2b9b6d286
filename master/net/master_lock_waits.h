/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MSG locks_wait: a session whose requests wait for file locks keeps one such question with the leader. The question stays on
 * its network loop until the apply thread wakes one of these requests, or for a moment. The response is a hint and needs no proof that
 * we lead: the client asks for the lock again. A mount that holds locks waits here too,
 * to hear when it is to confirm them.
 */
#pragma once

#include <pthread.h>

#include "base/link_table.h"

struct master_net;
struct meta;
struct rpc_request;

/* One for all network loops. */
struct master_lock_waits {
    pthread_mutex_t lock;     /* guards parked; taken after the core's lock */
    struct link_table parked; /* by session */
};

/* Before the apply thread starts; after it has stopped. Errors: -ENOMEM. */
int master_lock_waits_init(struct master_lock_waits *w, struct meta *m);
void master_lock_waits_fini(struct master_lock_waits *w);

/* On the loop. Answers now or later. */
void master_lock_waits_request(struct master_net *n, struct rpc_request *rpc);
