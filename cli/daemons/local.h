/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A local cluster runs unprivileged on one machine, in one directory. It has the same daemons and files as an installed
 * cluster, but cv local up starts them instead of systemd.
 *
 *      DIR/curvine.yaml   configuration, made once, then the user's
 *      DIR/cluster.key    the key of its daemons and its owner: it is closed to others
 *      DIR/cluster-id     written last: the directory is set up
 *      DIR/journal, DIR/master, DIR/worker   data directories; "lock" in each holds the pid while the daemon runs
 *      DIR/run            unix sockets          DIR/log   one log file a daemon
 *      DIR/mounts         the mounts of cv mount (cli/mount/launch.h)
 *
 * With --masters N there are N journals and masters; those of node k > 1 have curvine-k.yaml, journal-k, master-k,
 * run-k. With --workers N, worker k > 1 has worker-k and worker-k.yaml, and each counts as a separate host. With
 * --gateway there are gateway.yaml, and s3.key for its clients.
 *
 * Each host of cv run has such a directory. All but the first have the file DIR/no-master, and only a worker.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "auth/auth_key.h"
#include "base/uuid.h"
#include "cli/cli.h"
#include "cli/host/mounts.h"

#define LOCAL_DIR_MAX     CONFIG_LOCAL_DIR_MAX
#define LOCAL_NO_MASTER   "no-master"
#define LOCAL_DAEMONS_MAX (2 * LOCAL_MASTERS_MAX + LOCAL_WORKERS_MAX + 1)

struct local_daemon {
    char name[24];       /* "journal", "journal-2": its folder and its log's name */
    const char *program; /* the daemon's executable, such as "cv-journal" */
    unsigned node;       /* the node's number, from 1, which selects its configuration */
};

/* Lists the cluster's daemons in their start order, which a stop reverses. Returns their number. */
unsigned local_daemons(const char *dir, struct local_daemon ret[LOCAL_DAEMONS_MAX]);

/* Returns the number of masters, each of which has a journal. */
unsigned local_masters(const char *dir);

/* Writes the path of a node's configuration. */
void local_config(const char *dir, unsigned node, char *out, size_t size);

/* Like local_masters() and local_config(), for workers. */
unsigned local_workers(const char *dir);
void local_worker_config(const char *dir, unsigned worker, char *out, size_t size);

/* local_add_gateway() adds the gateway to the cluster's daemons. local_show_gateway() prints the settings for its
 * clients. Both return an exit status. */
void local_gateway_config(const char *dir, char *out, size_t size);
int local_add_gateway(struct cli *cli, const char *dir);
int local_show_gateway(struct cli *cli, const char *dir);

/* What joins this host to the others of a job (cv run). */
struct local_job {
    struct auth_key key; /* the key and the id count only for a new directory */
    struct uuid cluster;
    const char *master; /* "host:port" of the first host */
    const char *self;   /* the host name or address by which the others reach this host */
    unsigned port;      /* the master's */
    bool is_first, is_alone;
};

struct local_size {
    unsigned masters, workers;   /* the numbers of daemons, at least 1 each */
    uint64_t capacity;           /* bytes of each worker; 0: together a tenth of the free space, 16 GiB at most */
    const struct local_job *job; /* NULL: the cluster has no other host */
};

/* Creates the directories and the configuration, and formats the data (local_set_up.c). Whatever a failed attempt has
 * left is reused or recreated. */
int local_set_up(struct cli *cli, const char *dir, struct local_size size);

/* Writes the configuration for size.job, which replaces that of an earlier job. Errors: errno. */
int local_configure_job(const char *dir, struct local_size size);

/* Sets up the cluster with this size unless it exists, and starts its stopped daemons (local_up.c). The rest of the
 * command then uses this cluster. cli keeps the pointer `dir`. Returns an exit status. */
int local_up(struct cli *cli, const char *dir, struct local_size size, bool gateway);

/* Returns the capacity with which the first worker was set up, or 0. */
uint64_t local_capacity(struct cli *cli, const char *dir);

/* Fails if the cluster is already set up with another capacity. Returns an exit status. */
int local_check_capacity(struct cli *cli, const char *dir, uint64_t capacity);

/* Returns the pid of the running daemon, or 0. */
pid_t local_pid(const char *dir, const struct local_daemon *d);

/* Starts a daemon, and waits until it reports that it is ready. A failure shows the end of its log. Returns an exit
 * status. */
int local_start(struct cli *cli, const char *dir, const struct local_daemon *d, uint64_t deadline_ns, pid_t *ret);

/* Stops the daemons that still run although their files in dir were deleted, and counts them. Returns a status. */
int local_stop_leftovers(struct cli *cli, const char *dir, uint64_t deadline_ns, unsigned *ret_count);

/* Calls each() for every mount of this cluster on this host, until it returns non-zero. */
int local_each_mount(const char *dir, int (*each)(const struct host_mount *m, pid_t pid, void *arg), void *arg);

/* Finds a cv-fuse of this cluster whose mount is in another mount namespace. Returns its pid and sets its mount point,
 * or returns 0. */
pid_t local_hidden_mount(const char *dir, char *point, size_t size);
