/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv config set and cv config unset change options in the running cluster. All settings are one record, so a command
 * changes all of its options or none. cv checks them against the option tables and the cluster, stores the record, and
 * waits until every process confirms it. If a daemon refuses a value, cv stores the old record again.
 */
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/rpc/records.h"
#include "cli/rpc/process_list.h"
#include "cli/units.h"
#include "client/rpc/client_query.h"

#define CHANGES_MAX 64
#define WAIT_MS     30000

struct change {
    struct cli *cli;
    struct curvine *cv;
    struct rec_setting items[CHANGES_MAX];
    uint32_t count;
    struct text host;
    bool unset, dry_run, force;
    uint64_t deadline_ns;
    struct process_list before, after;
    uint64_t revision; /* the revision of the record with the change */
};

static void change_fini(struct change *c)
{
    process_list_fini(&c->before);
    process_list_fini(&c->after);
    curvine_close(c->cv);
}

static const struct rec_setting *find_item(const struct change *c, struct text key)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (text_equal(c->items[i].key, key))
            return &c->items[i];
    return NULL;
}

/* Returns the previous value, which is empty if the key was not set. */
static struct text value_before(const struct change *c, struct text key, struct text host)
{
    rec_for_each (setting, s, &c->before.settings)
        if (text_equal(s.key, key) && text_equal(s.host, host))
            return s.value;
    return (struct text){};
}

static int fail(struct cli *cli, int r, const char *what)
{
    if (r == -E2BIG)
        return cli_fail(cli, -CV_TABLE_FULL, "cv config list; curvine.yaml is the place for what differs on every host",
                        "%s", what);
    return cli_fail(cli, r, r == -EPERM ? "as root, or as the user the masters run as" : NULL, "%s", what);
}

/* ---- checks ----------------------------------------------------------------------------------------------------- */

/* Parses KEY=VALUE, KEY VALUE, or for unset KEY. */
static int read_items(struct change *c, char **words)
{
    for (; *words; words++) {
        const char *word = *words, *equals = strchr(word, '=');
        struct rec_setting s = {.key = {word, (uint32_t)strcspn(word, "=")},
                                .host = c->host,
                                .changed_ns = clock_wall_ns(),
                                .uid = geteuid()};
        if (c->unset ? equals != NULL : !equals && !words[1])
            return cli_usage(c->cli, "%s: expected %s", word, c->unset ? "a key without a value" : "KEY=VALUE");
        if (!c->unset)
            s.value = text_of(equals ? equals + 1 : *++words);
        if (find_item(c, s.key))
            return cli_usage(c->cli, TEXT_FMT " is given twice", TEXT_ARG(s.key));
        if (c->count == CHANGES_MAX)
            return cli_usage(c->cli, "takes %d options at most", CHANGES_MAX);
        c->items[c->count++] = s;
    }
    return c->count ? CLI_OK : cli_usage(c->cli, "which option? cv config list --all shows those that can be set");
}

/* Checks the unit of a setting's value, and returns an exit status. A bare number of master.history_ms that is too low
 * would delete the history at once. */
static int check_unit(struct cli *cli, const struct rec_setting *s)
{
    char key[128];
    snprintf(key, sizeof(key), TEXT_FMT "=", TEXT_ARG(s->key));
    if (strstr(key, "_ms=") && unit_resembles_months(s->value.p))
        return cli_usage(cli, "%s%s: " UNIT_NOT_MONTHS, key, s->value.p);
    if (strcmp(key, "master.history_ms=") == 0 && unit_is_missing(s->value.p) &&
        strtoull(s->value.p, NULL, 10) < 3600 * 1000ull)
        return cli_usage(cli, "%s%s: expected a unit, such as 30d, because this time would delete data", key,
                         s->value.p);
    if (strstr(key, "_bytes="))
        unit_warn_of_size(key, s->value.p);
    return CLI_OK;
}

