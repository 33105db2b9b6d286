/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests that end only when the bucket has their change: close and changes of names below `cv mount --rw`, and fsync with
 * `--fsync bucket`. Content is written in the cluster first and stays queued there if the bucket refuses it. On the loop.
 */
#pragma once

#include "client/core/client_internal.h"

/* What an open file has to wait for. */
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
/* As client_save_after(), for a request that has its response, if it changed a name and its attachment requires the
 * wait. */
int client_save_name(struct curvine *cv, struct curvine_request *q);

/* Returns whether the request was waiting for the bucket. It then ends soon. */
bool client_save_cancel(struct curvine_request *q);
