/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drives a job such as cv load or cv copy, in a worker or in cv. The driver walks the job's files, gives their tasks to
 * the workers, and stores a checkpoint twice a second. The masters only keep the job's record. A worker takes over a
 * job whose record has not changed for JOB_LEASE_MS (5 s). Each checkpoint is conditional on the record's version, so a
 * driver that was replaced finds out at its next one and stores nothing.
 */
#pragma once

#include "job/job_record.h"

#define JOB_LEASE_MS 5000

enum job_wish {
    JOB_GO_ON,
    JOB_HAND_OVER, /* this process stops driving, and another continues the job */
    JOB_CANCEL,
};

struct job_driver {
    struct curvine *cv;
    bool impatient; /* a user is waiting, so fail at once when no worker is left */
    /* Called many times a second on the driver's thread, with the job's progress. Returns whether to continue. */
    enum job_wish (*tick)(void *arg, const struct rec_job *now);
    /* Called as soon as a file fails, on any thread. May be NULL. */
    void (*failed)(void *arg, const struct rec_job_note *note);
    void *arg;
    bool known_only; /* use only names that the master has already imported; do not list the store */
};

/* Makes this process the job's driver, in memory. The caller stores the record. `name` is borrowed. */
void job_claim(struct rec_job *job, const char *name);

/* Drives a job that job_claim() has assigned to this process, until it ends, is paused or is handed over. Keeps *record
 * up to date. With id 0 nothing is stored. A NULL spec means the stored one. Errors: -CV_CONFLICT another driver has
 * the job; those of the masters. After an error a worker takes the job over. */
int job_drive(const struct job_driver *driver, struct job_record *record, const struct rec_job_spec *spec);
