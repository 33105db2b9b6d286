/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes requests wait until the bucket has their change. This applies to close and to changes of names below `cv mount
 * --rw`, and to fsync with `--fsync bucket`. Content is written in the cluster first, and stays queued there if the
 * bucket refuses it. Runs on the control loop.
 */
#pragma once

#include "client/core/client_internal.h"

/* Tracks which operations of an open file have to wait for the bucket. */
struct client_saves {
    uint32_t flags; /* ATTR_CLOSE_SAVES, ATTR_FSYNC_SAVES */
    bool written;   /* the file was written since it last waited for the bucket */
    /* The file was truncated or created. Only the last close waits for that, because shells close a copy of the
     * descriptor before they write. */
    bool truncated;
    bool may_be_mapped; /* a truncation has extended the file, so a mapping may fill it after the last close */
};

/* Notes an operation that begins on the file. Returns whether it has to wait for the bucket. */
bool client_saves_note(struct client_saves *s, const struct curvine_request *q);

/* Makes the request wait for the bucket before its done() runs. Errors: -ENOMEM. */
int client_save_after(struct curvine *cv, struct curvine_request *q, uint64_t inode);
/* Calls client_save_after() if the request has changed a name, and its attachment requires the wait. Call it when
 * the response has come. */
int client_save_name(struct curvine *cv, struct curvine_request *q);

/* Cancels a request's wait for the bucket. Returns whether the request was waiting; it then ends soon. */
bool client_save_cancel(struct curvine_request *q);
