/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state of one pass of a job over its files, which the files of src/job share. Each line calls those below
 * it:
 *
 *      job_drive.c     passes, checkpoints, and the commands of cv jobs
 *      job_load.c      load, pin, verify       job_free.c  free, unpin       job_copy.c  copy       job_export.c  export
 *      job_listed.c    from the listed paths to items                        job_pin.c   the budget for pins
 *      job_layouts.c   the layouts of files, from the leader's catalog         job_digest.c  the SHA-256 of a hub's files
 *      job_workers.c   calls to workers that may be lost                       job_walk.c  trees in the order of keys
 *      job_run.c       the window and its threads                            job_end.c   the namespace or a store
 *      job_record.c    the job's record                                 job_paths.c lists, filters, ranges
 */
#pragma once

#include <pthread.h>

#include "client/rpc/cluster_map.h"
#include "job/job_end.h"
#include "job/job_record.h"
#include "job/job_run.h"

struct job_pass {
    struct curvine *cv;
    struct job_record began; /* the job as it was when this pass began or continued here */
    const struct rec_job_spec *spec;
    struct job_run *run;
    bool impatient;    /* a user is waiting, so fail at once when no worker is left */
    bool known_only;   /* use only names that the master has already imported; do not list the store */
    uint64_t began_ms; /* when this driver took the job */
    unsigned threads;
    _Atomic enum job_pass_kind next; /* the pass that must follow; JOB_PASS_WORK: none */

    pthread_mutex_t mutex; /* guards the fields below */
    struct cluster_map map;
    uint64_t map_ms;

    struct buf everyone; /* with JOB_EVERYWHERE, the ids (u64) of the workers in service; set before the first item */

    struct buf
        /* For a job that frees cached data: the paths of the attachments with max_staleness=never, each ending in a
         * zero. Set before the first file is processed. */
        unexpiring;

    struct buf hubs; /* the ids (u32) of the attachments of hf://; set before the first item */

    /* Slots limit how many blocks a load fetches at once (job_load.c). */
    pthread_cond_t slot_free;
    unsigned slots_open, slots_used, slots_good;
    unsigned large_slots; /* how many more large blocks may be fetched at once */
    uint64_t pin_space;   /* bytes that may still be pinned */
    bool of_team;         /* the job's key is confined to a subtree, as a team's key is */
    /* A hash of the workers, and the sum of their evicted bytes, when the pass first began; 0: not known yet. A change
     * in either means that the cache may have lost blocks. */
    uint64_t members, evictions;

    _Atomic bool trash_stays; /* job_workers_await_trash() has waited in vain */

    /* Only the walker uses these (job_pin.c). */
    bool pin_space_is_estimate; /* pin_space is a lower bound, which counts all pins as the job's subtree's */
    /* What remains of the estimated budget for pins (pin_space) after all copies of the files listed so far. When
     * nothing remains, the budget is computed exactly. */
    uint64_t pin_space_unlisted;

    pthread_mutex_t layouts_mutex; /* guards the layouts, also while a page is fetched */
    struct layouts *layouts;

    /* The state of a copy job. */
    struct job_ends ends; /* source and destination, which the walker opens before it adds an item */
    struct buf uploads;   /* a list of job_upload */
    uint32_t upload_count;
    _Atomic unsigned lost_in_a_row;
    _Atomic uint64_t remarks[32]; /* hashes of the remarks that were already noted */
};

/* Returns on how many workers the job wants each block. */
static inline uint32_t job_copies(const struct job_pass *p)
{
    return max((uint32_t)(p->everyone.n / sizeof(uint64_t)), 1u);
}

extern const struct job_steps job_load_steps, job_verify_steps, job_free_steps, job_renew_steps, job_copy_steps,
    job_export_steps;

/* Stops a copy's tasks on the workers, after the pass (job_copy.c). Unless keep is set, aborts the open uploads too.
 * left() gets a note for each upload whose parts stay in the store. */
void job_copy_stop(struct job_pass *p, bool keep, int (*left)(const struct rec_job_note *note, void *arg), void *arg);

/* --- job_listed.c ------------------------------------------------------------------------------------------------ */

struct job_listed {
    uint32_t number;
    char path[JOB_PATH_SIZE];
    const char *after; /* the name below `path` after which an interrupted walk resumes, or "" */
    struct job_found {
        int error;
        char why[JOB_WHY_SIZE];
        struct job_entry entry;
    } from, to;
};

