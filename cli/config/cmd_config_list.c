/* SPDX-License-Identifier: Apache-2.0 */
/* cv config list shows the options that cv config set has changed, and those that it can change. */
#include "base/error.h"
#include "cli/rpc/process_list.h"

/* Adds a cell that names the first process in which the setting is not in effect, and why. */
static void add_exception(struct out *o, const struct process_list *r, const struct rec_setting *s)
{
    char text[2 * OPTION_MESSAGE_MAX] = "";
    for (const struct rec_process *p = r->processes; !text[0] && p < r->processes + r->count; p++)
        rec_for_each (unapplied, u, &p->unapplied)
            if (text_equal(u.key, s->key) && (!s->host.n || text_equal(s->host, p->host)))
                snprintf(text, sizeof(text), "%s on " TEXT_FMT ": " TEXT_FMT, process_role_name(p->role),
                         TEXT_ARG(p->host), TEXT_ARG(u.why));
    out_text_of(o, text_of(text));
    out_colour(o, text[0] ? OUT_WARN : OUT_PLAIN);
}

static void add_if_unset(struct out *o, const struct process_list *r, struct option_ref ref, size_t columns)
{
    char key[128];
    snprintf(key, sizeof(key), "%s.%s", ref.section->name, ref.option->name);
    rec_for_each (setting, s, &r->settings)
        if (text_equal(s.key, text_of(key)))
            return;
    for (size_t i = 0; i < columns; i++)
        out_text(o, i ? NULL : key);
}

int cmd_config_list(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"key", OUT_TEXT},   {"value", OUT_TEXT}, {"host", OUT_TEXT},
                                                {"since", OUT_TIME}, {"user", OUT_JSON},  {"except", OUT_TEXT}};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct process_list process_list cleanup(process_list_fini) = {};
    const bool all = cli_flag(cli, "all");
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = process_list_fetch(&process_list, cv);
    if (r < 0)
        return cli_fail(cli, r, NULL, "read the settings");
    struct out *o = out_table(columns, array_size(columns));
    rec_for_each (setting, s, &process_list.settings) {
        out_text_of(o, s.key);
        out_text_of(o, s.value);
        out_text_of(o, s.host);
        out_number(o, s.changed_ns);
        out_user(o, s.uid);
        add_exception(o, &process_list, &s);
    }
    for (const struct option_section *const *s = cli->sections; all && *s; s++)
        for (uint32_t i = 0; i < (*s)->n; i++)
            if ((*s)->options[i].dynamic)
                add_if_unset(o, &process_list, (struct option_ref){*s, &(*s)->options[i]}, array_size(columns));
    return cli_print(cli, o);
}
