/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The options and helpers that cv-journal's offline tools share (journal_tool.h). Each file calls those below it:
 *
 *      journal_tool.c          the command line
 *      journal_tool_format.c   format, join
 *      journal_tool_check.c    check, dump
 *      journal_tool_recover.c  compare, and the tools that delete something
 *      journal_tool_report.c   error messages
 */
#pragma once

#include "conf/config.h"
#include "journal/store/journal_recover.h"

enum tool_status { TOOL_OK = 0, TOOL_FAILED = 1, TOOL_USAGE = 2, TOOL_UNREACHABLE = 4 };

struct tool {
    const char *command;
    const char *path, **sets; /* the configuration's path, and its overrides from the command line */
    int set_count;
    struct config *config;
    const char *dir;
    const char *cluster, *peers, *self, *journal_only, *keep, *yes;
    bool single, open, json, repair_tail;
    uint64_t from, to, behind, incarnation;
    char **arguments; /* the directories that `compare` gets */
    int argument_count;
};

void tool_complain(const struct tool *t, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Report r, with why if there is more to say. Returns the exit status. */
int tool_failed(const struct tool *t, int r, const struct buf *why);

/* Returns whether the log only waits to be added: it is empty, never voted, belongs to this cluster (and incarnation,
 * if one was given), and no step of a rejoin is left. Such a log may keep its id. */
bool tool_waits(const struct tool *t, const struct journal_state *s, struct uuid cluster);

/* The problems that a check has found. They are printed at once, or collected for JSON. */
struct tool_problems {
    const struct tool *tool;
    struct buf json;
    uint32_t n;
};
void tool_problem(void *arg, const char *text);

int tool_format(struct tool *t); /* runs the commands format and join */
int tool_whose(struct tool *t);
int tool_describe(struct tool *t);
int tool_check(struct tool *t);
int tool_dump(struct tool *t);
int tool_compare(struct tool *t);
int tool_force_new_cluster(struct tool *t);
int tool_rejoin(struct tool *t);
int tool_repair_tail(struct tool *t);
