/* SPDX-License-Identifier: Apache-2.0 */
/* Runs other programs for cv, to completion or in the background, and stops and inspects processes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Runs argv[0] to its end. If it fails, its output goes to our stderr. Errors: -ECHILD if it failed; errno. */
int process_run(const char *const *argv);

/* Starts argv[0], optionally in a new session, with its output appended to the file log. Waits until it sends READY=1
 * as sd_notify(3) does. A failure shows the end of its log on stderr. Errors: -ECHILD if it ended; -CV_DEADLINE if it
 * runs but is not ready; errno. */
int process_start(const char *const *argv, const char *log, bool new_session, uint64_t deadline_ns, pid_t *ret);

/* Prints the last lines of a log on stderr. */
void process_show_log(const char *log);

/* Waits for any process to end, whether or not it is our child. Errors: -CV_DEADLINE. */
int process_wait(pid_t pid, uint64_t deadline_ns);

/* Sends SIGTERM and waits. Errors: -CV_DEADLINE if the process is still stopping. */
int process_stop(pid_t pid, uint64_t deadline_ns);

/* Returns whether the process runs this program. A stored pid may belong to another process by now. */
bool process_is_program(pid_t pid, const char *program);

/* Returns the process's start time in ticks since boot, or 0 if it is gone. */
uint64_t process_started(pid_t pid);

/* Returns whether the process was started with this first argument. A child shows its parent's arguments until it
 * executes its own program. */
bool process_has_executed(pid_t pid, const char *argv0);

/* Calls each() for every process with its arguments, until it returns false. argv ends with NULL. */
void process_each(int (*each)(pid_t pid, const char *const *argv, void *arg), void *arg);

/* Returns whether the process was started with our values of these variables, and false if we may not read them. names
 * ends with NULL. */
bool process_shares_variables(pid_t pid, const char *const *names);
