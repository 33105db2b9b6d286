/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, rotates and reads the files of the master's audit log. */
#include "master/processes/master_audit.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "master/db/master_format.h"
#include "wire/frame.h"

#define OLDER      ".1"
#define TAIL_BYTES (FRAME_BODY_MAX - 64ul)

static const char *const file_names[AUDIT_FILES] = {"changes.log", "refused.log"};

struct queue {
    struct buf lines;
    uint64_t count, lost;
};

struct master_audit {
    const struct master_options *options;
    pthread_t thread;
    pthread_mutex_t files_lock; /* held while files are written or read, before lock */
    int last_error;             /* guarded by files_lock */
    pthread_mutex_t lock;       /* guards what follows */
    pthread_cond_t changed;
    struct queue queues[AUDIT_FILES];
    bool stopping;
};

static const char *path_of(const struct master_audit *a, const char *name, const char *suffix, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/" MASTER_FILE_AUDIT "/%s%s", a->options->dir, name, suffix);
    return out;
}

static int add_line(struct buf *lines, struct text members)
{
    uint64_t now = clock_wall_ns();
    time_t seconds = (time_t)(now / NS_PER_S);
    struct tm tm;
    char when[32];
    strftime(when, sizeof(when), "%FT%T", gmtime_r(&seconds, &tm));
    return buf_printf(lines, "{\"time\":\"%s.%09uZ\"," TEXT_FMT "}\n", when, (unsigned)(now % NS_PER_S),
                      TEXT_ARG(members));
}

/* ---- writing ---------------------------------------------------------------------------------------------------- */

/* Ends the file's last line if it lacks a newline. A full disk or a power cut may have left half a line. */
static int end_last_line(int fd)
{
    off_t size = lseek(fd, 0, SEEK_END);
    char last;
    bool whole = size <= 0 || (pread(fd, &last, 1, size - 1) == 1 && last == '\n');
    return whole || write(fd, "\n", 1) == 1 ? 0 : -errno;
}

/* Appends lines to a log file. The file is opened each time, so logrotate may move it away. */
static int append(const struct master_audit *a, enum audit_file file, const struct buf *lines)
{
    char path[PATH_MAX], older[PATH_MAX];
    struct stat st;
    (void)mkdir(path_of(a, "", "", path), 0700);
    path_of(a, file_names[file], "", path);
    if (stat(path, &st) == 0 && (uint64_t)st.st_size >= a->options->audit_bytes &&
        rename(path, path_of(a, file_names[file], OLDER, older)) < 0)
        return -errno;
    int fd cleanup(closep) = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    int r = fd < 0 ? -errno : end_last_line(fd);
    if (r < 0)
        return r;
    ssize_t n = write(fd, lines->p, lines->n);
    if (n != (ssize_t)lines->n)
        return n < 0 ? -errno : -ENOSPC;
    /* Sync only the log of changes. A flood of refusals would compete with the journal for the disk. */
    return file == AUDIT_CHANGES && fdatasync(fd) < 0 ? -errno : 0;
}

/* Writes one file's queued lines. The caller holds files_lock. */
static void flush(struct master_audit *a, enum audit_file file)
{
    char lost[128];
    pthread_mutex_lock(&a->lock);
    struct queue q = a->queues[file];
    a->queues[file] = (struct queue){};
    pthread_mutex_unlock(&a->lock);
    if (!q.count && !q.lost)
        return;
    snprintf(lost, sizeof(lost), "\"op\":\"lost\",\"about\":\"lines=%" PRIu64 "\"", q.lost);
    int r = q.lost ? add_line(&q.lines, text_of(lost)) : 0;
    if (r == 0)
        r = append(a, file, &q.lines);
    buf_fini(&q.lines);
    if (r < 0 && r != a->last_error)
        log_warn(r, "write the audit log in '%s/" MASTER_FILE_AUDIT "', counting the lines that are lost",
                 a->options->dir);
    a->last_error = r;
    if (r < 0) {
        pthread_mutex_lock(&a->lock);
        a->queues[file].lost += q.count + q.lost;
        pthread_mutex_unlock(&a->lock);
    }
}

