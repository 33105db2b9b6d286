/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The kinds, states and flags of background jobs such as cv load, shared by cv, the masters and the workers
 * (messages_jobs.def). They are stored: retired, never reused.
 *
 *      WAITING ──► RUNNING ──► DONE, PARTIAL, FAILED             a driver claims it, and ends it
 *      WAITING, RUNNING ──► PAUSED ──► WAITING                   cv jobs pause, resume
 *      WAITING, RUNNING, PAUSED ──► (CANCELLING) ──► CANCELLED   cv jobs cancel; a driver first tidies up after a copy
 *      PARTIAL, FAILED, CANCELLED ──► WAITING                    cv jobs retry
 */
#pragma once

#include "wire/message.h"

enum job_kind { JOB_LOAD = 1, JOB_FREE, JOB_VERIFY, JOB_PIN, JOB_UNPIN, JOB_EXPORT, JOB_COPY, JOB_KINDS };

enum job_state {
    JOB_WAITING = 1,
    JOB_RUNNING,
    JOB_PAUSED,
    JOB_CANCELLING,
    JOB_DONE,
    JOB_PARTIAL, /* every file was loaded, but the cache did not keep them all */
    JOB_FAILED,
    JOB_CANCELLED,
    JOB_STATES
};

/* A load makes another pass over its files when the cache may have lost some during the last one. */
enum job_pass_kind {
    JOB_PASS_WORK,
    JOB_PASS_MEND,  /* the workers have changed: fetch what is missing */
    JOB_PASS_CHECK, /* a worker has evicted something: count what is missing */
};

enum job_flag {
    JOB_RECURSIVE = 1,
    JOB_TWO_ENDS = 2, /* the spec has `from` and `to` */
    JOB_STORES = 4,   /* the source or destination is a URI: only administrators may let workers open it */
    JOB_DRY_RUN = 8,
    JOB_DELETE = 16,
    JOB_CHECKSUM = 32,
    JOB_PRESERVE = 64,
    JOB_QUICK = 128,          /* verify: do not read the data */
    JOB_EVERYWHERE = 1 << 12, /* load, pin, verify: on every worker, not only on each block's owner */
};

/* load, pin: the flags also have a set of tiers (attachment/tier.h), from this bit on. */
#define JOB_TIERS_SHIFT 16

enum job_action {
    JOB_ACTION_COPY = 1,
    JOB_ACTION_UPDATE, /* the destination has a file of the same size: copy unless the content is equal */
    JOB_ACTION_COMPARE,
    JOB_ACTION_DELETE,
};

/* Pages from 0 on hold the encoded job_spec. Those from JOB_PAGE_NOTES on hold JOB_PAGE_NOTE_COUNT job_note each. */
#define JOB_PAGE_BYTES      65536u
#define JOB_SPEC_PAGES_MAX  256u
#define JOB_PAGE_NOTES      0x10000u
#define JOB_PAGE_NOTE_COUNT 40u
#define JOB_NOTE_PATH_MAX   1100u
#define JOB_WHY_SIZE        480u /* the size of a failure's reason, with its final zero */
#define JOB_THREADS_MAX     256u

static inline bool job_has_ended(const struct rec_job *j)
{
    return j->state >= JOB_DONE;
}

static inline bool job_needs_driver(const struct rec_job *j)
{
    return !job_has_ended(j) && j->state != JOB_PAUSED;
}

/* Return the name of a kind or a state, or "unknown" for the values of a newer version. */
const char *job_kind_name(uint8_t kind);
const char *job_state_name(uint8_t state);
