/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A helper process that makes the kernel refresh the attributes of a file in our own mount (core/cvfs_size.h).
 * A thread cannot do that: if the daemon were killed, the thread would wait for its answer, and the process would never end.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CVFS_PROBE_PROGRAM "cv-probe"
#define CVFS_PROBE_XATTR   "curvine.probe" /* it tries to remove this, and the daemon refuses */
#define CVFS_PROBE_NAME    256             /* bytes: one more than a file's name can have */

struct cvfs_probe {
    int fd;         /* -1: it has not started. It ends when this is closed */
    bool is_busy;   /* with a question that has timed out */
    uint64_t inode; /* of that question. The caller sets it */
};

struct cvfs_probe_question {
    char name[CVFS_PROBE_NAME + 1]; /* of the file, in the mount's root */
    bool refreshes;                 /* otherwise it waits for no lock of the file or of its pages */
};

bool cvfs_probe_is_busy(struct cvfs_probe *p);

/* Returns the kernel's size of the file. Errors: -EBUSY at once; -ETIMEDOUT; -ECHILD the process has died; another errno. */
int64_t cvfs_probe_ask(struct cvfs_probe *p, char *point, const struct cvfs_probe_question *q);

int cvfs_probe_main(const char *point);
