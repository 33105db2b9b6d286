/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports failures in a form for programs. With CURVINE_ERRORS=json and a status other than 0, the last line on stderr
 * is
 *
 *      {"event": "error", "status": 1, "error": "ENOENT", "message": "cv fs stat: ..."}
 *
 * All other output stays as it is. This is not a flag, because a new global flag would make abbreviations of
 * existing flags ambiguous.
 */
#pragma once

/* Reads CURVINE_ERRORS. Must be called before any thread starts. The programs that cv starts do not inherit
 * CURVINE_ERRORS. */
void failure_init(void);

/* Returns the name of an error for a message, as cv_error_name() does. The first error that is passed here becomes the
 * field "error" of the JSON line. Thread-safe. */
const char *failure_name(int r);

/* Prints the JSON line of the failure, if that was requested and status is not 0. Returns status. */
int failure_report(int status);

/* Reports that --timeout has passed. This is safe in a signal handler. */
void failure_report_deadline(void);
