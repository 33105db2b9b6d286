/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries the commands of cv raft through a master to its journal. Any master accepts MSG raft_admin and passes it to
 * the applier, which sends it over the link to the local journal. The response returns the same way.
 *
 *      cv --raft_admin--> network loop --job--> applier --link_admin--> journal
 *         <--response----              <--job--         <--response----
 *
 * This route is used because cv knows the masters' addresses (cluster.masters), and masters already authorize
 * administrators. A journal listens only to its peers and, on a unix socket, to its master. Every master responds, even
 * without a leader. Only the leader's journal makes changes. The others return CV_NOT_LEADER, and cv tries the next
 * master.
 *
 * The master handles "snapshot" itself: it writes and flushes all applied entries.
 */
#pragma once

#include "io/loop.h"
#include "base/text.h"
#include "wire/message.h"

struct master_net;
struct master_applier;
struct rpc_request;

/* Handles an administrative request on its network loop, which also sends the response. */
void master_admin_request(struct master_net *n, struct rpc_request *rpc);

/* An administrative request in progress. */
struct master_admin {
    struct loop_job job; /* carries the request to the applier, and back */
    struct list link;    /* link in the applier's list of requests */
    struct master_net *net;
    struct loop *home;                  /* the loop of net, which sends the response */
    void (*back)(struct loop_job *job); /* sends the response; runs on the network loop `home` */
    struct master_applier *applier;
    struct rpc_request *rpc;
    struct msg_raft_admin message; /* the decoded message; its strings point into the request */
    uint64_t received_ns;
    uint64_t context; /* the id of the link_admin message; 0: the request waits for a flush of the database */
    uint64_t flushed_to;
    bool backup; /* a checkpoint follows the flush: see master/apply/master_applier_backup.c */

    int result;      /* a local error, which ended the request before the journal could respond */
    uint32_t error;  /* the journal's error */
    struct buf text; /* the journal's message */
};

/* Returns the request to its loop. The applier calls this after setting result, error and text, and must not use `a`
 * afterwards. */
static inline void master_admin_done(struct master_admin *a)
{
    a->job.run = a->back;
    loop_post(a->home, &a->job);
}

/* Any thread. Passes the request to the applier (master/apply/master_applier_admin.c). */
void master_applier_admin(struct master_applier *s, struct master_admin *a);
