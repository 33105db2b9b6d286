/* SPDX-License-Identifier: Apache-2.0 */
/* The interactive loop of cv top. It sleeps in one place, until a key, a new frame or an action's output arrives. */
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "cli/top/dash.h"
#include "cli/top/dash_term.h"

enum { FD_TERMINAL, FD_ACTION, FD_LIVE, FDS = FD_LIVE + DASH_LIVE_FDS };

/* Shows a replay's next frame if it is due. Returns the ms to wait, or -1 to wait for a key. */
static int64_t play(struct dash *d, uint64_t *shown_at_ms)
{
    for (;;) {
        uint32_t next = dash_history_find(&d->history, d->frame_ms) + 1;
        uint64_t now = clock_ms();
        d->frozen |= next == d->history.count;
        if (d->frozen) {
            *shown_at_ms = 0;
            return -1;
        }
        if (!*shown_at_ms)
            *shown_at_ms = now;
        uint64_t gap_ms = min(d->history.entries[next].at_ms - d->frame_ms, (uint64_t)DASH_INTERVAL_MAX_MS);
        uint64_t due_ms = *shown_at_ms + gap_ms * d->interval_ms / 1000 + 1;
        if (now < due_ms)
            return (int64_t)(due_ms - now);
        (void)dash_show(d, next);
        *shown_at_ms = 0;
    }
}

static void take_news(struct dash *d)
{
    if (dash_child_read(&d->action))
        d->live->recheck = true;
    int r = dash_live_step(d->live) ? dash_take(d) : 0;
    if (r < 0)
        dash_notice(d, "the recording has ended: %s", cv_error_text(r));
}

int dash_screen(struct dash *d)
{
    struct canvas c cleanup(canvas_fini) = {.ascii = d->ascii};
    uint64_t shown_at_ms = 0;
    int r = 0, width, height;
    log_set_level(LOG_LEVEL_ERROR); /* log lines on stderr would garble the screen */
    while (!d->quit) {
        struct pollfd fds[FDS] = {[FD_ACTION] = {dash_child_fd(&d->action), POLLIN}};
        int64_t timeout_ms = d->live ? -1 : play(d, &shown_at_ms);
        term_size(&width, &height);
        if ((r = canvas_reset(&c, width, height)) < 0)
            break;
        dash_draw(d, &c);
        term_show(&c);
        if (d->live)
            dash_live_fds(d->live, &fds[FD_LIVE]);
        d->quit = !term_wait(fds, d->live ? FDS : FD_LIVE, timeout_ms);
        for (int key; !d->quit && (key = term_key()) != TERM_NONE;)
            dash_key(d, key);
        if (d->live)
            take_news(d);
    }
    term_stop();
    return r < 0 ? cli_fail(d->cli, r, NULL, "draw the screen") : CLI_OK;
}
