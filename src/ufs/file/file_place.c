/* SPDX-License-Identifier: Apache-2.0 */
/* Puts a written file in its place in a file:// store: creates the parent directories, checks the write's condition,
 * and renames the temporary file. */
#include <inttypes.h>
#include <limits.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/error.h"
#include "base/random.h"
#include "ufs/file/file_write.h"

#define COPY_BYTES  (64ull << 20) /* bytes that are copied between two checks for cancellation */
#define ASIDE_NAMES 8             /* a sweep finds the temporary files of this many killed attempts */

static int open_directory(int root, char *path, size_t n)
{
    char saved = path[n];
    path[n] = '\0';
    int fd = file_beneath(root, path, O_RDONLY | O_DIRECTORY, 0);
    path[n] = saved;
    return fd;
}

static int make_parents(int root, char *path)
{
    for (char *name = path, *slash; (slash = strchr(name, '/')); name = slash + 1) {
        int dir cleanup(closep) = open_directory(root, path, (size_t)(name - path));
        if (dir < 0)
            return dir;
        *slash = '\0';
        int r = mkdirat(dir, name, 0777) < 0 || fsync(dir) < 0 ? -errno : 0;
        *slash = '/';
        if (r < 0 && r != -EEXIST)
            return r;
    }
    return 0;
}

int file_open_parent(int root, char *path, bool make, const char **ret_name)
{
    const char *slash = strrchr(path, '/');
    size_t n = slash ? (size_t)(slash + 1 - path) : 0;
    *ret_name = path + n;
    int fd = open_directory(root, path, n);
    if (fd != -ENOENT || !make)
        return fd;
    int r = make_parents(root, path);
    return r < 0 ? r : open_directory(root, path, n);
}

static bool is_ours(const struct file_write *x)
{
    struct text target = x->w->attributes.target;
    char text[PATH_MAX];
    if (target.n)
        return readlinkat(x->parent, x->name, text, sizeof(text)) == target.n && memcmp(text, target.p, target.n) == 0;
    return (uint64_t)x->st.st_size == x->w->size && file_tag(x->parent, x->name, &x->st) == x->w->tag;
}

