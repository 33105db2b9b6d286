/* SPDX-License-Identifier: Apache-2.0 */
/* cv quota set, get and remove. */
#include <string.h>

#include "cli/quota/quota.h"

static int show(const struct quota_command *c, bool wait)
{
    struct msg_quota_get_answer a = {0};
    int r = wait ? 0 : quota_ask(c, c->inode, &a);
    int status = r < 0 ? quota_fail(c, r, "get the quota of") : wait ? quota_wait(c, false, &a) : CLI_OK;
    if (status != CLI_OK)
        return status;
    struct out *o = out_record(quota_columns, QUOTA_COLUMNS);
    quota_row(o, c->path, &a.quota);
    return cli_print(c->cli, o);
}

/* 0 would mean "none" to some and "nothing" to others. */
static bool parse_limit(const char *text, uint64_t *ret)
{
    *ret = 0;
    return strcmp(text, "none") == 0 || (parse_size(text, ret) == 0 && *ret && *ret <= QUOTA_LIMIT_MAX);
}

int cmd_quota_set(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"bytes", required_argument, NULL, 'B'},
                                            {"files", required_argument, NULL, 'F'},
                                            {"detach", no_argument, NULL, 'D'},
                                            {0}};
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    uint64_t bytes = 0, files = 0;
    uint32_t flags = 0;
    bool wait = true;
    for (int option; (option = cli_option(cli, argc, argv, "", options)) != -1;)
        switch (option) {
        case 'B':
            if (!parse_limit(optarg, &bytes))
                return cli_usage(cli, "--bytes %s: expected a size above 0 such as 10GiB, or none", optarg);
            flags |= QUOTA_BYTES;
            break;
        case 'F':
            if (optarg[strspn(optarg, "0123456789")] ? strcmp(optarg, "none") != 0 : !parse_limit(optarg, &files))
                return cli_usage(cli, "--files %s: expected a number above 0, or none", optarg);
            flags |= QUOTA_FILES;
            break;
        case 'D': wait = false; break;
        default: return cli_option_status();
        }
    if (argc - optind != 1)
        return cli_usage(cli, "expected one directory");
    int status = quota_open(&c, argv[optind]);
    if (status == CLI_OK)
        status = quota_change(&c, flags, bytes, files);
    return status == CLI_OK ? show(&c, wait) : status;
}

static int open_only_argument(struct quota_command *c, int argc, char **argv)
{
    return argc - optind == 1 ? quota_open(c, argv[optind]) : cli_usage(c->cli, "expected one directory");
}

int cmd_quota_get(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    if (cli_option(cli, argc, argv, "", NULL) != -1)
        return cli_option_status();
    int status = open_only_argument(&c, argc, argv);
    return status == CLI_OK ? show(&c, false) : status;
}

int cmd_quota_remove(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    if (cli_option(cli, argc, argv, "", NULL) != -1)
        return cli_option_status();
    int status = open_only_argument(&c, argc, argv);
    return status == CLI_OK ? quota_change(&c, QUOTA_REMOVE, 0, 0) : status;
}
