/* SPDX-License-Identifier: Apache-2.0 */
/* cv freeze makes the content of an attached data set immutable, and cv thaw lets it follow its store again
 * (freeze.h). */
#include <unistd.h>

#include "attachment/store_name.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "base/thread.h"
#include "cli/freeze/freeze.h"
#include "cli/jobs/job_order.h"
#include "cli/mount/mount.h"
#include "cli/mount/store_keys.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/frozen_copies.h"
#include "client/rpc/client_thread.h"
#include "wire/meta_flags.h"

struct order {
    struct freeze_set set;
    struct freeze_wish wish;
    bool pins, checks;
    const char *uri;
};

static const struct out_column columns[] = {
    {"path", OUT_TEXT},     {"uri", OUT_TEXT},   {"state", OUT_TEXT},  {"files", OUT_NUMBER},       {"bytes", OUT_SIZE},
    {"versions", OUT_BOOL}, {"as_of", OUT_TIME}, {"digest", OUT_TEXT}, {"changed", OUT_BOOL, true},
};

/* ---- printing ---- */

static void add_set(struct out *o, const struct rec_attachment *m)
{
    char path[PATH_MAX + 1], digest[FREEZE_DIGEST_SIZE];
    const bool frozen = m->freeze.digest.n == FREEZE_DIGEST_BYTES;
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(m->path));
    out_text(o, path);
    out_text_of(o, m->uri);
    out_text(o, freeze_state_name(m->freeze.state));
    out_number_if(o, frozen, m->freeze.files);
    out_number_if(o, frozen, m->freeze.bytes);
    out_number(o, m->freeze.versions != FREEZE_NO_VERSIONS);
    out_number_if(o, m->freeze.state, m->freeze.as_of_ns);
    out_text(o, frozen ? freeze_digest_format(m->freeze.digest.p, digest) : NULL);
}

static int print_set(const struct freeze_set *s, bool changed)
{
    struct out *o = out_record(columns, array_size(columns));
    add_set(o, &s->attachment);
    out_number(o, changed);
    return cli_print(s->cli, o);
}

static int list_sets(struct freeze_set *s)
{
    struct msg_attachment_list_response list;
    const int r = cli_attachment_list(s->cv, &s->list, &list);
    if (r < 0)
        return cli_fail(s->cli, r, NULL, "list what is attached");
    struct out *o = out_table(columns, array_size(columns) - 1);
    rec_for_each (attachment, m, &list.attachments)
        if (m.freeze.state)
            add_set(o, &m);
    return cli_print(s->cli, o);
}

static void warn_of_loss(const struct freeze_set *s, bool pins)
{
    if (*s->reason)
        cli_say(s->cli, "%s\n", s->reason);
    cli_say(
        s->cli,
        "it has no versions: once an object is overwritten or deleted, its file can be read only while it is cached\n");
    if (!pins)
        cli_say(s->cli, "  to keep all of it in the cache: cv freeze --pin :%s\n", SHELL(s->path));
}

/* Runs another command of cv with its output redirected to stderr, because stdout is for the result of this command. */
static int run_aside(struct cli *cli, int (*command)(struct cli *, int, char **), const char *name, char *option,
                     struct text path)
{
    char argument[PATH_MAX + 1];
    char *argv[] = {argument, argument, option, NULL};
    snprintf(argument, sizeof(argument), ":" TEXT_FMT, TEXT_ARG(path));
    fflush(stdout);
    const int saved = dup(STDOUT_FILENO);
    if (saved < 0)
        return cli_fail(cli, -errno, NULL, "run cv %s", name);
    dup2(STDERR_FILENO, STDOUT_FILENO);
    const int status = cli_run(cli, cli_command_named(name), command, option ? 3 : 2, argv);
    fflush(stdout);
    dup2(saved, STDOUT_FILENO);
    close(saved);
    return status;
}

/* ---- freezing ---- */

static int open_set(struct freeze_set *s, const char *argument)
{
    const int status = cli_any_path(s->cli, argument, s->path, sizeof(s->path));
    char *to = s->path;
    /* Normalize the path to the form in which attachments are listed. */
    for (const char *from = s->path; status == CLI_OK && *from; from++)
        if (*from != '/' || from == s->path || (from[1] && to[-1] != '/'))
            *to++ = *from;
    to -= to > s->path + 1 && to[-1] == '/';
    *to = '\0';
    return status ?: cli_connect(s->cli, &s->cv);
}

