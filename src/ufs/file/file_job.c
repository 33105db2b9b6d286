/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers of the file:// driver: jobs on file threads, identities, symlinks and tags (file_job.h). */
#include "ufs/file/file_job.h"

#include <inttypes.h>
#include <sys/xattr.h>
#include <limits.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "attachment/change_stamp.h"

#define TAG_BYTES 48

void file_request_begin(struct ufs *u, struct ufs_metered *request, enum ufs_verb verb)
{
    u->counters.requests[verb]++;
    *request = (struct ufs_metered){.verb = verb, .began_ns = clock_ns()};
}

void file_request_end(const struct ufs *u, struct ufs_metered *request, int result)
{
    switch (-result) {
    case 0: request->outcome = OUTCOME_OK; break;
    case ENOENT: request->outcome = OUTCOME_MISSING; break;
    case CV_STALE_IDENTITY: request->outcome = OUTCOME_CONFLICT; break;
    case EACCES: request->outcome = OUTCOME_REFUSED; break;
    case ECANCELED: request->outcome = OUTCOME_NO_RESPONSE; break;
    default: request->outcome = OUTCOME_FAILED; break;
    }
    ufs_meter_count(u->uri, request);
}

static void job_free(struct file_job *j)
{
    close_fd(j->fd);
    ufs_piece_free(j->piece);
    ufs_flow_fini(&j->flow);
    free(j->target);
    buf_fini(&j->xattrs);
    free(j->key);
    free(j);
}

void file_job_end(struct file_job *j, const char *what, int result)
{
    struct ufs_op *op = j->op;
    if (result < 0 && result != -ECANCELED && !op->message[0])
        snprintf(op->message, sizeof(op->message), "%s '%s' in %s: %s", what, j->key ? j->key : "", op->ufs->uri,
                 cv_error_text(result));
    j->request.key = j->key;
    j->request.downloaded = op->bytes;
    file_request_end(op->ufs, &j->request, result);
    job_free(j);
    ufs_finish(op, result);
}

/* Returns whether the type is a file, a directory or a symlink. Pipes, sockets and devices cannot be opened through
 * a mount. */
static bool is_known(const struct stat *st)
{
    return S_ISREG(st->st_mode) || S_ISDIR(st->st_mode) || S_ISLNK(st->st_mode);
}

void file_identity_of(const struct stat *st, struct ufs_identity *ret)
{
    *ret = (struct ufs_identity){
        .mtime_ns = (uint64_t)st->st_mtim.tv_sec * 1000000000u + (uint64_t)st->st_mtim.tv_nsec,
        .size = S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0,
    };
    snprintf(ret->etag, sizeof(ret->etag), "%llx-%llx", (unsigned long long)st->st_ino,
             (unsigned long long)ret->mtime_ns);
}

void file_version_of(const struct stat *st, char ret[UFS_VERSION_SIZE])
{
    snprintf(ret, UFS_VERSION_SIZE, CHANGE_STAMP_MARK "%llx.%lx", (unsigned long long)st->st_ctim.tv_sec,
             (unsigned long)st->st_ctim.tv_nsec);
}

void file_entry_of(const struct stat *st, struct ufs_entry *ret)
{
    *ret = (struct ufs_entry){
        .type = S_ISDIR(st->st_mode)   ? UFS_DIRECTORY
                : S_ISLNK(st->st_mode) ? UFS_SYMLINK
                : is_known(st)         ? UFS_FILE
                                       : UFS_OTHER,
        .mode = st->st_mode & (st->st_mode & ALLPERMS ? ALLPERMS : S_IFMT), /* never 0, which means "no mode" */
        .uid = st->st_uid,
        .gid = st->st_gid,
    };
    file_identity_of(st, &ret->identity);
    if (S_ISREG(st->st_mode))
        file_version_of(st, ret->version);
    if (!ret->identity.mtime_ns)
        ret->mtime_ns = STORE_TIME_1970;
}

