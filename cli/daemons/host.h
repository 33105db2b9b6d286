/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inspects the daemons that packages have installed on this host: whether their data directories are formatted, and
 * whether they run. cv cluster init uses this, and so does cv cluster status when no master responds.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/uuid.h"
#include "cli/cli.h"

enum host_state {
    HOST_ABSENT,      /* the program is not installed */
    HOST_UNFORMATTED, /* the daemon's data directory is empty or missing */
    HOST_STOPPED,     /* the data directory is formatted, but no process uses it */
    HOST_RUNNING,
    HOST_HIDDEN, /* we may not read the directory */
};

struct passwd;

struct host_daemon {
    const char *name;    /* the daemon's short name, such as "journal" */
    const char *program; /* "cv-journal", also the name of its unit */
    enum host_state state;
    char dir[4096]; /* the daemon's (first) data directory */
};

#define HOST_USER    "curvine"
#define HOST_DAEMONS 3 /* journal, master, worker; equals DATA_DIRS of conf/data_dirs.h */

/* Inspects all three daemons, in their start order. Returns an exit status, and reports a wrong configuration. */
int host_inspect(struct cli *cli, struct host_daemon ret[HOST_DAEMONS]);

/* Reads the cluster that the daemon's data belongs to. Errors: -CV_NOT_FORMATTED if there is no data or the program is
 * not installed; others if that is unknown. */
int host_cluster(const struct host_daemon *d, struct uuid *ret);

const char *host_state_name(enum host_state state);

/* Returns the services' user if we are root and so can give files to it. Otherwise it returns NULL. */
const struct passwd *host_user(void);

/* Makes this host's daemons listen on `address` from their next start. Unless the user has `requested` this address,
 * nothing changes if curvine.yaml sets another one. Explains the effect on stderr, and returns an exit status. */
int host_listen(struct cli *cli, const char *address, bool requested);

/* Returns whether only this host can reach an address ("127.0.0.1:8995", "unix:/path"). */
bool host_is_loopback(const char *address);

/* Returns whether any daemon is installed on this host, and cv works with their cluster. It does not if an option
 * (--cluster, --dir) names a cluster, if cv local has made the current one, or in a pod of a Helm release. */
bool host_is_one(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS]);

/* Prints each daemon's state and the next command on stderr, for when no master responds. */
void host_advise(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS]);
