/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The watchdog of cv bench: a thread that shows progress, and ends a benchmark that hangs. After Ctrl-C or --timeout
 * the command removes its files, which may take a while. So this thread ends the process only when progress stops.
 */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "base/printable.h"
#include "base/thread.h"
#include "cli/bench/bench.h"
#include "cli/progress/interrupt.h"

#define TICK_US          50000
#define STALL_MS         120000u /* so long without progress counts as a hang; an fsync of a big file may take long */
#define STALL_STOPPED_MS 10000u
#define LINE_MS          5000u /* the interval between progress lines in a log */
#define LIVE_MS          250u
#define CLEAR_LINE       "\r\033[K"

static struct {
    pthread_t thread;
    bool running, live;
    char leftovers[2 * PATH_MAX];
    uint64_t deadline_ns;
    _Atomic bool stopped, over;
    const char *_Atomic test;
    _Atomic uint64_t ops, done, moved_ns;
} watch;

static void show(void)
{
    const char *test = watch.stopped ? "stopping" : watch.test;
    uint64_t ops = watch.ops, done = watch.done;
    if (test && ops)
        /* raw: only a test's name and the terminal's codes */
        fprintf(stderr, "%sbench: %s, %" PRIu64 " of %" PRIu64 "%s", watch.live ? CLEAR_LINE : "", test, min(done, ops),
                ops, watch.live ? "" : "\n");
}

static void *run(void *arg)
{
    for (uint64_t shown_ns = clock_ns(); !watch.over; usleep(TICK_US)) {
        uint64_t now = clock_ns();
        if (!watch.stopped && (interrupted() || now >= watch.deadline_ns)) {
            watch.moved_ns = now;
            watch.stopped = true;
        }
        if (now > watch.moved_ns + (watch.stopped ? STALL_STOPPED_MS : STALL_MS) * NS_PER_MS) {
            fputs(watch.live ? CLEAR_LINE : "", stderr);
            print_text(stderr, "cv bench: the target does not answer; when it does, remove %s\n", watch.leftovers);
            _exit(failure_report(CLI_FAILED));
        }
        if (now >= shown_ns + (watch.live ? LIVE_MS : LINE_MS) * NS_PER_MS) {
            shown_ns = now;
            show();
        }
    }
    return NULL;
}

/* Blocks forever, so that cli/progress/interrupt.c does not end the process while the benchmark removes its files. */
static void wait_for_tidying(void *arg)
{
    for (;;)
        pause();
}

void bench_watch_start(struct cli *cli, const char *leftovers)
{
    const char *term = getenv("TERM");
    snprintf(watch.leftovers, sizeof(watch.leftovers), "%s", leftovers);
    watch.live = isatty(STDERR_FILENO) && term && strcmp(term, "dumb") != 0;
    watch.moved_ns = clock_ns();
    watch.deadline_ns = cli->timeout_ms ? clock_ns() + cli_timeout_ms(cli, 0) * NS_PER_MS : UINT64_MAX;
    watch.running = thread_spawn("watch", 0, run, NULL, &watch.thread) == 0;
    if (!watch.running)
        return; /* without the watchdog, signals keep their default action */
    alarm(0);   /* cancels the alarm of --timeout */
    interrupt_catch(wait_for_tidying, NULL);
}

void bench_watch_end(void)
{
    watch.over = true;
    if (watch.running)
        pthread_join(watch.thread, NULL);
    if (watch.running && watch.live)
        fputs(CLEAR_LINE, stderr);
    watch.running = false;
}

void bench_watch_test(const char *name, uint64_t ops)
{
    watch.test = name;
    watch.done = 0;
    watch.ops = ops;
    watch.moved_ns = clock_ns();
}

void bench_watch_did(uint64_t ops)
{
    watch.done += ops;
    watch.moved_ns = clock_ns();
}

bool bench_stopped(void)
{
    return atomic_load_explicit(&watch.stopped, memory_order_relaxed);
}
