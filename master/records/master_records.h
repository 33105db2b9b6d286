/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes records (wire/record.h) from inside the leading master. To read them, use meta/meta_record.h.
 *
 * Any thread may submit changes, and those of one thread are executed in order. `done` runs on the loop given at init,
 * once a majority has the change or it has failed. That loop must run until the applier has stopped.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "meta/meta_record.h"

struct master_records {
    struct master_applier *applier;
    struct master_home home;
};

/* Prepares to submit changes of records. Call it before the applier starts. There is nothing to free. Errors: as
 * master_applier_add_home(). */
int master_records_init(struct master_records *r, struct master_applier *applier, struct loop *loop);

/* Stores or deletes a record. The message is copied; leave its head zero. done may be NULL. It gets the message's
 * errors, -CV_NOT_LEADER or -CV_UNKNOWN_OUTCOME, and after a put the new revision. Errors, without a call of done:
 * -CV_BUSY, -CV_STOPPING, -ENOMEM. */
int master_records_put(struct master_records *r, const struct msg_record_put *m,
                       void (*done)(void *arg, int error, uint64_t revision), void *arg);
int master_records_delete(struct master_records *r, const struct msg_record_delete *m,
                          void (*done)(void *arg, int error, uint64_t revision), void *arg);
