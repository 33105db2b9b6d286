/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the reason of a job's error. Any thread. */
#pragma once

#include "wire/job.h"

/* Formats "WHAT FAILED: TEXT OF THE ERROR". If that is too long, WHAT FAILED is truncated, since the error's text says
 * what to do. */
void job_why(char why[JOB_WHY_SIZE], int error, const char *format, ...) __attribute__((format(printf, 3, 4)));
