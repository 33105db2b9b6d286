/* SPDX-License-Identifier: Apache-2.0 */
/* Wrappers of the block store's file system calls, with a hook through which tests inject faults. */
#include "worker/block/disk/block_io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <pthread.h>
#include <sys/sendfile.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/os/boot_id.h"
#include "base/cleanup.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/file.h"

int (*_Atomic block_io_hook)(enum block_io_op op);
const uint8_t *block_io_boot_id;
uint64_t block_io_mount_id;

#define CHECK(op)                                                                                                      \
    do {                                                                                                               \
        int hooked_ = block_io_check(op);                                                                              \
        if (hooked_)                                                                                                   \
            return hooked_ == BLOCK_IO_SKIP ? 0 : hooked_;                                                             \
    } while (0)

void *block_io_alloc(size_t n)
{
    return block_io_check(BLOCK_IO_ALLOC) ? NULL : calloc(1, n);
}

int block_io_open(int dir_fd, const char *name, int flags, int *ret_fd)
{
    CHECK(flags & O_CREAT ? BLOCK_IO_CREATE : BLOCK_IO_OPEN);
    int fd = (int)TEMP_FAILURE_RETRY(openat(dir_fd, name, flags | O_CLOEXEC, 0600));
    if (fd < 0)
        return -errno;
    *ret_fd = fd;
    return 0;
}

int block_io_read(int fd, void *p, size_t n, uint64_t offset, size_t *ret)
{
    CHECK(BLOCK_IO_READ);
    size_t done = 0;
    while (done < n) {
        ssize_t k = pread(fd, (char *)p + done, n - done, (off_t)(offset + done));
        if (k < 0 && errno == EINTR)
            continue;
        if (k < 0)
            return -errno;
        if (k == 0)
            break;
        done += (size_t)k;
    }
    *ret = done;
    return 0;
}

static int null_fd = -1;

static void open_null(void)
{
    null_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
}

/* Load a range into the page cache, and wait for it. readahead(2) would not wait for the pages. */
int block_io_load(int fd, size_t n, uint64_t offset)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    CHECK(BLOCK_IO_READ);
    pthread_once(&once, open_null);
    return sendfile(null_fd, fd, &(off_t){(off_t)offset}, n) < 0 ? -errno : 0;
}

int block_io_write(int fd, const void *p, size_t n, uint64_t offset)
{
    CHECK(BLOCK_IO_WRITE);
    size_t done = 0;
    while (done < n) {
        ssize_t k = pwrite(fd, (const char *)p + done, n - done, (off_t)(offset + done));
        if (k < 0 && errno == EINTR)
            continue;
        if (k < 0)
            return -errno;
        done += (size_t)k;
    }
    return 0;
}

int block_io_writev(int fd, const struct iovec *v, unsigned count, uint64_t offset)
{
    CHECK(BLOCK_IO_WRITE);
    ssize_t k;
    do
        k = pwritev(fd, v, (int)count, (off_t)offset);
    while (k < 0 && errno == EINTR);
    int r = k < 0 ? -errno : 0;
    for (size_t i = 0, left = (size_t)k; r == 0 && i < count; offset += v[i++].iov_len) {
        const size_t done = min(left, v[i].iov_len);
        left -= done;
        if (done < v[i].iov_len) /* a short write: write the rest piece by piece */
            r = block_io_write(fd, (const char *)v[i].iov_base + done, v[i].iov_len - done, offset + done);
    }
    return r;
}

int block_io_sync(int fd)
{
    CHECK(BLOCK_IO_SYNC);
#ifdef CV_TEST_NO_FSYNC /* a build that must fail the power cut tests */
    return 0;
#endif
    return TEMP_FAILURE_RETRY(fdatasync(fd)) < 0 ? -errno : 0;
}

int block_io_sync_all(int dir_fd)
{
    CHECK(BLOCK_IO_SYNC);
#ifdef CV_TEST_NO_FSYNC
    return 0;
#endif
    /* Without a journal, ext4 writes some blocks after it has flushed the disk's cache. The fsync flushes it again. */
    return syncfs(dir_fd) < 0 || fsync(dir_fd) < 0 ? -errno : 0;
}

bool block_io_sync_all_works(int dir_fd)
{
    struct utsname host;
    struct statfs fs;
    if (uname(&host) < 0 || strverscmp(host.release, "5.17") < 0 || fstatfs(dir_fd, &fs) < 0)
        return false;
    return fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC || fs.f_type == TMPFS_MAGIC;
}

int block_io_flow(int fd, uint64_t offset, uint64_t n)
{
    CHECK(BLOCK_IO_FLOW);
    return sync_file_range(fd, (off_t)offset, (off_t)n, SYNC_FILE_RANGE_WRITE) < 0 ? -errno : 0;
}

