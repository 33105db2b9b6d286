/* SPDX-License-Identifier: Apache-2.0 */
/* The interactive loop of cv top. It sleeps in one place, until a key, a new frame or an action's output arrives. */
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "cli/top/top_ui.h"
#include "cli/top/top_term.h"

enum { FD_TERMINAL, FD_ACTION, FD_LIVE, FDS = FD_LIVE + TOP_LIVE_FDS };

/* Shows a replay's next frame if it is due. Returns the ms to wait, or -1 to wait for a key. */
static int64_t play(struct top_ui *ui, uint64_t *shown_at_ms)
{
    for (;;) {
        uint32_t next = top_history_find(&ui->history, ui->frame_ms) + 1;
        uint64_t now = clock_ms();
        ui->frozen |= next == ui->history.count;
        if (ui->frozen) {
            *shown_at_ms = 0;
            return -1;
        }
        if (!*shown_at_ms)
            *shown_at_ms = now;
        uint64_t gap_ms = min(ui->history.entries[next].at_ms - ui->frame_ms, (uint64_t)TOP_INTERVAL_MAX_MS);
        uint64_t due_ms = *shown_at_ms + gap_ms * ui->interval_ms / 1000 + 1;
        if (now < due_ms)
            return (int64_t)(due_ms - now);
        (void)top_show(ui, next);
        *shown_at_ms = 0;
    }
}

static void take_news(struct top_ui *ui)
{
    if (top_child_read(&ui->action))
        ui->live->recheck = true;
    int r = top_live_step(ui->live) ? top_take(ui) : 0;
    if (r < 0)
        top_notice(ui, "the recording has ended: %s", cv_error_text(r));
}

int top_screen(struct top_ui *ui)
{
    struct canvas c cleanup(canvas_fini) = {.ascii = ui->ascii};
    uint64_t shown_at_ms = 0;
    int r = 0, width, height;
    log_set_level(LOG_LEVEL_ERROR); /* log lines on stderr would garble the screen */
    while (!ui->quit) {
        struct pollfd fds[FDS] = {[FD_ACTION] = {top_child_fd(&ui->action), POLLIN}};
        int64_t timeout_ms = ui->live ? -1 : play(ui, &shown_at_ms);
        term_size(&width, &height);
        if ((r = canvas_reset(&c, width, height)) < 0)
            break;
        top_draw(ui, &c);
        term_show(&c);
        if (ui->live)
            top_live_fds(ui->live, &fds[FD_LIVE]);
        ui->quit = !term_wait(fds, ui->live ? FDS : FD_LIVE, timeout_ms);
        for (int key; !ui->quit && (key = term_key()) != TERM_NONE;)
            top_key(ui, key);
        if (ui->live)
            take_news(ui);
    }
    term_stop();
    return r < 0 ? cli_fail(ui->cli, r, NULL, "draw the screen") : CLI_OK;
}
