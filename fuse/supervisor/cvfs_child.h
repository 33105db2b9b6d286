/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the supervisor start, reap and kill a mount's daemon. A daemon is the supervisor's child, or has connected
 * from another container. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "rpc/rpc_supervisor.h"

struct cvfs_child {
    int fd;         /* the socket to the daemon; -1: there is no daemon */
    int program_fd; /* the daemon's program, even if an upgrade has replaced the file; -1: not known */
    pid_t pid;      /* the daemon's process; 0: it is not our child */
    unsigned silent_s;
    /* approved: the new program has passed its check. ready, leaving, stopping: the daemon has reported that state.
     * hung: we killed the daemon because it hung. */
    bool approved, ready, leaving, stopping, hung;
};

#define CVFS_NO_CHILD ((struct cvfs_child){.fd = -1, .program_fd = -1})

/* Runs the program with argv, whose first word is replaced. The descriptors stay the caller's; report_fd may be -1.
 * Errors: errno. */
int cvfs_child_start(int program_fd, char **argv, int report_fd, struct cvfs_child *ret);

/* Call when the child's link has ended. Waits for the process, and resets *c. *ret_status: as of waitpid(2), or 0. */
enum supervisor_end cvfs_child_reap(struct cvfs_child *c, int *ret_status);

/* Kills the daemon if it is our child, and resets *c. */
void cvfs_child_dismiss(struct cvfs_child *c);
