/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the object metadata that S3's listings lack, such as the times that rclone and s3fs keep (x-amz-meta-mtime).
 * Each object gets a HEAD, several at once, before its page goes to the caller. The results are cached until the object
 * changes. With op->attributes, the responses also give modes, owners and xattrs, and a symlink costs a GET for its
 * target. Owner: the loop of the ufs. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

struct bucket_job;

struct bucket_times {
    bool wanted;               /* files get their times from the objects' metadata, for a HEAD each (times=metadata) */
    struct bucket_time *known; /* a hash table that doubles when it is half full */
    uint64_t sets, count;
};

void bucket_times_fini(struct bucket_times *t);

bool bucket_times_are_wanted(const struct bucket_job *j);
/* Returns true if j's page lacks metadata. The requests have then started, and done() runs later. */
bool bucket_times_request(struct bucket_job *j, void (*done)(struct bucket_job *j));
/* Cancels the requests. The job's done function runs soon. */
void bucket_times_cancel(struct bucket_job *j);
