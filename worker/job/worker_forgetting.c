/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the imported files that no worker caches, so that the leader can forget their names.
 *
 * A *pass* goes once through the leader's names, in *rounds*. A round takes the files that the leader offers, leaves
 * out the cached ones, and has the leader forget the others.
 *
 * Any worker may have blocks of a file: its owner, a former owner, or a host with a copy. Querying each worker for each
 * file would cost workers times files. So a round sorts its files, and merges them with the sorted inodes of each
 * worker.
 *
 * The leader refuses a round with ESTALE once it has lasted for more than master.forget_after_ms. The next rounds are
 * then smaller.
 *
 * After each request to the leader the thread rests for as long as the request took, so clients keep at least half of
 * the leader's time.
 */
#include "worker/job/worker_forgetting.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/data/search.h"
#include "base/thread.h"
#include "client/rpc/client_query.h"
#include "client/rpc/cluster_map.h"
#include "wire/meta_flags.h"
#include "worker/job/job_session.h"

#define CALL_MS     5000 /* timeout of a request; short, because a stopping worker waits for it */
#define POLL_NS     (500 * NS_PER_MS)
#define ROUND_PAGES 1024u /* the most pages that a round scans, even if they offer no file */
/* Attempts to forget files whose leases the leader is recalling; a recall lasts for one lease. */
#define RECALL_TRIES 30
#define REST_TIMES   20 /* after a pass that forgot nothing, rest so many times its duration */
#define REST_MIN_NS  NS_PER_S
#define REST_MAX_NS  (600 * NS_PER_S)

/* The position of a scan through the leader's names: see MSG forget_scan. */
struct position {
    uint64_t directory; /* 0: the scan has not begun */
    uint32_t after_n;
    char after[UINT8_MAX];
};

struct worker_forgetting {
    const struct worker_core *core;
    const char *masters;
    struct thread thread; /* starts under the lock */
    pthread_mutex_t lock;
    /* Only this module's thread uses the following fields. */
    struct curvine *cv;
    struct position at;
    unsigned round_pages; /* how many pages a round may scan; halved after a slow round */
    /* How long this pass has taken, and how many files the leader has forgotten or recalled in it. */
    uint64_t pass_ns, pass_files;
};

struct file {
    uint64_t inode;
    bool is_cached;
};

struct round {
    struct worker_forgetting *f;
    struct position at;
    uint64_t period;    /* the leader's period at the round's first page */
    struct buf offered; /* the files that the leader offers to forget (rec_file_name) */
    struct buf files;   /* struct file: the offered files, sorted by inode */
    uint32_t count;
    unsigned pages;
};

static void round_fini(struct round *n)
{
    buf_fini(&n->offered);
    buf_fini(&n->files);
}

static int query_leader(struct worker_forgetting *f, uint16_t type, const void *message, struct buf *body)
{
    const uint64_t began_ns = clock_ns();
    body->n = 0;
    const int r = client_query(f->cv, type, message_desc(type), message, CALL_MS, body);
    return r ?: thread_sleep(&f->thread, 2 * clock_ns() - began_ns) ? 0 : -ECANCELED;
}

/* ---- what the leader offers ---- */

static int take_page(struct round *n, const struct msg_forget_scan_response *a)
{
    if (a->after.n > sizeof(n->at.after))
        return -CV_BAD_MESSAGE;
    n->period = n->period ?: a->period;
    n->at = (struct position){a->directory, a->after.n};
    if (a->after.n)
        memcpy(n->at.after, a->after.p, a->after.n);
    rec_for_each (file_name, one, &a->files) {
        const struct file file = {one.inode};
        const int r = rec_file_name_append(&n->offered, &one) ?: buf_append(&n->files, &file, sizeof(file));
        if (r < 0)
            return r;
        n->count++;
    }
    return 0;
}

/* Request the next page of files that the leader could forget. Errors: -EALREADY the leader has few enough names. */
static int scan(struct round *n)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_forget_scan_response a;
    for (n->pages = 1;; n->pages++) {
        const struct msg_forget_scan m = {.directory = n->at.directory, .after = {n->at.after, n->at.after_n}};
        int r = query_leader(n->f, MSG_forget_scan, &m, &body);
        if (r < 0 || (r = msg_forget_scan_response_decode(body.p, body.n, &a)) < 0)
            return r;
        r = a.excess ? take_page(n, &a) : -EALREADY;
        if (r < 0 || !a.directory || n->pages == n->f->round_pages ||
            n->count >= min(a.excess, bound(worker_forget_files)))
            return r;
    }
}

