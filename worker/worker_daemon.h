/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The whole worker daemon: it opens its volumes, serves requests, and stays in contact with the master. Programs and
 * tests start and stop it.
 */
#pragma once

#include <stdint.h>

#include "base/cleanup.h"
#include "conf/common_options.h"
#include "conf/metrics.h"
#include "worker/conf/worker_options.h"

struct worker; /* opaque */

struct worker_config {
    const struct worker_options *options; /* all pointers in this struct are borrowed */
    const struct cluster_options *cluster;
    struct metrics *metrics; /* may be NULL */
    const char *dirs_origin; /* file and line of worker.dirs; may be NULL */
};

/* Open everything; logs what is wrong. Free with worker_free(). */
int worker_new(const struct worker_config *config, struct worker **ret);
struct worker *worker_free(struct worker *w);
DEFINE_CLEANUP(struct worker *, worker_free)

/* Listen and serve, and search for the leader. If there is none, that is logged and retried. Logs errors. */
int worker_start(struct worker *w);

/* Refuse new requests, finish those in flight, and sync. */
void worker_stop(struct worker *w);

/* Check that the worker is ready, from any thread. Returns 0, or a negative code with the reason in why. */
int worker_ready(struct worker *w, char *why, size_t why_size);
int worker_status_page(struct worker *w, struct buf *out);

uint16_t worker_port(const struct worker *w);
uint64_t worker_id(const struct worker *w);
const char *worker_socket(const struct worker *w);
const char *worker_address(const struct worker *w); /* valid after worker_start() */
const struct worker_core *worker_core_of(const struct worker *w);

/* Any thread: apply the dynamic options, which have changed. */
void worker_reload(struct worker *w);

/* Any thread: could the worker run with these options? Returns 0, or -CV_CONFIG_BAD with the reason in why. */
int worker_options_fit(const struct worker *w, const struct worker_options *o, char *why, size_t why_size);
