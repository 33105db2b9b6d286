/* SPDX-License-Identifier: Apache-2.0 */
/* Copies files on a thread pool, for cv fs put, get and cp (copy.h). A file waits in the pool's queue until a thread
 * opens it. The other threads help to copy its parts before they begin another file. The last thread that leaves the
 * file finishes it. */
#include "cli/fs/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "base/thread_pool.h"
#include "cli/progress/interrupt.h"
#include "client/client_open_file.h"
#include "client/tree/replacement.h"

#define HOLE 4096 /* an aligned range of this many zeros becomes a hole in a local file */

/* An open source or target. */
struct side {
    enum copy_place place;
    char *path, *temporary; /* only a target has a temporary name */
    uint64_t directory;     /* for a target in the namespace: the directory that holds both names */
    int fd;
    struct curvine_file *file;
};

struct file {
    struct thread_task task;
    struct copier *copier;
    struct side from, to;
    uint64_t size, mtime_ns;
    uint32_t mode;
    bool opened; /* the first thread has tried to open the file, so later threads skip that step */
    /* Any thread may use the fields below. */
    _Atomic uint64_t next;    /* the next part to take */
    _Atomic unsigned users;   /* threads that work on the file, or will */
    _Atomic uint64_t counted; /* bytes reported to progress */
    _Atomic int error;
    char why[400]; /* the reason of the first error; written by the thread that set that error */
};

struct copier {
    struct curvine *cv;
    struct progress *progress;
    bool sync;
    struct buf last_path;    /* the directory of the last target; only copier_file() uses this field and the next */
    uint64_t last_directory; /* the inode of last_path; 0: none */
    struct thread_pool pool;
};

/* ---- ends ------------------------------------------------------------------------------------------------------- */

static struct curvine_text last_name(const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    return (struct curvine_text){name, (uint32_t)strlen(name)};
}

/* Finds the directory of a target. Consecutive files share one lookup of their directory. */
static int find_directory(struct copier *c, struct side *s)
{
    struct curvine_text name = last_name(s->path);
    size_t n = (size_t)(name.p - s->path);
    if (!c->last_directory || c->last_path.n != n || memcmp(c->last_path.p, s->path, n) != 0) {
        uint64_t inode;
        c->last_directory = c->last_path.n = 0;
        int r = curvine_resolve_parent(c->cv, s->path, &inode, &name);
        if (r == 0)
            r = buf_append(&c->last_path, s->path, n);
        if (r < 0)
            return r;
        c->last_directory = inode;
    }
    s->directory = c->last_directory;
    return 0;
}

static int run_request(struct copier *c, struct curvine_request *q)
{
    int r = curvine_run(c->cv, q);
    curvine_request_free(q);
    return r;
}

/* Builds ".NAME.cv-1a2b3c4d" in the same directory. Long names are truncated. */
static int temporary_name(const char *path, char **ret)
{
    const char *name = last_name(path).p;
    return asprintf(ret, "%.*s.%.200s.cv-%08x", (int)(name - path), path, name, (unsigned)random_u64()) < 0 ? -ENOMEM
                                                                                                            : 0;
}

static int open_source(struct copier *c, struct side *s)
{
    if (s->place == COPY_CLUSTER)
        return curvine_file_open(c->cv, s->path, O_RDONLY | CURVINE_ONE_STATE, 0, &s->file);
    s->fd = open(s->path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    return s->fd < 0 ? -errno : 0;
}

static void narrow_mode(struct copier *c, struct file *f)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = f->to.directory, .name = last_name(f->to.path)};
    struct stat old;
    if (f->to.place == COPY_HERE && lstat(f->to.path, &old) == 0)
        f->mode = replacement_mode(f->mode, old.st_mode, old.st_gid == getegid());
    else if (f->to.place == COPY_CLUSTER && run_request(c, &q) == 0)
        f->mode = replacement_mode_of(f->mode, &q.attr, getegid());
}

