/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the jobs free and unpin, which drop or unpin a file's cached blocks. Any worker may hold blocks of a file, so
 * every worker gets every batch of inodes.
 *
 * Mounts cache a file's bytes too, until its metadata changes. With max_staleness=never the metadata would not change,
 * even if the object has. So in such attachments, a second pass of free refreshes the metadata of the known files.
 */
#include "attachment/attachment_staleness.h"
#include "base/data/backoff.h"
#include "base/bytes.h"
#include "client/rpc/client_query.h"
#include "client/tree/tree_walk.h"
#include "job/job_pass.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define BATCH_MS 120000

/* A block is busy while it is being fetched or sent. A batch waits about three seconds for that to end. */
#define BUSY_TRIES      8
#define BUSY_FIRST_US   20000
#define BUSY_LONGEST_US 1000000

static bool never_expires(const struct rec_attachment *a)
{
    uint64_t ms = ATTACHMENT_STALENESS_DEFAULT;
    rec_for_each (attachment_param, param, &a->params)
        if (text_equal(param.name, TEXT(ATTACHMENT_STALENESS)))
            (void)parse_staleness_ms(param.value, &ms);
    return ms == ATTACHMENT_STALENESS_NEVER;
}

static int find_unexpiring(struct job_pass *p)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_attachment_list request = {.head = client_thread_head()};
    struct msg_attachment_list_response list;
    int r = client_query(p->cv, MSG_attachment_list, msg_attachment_list_desc(), &request, 0, &body);
    if (r < 0 || (r = msg_attachment_list_response_decode(body.p, body.n, &list)) < 0)
        return r;
    rec_for_each (attachment, a, &list.attachments)
        if (r == 0 && never_expires(&a))
            r = buf_append(&p->unexpiring, a.path.p, a.path.n) ?: buf_append(&p->unexpiring, "", 1);
    return r;
}

static bool needs_renewal(const struct job_pass *p, const struct job_item *item)
{
    for (size_t at = 0, n; at < p->unexpiring.n; at += n + 1) {
        const char *top = (const char *)p->unexpiring.p + at;
        n = strlen(top);
        if (n && strncmp(item->listed, top, n) == 0 && (item->listed[n] == '/' || top[n - 1] == '/'))
            return true;
    }
    return false;
}

static int free_walk(void *pass)
{
    struct job_pass *p = pass;
    const int r = p->began.job.kind == JOB_FREE && !p->known_only ? find_unexpiring(p) : 0;
    return r ?: job_listed_walk(p);
}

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

static int call_workers(struct job_pass *p, struct text inodes, struct rec_job_counters *sum)
{
    const bool unpin = p->began.job.kind == JOB_UNPIN;
    struct job_call c cleanup(job_call_fini) =
        unpin ? (struct job_call){MSG_unpin, &(struct msg_unpin){inodes}, &(struct msg_unpin_response){}}
              : (struct job_call){MSG_free, &(struct msg_free){inodes}, &(struct msg_free_response){}};
    c.timeout_ms = BATCH_MS;
    return job_workers_call_all(p, &c, unpin ? add_unpinned : add_freed, sum);
}

static int free_batch(void *pass, struct job_item **items, unsigned n)
{
    struct job_pass *p = pass;
    uint8_t packed[JOB_BATCH_MAX][sizeof(uint64_t)];
    for (unsigned i = 0; i < n; i++) {
        put_le64(packed[i], items[i]->inode);
        if (needs_renewal(p, items[i]))
            p->next = JOB_PASS_MEND;
    }
    const struct text inodes = {(char *)packed, n * (uint32_t)sizeof(packed[0])};
    struct rec_job_counters sum = {};
    int r = call_workers(p, inodes, &sum);
    for (unsigned tries = 0; r == 0 && sum.busy && tries < BUSY_TRIES; tries++) {
        usleep((useconds_t)backoff_pause(BUSY_FIRST_US, tries, BUSY_LONGEST_US));
        sum = (struct rec_job_counters){.bytes = sum.bytes};
        r = call_workers(p, inodes, &sum);
    }
    job_run_count(p->run, items[0], &sum);
    return r;
}

const struct job_steps job_free_steps = {.walk = free_walk, .batch = free_batch};

/* Refreshes a file's metadata. The leader sends a HEAD, or lists the directory once that is cheaper. */
static int renew_file(void *pass, struct job_item *item)
{
    const struct job_pass *p = pass;
    const struct client_thread before = client_thread;
    struct curvine_attr attr;
    client_thread.head_flags = OP_FRESH | OP_WANTS_FILE;
    client_thread.fresh_ms = p->began_ms;
    const int r = needs_renewal(p, item) ? curvine_stat(p->cv, item->listed, 0, &attr) : 0;
    client_thread = before;
    return tree_is_gone(r) || r == -ENOTDIR ? 0 : r;
}

const struct job_steps job_renew_steps = {.walk = free_walk, .begin = renew_file};
