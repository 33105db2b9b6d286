/* SPDX-License-Identifier: Apache-2.0 */
/* Reports crashes. A program that crashes prints a message and its stack on stderr, and then dies of the signal. If
 * CV_TEST_CRASH_LOG names a file, a line also goes there, so that tests/support/run-bats fails the test even if the
 * test itself does not notice. A signal from another process does not count as a crash. */
#pragma once

#include <signal.h>

/* Installs the signal handlers. Call this once, before any thread starts. `program` must have static storage. */
void crash_report_init(const char *program);

/* Reports a crash. Call it from your own handler of a signal such as SIGBUS, once that has found the signal to be a
 * real crash. Safe in a signal handler. */
void crash_report(const siginfo_t *info);

/* Leaves the memory out of core dumps, for a process that holds secrets. The registers are still dumped. With
 * CURVINE_CORE_DUMPS=full in the environment, the call does nothing. */
void crash_dump_no_memory(void);
