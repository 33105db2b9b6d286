/* SPDX-License-Identifier: Apache-2.0 */
/* Collects a store's parameters from the command line: --param, --param-file, and flags such as --tier that stand for a
 * parameter. */
#include <errno.h>

#include "cli/cli.h"
#include "cli/mount/attachment_params.h"

static int add_setting(struct attachment_params *p, const struct cli *cli, const char *scheme, const struct flag *f,
                       char *why, size_t size)
{
    struct buf named cleanup(buf_fini) = {};
    /* Of a repeated flag such as --tier, take the last value. Of repeated --param, the first one wins. */
    if (f->row->parameter && buf_printf(&named, "%s=%s", f->row->parameter, cli_value(cli, f->row->name)) < 0) {
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    const char *setting = named.n ? (const char *)named.p : f->value;
    const char *from = flag_is(f, "from-param to-param") ? "the parameter of one end" : "--param";
    return scheme ? attachment_params_add(p, scheme, setting, from, why, size)
                  : attachment_params_add_scratch(p, setting, why, size);
}

int attachment_params_of_flags(struct attachment_params *p, const struct cli *cli, const char *scheme,
                               const char *names, char *why, size_t size)
{
    const char *file = NULL;
    int r = 0;
    for_each_flag (f, cli, names)
        if (flag_is(f, "param-file from-param-file to-param-file"))
            file = f->value;
        else if (r == 0)
            r = add_setting(p, cli, scheme, f, why, size);
    return r == 0 && file ? attachment_params_read(p, scheme, file, why, size) : r;
}
