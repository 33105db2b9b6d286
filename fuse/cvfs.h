/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the core of cv-fuse, which serves one mount. It turns the kernel's FUSE requests into calls of libcurvine.
 *
 *      /dev/fuse --read--> channel thread --table--> handler --curvine_submit--> library
 *          ^                    |                                                   |
 *          +------- writev -----+ (served on the spot: mapped reads, local ones)    |
 *          +------- writev ---------------------------------------------- done() ---+
 *
 * Channel threads (cvfs_channel.c) read requests into slots of the state file (cvfs_state.h) and never wait for
 * anything but the kernel. A response leaves on the thread that has it: the library's, or the channel's own. Node ids
 * are inode numbers (the mounted directory is node 1), and file handles are numbers in a table: nothing the kernel
 * holds is a pointer of ours.
 *
 * Every operation ends by the deadline, and earlier when its caller is killed (cvfs_interrupt.c).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "client/curvine.h"
#include "conf/metrics.h"
#include "fuse/cvfs_mount.h"
#include "fuse/cvfs_options.h"
#include "fuse/cvfs_state.h"

struct cvfs; /* opaque: fuse/cvfs_internal.h */

#define CVFS_RELAYS 19

struct cvfs_config {
    const struct cvfs_options *options; /* must outlive the mount */
    struct metrics *metrics;
    struct cvfs_state *state; /* the state file, with its root set; it must outlive the mount */
    int state_fd;             /* its descriptor, which stays the caller's */
    struct curvine *client;
    const struct cvfs_mount *mount; /* must outlive the mount; may be NULL */
    int fd;                         /* the descriptor of /dev/fuse, which stays the caller's */
    /* Sockets whose packets the supervisor copies to fd (SUPERVISOR_RELAY); 0: there is none. Through the last one,
     * the supervisor starts the helper processes of coherence/cvfs_probe.h. */
    int relay_fds[CVFS_RELAYS + 1];
    /* Called when the kernel has released the mount (error 0: it was unmounted), or the descriptor failed. Once, on a
     * channel thread. */
    void (*ended)(void *arg, int error);
    void *arg;
};

/* Creates a mount's state. Errors: -ENOMEM, -EMFILE, -ENOSPC no memory for the request buffers. */
int cvfs_new(const struct cvfs_config *config, struct cvfs **ret);

/* Responds to FUSE_INIT and begins to serve. Logs errors. -EPROTO: the kernel speaks another protocol. */
int cvfs_start(struct cvfs *fs);

/* Instead of cvfs_start(): continues where the last daemon with this state has ended. Logs errors. fault: a request may
 * have crashed it. */
int cvfs_resume(struct cvfs *fs, bool fault);

/* Prepares for a successor: holds new writes back, commits the others, and stops reading requests. Then only
 * client_exit() may follow.
 * Errors, after which it keeps serving: -CV_DEADLINE. */
int cvfs_leave(struct cvfs *fs, uint32_t timeout_ms);

/* How long the oldest running request has waited; 0: there is none. Waits for file locks do not count. Any thread. */
uint64_t cvfs_longest_wait_ns(struct cvfs *fs);

/* Stops serving. Running requests get a second, and are then cancelled. Then all files that are still open are
 * released, so that what was written to them is kept. Unmount first: new requests get no response from here on. */
void cvfs_stop(struct cvfs *fs);

/* Frees a mount that is stopped, or was never started. NULL is fine; returns NULL. */
struct cvfs *cvfs_free(struct cvfs *fs);
DEFINE_CLEANUP(struct cvfs *, cvfs_free)
