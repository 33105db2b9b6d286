/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The supervisor restarts a master inside its process, on a dedicated thread. A master that has fallen behind the log
 * installs a snapshot of another master, which outdates everything in memory. The supervisor then frees the master, and
 * creates a new one from the snapshot. The process and its HTTP port stay up. Only followers install snapshots, so no
 * client loses its leader.
 *
 * The supervisor also restarts a master whose disk is full. That master hands over and stops, and is recreated from the
 * same state once there is free space. A master that starts on a full disk waits in the same way. Meanwhile, readiness
 * checks fail.
 */
#pragma once

#include "master/master_daemon.h"

struct master_supervisor;

/* Opens a master, and logs errors. config.install must be NULL. The pointers in config are borrowed. */
int master_supervisor_new(const struct master_config *config, struct master_supervisor **ret);
struct master_supervisor *master_supervisor_free(struct master_supervisor *k);
DEFINE_CLEANUP(struct master_supervisor *, master_supervisor_free)

int master_supervisor_start(struct master_supervisor *k);
void master_supervisor_stop(struct master_supervisor *k);

/* The next functions pass the call on to the current master (master_daemon.h). Any thread. */
int master_supervisor_wait_ready(struct master_supervisor *k, uint32_t timeout_ms);
int master_supervisor_ready(struct master_supervisor *k, char *why, size_t why_size);
int master_supervisor_status_page(struct master_supervisor *k, struct buf *out);
