/* SPDX-License-Identifier: Apache-2.0 */
/* cv quota set, get and remove manage the limits on the bytes and files below a directory. */
#include <string.h>

#include "cli/quota/quota.h"
#include "cli/units.h"

static int show(const struct quota_command *c, bool wait)
{
    struct msg_quota_get_response a = {};
    int r = wait ? 0 : quota_query(c, c->inode, &a);
    int status = r < 0 ? quota_fail(c, r, "get the quota of") : wait ? quota_wait(c, false, &a) : CLI_OK;
    if (status != CLI_OK)
        return status;
    struct out *o = out_record(quota_columns, QUOTA_COLUMNS);
    quota_row(o, c->path, &a.quota);
    return cli_print(c->cli, o);
}

/* Parses a limit. 0 is refused, because it would mean "no limit" to some users and "no space" to others. */
static bool parse_limit(const char *text, uint64_t *ret)
{
    *ret = 0;
    return strcmp(text, "none") == 0 || (parse_size(text, ret) == 0 && *ret && *ret <= QUOTA_LIMIT_MAX);
}

int cmd_quota_set(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    uint64_t bytes = 0, files = 0;
    const uint32_t flags = (cli_flag(cli, "bytes") ? QUOTA_BYTES : 0) | (cli_flag(cli, "files") ? QUOTA_FILES : 0);
    for_each_flag (f, cli, "bytes")
        if (!parse_limit(f->value, &bytes))
            return cli_expected(cli, f, "a size above 0 such as 10GiB, or none");
    for_each_flag (f, cli, "files")
        if (f->value[strspn(f->value, "0123456789")] ? strcmp(f->value, "none") != 0 : !parse_limit(f->value, &files))
            return cli_expected(cli, f, "a number above 0, or none");
    if (argc != 1)
        return cli_usage(cli, "expected one directory");
    unit_warn_of_size("--bytes ", cli_value(cli, "bytes") ?: "");
    int status = quota_open(&c, argv[0]);
    if (status == CLI_OK)
        status = quota_change(&c, flags, bytes, files);
    return status == CLI_OK ? show(&c, !cli_flag(cli, "detach")) : status;
}

static int open_only_argument(struct quota_command *c, int argc, char **argv)
{
    return argc == 1 ? quota_open(c, argv[0]) : cli_usage(c->cli, "expected one directory");
}

int cmd_quota_get(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    int status = open_only_argument(&c, argc, argv);
    return status == CLI_OK ? show(&c, false) : status;
}

int cmd_quota_remove(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    int status = open_only_argument(&c, argc, argv);
    return status == CLI_OK ? quota_change(&c, QUOTA_REMOVE, 0, 0) : status;
}
