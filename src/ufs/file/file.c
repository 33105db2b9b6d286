/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a file:// store, and reads it. A get checks the identity again after the last byte: a file may change during
 * the read. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/xattr.h>

#include "base/error.h"
#include "base/log.h"
#include "base/os/this_cluster.h"
#include "base/syntax/xattr_list.h"
#include "ufs/file/file_job.h"

static int add_xattr(void *list, const char *name, struct text value)
{
    if (ufs_is_user_xattr(text_of(name)))
        (void)xattr_list_add(list, text_of(name), value);
    return 0;
}

/* Appends a file's xattrs to the list. A file that we may not read shows no xattrs. */
static void read_xattrs(int dir_fd, const char *name, struct buf *list)
{
    int fd cleanup(closep) = file_beneath(dir_fd, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW, 0);
    if (fd >= 0)
        (void)file_each_xattr(fd, add_xattr, list);
}

static bool has_acl(int dir_fd, const char *name)
{
    int fd cleanup(closep) = file_beneath(dir_fd, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW, 0);
    return fd >= 0 && fgetxattr(fd, "system.posix_acl_access", NULL, 0) > 0;
}

/* ---- stat, check ------------------------------------------------------------------------------------------ */

static int stat_work(void *arg)
{
    struct file_job *j = arg;
    int fd cleanup(closep) = file_beneath(j->root, j->key, O_PATH | O_NOFOLLOW, 0);
    if (fd < 0)
        return fd;
    if (fstat(fd, &j->st) < 0)
        return -errno;
    if (S_ISLNK(j->st.st_mode))
        return file_read_target(j->root, j->key, fd, "", &j->target);
    if (j->op->attributes && (S_ISREG(j->st.st_mode) || S_ISDIR(j->st.st_mode)))
        read_xattrs(j->root, j->key, &j->xattrs);
    j->has_acl = j->op->attributes && S_ISREG(j->st.st_mode) && has_acl(j->root, j->key);
    j->tag = file_tag(j->root, j->key, &j->st);
    return S_ISREG(j->st.st_mode) || S_ISDIR(j->st.st_mode) ? 0 : -ENOENT;
}

static void stat_done(struct io_op *io, int result)
{
    struct file_job *j = container_of(io, struct file_job, io);
    if (result == 0) {
        file_entry_of(&j->st, &j->op->entry);
        j->op->entry.tag = j->tag;
        j->op->entry.has_acl = j->has_acl;
        j->op->target = take(j->target);
        j->op->entry.target = text_of(j->op->target ? j->op->target : "");
        if (j->xattrs.n) {
            j->op->target = (char *)j->xattrs.p;
            j->op->entry.xattrs = (struct text){j->op->target, (uint32_t)j->xattrs.n};
            j->xattrs = (struct buf){};
        }
    }
    file_job_end(j, "stat", result);
}

static void file_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    struct file_job *j = file_job_new(op, key);
    file_request_begin(u, &j->request, UFS_HEAD);
    file_job_work(j, stat_work, stat_done);
}

static int check_work(void *arg)
{
    struct file_job *j = arg;
    int fd cleanup(closep) = file_beneath(j->root, "", O_RDONLY | O_DIRECTORY, 0);
    if (fd < 0)
        return fd;
    return fstat(fd, &j->st) < 0 ? -errno : 0;
}

static void check_done(struct io_op *io, int result)
{
    struct file_job *j = container_of(io, struct file_job, io);
    file_job_end(j, "list", result);
}

static void file_check(struct ufs *u, struct ufs_op *op)
{
    struct file_job *j = file_job_new(op, TEXT(""));
    file_request_begin(u, &j->request, UFS_LIST);
    file_job_work(j, check_work, check_done);
}

/* ---- get -------------------------------------------------------------------------------------------------------- */

static void get_next(struct file_job *j);

static int get_open(struct file_job *j)
{
    /* O_NONBLOCK, or opening a FIFO would wait for a writer. */
    j->fd = file_beneath(j->root, j->key, O_RDONLY | O_NONBLOCK, 0);
    if (j->fd < 0)
        return j->fd;
    if (fstat(j->fd, &j->st) < 0)
        return -errno;
    return S_ISREG(j->st.st_mode) ? 0 : S_ISDIR(j->st.st_mode) ? -EISDIR : -EINVAL;
}

static int get_check_work(void *arg)
{
    struct file_job *j = arg;
    return fstat(j->fd, &j->st) < 0 ? -errno : 0;
}

/* Returns whether the file is still as it was at open (j->want). A get checks that again at its end, so it returns one
 * state of the file. */
