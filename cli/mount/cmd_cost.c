/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost: what the cluster has asked of each attachment's store in a month, as the leader has added it up. */
#include <limits.h>

#include "base/error.h"
#include "cli/ask/connect.h"
#include "client/client_ask.h"
#include "ufs/ufs.h"

static const struct out_column columns[] = {
    {"path", OUT_TEXT},       {"month", OUT_TEXT},    {"requests", OUT_NUMBER}, {"throttled", OUT_NUMBER},
    {"downloaded", OUT_SIZE}, {"uploaded", OUT_SIZE}, {"cost", OUT_JSON},       {"budget", OUT_JSON},
};

static void add_money(struct out *o, bool known, uint64_t amount)
{
    char shown[32];
    snprintf(shown, sizeof(shown), "%.*f", amount < MONEY_UNIT ? 4 : 2, (double)amount / MONEY_UNIT);
    if (known)
        out_json(o, shown, json_real((double)amount / MONEY_UNIT));
    else
        out_text(o, NULL);
}

static void add_attachment(struct out *o, uint32_t month, const struct rec_attachment_cost *m)
{
    const union store_usage u = store_usage_unpack(m->usage);
    char text[PATH_MAX + 2];
    snprintf(text, sizeof(text), ":" TEXT_FMT, TEXT_ARG(m->path));
    out_text(o, text);
    snprintf(text, sizeof(text), "%u-%02u", month / 100, month % 100);
    out_text(o, text);
    out_number(o, store_usage_requests(&u, UFS_VERBS, OUTCOMES));
    out_number(o, store_usage_requests(&u, UFS_VERBS, OUTCOME_THROTTLED));
    out_number(o, u.downloaded);
    out_number(o, u.uploaded);
    add_money(o, m->priced, m->cost);
    out_colour(o, m->budget && m->cost > m->budget ? OUT_BAD : OUT_PLAIN);
    add_money(o, m->budget, m->budget);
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

static int print_one(struct cli *cli, const struct msg_costs_answer *a, struct text path)
{
    while (path.n > 1 && path.p[path.n - 1] == '/')
        path.n--;
    rec_for_each (attachment_cost, m, &a->attachments) {
        if (!text_equal(m.path, path))
            continue;
        struct out *o = out_record(columns, array_size(columns));
        add_attachment(o, a->month, &m);
        out_nest(o, "verbs", verbs_of(&m));
        return cli_print(cli, o);
    }
    return cli_fail(cli, -ENOENT, "cv cost lists the attachments", "find a bucket attached at :" TEXT_FMT,
                    TEXT_ARG(path));
}

static int print_all(struct cli *cli, const struct msg_costs_answer *a)
{
    struct out *o = out_table(columns, array_size(columns));
    bool unpriced = false, has_budget = false;
    rec_for_each (attachment_cost, m, &a->attachments) {
        add_attachment(o, a->month, &m);
        unpriced |= !m.priced;
        has_budget |= !m.priced && m.budget;
    }
    int status = cli_print(cli, o);
    if (unpriced && cli->form < OUT_AS_JSON)
        cli_say(cli, "%s; see: cv help cost\n",
                has_budget ? "a budget without prices never warns" : "a cost needs the parameter prices");
    return status;
}

int cmd_cost(struct cli *cli, int argc, char **argv)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {0};
    struct msg_costs question = {.previous = cli_flag(cli, "last-month") != NULL};
    struct msg_costs_answer answer;
    char path[PATH_MAX] = "";
    if (argc > 1)
        return cli_usage(cli, "expected one path at most");
    int status = argc ? cli_any_path(cli, argv[0], path, sizeof(path)) : CLI_OK;
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = client_ask(cv, MSG_costs, msg_costs_desc(), &question, 0, &body);
    if (r == 0)
        r = msg_costs_answer_decode(body.p, body.n, &answer);
    if (r < 0)
        return cli_fail(cli, r, r == -CV_UNKNOWN_MESSAGE ? "the leader is of an older release" : NULL,
                        "ask for the costs");
    return *path ? print_one(cli, &answer, text_of(path)) : print_all(cli, &answer);
}
