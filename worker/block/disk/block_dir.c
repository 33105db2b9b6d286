/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, identifies and locks the directory of a block store, and names the files in it. */
#include "worker/block/disk/block_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "conf/dir_lock.h"
#include "worker/block/disk/block_io.h"

static const char *shared_folder(enum block_file_type type)
{
    return type == BLOCK_FILE_SEGMENT ? "segments" : "bundles";
}

void block_dir_folder(enum block_file_type type, uint64_t id, char out[BLOCK_NAME_MAX])
{
    if (type == BLOCK_FILE_BACKING)
        snprintf(out, BLOCK_NAME_MAX, "files/%02x", (unsigned)(id & 0xff));
    else
        snprintf(out, BLOCK_NAME_MAX, "%s", shared_folder(type));
}

void block_dir_name(enum block_file_type type, uint64_t id, char out[BLOCK_NAME_MAX])
{
    if (type == BLOCK_FILE_BACKING)
        snprintf(out, BLOCK_NAME_MAX, "files/%02x/%016" PRIx64, (unsigned)(id & 0xff), id);
    else
        snprintf(out, BLOCK_NAME_MAX, "%s/%016" PRIx64, shared_folder(type), id);
}

void block_dir_written_name(uint64_t inode, uint64_t id, char out[BLOCK_NAME_MAX])
{
    snprintf(out, BLOCK_NAME_MAX, "written/%016" PRIx64 ".%016" PRIx64, inode, id);
}

/* Check that the directory is empty, with two exceptions. A fresh file system has a lost+found, and a check for a
 * running worker leaves the file `lock`. */
static int check_empty(int dir_fd)
{
    static const char *const nothing[] = {"lost+found", "lock"};
    int fd = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    DIR *d = fdopendir(fd);
    if (!d) {
        close(fd);
        return -ENOMEM;
    }
    int r = 0;
    for (struct dirent *e; (e = readdir(d));) {
        bool counts = e->d_name[0] != '.';
        for (size_t i = 0; i < array_size(nothing); i++)
            counts &= strcmp(e->d_name, nothing[i]) != 0;
        if (strcmp(e->d_name, "identity") == 0)
            r = -CV_ALREADY_FORMATTED;
        else if (counts && r == 0)
            r = -ENOTEMPTY;
    }
    closedir(d);
    return r;
}

static int check_punch(int dir_fd)
{
    int fd cleanup(closep) = -1;
    int r = block_io_open(dir_fd, "lock", O_RDWR | O_CREAT, &fd);
    if (r == 0)
        r = block_io_write(fd, "x", 1, 4096);
    if (r == 0)
        r = block_io_punch(fd, 0, 4096 + 4096);
    if (r == 0)
        r = block_io_truncate(fd, 0);
    return r;
}

static int make_folder(int dir_fd, const char *name)
{
    return mkdirat(dir_fd, name, 0700) < 0 && errno != EEXIST ? -errno : 0;
}

int block_dir_make_folders(struct block_dir *d)
{
    static const char *const names[] = {"files", "segments", "written"};
    for (size_t i = 0; i < array_size(names); i++) {
        int r = make_folder(d->fd, names[i]);
        if (r < 0)
            return r;
    }
    for (unsigned i = 0; i < 256; i++) {
        char name[BLOCK_NAME_MAX];
        block_dir_folder(BLOCK_FILE_BACKING, i, name);
        int r = make_folder(d->fd, name);
        if (r < 0)
            return r;
    }
    int r = d->identity.version >= BLOCK_FORMAT_BUNDLES ? make_folder(d->fd, shared_folder(BLOCK_FILE_BUNDLE)) : 0;
    r = r ?: block_io_sync_dir(d->fd, "files");
    return r < 0 ? r : block_io_sync_dir(d->fd, ".");
}

static int take_lock(struct block_dir *d)
{
    int r = block_io_open(d->fd, "lock", O_RDWR | O_CREAT, &d->lock_fd);
    if (r < 0)
        return r;
    if (flock(d->lock_fd, LOCK_EX | LOCK_NB) < 0)
        return errno == EWOULDBLOCK ? -CV_LOCKED : -errno;
    r = dir_lock_sign(d->lock_fd);
    return r == -ENOSPC || r == -EDQUOT ? 0 : r;
}