/* ---- what workers have ---- */

static int compare_files(const void *a, const void *b)
{
    const uint64_t x = ((const struct file *)a)->inode, y = ((const struct file *)b)->inode;
    return (x > y) - (x < y);
}

/* The index of the first file with this inode or a higher one. */
static uint32_t place_of(const struct round *n, uint64_t inode)
{
    const struct file *files = (const void *)n->files.p;
    return search_first(i, n->count, files[i].inode >= inode);
}

static int mark_cached_at(struct round *n, uint64_t worker)
{
    struct file *files = (void *)n->files.p;
    struct buf body cleanup(buf_fini) = {};
    for (uint32_t at = 0; at < n->count;) {
        const struct msg_held_inodes m = {.first = files[at].inode};
        struct msg_held_inodes_response a;
        body.n = 0;
        int r = n->f->thread.stopping ? -ECANCELED
                                      : client_query_worker(n->f->cv, worker, MSG_held_inodes, msg_held_inodes_desc(),
                                                            &m, NULL, 0, CALL_MS, &body);
        if (r < 0 || (r = msg_held_inodes_response_decode(body.p, body.n, &a)) < 0)
            return r;
        if (a.inodes.n < sizeof(uint64_t))
            break;
        for (uint32_t k = 0; k + sizeof(uint64_t) <= a.inodes.n; k += sizeof(uint64_t)) {
            const uint64_t held = get_le64(a.inodes.p + k);
            for (at = max(at, place_of(n, held)); at < n->count && files[at].inode == held; at++)
                files[at].is_cached = true;
        }
    }
    return 0;
}

/* Of the files that the leader could forget, mark those that some worker has blocks of. Errors: -CV_NO_WORKER a worker
 * is down but still in the placement, so it may come back with its blocks. */
static int mark_cached(struct round *n)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    int r = cluster_map_get(n->f->cv, &map);
    for (unsigned i = 0; r == 0 && i < map.count; i++)
        r = map.workers[i].in && !map.workers[i].up ? -CV_NO_WORKER : 0;
    qsort(n->files.p, n->count, sizeof(struct file), compare_files);
    for (unsigned i = 0; r == 0 && i < map.count; i++)
        r = map.workers[i].up ? mark_cached_at(n, map.workers[i].worker) : 0;
    return r;
}

/* ---- forgetting ---- */

struct list_of_files {
    struct buf files; /* `count` encoded rec_file_name */
    uint32_t count;
};

static void list_of_files_fini(struct list_of_files *l)
{
    buf_fini(&l->files);
}

/* Ask the leader to forget a page of files, and empty the page. If the leader must first recall some of them from
 * clients, the page's files are added to `again`. */
static int forget_page(struct round *n, struct list_of_files *page, struct list_of_files *again)
{
    const struct msg_forget m = {.period = n->period, .files = wire_list_of(&page->files, page->count)};
    struct buf body cleanup(buf_fini) = {};
    struct msg_forget_response a;
    int r = query_leader(n->f, MSG_forget, &m, &body);
    if (r < 0 || (r = msg_forget_response_decode(body.p, body.n, &a)) < 0)
        return r;
    n->f->pass_files += a.forgotten + a.recalled;
    if (a.recalled) {
        r = buf_append(&again->files, page->files.p, page->files.n);
        again->count += page->count;
    }
    page->files.n = page->count = 0;
    return r;
}

/* Ask the leader to forget the round's files that no worker caches. Afterwards n->offered has only the files that must
 * be sent again. */
static int forget_uncached(struct round *n, uint32_t *offered_count)
{
    const struct file *files = (const void *)n->files.p;
    const struct wire_list offered = wire_list_of(&n->offered, *offered_count);
    struct list_of_files page cleanup(list_of_files_fini) = {}, again cleanup(list_of_files_fini) = {};
    int r = 0;
    rec_for_each (file_name, one, &offered) {
        if (r < 0 || files[place_of(n, one.inode)].is_cached)
            continue;
        r = rec_file_name_append(&page.files, &one);
        if (r == 0 && ++page.count == FORGET_NAMES_MAX)
            r = forget_page(n, &page, &again);
    }
    if (r < 0 || (page.count && (r = forget_page(n, &page, &again)) < 0))
        return r;
    buf_fini(&n->offered);
    n->offered = again.files;
    again.files = (struct buf){};
    *offered_count = again.count;
    return 0;
}

