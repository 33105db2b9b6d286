/* SPDX-License-Identifier: Apache-2.0 */
/* Implements curvine_set_log(), which passes the library's log lines to the program. */
#include <stdatomic.h>

#include "base/log.h"
#include "client/curvine.h"

_Static_assert((int)CURVINE_LOG_ERROR == LOG_LEVEL_ERROR && (int)CURVINE_LOG_DEBUG == LOG_LEVEL_DEBUG,
               "the same levels");

static void (*_Atomic writer)(enum curvine_log_level level, const char *line);

static void pass_on(enum log_level level, const char *line)
{
    (*writer)((enum curvine_log_level)level, line);
}

/* Sets the log's receiver. The stored function is never cleared, because another thread may be in pass_on(). */
void curvine_set_log(enum curvine_log_level level, void (*write)(enum curvine_log_level level, const char *line))
{
    if (write)
        writer = write;
    log_set_sink(write ? pass_on : NULL);
    log_set_level((unsigned)level < CURVINE_LOG_DEBUG ? (enum log_level)level : LOG_LEVEL_DEBUG);
}