int block_dir_format(const char *path, struct block_dir *ret)
{
    struct block_dir d = BLOCK_DIR_NONE;
    int r = block_io_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, &d.fd);
    if (r == 0)
        r = check_empty(d.fd);
    if (r == 0)
        r = take_lock(&d);
    if (r == 0)
        r = check_punch(d.fd);
    if (r == 0)
        r = block_dir_make_folders(&d);
    if (r < 0)
        block_dir_close(&d);
    else
        *ret = d;
    return r;
}

/* Returns page_shift, the granularity in which space is accounted. The file system's block size counts only up to a
 * page: one that reports larger blocks, as ZFS does, still stores small files in less space. */
static uint8_t page_shift_of(int fd, uint64_t bytes)
{
    struct statvfs fs;
    uint8_t shift = 0;
    if (!bytes && fstatvfs(fd, &fs) == 0)
        bytes = min((uint64_t)fs.f_frsize, (uint64_t)getpagesize());
    while (4096u << shift < min(bytes, (uint64_t)BLOCK_UNIT_BYTES))
        shift++;
    return shift;
}

void block_dir_set_identity(struct block_dir *d, const struct block_identity_options *o)
{
    d->identity = (struct block_identity){
        .directory_id = o->directory_id,
        .worker_id = o->worker_id,
        .created_ns = clock_wall_ns(),
        .kind = o->kind,
        .page_shift = page_shift_of(d->fd, o->page_bytes),
    };
    memcpy(d->identity.cluster, o->cluster, sizeof(o->cluster));
}

int block_dir_finish_format(struct block_dir *d)
{
    block_identity_finish(&d->identity);
    return block_io_replace(d->fd, "identity", &d->identity, sizeof(d->identity));
}

int block_dir_allow_bundles(struct block_dir *d)
{
    struct block_identity next = d->identity;
    next.version = BLOCK_FORMAT_BUNDLES;
    block_identity_finish(&next);
    int r = make_folder(d->fd, shared_folder(BLOCK_FILE_BUNDLE));
    if (r == 0 && d->identity.version != next.version)
        r = block_io_replace(d->fd, "identity", &next, sizeof(next));
    if (r == 0)
        d->identity.version = next.version;
    return r;
}

static int read_identity(int dir_fd, struct block_identity *ret)
{
    int fd cleanup(closep) = -1;
    size_t n = 0;
    int r = block_io_open(dir_fd, "identity", O_RDONLY, &fd);
    if (r == -ENOENT)
        return -CV_NOT_FORMATTED;
    if (r == 0)
        r = block_io_read(fd, ret, sizeof(*ret), 0, &n);
    if (r < 0)
        return r;
    return n == sizeof(*ret) ? block_identity_check(ret) : -CV_BAD_FORMAT;
}

int block_dir_identity(const char *path, struct block_identity *ret)
{
    int fd cleanup(closep) = -1;
    int r = block_io_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, &fd);
    if (r < 0)
        return r == -ENOENT ? -CV_NOT_FORMATTED : r;
    return read_identity(fd, ret);
}

static int check_identity(struct block_dir *d, const uint8_t cluster[16], uint64_t worker_id)
{
    int r = read_identity(d->fd, &d->identity);
    if (r < 0)
        return r;
    return memcmp(d->identity.cluster, cluster, 16) == 0 && d->identity.worker_id == worker_id ? 0 : -CV_WRONG_CLUSTER;
}

int block_dir_open(const char *path, const uint8_t cluster[16], uint64_t worker_id, struct block_dir *ret)
{
    struct block_dir d = BLOCK_DIR_NONE;
    int r = block_io_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, &d.fd);
    if (r == 0)
        r = check_identity(&d, cluster, worker_id);
    if (r == 0)
        r = take_lock(&d);
    if (r < 0)
        block_dir_close(&d);
    else
        *ret = d;
    return r;
}

static uint32_t mounted_crc(const struct block_mounted *m)
{
    return crc32c(0, m, offsetof(struct block_mounted, crc));
}

