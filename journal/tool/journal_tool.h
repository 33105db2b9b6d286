/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The administrator's offline tools for a journal's directory, run as cv-journal COMMAND. format and join create it;
 * check, dump and compare read it and change nothing. rejoin, force-new-cluster and check --repair-tail delete
 * something: each says what, and continues only when the cluster's id is typed or given with --yes. All refuse while a
 * journal runs there (the directory's lock). Only format and join write to an empty directory.
 *
 * Exit status: 0 done, the log is sound; 1 failed, the log is damaged; 2 wrong usage; 4 there is no log, or a journal
 * runs there.
 */
#pragma once

#include <stdbool.h>

#include "conf/options.h"

/* Returns whether the command line names a tool. Options may precede the name. */
bool journal_tool_is(int argc, char **argv);

/* Returns the list of tools, for --help. The string stays valid. Call it from one thread only. */
const char *journal_tool_commands(void);

/* Run the tool that the command line names. Returns the exit status. */
int journal_tool_main(int argc, char **argv, const struct option_section *const *sections);
