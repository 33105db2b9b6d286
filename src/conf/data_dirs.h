/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the data directories of one host, and checks that they all belong to one cluster. Journal, master and worker of
 * a host serve one cluster, so each tool that formats a directory first compares it with the others.
 *
 * Only a program knows the format of its directory. So the tool runs that program ("cv-journal whose"), which works
 * even while the daemon is running.
 */
#pragma once

#include <stdbool.h>

#include "base/uuid.h"
#include "conf/config.h"

struct data_dir {
    const char *section; /* the directory's section of the configuration, such as "journal" */
    const char *program; /* the daemon that uses the directory, such as "cv-journal" */
    char path[4096];
    bool host; /* a directory of the system-wide installation: a default, or named in /etc/curvine */
};

#define DATA_DIRS 3

/* The advice that is printed after the list of directories of another cluster. */
#define DATA_DIRS_HINT                                                                                                 \
    ". A host serves one cluster: give the id of that one, or move its data away first. Nothing was changed"

/* A file with the access mode, "closed" or "open", in which a daemon runs until it has heard the leader's. */
#define DATA_DIR_FIRST_ACCESS "first-access"

/* Writes DATA_DIR_FIRST_ACCESS into a directory that was just formatted. With CV_TEST_OPEN in the environment it says
 * "open", so that tests can start daemons without keys. Errors: errno. */
[[nodiscard]] int data_dir_set_first_access(const char *path, bool open);

/* Finds all data directories, in the order in which the programs start. Errors: -ENAMETOOLONG. */
int data_dirs_find(const struct config *c, struct data_dir ret[DATA_DIRS]);

/* Returns the path in an option's value: "[SSD:10GiB]/data" gives /data. */
const char *data_dir_path(const char *dir);

/* Returns whether the directory is missing, or holds only what a new file system and a failed start leave behind.
 * Errors: errno. */
int data_dir_is_empty(const char *path);

/* Finds the cluster that the directory's data belongs to. Errors: -CV_NOT_FORMATTED the directory is empty, or has only
 * the remains of an interrupted format; -ENOENT its program is not installed; -CV_BAD_FORMAT the program cannot
 * identify the data: other files, damage, or no permission. */
int data_dir_cluster(const struct data_dir *d, struct uuid *ret);

/* Implements "cv-master whose" and "cv-worker whose", which print the id of the cluster that a data directory belongs
 * to. r and cluster are the result of reading that directory. Returns the exit status. */
int data_dir_whose(int r, struct uuid cluster);

/* Checks, before `dir` is formatted for `cluster`, that the other data directories of this host belong to that cluster
 * too. Nothing is compared if `dir` is not in the configuration. `why` lists each directory that differs. Errors:
 * -CV_WRONG_CLUSTER. */
int data_dirs_check(const struct config *c, const char *dir, struct uuid cluster, struct buf *why);

/* Returns the entry of worker.dirs that is formatted for a new worker: the first that is not in memory, if there is
 * one. The worker itself formats the others. */
const char *data_dir_first(const struct option_list *dirs);
