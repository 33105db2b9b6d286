/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The master's end of the link to its journal (wire/messages_link.def shows the protocol). It connects, attaches,
 * proposes batches, and passes the journal's messages to the owner in order. It reconnects forever. It keeps no state
 * of the namespace: when the connection breaks, lost() lets the owner undo the batches in flight.
 *
 *      DOWN --connect--> CONNECTING --attach--> ATTACHING --welcome--> UP --> CLOSING
 *        ^                    |                     |                           |
 *        '---- after a while --+---------------------+--- any error: lost() -----'
 *
 * Owner: the applier's loop. The heartbeat has a separate thread and connection.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "base/uuid.h"
#include "io/loop.h"
#include "meta/meta.h"
#include "wire/link.h"
#include "wire/message.h"

struct master_link;

/* The owner's callbacks, all on the loop. Strings point into the receive buffer, and are valid only during the call. */
struct master_link_events {
    void *arg;
    /* Fills in applied, flushed and can_lead for the message with which the master attaches to its journal. */
    void (*attaching)(void *arg, struct msg_link_attach *attach);
    /* Returns 0, or an error if this is the wrong journal. The link then goes down. */
    int (*attached)(void *arg, const struct msg_link_welcome *welcome);
    void (*role)(void *arg, const struct msg_link_role *role);
    void (*proposed)(void *arg, const struct msg_link_proposed *proposed);
    void (*rejected)(void *arg, const struct msg_link_rejected *rejected);
    void (*durable)(void *arg, uint64_t index, uint64_t term);
    void (*committed)(void *arg, uint64_t index, uint64_t term);
    /* Delivers a committed entry that this master did not propose. `more` means that others follow in this message. An
     * error takes the link down, since no later entry can be applied. */
    int (*entry)(void *arg, const struct rec_link_entry *entry, struct text payload, bool more);
    void (*truncated)(void *arg, uint64_t from);
    void (*credit)(void *arg, const struct msg_link_credit *credit);
    void (*admin)(void *arg, const struct msg_link_admin_response *response);
    void (*read)(void *arg, const struct msg_link_read_index *response);
    /* Callbacks for the journal's requests to make a checkpoint, and to switch to a snapshot. */
    void (*snapshot_request)(void *arg, const struct msg_link_snapshot_request *request);
    void (*install)(void *arg, const struct msg_link_install *install);
    /* The connection has failed or ended, so all uncommitted proposals have an unknown outcome. The errors
     * -CV_WRONG_CLUSTER, -CV_WRONG_INCARNATION and -CV_LOG_DAMAGED are permanent. */
    void (*lost)(void *arg, int error);
};

struct master_link_options {
    const char *socket; /* path of the journal's unix socket */
    struct uuid cluster;
    uint64_t master;                         /* a random id of this process */
    const struct master_link_events *events; /* borrowed */
};

/* Creates a link that is not connected yet. Errors: -ENOMEM; -ENAMETOOLONG or -EINVAL for the socket's path. */
int master_link_new(struct loop *loop, const struct master_link_options *options, struct master_link **ret);

/* Frees the link. Call it before the start, or after the callback of master_link_stop(). */
struct master_link *master_link_free(struct master_link *l);
DEFINE_CLEANUP(struct master_link *, master_link_free)

/* Starts connecting, and starts the heartbeat. */
int master_link_start(struct master_link *l);

/* Sends the queued messages, disconnects, and calls stopped() when no I/O is in flight. No more events are
 * delivered. */
void master_link_stop(struct master_link *l, void (*stopped)(void *arg), void *arg);

/* Returns whether the journal responds but refuses this master. */
bool master_link_is_refused(const struct master_link *l);

/* Appends why the link is down: "the journal at /run/curvine/journal.sock: Connection refused". */
int master_link_why(const struct master_link *l, struct buf *out);

/* A log entry that was made in `term`. The link takes a reference to payload, or copies the bytes if it is NULL.
 * Sequence numbers restart at 1 after each master_link_role_seen(). */
struct master_proposal {
    uint64_t term, sequence;
    uint8_t type; /* enum link_entry_type */
    uint32_t op_count, crc, n;
    const void *bytes;
    struct meta_payload *payload;
};
/* Sends a proposal to the journal. Errors: -CV_CLOSED if the link is down; -CV_BUSY if the journal does not read;
 * -ENOMEM. */
int master_link_propose(struct master_link *l, const struct master_proposal *p);

/* Acknowledges a role change to the journal. Like the next function, it does nothing while the link is down, because
 * the next attach carries the state. */
void master_link_role_seen(struct master_link *l, uint64_t term);
/* Reports the applied and flushed indexes to the journal. unfit is why this master should not lead. The master must
 * give up its lease before it reports LINK_UNFIT_STOPS. */
void master_link_applied(struct master_link *l, uint64_t applied, uint64_t flushed, enum link_unfit unfit);
/* Sends any other message. It does nothing while the link is down. */
void master_link_send(struct master_link *l, uint16_t type, const void *message);
/* Forwards an administrative command to the journal. Errors: -CV_CLOSED if the link is down; -CV_BUSY if too much is
 * queued; -ENOMEM. */
int master_link_admin(struct master_link *l, const struct msg_link_admin *admin);

/* Requests Raft's read index. Errors: as master_link_admin(). */
int master_link_read(struct master_link *l, uint64_t context);
