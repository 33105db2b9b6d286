/* SPDX-License-Identifier: Apache-2.0 */
/* Prints successive snapshots of cv top as text, JSON or YAML, when it runs without a screen. */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/rpc/connect.h"
#include "cli/top/dash.h"
#include "rpc/rpc_hello.h"

#define FIRST_RESPONSE_MS 10000
#define HEADER_WIDTH      120

static int print_tables(struct dash *d, int width)
{
    struct canvas c cleanup(canvas_fini) = {.ascii = d->ascii};
    if (!d->all_views) /* print only the table, so that awk can parse it */
        return dash_table_print(d->table, &c, width, d->cli->colour);
    int r = canvas_reset(&c, min(width, HEADER_WIDTH), DASH_HEADER_LINES);
    if (r == 0)
        canvas_print(&c, dash_header(d, &c, false), d->cli->colour, stdout);
    for (struct dash_table *t = d->tables; r == 0 && t < d->tables + VIEWS; t++) {
        dash_table_fill(t, dash_frame(d));
        if (!t->count)
            continue;
        print_text(stdout, "\n%s\n", t->view->title);
        r = dash_table_print(t, &c, width, d->cli->colour);
    }
    return r;
}

static int print_frame(struct dash *d, int width, bool first)
{
    bool text = d->cli->form == OUT_TABLE || d->cli->form == OUT_WIDE;
    if (text && !first)
        putchar('\n');
    int r = text ? print_tables(d, width) : dash_json_print(dash_json(d, d->all_views), d->cli->form, stdout);
    return r == 0 && (fflush(stdout) != 0 || ferror(stdout)) ? -errno : r;
}

/* Waits for the next frame. Returns false at the deadline. A deadline of 0 means none. */
static bool wait_for_frame(struct dash_live *l, uint64_t deadline_ms)
{
    struct pollfd fds[DASH_LIVE_FDS];
    while (!dash_live_step(l)) {
        uint64_t now = clock_ms();
        if (deadline_ms && now >= deadline_ms)
            return false;
        dash_live_fds(l, fds);
        (void)poll(fds, DASH_LIVE_FDS, deadline_ms ? (int)min(deadline_ms - now, (uint64_t)INT32_MAX) : -1);
    }
    return true;
}

static int wait_for_first(struct dash *d)
{
    struct dash_live *l = d->live;
    uint64_t deadline_ms = clock_ms() + cli_timeout_ms(d->cli, FIRST_RESPONSE_MS);
    while (wait_for_frame(l, deadline_ms) && (l->news.error || !l->checked)) {
        if (rpc_hello_is_refusal(l->news.error))
            return cli_fail(d->cli, l->news.error, NULL, "ask the leader");
    }
    if (l->news.rows.n && !l->news.error)
        return CLI_OK;
    return cli_fail(d->cli, -CV_UNREACHABLE, cli_leaderless_hint(d->cli), "no leader answers");
}

static int print_live(struct dash *d, uint64_t count, int width)
{
    int status = wait_for_first(d), r = 0;
    if (status != CLI_OK)
        return status;
    for (uint64_t n = 0; r == 0 && (!count || n < count); n++) {
        if (n)
            (void)wait_for_frame(d->live, 0);
        if ((r = dash_take(d)) < 0)
            return cli_fail(d->cli, r, "what was recorded so far can be replayed", "write the recording");
        r = print_frame(d, width, n == 0);
    }
    return r == 0 && d->live->news.error ? CLI_UNREACHABLE : cli_printed(d->cli, r);
}

static int print_replay(struct dash *d, uint64_t count, int width)
{
    uint32_t first = dash_history_find(&d->history, d->frame_ms);
    int status = CLI_OK, r = 0;
    d->frozen = false;
    for (uint32_t i = first; r == 0 && i < d->history.count && (!count || i - first < count); i++) {
        int damage = dash_show(d, i);
        if (damage < 0)
            status = cli_fail(d->cli, damage, NULL, "skipping frame %u of the recording", i + 1);
        else
            r = print_frame(d, width, i == first);
    }
    return r < 0 ? cli_printed(d->cli, r) : status;
}

int dash_batch(struct dash *d, uint64_t count, int width)
{
    return d->live ? print_live(d, count, width) : print_replay(d, count, width);
}