int file_check_key(struct file_write *x)
{
    const struct ufs_identity *expect = x->w->expect;
    bool may_be_new = ufs_expected(expect, NULL);
    struct ufs_identity now;
    if (x->parent < 0 && (x->parent = file_open_parent(x->root, x->path, may_be_new, &x->name)) < 0)
        return x->parent == -ENOENT && !may_be_new ? -CV_STALE_IDENTITY : x->parent;
    if (fstatat(x->parent, x->name, &x->st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno != ENOENT ? -errno : may_be_new ? 0 : -CV_STALE_IDENTITY;
    file_identity_of(&x->st, &now);
    if (ufs_expected(expect, &now))
        return 0;
    if (!is_ours(x))
        return -CV_STALE_IDENTITY;
    return fsync(x->parent) < 0 ? -errno : FILE_DONE;
}

static void name_aside(const struct file_write *x, uint64_t number, char name[FILE_NAME_BYTES])
{
    snprintf(name, FILE_NAME_BYTES, UFS_TEMPORARY "%" PRIx64 ".new", x->w->tag, number);
}

/* Creates a temporary file under the first free name of a short series that follows from the write's tag. So a later
 * cleanup can try those names without listing the directory. */
int file_make_aside(struct file_write *x, int (*make)(struct file_write *x))
{
    int r = -EEXIST;
    for (unsigned i = 0; r == -EEXIST && i <= ASIDE_NAMES; i++) {
        name_aside(x, i < ASIDE_NAMES ? i : random_u64(), x->aside);
        r = make(x);
    }
    if (r < 0)
        x->aside[0] = '\0';
    return r;
}

int file_sweep_aside(struct file_write *x)
{
    if ((x->parent = file_open_parent(x->root, x->path, false, &x->name)) < 0)
        return x->parent == -ENOENT || x->parent == -ENOTDIR ? 0 : x->parent;
    for (unsigned i = 0; i < ASIDE_NAMES; i++) {
        char name[FILE_NAME_BYTES];
        name_aside(x, i, name);
        if (unlinkat(x->parent, name, 0) < 0 && errno != ENOENT)
            return -errno;
    }
    return 0;
}

static mode_t mode_of_aside(const struct file_write *x)
{
    return x->w->attributes.mode ? 0600 : 0666;
}

static int create_aside(struct file_write *x)
{
    x->fd = openat(x->parent, x->aside, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, mode_of_aside(x));
    return x->fd < 0 ? -errno : 0;
}

/* Prefers O_TMPFILE, which leaves nothing behind if the process is killed. Falls back to a hidden name, since NFS does
 * not support it. */
int file_open_aside(struct file_write *x)
{
    x->fd = openat(x->parent, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, mode_of_aside(x));
    return x->fd >= 0 ? 0 : file_make_aside(x, create_aside);
}

int file_write_all(int fd, const void *p, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        ssize_t k = pwrite(fd, (const char *)p + done, n - done, (off_t)(offset + done));
        if (k < 0)
            return -errno;
        done += (size_t)k;
    }
    return 0;
}

/* Copies a part of the range, and returns how many bytes it has copied. */
static ssize_t copy_some(int from, int to, uint64_t offset, uint64_t n)
{
    loff_t in = (loff_t)offset, out = in;
    ssize_t k = copy_file_range(from, &in, to, &out, min(n, (uint64_t)COPY_BYTES), 0);
    if (k >= 0 || (errno != EXDEV && errno != EOPNOTSUPP && errno != EINVAL))
        return k < 0 ? -errno : k;
    void *piece cleanup(freep) = malloc(PIECE_BYTES); /* between two file systems, the bytes pass through a buffer */
    if (!piece)
        return -ENOMEM;
    k = pread(from, piece, min(n, (uint64_t)PIECE_BYTES), (off_t)offset);
    int r = k < 0 ? -errno : file_write_all(to, piece, (size_t)k, offset);
    return r < 0 ? r : k;
}

int file_copy_range(struct file_write *x, int from, uint64_t offset, uint64_t n)
{
    for (uint64_t done = 0; done < n;) {
        ssize_t k = x->cancelled ? -ECANCELED : copy_some(from, x->fd, offset + done, n - done);
        if (k <= 0)
            return k < 0 ? (int)k : -CV_SOURCE_CHANGED;
        done += (uint64_t)k;
    }
    return 0;
}

/* Returns whether the key already is a link to our file, whose status is x->st. If an NFS server's response to a link
 * is lost, the retransmitted request fails although the link exists. */
static bool is_linked(const struct file_write *x)
{
    struct stat st;
    return fstatat(x->parent, x->name, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_dev == x->st.st_dev &&
           st.st_ino == x->st.st_ino;
}

/* Moves a file without replacing another. NFS has no RENAME_NOREPLACE, but link() fails if the name exists. */
static int move_by_link(struct file_write *x, int dir, const char *name)
{
    int r = linkat(dir, name, x->parent, x->name, 0) < 0 ? -errno : 0;
    if (r < 0 && !(r == -EEXIST && is_linked(x)))
        return r == -EPERM || r == -EOPNOTSUPP || r == -ENOSYS ? -CV_NO_CONDITIONS : r;
    return unlinkat(dir, name, 0) < 0 ? -errno : 0;
}

int file_move_in(struct file_write *x, int dir, const char *name)
{
    unsigned flags = x->w->expect && ufs_is_absent(x->w->expect) ? RENAME_NOREPLACE : 0;
    int r = x->cancelled ? -ECANCELED : file_check_key(x);
    if (r != 0)
        return r;
    if (fstatat(dir, name, &x->st, AT_SYMLINK_NOFOLLOW) < 0)
        return -errno;
    r = renameat2(dir, name, x->parent, x->name, flags) < 0 ? -errno : 0;
    /* No RENAME_NOREPLACE here, so use link(). A UFS_WRITE_RENAME does that only if it must be atomic, because a crash
     * could leave both names. */
    if (r == -EINVAL && flags)
        r = x->w->atomic || x->w->kind != UFS_WRITE_RENAME ? move_by_link(x, dir, name) : -CV_NO_CONDITIONS;
    if (r == -CV_NO_CONDITIONS && !x->w->atomic)
        r = renameat(dir, name, x->parent, x->name) < 0 ? -errno : 0;
    if (r < 0)
        return r == -EEXIST && flags ? -CV_STALE_IDENTITY : r;
    if (name == x->aside) /* another write with this tag may now take the name */
        x->aside[0] = '\0';
    return fsync(x->parent) < 0 ? -errno : FILE_DONE;
}

static int link_aside(struct file_write *x)
{
    char self[FILE_NAME_BYTES];
    snprintf(self, sizeof(self), "/proc/self/fd/%d", x->fd);
    return linkat(AT_FDCWD, self, x->parent, x->aside, AT_SYMLINK_FOLLOW) < 0 ? -errno : 0;
}

int file_publish(struct file_write *x)
{
    int r = file_finish(x);
    if (r == 0 && !*x->aside)
        r = file_make_aside(x, link_aside);
    return r < 0 ? r : file_move_in(x, x->parent, x->aside);
}
