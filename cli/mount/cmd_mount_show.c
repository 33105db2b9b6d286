/* SPDX-License-Identifier: Apache-2.0 */
/* cv mount show prints the parameters of one attachment, each with its origin. */
#include <stdio.h>

#include "attachment/tier.h"
#include "cli/mount/mount.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/paths.h"

static const char *store_of(struct text uri)
{
    char scheme[16];
    snprintf(scheme, sizeof(scheme), TEXT_FMT, TEXT_ARG(uri));
    *strchrnul(scheme, ':') = '\0';
    return attachment_store_of(scheme);
}

static bool is_stored(const struct rec_attachment *m, const char *name)
{
    rec_for_each (attachment_param, p, &m->params)
        if (text_equal(p.name, text_of(name)))
            return true;
    return false;
}

static void add_parameter(struct out *o, const struct rec_attachment *m, const struct parameter_row *row, bool all)
{
    const bool is_set = is_stored(m, row->name);
    if (!is_set && !*row->value && !all)
        return;
    out_text(o, row->name);
    if (is_set)
        out_text_of(o, row->secret ? TEXT("(hidden)") : attachment_stored_value(m, row->name));
    else
        out_text(o, *row->value ? row->value : NULL);
    out_text(o, is_set ? "attachment" : "default");
    out_colour(o, is_set ? OUT_PLAIN : OUT_DIM);
    out_text(o, row->help);
}

static int print_parameters(struct cli *cli, const struct rec_attachment *m)
{
    static const struct out_column columns[] = {
        {"name", OUT_TEXT}, {"value", OUT_TEXT}, {"origin", OUT_TEXT}, {"meaning", OUT_TEXT, .wide = true}};
    const char *store = store_of(m->uri);
    struct out *o = out_table(columns, array_size(columns));
    for (const struct parameter_row *row = parameter_rows; row->name; row++) {
        const bool applies = m->uri.n ? strcmp(row->store, store) == 0 || strcmp(row->store, "any") == 0
                                      : strcmp(row->store, "any") == 0 &&
                                            (is_stored(m, row->name) || attachment_is_cache_param(text_of(row->name)));
        if (applies)
            add_parameter(o, m, row, cli_flag(cli, "all"));
    }
    return cli_print(cli, o);
}

int cmd_mount_show(struct cli *cli, int argc, char **argv)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    char path[4096];
    if (argc != 1)
        return cli_usage(cli, "takes one attached path, as cv mount lists it: cv mount show :/data");
    const int status = cli_any_path(cli, argv[0], path, sizeof(path)) ?: cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    const int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    rec_for_each (attachment, m, &list.attachments)
        if (path_is_within(text_of(path), m.path))
            return print_parameters(cli, &m);
    cli_say(cli, "cv mount show: nothing is attached at ':%s'\n  try: cv mount, which lists what is\n", path);
    return CLI_FAILED;
}