/* Read the file `mounted`. Errors: -ENOENT; -CV_BAD_CHECKSUM it is damaged. */
static int read_mounted(int dir_fd, struct block_mounted *m)
{
    int fd cleanup(closep) = -1;
    size_t n = 0;
    int r = block_io_open(dir_fd, "mounted", O_RDONLY, &fd) ?: block_io_read(fd, m, sizeof(*m), 0, &n);
    if (r < 0)
        return block_io_lost(r) ? -CV_BAD_CHECKSUM : r;
    bool intact = n == offsetof(struct block_mounted, version) || (n == sizeof(*m) && m->crc == mounted_crc(m));
    return intact ? 0 : -CV_BAD_CHECKSUM;
}

int block_dir_remount_id(const struct block_dir *d, const char *path, uint64_t boot, uint64_t *ret)
{
    const uint64_t now = block_io_read_mount_id(d->fd);
    struct block_mounted found = {}, first = {boot, now, BLOCK_MOUNTED_VERSION};
    int r = now ? read_mounted(d->fd, &found) : 0;
    if (r == -CV_BAD_CHECKSUM) {
        log_warn(r, "'%s/mounted' is damaged; written data that was not synced counts as lost", path);
        first.mount = 0;
    } else if (r < 0 && r != -ENOENT) {
        return log_error(r, "read '%s/mounted'", path);
    } else if (found.boot == boot) {
        first.mount = found.mount;
    }
    first.crc = mounted_crc(&first);
    r = now && memcmp(&first, &found, sizeof(first)) != 0 ? block_io_replace(d->fd, "mounted", &first, sizeof(first))
                                                          : 0;
    if (r < 0) /* a full disk must not stop the start */
        log_warn(
            r, "cannot write the file 'mounted'; if this file system fails, reboot the host before the worker starts");
    *ret = first.mount == now ? 0 : now;
    return 0;
}

void block_dir_note_failed_sync(const struct block_dir *d)
{
    const uint64_t now_ns = clock_wall_ns();
    const struct timespec now = {(time_t)(now_ns / NS_PER_S), (long)(now_ns % NS_PER_S)};
    int fd cleanup(closep) = openat(d->fd, "sync.failed", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || futimens(fd, (struct timespec[]){now, now}) < 0)
        log_warn(
            -errno,
            "cannot write the file 'sync.failed'; mount the file system again, or reboot, before the worker starts");
}

uint64_t block_dir_failed_sync_id(const struct block_dir *d)
{
    struct stat st;
    return fstatat(d->fd, "sync.failed", &st, 0) < 0
               ? 0
               : (uint64_t)st.st_mtim.tv_sec * NS_PER_S + (uint64_t)st.st_mtim.tv_nsec;
}

void block_dir_close(struct block_dir *d)
{
    d->lock_fd = close_fd(d->lock_fd);
    d->fd = close_fd(d->fd);
}

int block_dir_each_written(const struct block_dir *dir, int (*visit)(void *, uint64_t, uint64_t, const char *),
                           void *arg)
{
    int fd = openat(dir->fd, "written", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    DIR *d = fdopendir(fd);
    if (!d) {
        close(fd);
        return -ENOMEM;
    }
    int r = 0;
    for (struct dirent *e; r == 0 && (e = readdir(d));) {
        uint64_t inode, id;
        char name[BLOCK_NAME_MAX];
        if (sscanf(e->d_name, "%16" SCNx64 ".%16" SCNx64, &inode, &id) != 2)
            continue;
        block_dir_written_name(inode, id, name);
        r = visit(arg, inode, id, name);
    }
    closedir(d);
    return r;
}

int block_dir_each_bundle(const struct block_dir *dir, int (*visit)(void *, uint64_t), void *arg)
{
    struct dirent **names;
    int r = 0, n = scandirat(dir->fd, shared_folder(BLOCK_FILE_BUNDLE), &names, NULL, alphasort);
    if (n < 0)
        return errno == ENOENT ? 0 : -errno;
    while (n-- > 0) {
        uint64_t id;
        if (r == 0 && sscanf(names[n]->d_name, "%16" SCNx64, &id) == 1)
            r = visit(arg, id);
        free(names[n]);
    }
    free(names);
    return r;
}
