/* SPDX-License-Identifier: Apache-2.0 */
/* Runs other programs of the project: to their end, or in the background until they are told to stop. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Run argv[0] to its end; its output goes to our stderr unless it succeeds. Errors: -ECHILD it did not succeed; errno. */
int process_run(const char *const *argv);

/* Start argv[0], in a session of its own (or in ours), its output appended to the file log, and wait until it says READY=1 as
 * sd_notify(3) does. Failing, the end of what it logged is shown on stderr.
 * Errors: -ECHILD it ended; -CV_DEADLINE it is not ready yet, but runs; errno. */
int process_start(const char *const *argv, const char *log, bool new_session, uint64_t deadline_ns, pid_t *ret);

/* The last lines of a log, on stderr. */
void process_show_log(const char *log);

/* Wait for a process, ours or not, to end. Errors: -CV_DEADLINE. */
int process_wait(pid_t pid, uint64_t deadline_ns);

/* Ask it to stop (SIGTERM) and wait. Errors: -CV_DEADLINE; it is then still stopping. */
int process_stop(pid_t pid, uint64_t deadline_ns);

/* When it was started, in ticks since boot; 0: it is gone. */
uint64_t process_started(pid_t pid);

/* Was it started with this first argument? A child only shows that of its parent, until it executes its own program. */
bool process_has_executed(pid_t pid, const char *argv0);

/* Call each() for every process with its arguments, until it returns false. argv ends with NULL. */
void process_each(int (*each)(pid_t pid, const char *const *argv, void *arg), void *arg);

/* Was it started with the values that these variables have here? names ends with NULL. false also if we may not look. */
bool process_shares_variables(pid_t pid, const char *const *names);