static int find_set(struct freeze_set *s)
{
    const int r = freeze_set_read(s);
    if (r == -ENOENT)
        return cli_fail(s->cli, r, "cv mount lists the attachments; a part of one: cv freeze URI/PREFIX :/NEW",
                        "no attachment begins at ':%s'", s->path);
    return r < 0 ? cli_fail(s->cli, r, NULL, "list what is attached") : CLI_OK;
}

static int read_params(const struct order *o, struct attachment_params *ret)
{
    char scheme[16], why[512];
    int r = attachment_uri_check(o->uri, scheme, sizeof(scheme), why, sizeof(why));
    r = r ?: attachment_params_of_flags(ret, o->set.cli, scheme, "param param-file", why, sizeof(why));
    if (r >= 0)
        r = store_keys_find(ret, scheme, o->uri, why, sizeof(why));
    return r < 0 ? cli_usage(o->set.cli, "%s", why) : CLI_OK;
}

static void print_interrupted(void *arg)
{
    const struct freeze_set *s = arg;
    cli_say(s->cli, "interrupted: ':%s' may be attached, and is not frozen\n", s->path);
}

static int attach(struct order *o)
{
    struct freeze_set *s = &o->set;
    struct attachment a = {.uri = o->uri, .path = s->path, .mode = ATTACHMENT_CACHE, .is_for_freeze = true};
    char *parent cleanup(freep) = strndup(s->path, max((size_t)(strrchr(s->path, '/') - s->path), (size_t)1));
    int status = read_params(o, &a.params);
    o->wish.detaches = status == CLI_OK && freeze_set_read(s) == -ENOENT;
    const int r = !parent ? -ENOMEM : o->wish.detaches ? curvine_mkdirs(s->cv, parent, 0755) : 0;
    if (r < 0)
        status = cli_fail(s->cli, r, NULL, "make the directory above ':%s'", s->path);
    interrupt_catch(print_interrupted, s); /* after Ctrl-C the freeze fails, and detaches the store */
    interrupt_hold(true);
    if (status == CLI_OK)
        status = attachment_add(s->cli, s->cv, &a);
    interrupt_clear_message();
    attachment_params_fini(&a.params);
    return status;
}

/* Flushes the writable attachments whose stores overlap the data set, so that the freeze sees their unsaved changes. */
static int flush_writers(struct freeze_set *s, const struct rec_attachment *of)
{
    struct store_name frozen, written;
    if (!store_name_of(of->uri, &of->params, &frozen))
        return CLI_OK;
    rec_for_each (attachment, m, &s->attachments) {
        if (!(m.flags & ATTACHMENT_WRITEBACK) || !store_name_of(m.uri, &m.params, &written) ||
            store_compare(&frozen, &written) == STORE_OTHER ||
            !(store_name_is_within(&frozen, &written) || store_name_is_within(&written, &frozen)))
            continue;
        if (run_aside(s->cli, cmd_sync_flush, "sync flush", NULL, m.path) != CLI_OK)
            return cli_fail(s->cli, -CV_DIRTY, "cv sync status --files",
                            "freeze ':%s', which ':" TEXT_FMT "' writes to", s->path, TEXT_ARG(m.path));
    }
    return CLI_OK;
}

static int check_wish(const struct freeze_set *s, const struct freeze_wish *wish)
{
    const struct rec_freeze *f = &s->attachment.freeze;
    char digest[FREEZE_DIGEST_SIZE];
    if (f->digest.n != FREEZE_DIGEST_BYTES)
        return cli_fail(s->cli, -CV_BAD_MESSAGE, NULL, "read the digest of ':%s'", s->path);
    if (wish->digest && strcmp(freeze_digest_format(f->digest.p, digest), wish->digest) != 0)
        return cli_fail(s->cli, -CV_FROZEN, NULL, "':%s' has the digest %s", s->path, digest);
    if (wish->as_of_ns && wish->as_of_ns != f->as_of_ns)
        return cli_fail(s->cli, -CV_FROZEN, NULL, "':%s' is as of another time", s->path);
    return CLI_OK;
}