static bool same_file(struct file_job *j)
{
    struct ufs_identity now;
    char version[UFS_VERSION_SIZE] = "";
    const char *wanted = j->op->version ?: "";
    file_identity_of(&j->st, &now);
    if (*wanted)
        file_version_of(&j->st, version);
    return ufs_identity_equal(&now, &j->want) && strcmp(version, wanted) == 0;
}

static int get_read_work(void *arg)
{
    struct file_job *j = arg;
    j->piece = j->piece ?: ufs_piece_new((uint32_t)min(j->left, (uint64_t)UFS_PIECE_BYTES));
    if (!j->piece)
        return -ENOMEM;
    ssize_t n = pread(j->fd, j->piece->bytes, j->piece->capacity, (off_t)j->offset);
    return n < 0 ? -errno : (int)n;
}

/* Opens the file for a get. A small range is also read and checked here, so it costs one trip to a file thread. Returns
 * the bytes read, or 0 for a large range. */
static int get_open_work(void *arg)
{
    struct file_job *j = arg;
    int r = get_open(j);
    if (j->has_want && (r == -EISDIR || r == -ENOTDIR)) /* the file has moved, and something else has its name */
        return -CV_STALE_IDENTITY;
    if (r < 0 || (j->has_want && !same_file(j)))
        return r < 0 ? r : -CV_STALE_IDENTITY;
    file_identity_of(&j->st, &j->want);
    if (j->left > UFS_PIECE_BYTES || get_read_work(j) != (int)j->left)
        return 0;
    r = get_check_work(j);
    return r < 0 ? r : same_file(j) ? (int)j->left : -CV_STALE_IDENTITY;
}

static int get_deliver(struct file_job *j, uint64_t n)
{
    struct ufs_op *op = j->op;
    op->ufs->counters.bytes_in += n;
    op->bytes += n;
    j->offset += n;
    j->left -= n;
    struct ufs_piece *piece = take(j->piece);
    piece->n = (uint32_t)n;
    ufs_flow_offer(&j->flow, piece);
    int r = op->piece(op, piece->p, n);
    ufs_flow_offer_end();
    return min(r, 0);
}

static void get_checked(struct io_op *io, int result)
{
    struct file_job *j = container_of(io, struct file_job, io);
    file_job_end(j, "read", result < 0 ? result : same_file(j) ? 0 : -CV_STALE_IDENTITY);
}

static void get_read_done(struct io_op *io, int result)
{
    struct file_job *j = container_of(io, struct file_job, io);
    int r = j->cancelled ? -ECANCELED : result;
    if (r > 0)
        r = get_deliver(j, (uint64_t)r);
    else if (r == 0)
        j->left = 0; /* end of file; the final check detects a truncation */
    if (r < 0)
        file_job_end(j, "read", r);
    else
        get_next(j);
}

static void get_next(struct file_job *j)
{
    struct loop *loop = j->op->ufs->loop;
    j->paused = j->left && j->flow.count >= UFS_PIECES_KEPT && !j->cancelled;
    if (j->left == 0)
        io_work(loop, &j->io, get_check_work, j, get_checked);
    else if (!j->paused)
        io_work(loop, &j->io, get_read_work, j, get_read_done);
}

static void get_resume(struct ufs_flow *flow)
{
    struct file_job *j = container_of(flow, struct file_job, flow);
    if (j->paused)
        get_next(j);
}

static void get_opened(struct io_op *io, int result)
{
    struct file_job *j = container_of(io, struct file_job, io);
    if (result >= 0 && j->cancelled)
        result = -ECANCELED;
    if (result < 0) {
        file_job_end(j, "open", result);
        return;
    }
    file_entry_of(&j->st, &j->op->entry);
    if (result > 0)
        file_job_end(j, "read", get_deliver(j, (uint64_t)result));
    else
        get_next(j);
}

static void file_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                     uint64_t n)
{
    struct file_job *j = file_job_new(op, key);
    file_request_begin(u, &j->request, UFS_GET);
    j->offset = offset;
    j->left = n;
    if (id) {
        j->has_want = true;
        j->want = *id;
    }
    ufs_flow_init(&j->flow, get_resume);
    file_job_work(j, get_open_work, get_opened);
}

/* ---- directories ---- */