int block_io_flow_wait(int fd, uint64_t offset, uint64_t n)
{
    CHECK(BLOCK_IO_FLOW);
    /* Waiting in sync_file_range() consumes a descriptor's writeback error. So open a second descriptor, and a later
     * fdatasync of fd still gets the error. */
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    int own cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    unsigned how = SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    return own < 0 || sync_file_range(own, (off_t)offset, (off_t)n, how) < 0 ? -errno : 0;
}

int block_io_sync_dir(int dir_fd, const char *name)
{
    CHECK(BLOCK_IO_SYNC_DIR);
    int fd cleanup(closep) = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

static int change_space(int fd, int mode, uint64_t offset, uint64_t n)
{
    return TEMP_FAILURE_RETRY(fallocate(fd, mode, (off_t)offset, (off_t)n)) < 0 ? -errno : 0;
}

int block_io_punch(int fd, uint64_t offset, uint64_t n)
{
    CHECK(BLOCK_IO_PUNCH);
    return change_space(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, n);
}

int block_io_allocate(int fd, uint64_t offset, uint64_t n)
{
    CHECK(BLOCK_IO_ALLOCATE);
    return change_space(fd, 0, offset, n);
}

int block_io_zero(int fd, uint64_t offset, uint64_t n)
{
    CHECK(BLOCK_IO_ALLOCATE);
    int r = change_space(fd, FALLOC_FL_ZERO_RANGE, offset, n);
    if (r != -EOPNOTSUPP) /* tmpfs lacks ZERO_RANGE */
        return r;
    r = block_io_punch(fd, offset, n);
    return r < 0 ? r : block_io_allocate(fd, offset, n);
}

int block_io_data(int fd, uint64_t offset, uint64_t end, uint64_t *ret_data, uint64_t *ret_hole)
{
    CHECK(BLOCK_IO_READ);
    off_t data = lseek(fd, (off_t)offset, SEEK_DATA); /* nobody uses the descriptor's own offset */
    if (data < 0 && errno != ENXIO)
        return -errno;
    *ret_data = *ret_hole = end;
    if (data < 0 || (uint64_t)data >= end)
        return 0;
    off_t hole = lseek(fd, data, SEEK_HOLE);
    if (hole < 0)
        return -errno;
    *ret_data = (uint64_t)data;
    *ret_hole = min((uint64_t)hole, end);
    return 0;
}

static int write_zeros(int fd, uint64_t offset, uint64_t end)
{
    static char zeros[1 << 16];
    int r = 0;
    for (; r == 0 && offset < end; offset += sizeof(zeros))
        r = block_io_write(fd, zeros, (size_t)min(end - offset, (uint64_t)sizeof(zeros)), offset);
    return r;
}

int block_io_erase(int fd, uint64_t offset, uint64_t end, bool may_write)
{
    for (uint64_t data; offset < end;) {
        int r = block_io_data(fd, offset, end, &data, &offset);
        if (r < 0 || data == offset)
            return r;
        r = block_io_punch(fd, data, offset - data);
        if (r < 0 && may_write && !disk_error_condemns(r))
            r = write_zeros(fd, data, offset);
        if (r < 0)
            return r;
    }
    return 0;
}

/* Finds the limit by seeking. Linux refuses a seek beyond the largest file. */
uint64_t block_io_file_bytes_max(int fd)
{
    uint64_t size = 0;
    for (uint64_t bit = 1ull << 62; bit; bit >>= 1)
        if (lseek(fd, (off_t)(size | bit), SEEK_SET) >= 0 || errno != EINVAL)
            size |= bit;
    return size;
}

int block_io_last_byte(int fd, uint64_t offset, uint64_t end, uint64_t *ret)
{
    uint8_t page[4096];
    uint64_t last = end - offset > sizeof(page) ? offset : end;
    for (uint64_t data, hole = last; hole < end; last = data < hole ? hole : last) {
        const int r = block_io_data(fd, hole, end, &data, &hole);
        if (r < 0)
            return r;
    }
    for (size_t n = 0; !n && last > offset; last += n) {
        const size_t step = (size_t)min(last - offset, (uint64_t)sizeof(page));
        last -= step;
        const int r = block_io_read(fd, page, step, last, &n);
        if (r < 0)
            return r;
        while (n && !page[n - 1])
            n--;
    }
    *ret = last;
    return 0;
}

/* Count the data in a range, on file systems without a list of extents (tmpfs). Allocated space that was never written
 * does not count. */
static int count_data(int fd, uint64_t offset, uint64_t end, uint64_t *ret)
{
    uint64_t sum = 0, data;
    while (offset < end) {
        int r = block_io_data(fd, offset, end, &data, &offset);
        if (r < 0)
            return r;
        sum += offset - data;
    }
    *ret = sum;
    return 0;
}

int block_io_allocated(int fd, uint64_t offset, uint64_t n, uint64_t *ret)
{
    enum { EXTENTS = 64 };
    union {
        struct fiemap map;
        uint8_t bytes[sizeof(struct fiemap) + EXTENTS * sizeof(struct fiemap_extent)];
    } u;
    uint64_t end = offset + n, sum = 0;
    CHECK(BLOCK_IO_READ);
    for (bool last = false; offset < end && !last;) {
        u.map = (struct fiemap){.fm_start = offset, .fm_length = end - offset, .fm_extent_count = EXTENTS};
        if (ioctl(fd, FS_IOC_FIEMAP, &u.map) < 0)
            return errno == EOPNOTSUPP || errno == ENOTTY ? count_data(fd, offset, end, ret) : -errno;
        last = u.map.fm_mapped_extents < EXTENTS;
        for (uint32_t i = 0; i < u.map.fm_mapped_extents; i++) {
            const struct fiemap_extent *e = &u.map.fm_extents[i];
            uint64_t from = max((uint64_t)e->fe_logical, offset),
                     to = min((uint64_t)(e->fe_logical + e->fe_length), end);
            if (from < to) {
                sum += to - from;
                offset = to;
            }
            last |= (e->fe_flags & FIEMAP_EXTENT_LAST) != 0;
        }
    }
    *ret = sum;
    return 0;
}

int block_io_truncate(int fd, uint64_t size)
{
    CHECK(BLOCK_IO_TRUNCATE);
    return TEMP_FAILURE_RETRY(ftruncate(fd, (off_t)size)) < 0 ? -errno : 0;
}

int block_io_unlink(int dir_fd, const char *name)
{
    CHECK(BLOCK_IO_UNLINK);
    return unlinkat(dir_fd, name, 0) < 0 && errno != ENOENT ? -errno : 0;
}

int block_io_link(int dir_fd, const char *from, const char *to)
{
    CHECK(BLOCK_IO_LINK);
    return linkat(dir_fd, from, dir_fd, to, 0) < 0 && errno != EEXIST ? -errno : 0;
}

int block_io_replace(int dir_fd, const char *name, const void *p, size_t n)
{
    /* Tests inject a failure at each step, also after the file has its new content. */
    int r = min(block_io_check(BLOCK_IO_CREATE), 0) ?: min(block_io_check(BLOCK_IO_WRITE), 0);
    r = r ?: min(block_io_check(BLOCK_IO_SYNC), 0);
    r = r ?: file_replace(dir_fd, name, &(struct file_content){p, n, 0600});
    return r ?: min(block_io_check(BLOCK_IO_SYNC_DIR), 0);
}

int block_io_remove_tree(int dir_fd, const char *name)
{
    if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno != EISDIR && errno != EPERM)
        return -errno;
    int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    DIR *d = fdopendir(fd);
    if (!d) {
        close(fd);
        return -ENOMEM;
    }
    int r = 0;
    for (struct dirent *e; r == 0 && (e = readdir(d));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            r = block_io_remove_tree(dirfd(d), e->d_name);
    closedir(d);
    if (r == 0 && unlinkat(dir_fd, name, AT_REMOVEDIR) < 0 && errno != ENOENT)
        r = -errno;
    return r;
}

int block_io_read_boot_id(uint8_t ret[16])
{
    if (block_io_boot_id) {
        memcpy(ret, block_io_boot_id, 16);
        return 0;
    }
    struct uuid boot;
    int r = boot_id_read(&boot);
    if (r == 0)
        memcpy(ret, boot.b, UUID_SIZE);
    return r;
}

/* Returns the inode number of the file system's folder in sysfs. ext4 and XFS create that folder at each mount, and
 * sysfs counts its inode numbers upwards. The kernel's own mount ids would not do: they differ in each mount namespace,
 * and systemd makes one at each start. */
uint64_t block_io_read_mount_id(int fd)
{
    static const char *const types[] = {"ext4", "xfs"};
    char path[PATH_MAX], device[PATH_MAX / 2] = "";
    struct stat st;
    if (block_io_mount_id || fstat(fd, &st) < 0)
        return block_io_mount_id;
    snprintf(path, sizeof(path), "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    const char *name = readlink(path, device, sizeof(device) - 1) > 0 ? strrchr(device, '/') : NULL;
    for (size_t i = 0; name && i < array_size(types); i++) {
        snprintf(path, sizeof(path), "/sys/fs/%s%s", types[i], name);
        if (stat(path, &st) == 0)
            return st.st_ino;
    }
    return 0;
}
