/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the load reports that a program sends to the leader for cv top, from counters that only grow. A report covers
 * the time since the previous one, so the leader needs no history of the program, and a new leader understands the next
 * report. A lost report is not repeated.
 *
 *      reporter_begin(r);
 *      reporter_op(r, "worker", "block_read", &histogram, true);       rows of operations, hot inodes, log lines
 *      reporter_self(r);                                               last: the row about the program
 *      reporter_total(r, F_read, bytes_since_start);
 *      send(rows_bytes(&r->rows));
 *
 * The first report holds everything since the counters began. Owner: one thread.
 */
#pragma once

#include "report/times.h"

#define REPORT_BYTES_MAX 65536 /* the leader ignores longer reports */

/* Where an operation's time is measured. */
#define LAYER_MOUNT   "mount"   /* cv-fuse: from the kernel's request to the response */
#define LAYER_LIBRARY "library" /* libcurvine: file I/O that had to wait */
#define LAYER_CALL    "call"    /* libcurvine: a request to the master, with network and retries */
#define LAYER_MASTER  "master"
#define LAYER_WORKER  "worker"

/* The abstract unix socket on which cv-fuse sends a report, with its totals since the start, to everybody who connects.
 * %d is its pid. */
#define REPORT_SOCKET "curvine/mount/%d"

struct reporter {
    struct rows rows; /* the report; callers may add to it */
    uint64_t reported_ns;
    /* Private: the state of the previous report. */
    uint64_t span_ns, log_lines;
    uint64_t totals[FIELDS_MAX];
    struct reported_op *ops;
    struct loops_busy *loops;
    struct times own;
};

void reporter_init(struct reporter *r, uint64_t since_ns);
void reporter_fini(struct reporter *r);

void reporter_begin(struct reporter *r);

/* Adds the row of one operation to the report. `layer` and `name` must stay valid. If `own`, the operation also counts
 * towards the program's overall rate and latency. */
void reporter_op(struct reporter *r, const char *layer, const char *name, const struct histogram *h, bool own);

/* Adds the newest warnings and errors of this process, if reporter_keep_log() was called. */
void reporter_log(struct reporter *r);
void reporter_keep_log(void);

void reporter_self(struct reporter *r);
void reporter_total(struct reporter *r, enum field field, uint64_t total);