static int check_values(const struct change *c)
{
    const struct config *config;
    char why[OPTION_MESSAGE_MAX];
    if (cli_config(c->cli, &config) < 0)
        return CLI_USAGE;
    for (const struct rec_setting *s = c->items; s < c->items + c->count; s++) {
        struct config *changed cleanup(config_free_p) = NULL;
        int r = config_with(config, s->key, s->value, &changed, why);
        if (r == -ENOENT)
            return cli_usage(c->cli, TEXT_FMT ": %s", TEXT_ARG(s->key), why);
        if (r < 0)
            return cli_usage(c->cli, "%s", why);
        if (check_unit(c->cli, s) != CLI_OK)
            return CLI_USAGE;
    }
    return CLI_OK;
}

/* Checks the option names of cv config unset. An option that is set is always accepted, because it may be one that only
 * another version knows. */
static int check_unset(const struct change *c)
{
    char why[OPTION_MESSAGE_MAX];
    struct option_ref ref;
    for (const struct rec_setting *s = c->items; s < c->items + c->count; s++)
        if (!value_before(c, s->key, c->host).n && config_find_dynamic(c->cli->sections, s->key, &ref, why) < 0)
            return cli_usage(c->cli, TEXT_FMT ": %s", TEXT_ARG(s->key), why);
    return CLI_OK;
}

static int check_host(const struct change *c)
{
    for (uint32_t i = 0; i < c->before.count; i++)
        if (text_equal(c->before.processes[i].host, c->host))
            return CLI_OK;
    cli_say(c->cli,
            "cv config set: nothing of this cluster runs on a host named '" TEXT_FMT "'\n"
            "  try: cv upgrade status lists the hosts; --force sets it for a host that comes later\n",
            TEXT_ARG(c->host));
    return CLI_FAILED;
}

/* Refuses a cache size below a worker's unsaved data, because that worker would take no more writes. */
static int check_cache_size(const struct change *c)
{
    const struct rec_setting *s = find_item(c, TEXT("worker.cache_bytes"));
    struct buf body cleanup(buf_fini) = {};
    struct msg_workers_response map;
    uint64_t bytes;
    char size[16];
    if (!s || parse_size(s->value.p, &bytes) < 0 || !bytes)
        return CLI_OK;
    int r = client_query(c->cv, MSG_workers, msg_workers_desc(), &(struct msg_workers){}, 0, &body);
    if (r < 0 || (r = msg_workers_response_decode(body.p, body.n, &map)) < 0)
        return fail(c->cli, r, "ask for the workers");
    rec_for_each (worker, w, &map.workers) {
        bool concerned = c->host.n ? text_equal(w.host, c->host) : !value_before(c, s->key, w.host).n;
        if (concerned && w.dirty >= bytes)
            return cli_fail(c->cli, -CV_DIRTY,
                            "a larger size; with --force the data stays, and that worker takes no more writes",
                            "worker " TEXT_FMT " holds %s that it cannot evict", TEXT_ARG(w.address),
                            format_size(w.dirty, size, sizeof(size)));
    }
    return CLI_OK;
}

static int check_cluster(const struct change *c)
{
    if (c->unset)
        return check_unset(c);
    if (c->force)
        return CLI_OK;
    return c->host.n && check_host(c) != CLI_OK ? CLI_FAILED : check_cache_size(c);
}

/* ---- storing ---------------------------------------------------------------------------------------------------- */

static bool differs(const struct change *c)
{
    for (const struct rec_setting *s = c->items; s < c->items + c->count; s++)
        if (!text_equal(s->value, value_before(c, s->key, c->host)))
            return true;
    return false;
}

/* Replaces the record, if its revision is still c->revision. */
static int put(struct change *c, struct wire_list settings, const char *verb)
{
    struct buf value cleanup(buf_fini) = {}, note cleanup(buf_fini) = {};
    int r = buf_printf(&note, "%s", verb);
    for (const struct rec_setting *s = c->items; r == 0 && s < c->items + c->count; s++)
        r = buf_printf(&note, " " TEXT_FMT "%s%s", TEXT_ARG(s->key), c->unset ? "" : "=", c->unset ? "" : s->value.p);
    if (r == 0 && c->host.n)
        r = buf_printf(&note, " on " TEXT_FMT, TEXT_ARG(c->host));
    if (r == 0)
        r = rec_settings_encode(&(struct rec_settings){settings}, &value);
    const struct msg_record_put m = {
        .kind = RECORD_SETTINGS,
        .key = TEXT(SETTINGS_KEY),
        .value = {(const char *)value.p, (uint32_t)value.n},
        .if_revision = c->revision,
        .note = {(const char *)note.p, (uint32_t)note.n},
    };
    return r < 0 ? r : cli_record_put(c->cv, m, &c->revision);
}

