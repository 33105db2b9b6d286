/* SPDX-License-Identifier: Apache-2.0 */
/* Exports files to sessions, and frees those that nobody holds any more. A release waits for the exports under way,
 * which are short: one of them may be of the same file and not in the table yet. */
#include <errno.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "worker/core/worker_exports_internal.h"

#define BATCH 64 /* files that are released together, while new exports wait */

/* Free the space of unlinked files that no known session holds. */
static int release_unknown(struct worker_exports *x)
{
    uint64_t ids[256], after = 0;
    int n;
    while ((n = worker_volumes_export_left(x->volumes, after, ids, 256)) > 0) {
        after = ids[n - 1];
        for (int i = 0; i < n; i++)
            if (!exports_anyone_has(x, ids[i])) {
                int r = worker_volumes_export_release(x->volumes, ids[i]);
                if (r < 0 && r != -CV_NO_SPACE)
                    return r;
            }
    }
    return n;
}

int worker_exports_open(const char *dir, struct worker_volumes *volumes, struct worker_exports **ret)
{
    struct worker_exports *x = calloc(1, sizeof(*x));
    if (!x)
        return -ENOMEM;
    x->volumes = volumes;
    x->fd = -1;
    list_init(&x->exporting);
    pthread_mutex_init(&x->lock, NULL);
    pthread_cond_init(&x->quiet, NULL);
    pthread_cond_init(&x->written, NULL);
    snprintf(x->dir, sizeof(x->dir), "%s", dir);
    int r = exports_inherit(x) ?: release_unknown(x);
    if (r < 0) {
        worker_exports_free(x);
        return log_error(r, "open the list of exported files in '%s'", dir);
    }
    *ret = x;
    return 0;
}

struct worker_exports *worker_exports_free(struct worker_exports *x)
{
    if (!x)
        return NULL;
    close_fd(x->fd);
    buf_fini(&x->changes);
    pthread_mutex_destroy(&x->lock);
    pthread_cond_destroy(&x->quiet);
    pthread_cond_destroy(&x->written);
    free(x->held);
    free(x->holders);
    free(x);
    return NULL;
}

/* ---- exporting ---- */

uint64_t worker_exports_number(struct worker_exports *x)
{
    return atomic_fetch_add(&x->number, 1) + 1;
}

void worker_exports_begin(struct worker_exports *x, struct worker_exporter *who)
{
    pthread_mutex_lock(&x->lock);
    while (x->releasing)
        pthread_cond_wait(&x->quiet, &x->lock);
    who->file = 0;
    list_push_back(&x->exporting, &who->link);
    pthread_mutex_unlock(&x->lock);
}

/* Returns whether an export is under way whose file is not known yet. Exports at a failed volume do not count: they may
 * never end, and no file is released there. Lock held. */
static bool is_exporting(struct worker_exports *x)
{
    list_for_each (e, &x->exporting) {
        const struct worker_exporter *who = list_entry(e, struct worker_exporter, link);
        if (!who->file && !worker_route_failed(who->route))
            return true;
    }
    return false;
}

/* Returns whether a session holds the file, or is about to. Lock held. */
static bool is_wanted(struct worker_exports *x, uint64_t file)
{
    list_for_each (e, &x->exporting)
        if (list_entry(e, struct worker_exporter, link)->file == file)
            return true;
    return exports_anyone_has(x, file);
}

/* Release those of the files that nobody holds, so that they may be punched and reused. Lock held, but not while the
 * store works, since network loops read the table. */
static int free_files(struct worker_exports *x, const uint64_t *files, uint32_t n)
{
    int r = 0;
    x->releasing++;
    while (is_exporting(x)) {
        thread_cond_wait(&x->quiet, &x->lock, clock_ns() + NS_PER_S);
    }
    for (uint32_t i = 0; r == 0 && i < n; i++) {
        if (is_wanted(x, files[i]))
            continue;
        pthread_mutex_unlock(&x->lock);
        r = worker_volumes_export_release(x->volumes, files[i]);
        pthread_mutex_lock(&x->lock);
    }
    if (--x->releasing == 0)
        pthread_cond_broadcast(&x->quiet);
    return r;
}

