/* SPDX-License-Identifier: Apache-2.0 */
/* Limits how many bytes a job may pin in the cache. A team, whose key is confined to a subtree, may pin half of the
 * space that the others have left. Workers do not know who owns a pin, and counting a team's pins takes a walk of its
 * whole subtree. So a job first assumes that all pins are its team's, and walks only if its files may not fit then. */
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/error.h"
#include "client/tree/tree_walk.h"
#include "job/job_pass.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"

#define PINNED_PERCENT 80 /* the most of the cache that may be pinned: reads and writes need the rest */
#define QUEUE_POLL_MS  200

struct pin_count {
    struct job_pass *pass;
    uint64_t bytes;
    uint32_t count;
    uint8_t inodes[JOB_BATCH_MAX][sizeof(uint64_t)];
};

static void add_pinned(uint64_t worker, const void *response, void *arg)
{
    const struct msg_presence_response *a = response;
    struct pin_count *c = arg;
    rec_for_each (presence, file, &a->inodes)
        c->bytes += file.flags & BLOCK_PINNED ? file.cached_bytes - file.dirty_bytes : 0;
}

static int count_batch(struct pin_count *c)
{
    const struct msg_presence m = {{(const char *)c->inodes, c->count * (uint32_t)sizeof(*c->inodes)}};
    struct msg_presence_response response;
    struct job_call call cleanup(job_call_fini) = {MSG_presence, &m, &response};
    c->count = 0;
    return m.inodes.n ? job_workers_call_all(c->pass, &call, add_pinned, c) : 0;
}

static int count_file(const struct tree_entry *e, void *arg)
{
    struct pin_count *c = arg;
    if (S_ISREG(e->attr.mode) && e->attr.size)
        put_le64(c->inodes[c->count++], e->attr.inode);
    return c->count == array_size(c->inodes) ? count_batch(c) : 0;
}

/* Sums the pinned bytes of a subtree. Sends no request to a store, because a name that is not known yet has no pin. */
static int count_pinned(struct job_pass *p, uint64_t subtree, uint64_t *ret)
{
    static const struct curvine_caller root; /* the walk runs as root, within the limits of the key */
    const struct client_thread before = client_thread;
    const struct curvine_attr top = {.inode = subtree, .mode = S_IFDIR};
    struct pin_count c = {p};
    client_thread.head_flags = OP_KNOWN;
    int r =
        tree_walk_run(&(struct tree_walk){p->cv, &root, TREE_BEFORE, UINT32_MAX, count_file, &c, &top}, "/", NULL, 0);
    client_thread = before;
    r = r ?: count_batch(&c);
    if (r == 0)
        *ret = c.bytes;
    return r;
}

static int find_earlier(const struct rec_job *job, void *arg)
{
    const struct job_pass *p = arg;
    return job->kind == JOB_PIN && job->state == JOB_RUNNING && job->id < p->began.job.id ? -EALREADY : 0;
}

/* Waits for earlier pin jobs to end, because concurrent ones would each take the whole budget. A key that is confined
 * to a subtree sees only its own jobs, and so waits only for those. */
static int wait_in_queue(struct job_pass *p)
{
    int r;
    while ((r = job_record_each(p->cv, find_earlier, p)) == -EALREADY) {
        if (*client_thread.give_up)
            return -ECANCELED;
        usleep(QUEUE_POLL_MS * 1000);
    }
    return r;
}

static int compute_space(struct job_pass *p, bool exactly, struct job_cache_state *ret)
{
    int r = job_workers_query_cache(p, true, ret);
    if (r < 0)
        return r;
    const uint64_t limit = ret->free_bytes / 100 * PINNED_PERCENT, space = limit - min(limit, ret->pinned_bytes);
    uint64_t own = ret->pinned_bytes; /* the team's pinned bytes; all pins, unless its tree is walked */
    if (exactly && own && (r = count_pinned(p, ret->subtree, &own)) < 0 && r != -EACCES)
        return r;
    p->of_team = ret->subtree;
    p->pin_space = p->pin_space_unlisted = p->of_team ? (space - min(space, own)) / 2 : space;
    p->pin_space_is_estimate = p->of_team && own && !exactly;
    return 0;
}

int job_pin_query_space(struct job_pass *p, struct job_cache_state *ret)
{
    int r = job_workers_query_cache(p, false, ret);
    if (r == 0 && ret->subtree)
        r = wait_in_queue(p);
    return r < 0 ? r : compute_space(p, false, ret);
}

int job_pin_expect(struct job_pass *p, uint64_t size)
{
    const uint64_t copies = job_copies(p);
    if (!p->pin_space_is_estimate)
        return 0;
    if (size > p->pin_space_unlisted / copies)
        return job_run_wait_idle(p->run) ?: compute_space(p, true, &(struct job_cache_state){});
    p->pin_space_unlisted -= size * copies;
    return 0;
}

int job_pin_admit(struct job_pass *p, struct job_item *item, uint64_t bytes)
{
    char size[24];
    pthread_mutex_lock(&p->mutex);
    const bool fits = bytes <= p->pin_space;
    p->pin_space -= fits ? bytes : 0;
    pthread_mutex_unlock(&p->mutex);
    if (fits)
        return 0;
    format_size(bytes, size, sizeof(size));
    if (p->of_team)
        return job_run_note(
            p->run, item, -CV_NO_SPACE,
            "another %s would pin over half of the room that other teams have left: cv unpin makes room", size);
    return job_run_note(p->run, item, -CV_NO_SPACE,
                        "another %s would pin over %d%% of the cache that written data leaves", size, PINNED_PERCENT);
}
