/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The data directories of the daemons that are installed on this host, and who runs on them, for the checks of cv doctor. Nothing is
 * locked or written, so a daemon that starts meanwhile does not notice.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "cli/doctor/doctor.h"
#include "cli/host/mounts.h"

struct doctor_dir {
    const char *section; /* "worker" */
    const char *program; /* "cv-worker" */
    bool first;          /* of this daemon's directories */
    bool chosen;         /* the configuration names it; else it is the default */
    char path[4096];
    struct host_mount mount; /* that it is on; ours: nobody looked at the directory */
    int error;               /* 0, or why it cannot be looked into: -ENOENT, -EACCES, -ENOTDIR ... */
    pid_t pid;               /* of the daemon; 0: none runs on it */
};

/* Call each() for every directory of every installed daemon. */
void doctor_host_dirs(struct doctor *d, const struct config *c,
                      void (*each)(struct doctor *d, const struct doctor_dir *dir));

/* A value of the section that dir belongs to; NULL: there is no such option. */
const void *doctor_option(const struct config *c, const char *section, const char *key);
