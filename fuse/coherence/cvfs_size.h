/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lowers the kernel's size of an open file that another host has truncated. No notification can do that, and a read or
 * page fault below the old size requests no attributes. So a helper process, the probe (cvfs_probe.h), requests them.
 * It reaches the file by a random name in the mount's root, which works once.
 *
 * A READ that finds the new end first is held. The kernel sets the new size before it waits for that READ's page
 * (fuse_change_attributes). So while the first probe waits there, a second one reads the size. The READ then gets its
 * response, or reads again if the file has grown meanwhile.
 *
 * A probe cannot reach a mount that is covered, detached, or given as /dev/fd/N. There the next short READ lowers the
 * size, while responses to the file's writes are held back (cvfs_eof.h). That can take a second, once for each
 * truncation, and a further change can spoil it. So on such a mount, readers of small or changing files bypass the page
 * cache.
 */
#pragma once

#include "base/list.h"
#include "base/thread.h"
#include "fuse/coherence/cvfs_probe.h"

/* The number of threads that run probes, and the most probe processes of each. A thread needs several, since a probe
 * that waits for a lock cannot be stopped. */
#define CVFS_PROBES 4

struct curvine_attr;
struct cvfs;
struct cvfs_eof;
struct cvfs_request;

/* Which probes may start. */
enum cvfs_probing { CVFS_PROBE_ALL, CVFS_PROBE_FOR_READS, CVFS_PROBE_NONE };

enum cvfs_probe_kind {
    CVFS_PROBE_FINDS,     /* only reads the kernel's size */
    CVFS_PROBE_REFRESHES, /* first refreshes the size under the file's lock, so no earlier call can change it afterwards */
    CVFS_PROBE_REFRESHES_UNLOCKED, /* first refreshes it by the response to its lookup */
};

struct cvfs_sizes {
    /* The kernel is older than Linux 5.16. It rarely lowers its size after a short READ, and it reads the page
     * behind the file's end. */
    bool is_old_kernel;
    _Atomic bool is_leaving; /* the daemon is being replaced, so a READ that we would refuse is left to the next one */
    _Atomic bool has_failed; /* the last probe has not reached the mount */
    _Atomic bool has_warned; /* a probe's failure was logged */
    int mounts_fd;           /* the table of mounts, to poll for changes; -1: unavailable */
    _Atomic bool is_gone;    /* at its last change, that table did not have the mount at its point */
    pthread_mutex_t lock;    /* guards the fields below */
    pthread_cond_t finished;
    struct list jobs, reads;
    uint32_t unfinished, requests; /* the count of unfinished jobs, and of those for which a kernel request waits */
    enum cvfs_probing probing;
    struct cvfs_size_thread {
        struct cvfs *fs;
        struct thread thread;
        uint64_t inode; /* the inode that the thread works on; 0: it is idle */
        struct cvfs_probe_question question;
        enum cvfs_probe_kind kind; /* the kind of the probe that got the question */
    } threads[CVFS_PROBES];
};

void cvfs_sizes_init(struct cvfs *fs);
/* Waits for the running probes, and from now on starts only those that `probing` allows. A probe of our own that waited
 * for the next daemon could keep our container from ending. */
void cvfs_sizes_pause(struct cvfs *fs, enum cvfs_probing probing);
void cvfs_sizes_stop(struct cvfs *fs); /* call while the channel still serves */
void cvfs_sizes_fini(struct cvfs *fs);

/* Queues the lowering of the kernel's size of a file, and does not wait. Any thread, without the node's lock. */
void cvfs_size_lower_soon(struct cvfs *fs, uint64_t inode);

/* Makes an OPEN wait for a probe that lowers the kernel's size of its file, and then runs then(r). */
void cvfs_size_check(struct cvfs_request *r, uint64_t inode, void (*then)(struct cvfs_request *r));
/* Makes a short READ wait until cvfs_size_admit_read() can decide, and then runs then(r). False: r cannot wait now, and
 * then() does not run. */
bool cvfs_size_check_read(struct cvfs_request *r, void (*then)(struct cvfs_request *r));

/* Returns whether a short READ has to wait. It has found r->scratch bytes, fewer than it has requested. This function
 * and the next two need the node's lock. */
bool cvfs_size_delays_read(struct cvfs_request *r, struct cvfs_eof *e);
/* Returns whether a short READ should wait and read again, since its refusal would reach the program. */
bool cvfs_size_holds_read(struct cvfs_request *r, const struct cvfs_eof *e);
/* Decides on a short READ. Returns 0: respond before unlocking. Errors: -EINTR, -ESTALE: refuse the READ with that. */
int cvfs_size_admit_read(struct cvfs_request *r, struct cvfs_eof *e);

/* Lowers the kernel's size of a file, and waits up to a second for that. It gives up earlier if the probe is held up
 * by a request that may be waiting for our caller. is_awaited() says whether a request waits for an invalidation of
 * the inode. */
void cvfs_size_lower(struct cvfs *fs, uint64_t inode, bool (*is_awaited)(struct cvfs *fs, uint64_t inode));

bool cvfs_size_is_unreachable(const struct cvfs *fs); /* true if no probe reaches the mount, as far as we know */

/* Returns whether a file that is opened with these flags should bypass the page cache, for lack of probes. */
bool cvfs_size_reads_directly(struct cvfs *fs, const struct curvine_attr *attr, uint32_t flags);

/* The inode that a probe means by this name, or 0. tid: the probe's thread. */
uint64_t cvfs_size_look_up(struct cvfs *fs, const char *name, uint32_t tid);