static int store_once(struct change *c)
{
    struct buf list cleanup(buf_fini) = {};
    uint32_t count = 0;
    int r = 0;
    c->revision = c->before.revision;
    if (!differs(c))
        return 0;
    rec_for_each (setting, s, &c->before.settings)
        if (r == 0 && !(find_item(c, s.key) && text_equal(s.host, c->host))) {
            r = rec_setting_append(&list, &s);
            count++;
        }
    for (uint32_t i = 0; r == 0 && !c->unset && i < c->count; i++, count++)
        r = rec_setting_append(&list, &c->items[i]);
    return r < 0 ? r : put(c, wire_list_of(&list, count), c->unset ? "unset" : "set");
}

/* Stores the change. Retries after a concurrent change by another administrator, so that both changes stay. */
static int store(struct change *c)
{
    int r;
    while ((r = store_once(c)) == -CV_CONFLICT && clock_ns() < c->deadline_ns &&
           (r = process_list_fetch(&c->before, c->cv)) == 0)
        ;
    return r;
}

/* ---- the effect in each process --------------------------------------------------------------------------------- */

static bool is_in_section(struct text key, const char *section)
{
    return key.n > strlen(section) && memcmp(key.p, section, strlen(section)) == 0;
}

static bool affects_process(const struct change *c, const struct rec_process *p)
{
    if (p->state == PROCESS_OUT || (c->host.n && !text_equal(c->host, p->host)))
        return false;
    for (const struct rec_setting *s = c->items; s < c->items + c->count; s++)
        if (is_in_section(s->key, "log") ||
            (p->role == RPC_FUSE ? is_in_section(s->key, "fuse") || is_in_section(s->key, "client")
                                 : is_in_section(s->key, process_role_name(p->role))))
            return true;
    return false;
}

static bool awaited(const struct rec_process *p, void *arg)
{
    const struct change *c = arg;
    return affects_process(c, p) && p->revision != c->after.revision;
}

/* The effect of a change on one process, from best to worst. */
enum verdict { IN_EFFECT, OVERRIDDEN, NOT_REACHED, REFUSED, VERDICTS };

static enum verdict verdict_of(const struct change *c, const struct rec_process *p, struct text *why)
{
    enum verdict verdict = IN_EFFECT;
    if (p->revision != c->after.revision) {
        *why = p->state == PROCESS_NO_CHECK_IN ? TEXT("it does not check in, and may be dead")
                                               : TEXT("it gets the change when it is back");
        return NOT_REACHED;
    }
    for (uint32_t i = 0; !c->host.n && i < c->count; i++)
        if (value_before(c, c->items[i].key, p->host).n) {
            *why = TEXT("its host has a setting of its own");
            verdict = OVERRIDDEN;
        }
    rec_for_each (unapplied, u, &p->unapplied)
        if (find_item(c, u.key) && verdict != REFUSED) {
            *why = u.why;
            /* A mount's refusal does not undo the change, since any user may run a mount. */
            verdict = u.refused && p->role != RPC_FUSE ? REFUSED : OVERRIDDEN;
        }
    return verdict;
}

/* Builds the table of the processes in which the change is not in effect. `counts` gets the number of affected
 * processes for each verdict, including IN_EFFECT. */
