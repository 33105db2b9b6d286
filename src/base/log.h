/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the log: one line per event on stderr. Under systemd, lines carry the <level> prefix that journald reads.
 * Elsewhere they have a time and the level, coloured on a terminal. The level may change while running (log_set_level,
 * any thread).
 *
 * Only the code that decides what to do about an error logs it, once: "return log_error(r, "open '%s'", path);" logs
 * "open '/x': no such file or directory (ENOENT)" and returns r. Lines are lower case, and begin with the action that
 * failed.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum log_level { LOG_LEVEL_ERROR, LOG_LEVEL_WARN, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG };

void log_set_level(enum log_level level); /* any thread may call this */
enum log_level log_get_level(void);       /* any thread may call this */

/* Sets the name shown in each line, usually the program's. The string is not copied. */
void log_set_name(const char *name);

/* Installs a callback that also gets each warning and error, on the thread that logs it. */
void log_set_tap(void (*tap)(enum log_level level, int r, const char *text, size_t n));

/* Redirects the log. From now on sink() gets each line in place of stderr, without time and name. NULL restores
 * stderr. */
void log_set_sink(void (*sink)(enum log_level level, const char *line));

/* Logs at a level. r is an error code whose text is appended, or 0 for none. Returns r. */
int log_line(enum log_level level, int r, const char *format, ...) __attribute__((format(printf, 3, 4)));

#define log_at(level, r, ...)                                                                                          \
    (__builtin_expect((level) <= log_get_level(), 0) ? log_line((level), (r), __VA_ARGS__) : (r))

#define log_error(r, ...) log_at(LOG_LEVEL_ERROR, (r), __VA_ARGS__)
#define log_warn(r, ...)  log_at(LOG_LEVEL_WARN, (r), __VA_ARGS__)
#define log_info(...)     ((void)log_at(LOG_LEVEL_INFO, 0, __VA_ARGS__))
#define log_debug(...)    ((void)log_at(LOG_LEVEL_DEBUG, 0, __VA_ARGS__))

/* Logs the broken invariant and aborts the process. The next start checks the state on disk. */
_Noreturn void log_fatal(int r, const char *format, ...) __attribute__((format(printf, 2, 3)));
