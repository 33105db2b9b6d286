/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distinguishes a worker from a copy of its disks, by two files in its home directory. All functions block.
 *
 * Disks that last served on another host are *foreign*: they were copied or moved, and only a person knows which. The
 * leader admits no such worker. If the original contacts the leader meanwhile, the worker is a *clone*. Only a clone
 * may be emptied.
 */
#pragma once

#include "worker/conf/worker_dir.h"

#define WORKER_HOST_FILE  "host"  /* names the host on which the worker last registered: see worker_host_describe() */
#define WORKER_CLONE_FILE "clone" /* the leader had contact with another process with this id */
#define WORKER_HOST_SIZE  400

/* Write the content of WORKER_HOST_FILE, in two lines: the name of this host, and what identifies the directory until
 * the next boot. */
void worker_host_describe(const struct worker_options *o, const char *home, char out[WORKER_HOST_SIZE]);

enum worker_host { WORKER_HOST_UNKNOWN, WORKER_HOST_SAME, WORKER_HOST_FOREIGN };
enum worker_host worker_host_compare(const struct worker_options *o, const char *home);

bool worker_is_clone(const char *home);

/* Empty all directories of a stopped clone (a copy of another worker's disks), and make them a new worker of the same
 * cluster. Errors: -EPERM it is no clone; -CV_CONFLICT it has served on this host, and force is not set; -CV_LOCKED it
 * runs; errno. */
int worker_clone_rejoin(const struct worker_options *o, bool force, uint64_t *ret_worker);

/* Declare that these disks are the original worker: delete the files WORKER_HOST_FILE and WORKER_CLONE_FILE. Errors:
 * -CV_NOT_FORMATTED; -CV_LOCKED the worker runs; errno. */
int worker_clone_adopt(const struct worker_options *o, uint64_t *ret_worker);
