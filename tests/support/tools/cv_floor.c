/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The least that a sample from another host can cost, for tests/bench/figures-samples.
 *
 *     cv-floor serve PORT FILES BYTES        keeps the content of cv-epoch's files in memory, and sends ranges of it
 *     cv-floor mount PORT FILES BYTES DIR    as root; runs until DIR is unmounted
 *
 * The mount keeps no state: a name tells its inode, and the inode where its content is. Each of its threads has one
 * connection, and answers a READ with one round trip and a CRC32C. Names are valid for a second, as with cv-fuse. It
 * cannot list a directory.
 *
 * A real mount cannot do that. Only an error of OPEN makes the kernel look up a replaced object again, and threads that
 * wait for a silent worker would stop the mount. So this one fetches in OPEN, over one connection whose own thread
 * responds, and READ takes the buffer:
 *
 *     cv-floor async PORT FILES BYTES DIR
 *
 * For tests/bench/figures-distant, PORT is that of an S3 server, and floor_bucket.h describes the work:
 *
 *     cv-floor cache PORT FILES BYTES DIR    the same mount, which answers from a mapping of the fetched objects, and uploads f0
 *     cv-floor small PORT FILES BYTES DIR    the same for small objects, which it prefetches as they are read
 *     cv-floor load PORT FILES BYTES
 *     cv-floor replay PORT REQUESTS BYTES THREADS    no mount: sends a reader's requests, each of at most BYTES
 *
 * For tests/bench/figures-accelerators and figures-models (floor_mirror.h):
 *
 *     cv-floor mirror SOURCE DIR
 *     cv-floor remote SOURCE DIR             the same, but the content crosses TCP
 *     cv-floor copy FILE...
 */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/hash.h"
#include "fuse/cvfs_proto.h"
#include "tests/support/tools/floor_bucket.h"
#include "tests/support/tools/floor_mirror.h"

#define IO_BYTES      (1u << 20)
#define PAGE          4096u
#define THREADS       4
#define CACHE_THREADS 16 /* a READ keeps its thread while it waits for the bucket */
#define OPEN_FLAGS    (CVFS_FOPEN_KEEP_CACHE | CVFS_FOPEN_NOFLUSH)
#define CONTENTS      251u /* as cv-epoch */

struct range {
    uint64_t offset, n;
};

static struct sockaddr_in address;
static uint64_t files, file_bytes;
static int pack_fd, fuse_fd;
static bool has_bucket, is_async, is_mirror;
static void *(*read_object)(uint64_t number, uint64_t offset, uint64_t n);
static _Thread_local volatile uint32_t last_crc;

static void spawn(void *(*run)(void *), int fd)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, run, (void *)(intptr_t)fd) != 0)
        errx(1, "cannot start a thread");
    pthread_detach(thread);
}

static int without_delay(int fd)
{
    if (fd < 0 || setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0)
        err(1, "a socket");
    return fd;
}

/* ---- the other host ---- */

static void fill_pack(void)
{
    char *data cleanup(freep) = malloc(file_bytes);
    if (!data || (pack_fd = memfd_create("samples", MFD_CLOEXEC)) < 0)
        err(1, "memory for the samples");
    for (uint64_t i = 0; i < files; i++) {
        memset(data, 'x', file_bytes);
        snprintf(data, file_bytes, "%u", (unsigned)(i % CONTENTS + 1));
        if (write(pack_fd, data, file_bytes) != (ssize_t)file_bytes)
            err(1, "memory for the samples");
    }
}

static void *send_ranges(void *arg)
{
    int fd cleanup(closep) = (int)(intptr_t)arg;
    for (struct range r; recv(fd, &r, sizeof(r), MSG_WAITALL) == sizeof(r);)
        for (off_t at = (off_t)r.offset, end = at + (off_t)r.n; at < end;)
            if (sendfile(fd, pack_fd, &at, (size_t)(end - at)) <= 0)
                return NULL;
    return NULL;
}

static _Noreturn void serve(void)
{
    fill_pack();
    const int fd = without_delay(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, THREADS) < 0)
        err(1, "listen");
    for (;;)
        spawn(send_ranges, without_delay(accept4(fd, NULL, NULL, SOCK_CLOEXEC)));
}

/* ---- the mount ---- */

/* A name is a letter and a number, and no two files have the same. */
static uint64_t inode_of(const char *name)
{
    const uint64_t number = strtoull(name + 1, NULL, 10);
    return *name && strchr("spdf", *name) && number < files ? number << 8 | (uint8_t)*name : 0;
}

