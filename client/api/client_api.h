/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the internals of libcurvine's top layer, which opens a handle and implements the calls of curvine.h. Each
 * file calls only those below it:
 *
 *      client.c            the handle: the master that leads, the session
 *      client_features.c   what options turn on                client_find.c    the addresses of the masters
 *      client_tree.c       whole trees                         client_hosts.c   the hosts of a range
 *      client_file_wait.c  calls on open files that wait       client_pread.c   reads of cached data
 *      client_path.c       calls by path that wait             client_query_worker.c
 *      client_wait.c       curvine_run()
 *      client_request.c    curvine_submit()                    client_queue.c   completion queues
 *      client_by_path.c    requests by path: client_steps.h    client_walk.c    ".", ".." and symlinks
 *      client_mount_path.c paths below a mount
 *      client_ticket_fill.c fills the tickets of many files
 *      client_ticket.c     opens without the master            client_small.c   small files in memory
 *      client_delegation.c delegated directories: delegation/delegation.h
 *      client_submit.c     requests by inode
 *      client_replace.c    the sync before a rename replaces a file
 *      client_resume.c     continuing a session                client_repeat.c  changes of the predecessor
 *      client_replay.c     provisional changes for a new leader
 *      client_notices.c    what other sessions change          client_learn.c   caching responses
 *      client_local_open.c lookups and opens from the catalog
 */
#pragma once

#include "client/content/client_content.h"

/* Finds the masters' addresses, comma-separated, and the keys: auth_process_ring(), or a new ring. Errors: as
 * curvine_open(). */
int client_find(const struct curvine_options *options, struct buf *ret_masters, struct auth_ring **ret_ring);

/* client_features.c. Call init before the loop runs, start once the session is open, stop before the session is closed,
 * and fini after the loop has ended. */
int client_features_init(struct curvine *cv);
int client_features_start(struct curvine *cv);
void client_features_stop(struct curvine *cv);
void client_features_fini(struct curvine *cv);

/* client_resume.c. Call client_resume_init() before the loop runs, and the other functions on the loop. */
void client_resume_init(struct curvine *cv);
void client_resume_continue(struct curvine *cv); /* call when a leader was found */
void client_resume_note_session(struct curvine *cv);

/* Handles a request that the mount's previous daemon had completed, and that the kernel repeats. call->record has the
 * saved result, so the call is changed to fetch only the attributes that the record lacks. Any thread. */
void client_repeat(struct client_call *call);

/* How client_replace.c runs its own requests: with client_submit() and client_cancel_here(). */
struct client_submitter {
    void (*submit)(struct curvine *cv, struct curvine_request *q, uint32_t head_flags);
    int (*cancel)(void *request);
};

/* client_replace.c, on the loop. Syncs the file of a RENAME that has got RENAME_SYNC_FIRST, and then sends that again.
 * Returns CLIENT_CALL_HELD. Errors: -ENOMEM, -CV_CANCELLED. */
int client_replace_begin(struct client_call *call, struct client_submitter submitter);
void client_replace_cancel(struct client_replacement *p);

/* client_replay.c, on the loop. */
void client_replay(struct curvine *cv);        /* call when the leader may have changed */
void client_replay_forget(struct curvine *cv); /* call when the session has ended */

/* client_delegation.c */
void client_delegation_leave(struct curvine *cv); /* stops the delegations without waiting for their log */
void client_delegation_free(struct client_delegation *c);

/* client_notices.c, on the loop. */
void client_notices_init(struct curvine *cv);
void client_notices_receive(const struct rpc_frame *f, void *cv);
void client_notices_renewed(struct curvine *cv, uint64_t holder, uint64_t until_ns);
void client_notices_lost(struct curvine *cv); /* the connection or the session is gone */

/* client_learn.c, on the loop: caches the call's decoded response. Returns for how many ms the caller may use it. */
uint32_t client_learn(const struct client_call *call, int result);

/* Start or cancel any request (client_request.c). may_end: done() may run inside the call, or on any thread. Call
 * client_request_cancel() on the loop, and with the same lock as client_cancel_here(). */
void client_request_start(struct curvine *cv, struct curvine_request *q, bool may_end);
int client_request_cancel(void *request);

/* client_submit.c: starts a request by inode. head_flags: enum op_flag. */
void client_submit(struct curvine *cv, struct curvine_request *q, uint32_t head_flags);
void client_submit_for(struct curvine *cv, struct curvine_request *q, uint32_t head_flags, struct client_job job);
/* Serves an open that gives a light file, and requests on such a file. Try this function first if done() may run on any
 * thread. */
enum client_light_way client_submit_light(struct curvine *cv, struct curvine_request *q, uint32_t head_flags);
/* Cancels a request, on the loop. For a read of a light file, content->endings must be held for writing. */
int client_cancel_here(void *request);

/* Call these inside done() (client_queue.c). client_results_copy() copies the data that the results borrow.
 * client_queue_put() also does that, and queues the request. */
void client_results_copy(struct curvine_request *q);
void client_queue_put(struct curvine_request *q);
bool client_queue_is_inherited(const struct curvine_queue *queue);

/* client_queue.c. Some errors come with a text that names paths, as the request's data. client_explanation_keep()
 * copies that text to this thread, where client_explanation() finds it by its code; NULL: there is none. */
void client_explanation_keep(struct curvine_request *q);
const char *client_explanation(int code);

/* client_wait.c: curvine_run() in two steps, so that the caller can do something else in between. */
struct client_waiter {
    struct curvine *cv;
    sem_t ended;
};
void client_run_start(struct curvine *cv, struct curvine_request *q, struct client_waiter *w);
int client_run_wait(struct curvine_request *q, struct client_waiter *w);
