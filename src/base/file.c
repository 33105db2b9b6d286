/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and replaces small local files (file.h). */
#include "base/file.h"

#include <errno.h>
#include <ftw.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/random.h"

#define READ_BYTES 4096

int file_read_fd(int fd, size_t bytes_max, struct buf *ret)
{
    struct stat st;
    size_t start = ret->n;
    if (fstat(fd, &st) < 0)
        return -errno;
    int r = buf_reserve(ret, min((size_t)st.st_size, bytes_max) + READ_BYTES);
    while (r == 0) {
        ssize_t n = read(fd, ret->p + ret->n, ret->capacity - ret->n);
        if (n == 0) {
            ret->p[ret->n] = '\0';
            break;
        }
        if (n < 0 && errno != EINTR)
            return -errno;
        ret->n += (size_t)max(n, 0);
        r = ret->n - start > bytes_max ? -EFBIG : buf_reserve(ret, READ_BYTES);
    }
    return r;
}

int file_read_whole(const char *path, size_t bytes_max, struct buf *ret)
{
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? -errno : file_read_fd(fd, bytes_max, ret);
}

static int sync_dir_at(int dir_fd, const char *dir)
{
    int fd cleanup(closep) = openat(dir_fd, dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

int file_sync_dir(const char *dir)
{
    return sync_dir_at(AT_FDCWD, dir);
}

static int write_content(int fd, const struct file_content *c)
{
    if ((c->group && fchown(fd, (uid_t)-1, *c->group) < 0) || (c->ignore_umask && fchmod(fd, c->mode) < 0))
        return -errno;
    for (size_t done = 0; done < c->n;) {
        ssize_t n = pwrite(fd, (const char *)c->p + done, c->n - done, (off_t)done);
        if (n < 0 && errno != EINTR)
            return -errno;
        done += (size_t)max(n, 0);
    }
    return fsync(fd) < 0 ? -errno : 0;
}

int file_replace(int dir_fd, const char *path, const struct file_content *c)
{
    char temporary[PATH_MAX], suffix[16] = "new";
    if (c->shared_dir)
        snprintf(suffix, sizeof(suffix), "%08x", (unsigned)random_u64());
    if (snprintf(temporary, sizeof(temporary), "%s.%s", path, suffix) >= (int)sizeof(temporary))
        return -ENAMETOOLONG;
    /* With ignore_umask, the file stays private until it has its group. */
    int fd cleanup(closep) =
        openat(dir_fd, temporary, O_WRONLY | O_CREAT | O_CLOEXEC | (c->shared_dir ? O_EXCL : O_TRUNC),
               c->ignore_umask ? 0600 : c->mode);
    if (fd < 0)
        return -errno;
    int r = write_content(fd, c);
    if (r == 0 &&
        (c->exclusive ? linkat(dir_fd, temporary, dir_fd, path, 0) : renameat(dir_fd, temporary, dir_fd, path)) < 0)
        r = -errno;
    if (r < 0 || c->exclusive)
        (void)unlinkat(dir_fd, temporary, 0);
    return r ?: sync_dir_at(dir_fd, dirname(temporary));
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    return remove(path);
}

void file_remove_tree(const char *path)
{
    (void)nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

int file_replace_in(const char *dir, const char *name, const struct file_content *content)
{
    int dir_fd cleanup(closep) = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return dir_fd < 0 ? -errno : file_replace(dir_fd, name, content);
}
