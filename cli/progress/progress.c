/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the progress and the summary of a long command, from a separate thread (progress.h). */
#include "cli/progress/progress.h"

#include <assert.h>
#include <errno.h>
#include <langinfo.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "conf/json.h"

#define LIVE_MS  250
#define LINES_MS 5000

static unsigned terminal_width(FILE *to)
{
    struct winsize w;
    const char *columns = getenv("COLUMNS");
    if (ioctl(to == stderr ? STDERR_FILENO : fileno(to), TIOCGWINSZ, &w) == 0 && w.ws_col > 0)
        return w.ws_col;
    unsigned n = columns ? (unsigned)strtoul(columns, NULL, 10) : 0;
    return n ? n : 80;
}

/* Returns bytes a second over the stored samples. The caller holds p->mutex. */
static uint64_t rate_now(struct progress *p, uint64_t now, uint64_t bytes)
{
    unsigned at = p->samples % PROGRESS_SAMPLES;
    uint64_t since = p->began_ns, from = 0;
    if (p->samples >= PROGRESS_SAMPLES) {
        since = p->sample_ns[at];
        from = p->sample_bytes[at];
    }
    p->sample_ns[at] = now;
    p->sample_bytes[at] = bytes;
    p->samples++;
    return now > since && bytes > from ? (uint64_t)((double)(bytes - from) * 1e9 / (double)(now - since)) : 0;
}

static struct progress_view view_of(struct progress *p, uint64_t now)
{
    /* Read the counts of finished work before the totals, so that those counts never exceed the totals. */
    struct progress_view v = {.verb = p->verb, .files = p->files, .bytes = p->bytes, .failed = p->failed};
    v.counted = p->counted;
    v.files_total = p->files_total;
    v.bytes_total = p->bytes_total;
    v.elapsed_ms = (now - p->began_ns) / NS_PER_MS;
    return v;
}

static void clear_line(struct progress *p)
{
    if (p->shown)
        fputs("\r\033[K", p->to);
    p->shown = false;
}

/* In YAML, each line of JSON is an item of a list. */
static void begin_event(const struct progress *p, FILE *to)
{
    if (p->cli->form == OUT_AS_YAML)
        fputs("- ", to);
}

static void show(struct progress *p)
{
    struct buf line cleanup(buf_fini) = {};
    uint64_t now = clock_ns();
    struct progress_view v = view_of(p, now);
    v.rate = rate_now(p, now, v.bytes);
    p->style.width = p->form == PROGRESS_LIVE ? terminal_width(p->to) : 0;
    if (progress_render(&v, p->form, &p->style, &line) < 0)
        return;
    if (p->form == PROGRESS_LIVE) {
        fprintf(p->to, "\r%.*s\033[K", (int)line.n, (char *)line.p);
        p->shown = true;
    } else {
        begin_event(p, p->to);
        fprintf(p->to, "%.*s\n", (int)line.n, (char *)line.p);
    }
    fflush(p->to);
}

static void *ticker(void *arg)
{
    struct progress *p = arg;
    uint64_t every = p->form == PROGRESS_LIVE ? LIVE_MS : LINES_MS;
    while (thread_sleep(&p->thread, clock_ns() + every * NS_PER_MS)) {
        pthread_mutex_lock(&p->mutex);
        show(p);
        pthread_mutex_unlock(&p->mutex);
    }
    return NULL;
}

void progress_expect(struct progress *p, uint64_t files, uint64_t bytes)
{
    p->files_total += files;
    p->bytes_total += bytes;
}

void progress_counted(struct progress *p)
{
    p->counted = true;
}

void progress_add(struct progress *p, uint64_t files, uint64_t bytes)
{
    p->bytes += bytes;
    p->files += files;
}

void progress_forget(struct progress *p, uint64_t bytes)
{
    p->bytes -= bytes;
}

static void fail_json(struct progress *p, int r, const char *path, const char *why)
{
    struct buf line cleanup(buf_fini) = {};
    int e = buf_printf(&line, "{\"event\": \"failed\", \"path\": ");
    e = e ? e : json_write_text(&line, path);
    e = e ? e : buf_printf(&line, ", \"error\": \"%s\", \"reason\": ", failure_name(r));
    e = e ? e : json_write_text(&line, why);
    e = e ? e : buf_printf(&line, "}\n");
    if (e != 0)
        return;
    begin_event(p, p->to);
    fwrite(line.p, 1, line.n, p->to);
}

static void fail_line(struct progress *p, int r, const char *path, const char *why)
{
    const char *hint = p->hinted == r ? NULL : cli_hint(p->cli, r);
    char *name cleanup(freep) = out_printable(path), *reason cleanup(freep) = out_printable(why);
    fprintf(p->to, "failed: %s: %s (%s)\n", name ? name : "", reason ? reason : "", failure_name(r));
    if (hint)
        cli_say(p->cli, "  try: %s\n", hint);
    p->hinted = hint ? r : p->hinted;
}

void progress_fail(struct progress *p, int r, const char *path, const char *why)
{
    if (r == -ECANCELED && interrupted()) /* the summary reports the interrupt */
        return;
    uint64_t before = p->failed++;
    why = why && *why ? why : cv_error_text(r);
    pthread_mutex_lock(&p->mutex);
    clear_line(p);
    if (p->form == PROGRESS_JSON)
        fail_json(p, r, path, why);
    else if (before < PROGRESS_FAILURES)
        fail_line(p, r, path, why);
    else if (before == PROGRESS_FAILURES)
        fprintf(p->to, "more failures are counted but not shown; all of them: -o json\n");
    fflush(p->to);
    pthread_mutex_unlock(&p->mutex);
}

