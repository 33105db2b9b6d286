/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a local cluster down, for cv local down and cv run. Both functions return an exit status. */
#pragma once

#include "cli/mount/unmount.h"

#define LOCAL_DOWN_MS 60000

/* Unmounts while the cluster still runs, so that the mounts' writes reach it. */
int local_unmount_all(struct cli *cli, const char *dir, enum unmount_how how);

/* Stops the daemons, in the reverse of their start order. */
int local_stop(struct cli *cli, const char *dir);
