/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer is the thread that stores committed rows in the database. It takes one frozen delta (a set of changed
 * rows) at a time, sorts it, writes it as one batch, and flushes:
 *
 *      master_writer_give(delta) --> sort, write --> written() on the applier: readers find the rows in the database
 *                                    flush       --> flushed() on the applier: the journal may drop their entries
 *
 * A database error is logged and ends the process. The journal has all unflushed changes. On a full disk the writer
 * only stops, and its owner reopens the database once there is free space.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "io/loop.h"
#include "master/db/master_store.h"
#include "meta/meta.h"

struct master_writer;

struct master_writer_events {
    void *arg;
    /* Runs on the loop when the rows are in the database. The delta is valid during the call, for meta_delta_written().
     * The writer then frees it. */
    void (*written)(void *arg, struct meta_delta *delta);
    /* Runs on the loop after written(). The database is durable up to master_store_flushed(), and the writer is
     * idle. */
    void (*flushed)(void *arg);
    /* Runs on the loop instead of flushed() when the disk is full. written() may not have been called. The writer is
     * idle, and accepts no more deltas. */
    void (*no_space)(void *arg, int error);
};

/* Starts the thread. events is borrowed. Errors: -ENOMEM, -EAGAIN. */
int master_writer_new(struct loop *loop, struct master_store *store, const struct master_writer_events *events,
                      struct master_writer **ret);

/* On the loop. Returns whether the writer can take more rows. */
bool master_writer_is_idle(const struct master_writer *w);

/* On the loop. Passes a set of committed rows to the idle writer. */
void master_writer_give(struct master_writer *w, struct meta_delta *delta);

/* Ends the thread, which must be idle. Accepts NULL. */
struct master_writer *master_writer_free(struct master_writer *w);
