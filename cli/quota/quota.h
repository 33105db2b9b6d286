/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv quota sets, lists and checks the limits on the bytes and files below a directory. Its files are:
 *
 *      cmd_quota.c    set, get, remove       cmd_quota_list.c    list       cmd_quota_check.c    check
 *      quota.c        shared helpers
 */
#pragma once

#include <limits.h>

#include "cli/rpc/connect.h"
#include "wire/quota.h"

/* A session, and the directory that the command operates on. */
struct quota_command {
    struct cli *cli;
    struct curvine *cv;
    char path[PATH_MAX];
    uint64_t inode;
};

/* The functions that return a status report their failures. argument is ":/PATH", or a path below a mount of this
 * host. */
int quota_open(struct quota_command *c, const char *argument);
void quota_fini(struct quota_command *c);

int quota_query(const struct quota_command *c, uint64_t directory,
                struct msg_quota_get_response *ret); /* returns 0 or an error */
int quota_change(const struct quota_command *c, uint32_t flags, uint64_t bytes_limit, uint64_t files_limit);
/* Polls until the master has finished counting the usage of the quota's tree, or with `all`, of all trees. */
int quota_wait(const struct quota_command *c, bool all, struct msg_quota_get_response *ret);
int quota_fail(const struct quota_command *c, int r, const char *what);

#define QUOTA_COLUMNS 6
extern const struct out_column quota_columns[QUOTA_COLUMNS];
void quota_row(struct out *o, const char *path, const struct rec_quota *q);

/* The quotas of c's directory and below it, sorted by path. */
struct quota_list {
    struct quota_entry {
        char *path;
        struct rec_quota quota;
    } * all;
    size_t count;
};
/* Calls quota_open() on the argument, or on the root if there is none, and lists the quotas there. */
int quota_list_open(struct quota_command *c, int argc, char **argv, struct quota_list *ret);
void quota_list_fini(struct quota_list *l);
