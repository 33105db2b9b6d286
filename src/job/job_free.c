/* SPDX-License-Identifier: Apache-2.0 */
/* Free and unpin. Any worker may hold blocks of a file, so every worker gets every batch of inodes. */
#include "base/bytes.h"
#include "job/job_pass.h"

#define BATCH_MS 120000

static void add_freed(uint64_t worker, const void *response, void *arg)
{
    const struct msg_free_response *a = response;
    struct rec_job_counters *sum = arg;
    sum->bytes += a->freed_bytes;
    sum->unsaved_bytes += a->dirty_bytes;
    sum->pinned_bytes += a->pinned_bytes;
    sum->busy += a->busy;
}

static void add_unpinned(uint64_t worker, const void *response, void *arg)
{
    const struct msg_unpin_response *a = response;
    struct rec_job_counters *sum = arg;
    sum->bytes += a->bytes;
}

static int free_batch(void *pass, struct job_item **items, unsigned n)
{
    struct job_pass *p = pass;
    const bool unpin = p->began.job.kind == JOB_UNPIN;
    uint8_t packed[JOB_BATCH_MAX][sizeof(uint64_t)];
    for (unsigned i = 0; i < n; i++)
        put_le64(packed[i], items[i]->inode);
    const struct text inodes = {(char *)packed, n * (uint32_t)sizeof(packed[0])};
    struct job_call c cleanup(job_call_fini) =
        unpin ? (struct job_call){MSG_unpin, &(struct msg_unpin){inodes}, &(struct msg_unpin_response){0}}
              : (struct job_call){MSG_free, &(struct msg_free){inodes}, &(struct msg_free_response){0}};
    struct rec_job_counters sum = {0};
    c.timeout_ms = BATCH_MS;
    int r = job_workers_call_all(p, &c, unpin ? add_unpinned : add_freed, &sum);
    job_run_count(p->run, items[0], &sum);
    return r;
}

const struct job_steps job_free_steps = {.walk = job_listed_walk, .batch = free_batch};
