/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets the log of own directories outlive cv-fuse. The log lies in shared memory, which a sleeping shell holds open, too. When cv-fuse
 * dies, that shell starts this program again, as its heir. The heir tells the rest of the log and ends the session. So kill -9 loses
 * nothing that was answered, and other hosts get the mount's directories and locks at once. A thread replaces a shell that was killed.
 */
#pragma once

#include <pthread.h>
#include <sys/types.h>

#include "client/client_own.h"

#define CVFS_HEIR_OPTION "--as-heir"

struct cvfs_heir {
    struct own_log *log; /* NULL: there is no heir */
    char *masters;
    const char *config;
    int log_fd, stop_fd;
    pthread_t thread; /* while it runs, the next two are its own */
    pid_t pid;
    int pipe_fd; /* -1: there is no shell now */
};

/* config: the cluster's file, or NULL; it stays. An heir that finds no master gives up when that file is gone, or after a day.
 * Errors: those of memfd_create(2), mmap(2) and fork(2). */
int cvfs_heir_start(struct cvfs_heir *h, const char *masters, const char *config);
/* Dismisses the heir, unless changes are left for it. */
void cvfs_heir_stop(struct cvfs_heir *h);

/* The heir itself: cv-fuse CVFS_HEIR_OPTION MASTERS CONFIG. Returns its exit status. */
int cvfs_heir_main(const char *masters, const char *config);
