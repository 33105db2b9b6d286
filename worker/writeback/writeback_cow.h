/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives an upload a snapshot of a file that programs keep writing (meta/writeback/writeback_hold.c). Before the leader
 * lets a block change, the worker copies it to the same place in the *copy-on-write file*: a nameless scratch file,
 * which is deleted when the upload or the worker's session ends. The states of a block:
 *
 *      LIVE --+--> COPIED     the upload reads the copy-on-write file
 *             +--> SKIPPED    the store has these bytes already
 *
 * Owner: the background loop.
 */
#pragma once

#include "worker/writeback/writeback_reader.h"

struct writeback_cow {
    /* The owner sets the next fields, and zeroes the rest. */
    struct writeback_reader *reader;
    struct curvine_file *live;
    uint64_t inode, size;
    uint8_t block_shift;
    bool (*will_read)(struct writeback_cow *s, uint64_t offset, uint64_t n);
    void (*copied)(struct writeback_cow *s); /* runs when copied_first and copied_end have changed */

    /* a range of blocks that writers may change, since each is copied aside (COPIED) or already in the store
     * (SKIPPED) */
    uint64_t copied_first, copied_end;
    uint64_t read_bytes;

    /* The following fields are private to the implementation. */
    struct curvine_file *file;
    struct writeback_request request;
    uint8_t *states, *chunk;
    uint64_t wanted_first, wanted_end;
    uint64_t at; /* the next byte to copy */
    bool busy, failed;
    void (*stopped)(struct writeback_cow *s);
};

/* Starts to copy these blocks to the copy-on-write file, unless a copy is running or has failed. */
void writeback_cow_want(struct writeback_cow *s, uint64_t first, uint64_t end);
/* Delete the copy-on-write file. stopped() may run inside this call. No read may be running. */
void writeback_cow_stop(struct writeback_cow *s, void (*stopped)(struct writeback_cow *s));

/*
 * A read of the file as it was when the upload began. The caller fills the first five fields. done() runs once, perhaps
 * inside the call. Errors: -ESTALE that content is gone; those of the library.
 */
struct cow_read {
    uint64_t offset, n;
    uint8_t *p;
    void (*done)(struct cow_read *rd, int result);
    /* May be NULL. Runs on a file thread that has read all bytes. `request.was_near` says whether those are the
     * result. */
    void (*was_read)(struct cow_read *rd);
    /* The following fields are private to the implementation. */
    struct writeback_cow *cow;
    struct writeback_request request;
};
void writeback_cow_read(struct writeback_cow *s, struct cow_read *rd);
