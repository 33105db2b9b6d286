/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts and stops a complete master, the daemon that keeps the metadata. It opens its data directory, builds the
 * namespace, connects to its journal, and serves requests. Programs and tests start and stop it.
 */
#pragma once

#include <stdint.h>

#include "base/cleanup.h"
#include "conf/common_options.h"
#include "conf/metrics.h"
#include "master/core/master_options.h"

struct master;

struct master_config {
    const struct master_options *options; /* borrowed, like all below */
    const struct cluster_options *cluster;
    struct metrics *metrics; /* may be NULL */
    /* Called on any thread when the master cannot continue. The error is already logged. */
    void (*failed)(void *arg, int error);
    void *arg;
    /* Called on any thread when a snapshot has replaced the state. The caller must free and recreate this master
     * (master/master_supervisor.h). */
    void (*install)(void *arg);
    /* Called on any thread when the disk is full. The caller must recreate the master once there is free space. If
     * NULL, failed() is called. */
    void (*no_space)(void *arg);
};

/* Opens the data directory and the database, and logs errors. Free with master_free(). */
int master_new(const struct master_config *config, struct master **ret);
struct master *master_free(struct master *m);
DEFINE_CLEANUP(struct master *, master_free)

/* Listens, connects to the journal, and serves as soon as possible. Logs errors. */
int master_start(struct master *m);

/* Waits until the master leads and serves, or follows a leader. Returns 0, or the last error of master_ready(). */
int master_wait_ready(struct master *m, uint32_t timeout_ms);

/* Refuses new requests, finishes those in flight, hands the leadership over, and writes all committed rows to the
 * database. */
void master_stop(struct master *m);

/* Returns 0 if the master is ready, or a negative code with the reason in why. Any thread. */
int master_ready(struct master *m, char *why, size_t why_size);
int master_status_page(struct master *m, struct buf *out);

uint16_t master_port(const struct master *m);