/* Add the pair of file and session to the table and to the file `exports`. The caller has held the lock since
 * exports_wait_for_file(); it is released during the write. */
static int record_export(struct worker_exports *x, struct held h)
{
    const int added = exports_insert(x, h);
    if (added < 0 || (!added && x->fd >= 0))
        return added;
    exports_note(x, h, true);
    int r = exports_save(x);
    uint32_t i = exports_place(x, h);
    if (r < 0 && r != -CV_BUSY && added && exports_is_at(x, i, h))
        exports_erase(x, i);
    return r;
}

int worker_exports_end(struct worker_exports *x, struct worker_exporter *who, uint64_t session, uint64_t order,
                       uint64_t file_id, bool given)
{
    struct held h = {.file = file_id, .session = session, .order = order};
    pthread_mutex_lock(&x->lock);
    const bool gives = file_id && given;
    who->file = file_id; /* once the file is known, releases of other files need not wait for this export */
    if (x->releasing)
        pthread_cond_broadcast(&x->quiet);
    if (gives)
        exports_wait_for_file(x);
    list_remove(&who->link);
    int r = gives ? record_export(x, h) : 0;
    if (file_id && (!given || r < 0)) {
        int e = free_files(x, &file_id, 1);
        r = r < 0 ? r : e;
    }
    pthread_mutex_unlock(&x->lock);
    return r;
}

bool worker_exports_has(struct worker_exports *x, uint64_t session, uint64_t file_id)
{
    struct held h = {.file = file_id, .session = session};
    pthread_mutex_lock(&x->lock);
    bool has = exports_is_at(x, exports_place(x, h), h);
    pthread_mutex_unlock(&x->lock);
    return has;
}

bool worker_exports_anyone_has(struct worker_exports *x, uint64_t file_id)
{
    pthread_mutex_lock(&x->lock);
    bool has = exports_anyone_has(x, file_id);
    pthread_mutex_unlock(&x->lock);
    return has;
}

bool worker_exports_count_whole(struct worker_exports *x, uint64_t session, uint64_t file_id, uint64_t bytes,
                                uint64_t bytes_max)
{
    struct held h = {.file = file_id, .session = session};
    uint64_t sum = bytes, counted = 0;
    pthread_mutex_lock(&x->lock);
    for (const struct held *m = x->held; m < x->held + x->count; m++)
        if (m->whole && m->file != file_id && m->file != counted) {
            sum += m->whole;
            counted = m->file;
        }
    uint32_t i = exports_place(x, h);
    bool fits = sum <= bytes_max && exports_is_at(x, i, h);
    if (fits)
        x->held[i].whole = bytes;
    pthread_mutex_unlock(&x->lock);
    return fits;
}

/* ---- releasing ---- */

/* Files that left the table, freed a batch at a time. */
struct batch {
    uint64_t files[BATCH];
    uint32_t n;
    bool any; /* a file has left the table, in this batch or an earlier one */
};

