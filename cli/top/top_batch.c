/* SPDX-License-Identifier: Apache-2.0 */
/* Prints successive snapshots of cv top as text, JSON or YAML, when it runs without a screen. */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/rpc/connect.h"
#include "cli/top/top_ui.h"
#include "rpc/rpc_hello.h"

#define FIRST_RESPONSE_MS 10000
#define HEADER_WIDTH      120

static int print_tables(struct top_ui *ui, int width)
{
    struct canvas c cleanup(canvas_fini) = {.ascii = ui->ascii};
    if (!ui->all_views) /* print only the table, so that awk can parse it */
        return top_table_print(ui->table, &c, width, ui->cli->colour);
    int r = canvas_reset(&c, min(width, HEADER_WIDTH), TOP_HEADER_LINES);
    if (r == 0)
        canvas_print(&c, top_header(ui, &c, false), ui->cli->colour, stdout);
    for (struct top_table *t = ui->tables; r == 0 && t < ui->tables + VIEWS; t++) {
        top_table_fill(t, top_frame(ui));
        if (!t->count)
            continue;
        print_text(stdout, "\n%s\n", t->view->title);
        r = top_table_print(t, &c, width, ui->cli->colour);
    }
    return r;
}

static int print_frame(struct top_ui *ui, int width, bool first)
{
    bool text = ui->cli->form == OUT_TABLE || ui->cli->form == OUT_WIDE;
    if (text && !first)
        putchar('\n');
    int r = text ? print_tables(ui, width) : top_json_print(top_json(ui, ui->all_views), ui->cli->form, stdout);
    return r == 0 && (fflush(stdout) != 0 || ferror(stdout)) ? -errno : r;
}

/* Waits for the next frame. Returns false at the deadline. A deadline of 0 means none. */
static bool wait_for_frame(struct top_live *l, uint64_t deadline_ms)
{
    struct pollfd fds[TOP_LIVE_FDS];
    while (!top_live_step(l)) {
        uint64_t now = clock_ms();
        if (deadline_ms && now >= deadline_ms)
            return false;
        top_live_fds(l, fds);
        (void)poll(fds, TOP_LIVE_FDS, deadline_ms ? (int)min(deadline_ms - now, (uint64_t)INT32_MAX) : -1);
    }
    return true;
}

static int wait_for_first(struct top_ui *ui)
{
    struct top_live *l = ui->live;
    uint64_t deadline_ms = clock_ms() + cli_timeout_ms(ui->cli, FIRST_RESPONSE_MS);
    while (wait_for_frame(l, deadline_ms) && (l->news.error || !l->checked)) {
        if (rpc_hello_is_refusal(l->news.error))
            return cli_fail(ui->cli, l->news.error, NULL, "ask the leader");
    }
    if (l->news.rows.n && !l->news.error)
        return CLI_OK;
    return cli_fail(ui->cli, -CV_UNREACHABLE, cli_leaderless_hint(ui->cli), "no leader answers");
}

static int print_live(struct top_ui *ui, uint64_t count, int width)
{
    int status = wait_for_first(ui), r = 0;
    if (status != CLI_OK)
        return status;
    for (uint64_t n = 0; r == 0 && (!count || n < count); n++) {
        if (n)
            (void)wait_for_frame(ui->live, 0);
        if ((r = top_take(ui)) < 0)
            return cli_fail(ui->cli, r, "what was recorded so far can be replayed", "write the recording");
        r = print_frame(ui, width, n == 0);
    }
    return r == 0 && ui->live->news.error ? CLI_UNREACHABLE : cli_printed(ui->cli, r);
}

static int print_replay(struct top_ui *ui, uint64_t count, int width)
{
    uint32_t first = top_history_find(&ui->history, ui->frame_ms);
    int status = CLI_OK, r = 0;
    ui->frozen = false;
    for (uint32_t i = first; r == 0 && i < ui->history.count && (!count || i - first < count); i++) {
        int damage = top_show(ui, i);
        if (damage < 0)
            status = cli_fail(ui->cli, damage, NULL, "skipping frame %u of the recording", i + 1);
        else
            r = print_frame(ui, width, i == first);
    }
    return r < 0 ? cli_printed(ui->cli, r) : status;
}

int top_batch(struct top_ui *ui, uint64_t count, int width)
{
    return ui->live ? print_live(ui, count, width) : print_replay(ui, count, width);
}