static void resize_rounds(const struct round *n, bool took_too_long)
{
    struct worker_forgetting *f = n->f;
    f->round_pages = took_too_long ? max(n->pages / 2, 1u) : min(f->round_pages + f->round_pages / 8 + 1, ROUND_PAGES);
    f->pass_files += took_too_long && n->pages > 1; /* a smaller round will do better, so the next pass does not wait */
}

static int run_round(struct round *n)
{
    int r = n->f->cv ? 0 : job_session_open(n->f->masters, &n->f->cv);
    if (r < 0 || (r = scan(n)) < 0 || !n->count || (r = mark_cached(n)) < 0)
        return r;
    uint32_t left = n->count;
    r = forget_uncached(n, &left);
    resize_rounds(n, r == -ESTALE);
    for (uint32_t tries = 1; r == 0 && left && tries < RECALL_TRIES; tries++)
        r = thread_sleep(&n->f->thread, clock_ns() + tries * POLL_NS / 2) ? forget_uncached(n, &left) : -ECANCELED;
    return r == -ESTALE ? 0 : r;
}

/* ---- the thread ---- */

/* Run one round of forgetting. Returns how long to rest afterwards. */
static uint64_t next_round(struct worker_forgetting *f, int *last_error)
{
    struct round n cleanup(round_fini) = {f, f->at};
    const uint64_t began_ns = clock_ns();
    const int r = run_round(&n);
    if (r == -EALREADY || r == -ECANCELED)
        return POLL_NS;
    if (r < 0 && r != *last_error && !f->thread.stopping)
        log_warn(r, "find the uncached files that the masters may forget, retrying");
    *last_error = r;
    if (r < 0)
        return min(max(REST_TIMES * (clock_ns() - began_ns), REST_MIN_NS), REST_MAX_NS / 10);
    f->at = n.at;
    f->pass_ns += clock_ns() - began_ns;
    if (f->at.directory)
        return 0;
    const uint64_t rest_ns = f->pass_files ? 0 : max(REST_TIMES * f->pass_ns, REST_MIN_NS);
    f->pass_ns = f->pass_files = 0;
    return min(rest_ns, REST_MAX_NS);
}

static void *run(void *arg)
{
    struct worker_forgetting *f = arg;
    int last_error = 0;
    for (uint64_t rest_ns = 0; thread_sleep(&f->thread, clock_ns() + rest_ns);) {
        const bool is_wanted = f->core->forgets && f->core->expires && f->core->registered;
        rest_ns = is_wanted ? next_round(f, &last_error) : POLL_NS;
        if (!is_wanted)
            curvine_close(take(f->cv));
    }
    curvine_close(take(f->cv));
    return NULL;
}

/* ---- lifetime ---- */

void worker_forgetting_set(struct worker_forgetting *f, const struct wire_list *attachments)
{
    int r = 0;
    pthread_mutex_lock(&f->lock);
    rec_for_each (attachment, a, attachments)
        if (r == 0 && a.mode == ATTACHMENT_CACHE && !f->thread.stopping && !f->thread.running)
            r = thread_start(&f->thread, "forgetting", run, f);
    pthread_mutex_unlock(&f->lock);
    if (r < 0)
        log_error(r, "start the thread that finds the files which the masters may forget");
}

int worker_forgetting_new(const struct worker_core *core, const char *masters, struct worker_forgetting **ret)
{
    struct worker_forgetting *f = calloc(1, sizeof(*f));
    if (!f)
        return -ENOMEM;
    f->core = core;
    f->masters = masters;
    f->round_pages = ROUND_PAGES;
    pthread_mutex_init(&f->lock, NULL);
    *ret = f;
    return 0;
}

void worker_forgetting_stop(struct worker_forgetting *f)
{
    pthread_mutex_lock(&f->lock);
    thread_stop(&f->thread);
    pthread_mutex_unlock(&f->lock);
    thread_join(&f->thread);
}

struct worker_forgetting *worker_forgetting_free(struct worker_forgetting *f)
{
    if (f)
        pthread_mutex_destroy(&f->lock);
    free(f);
    return NULL;
}