/* Reads the target of the symlink at/name, whose path below root is `key`. A link that leads out of the store gets an
 * empty target, because it would lead elsewhere in our namespace. */
int file_read_target(int root, const char *key, int at, const char *name, char **ret)
{
    char text[PATH_MAX];
    ssize_t n = readlinkat(at, name, text, sizeof(text));
    if (n < 0)
        return -errno;
    int to = file_beneath(root, key, O_PATH, 0);
    close_fd(to);
    *ret = to == -EXDEV || n == sizeof(text) ? strdup("") : strndup(text, (size_t)n);
    return *ret ? 0 : -ENOMEM;
}

void file_set_tag(int fd, uint64_t tag)
{
    struct stat st;
    struct ufs_identity identity;
    char value[TAG_BYTES];
    if (fstat(fd, &st) < 0)
        return;
    file_identity_of(&st, &identity);
    int n = snprintf(value, sizeof(value), "%" PRIx64 " %" PRIx64, tag, identity.mtime_ns);
    fsetxattr(fd, UFS_TAG_XATTR, value, (size_t)n, 0);
}

uint64_t file_tag(int dir_fd, const char *path, const struct stat *st)
{
    struct ufs_identity identity;
    char value[TAG_BYTES] = "", *rest;
    int fd cleanup(closep) =
        S_ISREG(st->st_mode) ? file_beneath(dir_fd, path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW, 0) : -1;
    if (fd < 0 || fgetxattr(fd, UFS_TAG_XATTR, value, sizeof(value) - 1) < 0)
        return 0;
    file_identity_of(st, &identity);
    uint64_t tag = strtoull(value, &rest, 16);
    return strtoull(rest, NULL, 16) == identity.mtime_ns ? tag : 0;
}

int file_each_xattr(int fd, int (*each)(void *arg, const char *name, struct text value), void *arg)
{
    ssize_t n = flistxattr(fd, NULL, 0);
    if (n <= 0)
        return n < 0 && errno != ENOTSUP ? -errno : 0;
    char *names cleanup(freep) = malloc(XATTR_LIST_MAX), *value cleanup(freep) = malloc(XATTR_SIZE_MAX);
    if (!names || !value)
        return -ENOMEM;
    n = flistxattr(fd, names, XATTR_LIST_MAX);
    int r = n < 0 ? -errno : 0;
    for (const char *name = names; r == 0 && name < names + n; name += strlen(name) + 1) {
        ssize_t size = fgetxattr(fd, name, value, XATTR_SIZE_MAX);
        r = size >= 0 ? each(arg, name, (struct text){value, (uint32_t)size}) : errno == ENODATA ? 0 : -errno;
    }
    return r;
}

int file_open_root(struct ufs_op *op, const char *path)
{
    int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0)
        return fd;
    snprintf(op->message, sizeof(op->message), "directory '%.250s': %s: if it was moved, move it back", path,
             cv_error_text(-errno));
    return -CV_UNREACHABLE;
}

struct file_job *file_job_new(struct ufs_op *op, struct text key)
{
    struct file_job *j = calloc(1, sizeof(*j));
    if (!j || !(j->key = strndup(key.n ? key.p : "", key.n)))
        log_fatal(-ENOMEM, "start an operation on %s", op->ufs->uri);
    j->op = op;
    j->fd = j->root = -1;
    op->state = j;
    return j;
}

static int work_in_root(void *arg)
{
    struct file_job *j = arg;
    j->root = file_open_root(j->op, j->op->ufs->root);
    int r = j->root < 0 ? j->root : j->work(j);
    j->root = close_fd(j->root);
    return r;
}

void file_job_work(struct file_job *j, int (*work)(void *job), void (*done)(struct io_op *, int))
{
    j->work = work;
    io_work(j->op->ufs->loop, &j->io, work_in_root, j, done);
}
