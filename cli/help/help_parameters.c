/* SPDX-License-Identifier: Apache-2.0 */
/* cv help parameters prints the parameters that attachments accept, for one kind of store or for all. */
#include <string.h>

#include "cli/cli.h"
#include "cli/mount/attachment_params.h"

int cli_help_parameters(struct cli *cli, const char *scheme)
{
    static const struct out_column columns[] = {
        {"store", OUT_TEXT},   {"name", OUT_TEXT}, {"default", OUT_TEXT}, {"secret", OUT_BOOL, .wide = true},
        {"meaning", OUT_TEXT},
    };
    char name[32];
    snprintf(name, sizeof(name), "%s", scheme ?: "");
    *strchrnul(name, ':') = 0; /* the argument may be a whole URL */
    const char *store = scheme ? attachment_store_of(name) : NULL;
    if (store && !*store)
        return cli_usage(cli, "unknown scheme '%s': cv help mount lists them", scheme);
    struct out *o = out_table(columns, array_size(columns));
    for (const struct parameter_row *p = parameter_rows; p->name; p++) {
        if (store && strcmp(p->store, store) != 0 && strcmp(p->store, "any") != 0)
            continue;
        out_text(o, p->store);
        out_text(o, p->name);
        out_text(o, *p->value ? p->value : NULL);
        out_number(o, p->secret);
        out_text(o, p->help);
    }
    return cli_print(cli, o);
}
