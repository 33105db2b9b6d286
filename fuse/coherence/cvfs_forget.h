/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Invalidates the kernel's cached attributes, names and pages. Attributes are invalidated at once. For a name the
 * kernel takes the directory's lock, and for content the lock of each page. Requests in flight hold those locks, so
 * threads that serve no request send these invalidations, through the supervisor (cvfs_relay.h).
 *
 * Names and pages have a queue each, so that a locked directory keeps no old content readable. Several threads serve
 * each queue, one for each inode, so that a slow request delays no other file or directory. Further threads drop the
 * pages behind a locked one (cvfs_locked.h).
 */
#pragma once

#include "base/list.h"
#include "base/thread.h"
#include "client/cache/client_listen.h"

struct cvfs;
struct cvfs_request;

struct cvfs_forget_thread {
    struct cvfs *fs;
    struct cvfs_forget_queue *queue;
    struct thread thread;
    const int *relay_fd;
    uint64_t inode; /* the inode that the thread works on; 0: it is idle. Under the queue's lock */
    bool is_parked; /* the thread waits for the next work without a timer. Under the queue's lock */
};

struct cvfs_forget_queue {
    struct cvfs_forget_thread *threads;
    unsigned thread_count;
    pthread_mutex_t lock;   /* guards the fields below */
    struct list work;       /* the unfinished work, in order */
    uint64_t queued, ended; /* how many pieces of work were queued so far, and how many have ended */
    uint64_t left_out_ns;   /* by this time all names have expired that did not fit into the queue */
    bool stopping;
};

int cvfs_forget_start(struct cvfs *fs);
void cvfs_forget_stop(struct cvfs *fs); /* call while the channel still serves: a thread may wait for a request */

/* Invalidates an inode's attributes. Any thread. This function and the next ones return the number of the work that
 * they have queued (client_listener.finished), or 0. */
uint64_t cvfs_forget_attributes(struct cvfs *fs, uint64_t inode);
/* Drops pages and attributes. size: the new one, or CVFS_EOF_NONE if it is not known. */
uint64_t cvfs_forget_content(struct cvfs *fs, uint64_t inode, uint64_t size);
/* Invalidates a name. expires_ns: when the kernel's entry expires. If the queue is full, the returned number never
 * finishes, so the change waits for that expiry. */
uint64_t cvfs_forget_name(struct cvfs *fs, uint64_t directory, struct text name, uint64_t expires_ns);
/* Queues a check of whether the mount is read-only: see cvfs_access_follow(). */
uint64_t cvfs_forget_access(struct cvfs *fs);
/* Returns when the kernel's entry of this name expires, if another host may have changed the name without the kernel
 * knowing. Otherwise it returns a past time. */
uint64_t cvfs_forget_outdated_until_ns(struct cvfs *fs, uint64_t directory, struct text name);
/* Runs then(r) at until_ns. */
void cvfs_forget_await(struct cvfs_request *r, uint64_t until_ns, void (*then)(struct cvfs_request *r));

/* Asks the kernel to drop the inode if nothing refers to it, and returns whether the kernel still has it in memory. As
 * a side effect, the kernel forgets the inode's attributes. Only the thread of cvfs_held.h calls this. */
bool cvfs_forget_kernel_holds(struct cvfs *fs, uint64_t inode);

/* Invalidates the attributes of a directory whose permissions may have changed. The kernel may not cache them for a
 * while (cvfs_notify.h). */
void cvfs_forget_permissions(struct cvfs *fs, uint64_t directory);

/* Corrects the size of a file that is being opened, of which the kernel may have an older size. The kernel must be
 * about to drop the file's pages. */
void cvfs_forget_size(struct cvfs *fs, uint64_t inode, uint64_t size);

/* Drops the kernel's pages of the request's inode from this offset on, and then runs then(r). r must keep no page
 * locked. */
void cvfs_forget_pages(struct cvfs_request *r, uint64_t offset, void (*then)(struct cvfs_request *r));

/* Runs then(r) when no short READ holds back the responses for r's inode (cvfs_eof.h). Call it if the response to r
 * will make the kernel update the attributes. tid: the thread that waits for that response, or 0. */
void cvfs_forget_await_unpaused(struct cvfs_request *r, uint32_t tid, void (*then)(struct cvfs_request *r));

/* Returns the size to send with these attributes. If that size would expose the zeros with which the kernel filled a
 * page after a short READ (cvfs_eof.h), the kernel is made to ignore the attributes. */
uint64_t cvfs_forget_padding(struct cvfs *fs, const struct curvine_attr *attr);
