/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a program's load reports for cv top: its operations, log lines, memory and event loops (reporter.h). */
#include "report/reporter.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "io/loop_health.h"

#define LOG_LINES      4  /* the most log lines in one report; the log itself has them all */
#define LOOPS_NAMED    3u /* a report names only so many of the busiest loops; the metrics have them all */
#define LOG_LINE_BYTES 300

struct reported_op {
    struct reported_op *next;
    const char *layer, *name;
    struct times times;
};

void reporter_init(struct reporter *r, uint64_t since_ns)
{
    *r = (struct reporter){.reported_ns = since_ns};
}

void reporter_fini(struct reporter *r)
{
    for (struct reported_op *op; (op = r->ops);) {
        r->ops = op->next;
        free(op);
    }
    free(take(r->loops));
    rows_fini(&r->rows);
}

void reporter_begin(struct reporter *r)
{
    uint64_t now = clock_ns();
    r->span_ns = now - r->reported_ns;
    r->reported_ns = now;
    r->own = (struct times){};
    rows_clear(&r->rows);
}

/* ---- operations ---- */

static struct reported_op *op_of(struct reporter *r, const char *layer, const char *name)
{
    for (struct reported_op *op = r->ops; op; op = op->next)
        if (op->name == name && strcmp(op->layer, layer) == 0)
            return op;
    struct reported_op *op = malloc(sizeof(*op));
    if (op) {
        *op = (struct reported_op){.next = r->ops, .layer = layer, .name = name};
        r->ops = op;
    }
    return op;
}

void reporter_op(struct reporter *r, const char *layer, const char *name, const struct histogram *h, bool own)
{
    uint64_t spent_ns = counter_get(&h->sum);
    struct reported_op *op = spent_ns ? op_of(r, layer, name) : NULL;
    struct times news;
    if (!op || op->times.spent_ns == spent_ns)
        return;
    times_read(&news, h);
    times_subtract(&news, &op->times);
    times_add(&op->times, &news);
    if (own)
        times_add(&r->own, &news);
    rows_add(&r->rows, ROW_OP);
    rows_text(&r->rows, F_layer, text_of(layer));
    rows_text(&r->rows, F_name, text_of(name));
    times_pack(&news, &r->rows);
}

/* ---- the log ---- */

static struct {
    pthread_mutex_t lock; /* protects all fields */
    uint64_t count;
    struct recent_line {
        enum log_level level;
        int error;
        uint64_t at_ms;
        char text[LOG_LINE_BYTES];
    } lines[LOG_LINES];
} recent = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void keep_line(enum log_level level, int error, const char *text, size_t n)
{
    pthread_mutex_lock(&recent.lock);
    struct recent_line *line = &recent.lines[recent.count++ % LOG_LINES];
    *line = (struct recent_line){.level = level, .error = error, .at_ms = clock_ms()};
    memcpy(line->text, text, min(n, sizeof(line->text) - 1));
    pthread_mutex_unlock(&recent.lock);
}

void reporter_keep_log(void)
{
    log_set_tap(keep_line);
}

void reporter_log(struct reporter *r)
{
    pthread_mutex_lock(&recent.lock);
    if (recent.count - r->log_lines > LOG_LINES)
        r->log_lines = recent.count - LOG_LINES;
    for (; r->log_lines < recent.count; r->log_lines++) {
        const struct recent_line *line = &recent.lines[r->log_lines % LOG_LINES];
        rows_add(&r->rows, ROW_EVENT);
        rows_number(&r->rows, F_age, clock_ms() - line->at_ms);
        rows_number(&r->rows, F_level, line->level == LOG_LEVEL_ERROR ? LEVEL_BAD : LEVEL_WARN);
        rows_text(&r->rows, F_code, text_of(line->error ? cv_error_name(line->error) : "LOG"));
        rows_text(&r->rows, F_text, text_of(line->text));
    }
    pthread_mutex_unlock(&recent.lock);
}

/* ---- the program ---- */

/* Returns the resident memory without mapped files, because a client maps the worker's whole cache. */
static uint64_t resident_bytes(void)
{
    char text[128] = "";
    unsigned long long resident, shared;
    int fd cleanup(closep) = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, text, sizeof(text) - 1) < 0 || sscanf(text, "%*u %llu %llu", &resident, &shared) != 2)
        return 0;
    return (resident - min(shared, resident)) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static int busiest_first(const void *a, const void *b)
{
    const struct loop_busy *x = a, *y = b;
    return (x->ns < y->ns) - (x->ns > y->ns);
}

static unsigned thousandths_of(const struct reporter *r, const struct loop_busy *l)
{
    return (unsigned)min(l->ns / (r->span_ns / 1000 + 1), (uint64_t)1000);
}

static void report_loops(struct reporter *r)
{
    struct loops_busy *before cleanup(freep) = r->loops;
    struct buf names cleanup(buf_fini) = {};
    r->loops = malloc(sizeof(*r->loops));
    if (!r->loops)
        return;
    loops_busy(r->loops);
    struct loops_busy since = *r->loops;
    if (!since.count)
        return;
    for (struct loop_busy *l = since.loops; before && l < since.loops + since.count; l++)
        for (unsigned i = 0; i < before->count; i++)
            if (strcmp(before->loops[i].name, l->name) == 0)
                l->ns -= min(l->ns, before->loops[i].ns);
    qsort(since.loops, since.count, sizeof(since.loops[0]), busiest_first);
    for (unsigned i = 0; i < min(since.count, LOOPS_NAMED); i++)
        (void)buf_printf(&names, "%s%s %u%%", i ? ", " : "", since.loops[i].name,
                         thousandths_of(r, &since.loops[i]) / 10);
    rows_number(&r->rows, F_loop, thousandths_of(r, since.loops));
    rows_text(&r->rows, F_loops, (struct text){(const char *)names.p, (uint32_t)names.n});
}

void reporter_self(struct reporter *r)
{
    rows_add(&r->rows, ROW_SELF);
    rows_number(&r->rows, F_span, r->span_ns);
    rows_text(&r->rows, F_version, TEXT(CV_VERSION));
    rows_number(&r->rows, F_ops, r->own.count);
    times_describe(&r->own, &r->rows);
    reporter_total(r, F_spent, clock_read(CLOCK_PROCESS_CPUTIME_ID));
    rows_number(&r->rows, F_memory, resident_bytes());
    report_loops(r);
}

void reporter_total(struct reporter *r, enum field field, uint64_t total)
{
    rows_number(&r->rows, field, total - min(r->totals[field], total));
    r->totals[field] = total;
}
