/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Administration of the journal through its master (cv raft). Any master takes MSG raft_admin and hands it to the
 * apply thread, whose link carries it to the journal beside it. The response goes back the same way.
 *
 *      cv --raft_admin--> network loop --job--> apply thread --link_admin--> journal
 *         <--answer------              <--job--        <--answer-------
 *
 * Why this way: cv knows the addresses of masters (cluster.masters), and masters already tell administrators from
 * others. A journal listens only to its peers and, on a unix socket, to its master. Every master answers, leading or
 * not, also when there is no leader. Only the leader's journal makes changes; the others answer CV_NOT_LEADER, and cv
 * asks the next.
 *
 * "snapshot" is for the master itself: it writes and flushes what it has applied.
 */
#pragma once

#include "io/loop.h"
#include "base/text.h"
#include "wire/message.h"

struct master_net;
struct master_applier;
struct rpc_request;

/* A request for administration, on its network loop: answered from there, now or later. */
void master_admin_request(struct master_net *n, struct rpc_request *rpc);

/* One question on its way. */
struct master_admin {
    struct loop_job job; /* to the apply thread, and back */
    struct list link;    /* the apply thread's */
    struct master_net *net;
    struct loop *home;                  /* of net, where it is answered */
    void (*back)(struct loop_job *job); /* there */
    struct master_applier *applier;
    struct rpc_request *rpc;
    struct msg_raft_admin message; /* texts lie in the request */
    uint64_t received_ns;
    uint64_t context; /* of link_admin; 0: waits for a flush */
    uint64_t flushed_to;
    bool backup; /* and then a checkpoint, see master/apply/master_applier_backup.c */

    int result;      /* nobody could be asked */
    uint32_t error;  /* the journal's */
    struct buf text; /* its words */
};

/* On the apply thread: result, error and text are set; the question is gone afterwards. */
static inline void master_admin_done(struct master_admin *a)
{
    a->job.run = a->back;
    loop_post(a->home, &a->job);
}

/* Any thread: hand it to the apply thread (master/apply/master_applier_admin.c). */
void master_applier_admin(struct master_applier *s, struct master_admin *a);