static int freeze(struct order *o)
{
    struct freeze_set *s = &o->set;
    const struct rec_attachment *m = &s->attachment;
    const bool changes = m->freeze.state != FREEZE_FROZEN;
    if (m->mode != ATTACHMENT_CACHE || m->flags & ATTACHMENT_WRITABLE)
        return cli_fail(s->cli, -EOPNOTSUPP,
                        m->uri.n ? "freeze its bucket at another path: cv freeze URI :/NEW"
                                 : "copy it to a bucket with cv copy, and freeze that",
                        "freeze ':%s', which is writable", s->path);
    int status = changes ? flush_writers(s, m) : CLI_OK;
    if (status != CLI_OK && o->wish.detaches)
        freeze_set_detach(s);
    if (status == CLI_OK && changes)
        status = freeze_steps(s, &o->wish);
    if (status != CLI_OK || (status = check_wish(s, &o->wish) ?: print_set(s, changes)) != CLI_OK)
        return status;
    if (!m->freeze.versions && changes)
        warn_of_loss(s, o->pins);
    return o->pins ? run_aside(s->cli, cmd_pin, "pin", (char[]){"-r"}, m->path) : CLI_OK;
}

/* ---- arguments ---- */

static int read_wish(struct cli *cli, struct freeze_wish *wish)
{
    wish->no_versions = cli_flag(cli, "no-versions");
    wish->digest = cli_value(cli, "digest");
    for_each_flag (f, cli, "as-of") {
        if (job_time_parse(cli, f->value, &wish->as_of_ns) != CLI_OK)
            return CLI_USAGE;
        if (!wish->as_of_ns)
            return cli_expected(cli, f, "a time after 1970");
    }
    for_each_flag (f, cli, "digest")
        if (strlen(f->value) != FREEZE_DIGEST_SIZE - 1 || f->value[strspn(f->value, "0123456789abcdef")])
            return cli_expected(cli, f, "the 64 digits that cv freeze has printed");
    return CLI_OK;
}

static int check_arguments(struct order *o, int n, char **arguments)
{
    struct cli *cli = o->set.cli;
    const bool wishes = o->pins || o->wish.no_versions || o->wish.as_of_ns || o->wish.digest;
    if (n && strstr(arguments[0], "://") && !strchr(":/", arguments[0][0]))
        o->uri = arguments[0];
    if (o->uri && n == 1)
        return cli_usage(cli, "where shall it appear? cv freeze %s :/NAME", SHELL(o->uri));
    if (n > 1 + (o->uri != NULL))
        return cli_usage(cli, "expected URI :/PATH, or :/PATH");
    if (!o->uri && cli_flag(o->set.cli, "param param-file"))
        return cli_usage(cli, "parameters belong to a URI; cv mount update changes those of an attachment");
    if (!n && (wishes || o->checks))
        return cli_usage(cli, "freeze what?");
    if (o->checks && (wishes || o->uri))
        return cli_usage(cli, "--check takes only the path of a frozen data set");
    if (o->wish.as_of_ns && o->wish.no_versions)
        return cli_usage(cli, "--as-of needs versions: leave out --no-versions");
    return CLI_OK;
}

static int carry_out(struct order *o, int n, char **arguments)
{
    struct freeze_set *s = &o->set;
    if (!n)
        return cli_connect(s->cli, &s->cv) ?: list_sets(s);
    const int status = open_set(s, arguments[n - 1]) ?: (o->uri ? attach(o) : CLI_OK) ?: find_set(s);
    if (status != CLI_OK || !o->checks)
        return status ?: freeze(o);
    if (s->attachment.freeze.state != FREEZE_FROZEN)
        return cli_fail(s->cli, -EINVAL, "cv freeze lists what is", "check ':%s', which is not frozen", s->path);
    return freeze_check(s);
}

int cmd_freeze(struct cli *cli, int argc, char **argv)
{
    struct order o = {.set.cli = cli, .pins = cli_flag(cli, "pin"), .checks = cli_flag(cli, "check")};
    int status = read_wish(cli, &o.wish) ?: check_arguments(&o, argc, argv) ?: carry_out(&o, argc, argv);
    freeze_set_fini(&o.set);
    return status;
}

/* ---- thawing ---- */

#define SEARCH_S 5
#define PAUSE_S  10

struct sole_search {
    struct frozen_search search;
    struct thread timer;
    _Atomic bool is_late;
    char example[PATH_MAX];
};

static bool is_any(struct frozen_search *s, uint64_t worker)
{
    return true;
}

