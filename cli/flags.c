/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the flags of cv's command line against the rows of commands.def (flags.h). */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/syntax/setting.h"
#include "cli/cli.h"
#include "conf/nearest.h"

#define NAMES_MAX  64
#define FIRST_NAME 256 /* getopt_long() returns this plus the index of a name */
#define ARGUMENT   1   /* getopt_long() returns this for a word that is no flag */
#define GO_ON      (-1)

/* ---- what was typed ---- */

static bool is_among(const char *name, const char *names)
{
    for (size_t n; name && *names; names += n + (names[n] == ' ')) {
        n = strcspn(names, " ");
        if (strncmp(name, names, n) == 0 && !name[n])
            return true;
    }
    return false;
}

const struct flag *cli_next_flag(const struct cli *cli, const char *names, const struct flag *after)
{
    for (size_t i = after ? (size_t)(after - cli->flags) + 1 : 0; i < cli->n_flags; i++) {
        const struct flag_row *row = cli->flags[i].row;
        if (is_among(row->name, names) || (row->parameter && is_among("param", names)))
            return &cli->flags[i];
    }
    return NULL;
}

const struct flag *cli_flag(const struct cli *cli, const char *names)
{
    const struct flag *last = NULL;
    for_each_flag (f, cli, names)
        last = f;
    return last;
}

char *cli_value(const struct cli *cli, const char *names)
{
    const struct flag *f = cli_flag(cli, names);
    assert(!f || f->row->value);
    return f ? f->value : NULL;
}

uint64_t cli_number(const struct cli *cli, const char *names, uint64_t otherwise)
{
    const struct flag *f = cli_flag(cli, names);
    assert(!f || f->row->parse);
    return f ? f->number : otherwise;
}

bool flag_is(const struct flag *f, const char *name)
{
    return f && is_among(f->row->name, name);
}

int cli_expected(struct cli *cli, const struct flag *f, const char *expected)
{
    return cli_usage(cli, "--%s %s: expected %s", f->row->name, f->value, expected);
}

/* ---- rows as getopt_long() wants them ---- */

struct grammar {
    struct option names[NAMES_MAX + 1];
    const struct flag_row *rows[NAMES_MAX]; /* the row of each long name */
    unsigned count, own;                    /* the first `own` names are the command's flags; the global ones follow */
    char letters[128];
    bool one_dash;
};

static void add_name(struct grammar *g, const struct flag_row *row, const char *name)
{
    if (!name)
        return;
    assert(g->count < NAMES_MAX);
    g->names[g->count] =
        (struct option){name, row->value ? required_argument : no_argument, NULL, FIRST_NAME + (int)g->count};
    g->rows[g->count++] = row;
}

static void add_rows(struct grammar *g, const struct flag_row *table)
{
    static const char digits[] = "0123456789";
    char *end = strchr(g->letters, 0);
    for_each_row (row, table) {
        add_name(g, row, row->name);
        add_name(g, row, row->alias);
        assert((size_t)(end - g->letters) + 2 * strlen(row->letters) + sizeof(digits) <= sizeof(g->letters));
        for (const char *letter = row->letters; *letter; letter++)
            end = stpcpy(end, (char[]){*letter, row->value ? ':' : '\0', '\0'});
        end = stpcpy(end, row->digits ? digits : "");
        g->one_dash |= row->one_dash;
    }
}

static const struct flag_row *row_of_letter(const struct flag_row *table, int letter)
{
    for_each_row (row, table)
        if (strchr(row->letters, letter) || (row->digits && isdigit(letter)))
            return row;
    return NULL;
}

