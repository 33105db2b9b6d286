/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The daemons that packages have installed on this host: which there are, whether their data directories are formatted,
 * whether they run. For cv cluster init, and for cv cluster status when no master answers.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/uuid.h"
#include "cli/cli.h"

enum host_state {
    HOST_ABSENT,      /* the program is not installed */
    HOST_UNFORMATTED, /* its data directory is empty or not there */
    HOST_STOPPED,     /* formatted, nobody runs on it */
    HOST_RUNNING,
    HOST_HIDDEN, /* the directory is not ours to look into */
};

struct passwd;

struct host_daemon {
    const char *name;    /* "journal" */
    const char *program; /* "cv-journal", also the name of its unit */
    enum host_state state;
    char dir[4096]; /* its (first) data directory */
};

#define HOST_USER    "curvine"
#define HOST_DAEMONS 3 /* DATA_DIRS: conf/data_dirs.h */

/* Look at all three, in the order they start in. Returns a status; a wrong configuration is reported. */
int host_inspect(struct cli *cli, struct host_daemon ret[HOST_DAEMONS]);

/* The cluster that its data belongs to. Errors: -CV_NOT_FORMATTED nothing is there, or the program is not installed; others:
 * nobody can tell. */
int host_cluster(const struct host_daemon *d, struct uuid *ret);

const char *host_state_name(enum host_state state);

/* The user that packages make for the services, when we are root and can make files theirs; else NULL: files stay ours. */
const struct passwd *host_user(void);

/* Have the daemons of this host listen on address from their next start on. asked: by name; else only where curvine.yaml does
 * not say it. Says on stderr what that means. Returns a status. */
int host_listen(struct cli *cli, const char *address, bool requested);

/* Whether an address ("127.0.0.1:8995", "unix:/path") is reached from this host only. */
bool host_is_loopback(const char *address);

/* Whether any of them is installed here, and cv was not told to ask another cluster (--cluster, --dir). */
bool host_is_one(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS]);

/* On stderr: the state of each, and the command to type next. For when no master answers. */
void host_advise(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS]);
