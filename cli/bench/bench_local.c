/* SPDX-License-Identifier: Apache-2.0 */
/* The benchmark's target for a directory of any local file system, through system calls. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "cli/bench/bench.h"

static int dir_of(struct bench_target *t)
{
    return container_of(t, struct bench_local, target)->dir_fd;
}

static int local_open(struct bench_target *t, const char *name, int flags, union bench_file *ret)
{
    ret->fd = openat(dir_of(t), name, flags | O_CLOEXEC, 0600);
    return ret->fd < 0 ? -errno : 0;
}

static int local_close(struct bench_target *t, union bench_file f)
{
    return close(f.fd) < 0 ? -errno : 0;
}

static int64_t local_read(struct bench_target *t, union bench_file f, void *p, size_t n, uint64_t offset)
{
    ssize_t got = pread(f.fd, p, n, (off_t)offset);
    return got < 0 ? -errno : got;
}

static int64_t local_write(struct bench_target *t, union bench_file f, const void *p, size_t n, uint64_t offset)
{
    ssize_t put = pwrite(f.fd, p, n, (off_t)offset);
    return put < 0 ? -errno : put;
}

static int local_sync(struct bench_target *t, union bench_file f)
{
    return fsync(f.fd) < 0 ? -errno : 0;
}

static int local_stat(struct bench_target *t, const char *name)
{
    struct stat st;
    return fstatat(dir_of(t), name, &st, 0) < 0 ? -errno : 0;
}

static int local_rename(struct bench_target *t, const char *from, const char *to)
{
    return renameat(dir_of(t), from, dir_of(t), to) < 0 ? -errno : 0;
}

static int local_unlink(struct bench_target *t, const char *name)
{
    return unlinkat(dir_of(t), name, 0) < 0 ? -errno : 0;
}

/* Drops a file from the page cache. Only clean pages can be dropped. This needs no root, and leaves the pages of
 * other programs alone. */
static int local_forget(struct bench_target *t, union bench_file f)
{
    (void)sync_file_range(f.fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    return -posix_fadvise(f.fd, 0, 0, POSIX_FADV_DONTNEED);
}

static int local_clear(struct bench_target *t)
{
    struct dirent **names;
    int count = scandirat(dir_of(t), ".", &names, NULL, NULL), r = 0;
    if (count < 0)
        return -errno;
    for (int i = 0; i < count; i++) {
        if (r == 0 && names[i]->d_name[0] != '.')
            r = local_unlink(t, names[i]->d_name);
        free(names[i]);
        bench_watch_did(0);
    }
    free(names);
    return r;
}

void bench_local_init(struct bench_local *l, int dir_fd)
{
    l->target = (struct bench_target){local_open, local_close,  local_read,   local_stat,   local_write,
                                      local_sync, local_rename, local_unlink, local_forget, local_clear};
    l->dir_fd = dir_fd;
}
