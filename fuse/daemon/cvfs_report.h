/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports a mount's statistics: to the leader in the client's reports, and to cv stats and cv profile on a unix socket.
 * That socket has a thread of its own, so it responds while the cluster is down or the mount hangs. It reveals no file
 * names.
 */
#pragma once

#include "fuse/cvfs.h"
#include "client/curvine.h"
#include "conf/metrics.h"

struct cvfs_report;

/* Starts the reports. path: what is mounted; the pointers are borrowed. Takes fd, from cvfs_report_listen(). Failures
 * are only logged, since the mount works without reports. May return NULL. */
struct cvfs_report *cvfs_report_start(struct cvfs *fs, struct curvine *client, struct metrics *metrics,
                                      const char *path, int fd);
struct cvfs_report *cvfs_report_stop(struct cvfs_report *p);

/* Creates the socket, named after this process. A supervisor makes it for all its daemons. Errors: errno. */
int cvfs_report_listen(void);
