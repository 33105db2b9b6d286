/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which sessions hold descriptors of which files, in memory and in DIR/exports. Memory has two sorted arrays:
 * the pairs of (file, session), tens of thousands at most, and the last release of each session. A release waits for
 * the exports under way, which are short: one of them may be of the same file and not in the table yet.
 *
 * One thread at a time writes DIR/exports, without the lock. If its disk hangs, the worker's own files move to another
 * volume (the home), and the other threads go on with a new file there.
 *
 * If DIR/exports is damaged or gone, the files that are open then are never punched until the host reboots.
 */
#include "worker/core/worker_exports.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/search.h"
#include "base/thread.h"
#include "attachment/tier.h"
#include "worker/block/store/block_export.h"
#include "worker/block/disk/block_io.h"

#define RECORD      24    /* bytes of a record: u64 session, u64 file, u32 added, u32 crc */
#define REWRITE_MIN 65536 /* the file is written anew above this many records, if most are obsolete */
#define BATCH       64    /* files that are released together, while new exports wait */

struct held {
    uint64_t file, session;
    uint64_t order; /* the newest call that exported the file; 0: a call before this process */
    uint64_t whole; /* the file's size if the kernel reads it by passthrough; not saved on disk */
};

struct holder {
    uint64_t session;
    uint64_t ended; /* the session's calls up to this one have ended */
};

struct worker_exports {
    struct worker_volumes *volumes;
    pthread_mutex_t lock; /* guards all below; never held across I/O, since loops take it */
    pthread_cond_t quiet, written;
    struct held *held; /* sorted by file and session */
    uint32_t count, capacity;
    struct holder *holders; /* sorted by session */
    uint32_t holder_count, holder_capacity;
    struct list exporting; /* worker_exporter.link */
    uint32_t releasing;    /* threads in free_files(); while there are any, no export begins */

    char dir[WORKER_PATH_MAX];
    uint64_t moves;     /* how often dir has changed */
    bool writing;       /* a thread is writing the file `exports`, and owns its descriptor meanwhile */
    int fd;             /* the file `exports`; -1 while `writing`, or if dir has no such file yet */
    uint64_t records;   /* the number of records in the file */
    struct buf changes; /* records to append */
    bool whole;         /* the file plus `changes` equals the table; else rewrite the file */

    _Atomic uint64_t number; /* numbers the calls of clients that do not number them; needs no lock */
};

/* ---- the table; lock held ---- */

static uint32_t place(const struct worker_exports *x, struct held h)
{
    return search_first(i, x->count,
                        x->held[i].file != h.file ? x->held[i].file > h.file : x->held[i].session >= h.session);
}

static bool is_at(const struct worker_exports *x, uint32_t i, struct held h)
{
    return i < x->count && x->held[i].file == h.file && x->held[i].session == h.session;
}

static bool anyone_has(const struct worker_exports *x, uint64_t file)
{
    uint32_t i = place(x, (struct held){.file = file});
    return i < x->count && x->held[i].file == file;
}

static uint32_t holder_place(const struct worker_exports *x, uint64_t session)
{
    return search_first(i, x->holder_count, x->holders[i].session >= session);
}

/* Find the session's entry in `holders`, or add one. */
static int holder_of(struct worker_exports *x, uint64_t session, struct holder **ret)
{
    uint32_t i = holder_place(x, session);
    if (i == x->holder_count || x->holders[i].session != session) {
        int r = array_reserve(&x->holders, &x->holder_capacity, x->holder_count + 1, 64);
        if (r < 0)
            return r;
        memmove(&x->holders[i + 1], &x->holders[i], (x->holder_count - i) * sizeof(*x->holders));
        x->holders[i] = (struct holder){.session = session};
        x->holder_count++;
    }
    *ret = &x->holders[i];
    return 0;
}

