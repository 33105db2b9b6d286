/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The data directories of one host, and which cluster they belong to. Journal, master and worker of a host serve one
 * cluster, so each tool that formats a directory first compares with the others.
 *
 * Only a program knows the format of its own directory. So the program is asked ("cv-journal whose"), also while it
 * runs.
 */
#pragma once

#include <stdbool.h>

#include "base/uuid.h"
#include "conf/config.h"

struct data_dir {
    const char *section; /* "journal" */
    const char *program; /* "cv-journal" */
    char path[4096];
    bool host; /* the installed programs': a default, or named in /etc/curvine */
};

#define DATA_DIRS 3

/* What to do when a directory does not fit: printed after the list. */
#define DATA_DIRS_HINT                                                                                                 \
    ". A host serves one cluster: give the id of that one, or move its data away first. Nothing was changed"

/* All of them, in the order the programs start in. Errors: -ENAMETOOLONG. */
int data_dirs_find(const struct config *c, struct data_dir ret[DATA_DIRS]);

/* The path of one as options name it: "[SSD:10GiB]/data" is /data. */
const char *data_dir_path(const char *dir);

/* Whether it is not there, or holds nothing but what a new file system and an attempt to start leave behind. Errors: errno. */
int data_dir_is_empty(const char *path);

/* The cluster its data belongs to. Errors: -CV_NOT_FORMATTED nothing is there, or what a format that was cut short left behind; -ENOENT its program is not installed;
 * -CV_BAD_FORMAT the program cannot tell: other files, damage, not ours to read. */
int data_dir_cluster(const struct data_dir *d, struct uuid *ret);

/* What "cv-master whose" and "cv-worker whose" answer, r and cluster being what their directory said: prints the id. Returns the
 * exit status. */
int data_dir_whose(int r, struct uuid cluster);

/* Before dir is formatted for cluster: do the other data directories of this host belong to it, too? Where dir is none of the
 * configuration's nothing is compared. why gets each that does not. Errors: -CV_WRONG_CLUSTER. */
int data_dirs_check(const struct config *c, const char *dir, struct uuid cluster, struct buf *why);

/* The entry of worker.dirs that a new worker formats: the first that is not in memory, if there is one. The worker formats the others. */
const char *data_dir_first(const struct option_list *dirs);
