/* SPDX-License-Identifier: Apache-2.0 */
/* cv scrub start, status and pause control the workers' background check of their data. cv stores the command as a
 * record, and the leader passes it on in its responses to the workers' heartbeats. */
#include <errno.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/records.h"
#include "cli/rpc/repair.h"
#include "wire/replica.h"

#define POLL_MS 200

struct scrub {
    struct cli *cli;
    struct curvine *cv;
    struct buf body;
    struct msg_repair_status_response status; /* borrows from body */
};

static void scrub_fini(struct scrub *s)
{
    buf_fini(&s->body);
    curvine_close(s->cv);
}

static int poll_scrub(struct scrub *s)
{
    return cli_repair_status(s->cv, TEXT(""), &s->body, &s->status);
}

static bool is_busy(const struct scrub *s, const struct rec_scrub_worker *w)
{
    return w->up && (w->state.running || w->state.requested_ns < s->status.scrub.requested_ns);
}

static bool any_is_busy(const struct scrub *s)
{
    rec_for_each (scrub_worker, w, &s->status.workers)
        if (is_busy(s, &w))
            return true;
    return false;
}

static const char *state_name(const struct scrub *s, bool busy)
{
    return s->status.scrub.paused ? "paused" : busy ? "running" : "idle";
}

static struct out *workers_table(const struct scrub *s)
{
    static const struct out_column columns[] = {{"worker", OUT_TEXT},    {"state", OUT_TEXT},    {"checked", OUT_SIZE},
                                                {"damaged", OUT_NUMBER}, {"finished", OUT_TIME}, {"address", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    rec_for_each (scrub_worker, w, &s->status.workers) {
        out_id(o, w.worker);
        out_text(o, w.up ? state_name(s, is_busy(s, &w)) : "down");
        out_number(o, w.state.checked);
        out_number(o, w.state.damaged);
        out_colour(o, w.state.damaged ? OUT_WARN : OUT_PLAIN);
        out_number_if(o, w.state.finished_ns, w.state.finished_ns);
        out_text_of(o, w.address);
    }
    return o;
}

static int print(const struct scrub *s)
{
    static const struct out_column columns[] = {{"scrub", OUT_TEXT},          {"repair", OUT_TEXT},
                                                {"repair_bytes", OUT_SIZE},   {"repair_blocks", OUT_NUMBER},
                                                {"short_blocks", OUT_NUMBER}, {"down_blocks", OUT_NUMBER},
                                                {"replicas", OUT_NUMBER},     {"hosts", OUT_NUMBER}};
    const struct msg_repair_status_response *a = &s->status;
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, state_name(s, any_is_busy(s)));
    out_text(o, a->blocks ? "running" : a->counting ? "looking" : "idle");
    out_number(o, a->bytes);
    out_number(o, a->blocks);
    out_number_if(o, a->short_blocks || !a->counting, a->short_blocks);
    out_colour(o, a->short_blocks ? OUT_WARN : OUT_PLAIN);
    out_number(o, a->down_blocks);
    out_colour(o, a->down_blocks ? OUT_WARN : OUT_PLAIN);
    out_number(o, a->replicas);
    out_number(o, a->hosts);
    out_nest(o, "workers", workers_table(s));
    return cli_print(s->cli, o);
}

/* Stores the command to start or pause the scrub. Starting a paused pass resumes it. A new pass gets a later time than
 * the last one, even if this host's clock is behind. */
static int give_order(struct scrub *s, bool paused)
{
    struct buf value cleanup(buf_fini) = {};
    struct rec_scrub_order order = {s->status.scrub.requested_ns, paused};
    if (!paused && !(s->status.scrub.paused && any_is_busy(s)))
        order.requested_ns = max(clock_wall_ns(), order.requested_ns + 1);
    int r = rec_scrub_order_encode(&order, &value);
    if (r == 0)
        r = cli_record_put(s->cv,
                           (struct msg_record_put){.kind = RECORD_REPLICAS,
                                                   .key = TEXT(SCRUB_KEY),
                                                   .value = {(char *)value.p, (uint32_t)value.n},
                                                   .note = text_of(paused ? "scrub pause" : "scrub start")},
                           NULL);
    return r < 0 ? r : poll_scrub(s);
}

static int await_end(struct scrub *s)
{
    int r = 0;
    while (r == 0 && any_is_busy(s) && !s->status.scrub.paused) {
        usleep(POLL_MS * 1000);
        r = interrupted() ? -CV_CANCELLED : poll_scrub(s);
    }
    return r;
}

enum verb { START, STATUS, PAUSE };

static int run(struct cli *cli, enum verb verb)
{
    static const char *const verbs[] = {"start", "look at", "pause"};
    struct scrub s cleanup(scrub_fini) = {.cli = cli};
    int status = cli_connect(cli, &s.cv);
    if (status != CLI_OK)
        return status;
    int r = poll_scrub(&s);
    if (r == 0 && verb != STATUS)
        r = give_order(&s, verb == PAUSE);
    if (r == 0 && cli_flag(cli, "wait"))
        r = await_end(&s);
    const char *hint = r == -EPERM ? "as root, or as the user the masters run as" : NULL;
    return r < 0 ? cli_fail(cli, r, hint, "%s the scrub", verbs[verb]) : print(&s);
}

int cmd_scrub_start(struct cli *cli, int argc, char **argv)
{
    return run(cli, START);
}

int cmd_scrub_status(struct cli *cli, int argc, char **argv)
{
    return run(cli, STATUS);
}

int cmd_scrub_pause(struct cli *cli, int argc, char **argv)
{
    return run(cli, PAUSE);
}