static void *run(void *arg)
{
    struct master_audit *a = arg;
    for (bool last = false; !last;) {
        pthread_mutex_lock(&a->lock);
        while (!a->stopping && !a->queues[AUDIT_CHANGES].count && !a->queues[AUDIT_REFUSED].count)
            pthread_cond_wait(&a->changed, &a->lock);
        last = a->stopping;
        pthread_mutex_unlock(&a->lock);
        pthread_mutex_lock(&a->files_lock);
        flush(a, AUDIT_CHANGES);
        flush(a, AUDIT_REFUSED);
        pthread_mutex_unlock(&a->files_lock);
    }
    return NULL;
}

void master_audit_add(struct master_audit *a, enum audit_file file, struct text members)
{
    struct queue *q = &a->queues[file];
    pthread_mutex_lock(&a->lock);
    if (q->lines.n < bound(master_audit_bytes) && add_line(&q->lines, members) == 0)
        q->count++;
    else
        q->lost++;
    pthread_cond_signal(&a->changed);
    pthread_mutex_unlock(&a->lock);
}

/* ---- reading ---------------------------------------------------------------------------------------------------- */

/* Prepends the end of a file to *tail, which grows towards `start`. */
static int prepend(const char *path, char *start, struct text *tail)
{
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    off_t size = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
    if (size < 0)
        return errno == ENOENT ? 0 : -errno;
    off_t left = tail->p - start, n = min(size, left);
    if (pread(fd, start + left - n, (size_t)n, size - n) != n)
        return -EIO;
    *tail = (struct text){tail->p - n, tail->n + (uint32_t)n};
    return 0;
}

static struct text last_lines(struct text all, uint32_t count)
{
    uint32_t from = all.n;
    for (; count && from; count--) {
        const char *newline = memrchr(all.p, '\n', from - 1);
        from = newline ? (uint32_t)(newline + 1 - all.p) : 0;
    }
    return (struct text){all.p + from, all.n - from};
}

int master_audit_tail(struct master_audit *a, enum audit_file file, uint32_t count, struct buf *texts, struct text *ret)
{
    char path[PATH_MAX];
    int r = buf_reserve(texts, TAIL_BYTES);
    if (r < 0)
        return r;
    char *start = (char *)texts->p;
    struct text tail = {start + TAIL_BYTES, 0};
    pthread_mutex_lock(&a->files_lock);
    flush(a, file);
    r = prepend(path_of(a, file_names[file], "", path), start, &tail);
    if (r == 0)
        r = prepend(path_of(a, file_names[file], OLDER, path), start, &tail);
    pthread_mutex_unlock(&a->files_lock);
    *ret = last_lines(tail, count);
    return r;
}

/* ---- lifetime --------------------------------------------------------------------------------------------------- */

int master_audit_start(const struct master_options *options, struct master_audit **ret)
{
    struct master_audit *a cleanup(freep) = calloc(1, sizeof(*a));
    if (!a)
        return -ENOMEM;
    a->options = options;
    pthread_mutex_init(&a->files_lock, NULL);
    pthread_mutex_init(&a->lock, NULL);
    pthread_cond_init(&a->changed, NULL);
    int r = thread_spawn("audit", 0, run, a, &a->thread);
    if (r == 0)
        *ret = take(a);
    return r;
}

struct master_audit *master_audit_stop(struct master_audit *a)
{
    if (!a)
        return NULL;
    pthread_mutex_lock(&a->lock);
    a->stopping = true;
    pthread_cond_signal(&a->changed);
    pthread_mutex_unlock(&a->lock);
    pthread_join(a->thread, NULL);
    pthread_cond_destroy(&a->changed);
    pthread_mutex_destroy(&a->lock);
    pthread_mutex_destroy(&a->files_lock);
    free(a);
    return NULL;
}