static int open_target(struct copier *c, struct file *f)
{
    struct side *s = &f->to;
    int r = temporary_name(s->path, &s->temporary);
    if (r < 0)
        return r;
    narrow_mode(c, f);
    if (s->place == COPY_HERE) {
        s->fd = open(s->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        return s->fd < 0 ? -errno : 0;
    }
    struct curvine_request q = {.op = CURVINE_CREATE,
                                .inode = s->directory,
                                .name = last_name(s->temporary),
                                .mode = f->mode & 0777,
                                .flags = O_WRONLY | O_CREAT | O_EXCL};
    r = run_request(c, &q);
    if (r < 0)
        return r;
    s->file = q.file;
    client_file_copies(s->file, (struct client_original){f->size, f->mtime_ns});
    return 0;
}

static int rename_target(struct copier *c, const struct file *f)
{
    const struct side *s = &f->to;
    if (s->place == COPY_HERE)
        return rename(s->temporary, s->path) < 0 ? -errno : 0;
    struct curvine_request q = {.op = CURVINE_RENAME,
                                .inode = s->directory,
                                .name = last_name(s->temporary),
                                .inode2 = s->directory,
                                .value = last_name(s->path)};
    return run_request(c, &q);
}

static void remove_target(struct copier *c, const struct side *s)
{
    if (s->place == COPY_HERE)
        unlink(s->temporary);
    else
        run_request(
            c, &(struct curvine_request){.op = CURVINE_UNLINK, .inode = s->directory, .name = last_name(s->temporary)});
}

static int close_side(struct side *s)
{
    int r = s->file ? curvine_file_close(s->file) : s->fd >= 0 && close(s->fd) < 0 ? -errno : 0;
    s->file = NULL;
    s->fd = -1;
    return r;
}

static int64_t read_at(const struct side *s, void *p, size_t n, uint64_t offset)
{
    if (s->file)
        return curvine_pread(s->file, p, n, offset);
    ssize_t got = pread(s->fd, p, n, (off_t)offset);
    return got < 0 ? -errno : got;
}

static int64_t write_at(const struct side *s, const void *p, size_t n, uint64_t offset)
{
    if (s->file)
        return curvine_pwrite(s->file, p, n, offset);
    ssize_t got = pwrite(s->fd, p, n, (off_t)offset);
    return got < 0 ? -errno : got;
}

/* Sets the target's size and time. In the namespace the writes have set both, unless the file is empty, ends in a
 * hole, or has the time 0. */
static int set_size_and_time(struct copier *c, const struct file *f)
{
    const struct side *s = &f->to;
    struct timespec t = ns_to_timespec(f->mtime_ns);
    if (!s->file)
        return ftruncate(s->fd, (off_t)f->size) < 0 || futimens(s->fd, (struct timespec[]){t, t}) < 0 ? -errno : 0;
    bool sized = curvine_file_size(s->file) == f->size;
    if (sized && f->size && f->mtime_ns)
        return 0;
    struct curvine_request q = {.op = CURVINE_SETATTR,
                                .file = s->file,
                                .valid = CURVINE_SET_ATIME | CURVINE_SET_MTIME | (sized ? 0 : CURVINE_SET_SIZE),
                                .size = f->size,
                                .atime_ns = f->mtime_ns,
                                .mtime_ns = f->mtime_ns};
    return run_request(c, &q);
}

/* ---- data ------------------------------------------------------------------------------------------------------- */

static int fail(struct file *f, int r, const char *step, const char *path)
{
    int none = 0;
    if (atomic_compare_exchange_strong(&f->error, &none, r))
        snprintf(f->why, sizeof(f->why), "%s%s%.120s: %s", step, path ? " " : "", path ? path : "", cv_error_text(r));
    return r;
}

static void count(struct copier *c, struct file *f, uint64_t bytes)
{
    f->counted += bytes;
    progress_add(c->progress, 0, bytes);
}

/* Skips a hole in a local source: returns the next offset with data, but at most `limit`. If there is data at `offset`,
 * returns `offset`. */
static uint64_t skip_hole(const struct side *s, uint64_t offset, uint64_t limit)
{
    if (s->file)
        return offset;
    off_t data = lseek(s->fd, (off_t)offset, SEEK_DATA);
    if (data < 0)
        return errno == ENXIO ? limit : offset;
    return min((uint64_t)data, limit);
}

static bool is_zero(const uint8_t *p, size_t n)
{
    return n == 0 || (p[0] == 0 && memcmp(p, p + 1, n - 1) == 0);
}

/* Writes to a new local file, and skips runs of zeros. */
static int write_sparse(struct file *f, const uint8_t *p, size_t n, uint64_t offset)
{
    for (size_t at = 0; at < n;) {
        size_t from = at;
        while (at < n && !is_zero(p + at, min((size_t)HOLE, n - at)))
            at += min((size_t)HOLE, n - at);
        for (; from < at;) {
            int64_t put = write_at(&f->to, p + from, at - from, offset + from);
            if (put <= 0)
                return put < 0 ? (int)put : -EIO;
            from += (size_t)put;
        }
        while (at < n && is_zero(p + at, min((size_t)HOLE, n - at)))
            at += min((size_t)HOLE, n - at);
    }
    return 0;
}

static int write_all(struct file *f, const uint8_t *p, size_t n, uint64_t offset)
{
    if (!f->to.file)
        return write_sparse(f, p, n, offset);
    for (size_t at = 0; at < n;) {
        int64_t put = write_at(&f->to, p + at, n - at, offset + at);
        if (put <= 0)
            return put < 0 ? (int)put : -EIO;
        at += (size_t)put;
    }
    return 0;
}

static int copy_part(struct copier *c, struct file *f, uint64_t part, uint8_t *buffer)
{
    uint64_t at = part * COPY_PART, end = min(at + COPY_PART, f->size);
    while (at < end) {
        if (interrupted())
            return fail(f, -ECANCELED, "interrupted", NULL);
        if (f->error)
            return f->error;
        uint64_t data = skip_hole(&f->from, at, end);
        if (data > at) {
            count(c, f, data - at);
            at = data;
            continue;
        }
        int64_t n = read_at(&f->from, buffer, min((uint64_t)COPY_BUFFER, end - at), at);
        if (n <= 0)
            return fail(f, n < 0 ? (int)n : -ESTALE, n < 0 ? "read" : "it was cut while it was read", NULL);
        int r = write_all(f, buffer, (size_t)n, at);
        if (r < 0)
            return fail(f, r, "write", NULL);
        count(c, f, (uint64_t)n);
        at += (uint64_t)n;
    }
    return 0;
}

/* ---- one file --------------------------------------------------------------------------------------------------- */

static int open_file(struct copier *c, struct file *f)
{
    if (f->error)
        return f->error;
    int r = open_source(c, &f->from);
    if (r < 0)
        return fail(f, r, "open", NULL);
    if (f->from.file) /* the source may have changed since it was listed */
        f->size = curvine_file_size(f->from.file);
    if (f->from.fd >= 0) /* the read pattern is known, so the kernel need not guess */
        posix_fadvise(f->from.fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    r = open_target(c, f);
    return r < 0 ? fail(f, r, "make", f->to.path) : 0;
}

/* Sets the size and times of a fully written file, and renames it. */
static int complete(struct copier *c, struct file *f)
{
    struct side *to = &f->to;
    int r = set_size_and_time(c, f);
    if (r < 0)
        return fail(f, r, "set the size of", to->path);
    if (to->fd >= 0 && fchmod(to->fd, f->mode & 0777) < 0)
        r = -errno;
    if (r == 0 && c->sync)
        r = to->file ? curvine_fsync(to->file) : fsync(to->fd) < 0 ? -errno : 0;
    int closed = close_side(to);
    r = r ? r : closed;
    if (r < 0)
        return fail(f, r, "write", to->path);
    r = rename_target(c, f);
    return r < 0 ? fail(f, r, "rename to", to->path) : 0;
}

static void finish(struct copier *c, struct file *f)
{
    if (f->error == 0 && interrupted())
        fail(f, -ECANCELED, "interrupted", NULL);
    if (f->error == 0)
        complete(c, f);
    close_side(&f->from);
    close_side(&f->to);
    if (f->error) {
        char shown[4200];
        if (f->to.temporary)
            remove_target(c, &f->to);
        progress_forget(c->progress, f->counted);
        snprintf(shown, sizeof(shown), "%s%s", f->from.place == COPY_CLUSTER ? ":" : "", f->from.path);
        progress_fail(c->progress, f->error, shown, f->why);
    } else {
        progress_add(c->progress, 1, 0);
    }
    free(f->from.path);
    free(f->to.path);
    free(f->to.temporary);
    free(f);
}

/* ---- threads ---------------------------------------------------------------------------------------------------- */

static uint64_t parts_of(const struct file *f)
{
    return (f->size + COPY_PART - 1) / COPY_PART;
}

static void begin(struct copier *c, struct file *f)
{
    const bool large = open_file(c, f) == 0 && f->size > COPY_PART;
    const unsigned others = large ? (unsigned)min(parts_of(f), (uint64_t)c->pool.threads_max) - 1 : 0;
    f->opened = true;
    f->users = 1 + others;
    thread_pool_share(&c->pool, &f->task, others);
}

/* Copies parts until none is left. */
static void work_on(struct thread_task *task)
{
    struct file *f = container_of(task, struct file, task);
    struct copier *c = f->copier;
    if (!f->opened)
        begin(c, f);
    uint8_t *buffer cleanup(freep) = malloc(min(f->size + 1, (uint64_t)COPY_BUFFER));
    if (!buffer)
        fail(f, -ENOMEM, "copy", NULL);
    for (uint64_t part; buffer && !f->error && (part = f->next++) < parts_of(f);)
        copy_part(c, f, part, buffer);
    if (--f->users == 0)
        finish(c, f);
}

int copier_new(struct curvine *cv, struct progress *progress, unsigned threads, bool sync, struct copier **ret)
{
    struct copier *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    c->cv = cv;
    c->progress = progress;
    c->sync = sync;
    int r = thread_pool_init(&c->pool, "copy", min(threads, (unsigned)COPY_THREADS_MAX), 0);
    if (r < 0) {
        free(c);
        return r;
    }
    *ret = c;
    return 0;
}

int copier_file(struct copier *c, struct copy_end from, struct copy_end to, uint64_t size, uint32_t mode,
                uint64_t mtime_ns)
{
    struct file *f = interrupted() ? NULL : calloc(1, sizeof(*f));
    if (!f)
        return interrupted() ? -ECANCELED : -ENOMEM;
    *f = (struct file){
        .copier = c,
        .from = {.place = from.place, .path = strdup(from.path), .fd = -1},
        .to = {.place = to.place, .path = strdup(to.path), .fd = -1},
        .size = size,
        .mode = mode,
        .mtime_ns = mtime_ns,
    };
    if (!f->from.path || !f->to.path) {
        free(f->from.path);
        free(f->to.path);
        free(f);
        return -ENOMEM;
    }
    int r = to.place == COPY_CLUSTER ? find_directory(c, &f->to) : 0;
    if (r < 0)
        fail(f, r, "make", to.path);
    progress_expect(c->progress, 1, size);
    thread_pool_push(&c->pool, &f->task, work_on);
    return 0;
}

int copier_end(struct copier *c)
{
    thread_pool_fini(&c->pool);
    buf_fini(&c->last_path);
    free(c);
    return interrupted() ? -ECANCELED : 0;
}

/* ---- streams ---------------------------------------------------------------------------------------------------- */

int copy_stream(struct curvine *cv, int fd, const char *to, uint32_t mode, bool sync, struct progress *progress)
{
    char *temporary cleanup(freep) = NULL;
    uint8_t *buffer cleanup(freep) = malloc(COPY_BUFFER);
    struct curvine_file *file = NULL;
    struct curvine_attr old;
    if (curvine_stat(cv, to, 0, &old) == 0)
        mode = replacement_mode_of(mode, &old, getegid());
    int r = buffer ? temporary_name(to, &temporary) : -ENOMEM;
    if (r == 0)
        r = curvine_file_open(cv, temporary, O_WRONLY | O_CREAT | O_EXCL, mode, &file);
    if (r < 0)
        return r;
    for (uint64_t at = 0; r == 0;) {
        ssize_t n = read(fd, buffer, COPY_BUFFER);
        if (interrupted())
            r = -ECANCELED;
        else if (n < 0 && errno != EINTR)
            r = -errno;
        if (r < 0 || n == 0)
            break;
        for (ssize_t done = 0; r == 0 && done < n;) {
            int64_t put = curvine_pwrite(file, buffer + done, (size_t)(n - done), at);
            if (put <= 0) {
                r = put < 0 ? (int)put : -EIO;
                break;
            }
            done += put;
            at += (uint64_t)put;
            progress_add(progress, 0, (uint64_t)put);
        }
    }
    if (r == 0 && sync)
        r = curvine_fsync(file);
    int closed = curvine_file_close(file);
    r = r ? r : closed;
    if (r == 0)
        r = curvine_rename(cv, temporary, to, 0);
    if (r < 0)
        curvine_unlink(cv, temporary);
    return r;
}
