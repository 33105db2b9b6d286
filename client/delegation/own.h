/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Own directories: the mount answers in the leader's place, and logs what it has answered (docs/reference/semantics.md). It takes the
 * leader's own messages and gives the leader's responses, so the rest of the library works as everywhere else.
 *
 *      request -> delegation_handle_request() -- answered --> log -> delegation_next_message() -> leader -> delegation_on_response()
 *                     +------- pass ------> the leader, once it has the log up to `after`
 *
 * It answers only plain cases. For anything else it gives the directory back and lets the request pass. A pure state machine: no I/O,
 * no clock, no lock. client/api/client_own.c gives it those.
 */
#pragma once

#include "client/cache/client_view.h"
#include "client/session/own_log.h"

struct own;

/* uid, gid: of this process. view: forgets what is given back; may be NULL. NULL: no memory. */
struct own *own_new(struct own_log *log, struct client_view *view, uint32_t uid, uint32_t gid);
struct own *own_free(struct own *o);

/* Forget everything and serve this session; 0: none. Returns the number of changes that were still in the log. */
uint64_t own_reset(struct own *o, uint64_t session);

/* Instead: the log is a predecessor's. Somebody else tells it. Its directories are given back by own_called() and own_tick(). */
void own_inherit_log(struct own *o);

/* The leader has made this directory for us. The first change in it claims it. */
void own_made(struct own *o, uint64_t directory);

enum own_verdict {
    DELEGATION_SERVED,
    OWN_PASS,
    OWN_WAIT, /* ask again after the next delegation_on_response() */
};

struct own_request {
    uint16_t type;
    struct text body;
    uint64_t now_ns, wall_ns;
    int result;            /* DELEGATION_SERVED, like the next */
    struct buf *response;  /* the caller's; gets the response's body */
    uint64_t after;        /* OWN_PASS */
    struct own_note *note; /* gets the change that is logged; may be NULL */
};
enum own_verdict delegation_handle_request(struct own *o, struct own_request *q);

/* A short way for LOOKUP and GETATTR, like client_view_serve(). OWN_WAIT: it is ours, but has to be submitted. */
enum own_verdict delegation_lookup(struct own *o, struct curvine_request *q, uint64_t now_ns);
/* The leader's attributes of an own directory may be old: replace them. */
void own_patch(struct own *o, struct curvine_attr *attr);

/* NOTICE_GIVE_BACK. */
void own_called(struct own *o, uint64_t root);
/* Give back what is idle. Returns whether the terms are to be renewed. */
bool own_tick(struct own *o, uint64_t now_ns);

struct own_state {
    uint64_t logged, committed; /* numbers of changes */
    uint64_t directories;       /* claimed, or being claimed */
    uint64_t inherited;         /* of those, by a predecessor */
};
struct own_state own_state(const struct own *o);

/* The next message, valid until the next call. One is under way at a time, and may be sent any number of times. Errors: -ENOMEM. */
int delegation_next_message(struct own *o, uint64_t now_ns, struct msg_changes *ret);
/* Its response, unless that says `ended`. NULL: the leader takes no such message. */
void delegation_on_response(struct own *o, const struct msg_changes_response *a, uint64_t now_ns);