static int take_back(struct worker_exports *x, uint32_t at, struct batch *b)
{
    struct held h = x->held[at];
    exports_erase(x, at);
    exports_note(x, h, false);
    b->files[b->n++] = h.file;
    b->any = true;
    if (b->n < BATCH)
        return 0;
    b->n = 0;
    return free_files(x, b->files, BATCH); /* free_files() releases the lock, so the table may change */
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Release all files that a session got from its calls up to `order`, except those in still_held (sorted). */
static int take_back_others(struct worker_exports *x, uint64_t session, uint64_t order, const uint64_t *still_held,
                            size_t n, struct batch *b)
{
    int r = 0;
    for (struct held from = {}; r == 0;) {
        uint32_t i = exports_place(x, from);
        while (i < x->count && (x->held[i].session != session || x->held[i].order > order ||
                                (n && bsearch(&x->held[i].file, still_held, n, sizeof(*still_held), compare_ids))))
            i++;
        if (i == x->count)
            break;
        from.file = x->held[i].file + 1;
        r = take_back(x, i, b);
    }
    return r;
}

static int take_back_files(struct worker_exports *x, uint64_t session, const struct worker_release *what,
                           struct batch *b)
{
    int r = 0;
    for (uint32_t k = 0; r == 0 && k + 8 <= what->files.n; k += 8) {
        struct held h = {.file = get_le64(what->files.p + k), .session = session};
        uint32_t i = exports_place(x, h);
        if (exports_is_at(x, i, h) && x->held[i].order <= what->order)
            r = take_back(x, i, b);
    }
    return r;
}

/* Write the releases to the file. Lock held, but released during the write. */
static void save_releases(struct worker_exports *x)
{
    exports_wait_for_file(x);
    int r = x->changes.n || !x->whole ? exports_save(x) : 0;
    if (r < 0 && r != -CV_BUSY)
        log_warn(r, "record in '%s' that a client has closed files", x->dir);
}

int worker_exports_release(struct worker_exports *x, uint64_t session, const struct worker_release *what)
{
    size_t n = what->others ? what->held.n / 8 : 0;
    uint64_t *still_held cleanup(freep) = malloc(n * sizeof(*still_held) + 1);
    if (!still_held)
        return -ENOMEM;
    for (size_t i = 0; i < n; i++)
        still_held[i] = get_le64(what->held.p + 8 * i);
    qsort(still_held, n, sizeof(*still_held), compare_ids);
    struct batch b = {.n = 0};
    struct holder *who;
    pthread_mutex_lock(&x->lock);
    int r = exports_holder_of(x, session, &who);
    if (r == 0) {
        who->ended = max(who->ended, what->order);
        r = take_back_files(x, session, what, &b);
    }
    if (r == 0 && what->others)
        r = take_back_others(x, session, what->order, still_held, n, &b);
    int last = b.n ? free_files(x, b.files, b.n) : 0;
    if (b.any)
        save_releases(x);
    pthread_mutex_unlock(&x->lock);
    return r < 0 ? r : last;
}

/* This only queues the records for the next write of the file `exports`, so a disk that hangs cannot block this thread.
 * If they are lost, a restarted worker checks the session again. */
int worker_exports_session_ended(struct worker_exports *x, uint64_t session)
{
    struct batch b = {.n = 0};
    pthread_mutex_lock(&x->lock);
    int r = take_back_others(x, session, UINT64_MAX, NULL, 0, &b);
    int last = b.n ? free_files(x, b.files, b.n) : 0;
    uint32_t i = exports_holder_place(x, session);
    bool there = i < x->holder_count && x->holders[i].session == session;
    /* If the session has got a new file meanwhile, keep its entry, so that it is checked again later. */
    for (uint32_t k = 0; there && k < x->count; k++)
        there = x->held[k].session != session;
    if (there) {
        x->holder_count--;
        memmove(&x->holders[i], &x->holders[i + 1], (x->holder_count - i) * sizeof(*x->holders));
    }
    pthread_mutex_unlock(&x->lock);
    return r < 0 ? r : last;
}

int worker_exports_review(struct worker_exports *x, const char *dir)
{
    pthread_mutex_lock(&x->lock);
    if (strcmp(dir, x->dir) != 0)
        exports_move_file(x, dir);
    pthread_mutex_unlock(&x->lock);
    int r = worker_volumes_work_at_home(x->volumes, exports_save_anew, x);
    return r < 0 ? r : worker_exports_sweep(x);
}

int worker_exports_sweep(struct worker_exports *x)
{
    uint64_t ids[BATCH], after = 0;
    int n = 0, r = 0;
    while (r == 0 && (n = worker_volumes_export_left(x->volumes, after, ids, BATCH)) > 0) {
        after = ids[n - 1];
        pthread_mutex_lock(&x->lock);
        r = free_files(x, ids, (uint32_t)n);
        pthread_mutex_unlock(&x->lock);
    }
    return r < 0 ? r : n;
}

uint32_t worker_exports_sessions(struct worker_exports *x, uint64_t after, uint64_t *out, uint32_t max)
{
    uint32_t n = 0;
    pthread_mutex_lock(&x->lock);
    for (uint32_t i = exports_holder_place(x, after + 1); i < x->holder_count && n < max; i++)
        out[n++] = x->holders[i].session;
    pthread_mutex_unlock(&x->lock);
    return n;
}

uint32_t worker_exports_count(struct worker_exports *x)
{
    pthread_mutex_lock(&x->lock);
    uint32_t n = x->count;
    pthread_mutex_unlock(&x->lock);
    return n;
}
