/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the driver, which connects the Raft core to the disk and the network. journal_driver.c has the
 * lifetime, the inputs, the clock, compaction and the getters. It calls journal_driver_step.c, which gives one input to
 * the core and carries out the output. The loop owns all of this, unless a comment says otherwise.
 */
#pragma once

#include <stdatomic.h>

#include "base/list.h"
#include "base/data/pool.h"
#include "journal/driver/journal_driver.h"

/* A message to a peer that is held back until the log write that it depends on is durable. */
struct held_send {
    struct list link;
    struct raft_send send;
};

/* The figures that other threads may read: the Raft state, and the master's applied and flushed indexes. */
struct figures {
    _Atomic uint64_t role, term, first, last, durable, commit, applied, flushed, attached, warnings, cache_used;
    _Atomic uint64_t disk_wait_ms;
};

struct journal_driver {
    struct journal_driver_options options;
    struct raft *raft;
    struct journal_ring *ring;
    struct journal_writer *writer;
    struct journal_metrics *metrics;
    bool own_metrics;
    struct loop_timer tick;
    uint64_t compact_checked_ns, compact_to;

    struct journal_view view;
    uint64_t installed; /* the index and directory of the last durably installed snapshot */
    char installed_directory[256];
    /* The snapshot that the core's next write installs: see journal_driver_install(). */
    struct journal_install *installing;
    uint64_t loaded; /* the last entry that was on disk at the start, and is still in the log */
    uint64_t applied, flushed;
    bool attached, can_lead, reluctant, slow, log_full, compacting;
    uint32_t warned; /* the raft_warning bits that were logged */

    struct pool writes;    /* allocates each struct journal_write */
    uint32_t writes_out;   /* writes that the log writer has not returned yet */
    struct pool held_pool; /* allocates the messages in `held` (struct held_send) */
    struct list held;      /* messages that wait for a write, in the order of sending */
    struct figures figures;

    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* --- journal_driver_step.c */

/* Give one input to the core, and carry out its output. records: of a proposal, else NULL. Errors: of struct
 * raft_input; -CV_STOPPING. */
int driver_step(struct journal_driver *d, struct raft_input *in, struct journal_record *const *records);

/* Returns a zeroed write for the log writer. It never returns NULL. */
struct journal_write *driver_new_write(struct journal_driver *d);
void driver_push(struct journal_driver *d, struct journal_write *w);

/* Send the messages that waited for the writes up to seq, which are durable now. */
void driver_release_held(struct journal_driver *d, uint64_t seq);

/* Update the parts of the view that do not come from a step: configuration and disk. */
void driver_refresh_view(struct journal_driver *d);
/* Publish the figures for other threads. */
void driver_publish(struct journal_driver *d);
