/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a command's failure as a line of JSON, if CURVINE_ERRORS requests that (failure.h). */
#include "cli/out/failure.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/printable.h"
#include "conf/json.h"

#define DEADLINE_TEXT "cv: no answer within --timeout"

static FILE *plain; /* the real stderr; NULL: JSON was not requested */
static _Atomic int first_error;
static char said[4096]; /* the latest output to stderr, guarded by stderr's lock */
static size_t said_bytes;

static ssize_t keep_and_write(void *cookie, const char *p, size_t size)
{
    const size_t added = min(size, sizeof(said) - 1), kept = min(said_bytes, sizeof(said) - 1 - added);
    memmove(said, said + said_bytes - kept, kept);
    memcpy(said + kept, p + size - added, added);
    said_bytes = kept + added;
    return (ssize_t)fwrite(p, 1, size, plain); /* raw: the writer has escaped this text */
}

void failure_init(void)
{
    const char *form = getenv("CURVINE_ERRORS");
    if (!form || !*form || strcmp(form, "text") == 0)
        return;
    if (strcmp(form, "json") != 0) {
        print_text(stderr, "cv: ignoring CURVINE_ERRORS=%s: expected text or json\n", form);
        return;
    }
    unsetenv("CURVINE_ERRORS");
    plain = stderr;
    stderr = fopencookie(NULL, "w", (cookie_io_functions_t){.write = keep_and_write}) ?: plain;
    setvbuf(stderr, NULL, _IONBF, 0);
}

const char *failure_name(int r)
{
    int none = 0;
    atomic_compare_exchange_strong(&first_error, &none, r);
    return cv_error_name(r);
}

int failure_report(int status)
{
    if (!plain || !status)
        return status;
    struct buf line cleanup(buf_fini) = {};
    const int error = first_error;
    fflush(stdout); /* flush first, since stdout and stderr may go to one file */
    flockfile(stderr);
    const bool ends_line = said_bytes && said[said_bytes - 1] == '\n';
    said[said_bytes - ends_line] = 0;
    int r = buf_printf(
        &line, "%s{\"event\": \"error\", \"status\": %d, \"error\": ", said_bytes && !ends_line ? "\n" : "", status);
    r = r ?: error ? json_write_text(&line, cv_error_name(error)) : buf_printf(&line, "null");
    r = r ?: buf_printf(&line, ", \"message\": ");
    r = r ?: json_write_text(&line, *said || !error ? said : cv_error_text(error));
    if (r == 0 && buf_printf(&line, "}\n") == 0)
        fwrite(line.p, 1, line.n, plain); /* raw: JSON is escaped already */
    funlockfile(stderr);
    return status;
}

void failure_report_deadline(void)
{
    static const char both[] = DEADLINE_TEXT "\n{\"event\": \"error\", \"status\": 1, \"error\": \"CV_DEADLINE\", "
                                             "\"message\": \"" DEADLINE_TEXT "\"}\n";
    ssize_t written = write(STDERR_FILENO, both, strlen(plain ? both : DEADLINE_TEXT "\n"));
    (void)written;
}