__attribute__((format(printf, 3, 0))) static void print_line(struct progress *p, FILE *to, const char *format,
                                                             va_list args)
{
    pthread_mutex_lock(&p->mutex);
    clear_line(p);
    begin_event(p, to);
    vfprintf(to, format, args);
    fputc('\n', to);
    fflush(to);
    pthread_mutex_unlock(&p->mutex);
}

void progress_note(struct progress *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (p->form != PROGRESS_JSON)
        print_line(p, p->to, format, args);
    va_end(args);
}

void progress_result(struct progress *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_line(p, p->summary_to, format, args);
    va_end(args);
}

/* Prints how far the work got before it was interrupted. */
static void summary_interrupted(struct progress *p, const struct progress_view *v)
{
    char bytes[24], total[24], took[32];
    const char *more = v->counted ? "" : "+"; /* "+" marks incomplete totals */
    if (p->form == PROGRESS_JSON) {
        begin_event(p, p->summary_to);
        fprintf(
            p->summary_to,
            "{\"event\": \"interrupted\", \"verb\": \"%s\", \"files\": %llu, \"files_total\": %llu, \"bytes\": %llu, "
            "\"bytes_total\": %llu, \"counted\": %s, \"failed\": %llu, \"elapsed_ms\": %llu}\n",
            p->verb, (unsigned long long)v->files, (unsigned long long)v->files_total, (unsigned long long)v->bytes,
            (unsigned long long)v->bytes_total, v->counted ? "true" : "false", (unsigned long long)v->failed,
            (unsigned long long)v->elapsed_ms);
        return;
    }
    fprintf(p->summary_to, "%s: interrupted after %llu of %llu%s files, %s of %s%s, in %s", p->verb,
            (unsigned long long)v->files, (unsigned long long)v->files_total, more,
            format_size(v->bytes, bytes, sizeof(bytes)), format_size(v->bytes_total, total, sizeof(total)), more,
            out_format_duration(v->elapsed_ms, took, sizeof(took)));
    if (v->failed)
        fprintf(p->summary_to, "; %llu FAILED", (unsigned long long)v->failed);
    fputc('\n', p->summary_to);
}

static void summary(struct progress *p)
{
    char bytes[24], rate[24], took[32];
    struct progress_view v = view_of(p, clock_ns());
    if (interrupted() || p->unfinished) {
        summary_interrupted(p, &v);
        return;
    }
    uint64_t per_second = (uint64_t)((double)v.bytes * 1000 / (double)max(v.elapsed_ms, (uint64_t)1));
    if (p->form == PROGRESS_JSON) {
        begin_event(p, p->summary_to);
        fprintf(p->summary_to,
                "{\"event\": \"done\", \"verb\": \"%s\", \"files\": %llu, \"bytes\": %llu, \"failed\": %llu, "
                "\"elapsed_ms\": %llu, \"bytes_per_second\": %llu}\n",
                p->verb, (unsigned long long)v.files, (unsigned long long)v.bytes, (unsigned long long)v.failed,
                (unsigned long long)v.elapsed_ms, (unsigned long long)per_second);
        return;
    }
    fprintf(p->summary_to, "%s: %llu file%s, %s (%llu bytes) in %s, %s/s", p->verb, (unsigned long long)v.files,
            v.files == 1 ? "" : "s", format_size(v.bytes, bytes, sizeof(bytes)), (unsigned long long)v.bytes,
            out_format_duration(v.elapsed_ms, took, sizeof(took)), format_size(per_second, rate, sizeof(rate)));
    if (v.failed)
        fprintf(p->summary_to, "; %llu FAILED", (unsigned long long)v.failed);
    fputc('\n', p->summary_to);
}

/* Runs after an interrupt if the command is stuck. */
static void print_interrupted(void *arg)
{
    struct progress *p = arg;
    pthread_mutex_lock(&p->mutex); /* never unlocked, because the process is about to end */
    clear_line(p);
    fflush(p->to);
    summary(p);
    if (p->leaves)
        fprintf(stderr, "  %s\n", p->leaves);
}

void progress_start(struct progress *p, struct cli *cli, const char *verb, FILE *summary_to)
{
    const char *term = getenv("TERM");
    memset(p, 0, sizeof(*p));
    p->cli = cli;
    p->verb = verb;
    p->summary_to = summary_to ? summary_to : stdout;
    bool terminal = isatty(STDERR_FILENO) && term && strcmp(term, "dumb") != 0;
    p->form = cli->form >= OUT_AS_JSON ? PROGRESS_JSON : terminal ? PROGRESS_LIVE : PROGRESS_LINES;
    p->to = p->form == PROGRESS_JSON ? p->summary_to : stderr;
    p->style.utf8 = strcmp(nl_langinfo(CODESET), "UTF-8") == 0;
    const char *no_colour = getenv("NO_COLOR");
    p->style.colour = terminal && !cli->no_colour && !(no_colour && *no_colour);
    p->began_ns = clock_ns();
    pthread_mutex_init(&p->mutex, NULL);
    p->thread = (struct thread){};
    (void)thread_start(&p->thread, "progress", ticker, p); /* without the thread, nothing is shown until the end */
    interrupt_catch(print_interrupted, p);
}

void progress_stop(struct progress *p)
{
    interrupt_clear_message();
    thread_join(&p->thread);
    clear_line(p);
    fflush(p->to);
    pthread_mutex_destroy(&p->mutex);
}

int progress_end(struct progress *p)
{
    progress_stop(p);
    summary(p);
    return p->failed || p->unfinished || interrupted() ? CLI_FAILED : CLI_OK;
}
