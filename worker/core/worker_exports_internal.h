/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares what the files of worker_exports.h share. Each file calls only those below it:
 *
 *      worker_exports.c         exports and releases files
 *      worker_exports_file.c    keeps the table in DIR/exports, and reads it after a restart
 *      worker_exports_table.c   the table in memory
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "worker/core/worker_exports.h"

struct held {
    uint64_t file, session;
    uint64_t order; /* the newest call that exported the file; 0: a call before this process */
    uint64_t whole; /* the file's size if the kernel reads it by passthrough; not saved on disk */
};

struct holder {
    uint64_t session;
    uint64_t ended; /* the session's calls up to this one have ended */
};

struct worker_exports {
    struct worker_volumes *volumes;
    pthread_mutex_t lock; /* guards all below; never held across I/O, since loops take it */
    pthread_cond_t quiet, written;
    struct held *held; /* sorted by file and session */
    uint32_t count, capacity;
    struct holder *holders; /* sorted by session */
    uint32_t holder_count, holder_capacity;
    struct list exporting; /* worker_exporter.link */
    uint32_t releasing;    /* threads in free_files(); while there are any, no export begins */

    char dir[WORKER_PATH_MAX];
    uint64_t moves;     /* how often dir has changed */
    bool writing;       /* a thread is writing the file `exports`, and owns its descriptor meanwhile */
    int fd;             /* the file `exports`; -1 while `writing`, or if dir has no such file yet */
    uint64_t records;   /* the number of records in the file */
    struct buf changes; /* records to append */
    bool whole;         /* the file plus `changes` equals the table; else rewrite the file */

    _Atomic uint64_t number; /* numbers the calls of clients that do not number them; needs no lock */
};

/* ---- worker_exports_table.c; lock held ---- */

uint32_t exports_place(const struct worker_exports *x, struct held h);
bool exports_is_at(const struct worker_exports *x, uint32_t i, struct held h);
bool exports_anyone_has(const struct worker_exports *x, uint64_t file);
uint32_t exports_holder_place(const struct worker_exports *x, uint64_t session);
/* Find the session's entry in `holders`, or add one. */
int exports_holder_of(struct worker_exports *x, uint64_t session, struct holder **ret);
/* Returns 1 if the entry is new, and 0 if it existed and only its order was updated. */
int exports_insert(struct worker_exports *x, struct held h);
void exports_erase(struct worker_exports *x, uint32_t i);

/* ---- worker_exports_file.c ---- */

/* Queue the record of one change for the file. Lock held. */
void exports_note(struct worker_exports *x, struct held h, bool added);
/* Wait until no other thread writes the file. Lock held, but released during the wait. */
void exports_wait_for_file(struct worker_exports *x);
/* Write the table's changes to the file `exports`. The caller has held the lock since exports_wait_for_file(); it is
 * released during the write. Errors: -CV_BUSY the list has moved to another volume, and other threads may have saved
 * and used the changes. */
int exports_save(struct worker_exports *x);
int exports_save_anew(void *arg);
/* Take over the export lists of the last process. If they are damaged or missing, an unknown client may still read a
 * file that another one releases. So all exported files are then protected until the next boot. */
int exports_inherit(struct worker_exports *x);
/* Move the list of exports to another directory. The old file may be on a disk that has failed, and its writer may
 * never return. Lock held. */
void exports_move_file(struct worker_exports *x, const char *dir);