static struct fuse_attr attr_of(uint64_t inode)
{
    const bool is_file = (uint8_t)inode == 'f';
    return (struct fuse_attr){
        .ino = inode, .size = is_file ? file_bytes : 0, .mode = is_file ? S_IFREG | 0444 : S_IFDIR | 0555, .nlink = 1};
}

static void respond(uint64_t unique, int result, void *body)
{
    const size_t n = (size_t)max(result, 0);
    struct fuse_out_header out = {(uint32_t)(sizeof(out) + n), min(result, 0), unique};
    if (writev(fuse_fd, (struct iovec[]){{&out, sizeof(out)}, {body, n}}, 2) < 0 && errno != ENOENT)
        _exit(errno != ENODEV);
}

static struct {
    pthread_mutex_t lock;
    _Atomic uint64_t uniques[1024], sent, received;
} opens = {PTHREAD_MUTEX_INITIALIZER};

static void begin_open(int peer, const struct fuse_in_header *head)
{
    const struct range r = {(head->nodeid >> 8) * file_bytes, file_bytes};
    pthread_mutex_lock(&opens.lock);
    if (opens.sent - opens.received == array_size(opens.uniques))
        errx(1, "too many opens at once");
    opens.uniques[opens.sent++ % array_size(opens.uniques)] = head->unique;
    if (send(peer, &r, sizeof(r), MSG_NOSIGNAL) != sizeof(r))
        err(1, "send");
    pthread_mutex_unlock(&opens.lock);
}

static void *end_opens(void *peer)
{
    for (;; opens.received++) {
        void *content = malloc(file_bytes);
        if (!content || recv((int)(intptr_t)peer, content, file_bytes, MSG_WAITALL) != (ssize_t)file_bytes)
            err(1, "receive");
        last_crc = crc32c(0, content, file_bytes);
        struct fuse_open_out out = {.fh = (uintptr_t)content, .open_flags = OPEN_FLAGS};
        respond(opens.uniques[opens.received % array_size(opens.uniques)], sizeof(out), &out);
    }
}

static int fetch(int peer, uint64_t inode, const struct fuse_read_in *in, void **out)
{
    const uint64_t at = min(in->offset, file_bytes);
    const struct range r = {(inode >> 8) * file_bytes + at, min((uint64_t)in->size, file_bytes - at)};
    if (has_bucket || is_async) {
        *out = is_async ? (char *)(uintptr_t)in->fh + at : read_object(inode >> 8, at, r.n);
        return (int)r.n;
    }
    if (r.n &&
        (send(peer, &r, sizeof(r), MSG_NOSIGNAL) != sizeof(r) || recv(peer, *out, r.n, MSG_WAITALL) != (ssize_t)r.n))
        return -EIO;
    last_crc = crc32c(0, *out, r.n);
    return (int)r.n;
}

#define PUT(type, ...) (*(struct type *)*out = (struct type){__VA_ARGS__}, (int)sizeof(struct type))

/* Returns the bytes of the answer, or an error. A READ may point *out at other memory. */
static int answer(int peer, const struct fuse_in_header *head, void **out)
{
    if (is_mirror && head->opcode != FUSE_INIT)
        return floor_mirror_answer(head, *out);
    const void *arg = head + 1;
    const struct fuse_init_in *init = arg;
    const struct fuse_open_in *open_in = arg;
    const struct fuse_write_in *write_in = arg;
    const struct fuse_release_in *release_in = arg;
    const uint64_t child = head->opcode == FUSE_LOOKUP ? inode_of(arg) : 0;
    switch (head->opcode) {
    case FUSE_INIT:
        return PUT(fuse_init_out, FUSE_KERNEL_VERSION, FUSE_KERNEL_MINOR_VERSION, init->max_readahead,
                   init->flags & (FUSE_ASYNC_READ | FUSE_PARALLEL_DIROPS | FUSE_MAX_PAGES), .max_background = 64,
                   .congestion_threshold = 48, .max_write = IO_BYTES, .max_pages = IO_BYTES / PAGE);
    case FUSE_LOOKUP:
        return child ? PUT(fuse_entry_out, .nodeid = child, .entry_valid = 1, .attr_valid = 1, .attr = attr_of(child))
                     : -ENOENT;
    case FUSE_SETATTR:
    case FUSE_GETATTR: return PUT(fuse_attr_out, .attr_valid = 1, .attr = attr_of(head->nodeid));
    case FUSE_OPEN:
        return PUT(fuse_open_out, .open_flags = OPEN_FLAGS | (open_in->flags & O_ACCMODE ? CVFS_FOPEN_DIRECT_IO : 0));
    case FUSE_READ: return fetch(peer, head->nodeid, arg, out);
    case FUSE_WRITE:
        floor_bucket_write(write_in->offset, write_in + 1, write_in->size);
        return PUT(fuse_write_out, write_in->size);
    case FUSE_FSYNC: floor_bucket_sync(); return 0;
    case FUSE_RELEASE:
        free((void *)(uintptr_t)release_in->fh);
        if (release_in->flags & O_ACCMODE)
            floor_bucket_complete();
        return 0;
    default: return -ENOSYS;
    }
}