/* Rewrites "-name" as "--name" for commands that take long flags with one dash, like find(1). */
static void double_dashes(const struct cli *cli, const struct grammar *g, char **argv)
{
    static char words[32][16];
    for (unsigned n = 0; *argv && n < array_size(words); argv++) {
        if ((*argv)[0] != '-' || strlen(*argv) < 5 || strlen(*argv) > 13)
            continue;
        snprintf(words[n], sizeof(words[n]), "-%.14s", *argv);
        bool known = cli_option_advice(cli->command, words[n]);
        for (unsigned i = 0; i < g->own; i++)
            known |= strcmp(g->names[i].name, *argv + 1) == 0;
        if (known)
            *argv = words[n++];
    }
}

/* ---- reading; these return GO_ON, or the status that cv ends with ---- */

/* Reports a word that getopt_long() has refused, or the letter optopt in it. */
static int refuse(struct cli *cli, const struct grammar *g, const char *word, bool lacks_value)
{
    const bool is_name = strncmp(word, "--", 2) == 0;
    const char letter[] = {'-', (char)optopt, 0}, *typed = is_name ? word : letter;
    if (lacks_value)
        return cli_usage(cli, "%s needs a value", typed);
    const int n = is_name ? (int)setting_name(typed).n : 2; /* the length without "=VALUE", which may be a secret */
    if (typed[n] && typed[n] != '=')
        return cli_usage(cli, "unknown option %.*s...; expected --NAME=VALUE or --NAME VALUE", n + 1, typed);
    const char *advice = cli_option_advice(cli->command, typed);
    if (advice)
        return cli_usage(cli, "unknown option %.*s; %s", n, typed, advice);
    if (is_name && optopt)
        return cli_usage(cli, "%.*s takes no value", n, typed);
    struct nearest near = {.wanted = {typed + 2, (uint32_t)strcspn(typed + 2, "=")}};
    for (unsigned i = 0; is_name && i < g->count; i++)
        nearest_offer(&near, g->names[i].name);
    return near.word ? cli_usage(cli, "unknown option %.*s, did you mean --%s?", n, typed, near.word)
                     : cli_usage(cli, "unknown option %.*s", n, typed);
}

static int take_global(struct cli *cli, const struct flag *f)
{
    if (flag_is(f, "output") && out_form_parse(f->value, &cli->form) < 0)
        return cli_usage(cli, "-o %s: expected table, wide, json or yaml", f->value);
    if (flag_is(f, "timeout") && cli_set_timeout(cli, f->value) < 0)
        return cli_expected(cli, f, "a duration with its unit, such as 500ms, 10s, 5m");
    if (flag_is(f, "config"))
        cli->config_path = f->value;
    else if (flag_is(f, "cluster"))
        cli->masters = f->value;
    else if (flag_is(f, "dir"))
        cli->dir = f->value;
    else if (flag_is(f, "set"))
        cli->sets[cli->n_sets++] = f->value;
    else if (flag_is(f, "json"))
        cli->form = OUT_AS_JSON;
    else if (flag_is(f, "verbose"))
        log_set_level(LOG_LEVEL_DEBUG);
    else if (flag_is(f, "version"))
        printf("cv " CV_VERSION "\n");
    else if (flag_is(f, "help") && cli->command)
        cli_help_command(cli->command, stdout);
    else if (flag_is(f, "help"))
        cli_help_overview(stdout);
    cli->verbose |= flag_is(f, "verbose");
    cli->no_colour |= flag_is(f, "no-color");
    cli->colour &= !cli->no_colour;
    return flag_is(f, "help version") ? CLI_OK : GO_ON;
}

static int take_own(struct cli *cli, struct flag f)
{
    const struct flag_row *row = f.row;
    if (row->parse && (row->parse(f.value, &f.number) < 0 || f.number < row->least || f.number > row->most))
        return cli_expected(cli, &f, row->expected);
    if (row->once && cli_flag(cli, row->name))
        return cli_usage(cli, "'%s' and '%s': give that option once", cli_value(cli, row->name), f.value);
    struct flag *flags = reallocarray(cli->flags, cli->n_flags + 1ul, sizeof(f));
    if (!flags)
        return cli_fail(cli, -ENOMEM, NULL, "read the options");
    cli->flags = flags;
    flags[cli->n_flags++] = f;
    return GO_ON;
}

