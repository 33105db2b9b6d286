/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A failure for programs. With CURVINE_ERRORS=json and a status other than 0, the last line on stderr is
 *
 *      {"event": "error", "status": 1, "error": "ENOENT", "message": "cv fs stat: ..."}
 *
 * All other output stays as it is. This is no flag, because a new global flag would make released abbreviations
 * ambiguous.
 */
#pragma once

/* Call it before any thread starts. The programs that cv starts do not inherit the request. */
void failure_init(void);

/* cv_error_name(), for an error that a message reports. The first one becomes "error". Any thread may call it. */
const char *failure_name(int r);

/* Print the line, if it was requested and status is not 0. Returns status. */
int failure_report(int status);

/* Say that --timeout has passed. This is safe in a signal handler. */
void failure_report_deadline(void);