static struct out *exceptions_table(const struct change *c, uint32_t counts[VERDICTS])
{
    static const char *const words[VERDICTS] = {"in effect", "overridden", "not reached", "refused"};
    static const struct out_column columns[] = {
        {"role", OUT_TEXT}, {"host", OUT_TEXT}, {"name", OUT_TEXT}, {"state", OUT_TEXT}, {"why", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    for (uint32_t i = 0; i < c->after.count; i++) {
        const struct rec_process *p = &c->after.processes[i];
        struct text why = {};
        if (!affects_process(c, p))
            continue;
        enum verdict verdict = verdict_of(c, p, &why);
        counts[verdict]++;
        if (verdict == IN_EFFECT)
            continue;
        out_text(o, process_role_name(p->role));
        out_text_of(o, p->host);
        out_text_of(o, p->name);
        out_text(o, words[verdict]);
        out_colour(o, verdict == REFUSED ? OUT_BAD : OUT_WARN);
        out_text_of(o, why);
    }
    return o;
}

static struct out *changes(const struct change *c)
{
    static const struct out_column columns[] = {
        {"key", OUT_TEXT}, {"host", OUT_TEXT}, {"before", OUT_TEXT}, {"value", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    for (const struct rec_setting *s = c->items; s < c->items + c->count; s++) {
        out_text_of(o, s->key);
        out_text_of(o, c->host);
        out_text_of(o, value_before(c, s->key, c->host));
        out_text_of(o, s->value);
    }
    return o;
}

static int conclude(struct change *c)
{
    static const struct out_column columns[] = {{"status", OUT_TEXT}, {"changed", OUT_BOOL}};
    uint32_t counts[VERDICTS] = {};
    struct out *others cleanup(out_free_p) = exceptions_table(c, counts);
    uint32_t all = counts[IN_EFFECT] + counts[OVERRIDDEN] + counts[NOT_REACHED] + counts[REFUSED];
    bool take_back = counts[REFUSED] && differs(c) && !c->unset && !c->force;
    int r = take_back ? put(c, c->before.settings, "take back") : 0;
    if (r < 0)
        cli_fail(c->cli, r, "cv config list, then cv config unset KEY", "take back what a daemon has refused");
    bool changed = differs(c) && !c->dry_run && (!take_back || r < 0);
    char reach[64];
    snprintf(reach, sizeof(reach), "in effect in %u of %u processes", counts[IN_EFFECT], all);
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, c->dry_run ? "valid; nothing was changed" : take_back && !changed ? "refused, and taken back" : reach);
    out_colour(o, take_back ? OUT_BAD : counts[IN_EFFECT] < all ? OUT_WARN : OUT_GOOD);
    out_number(o, changed);
    out_nest(o, "settings", changes(c));
    if (counts[IN_EFFECT] < all || c->cli->form >= OUT_AS_JSON)
        out_nest(o, "exceptions", take(others));
    if (cli_print(c->cli, o) != CLI_OK || take_back)
        return CLI_FAILED;
    return counts[NOT_REACHED] || counts[REFUSED] ? CLI_DEGRADED : CLI_OK;
}

/* ---- commands --------------------------------------------------------------------------------------------------- */

static int carry_out(struct change *c)
{
    int r = c->host.n ? process_list_wait(&c->before, c->cv, c->deadline_ns, NULL, NULL)
                      : process_list_fetch(&c->before, c->cv);
    int status = r < 0 ? fail(c->cli, r, "read the settings") : check_cluster(c);
    if (status != CLI_OK)
        return status;
    if (c->dry_run)
        return conclude(c);
    r = store(c);
    if (r < 0)
        return fail(c->cli, r, "store the settings");
    r = process_list_wait(&c->after, c->cv, c->deadline_ns, awaited, c);
    return r < 0 ? fail(c->cli, r, "the settings are stored; ask who has them") : conclude(c);
}

static int set_or_unset(struct cli *cli, char **argv, bool unset)
{
    struct change c cleanup(change_fini) = {
        .cli = cli, .unset = unset, .force = cli_flag(cli, "force"), .dry_run = cli_flag(cli, "dry-run")};
    for_each_flag (f, cli, "host")
        c.host = text_of(f->value);
    if (c.host.p && !c.host.n)
        return cli_usage(cli, "--host needs a name");
    c.deadline_ns = clock_ns() + cli_timeout_ms(cli, WAIT_MS) * NS_PER_MS;
    int status = read_items(&c, argv);
    if (status == CLI_OK && !unset)
        status = check_values(&c);
    if (status == CLI_OK)
        status = cli_connect(cli, &c.cv);
    return status == CLI_OK ? carry_out(&c) : status;
}

int cmd_config_set(struct cli *cli, int argc, char **argv)
{
    return set_or_unset(cli, argv, false);
}

int cmd_config_unset(struct cli *cli, int argc, char **argv)
{
    return set_or_unset(cli, argv, true);
}
