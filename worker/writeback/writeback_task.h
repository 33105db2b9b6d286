/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and cancels the write-back tasks (uploads, copies and deletions) that a worker runs for one attachment. Owner:
 * the background loop. */
#pragma once

#include "ufs/ufs_sent.h"
#include "worker/writeback/writeback_pace.h"
#include "worker/writeback/writeback_reader.h"
#include "worker/writeback/worker_writeback.h"

#define TASK_HEAVY_BYTES (1u << 20) /* the upload of a larger file is *heavy*: it holds much memory */

struct writeback_tasks {
    const struct worker_writeback_options *o;
    struct writeback_reader *reader;
    struct writeback_pace *pace;
    struct ufs_sent sent; /* the parts of uploads that began before their file's close */
    struct early_parts {
        uint64_t name;    /* a hash of the step and the upload id */
        struct buf parts; /* struct ufs_part */
    } early[64];          /* by inode: the parts that the store had after the last attempt before the file's close */
    uint32_t attachment;
    struct list all;
    uint32_t count, large, heavy;                 /* the tasks that have not begun their last report */
    void (*ended)(struct writeback_tasks *tasks); /* runs after each task has left `all` */
};

/* Starts a task, and keeps a copy of `what`. The task's lease counts from requested_ns. Errors: -ENOMEM; the leader
 * then waits for the lease to end. */
int writeback_task_start(struct writeback_tasks *tasks, const struct rec_writeback_task *what, uint64_t requested_ns);
void writeback_tasks_cancel(struct writeback_tasks *tasks);
void writeback_tasks_fini(struct writeback_tasks *tasks); /* no task may be running */
