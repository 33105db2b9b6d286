/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves MSG locks_wait, the long poll that a session keeps at the leader while its requests wait for file locks. The
 * poll stays on its network loop until the applier wakes one of these requests, or for a short time. The response is
 * only a hint to request the lock again, so it needs no proof of leadership. A mount that holds locks also polls, to
 * learn when it must confirm them.
 */
#pragma once

#include <pthread.h>

#include "base/data/link_table.h"

struct master_net;
struct meta;
struct rpc_request;

/* The parked polls of all network loops. */
struct master_lock_waits {
    pthread_mutex_t lock;     /* guards parked; taken after the core's lock */
    struct link_table parked; /* the parked polls, by session */
};

/* Initialize before the applier starts, and finalize after it has stopped. Errors: -ENOMEM. */
int master_lock_waits_init(struct master_lock_waits *w, struct meta *m);
void master_lock_waits_fini(struct master_lock_waits *w);

/* Runs on the network loop, and responds now or later. */
void master_lock_waits_request(struct master_net *n, struct rpc_request *rpc);