/* Returns 1 if the entry is new, and 0 if it existed and only its order was updated. */
static int insert(struct worker_exports *x, struct held h)
{
    struct holder *who;
    int r = holder_of(x, h.session, &who);
    if (r < 0)
        return r;
    if (h.order && h.order <= who->ended)
        return -CV_CANCELLED;
    uint32_t i = place(x, h);
    if (is_at(x, i, h)) {
        x->held[i].order = max(x->held[i].order, h.order);
        return 0;
    }
    if (x->count >= bound(worker_exports))
        return -CV_NO_SPACE;
    r = array_reserve(&x->held, &x->capacity, x->count + 1, 64);
    if (r < 0)
        return r;
    memmove(&x->held[i + 1], &x->held[i], (x->count - i) * sizeof(h));
    x->held[i] = h;
    x->count++;
    return 1;
}

static void erase(struct worker_exports *x, uint32_t i)
{
    x->count--;
    memmove(&x->held[i], &x->held[i + 1], (x->count - i) * sizeof(*x->held));
}

/* ---- the file ---- */

static void make_record(struct held h, bool added, uint8_t out[RECORD])
{
    put_le64(out, h.session);
    put_le64(out + 8, h.file);
    put_le32(out + 16, added);
    put_le32(out + 20, crc32c(0, out, 20));
}

/* Queue the record of one change for the file. Lock held. */
static void note(struct worker_exports *x, struct held h, bool added)
{
    uint8_t out[RECORD];
    make_record(h, added, out);
    x->whole = x->whole && buf_append(&x->changes, out, RECORD) == 0;
}

/* Encode the whole table as records. Lock held. NULL: no memory. */
static uint8_t *all_records(const struct worker_exports *x)
{
    uint8_t *out = malloc((size_t)x->count * RECORD + 1);
    for (uint32_t i = 0; out && i < x->count; i++)
        make_record(x->held[i], true, out + (size_t)i * RECORD);
    return out;
}

/* Write a new file of records, and replace *old_fd with its descriptor. */
static int write_new(const char *dir, const uint8_t *records, uint32_t count, int *old_fd)
{
    int dir_fd cleanup(closep) = -1, fd cleanup(closep) = -1;
    int r = block_io_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY, &dir_fd);
    r = r ?: block_io_open(dir_fd, "exports.new", O_WRONLY | O_CREAT | O_TRUNC, &fd);
    r = r ?: block_io_write(fd, records, (size_t)count * RECORD, 0);
    if (r < 0)
        return r;
    if (renameat(dir_fd, "exports.new", dir_fd, "exports") < 0)
        return -errno;
    close_fd(*old_fd);
    *old_fd = take_fd(fd);
    return 0;
}

static void *close_thread(void *arg)
{
    close_fd((int)(intptr_t)arg);
    return NULL;
}

/* Close in another thread, since even a close may wait for a disk that hangs. */
static void close_aside(int fd)
{
    if (fd >= 0 && thread_spawn("close", 0, close_thread, (void *)(intptr_t)fd, NULL) < 0)
        close_fd(fd);
}

/* Wait until no other thread writes the file. Lock held, but released during the wait. */
static void wait_for_file(struct worker_exports *x)
{
    while (x->writing)
        pthread_cond_wait(&x->written, &x->lock);
}

/* Write the table's changes to the file `exports`. The caller has held the lock since wait_for_file(); it is released
 * during the write. Errors: -CV_BUSY the list has moved to another volume, and other threads may have saved and used
 * the changes. */
