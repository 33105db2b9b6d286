/* SPDX-License-Identifier: Apache-2.0 */
/* Another command of cv, for the same cluster, in a process of its own. No shell is involved, and nobody waits for it. */
#pragma once

#include "cli/cli.h"
#include "report/rows.h"

/* All zero: none. */
struct dash_child {
    struct buf words; /* its arguments, each with a final zero */
    pid_t pid;        /* 0: it does not run */
    int fd;
    int status; /* when it has ended */
    struct buf output;
};

/* pattern: "why :{path}", where a field in braces stands for the row's cell. cli NULL: without the options that name the
 * cluster. Errors: -ENOMEM. */
int dash_command(const struct cli *cli, const char *pattern, struct row row, struct buf *words);
/* As it is typed into a shell. Borrows from line. */
struct text dash_command_line(const struct buf *words, struct buf *line);

/* Run c->words. Errors: errno. */
int dash_child_start(struct dash_child *c, bool with_stderr);
int dash_child_fd(const struct dash_child *c); /* to poll; -1: it does not run */
/* Take what it has written. Returns true when it has just ended. */
bool dash_child_read(struct dash_child *c);
/* Interrupt it as Ctrl-C would, if it runs. */
void dash_child_fini(struct dash_child *c);
