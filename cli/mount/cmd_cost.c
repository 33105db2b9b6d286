/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost shows the requests that the cluster has sent to each attachment's store in a month, and what the cache has
 * saved. */
#include <limits.h>

#include "base/error.h"
#include "cli/mount/cost_sizes.h"
#include "cli/rpc/connect.h"
#include "ufs/ufs.h"

#define SAVINGS_COLUMNS                                                                                                \
    {"served", OUT_SIZE}, {"direct", OUT_JSON}, {"direct_low", OUT_JSON, .wide = true},                                \
        {"direct_high", OUT_JSON, .wide = true},                                                                       \
    {                                                                                                                  \
        "saved", OUT_JSON                                                                                              \
    }

static const struct out_column columns[] = {
    {"path", OUT_TEXT},        {"month", OUT_TEXT},      {"requests", OUT_NUMBER},
    {"throttled", OUT_NUMBER}, {"downloaded", OUT_SIZE}, {"uploaded", OUT_SIZE},
    {"cost", OUT_JSON},        {"budget", OUT_JSON},     SAVINGS_COLUMNS,
};

static void add_money(struct out *o, bool known, int64_t amount)
{
    const double money = (double)amount / MONEY_UNIT;
    char shown[48];
    snprintf(shown, sizeof(shown), "%.*f%s", llabs(amount) < MONEY_UNIT ? 4 : 2, money, amount < 0 ? " (a loss)" : "");
    if (known)
        out_json(o, shown, json_real(money));
    else
        out_text(o, NULL);
}

static void add_savings(struct out *o, const struct rec_attachment_cost *m, const struct rec_savings *s)
{
    const bool counted = !m->partial || s->read_bytes, priced = m->priced;
    out_number_if(o, counted, s->read_bytes);
    add_money(o, counted && priced, (int64_t)s->direct);
    add_money(o, counted && priced, (int64_t)s->direct_low);
    add_money(o, counted && priced, (int64_t)s->direct_high);
    add_money(o, counted && priced && !m->partial, (int64_t)s->direct - (int64_t)s->spent);
    out_colour(o, s->direct < s->spent && !m->partial ? OUT_BAD : OUT_PLAIN);
}

static void add_path(struct out *o, struct text path)
{
    char text[PATH_MAX + 2];
    snprintf(text, sizeof(text), ":" TEXT_FMT, TEXT_ARG(path));
    out_text(o, text);
}

static void add_attachment(struct out *o, const struct msg_costs_response *a, const struct rec_attachment_cost *m)
{
    const union store_usage u = store_usage_unpack(m->usage);
    char text[32];
    add_path(o, m->path);
    snprintf(text, sizeof(text), "%u-%02u", a->month / 100, a->month % 100);
    out_text(o, text);
    out_number(o, store_usage_requests(&u, UFS_VERBS, OUTCOMES));
    out_number(o, store_usage_requests(&u, UFS_VERBS, OUTCOME_THROTTLED));
    out_number(o, u.downloaded);
    out_number(o, u.uploaded);
    add_money(o, m->priced, (int64_t)m->cost);
    out_colour(o, m->budget && m->cost > m->budget ? OUT_BAD : OUT_PLAIN);
    add_money(o, m->budget, (int64_t)m->budget);
    add_savings(o, m, &m->savings);
}

static struct out *verbs_of(const struct rec_attachment_cost *m)
{
    static const struct out_column outcomes[1 + OUTCOMES] = {
        {"verb", OUT_TEXT},      {"ok", OUT_NUMBER},        {"missing", OUT_NUMBER}, {"conflict", OUT_NUMBER},
        {"refused", OUT_NUMBER}, {"throttled", OUT_NUMBER}, {"failed", OUT_NUMBER},  {"no_answer", OUT_NUMBER},
    };
    const union store_usage u = store_usage_unpack(m->usage);
    struct out *o = out_table(outcomes, array_size(outcomes));
    for (enum ufs_verb v = 0; v < UFS_VERBS; v++) {
        out_text(o, ufs_verb_name(v));
        for (int i = 0; i < OUTCOMES; i++)
            out_number(o, u.requests[v][i]);
    }
    return o;
}

