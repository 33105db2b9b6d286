/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the reason of a job's error (job_why.h). */
#include "job/job_why.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/error_text.h"

_Static_assert(JOB_WHY_SIZE >= 200 + ERROR_TEXT_SIZE, "a reason holds a path and the text of any error");

void job_why(char why[JOB_WHY_SIZE], int error, const char *format, ...)
{
    const char *text = cv_error_text(error);
    va_list args;
    va_start(args, format);
    vsnprintf(why, JOB_WHY_SIZE - strlen(": ") - strlen(text), format, args);
    va_end(args);
    const size_t n = strlen(why);
    snprintf(why + n, JOB_WHY_SIZE - n, ": %s", text);
}
