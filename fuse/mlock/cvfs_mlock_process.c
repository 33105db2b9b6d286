/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The process cv-mlock (cvfs_mlock.h). It locks only pages that are in the page cache already, and never reads a disk.
 * All locked memory of the host, also that of other programs, may take half of the worker's memory, and half of what
 * would be available without locks.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/os/host.h"
#include "base/old_glibc.h"
#include "base/disk/page_cache.h"
#include "fuse/cvfs_mapped.h"
#include "fuse/mlock/cvfs_mlock.h"
#include "fuse/mlock/cvfs_mlock_users.h"
#include "io/net.h"

#define FILES_MAX    4096
#define SWEEP_MS     2000
#define STEP_BYTES   (16u << 20)
#define AROUND_BYTES (64u << 10) /* a fault usually maps at least this much */
#define THREADS_MAX  16u
/* Our page tables take a 512th of what we lock. They may take an eighth of our own cgroup's memory. */
#define PAGE_TABLE_RATIO 64

struct process {
    struct cvfs_state *state; /* NULL: the mount has ended */
    size_t count;
    struct cvfs_mlocked files[FILES_MAX];
};

/* ---- locking ---- */

static uint64_t meminfo_bytes(const struct buf *meminfo, const char *name)
{
    const char *line = strstr((const char *)meminfo->p, name);
    return line ? strtoull(line + strlen(name), NULL, 10) << 10 : 0;
}

static bool has_memory(const struct cvfs_mlock_order *o)
{
    struct buf meminfo cleanup(buf_fini) = {};
    if (file_read_whole("/proc/meminfo", 1u << 16, &meminfo) < 0)
        return false;
    const uint64_t locked = meminfo_bytes(&meminfo, "\nMlocked:");
    const uint64_t memory = min(meminfo_bytes(&meminfo, "\nMemAvailable:") + locked, o->worker_bytes);
    return locked + o->bytes <= min(memory / 2, host_defaults()->host.memory_bytes * PAGE_TABLE_RATIO);
}

struct locking {
    int fd;
    char *p;
    size_t bytes, stride;
    _Atomic size_t next;
    _Atomic int error;
};

struct step {
    const volatile char *p;
    size_t bytes, stride;
};

static int touch(const void *arg)
{
    const struct step *s = arg;
    for (size_t at = 0; at < s->bytes; at += s->stride)
        (void)s->p[at];
    return 0;
}

static void *touch_steps(void *arg)
{
    struct locking *l = arg;
    for (size_t at; !l->error && (at = atomic_fetch_add(&l->next, STEP_BYTES)) < l->bytes;) {
        const struct step step = {l->p + at, min(l->bytes - at, (size_t)STEP_BYTES), l->stride};
        const int r = page_cache_has(l->fd, at, step.bytes, l->p + at) ? cvfs_mapped_try(touch, &step) : -ENODATA;
        if (r < 0)
            l->error = r;
    }
    return NULL;
}

/* Faults the mapping in, by reading a byte of every `stride`. MADV_POPULATE_READ would take four times as long. */
static void populate(struct locking *l, size_t stride)
{
    l->next = 0;
    l->stride = stride;
    thread_run_parallel("mlock", min(min(host_defaults()->host.cores, THREADS_MAX), (unsigned)(l->bytes >> 27) + 1),
                        touch_steps, l);
}

static long disk_faults(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_majflt;
}

/* Maps the file and locks it. A page may leave the cache just before we touch it. The worker would take the page that
 * we have read for a verified one, so we then drop the file from the page cache. MADV_RANDOM turns read-ahead off, so
 * that each such page counts as a major fault. */
static int lock_file(int fd, size_t bytes, void **ret)
{
    struct locking l = {fd, mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, 0), bytes};
    if (l.p == MAP_FAILED)
        return -errno;
    const long faults = disk_faults();
    if (madvise(l.p, bytes, MADV_RANDOM) < 0)
        l.error = -errno;
    /* Without MLOCK_ONFAULT, the kernel would look each page up. It counts a large folio as locked only if that is
     * mapped already. The second pass finds the pages that were not mapped at the time of the lock. */
    populate(&l, AROUND_BYTES);
    if (!l.error && mlock2(l.p, bytes, MLOCK_ONFAULT) < 0)
        l.error = -errno;
    populate(&l, (size_t)getpagesize());
    const bool has_read = disk_faults() != faults;
    if (!l.error && !has_read) {
        *ret = l.p;
        return 0;
    }
    munmap(l.p, bytes);
    if (has_read)
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return has_read ? -ENODATA : l.error;
}

