/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameters replicas and copy: how many replicas a written block gets, and when. */
#pragma once

#include "base/text.h"

struct attachment_replicas {
    uint8_t count; /* replicas of a block; 0: the cluster's default */
    bool later;    /* writers make one replica, and repair adds the others */
};

static inline bool attachment_is_replica_param(struct text name)
{
    return text_equal(name, TEXT("replicas")) || text_equal(name, TEXT("copy"));
}

/* Applies a parameter. Returns 1 if it is "replicas" or "copy", or else 0. Errors: -EINVAL. */
int attachment_replicas_set(struct attachment_replicas *r, struct text name, struct text value);
