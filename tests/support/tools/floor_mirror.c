/* SPDX-License-Identifier: Apache-2.0 */
/* A node id is the address of a path, and lives for ever. The kernel keeps names for an hour, so each is looked up
 * about once. */
#include "tests/support/tools/floor_mirror.h"

#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/thread.h"
#include "base/thread_pool.h"

#define VALID_S     3600
#define RANGE_BYTES (1u << 20)

static const char *top;
static bool is_remote;
static _Thread_local volatile uint32_t last_crc;

void floor_mirror_init(const char *directory, bool by_tcp)
{
    top = directory;
    is_remote = by_tcp;
}

/* ---- TCP: each thread that reads has a connection, and another thread at its end ---- */

struct range {
    int64_t fd, offset, n;
};

static void *send_ranges(void *arg)
{
    const int fd = (int)(intptr_t)arg;
    for (struct range r; recv(fd, &r, sizeof(r), MSG_WAITALL) == sizeof(r);)
        for (off_t at = r.offset, end = at + r.n; at < end;)
            if (sendfile(fd, (int)r.fd, &at, (size_t)(end - at)) <= 0)
                err(1, "sendfile");
    return NULL;
}

static int connect_to_sender(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t n = sizeof(address);
    int listener cleanup(closep) = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    pthread_t sender;
    if (setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
        bind(listener, (struct sockaddr *)&address, n) < 0 || listen(listener, 1) < 0 ||
        getsockname(listener, (struct sockaddr *)&address, &n) < 0 || connect(fd, (struct sockaddr *)&address, n) < 0 ||
        thread_spawn("sender", 0, send_ranges, (void *)(intptr_t)accept4(listener, NULL, NULL, SOCK_CLOEXEC), &sender) <
            0)
        err(1, "connect");
    return fd;
}

/* As pread(). */
static ssize_t fetch(int file, void *out, size_t n, off_t offset)
{
    static _Thread_local int fd = -1;
    const struct range r = {file, offset, min((off_t)n, lseek(file, 0, SEEK_END) - offset)};
    if (r.n <= 0)
        return 0;
    if (fd < 0)
        fd = connect_to_sender();
    if (send(fd, &r, sizeof(r), MSG_NOSIGNAL) != sizeof(r) || recv(fd, out, (size_t)r.n, MSG_WAITALL) != r.n)
        err(1, "receive");
    return r.n;
}

struct copy {
    int fd;
    char *memory;
    off_t bytes;
    _Atomic off_t next;
};

static void *copy_ranges(void *arg)
{
    struct copy *c = arg;
    for (off_t at; (at = atomic_fetch_add(&c->next, RANGE_BYTES)) < c->bytes;)
        last_crc = crc32c(0, c->memory + at, (size_t)fetch(c->fd, c->memory + at, RANGE_BYTES, at));
    return NULL;
}

/* The memory is in use beforehand, like a model's tensors. */
void floor_mirror_copy(char **files)
{
    uint64_t bytes = 0, took_ns = 0;
    for (; *files; files++) {
        struct copy c = {open(*files, O_RDONLY | O_CLOEXEC)};
        c.bytes = lseek(c.fd, 0, SEEK_END);
        c.memory = mmap(NULL, (size_t)c.bytes, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
        if (c.memory == MAP_FAILED)
            err(1, "%s", *files);
        const uint64_t began_ns = clock_ns();
        thread_run_parallel("copy", (unsigned)sysconf(_SC_NPROCESSORS_ONLN), copy_ranges, &c);
        took_ns += clock_ns() - began_ns;
        bytes += (uint64_t)c.bytes;
        munmap(c.memory, (size_t)c.bytes);
        close(c.fd);
    }
    printf("%f\n", (double)bytes / (double)took_ns);
}

/* ---- the mount ---- */

static int describe(const char *path, struct fuse_attr *ret)
{
    struct stat st;
    if (stat(path, &st) < 0)
        return -errno;
    *ret = (struct fuse_attr){.ino = st.st_ino, .size = (uint64_t)st.st_size, .mode = st.st_mode, .nlink = 1};
    return 0;
}

static int look_up(const char *parent, const char *name, struct fuse_entry_out *out)
{
    char *path;
    if (asprintf(&path, "%s/%s", parent, name) < 0)
        return -ENOMEM;
    *out = (struct fuse_entry_out){.nodeid = (uintptr_t)path, .entry_valid = VALID_S, .attr_valid = VALID_S};
    return describe(path, &out->attr) ?: (int)sizeof(*out);
}

/* One entry a request. */
static int list(const struct fuse_read_in *in, struct fuse_dirent *out)
{
    struct dirent64 e;
    const ssize_t n = lseek((int)in->fh, (off_t)in->offset, SEEK_SET) < 0 ? -1 : getdents64((int)in->fh, &e, sizeof(e));
    if (n <= 0)
        return n ? -errno : 0;
    *out = (struct fuse_dirent){e.d_ino, (uint64_t)e.d_off, (uint32_t)strlen(e.d_name), e.d_type};
    memcpy(out->name, e.d_name, out->namelen);
    return (int)FUSE_DIRENT_SIZE(out);
}

static int read_checked(const struct fuse_read_in *in, void *out)
{
    const ssize_t n = (is_remote ? fetch : pread)((int)in->fh, out, in->size, (off_t)in->offset);
    if (n < 0)
        return -errno;
    last_crc = crc32c(0, out, (size_t)n);
    return (int)n;
}

static int open_path(const char *path, struct fuse_open_out *out)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    *out = (struct fuse_open_out){.fh = (uint64_t)fd, .open_flags = CVFS_FOPEN_KEEP_CACHE | CVFS_FOPEN_NOFLUSH};
    return fd < 0 ? -errno : (int)sizeof(*out);
}

int floor_mirror_answer(const struct fuse_in_header *head, void *out)
{
    const char *path = head->nodeid == FUSE_ROOT_ID ? top : (const char *)(uintptr_t)head->nodeid;
    const void *arg = head + 1;
    struct fuse_attr_out *attr = out;
    switch (head->opcode) {
    case FUSE_LOOKUP: return look_up(path, arg, out);
    case FUSE_GETATTR:
        *attr = (struct fuse_attr_out){.attr_valid = VALID_S};
        return describe(path, &attr->attr) ?: (int)sizeof(*attr);
    case FUSE_OPEN:
    case FUSE_OPENDIR: return open_path(path, out);
    case FUSE_READ: return read_checked(arg, out);
    case FUSE_READDIR: return list(arg, out);
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR: return close((int)((const struct fuse_release_in *)arg)->fh) < 0 ? -errno : 0;
    default: return -ENOSYS;
    }
}