static int serve(struct process *p, const struct cvfs_mlock_order *o, int fd)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (!cvfs_mlock_can_search((pid_t)o->opener))
        return -EACCES;
    struct cvfs_mlocked *f = p->files;
    while (f < p->files + p->count && (f->backing_inode != st.st_ino || f->backing_device != st.st_dev))
        f++;
    const bool is_new = f == p->files + p->count;
    if (is_new) {
        if (p->count == FILES_MAX || !has_memory(o))
            return -ENOSPC;
        *f = (struct cvfs_mlocked){o->inode, o->device, st.st_dev, st.st_ino, .bytes = o->bytes};
        const int r = lock_file(fd, f->bytes, &f->p);
        if (r < 0)
            return r;
        p->count++;
    }
    f->until_ns = clock_ns() + CVFS_MLOCK_HOLD_MS * NS_PER_MS;
    return is_new;
}

/* Serves one order. Returns false when the daemon has left us. */
static bool serve_next(struct process *p)
{
    struct cvfs_mlock_order order;
    struct msghdr message = {.msg_iov = &(struct iovec){&order, sizeof(order)}, .msg_iovlen = 1};
    union net_control control;
    int fd cleanup(closep) = -1;
    net_fd_prepare(&message, &control);
    if (recvmsg(CVFS_MLOCK_SOCKET, &message, 0) != sizeof(order) || net_take_fds(&message, &fd, 1) != 1)
        return false;
    const uint64_t began_ns = clock_ns();
    struct cvfs_mlock_response response = {.result = serve(p, &order, fd)};
    response.took_ns = clock_ns() - began_ns;
    (void)send(CVFS_MLOCK_SOCKET, &response, sizeof(response), MSG_NOSIGNAL);
    return true;
}

/* ---- unlocking ---- */

static void sweep(struct process *p)
{
    if (flock(CVFS_MLOCK_STATE, LOCK_EX | LOCK_NB) == 0) {
        (void)flock(CVFS_MLOCK_STATE, LOCK_UN);
        p->state = cvfs_state_free(p->state);
    }
    cvfs_mlock_find_users(p->files, p->count, p->state);
    size_t kept = 0;
    for (const struct cvfs_mlocked *f = p->files; f < p->files + p->count; f++)
        if (f->is_used)
            p->files[kept++] = *f;
        else
            munmap(f->p, f->bytes);
    p->count = kept;
}

/* The process forks, so that the daemon need never wait for its end. */
int cvfs_mlock_main(void)
{
    static struct process p;
    struct pollfd daemon = {.fd = CVFS_MLOCK_SOCKET, .events = POLLIN};
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    prctl(PR_SET_NAME, CVFS_MLOCK_PROGRAM);
    closefrom(CVFS_MLOCK_FDS);
    if (chdir("/") < 0 || setsid() < 0 || fork() != 0 || cvfs_mapped_start() < 0 ||
        cvfs_state_open(CVFS_MLOCK_STATE, &p.state) < 0)
        return 0;
    page_cache_query_under_filter();
    for (uint64_t sweep_ms = 0; daemon.fd >= 0 || p.count;) {
        const uint64_t now_ms = clock_ms();
        if (p.count && now_ms >= sweep_ms) {
            sweep(&p);
            sweep_ms = clock_ms() + SWEEP_MS;
        } else if (poll(&daemon, 1, p.count ? (int)(sweep_ms - now_ms) : -1) > 0 && !serve_next(&p)) {
            daemon.fd = -1;
            sweep_ms = clock_ms() + SWEEP_MS / 10; /* after an unmount, the supervisor has ended by then */
        }
    }
    return 0;
}
