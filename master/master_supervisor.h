/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The supervisor restarts a master inside its process, on a thread of its own. When a state from another master was
 * installed (the log had gone on without this one), nothing in memory is of use: the supervisor stops and frees the master,
 * and makes a new one on the new state. The process and its HTTP port live on. Only followers are restarted, so no
 * client loses its leader.
 *
 * The same happens when the database ran out of room: the master hands over and stops, and is made again on the same
 * state as soon as there is room. A master that finds no room at its start waits likewise. Questions asked meanwhile
 * are answered "not ready".
 */
#pragma once

#include "master/master_daemon.h"

struct master_supervisor; /* opaque */

/* Open a master; logs what is wrong. config.install must be NULL; what it points to is borrowed. */
int master_supervisor_new(const struct master_config *config, struct master_supervisor **ret);
struct master_supervisor *master_supervisor_free(struct master_supervisor *k);
DEFINE_CLEANUP(struct master_supervisor *, master_supervisor_free)

int master_supervisor_start(struct master_supervisor *k);
void master_supervisor_stop(struct master_supervisor *k);

/* As those of master_daemon.h. Any thread. */
int master_supervisor_wait_ready(struct master_supervisor *k, uint32_t timeout_ms);
int master_supervisor_ready(struct master_supervisor *k, char *why, size_t why_size);
int master_supervisor_status_page(struct master_supervisor *k, struct buf *out);
