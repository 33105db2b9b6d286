/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program that crashes says so on stderr, with its stack, and then dies of the signal. If CV_TEST_CRASH_LOG names a file, a line
 * also goes there: tests/support/run-bats fails a test that would not have noticed. A signal from another process is no crash.
 */
#pragma once

#include <signal.h>

/* Call once, before any thread starts. program: static storage. */
void crash_report_init(const char *program);

/* For a handler that takes one of these signals itself, and finds that it is a crash. Safe in a handler. */
void crash_report(const siginfo_t *info);

/* This process holds secrets: its core dumps get registers and no memory. CURVINE_CORE_DUMPS=full in the environment leaves them whole. */
void crash_dump_no_memory(void);
