/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The link is the journal's end of the connection to its master (wire/messages_link.def draws the protocol; the
 * master's end is master/core/master_link.h). A unix socket, mode 0660; the connecting process must be root, our user
 * or our group. One master at a time; a second connection carries its heartbeats.
 *
 *      propose  ->  checked, into the ring  ->  at the end of the iteration one step of the core for all that came
 *      core     ->  sent in order of index: own entries as watermarks, all others with their payload, from the ring or,
 *                   far behind, from disk by a file thread
 *
 * An entry is reported as committed only when our own disk has it too. So "committed" implies "durable", and the master
 * may persist the entry's effects at once.
 *
 * Owner: the loop.
 */
#pragma once

#include "base/uuid.h"
#include "journal/driver/journal_driver.h"
#include "wire/message.h"

struct journal_link;

/* The link's callbacks to the snapshot transfer; on the loop. */
struct journal_link_snapshots {
    void (*attached)(void *arg); /* a master has attached, maybe with another directory */
    void (*ready)(void *arg, const struct msg_link_snapshot_ready *response);
};

struct journal_link_options {
    struct loop *loop;
    const char *socket;    /* path of the unix socket; the link deletes it when it stops */
    uint64_t credit_bytes; /* most bytes that are proposed and not yet reported as committed */
    uint64_t
        silent_ms; /* hand over leadership if the master sends no heartbeat for this much of our loop's running time */
    struct uuid cluster;
    uint64_t node;
    uint32_t incarnation;
    const struct journal_link_snapshots *snapshots; /* NULL: none */
    void *snapshots_arg;
    /* Runs when the master has learned that the cluster continues as a later incarnation. */
    void (*later)(void *arg, uint32_t incarnation, const char *who);
    void *later_arg;
    int refuse; /* if not 0, the journal does not vote, has no driver, and refuses every master with this error */
    const char *reason; /* the message that goes with `refuse`; copied */
};

/* The callbacks for journal_driver_options.app, with the link as their argument. */
extern const struct journal_app journal_link_app;

/* Create the link without listening. Errors: -ENOMEM. */
int journal_link_new(const struct journal_link_options *options, struct journal_link **ret);
/* Free the link. Call it after journal_link_stop() is done, or before the start. */
struct journal_link *journal_link_free(struct journal_link *l);

/* Listen for the master. driver: NULL if the journal refuses to vote. Errors: -EADDRINUSE another process listens
 * there; errno. */
int journal_link_start(struct journal_link *l, struct journal_driver *driver);

/* Get the data directory of the master that attached last, and the name of its state in there. Both are borrowed until
 * the next attach. Errors: -ENOENT no master has attached. */
int journal_link_directory(const struct journal_link *l, const char **ret_directory, const char **ret_state);

/* Request a checkpoint at or above index from the master. ready() follows, unless the master goes away before. Errors:
 * -CV_CLOSED none is attached. */
int journal_link_checkpoint(struct journal_link *l, uint64_t context, uint64_t index);

/* End the master's leader lease before a handover. Returns false while the master may still use it, for one election
 * timeout at most: then call again. The master gets no further lease in this term. */
bool journal_link_let_go(struct journal_link *l);

/* Notify the master that a snapshot was installed, after which the log continues. */
void journal_link_installed(struct journal_link *l);

/* Refuse every master from now on, also the attached one. error and reason (copied) are as in the options. */
void journal_link_refuse(struct journal_link *l, int error, const char *reason);

/* Stop accepting, and disconnect. stopped() runs when nothing is in flight. */
void journal_link_stop(struct journal_link *l, void (*stopped)(void *arg), void *arg);
