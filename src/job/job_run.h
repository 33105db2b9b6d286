/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one pass of a job over its files, on many threads. A walker adds an item for each file in a fixed order, and a
 * pool of threads works on the items in any order.
 *
 *      settled ... settled | ended, running or waiting ... | not found yet
 *                        cursor          the window
 *
 * An item is settled when it and all items before it have ended. Only then does it move the cursor and count in the
 * counters that are stored with the cursor. So a pass that continues from a stored cursor counts every file exactly
 * once. This file does no I/O: the callbacks in struct job_steps do. Any thread may call, unless noted.
 */
#pragma once

#include "base/list.h"
#include "client/rpc/client_thread.h"
#include "job/job_paths.h"

struct job_run;

struct job_item {
    uint32_t path_number; /* the index in the job's list of paths */
    const char *listed;   /* the suffix of `path` that begins with the path that the user gave */
    const char *below;    /* the part of `path` below the path that the user gave; may be "" */
    uint64_t inode;
    /* The file is loaded from a read-only tree, so job_layouts_find() may get its layout from a catalog. */
    bool in_catalog;
    bool is_file;   /* the item counts in the total of files */
    uint64_t bytes; /* the item's bytes in the job's total; after job_run_add() only job_run_resize() changes it */
    uint32_t parts; /* the number of calls of steps->part(); set by steps->begin() */
    void *data;     /* private data of the job's steps; freed with free() */

    /* The fields below are private to job_run.c. */
    struct list link, queue;
    uint32_t parts_taken, parts_ended;
    bool ended;
    int error;
    char *note;
    struct rec_job_counters counters;
    char path[]; /* the path as it is shown to the user */
};

/* The callbacks (steps) that implement one kind of job. A negative result of walk() ends the pass. A negative result of
 * another step fails that step's items. */
struct job_steps {
    int (*walk)(void *arg);
    int (*begin)(void *arg, struct job_item *item);
    int (*part)(void *arg, struct job_item *item, uint32_t number); /* the parts of an item run at the same time */
    int (*end)(void *arg, struct job_item *item); /* runs after the item's parts, if all have succeeded; may be NULL */
    int (*batch)(void *arg, struct job_item **items, unsigned n); /* instead of begin(): up to JOB_BATCH_MAX at once */
    /* Makes a first attempt at several small items from one thread. Not used while the job has a rate limit. */
    int (*group)(void *arg, struct job_item **items, unsigned n);
};
#define JOB_BATCH_MAX   1000
#define JOB_GROUP_MAX   32u
#define JOB_SMALL_BYTES (128u << 10)

struct job_run_options {
    const struct job_steps *steps;
    void *arg;
    unsigned threads;
    unsigned grouped_max;       /* the limit of items that are in steps->group() at once; 0: group() is not used */
    struct client_thread as;    /* the identity of all threads of the pass; job_run.c sets give_up */
    const struct rec_job *from; /* the checkpoint to resume: cursor, settled counters, limit, number of stored notes */
    /* Called at once when an item fails, on any thread; may be NULL. */
    void (*failed)(void *failed_arg, const struct rec_job_note *note);
    void *failed_arg;
};

/* Starts a pass. *ret is set before the first step runs. Errors: -ENOMEM; -EAGAIN no thread. */
int job_run_start(const struct job_run_options *o, struct job_run **ret);

/* Cancels the running steps. The job's position for resuming (its cursor) stays before their items. error < 0: the
 * whole pass has failed, and `why` is the reason. */
void job_run_stop(struct job_run *run, int error, const char *why);

/* Stops the run, waits for its threads and frees it. Do not call it from a step. */
struct job_run *job_run_free(struct job_run *run);

/* Waits up to `ms`. Returns true as soon as the pass has ended or was stopped. */
bool job_run_wait(struct job_run *run, uint32_t ms);

void job_run_set_limit(struct job_run *run, uint64_t bytes_per_second);

struct job_run_view {
    uint32_t cursor_path;
    char cursor_name[JOB_PATH_SIZE];
    struct rec_job_counters settled, now;
    uint64_t files_total, bytes_total;
    bool counted;
    int error;
    char why[JOB_WHY_SIZE];
};

/* Copies the progress of the pass to *ret. Unless `notes` is NULL, appends the notes of the items that the cursor has
 * passed since the last call, as a list of job_note. Returns the number of those notes. */
uint32_t job_run_view(struct job_run *run, struct job_run_view *ret, struct buf *notes);

/* --- for steps --------------------------------------------------------------------------------------------------- */

/* Allocates an item whose path joins the arguments `top`, `listed` and `below` with '/'. NULL: no memory, which
 * job_run_add() reports. */
struct job_item *job_item_new(uint32_t path_number, const char *top, const char *listed, const char *below);

/* Adds an item to the pass. Waits while too many items lie beyond the cursor. An item with an error ends at once.
 * Errors: -ECANCELED; -ENOMEM. */
int job_run_add(struct job_run *run, struct job_item *item);

/* Waits until all items that were added have ended. Errors: -ECANCELED. */
int job_run_wait_idle(struct job_run *run);

/* Waits until all added items have ended, and marks the job's totals as final. walk() calls this after its last item.
 * Errors: -ECANCELED. */
int job_run_drain(struct job_run *run);

void job_run_resize(struct job_run *run, struct job_item *item, uint64_t bytes);

/* Adds to the item's counters. If the counted bytes exceed item->bytes, raises that and the job's total. */
void job_run_count(struct job_run *run, struct job_item *item, const struct rec_job_counters *more);

/* Records why the item fails, or with error 0 a remark about it. Only the first note counts. Returns error. */
int job_run_note(struct job_run *run, struct job_item *item, int error, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* job_run_limit() returns the bandwidth limit; 0: none. job_run_pace() waits up to wait_ms until the limit allows more
 * bytes, and charges them. Errors: -EAGAIN not yet; -ECANCELED. */
uint64_t job_run_limit(const struct job_run *run);
int job_run_pace(struct job_run *run, uint64_t bytes, uint32_t wait_ms);
void job_run_refund(struct job_run *run, uint64_t bytes);
