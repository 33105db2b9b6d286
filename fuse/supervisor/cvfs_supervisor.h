/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The process that holds a mount while its daemons come and go. It has the descriptor of /dev/fuse and the state file,
 * so the kernel keeps the mount, and programs wait. It never talks to the cluster or looks into the mount. See
 * docs/internals/client.md.
 *
 *      no daemon --MOUNT--> one serves --it dies--> RESUME of a new one --too often, too long--> abort; FINISH of a new one
 *                               '--a candidate: CHECK, CHECKED; LEAVE, LEAVING--> RESUME of the candidate
 *
 * A successor starts only after the end of its predecessor's link, so two daemons never write the state.
 */
#pragma once

#include "fuse/cvfs_options.h"

struct cvfs_supervisor_options {
    const struct cvfs_options *options;
    char **argv;        /* the arguments with which the supervisor starts its daemons */
    const char *socket; /* the path at which the supervisor waits for daemons, instead of starting them */
    int given_fd;       /* /dev/fuse, if another program has mounted; else -1. The supervisor takes it over */
};

/* Runs the supervisor, and returns the exit status. SIGTERM, SIGINT and SIGHUP must be blocked. Logs errors. */
int cvfs_supervise(const struct cvfs_supervisor_options *o);
