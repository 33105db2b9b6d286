/* SPDX-License-Identifier: Apache-2.0 */
/* Crash reports. A program that crashes prints a message and its stack on stderr, and then dies of the signal. If
 * CV_TEST_CRASH_LOG names a file, a line also goes there, so that tests/support/run-bats fails a test that would not
 * have noticed. A signal from another process does not count as a crash. */
#pragma once

#include <signal.h>

/* Installs the signal handlers. Call this once, before any thread starts. `program` must have static storage. */
void crash_report_init(const char *program);

/* Reports a crash. For a handler that catches one of these signals itself and finds that it is a crash. Safe in a
 * signal handler. */
void crash_report(const siginfo_t *info);

/* Leaves the memory out of core dumps, for a process that holds secrets. The registers stay. CURVINE_CORE_DUMPS=full
 * in the environment keeps them whole. */
void crash_dump_no_memory(void);