/* Calls each() in order for the paths that the user gave, from the job's cursor on. each() gets the result of the
 * path's lookup in the source and in the destination. `to` may be NULL. */
int job_listed_each(struct job_pass *p, struct text paths, const struct job_end *from, const struct job_end *to,
                    int (*each)(struct job_pass *p, const struct job_listed *l));

/* Adds an item that has failed already. */
int job_listed_fail(struct job_pass *p, struct job_item *item, int error, const char *why);

/* The walk() step of jobs without JOB_TWO_ENDS: adds an item for each regular file of the namespace. */
int job_listed_walk(void *pass);

/* --- job_layouts.c ----------------------------------------------------------------------------------------------- */

struct job_layout {
    /* The file's size, and the version of its object; base_version is 0 if the layout is not known. */
    uint64_t size, base_version;
    uint32_t attachment;
    uint8_t block_shift;
};

/* Returns the layout of an item's file. May send a request to the leader. Any thread of the pass. */
struct job_layout job_layouts_find(struct job_pass *p, const struct job_item *item);

/* --- job_digest.c ------------------------------------------------------------------------------------------------ */

int job_digest_find_hubs(struct job_pass *p);
bool job_digest_is_hub(const struct job_pass *p, uint32_t attachment);

/* Reads a hub's file from the cache, and drops it if it lacks the listed SHA-256. Errors: -CV_BAD_CHECKSUM, and those
 * of a read, each with a note. */
int job_digest_check(struct job_pass *p, struct job_item *item);

/* --- job_workers.c ----------------------------------------------------------------------------------------------- */

int job_workers_refresh(struct job_pass *p);

/* Returns the first worker in the block's hash order that is up, or 0. */
uint64_t job_workers_owner(struct job_pass *p, uint64_t inode, uint32_t index);
/* Returns whether this error means that the worker is lost. */
bool job_workers_is_loss(int error);

struct job_call {
    uint16_t type;
    const void *message;
    void *response; /* the decoded response, which borrows from `body` */
    struct buf body;
    uint32_t timeout_ms; /* 0: the default timeout of the client handle */
};

static inline void job_call_fini(struct job_call *c)
{
    buf_fini(&c->body);
}

/* Sends the request c to this worker. While the worker is unreachable, retries until it responds or the leader's map
 * shows it as down. Errors: -CV_NO_WORKER it is down; -ECANCELED the job was stopped, also if the worker stays
 * unreachable for too long; any error that the worker returns. */
int job_workers_call(struct job_pass *p, uint64_t worker, struct job_call *c);

/* Calls the worker that a reader of this block would use: the first in the block's hash order that is up. If *worker is
 * not 0 and is up, calls that one instead. *worker receives the worker that responded. */
int job_workers_call_owner(struct job_pass *p, uint64_t inode, uint32_t index, uint64_t *worker, struct job_call *c);

/* Calls all workers that are up in parallel, and then each() for every response. */
int job_workers_call_all(struct job_pass *p, struct job_call *c,
                         void (*each)(uint64_t worker, const void *response, void *arg), void *arg);

/* The state of all workers' caches. If `members` and `evictions` are the same at two times, the cache has lost nothing
 * in between. Neither is ever 0. */
struct job_cache_state {
    uint64_t members, evictions, pinned_bytes, free_bytes;
    uint64_t subtree; /* the directory to which the job's key is confined, or 0 */
};
int job_workers_query_cache(struct job_pass *p, bool pins, struct job_cache_state *ret);

/* Call this if the job's data has found no space. The workers then make the leader purge a large trash. Waits for that,
 * and returns whether the trash has shrunk. */
bool job_workers_await_trash(struct job_pass *p);

/* --- job_pin.c --------------------------------------------------------------------------------------------------- */

/* Computes how much the job may pin, with job_workers_query_cache(). Call this before the first item. */
int job_pin_query_space(struct job_pass *p, struct job_cache_state *ret);
/* Call this before adding a file of this size. If the file may exceed an estimated budget, waits for the other items
 * and computes the exact budget. */
int job_pin_expect(struct job_pass *p, uint64_t size);
/* Takes so many bytes from the job's budget for pins. Errors: -CV_NO_SPACE, with a note. */
int job_pin_admit(struct job_pass *p, struct job_item *item, uint64_t bytes);
