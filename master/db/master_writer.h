/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer: the thread that brings committed rows to the database. It gets one sealed delta at a time, sorts it,
 * writes it as one batch, and flushes:
 *
 *      apply thread: master_writer_give(delta) --> sort, write --> written() on the apply thread's loop: readers find the rows there
 *                                            flush       --> flushed() on the apply thread's loop: the log may forget them
 *
 * An error of the database is logged and ends the process; the journal has everything that is not flushed. After a full
 * disk the writer only stops, and its owner opens the database again when there is room.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "io/loop.h"
#include "master/db/master_store.h"
#include "meta/meta.h"

struct master_writer; /* opaque */

struct master_writer_events {
    void *arg;
    /* On the loop. The delta stays valid during the call (meta_delta_written() wants it); the writer frees it. */
    void (*written)(void *arg, struct meta_delta *delta);
    /* On the loop, after written(): the database is safe up to the log index master_store_flushed(). The writer is idle. */
    void (*flushed)(void *arg);
    /* On the loop, in place of flushed(), and of written() if that was not called: there is no room. The writer is idle, and may
     * be given nothing any more. */
    void (*no_space)(void *arg, int error);
};

/* Start the thread. events is borrowed. Errors: -ENOMEM, -EAGAIN. */
int master_writer_new(struct loop *loop, struct master_store *store, const struct master_writer_events *events,
                      struct master_writer **ret);

/* The loop: can it be given a delta? */
bool master_writer_is_idle(const struct master_writer *w);

/* The loop, when idle: write it. */
void master_writer_give(struct master_writer *w, struct meta_delta *delta);

/* Ends the thread. It must be idle. NULL is fine. */
struct master_writer *master_writer_free(struct master_writer *w);