static int add_name(struct file_job *j, int dir_fd, const char *name)
{
    struct stat st;
    struct ufs_entry e;
    struct buf xattrs cleanup(buf_fini) = {};
    char *target cleanup(freep) = NULL, key[PATH_MAX + NAME_MAX];
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno; /* the entry was deleted during the listing */
    if (S_ISLNK(st.st_mode)) {
        snprintf(key, sizeof(key), "%s%s", j->key, name);
        int r = file_read_target(j->root, key, dir_fd, name, &target);
        /* A symlink that was deleted or replaced during the listing gets an empty target, like one that leads out of
         * the store. */
        if (r < 0 && r != -ENOENT && r != -EINVAL)
            return r;
    }
    file_entry_of(&st, &e);
    if (j->op->attributes && (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
        read_xattrs(dir_fd, name, &xattrs);
    e.target = text_of(target);
    e.xattrs = (struct text){(char *)xattrs.p, (uint32_t)xattrs.n};
    return ufs_level_add(j->level, text_of(name), &e);
}

static int level_work(void *arg)
{
    struct file_job *j = arg;
    int fd = file_beneath(j->root, j->key, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0), r = 0;
    if (fd < 0)
        return fd;
    DIR *d = fdopendir(fd);
    if (!d) {
        r = -errno;
        close(fd);
        return r;
    }
    for (struct dirent *e; r == 0 && (errno = 0, e = readdir(d));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            r = add_name(j, fd, e->d_name);
    if (r == 0 && errno)
        r = -errno;
    closedir(d);
    ufs_level_sort(j->level);
    return r;
}

static void file_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l)
{
    struct file_job *j = file_job_new(op, text_of(l->directory));
    j->level = l;
    file_request_begin(u, &j->request, UFS_LIST);
    file_job_work(j, level_work, check_done);
}

/* ---- opening and closing ---- */

static char *const *allowed;
static uint32_t allowed_count;

void ufs_confine_files(char *const *directories, uint32_t count)
{
    allowed = directories;
    allowed_count = count;
}

bool ufs_files_are_confined(void)
{
    return allowed_count;
}

/* Returns whether the directory lies within those of ufs_confine_files(). Checks the opened descriptor instead of the
 * path, so that no symlink can lead out. */
static bool is_allowed(int dir_fd)
{
    char link[32], opened[PATH_MAX], top[PATH_MAX];
    if (!allowed_count)
        return true;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", dir_fd);
    if (!realpath(link, opened))
        return false;
    for (uint32_t i = 0; i < allowed_count; i++) {
        size_t n = realpath(allowed[i], top) ? strlen(top) : 0;
        if (n && strncmp(opened, top, n) == 0 && (n == 1 || !opened[n] || opened[n] == '/'))
            return true;
    }
    return false;
}

static int file_open(struct ufs *u, struct text authority, char *message, size_t size)
{
    if (authority.n) {
        snprintf(message, size, "'%s': a file URI has no host: write file:///%.*s...", u->uri, TEXT_ARG(authority));
        return -EINVAL;
    }
    const char *path = u->uri + strlen("file://");
    if (this_cluster_has_path(path)) {
        snprintf(message, size, "directory '%s' is in a mount of this cluster: name one outside, or use its :/PATH",
                 path);
        return -CV_OWN_STORE;
    }
    struct file_ufs *f = calloc(1, sizeof(*f));
    if (!f)
        return -ENOMEM;
    f->dir_fd = open(*path ? path : "/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (f->dir_fd < 0) {
        int r = -errno;
        snprintf(message, size, "directory '%s': %s", path, cv_error_text(r));
        free(f);
        return r;
    }
    if (!is_allowed(f->dir_fd)) {
        snprintf(message, size, "directory '%s' is not in one that cluster.file_stores allows", path);
        close_fd(f->dir_fd);
        free(f);
        return -EACCES;
    }
    u->prefix[0] = '\0'; /* keys are beneath dir_fd already */
    u->abilities = UFS_CAN_WRITE | UFS_CAN_COPY | UFS_CAN_COPY_PARTS | UFS_CAN_RENAME | UFS_CAN_APPEND | UFS_HAS_TREE;
    u->impl = f;
    return 0;
}

static void file_close(struct ufs *u)
{
    struct file_ufs *f = u->impl;
    close_fd(f->dir_fd);
    free(f);
}

static void file_cancel(struct ufs_op *op)
{
    struct file_job *j = op->state;
    j->cancelled = true;
    get_resume(&j->flow);
    io_cancel(&j->io);
}

const struct ufs_ops ufs_file_ops = {
    .scheme = "file",
    .open = file_open,
    .close = file_close,
    .check = file_check,
    .stat = file_stat,
    .list = ufs_tree_list,
    .read_level = file_read_level,
    .get = file_get,
    .write = file_write,
    .cancel = file_cancel,
};