/* Handles one short flag. after_digit: the letter before it in the same word was a digit. */
static int take_letter(struct cli *cli, int letter, bool after_digit)
{
    const struct flag_row *own = cli->command ? row_of_letter(cli->command->flags, letter) : NULL;
    const struct flag_row *global = row_of_letter(cli_global_flags, letter);
    if (global && (!own || (own->owns && !own->owns(optarg))))
        return take_global(cli, &(struct flag){global, optarg});
    assert(own);
    if (!own->digits || !isdigit(letter))
        return take_own(cli, (struct flag){own, optarg});
    const uint64_t before = after_digit && cli->n_flags ? cli->flags[--cli->n_flags].number : 0;
    return take_own(cli, (struct flag){own, NULL, min(before, UINT64_MAX / 10 - 1) * 10 + (uint64_t)(letter - '0')});
}

bool cli_has_program(const struct cli_command *c)
{
    for_each_row (row, c->flags)
        if (row->has_program)
            return true;
    return false;
}

bool cli_read_flags(struct cli *cli, int *argc, char ***argv, int *ret_status)
{
    /* If the option string begins with '-' or '+', getopt_long() leaves the words in their order. So optind is the word
     * that it reads next. */
    const bool mixes = cli->command && !cli_has_program(cli->command) && !getenv("POSIXLY_CORRECT");
    struct grammar g = {.letters = {mixes ? '-' : '+', ':'}};
    char **words = *argv;
    int status = GO_ON, n = 0;
    if (cli->command)
        add_rows(&g, cli->command->flags);
    g.own = g.count;
    add_rows(&g, cli_global_flags);
    if (g.one_dash)
        double_dashes(cli, &g, words);
    cli->flags = NULL;
    cli->n_flags = 0;
    opterr = optind = 0; /* restart getopt */
    for (int c, at = 1, digit_at = 0;
         status == GO_ON && (c = getopt_long(*argc, words, g.letters, g.names, NULL)) != -1; at = optind) {
        if (c == ARGUMENT)
            words[++n] = optarg;
        else if (c == '?' || c == ':')
            status = refuse(cli, &g, words[at], c == ':');
        else if (c < FIRST_NAME)
            status = take_letter(cli, c, digit_at == at);
        else if (c < FIRST_NAME + (int)g.own)
            status = take_own(cli, (struct flag){g.rows[c - FIRST_NAME], optarg});
        else
            status = take_global(cli, &(struct flag){g.rows[c - FIRST_NAME], optarg});
        digit_at = c >= '0' && c <= '9' ? at : 0;
    }
    while (optind < *argc)
        words[++n] = words[optind++];
    words[n + 1] = NULL;
    *argv = words + 1;
    *argc = n;
    *ret_status = status;
    return status == GO_ON;
}

static int check_arguments(struct cli *cli, int argc, char **argv)
{
    const char *advice = cli_argument_advice(cli->command);
    if (argc && !*cli->command->args)
        return cli_usage(cli, "takes no arguments%s%s", advice ? "; " : "", advice ?: "");
    for (int i = 0; i < argc && !cli_has_program(cli->command); i++)
        if (url_has_password(argv[i])) /* messages, logs and the records of jobs would repeat it */
            return cli_usage(cli, "a URL has a password: give it as a parameter, which cv help parameters lists");
    return CLI_OK;
}

int cli_run(struct cli *cli, const struct cli_command *command, int (*function)(struct cli *, int, char **), int argc,
            char **argv)
{
    const struct cli outer = *cli;
    int status;
    cli->command = command;
    if (cli_read_flags(cli, &argc, &argv, &status))
        status = check_arguments(cli, argc, argv) ?: function(cli, argc, argv);
    free(cli->flags);
    cli->command = outer.command;
    cli->flags = outer.flags;
    cli->n_flags = outer.n_flags;
    return status;
}