static void *serve_kernel(void *arg)
{
    _Alignas(uint64_t) char request[IO_BYTES + PAGE], data[IO_BYTES];
    const struct fuse_in_header *head = (const void *)request;
    for (;;) {
        const ssize_t got = read(fuse_fd, request, sizeof(request));
        if (got < 0 && errno != EINTR && errno != ENOENT)
            _exit(errno != ENODEV);
        if (got < 0 || head->opcode == FUSE_FORGET || head->opcode == FUSE_BATCH_FORGET)
            continue;
        if (is_async && head->opcode == FUSE_OPEN) {
            begin_open((int)(intptr_t)arg, head);
            continue;
        }
        void *body = data;
        const int r = answer((int)(intptr_t)arg, head, &body);
        respond(head->unique, r, body);
    }
}

static _Noreturn void mount_at(const char *directory)
{
    char options[100];
    int peers[CACHE_THREADS] = {};
    for (unsigned i = 0; i < (is_async ? 1 : THREADS) && !has_bucket && !is_mirror; i++) {
        peers[i] = without_delay(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
        if (connect(peers[i], (const struct sockaddr *)&address, sizeof(address)) < 0)
            err(1, "connect");
    }
    fuse_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    snprintf(options, sizeof(options), "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions", fuse_fd);
    if (fuse_fd < 0 ||
        mount("floor", directory, "fuse", (has_bucket ? 0 : MS_RDONLY) | MS_NOSUID | MS_NODEV, options) < 0)
        err(1, "mount %s", directory);
    for (unsigned i = 0; i < (has_bucket ? CACHE_THREADS : is_async ? THREADS / 2 : THREADS); i++)
        spawn(serve_kernel, peers[is_async ? 0 : i]);
    if (is_async)
        spawn(end_opens, peers[0]);
    for (;;)
        pause();
}

int main(int argc, char **argv)
{
    if (argc == 4 && (strcmp(argv[1], "mirror") == 0 || strcmp(argv[1], "remote") == 0)) {
        is_mirror = true;
        floor_mirror_init(argv[2], strcmp(argv[1], "remote") == 0);
        mount_at(argv[3]);
    }
    if (argc > 2 && strcmp(argv[1], "copy") == 0) {
        floor_mirror_copy(argv + 2);
        return 0;
    }
    const char *verb = argc == 5 ? argv[1] : "";
    void (*run)(void) = strcmp(verb, "serve") == 0 ? serve : strcmp(verb, "load") == 0 ? floor_bucket_load : NULL;
    is_async = argc == 6 && strcmp(argv[1], "async") == 0;
    if (argc == 6)
        read_object = strcmp(argv[1], "cache") == 0   ? floor_bucket_read
                      : strcmp(argv[1], "small") == 0 ? floor_bucket_read_small
                                                      : NULL;
    const bool mounts = argc == 6 && (is_async || read_object || strcmp(argv[1], "mount") == 0);
    const int readers = argc == 6 && strcmp(argv[1], "replay") == 0 ? atoi(argv[5]) : 0;
    if (!(run || mounts || readers > 0) || !(files = strtoull(argv[3], NULL, 10)) ||
        !(file_bytes = strtoull(argv[4], NULL, 10)))
        errx(2, "usage: cv-floor serve|mount|async|cache|small|load PORT FILES BYTES [DIR], "
                "replay PORT REQUESTS BYTES THREADS, mirror|remote SOURCE DIR, or copy FILE...");
    address = (struct sockaddr_in){AF_INET, htons((uint16_t)atoi(argv[2])), {htonl(INADDR_LOOPBACK)}};
    has_bucket = run != serve && !is_async && strcmp(argv[1], "mount") != 0;
    if (has_bucket)
        floor_bucket_init(&address, files, file_bytes);
    if (mounts)
        mount_at(argv[5]);
    if (run)
        run();
    else
        floor_bucket_replay((unsigned)readers);
}
