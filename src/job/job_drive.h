/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The driver of a job walks its files, gives their tasks to the workers, and stores a checkpoint twice a second. The masters only
 * keep the record. A worker takes over a job whose record has not changed for JOB_LEASE_MS (5 s). Each checkpoint is conditional on the
 * record's version, so a driver that was replaced finds out at its next one and stores nothing.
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
    bool impatient; /* a person waits: fail when no worker is left */
    /* Runs many times a second, on the thread that drives. */
    enum job_wish (*tick)(void *arg, const struct rec_job *now);
    /* Called as soon as a file fails, on any thread. May be NULL. */
    void (*failed)(void *arg, const struct rec_job_note *note);
    void *arg;
    bool known_only; /* use only known names, without a request to a store */
};

/* Makes this process the job's driver, in memory. The caller stores the record. `name` is borrowed. */
void job_claim(struct rec_job *job, const char *name);

/* Drives a claimed job until it ends, is paused or is handed over, and keeps *record up to date. With id 0 nothing
 * is stored. A NULL spec means the stored one. Errors: -CV_CONFLICT another driver has the job; those of the
 * masters. After an error a worker takes the job over. */
int job_drive(const struct job_driver *driver, struct job_record *record, const struct rec_job_spec *spec);
