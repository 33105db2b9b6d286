/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the table of exported files in DIR/exports, for a restarted worker.
 *
 * One thread at a time writes DIR/exports, without the lock. If its disk hangs, the worker's own files move to another
 * volume (the home), and the other threads go on with a new file there.
 *
 * If DIR/exports is damaged or gone, the files that are open then are never punched until the host reboots.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "attachment/tier.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/thread.h"
#include "worker/block/disk/block_io.h"
#include "worker/block/store/block_export.h"
#include "worker/core/worker_exports_internal.h"

#define RECORD      24    /* bytes of a record: u64 session, u64 file, u32 added, u32 crc */
#define REWRITE_MIN 65536 /* the file is written anew above this many records, if most are obsolete */

static void make_record(struct held h, bool added, uint8_t out[RECORD])
{
    put_le64(out, h.session);
    put_le64(out + 8, h.file);
    put_le32(out + 16, added);
    put_le32(out + 20, crc32c(0, out, 20));
}

void exports_note(struct worker_exports *x, struct held h, bool added)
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

void exports_wait_for_file(struct worker_exports *x)
{
    while (x->writing)
        pthread_cond_wait(&x->written, &x->lock);
}

int exports_save(struct worker_exports *x)
{
    assert(!x->writing);
    const bool whole = x->whole, anew = !whole || (x->records > REWRITE_MIN && x->records > 4ull * x->count);
    const uint64_t moves = x->moves, records = x->records;
    const uint32_t count = x->count;
    uint8_t *all cleanup(freep) = anew ? all_records(x) : NULL;
    char *dir cleanup(freep) = anew ? strdup(x->dir) : NULL;
    struct buf changes cleanup(buf_fini) = x->changes;
    int fd = take_fd(x->fd);
    x->changes = (struct buf){};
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

int exports_save_anew(void *arg)
{
    struct worker_exports *x = arg;
    pthread_mutex_lock(&x->lock);
    exports_wait_for_file(x);
    x->whole = false;
    int r = exports_save(x);
    pthread_mutex_unlock(&x->lock);
    return r;
}

void exports_move_file(struct worker_exports *x, const char *dir)
{
    snprintf(x->dir, sizeof(x->dir), "%s", dir);
    close_aside(take_fd(x->fd));
    x->moves++;
    x->writing = x->whole = false;
    pthread_cond_broadcast(&x->written);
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
        uint32_t i = exports_place(table, h);
        int r = 0;
        if (get_le32(in + 20) != crc32c(0, in, 20))
            damage = -CV_BAD_CHECKSUM;
        else if (get_le32(in + 16))
            r = exports_insert(table, h);
        else if (exports_is_at(table, i, h))
            exports_erase(table, i);
        if (r < 0)
            return r;
    }
    return n < 0 ? -errno : damage;
}

static void read_old(struct worker_exports *x, struct heritage *h, const char *dir)
{
    char path[WORKER_PATH_MAX + 16];
    struct worker_exports one = {};
    snprintf(path, sizeof(path), "%s/exports", dir);
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return;
    int r = fd < 0 ? -errno : read_records(fd, &one);
    for (uint32_t i = 0; i < one.count; i++) {
        int e = exports_insert(x, one.held[i]);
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

int exports_inherit(struct worker_exports *x)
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
    r = r ?: exports_save_anew(x);
    if (r == -ENOSPC || r == -EDQUOT) /* the old files stay, and the next export tries again */
        return 0;
    for (uint32_t i = 1; r == 0 && i < h->count; i++) {
        snprintf(path, sizeof(path), "%s/exports", h->dirs[i]);
        (void)unlink(path);
    }
    return r;
}
