/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the cluster's committed jobs (wire/job.h), which are stored as records of the kind RECORD_JOB. Locks
 * are as in meta_record.h. */
#pragma once

#include "base/bytes.h"
#include "wire/job.h"

#define JOB_KEY_BYTES 9

struct meta;

static inline struct text job_key(uint8_t key[JOB_KEY_BYTES], uint64_t id)
{
    key[0] = 'j';
    put_be64(key + 1, id);
    return (struct text){(char *)key, JOB_KEY_BYTES};
}

/* The first job with an id above `after`. [R] To walk them: for (struct rec_job j = {}; meta_job_next(m, j.id, &j);) */
bool meta_job_next(const struct meta *m, uint64_t after, struct rec_job *ret);
