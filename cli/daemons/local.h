/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A whole cluster on one machine, unprivileged, in one directory: the same daemons with the same files as an installed
 * cluster, started by cv local up instead of systemd.
 *
 *      DIR/curvine.yaml   configuration, made once, then the user's
 *      DIR/cluster.key    the key of its daemons and its owner: it is closed to others
 *      DIR/cluster-id     written last: the directory is set up
 *      DIR/journal, DIR/master, DIR/worker   data directories; "lock" in each holds the pid while the daemon runs
 *      DIR/run            unix sockets          DIR/log   one log file a daemon
 *      DIR/mounts         what cv mount has mounted (cli/mount/launch.h)
 *
 * With --masters N there are N journals and masters; those of node k > 1 have curvine-k.yaml, journal-k, master-k, run-k.
 * With --workers N, worker k > 1 has worker-k and worker-k.yaml, and each counts as a host of its own.
 * With --gateway there are gateway.yaml, and s3.key for its clients.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "cli/cli.h"
#include "cli/host/mounts.h"

#define LOCAL_DIR_MAX     CONFIG_LOCAL_DIR_MAX
#define LOCAL_DAEMONS_MAX (2 * LOCAL_MASTERS_MAX + LOCAL_WORKERS_MAX + 1)

struct local_daemon {
    char name[24];       /* "journal", "journal-2": its folder and its log's name */
    const char *program; /* "cv-journal" */
    unsigned node;       /* from 1: whose configuration it reads */
};

/* All daemons of the cluster in dir, in the order they are started in; stopped the other way round. Returns how many. */
unsigned local_daemons(const char *dir, struct local_daemon ret[LOCAL_DAEMONS_MAX]);

/* How many journals and masters it has. */
unsigned local_masters(const char *dir);

/* The configuration of a node. */
void local_config(const char *dir, unsigned node, char *out, size_t size);

/* The same two for workers. */
unsigned local_workers(const char *dir);
void local_worker_config(const char *dir, unsigned worker, char *out, size_t size);

/* The gateway is one of the daemons from local_add_gateway() on. local_show_gateway() prints what its clients need. Both return a status. */
void local_gateway_config(const char *dir, char *out, size_t size);
int local_add_gateway(struct cli *cli, const char *dir);
int local_show_gateway(struct cli *cli, const char *dir);

struct local_size {
    unsigned masters, workers; /* from 1 */
    uint64_t capacity;         /* bytes of each worker; 0: together a tenth of what is free there, 16 GiB at most */
};

/* Make directories, configuration and data formats (local_set_up.c). What a failed attempt has left is used or made
 * again. */
int local_set_up(struct cli *cli, const char *dir, struct local_size size);

/* Set the cluster up with this size unless it is there, and start what does not run (local_up.c). From then on the command works on
 * this cluster, and cli keeps dir. Returns a status. */
int local_up(struct cli *cli, const char *dir, struct local_size size, bool gateway);

/* Refuses if the cluster is set up with another capacity. Returns a status. */
int local_check_capacity(struct cli *cli, const char *dir, uint64_t capacity);

/* The pid of the daemon that runs on its folder; 0: none. */
pid_t local_pid(const char *dir, const struct local_daemon *d);

/* Start a daemon and wait until it says that it is ready. Reports failures with the end of its log. Returns a status. */
int local_start(struct cli *cli, const char *dir, const struct local_daemon *d, uint64_t deadline_ns, pid_t *ret);

/* Stop the daemons that still run although their files in dir were deleted, and count them. Returns a status. */
int local_stop_leftovers(struct cli *cli, const char *dir, uint64_t deadline_ns, unsigned *ret_count);

/* Call each() for everything of this cluster that is mounted on this host, until it returns non-zero. */
int local_each_mount(const char *dir, int (*each)(const struct host_mount *m, pid_t pid, void *arg), void *arg);

/* A cv-fuse of this cluster whose mount is not seen here: another mount namespace has it. 0: none; else where it was mounted. */
pid_t local_hidden_mount(const char *dir, char *point, size_t size);
