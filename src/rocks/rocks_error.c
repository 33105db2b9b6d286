/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the error texts of RocksDB to codes (rocks_error.h). */
#include "rocks/rocks_error.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/log.h"

static bool begins(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static bool ends(const char *text, const char *end)
{
    size_t n = strlen(text), m = strlen(end);
    return n >= m && strcmp(text + n - m, end) == 0;
}

/* Returns whether RocksDB's message ends with this errno's text, with or without a newline. When it opens a database,
 * RocksDB wraps a system call's error in other kinds, even in "Corruption", so only the end shows the cause. */
static bool has_cause(const char *text, int error)
{
    char end[128], line_end[128];
    snprintf(end, sizeof(end), ": %s", cv_error_text(error));
    snprintf(line_end, sizeof(line_end), ": %s\n", cv_error_text(error));
    return ends(text, end) || ends(text, line_end);
}

static const int refusals[] = {EMFILE, ENFILE, ENOMEM, EFBIG, EDQUOT, EACCES, EPERM};

bool rocks_error_is_refusal(int r)
{
    for (size_t i = 0; i < array_size(refusals); i++)
        if (r == -refusals[i])
            return true;
    return false;
}

int rocks_error(const char *text)
{
    static const struct {
        const char *start;
        int code;
    } known[] = {
        /* The first match is used, so specific texts come before general ones. */
        {"Corruption: ", -CV_BAD_CHECKSUM},
        {"IO error: No space left on device", -ENOSPC},
        {"IO error: No such file or directory", -CV_BAD_CHECKSUM}, /* a file that the database lists is missing */
        {"IO error: While lock file: ", -CV_LOCKED},               /* another process has the database open */
        {"IO error: lock hold by current process", -CV_LOCKED},    /* this process has opened the database twice */
        {"NotFound: ", -ENOENT},
        {"Result incomplete: ", -EAGAIN},
        /* This means that the data is not in memory. Only reads with ROCKS_MEMORY set a deadline, to stay off the
         * disk. */
        {"Operation timed out: Deadline exceeded", -EAGAIN},
        {"Invalid argument: ", -EINVAL},
        {"Not implemented: ", -ENOTSUP},
    };
    if (begins(text, "Invalid argument: ") && (ends(text, ": does not exist (create_if_missing is false)") ||
                                               ends(text, ": does not exist (open for read only)")))
        return -CV_NOT_FORMATTED;
    for (size_t i = 0; i < array_size(refusals); i++)
        if (has_cause(text, refusals[i]))
            return refusals[i] == ENFILE ? -EMFILE : -refusals[i];
    for (size_t i = 0; i < array_size(known); i++)
        if (begins(text, known[i].start))
            return known[i].code;
    return -EIO;
}

bool rocks_report_if_gone(const char *dir)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/CURRENT", dir);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return false;
    log_error(0, "the database in '%s' is gone: its directory was deleted, moved or unmounted", dir);
    return true;
}
