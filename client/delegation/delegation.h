/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a mount acknowledge the changes in a delegated directory tree by itself. The mount responds in the leader's
 * place, and logs the changes that it has acknowledged (docs/reference/semantics.md). It takes the leader's own
 * messages and gives the leader's responses, so the rest of the library works as everywhere else.
 *
 *      request -> delegation_handle_request() -- served --> log -> delegation_next_message() -> leader -> delegation_on_response()
 *                     +------- pass ------> the leader, once it has the log up to `after`
 *
 * It serves only plain cases. For anything else it gives the directory back and lets the request pass. A pure state
 * machine: no I/O, no clock, no lock. client/api/client_delegation.c gives it those.
 */
#pragma once

#include "client/cache/client_view.h"
#include "client/session/change_log.h"

struct delegations;

/* Creates the state of a handle's delegations. uid, gid: of this process. view: the name cache, from which
 * directories are dropped when they are given back; may be NULL. NULL: no memory. */
struct delegations *delegation_new(struct change_log *log, struct client_view *view, uint32_t uid, uint32_t gid);
struct delegations *delegation_free(struct delegations *o);

/* Forget everything and serve this session; 0: none. Returns the number of changes that were still in the log. */
uint64_t delegation_reset(struct delegations *o, uint64_t session);

/* Call instead of delegation_reset() if the log is a predecessor's, and client_resume.c sends it. Its directories are
 * given back by delegation_on_recall() and delegation_tick(). */
void delegation_inherit_log(struct delegations *o);

/* Notes that the leader has made this directory for us. The first change in it will request its delegation. */
void delegation_note_mkdir(struct delegations *o, uint64_t directory);

enum delegation_verdict {
    DELEGATION_SERVED,
    DELEGATION_PASS,
    DELEGATION_WAIT, /* retry after the next delegation_on_response() */
};

struct delegation_request {
    uint16_t type;
    struct text body;
    uint64_t now_ns, wall_ns;
    int result;                   /* the request's result; valid with DELEGATION_SERVED */
    struct buf *response;         /* the caller's buffer, which gets the response's body */
    uint64_t after;               /* with DELEGATION_PASS: the change that the leader must have first */
    struct change_log_note *note; /* gets the change that is logged; may be NULL */
};
enum delegation_verdict delegation_handle_request(struct delegations *o, struct delegation_request *q);

/* A fast path for LOOKUP and GETATTR, like client_view_serve(). DELEGATION_WAIT: the inode is delegated, but the
 * request has to be submitted. */
enum delegation_verdict delegation_lookup(struct delegations *o, struct curvine_request *q, uint64_t now_ns);
/* Overwrites the leader's attributes of a delegated directory with ours, since the leader's may be old. */
void delegation_patch(struct delegations *o, struct curvine_attr *attr);

/* Handles a NOTICE_GIVE_BACK: gives the directory tree back to the leader. */
void delegation_on_recall(struct delegations *o, uint64_t root);
/* Gives back idle directories. Returns whether it is time to renew the leader's terms: the lease, ids and workers
 * that we may use. */
bool delegation_tick(struct delegations *o, uint64_t now_ns);

struct delegation_state {
    uint64_t logged, committed; /* the numbers of the newest change in our log, and of the newest committed one */
    uint64_t directories;       /* directories that are delegated to us, or whose delegation is requested */
    uint64_t inherited;         /* directories that were delegated to the previous daemon */
};
struct delegation_state delegation_state(const struct delegations *o);

/* Composes the next message, valid until the next call. One is in flight at a time, and may be sent any number of
 * times. Errors: -ENOMEM. */
int delegation_next_message(struct delegations *o, uint64_t now_ns, struct msg_changes *ret);
/* Applies the response to the message of delegation_next_message(), unless it says `ended`. NULL: the leader accepts no
 * such message. */
void delegation_on_response(struct delegations *o, const struct msg_changes_response *a, uint64_t now_ns);
