/* SPDX-License-Identifier: Apache-2.0 */
/* Runs another cv command for the same cluster in a child process, without a shell and without blocking. */
#pragma once

#include "cli/cli.h"
#include "report/rows.h"

/* A child process and its output. A zeroed struct has no child. */
struct top_child {
    struct buf words; /* the child's arguments, each with a final zero */
    pid_t pid;        /* 0: the child is not running */
    int fd;
    int status; /* valid after the child has ended */
    struct buf output;
};

/* Builds the arguments from a pattern such as "why :{path}", where a field in braces stands for the row's cell. With
 * cli NULL, the options that name the cluster are omitted. Errors: -ENOMEM. */
int top_command(const struct cli *cli, const char *pattern, struct row row, struct buf *words);
/* Formats the command as typed into a shell. The result borrows from line. */
struct text top_command_line(const struct buf *words, struct buf *line);

/* Runs c->words. Errors: errno. */
int top_child_start(struct top_child *c, bool with_stderr);
int top_child_fd(const struct top_child *c); /* to poll; -1 if the child is not running */
/* Reads the child's output. Returns true when the child has just ended. */
bool top_child_read(struct top_child *c);
/* Interrupts a running child as Ctrl-C would. */
void top_child_fini(struct top_child *c);
