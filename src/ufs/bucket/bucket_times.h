/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Times of objects as rclone and s3fs keep them (x-amz-meta-mtime). S3's listings lack them, so each object is asked for once by HEAD,
 * some at a time, before its page is given on. An object that did not change since is not asked for again.
 * With op->attributes the responses also give modes, owners and xattrs, and a symlink costs a GET for its target. Owner: the loop of the ufs.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

struct bucket_job;

struct bucket_times {
    bool wanted;               /* else nobody is asked */
    struct bucket_time *known; /* it doubles when it is half full */
    uint64_t sets, count;
};

void bucket_times_fini(struct bucket_times *t);

bool bucket_times_are_wanted(const struct bucket_job *j);
/* Are times missing for the page of j? Then they are asked for, and done() is called later. */
bool bucket_times_request(struct bucket_job *j, void (*done)(struct bucket_job *j));
/* Ask for no more: j is called soon. */
void bucket_times_cancel(struct bucket_job *j);
