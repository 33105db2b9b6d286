/* SPDX-License-Identifier: Apache-2.0 */
/* cv sync status, errors, retry, flush, pause and resume show and control the changes that have not reached the
 * bucket. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/sync/sync.h"

#define WAITS_SHOWN    5u
#define WAITS_SEARCHED 20000u /* with more pending changes, skip the search for what they wait for; it would be slow */

/* Returns "pause" for "sync pause". */
static const char *verb_of(const struct cli *cli)
{
    return cli->command->name + strlen("sync ");
}

static int check_arguments(struct cli *cli, int argc)
{
    const char *verb = verb_of(cli);
    if (!argc && access(verb, F_OK) == 0)
        cli_say(cli, "cv sync: '%s' is taken as the command; for the path of that name: cv refresh %s\n", verb,
                SHELL(verb));
    return argc > 1 ? cli_usage(cli, "takes one path at most") : CLI_OK;
}

static const char *state_of(const struct rec_writeback_attachment *m)
{
    if (m->paused)
        return m->paused == WRITEBACK_RESTORED ? "restored" : "paused";
    if (m->blocked)
        return "blocked";
    return m->pending_bytes >= m->max_dirty_bytes ? "full" : m->pending ? "saving" : "saved";
}

static int print_attachments(struct sync_view *v)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},
        {"uri", OUT_TEXT},
        {"state", OUT_TEXT},
        {"pending", OUT_NUMBER, .heading = "unsaved"},
        {"pending_bytes", OUT_SIZE, .heading = "unsaved bytes"},
        {"blocked", OUT_NUMBER},
        {"uploaded", OUT_NUMBER},
        {"uploaded_bytes", OUT_SIZE},
        {"sent_bytes", OUT_SIZE, .wide = true},
        {"copied", OUT_NUMBER, .wide = true},
        {"deleted", OUT_NUMBER, .wide = true},
        {"spared", OUT_NUMBER, .wide = true},
    };
    struct out *o = out_table(columns, array_size(columns));
    rec_for_each (writeback_attachment, m, &v->attachments) {
        const uint64_t numbers[] = {m.pending,    m.pending_bytes, m.blocked, m.uploaded, m.uploaded_bytes,
                                    m.sent_bytes, m.copied,        m.deleted, m.kept};
        char path[PATH_MAX + 2];
        snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(m.path));
        out_text(o, path);
        out_text_of(o, m.uri);
        out_text(o, state_of(&m));
        out_colour(o, m.blocked ? OUT_BAD : m.paused ? OUT_WARN : OUT_GOOD);
        for (size_t i = 0; i < array_size(numbers); i++)
            out_number(o, numbers[i]);
    }
    return cli_print(v->cli, o);
}

static int print_objects(struct sync_view *v, struct out *o, int (*add)(void *, const struct sync_object *), void *arg)
{
    int r = sync_view_each(v, add, arg);
    if (r == 0 || out_error(o) != 0)
        return cli_print(v->cli, o);
    cli_abandon(o);
    return cli_fail(v->cli, r, NULL, "list what is unsaved");
}

struct files {
    struct out *out;
    const char *pause; /* the reason shown for a change that only waits because write-back is paused */
};

static int add_file(void *arg, const struct sync_object *x)
{
    const struct files *f = arg;
    const bool held = x->attachment->paused && x->entry.state == WRITEBACK_WAITING && x->entry.reason <= REASON_DELAY;
    struct out *o = f->out;
    out_text(o, x->path);
    out_text(o, x->entry.removed ? "delete" : "write");
    out_text(o, writeback_state_name(x->entry.state));
    out_number(o, x->entry.bytes);
    out_number(o, x->entry.done_bytes);
    out_number(o, x->entry.since_ns);
    out_id(o, x->entry.worker);
    out_text(o, x->awaited);
    out_text(o, held ? f->pause : writeback_reason_text(x->entry.reason));
    return out_error(o);
}

static int print_files(struct sync_view *v)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},
        {"change", OUT_TEXT},
        {"state", OUT_TEXT},
        {"bytes", OUT_SIZE},
        {"done_bytes", OUT_SIZE},
        {"since", OUT_TIME},
        {"worker", OUT_TEXT, .wide = true},
        {"waits_for", OUT_TEXT},
        {"reason", OUT_TEXT},
    };
    struct files f = {cli_flow(v->cli, columns, array_size(columns)),
                      cli_typed(v->cli, "the end of the pause (cv sync resume)")};
    return print_objects(v, f.out, add_file, &f);
}

struct waits {
    struct cli *cli;
    uint64_t count;
};

static int say_wait(void *arg, const struct sync_object *x)
{
    struct waits *w = arg;
    const char *what = x->awaited ?: x->entry.reason > REASON_DELAY ? writeback_reason_text(x->entry.reason) : NULL;
    if (what && w->count++ < WAITS_SHOWN)
        cli_say(w->cli, "%s waits for %s\n", x->path, what);
    return 0;
}

static void say_waits(struct sync_view *v, uint64_t pending)
{
    struct waits w = {v->cli};
    if (pending > WAITS_SEARCHED || sync_view_each(v, say_wait, &w) < 0)
        cli_say(v->cli, "to see which files wait for others: cv sync status --files\n");
    else if (w.count > WAITS_SHOWN)
        cli_say(v->cli, "%" PRIu64 " more wait for others: cv sync status --files\n", w.count - WAITS_SHOWN);
}

