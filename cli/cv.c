/* SPDX-License-Identifier: Apache-2.0 */
/* The main function of cv: reads the global flags, finds the command in the table, and runs it. */
#include <errno.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "cli/cli.h"

/* The commands' functions, in the order of cli_commands. */
static int (*const functions[])(struct cli *cli, int argc, char **argv) = {
#define CMD(group, id, name, args, summary, rows, examples) cmd_##id,
#include "cli/commands.def"
#undef CMD
};

static bool terminal_has_colour(void)
{
    const char *term = getenv("TERM"), *no_color = getenv("NO_COLOR");
    return isatty(STDOUT_FILENO) && !(no_color && *no_color) && term && strcmp(term, "dumb") != 0;
}

static int run(struct cli *cli, int count, char **words)
{
    int status, n;
    if (!cli_read_flags(cli, &count, &words, &status))
        return status;
    if (!words[0]) {
        cli_help_overview(stdout);
        return CLI_OK;
    }
    cli->command = cli_find_meant(words, &n);
    if (!cli->command && cli_is_family(words[0])) {
        bool wants_help = words[1] && (strcmp(words[1], "--help") == 0 || strcmp(words[1], "-h") == 0);
        if (wants_help || !words[1]) {
            cli_help_family(words[0], wants_help ? stdout : stderr);
            return wants_help ? CLI_OK : CLI_USAGE;
        }
    }
    if (!cli->command)
        return cli_unknown(cli, words);
    return cli_run(cli, cli->command, functions[cli->command - cli_commands], count - n + 1, words + n - 1);
}

int cli_main(int argc, char **argv, const struct option_section *const *sections)
{
    setlocale(LC_CTYPE, "");
    signal(SIGPIPE, SIG_IGN); /* a closed pipe must give a write error, not kill cv */
    failure_init();
    log_set_name("cv");
    log_set_level(LOG_LEVEL_WARN);
    struct cli cli = {.sections = sections, .colour = terminal_has_colour()};
    int status = cli_translate(&cli, &argc, &argv);
    char **words cleanup(freep) = status == CLI_OK ? argv : NULL;
    cli.sets = calloc((size_t)argc + 1, sizeof(*cli.sets));
    if (words)
        status = cli.sets ? run(&cli, argc, words) : CLI_FAILED;
    errno = 0;
    if (status == CLI_OK && (fflush(stdout) != 0 || ferror(stdout)))
        status = cli_printed(&cli, errno ? -errno : -EIO);
    config_free(cli.config);
    for (struct cli_text *t = cli.texts, *next; t; t = next) {
        next = t->next;
        free(t);
    }
    free(cli.sets);
    return failure_report(status);
}
