/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the data directories of this host's installed daemons, and the processes that use them, for cv doctor.
 * Nothing is locked or written, so a daemon that is starting is not disturbed. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "cli/doctor/doctor.h"
#include "cli/host/mounts.h"

struct doctor_dir {
    const char *section; /* the daemon's section of curvine.yaml, such as "worker" */
    const char *program; /* the daemon's executable, such as "cv-worker" */
    bool first;          /* this is its daemon's first data directory */
    bool chosen;         /* the configuration names the directory; otherwise it is the default */
    char path[4096];
    /* The mount that holds the directory; if it is Curvine's, the directory is not inspected. */
    struct host_mount mount;
    int error; /* 0, or why the directory cannot be opened: -ENOENT, -EACCES, -ENOTDIR ... */
    pid_t pid; /* the daemon that runs on the directory; 0: none */
};

/* Calls each() for every directory of every installed daemon. */
void doctor_host_dirs(struct doctor *d, const struct config *c,
                      void (*each)(struct doctor *d, const struct doctor_dir *dir));

/* Returns a pointer to an option's value, or NULL if there is no such option. */
const void *doctor_option(const struct config *c, const char *section, const char *key);
