/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts and stops cv-journal, the daemon that is one Raft voter. It connects the store, the driver, the link to the
 * master, the peers and their loop. bin/cv_journal.c starts one; tests run several in one process.
 */
#pragma once

#include "base/cleanup.h"
#include "base/text.h"
#include "base/uuid.h"
#include "conf/metrics.h"
#include "io/loop.h"
#include "journal/driver/journal_options.h"

struct journal;

struct journal_config {
    const struct journal_options *options; /* borrowed until journal_stop() */
    const char *run_dir;                   /* the socket's directory, unless the options name a socket */
    enum loop_backend io;
    struct metrics *metrics; /* may be NULL */
};

/* Open the log, then serve. A damaged log does not fail the start: the journal then runs in quarantine, does not vote,
 * refuses every master with the reason, and is not ready. Everything else that is wrong is logged, with what to do.
 * Errors: those of journal_store_open() and journal_link_start(). */
int journal_start(const struct journal_config *config, struct journal **ret);

/* Finish what is queued, disconnect, close the log. Not from the loop. */
struct journal *journal_stop(struct journal *j);
DEFINE_CLEANUP(struct journal *, journal_stop)

/* Apply the dynamic options after a reload. Call it on any thread but the loop's. */
void journal_reload(struct journal *j, const struct journal_options *options);

/* Get the cluster and the node that the log belongs to. Sets nothing when the log cannot be opened. */
void journal_identity(const struct journal *j, struct uuid *ret_cluster, uint64_t *ret_node);

/* The path of the master's socket. */
const char *journal_socket(const struct journal *j);

/* Any thread but the loop's. Returns 0 if the journal knows a leader; otherwise a negative code and the reason. */
int journal_ready(struct journal *j, char *why, size_t why_size);

/* Any thread but the loop's: append the status as JSON. */
int journal_status(struct journal *j, struct buf *out);
