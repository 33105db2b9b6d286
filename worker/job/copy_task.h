/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies one file of a copy job, on a thread of its own. Each line calls those below it:
 *
 *      worker_jobs.c     the jobs that this worker drives
 *      worker_copies.c   the tasks that drivers have given to this worker
 *      copy_task.c       copies, compares or deletes one file
 *      copy_reader.c     reads a file of either end, within the bandwidth limit
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "job/job_end.h"

#define COPY_PIECE_BYTES (8u << 20)
#define COPY_PIECES      4 /* pieces of a file that are read ahead */

struct copy_task {
    const struct job_ends *ends;
    uint32_t flags; /* enum job_flag */
    uint8_t action;
    char name[JOB_PATH_SIZE];
    struct job_entry from;
    uint64_t tag;

    /* Any thread may access the following fields. The counters match those of the message copy_task and its
     * response. */
    _Atomic bool cancelled;
    const _Atomic bool *out_of_time; /* the worker stops, and has no time left even to clean up */
    _Atomic uint64_t allowed, wanted, bytes, moved_bytes, server_bytes;
    pthread_mutex_t *mutex; /* guards upload */
    char upload[UFS_UPLOAD_ID_MAX];

    /* The task's results follow. */
    bool unchanged;
    char dropped[sizeof(((struct ufs_op *)0)->message)];
    char why[JOB_WHY_SIZE]; /* why the task failed; after a success: what the destination could not store */
};

/* The caller must set client_thread.give_up to &t->cancelled. After an error an upload may be open. */
int copy_task_run(struct copy_task *t);

/* Returns the most memory that the task needs for buffers. */
uint64_t copy_task_memory(const struct copy_task *t);