static int print_one(struct cli *cli, const struct msg_costs_response *a, struct text path)
{
    while (path.n > 1 && path.p[path.n - 1] == '/')
        path.n--;
    rec_for_each (attachment_cost, m, &a->attachments) {
        if (!text_equal(m.path, path))
            continue;
        struct out *o = out_record(columns, array_size(columns));
        add_attachment(o, a, &m);
        out_nest(o, "verbs", verbs_of(&m));
        return cli_print(cli, o);
    }
    return cli_fail(cli, -ENOENT, "cv cost lists the attachments", "find a bucket attached at :" TEXT_FMT,
                    TEXT_ARG(path));
}

static int print_all(struct cli *cli, const struct msg_costs_response *a)
{
    struct out *o = out_table(columns, array_size(columns));
    bool unpriced = false, has_budget = false;
    rec_for_each (attachment_cost, m, &a->attachments) {
        add_attachment(o, a, &m);
        unpriced |= !m.priced;
        has_budget |= !m.priced && m.budget;
    }
    int status = cli_print(cli, o);
    if (unpriced && cli->form < OUT_AS_JSON)
        cli_say(cli, "%s; see: cv help cost\n",
                has_budget ? "a budget without prices never warns" : "a cost needs the parameter prices");
    return status;
}

static int print_teams(struct cli *cli, struct curvine *cv, const struct msg_costs_response *a)
{
    static const struct out_column of_teams[] = {
        {"team", OUT_TEXT}, {"path", OUT_TEXT}, {"fetched", OUT_SIZE}, {"spent", OUT_JSON}, SAVINGS_COLUMNS};
    struct out *o cleanup(out_free_p) = out_table(of_teams, array_size(of_teams));
    char team[PATH_MAX];
    rec_for_each (attachment_cost, m, &a->attachments)
        rec_for_each (savings, s, &m.teams) {
            int r = cli_path_of(cv, s.subtree, team, sizeof(team));
            if (r < 0 && r != -ENOENT)
                return cli_fail(cli, r, NULL, "find the directory of a team");
            out_text(o, r < 0 ? NULL : team);
            add_path(o, m.path);
            out_number(o, s.fetched_bytes);
            add_money(o, m.priced && !m.partial, (int64_t)s.spent);
            add_savings(o, &m, &s);
        }
    return cli_print(cli, take(o));
}

static bool has_estimate(const struct msg_costs_response *a)
{
    rec_for_each (attachment_cost, m, &a->attachments)
        if (m.priced)
            return true;
    return false;
}

static bool has_partial(const struct msg_costs_response *a)
{
    rec_for_each (attachment_cost, m, &a->attachments)
        if (m.partial)
            return true;
    return false;
}

int cmd_cost(struct cli *cli, int argc, char **argv)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    const struct msg_costs question = {cli_flag(cli, "last-month") != NULL, cli_flag(cli, "teams") != NULL, cli_head()};
    const bool sizes = cli_flag(cli, "sizes");
    struct msg_costs_response response;
    char path[PATH_MAX] = "";
    if (argc > 1)
        return cli_usage(cli, "expected one path at most");
    if (argc + question.teams + sizes > 1 || (sizes && question.previous))
        return cli_usage(cli, sizes ? "--sizes takes no path and no other flag" : "--teams takes no path");
    int status = argc ? cli_any_path(cli, argv[0], path, sizeof(path)) : CLI_OK;
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK || sizes)
        return status != CLI_OK ? status : cost_sizes_show(cli, cv);
    int r = cli_query(cv, MSG_costs, &question, &body, &response);
    if (r < 0)
        return cli_fail(cli, r, NULL, "ask for the costs");
    status = question.teams ? print_teams(cli, cv, &response)
             : *path        ? print_one(cli, &response, text_of(path))
                            : print_all(cli, &response);
    if (status == CLI_OK && cli->form < OUT_AS_JSON && has_estimate(&response))
        cli_say(cli, "DIRECT and SAVED are an estimate: a GET for each open and jump, a LIST for 1,000 opens; "
                     "-o wide gives a range\n");
    if (status == CLI_OK && cli->form < OUT_AS_JSON && has_partial(&response))
        cli_say(cli, "SERVED and DIRECT count only since the upgrade, so SAVED begins with the month after it\n");
    return status;
}
