/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One mount: the kernel's requests in, libcurvine calls out.
 *
 *      /dev/fuse --read--> channel thread --table--> handler --curvine_submit--> library
 *          ^                    |                                                   |
 *          +------- writev -----+ (answered on the spot: mapped reads, local ones)  |
 *          +------- writev ---------------------------------------------- done() ---+
 *
 * Channel threads (cvfs_channel.c) read requests into slots of the state file (cvfs_state.h) and never wait for anything but the kernel;
 * answers leave on the thread that has them: the library's, or the channel's own. Node ids are inode numbers (the mounted
 * directory is node 1), file handles are numbers of a table: nothing the kernel holds is a pointer of ours.
 *
 * Every operation ends by the deadline, and earlier when who asked is killed (cvfs_interrupt.c).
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
    const struct cvfs_options *options; /* stays */
    struct metrics *metrics;
    struct cvfs_state *state; /* stays. Its root is set */
    struct curvine *client;
    const struct cvfs_mount *mount; /* stays; may be NULL */
    int fd;                         /* /dev/fuse; stays the caller's */
    /* The supervisor writes what comes by them to fd (SUPERVISOR_RELAY); 0: there is none. The last one orders probes. */
    int relay_fds[CVFS_RELAYS + 1];
    /* The kernel let go of the mount (error 0: it was unmounted), or the descriptor failed. Once, on a channel thread. */
    void (*ended)(void *arg, int error);
    void *arg;
};

/* Make it. Errors: -ENOMEM, -EMFILE, -ENOSPC no memory for the request buffers. */
int cvfs_new(const struct cvfs_config *config, struct cvfs **ret);

/* Answer FUSE_INIT and begin to serve. Logs errors. -EPROTO: the kernel speaks another protocol. */
int cvfs_start(struct cvfs *fs);

/* Instead: continue where the last daemon with this state has ended. Logs errors. fault: a request may have ended it. */
int cvfs_resume(struct cvfs *fs, bool fault);

/* Get ready for a successor: hold new writes back, commit the others, and stop reading requests. Then only client_exit() may follow.
 * Errors, after which it serves on: -CV_DEADLINE. */
int cvfs_leave(struct cvfs *fs, uint32_t timeout_ms);

/* How long the oldest request under way has waited; 0: there is none. Waits for file locks do not count. Any thread. */
uint64_t cvfs_longest_wait_ns(struct cvfs *fs);

/* Serve no more: requests under way get a second, then they are cancelled; then all files that are still open are
 * released, so that what was written to them is kept. Unmount first: new requests stay unanswered from here on. */
void cvfs_stop(struct cvfs *fs);

/* Stopped, or never started. NULL is fine; returns NULL. */
struct cvfs *cvfs_free(struct cvfs *fs);
DEFINE_CLEANUP(struct cvfs *, cvfs_free)
