/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the source of a copy job's task: a file of the namespace, or an object. If that has changed since it was
 * listed, reads fail with -CV_SOURCE_CHANGED. The uploader uses `source` on the loop. The task's thread uses
 * copy_reader_next().
 */
#pragma once

#include "client/rpc/client_thread.h"
#include "worker/job/copy_task.h"

struct copy_reader {
    struct job_watch watch;
    struct ufs_source source;

    /* The following fields are private to the implementation. */
    struct copy_task *task;
    const struct job_end *end;
    const struct curvine_caller *caller;
    struct job_entry entry;
    struct curvine_file *file;
    struct copy_piece {
        struct ufs_read read;
        struct loop_job job;
        struct copy_reader *reader;
        sem_t ended;
        int result;
    } pieces[COPY_PIECES];
    uint64_t requested, taken; /* the number of pieces requested, and taken by the caller */
};

/* *r must be all zero. Call copy_reader_close() even after an error. */
int copy_reader_open(struct copy_reader *r, struct copy_task *task, const struct job_end *end,
                     const struct job_entry *entry);
void copy_reader_close(struct copy_reader *r);

/* Get the next piece, which is valid until the next call. Returns its length, or 0 at the end. */
int copy_reader_next(struct copy_reader *r, const void **ret);

/* curvine_file_close(), also for a task that is cancelled. */
int copy_file_close(const struct copy_task *task, struct curvine_file *file);