static int stop_at_sole(struct frozen_search *s, const struct frozen_copy *files, unsigned count)
{
    struct sole_search *sole = container_of(s, struct sole_search, search);
    for (const struct frozen_copy *f = files; f < files + count; f++)
        if (frozen_copy_is_sole(s, f)) {
            snprintf(sole->example, sizeof(sole->example), "%s", f->path);
            return -CV_FROZEN;
        }
    return sole->is_late ? -CV_DEADLINE : 0;
}

static void *end_search_later(void *arg)
{
    struct sole_search *sole = arg;
    sole->is_late = thread_sleep(&sole->timer, clock_ns() + SEARCH_S * NS_PER_S);
    return NULL;
}

/* Searches for a few seconds for a frozen file whose only copy is in the cache. Returns 0 if there is none. Errors:
 * -CV_FROZEN if there is one, named in sole->example; -CV_DEADLINE; those of the queries. */
static int search_briefly(struct sole_search *sole, struct cluster_map *map)
{
    const _Atomic bool *before = client_thread.give_up;
    int r = thread_start(&sole->timer, "timer", end_search_later, sole);
    client_thread.give_up = &sole->is_late;
    r = r ?: cluster_map_get(sole->search.cv, map) ?: frozen_search_run(&sole->search);
    client_thread.give_up = before;
    if (r < 0 && sole->is_late)
        r = -CV_DEADLINE;
    thread_join(&sole->timer);
    for (unsigned w = 0; r == 0 && w < map->count; w++) /* fail if a worker is down, since the search has skipped it */
        r = map->workers[w].in && !map->workers[w].up ? -CV_UNREACHABLE : 0;
    return r;
}

/* Warns and pauses before a thaw that may lose data, so that the user can press Ctrl-C. Existing scripts run cv thaw on
 * terminals too. So this function reads no input, refuses nothing, and takes a bounded time. */
static void pause_before_loss(struct freeze_set *s)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    struct sole_search sole = {{s->cv, &map, s->path, is_any, stop_at_sole}};
    const int r = search_briefly(&sole, &map);
    if (r == 0)
        return;
    if (r == -CV_FROZEN)
        cli_say(s->cli, "the cache may have the only copy of ':%s'\n", sole.example);
    else
        cli_say(s->cli, "cannot tell whether the cache has the only copies of some files: %s\n",
                r == -CV_DEADLINE      ? "the search takes too long"
                : r == -CV_UNREACHABLE ? "a daemon does not respond"
                                       : cv_error_text(r));
    cli_say(s->cli,
            "a thaw gives up such copies, even pinned ones\n"
            "  to list them: cv freeze --check :%s\n"
            "thawing in %d s; press Ctrl-C to keep the set frozen\n",
            SHELL(s->path), PAUSE_S);
    sleep(PAUSE_S);
}

int cmd_thaw(struct cli *cli, int argc, char **argv)
{
    struct freeze_set s cleanup(freeze_set_fini) = {cli};
    if (argc != 1)
        return cli_usage(cli, "expected the path of one frozen data set");
    const int status = open_set(&s, argv[0]) ?: find_set(&s);
    if (status != CLI_OK)
        return status;
    const bool changes = s.attachment.freeze.state;
    const bool may_lose = frozen_lacks_versions(&s.attachment) && !cli_flag(cli, "yes") && cli->form < OUT_AS_JSON;
    /* Pause only in the foreground of a terminal, where Ctrl-C reaches us. Never pause with --timeout, which the pause
     * could exceed. */
    const bool searches = may_lose && tcgetpgrp(STDERR_FILENO) == getpgrp() && !cli->timeout_ms;
    if (searches)
        pause_before_loss(&s);
    const int r = changes ? freeze_set_step(&s, &(struct rec_freeze){}) : 0;
    if (r < 0)
        return cli_fail(cli, r, NULL, "thaw ':%s'", s.path);
    if (may_lose && !searches)
        cli_say(cli, "it had no versions: files whose objects have changed since the freeze lose their old bytes\n");
    s.attachment.freeze = (struct rec_freeze){};
    if (cli->form >= OUT_AS_JSON)
        return print_set(&s, changes);
    print_text(stdout, changes ? "':%s' follows its store again\n" : "':%s' is not frozen\n", s.path);
    return CLI_OK;
}
