/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shows the progress of long commands: load, free, get, put, cp.
 *
 *      struct progress p;
 *      progress_start(&p, cli, "load");
 *      progress_expect(&p, 1, size);          any thread, whenever work is found
 *      progress_counted(&p);                  nothing more will be found: percent and ETA from now on
 *      progress_add(&p, 1, bytes);            any thread, whenever work is done
 *      progress_fail(&p, r, path, why);       any thread
 *      return progress_end(&p);               summary with exact totals; CLI_FAILED when something failed
 *
 * progress_start() catches signals (cli/progress/interrupt.h), and the summary then shows how far the work got.
 *
 * A separate thread prints, so callers may block. A terminal gets one line of its full width that changes in place.
 * Other streams get a plain line every few seconds. With -o json, stdout gets one object a line: {"event": "progress" |
 * "failed" | "done", ...}. With -o yaml, they are the items of a list. Failures are reported at once, with their
 * reason.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/text.h"
#include "base/thread.h"
#include "cli/cli.h"

#define PROGRESS_SAMPLES  16 /* samples of the bytes done, for the current rate: 4 s on a terminal */
#define PROGRESS_FAILURES 20 /* people see this many failures one by one; the JSON has all */

enum progress_form {
    PROGRESS_LIVE,  /* one line that is redrawn in place */
    PROGRESS_LINES, /* a line every few seconds */
    PROGRESS_JSON,
};

/* The values that one line shows. */
struct progress_view {
    const char *verb;
    uint64_t files, files_total, bytes, bytes_total, failed;
    bool counted;  /* the totals are complete */
    uint64_t rate; /* current bytes a second */
    uint64_t elapsed_ms;
};

struct progress_style {
    unsigned width; /* the terminal's columns; only for PROGRESS_LIVE */
    bool colour, utf8;
};

/* Appends one progress line, without a newline. The form that is redrawn on a terminal never exceeds style->width
 * columns: it omits the least important parts first. Errors: -ENOMEM. */
int progress_render(const struct progress_view *v, enum progress_form form, const struct progress_style *style,
                    struct buf *ret);

/* Estimates the remaining ms from the progress so far. Returns UINT64_MAX if there is no estimate. */
uint64_t progress_eta_ms(const struct progress_view *v);

struct progress {
    struct cli *cli;
    const char *verb;
    enum progress_form form;
    struct progress_style style;
    int hinted; /* the error whose hint was printed last: each is printed once */
    FILE *to, *summary_to;
    const char *leaves; /* what an interrupt may leave behind, printed if it ends the process at once; or NULL */
    _Atomic uint64_t files, files_total, bytes, bytes_total, failed;
    _Atomic bool counted;
    _Atomic bool unfinished; /* the work was cancelled or has not ended, so it is reported like an interrupt */
    uint64_t began_ns;
    struct thread thread;
    pthread_mutex_t mutex; /* guards the fields below, and the stream `to` */
    bool shown;            /* a live line is on the terminal */
    uint64_t sample_ns[PROGRESS_SAMPLES], sample_bytes[PROGRESS_SAMPLES];
    unsigned samples;
};

/* Starts to show progress. summary_to receives the summary and the JSON. NULL means stdout. Commands that write data
 * to stdout pass stderr. */
void progress_start(struct progress *p, struct cli *cli, const char *verb, FILE *summary_to);

void progress_expect(struct progress *p, uint64_t files, uint64_t bytes);
void progress_counted(struct progress *p);
void progress_add(struct progress *p, uint64_t files, uint64_t bytes);
/* Subtracts the bytes of a failed file from the finished work, which counts only whole files. */
void progress_forget(struct progress *p, uint64_t bytes);

/* Reports a failed file. path is in the form that the user knows. If why is NULL, the error's text is used. */
void progress_fail(struct progress *p, int r, const char *path, const char *why);

/* Prints a line above the live line, except in JSON. */
void progress_note(struct progress *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Prints a line of the result to summary_to, also in JSON. */
void progress_result(struct progress *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Stops the display and prints the summary. Returns CLI_OK, or CLI_FAILED when something failed. */
int progress_end(struct progress *p);

/* As progress_end() without a summary, for a command that prints one itself. */
void progress_stop(struct progress *p);
