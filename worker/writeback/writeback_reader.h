/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a file for an upload, as any client does: through libcurvine. So blocks may be here, on other workers or in the
 * store. The session opens with the first file. Owner: the background loop.
 */
#pragma once

#include "client/curvine.h"
#include "conf/common_options.h"
#include "io/loop.h"

struct writeback_reader {
    struct loop *loop;
    const struct cluster_options *cluster;
    struct curvine *cv;
    struct io_op opening;
    struct list waiting; /* requests that wait for the session to open */
    struct list running;
    bool is_stopping;
};

/* A request to libcurvine. The caller fills `request` and `done`. done() runs once, later, on the loop. */
struct writeback_request {
    struct curvine_request request;
    void (*done)(struct writeback_request *q);
    /* If set, a file thread first tries the read without the library's loops, as it can for a block of this host. It
     * calls this when it has all bytes. */
    void (*was_read)(struct writeback_request *q);
    bool was_near; /* output: the file thread has done the read */
    /* The following fields are private to the implementation. */
    struct io_op near;
    struct writeback_reader *reader;
    struct list link;
    struct loop_job job;
};

void writeback_reader_init(struct writeback_reader *r, struct loop *loop, const struct cluster_options *cluster);
void writeback_reader_fini(struct writeback_reader *r); /* This call blocks. No request may be running. */
void writeback_reader_submit(struct writeback_reader *r, struct writeback_request *q);
/* Cancels a read or a write. Other requests run to their end, so that no file stays open. */
void writeback_reader_cancel(struct writeback_request *q);
void writeback_reader_cancel_reads(struct writeback_reader *r); /* for the worker's stop */