int cmd_sync_status(struct cli *cli, int argc, char **argv)
{
    struct sync_view v cleanup(sync_view_fini) = {.reasons = true};
    uint64_t pending = 0;
    bool files = cli_flag(cli, "files"), blocked = false, restored = false, people;
    int status = check_arguments(cli, argc) ?: sync_view_open(&v, cli, argv[0]);
    if (status != CLI_OK)
        return status;
    status = files ? print_files(&v) : print_attachments(&v);
    people = cli->form < OUT_AS_JSON;
    rec_for_each (writeback_attachment, m, &v.attachments) {
        pending += m.pending;
        blocked |= m.blocked > 0;
        restored |= m.paused == WRITEBACK_RESTORED;
    }
    if (people && !files && status == CLI_OK)
        say_waits(&v, pending);
    if (people && !v.attachments.count)
        cli_say(cli, "no attachment writes back\n  try: cv mount --mode fs s3://BUCKET :/PATH\n");
    if (people && restored)
        cli_say(cli, "the namespace was restored, so the bucket may be newer; to write to it again: cv sync resume\n");
    if (people && blocked)
        cli_say(cli, "some objects cannot be written: cv sync errors\n");
    return status == CLI_OK && (blocked || restored) ? CLI_DEGRADED : status;
}

struct errors {
    struct out *out;
    const char *hints[8]; /* the advice for the listed errors, without duplicates */
    unsigned hint_count;
};

static int add_error(void *arg, const struct sync_object *x)
{
    struct errors *e = arg;
    const char *hint = sync_hint(&x->entry);
    unsigned at = 0;
    if (!x->entry.error)
        return 0;
    while (at < e->hint_count && e->hints[at] != hint)
        at++;
    if (at == e->hint_count && at < array_size(e->hints))
        e->hints[e->hint_count++] = hint;
    out_text(e->out, x->path);
    out_text(e->out, cv_error_name(-(int)x->entry.error));
    out_number(e->out, x->entry.attempts);
    out_number(e->out, x->entry.since_ns);
    out_number(e->out, x->entry.due_ns);
    out_text(e->out, x->reason);
    out_text(e->out, hint);
    return out_error(e->out);
}

int cmd_sync_errors(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},
        {"error", OUT_TEXT},
        {"attempts", OUT_NUMBER},
        {"since", OUT_TIME, .wide = true},
        {"next_attempt", OUT_TIME, .wide = true},
        {"reason", OUT_TEXT},
        {"action", OUT_TEXT, .wide = true},
    };
    struct sync_view v cleanup(sync_view_fini) = {};
    int status = check_arguments(cli, argc) ?: sync_view_open(&v, cli, argv[0]);
    if (status != CLI_OK)
        return status;
    struct errors e = {.out = cli_flow(cli, columns, array_size(columns))};
    status = print_objects(&v, e.out, add_error, &e);
    for (unsigned i = 0; i < e.hint_count && cli->form == OUT_TABLE; i++)
        cli_say(cli, "  try: %s\n", e.hints[i]);
    return status == CLI_OK && e.hint_count ? CLI_DEGRADED : status;
}

struct retry {
    struct sync_view *view;
    bool overwrite;
    uint64_t count;
};

static int retry_one(void *arg, const struct sync_object *x)
{
    struct retry *t = arg;
    if (!x->entry.key.n || (!x->entry.error && !x->entry.attempts))
        return 0;
    t->count++;
    return sync_control(t->view, x->attachment->attachment, t->overwrite ? WRITEBACK_RETRY_OVERWRITE : WRITEBACK_RETRY,
                        x->entry.inode);
}

int cmd_sync_retry(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"retried", OUT_NUMBER}};
    struct sync_view v cleanup(sync_view_fini) = {};
    struct retry t = {.view = &v, .overwrite = cli_flag(cli, "overwrite")};
    int status = check_arguments(cli, argc);
    if (t.overwrite && !argc)
        return cli_usage(cli, "--overwrite destroys what another program wrote: name the file or directory");
    if (status != CLI_OK || (status = sync_view_open(&v, cli, argv[0])) != CLI_OK)
        return status;
    int r = sync_view_each(&v, retry_one, &t);
    if (r < 0)
        return cli_fail(cli, r, NULL, "retry the blocked objects");
    struct out *o = out_record(columns, array_size(columns));
    out_number(o, t.count);
    return cli_print(cli, o);
}

int cmd_sync_flush(struct cli *cli, int argc, char **argv)
{
    return check_arguments(cli, argc)
               ?: sync_flush(cli, argv[0], FLUSH_FOR_READERS | (cli_flag(cli, "open") ? FLUSH_OPEN_FILES : 0));
}

static int control_attachments(struct cli *cli, int argc, char **argv, enum writeback_command command)
{
    struct sync_view v cleanup(sync_view_fini) = {};
    int r = 0, status = check_arguments(cli, argc) ?: sync_view_open(&v, cli, argv[0]);
    if (status != CLI_OK)
        return status;
    rec_for_each (writeback_attachment, m, &v.attachments) {
        if (strlen(v.path) > m.path.n)
            return cli_usage(cli, "works on a whole attachment: name :" TEXT_FMT, TEXT_ARG(m.path));
        r = r < 0 ? r : sync_control(&v, m.attachment, command, 0);
    }
    if (r == 0)
        r = sync_view_renew(&v);
    return r < 0 ? cli_fail(cli, r, NULL, "%s write-back", verb_of(cli)) : print_attachments(&v);
}

int cmd_sync_pause(struct cli *cli, int argc, char **argv)
{
    return control_attachments(cli, argc, argv, WRITEBACK_PAUSE);
}

int cmd_sync_resume(struct cli *cli, int argc, char **argv)
{
    return control_attachments(cli, argc, argv, WRITEBACK_RESUME);
}
