/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the other programs of the project (cv-master, cv-journal ...), runs one, and captures its output. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The variable with the pid of the process that owns the daemons which it starts. They end when it does. */
#define PROGRAM_OWNER "CURVINE_OWNER"

/* Returns whether a signal from this process may stop us. A daemon with an owner obeys only that. At a job's time limit
 * Slurm signals all its processes, and cv run still needs the daemons for its uploads. */
bool program_obeys(uint32_t sender);

/* Returns the path of a program if it is beside this one, as in build/bin and /usr/bin, or else its bare name, for
 * PATH. */
void program_path(const char *name, char *out, size_t size);

/* Runs argv[0] to its end, and returns its exit status. `ret` gets the beginning of its stdout, zero-terminated, and
 * its stderr is dropped. Root runs it as the owner of `dir`, so that it leaves no file of root there. It reads no
 * configuration, so a broken one does not matter. Errors: -ENOENT there is no such program; -ECHILD a signal ended it;
 * errno. */
int program_capture(const char *const *argv, const char *dir, char *ret, size_t size);