static int save(struct worker_exports *x)
{
    assert(!x->writing);
    const bool whole = x->whole, anew = !whole || (x->records > REWRITE_MIN && x->records > 4ull * x->count);
    const uint64_t moves = x->moves, records = x->records;
    const uint32_t count = x->count;
    uint8_t *all cleanup(freep) = anew ? all_records(x) : NULL;
    char *dir cleanup(freep) = anew ? strdup(x->dir) : NULL;
    struct buf changes cleanup(buf_fini) = x->changes;
    int fd = take_fd(x->fd);
    x->changes = (struct buf){0};
    x->writing = x->whole = true;

    pthread_mutex_unlock(&x->lock);
    int r = all && dir ? write_new(dir, all, count, &fd) : -ENOMEM;
    const bool appends = r < 0 && whole;
    if (appends)
        r = block_io_write(fd, changes.p, changes.n, records * RECORD);
    pthread_mutex_lock(&x->lock);

    if (moves != x->moves) {
        x->whole = false; /* rewrite the file: if the list has moved back here, we may have replaced a newer one */
        close_aside(fd);
        return -CV_BUSY;
    }
    x->fd = fd;
    x->records = appends ? records + changes.n / RECORD : count;
    x->whole &= r == 0;
    x->writing = false;
    pthread_cond_broadcast(&x->written);
    return r;
}

static int save_anew(void *arg)
{
    struct worker_exports *x = arg;
    pthread_mutex_lock(&x->lock);
    wait_for_file(x);
    x->whole = false;
    int r = save(x);
    pthread_mutex_unlock(&x->lock);
    return r;
}

/* ---- at start ---- */

/* The directories with export lists of the last process. All volumes count: that process may have died before it had
 * moved its list, or this start may have chosen another volume for it. An outdated list only keeps files' space
 * accounted until their sessions end. */
struct heritage {
    char dirs[WORKER_VOLUMES_MAX + 1][WORKER_PATH_MAX]; /* the directory with the worker's own files comes first */
    uint32_t count;
    bool found, damaged;
};

static void add_dir(void *arg, const struct rec_volume *v)
{
    struct heritage *h = arg;
    if (!text_equal(v->state, TEXT(VOLUME_STATE_FAILED)) && !text_equal(v->path, text_of(h->dirs[0])))
        snprintf(h->dirs[h->count++], WORKER_PATH_MAX, TEXT_FMT, TEXT_ARG(v->path));
}

/* Read the records into an empty table, and ignore an incomplete last one. Errors: -CV_BAD_CHECKSUM damaged records
 * were skipped. */
static int read_records(int fd, struct worker_exports *table)
{
    uint8_t in[RECORD];
    ssize_t n;
    int damage = 0;
    while ((n = read(fd, in, RECORD)) == RECORD) {
        struct held h = {.session = get_le64(in), .file = get_le64(in + 8)};
        uint32_t i = place(table, h);
        int r = 0;
        if (get_le32(in + 20) != crc32c(0, in, 20))
            damage = -CV_BAD_CHECKSUM;
        else if (get_le32(in + 16))
            r = insert(table, h);
        else if (is_at(table, i, h))
            erase(table, i);
        if (r < 0)
            return r;
    }
    return n < 0 ? -errno : damage;
}

static void read_old(struct worker_exports *x, struct heritage *h, const char *dir)
{
    char path[WORKER_PATH_MAX + 16];
    struct worker_exports one = {0};
    snprintf(path, sizeof(path), "%s/exports", dir);
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return;
    int r = fd < 0 ? -errno : read_records(fd, &one);
    for (uint32_t i = 0; i < one.count; i++) {
        int e = insert(x, one.held[i]);
        r = e < 0 ? e : r;
    }
    free(one.held);
    free(one.holders);
    h->found = true;
    h->damaged |= r < 0;
    if (r < 0)
        log_warn(r, "read '%s'; writing it anew", path);
}

/* Keep a store's exported files from being punched until the next boot. A store that has failed changes no file. */
static int protect_all(struct block_store *s, void *arg)
{
    int n = block_export_all_until_boot(s);
    if (n > 0)
        log_warn(
            0,
            "it is not known which clients have %d files open: they are evicted only as a whole until the host boots",
            n);
    return n < 0 && !block_store_failed(s) ? n : 0;
}

