/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the *probe*, a helper process that makes the kernel refresh the attributes of a file in our own mount
 * (coherence/cvfs_size.h). A thread cannot do that: if the daemon were killed, the thread would wait for its response,
 * and the process would never end. For the same reason a probe would keep the daemon's container from ending. So the
 * supervisor starts it, from its own program. The daemon starts one itself only if the supervisor does not, as one of
 * version 0.5, or if that probe may not enter the mount.
 *
 * The daemon sends a relay (supervisor/cvfs_relay.h) one packet: CVFS_PROBE_ORDER and the mount point, with the
 * descriptors below. A supervisor keeps running across upgrades of the daemon. So another form of query or response
 * needs another CVFS_PROBE_ORDER.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CVFS_PROBE_PROGRAM "cv-probe"
#define CVFS_PROBE_XATTR   "curvine.probe" /* the probe tries to remove this attribute, and the daemon refuses */
#define CVFS_PROBE_NAME    256             /* bytes: one more than a file's name can have */
/* The prefix of a packet that requests a probe; no fuse_out_header begins like this. */
#define CVFS_PROBE_ORDER "probe 1 "

/* The descriptors that a probe gets: its end of the socket, and the daemon's root directory, since the supervisor
 * may not see the mount. */
enum { CVFS_PROBE_SOCKET, CVFS_PROBE_ROOT, CVFS_PROBE_FDS };

struct cvfs_probe {
    int relay_fd; /* the socket to the supervisor; 0: there is no supervisor */
    int fd;       /* the probe's socket; -1: not started. The probe ends when this is closed */
    bool is_own, has_responded;
    bool is_refused; /* the supervisor's probe was refused, so the daemon starts the next one */
    bool is_busy;    /* the probe still works on a query that has timed out */
    uint64_t inode;  /* the inode of the query that has timed out. The caller sets it */
};

struct cvfs_probe_question {
    char name[CVFS_PROBE_NAME + 1]; /* the file's name in the mount's root */
    bool refreshes; /* the probe refreshes the attributes; otherwise it waits for no lock of the file or of its pages */
};

bool cvfs_probe_is_busy(struct cvfs_probe *p);

/* Returns the kernel's size of the file. Errors: -EBUSY at once; -ETIMEDOUT; -ECHILD the process has died; another
 * errno. */
int64_t cvfs_probe_query(struct cvfs_probe *p, char *point, const struct cvfs_probe_question *q);

/* Starts a probe, and does not wait for the mount. The descriptors stay the caller's. Errors: errno. */
int cvfs_probe_spawn(char *point, const int fds[CVFS_PROBE_FDS]);

int cvfs_probe_main(const char *point);
