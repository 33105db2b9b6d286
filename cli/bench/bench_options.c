/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the flags that the commands of cv bench share (bench.h). */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>

#include "cli/bench/bench.h"

static int take_groups(struct bench *b, const char *list, const char *const *groups)
{
    b->o.groups = 0;
    for (const char *p = list;; p++) {
        struct text word = {p, (uint32_t)strcspn(p, ",")};
        uint32_t i = 0;
        while (groups[i] && !text_equal(word, text_of(groups[i])))
            i++;
        if (!groups[i])
            return cli_usage(b->cli, "--only %s: expected some of %s,%s,%s,%s", list, groups[0], groups[1], groups[2],
                             groups[3]);
        b->o.groups |= 1u << i;
        p += word.n;
        if (!*p)
            return CLI_OK;
    }
}

/* Checks --save before the run, which may take long. */
static int check_save(struct cli *cli, const char *file)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof(copy), "%s", file);
    if (access(file, W_OK) == 0 || (errno == ENOENT && *file && access(dirname(copy), W_OK) == 0))
        return CLI_OK;
    return cli_fail(cli, -errno, NULL, "--save %s", file);
}

int bench_init(struct bench *b, struct cli *cli, const char *const *groups)
{
    *b = (struct bench){.cli = cli};
    b->o = (struct bench_options){.threads = cli_number(cli, "threads", 4),
                                  .files = cli_number(cli, "files", 2000),
                                  .runs = cli_number(cli, "runs", 1),
                                  .big_bytes = cli_number(cli, "size", 512 << 20),
                                  .small_bytes = cli_number(cli, "small", 64 << 10),
                                  .block_bytes = cli_number(cli, "block", 1 << 20),
                                  .direct = cli_flag(cli, "direct"),
                                  .save = cli_value(cli, "save"),
                                  .groups = UINT32_MAX};
    snprintf(b->scratch, sizeof(b->scratch), "cv-bench-%016" PRIx64, random_u64());
    for_each_flag (f, cli, "only")
        if (take_groups(b, f->value, groups) != CLI_OK)
            return CLI_USAGE;
    return b->o.save ? check_save(cli, b->o.save) : CLI_OK;
}