/* Take over the export lists of the last process. If they are damaged or missing, an unknown client may still read a
 * file that another one releases. So all exported files are then protected until the next boot. */
static int inherit(struct worker_exports *x)
{
    char path[WORKER_PATH_MAX + 16];
    struct heritage *h cleanup(freep) = calloc(1, sizeof(*h));
    if (!h)
        return -ENOMEM;
    snprintf(h->dirs[h->count++], WORKER_PATH_MAX, "%s", x->dir);
    worker_volumes_describe(x->volumes, add_dir, h);
    for (uint32_t i = 0; i < h->count; i++)
        read_old(x, h, h->dirs[i]);
    int r = h->damaged || !h->found ? worker_volumes_each(x->volumes, protect_all, NULL) : 0;
    r = r ?: save_anew(x);
    if (r == -ENOSPC || r == -EDQUOT) /* the old files stay, and the next export tries again */
        return 0;
    for (uint32_t i = 1; r == 0 && i < h->count; i++) {
        snprintf(path, sizeof(path), "%s/exports", h->dirs[i]);
        (void)unlink(path);
    }
    return r;
}

/* Free the space of unlinked files that no known session holds. */
static int release_unknown(struct worker_exports *x)
{
    uint64_t ids[256], after = 0;
    int n;
    while ((n = worker_volumes_export_left(x->volumes, after, ids, 256)) > 0) {
        after = ids[n - 1];
        for (int i = 0; i < n; i++)
            if (!anyone_has(x, ids[i])) {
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
    int r = inherit(x) ?: release_unknown(x);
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
    return anyone_has(x, file);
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
 * wait_for_file(); it is released during the write. */
static int record_export(struct worker_exports *x, struct held h)
{
    const int added = insert(x, h);
    if (added < 0 || (!added && x->fd >= 0))
        return added;
    note(x, h, true);
    int r = save(x);
    uint32_t i = place(x, h);
    if (r < 0 && r != -CV_BUSY && added && is_at(x, i, h))
        erase(x, i);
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
        wait_for_file(x);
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
    bool has = is_at(x, place(x, h), h);
    pthread_mutex_unlock(&x->lock);
    return has;
}

bool worker_exports_anyone_has(struct worker_exports *x, uint64_t file_id)
{
    pthread_mutex_lock(&x->lock);
    bool has = anyone_has(x, file_id);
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
    uint32_t i = place(x, h);
    bool fits = sum <= bytes_max && is_at(x, i, h);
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
    erase(x, at);
    note(x, h, false);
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
    for (struct held from = {0}; r == 0;) {
        uint32_t i = place(x, from);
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
        uint32_t i = place(x, h);
        if (is_at(x, i, h) && x->held[i].order <= what->order)
            r = take_back(x, i, b);
    }
    return r;
}

/* Write the releases to the file. Lock held, but released during the write. */
static void save_releases(struct worker_exports *x)
{
    wait_for_file(x);
    int r = x->changes.n || !x->whole ? save(x) : 0;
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
    int r = holder_of(x, session, &who);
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
    uint32_t i = holder_place(x, session);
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

/* Move the list of exports to another directory. The old file may be on a disk that has failed, and its writer may
 * never return. Lock held. */
static void move_file(struct worker_exports *x, const char *dir)
{
    snprintf(x->dir, sizeof(x->dir), "%s", dir);
    close_aside(take_fd(x->fd));
    x->moves++;
    x->writing = x->whole = false;
    pthread_cond_broadcast(&x->written);
}

int worker_exports_review(struct worker_exports *x, const char *dir)
{
    pthread_mutex_lock(&x->lock);
    if (strcmp(dir, x->dir) != 0)
        move_file(x, dir);
    pthread_mutex_unlock(&x->lock);
    int r = worker_volumes_work_at_home(x->volumes, save_anew, x);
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
    for (uint32_t i = holder_place(x, after + 1); i < x->holder_count && n < max; i++)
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
