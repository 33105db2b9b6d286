/* SPDX-License-Identifier: Apache-2.0 */
/* Options of commands: the global ones, which may stand anywhere, and a command's own. */
#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/printable.h"
#include "cli/cli.h"
#include "conf/nearest.h"

/* Values of the global options' words; above any a command may use. */
enum {
    GLOBAL_CLUSTER = 0x1000,
    GLOBAL_DIR,
    GLOBAL_JSON,
    GLOBAL_NO_COLOR,
    GLOBAL_TIMEOUT,
    GLOBAL_SET,
    GLOBAL_VERSION,
    GLOBAL_CONFIG,
    GLOBAL_OUTPUT,
    GLOBAL_VERBOSE,
    GLOBAL_HELP,
};

#define GLOBAL_SHORT "c:o:vh"
static const struct option global_options[] = {
    {"config", required_argument, NULL, GLOBAL_CONFIG},
    {"output", required_argument, NULL, GLOBAL_OUTPUT},
    {"verbose", no_argument, NULL, GLOBAL_VERBOSE},
    {"help", no_argument, NULL, GLOBAL_HELP},
    {"cluster", required_argument, NULL, GLOBAL_CLUSTER},
    {"dir", required_argument, NULL, GLOBAL_DIR},
    {"json", no_argument, NULL, GLOBAL_JSON},
    {"no-color", no_argument, NULL, GLOBAL_NO_COLOR},
    {"timeout", required_argument, NULL, GLOBAL_TIMEOUT},
    {"set", required_argument, NULL, GLOBAL_SET},
    {"version", no_argument, NULL, GLOBAL_VERSION},
};
#define COMMAND_OPTIONS_MAX 48

static int option_status; /* of the last cli_option() == '?' */

int cli_option_status(void)
{
    return option_status;
}

static void on_deadline(int signal_number)
{
    static const char text[] = "cv: no answer within --timeout\n";
    ssize_t written = write(STDERR_FILENO, text, sizeof(text) - 1);
    (void)written;
    _exit(CLI_FAILED);
}

/* Commands hold to the deadline themselves; this is for what hangs in spite of it (a dead mount, a name server). */
static void arm_deadline(const struct cli *cli)
{
    uint64_t ms = cli->timeout_ms + 1000;
    struct itimerval timer = {.it_value = {.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)}};
    signal(SIGALRM, on_deadline);
    setitimer(ITIMER_REAL, &timer, NULL);
}

int cli_set_timeout(struct cli *cli, const char *duration)
{
    uint64_t ms;
    if (parse_duration_ms(duration, &ms) < 0 || ms == 0)
        return -EINVAL;
    cli->timeout_ms = ms;
    arm_deadline(cli);
    return 0;
}

/* Take a global option. Returns 0; '?' to stop (status in option_status); the value itself when it is not ours. */
static int take_global(struct cli *cli, int value)
{
    switch (value) {
    case 'c':
    case GLOBAL_CONFIG: cli->config_path = optarg; return 0;
    case 'v':
    case GLOBAL_VERBOSE:
        cli->verbose = true;
        log_set_level(LOG_LEVEL_DEBUG);
        return 0;
    case GLOBAL_CLUSTER: cli->masters = optarg; return 0;
    case GLOBAL_DIR: cli->dir = optarg; return 0;
    case GLOBAL_JSON: cli->form = OUT_AS_JSON; return 0;
    case GLOBAL_NO_COLOR:
        cli->colour = false;
        cli->no_colour = true;
        return 0;
    case GLOBAL_SET: cli->sets[cli->n_sets++] = optarg; return 0;
    case 'o':
    case GLOBAL_OUTPUT:
        if (out_form_parse(optarg, &cli->form) == 0)
            return 0;
        option_status = cli_usage(cli, "-o %s: expected table, wide, json or yaml", optarg);
        return '?';
    case GLOBAL_TIMEOUT:
        if (cli_set_timeout(cli, optarg) == 0)
            return 0;
        option_status = cli_usage(cli, "--timeout %s: expected a duration such as 500ms, 10s, 5m", optarg);
        return '?';
    case GLOBAL_VERSION:
        printf("cv " CV_VERSION "\n");
        option_status = CLI_OK;
        return '?';
    case 'h':
    case GLOBAL_HELP:
        option_status = CLI_OK;
        if (cli->command)
            cli_help_command(cli->command, stdout);
        else
            cli_help_overview(stdout);
        return '?';
    default: return value;
    }
}

/* getopt has refused something (c is '?', or ':' for a missing value): say what, and what is near. */
static int report_option(struct cli *cli, int argc, char **argv, int c, const struct option *known)
{
    /* For a letter optopt is the letter; for a word it is 0, or the option's value when the word is right but not what
     * is around it: "--config" as the last word, "--json=x". */
    const char *typed = c == ':' ? argv[argc - 1] : argv[optind - 1];
    char letter[3] = {'-', (char)optopt, 0};
    bool is_word = strncmp(typed, "--", 2) == 0 && (c == ':' || optopt == 0 || strchr(typed, '='));
    if (c == ':')
        return cli_usage(cli, "%s needs a value", is_word ? typed : letter);
    const char *answer = cli_option_answer(cli->command, is_word ? typed : letter);
    if (answer)
        return cli_usage(cli, "unknown option %s; %s", is_word ? typed : letter, answer);
    if (!is_word)
        return cli_usage(cli, "unknown option %s", letter);
    if (optopt)
        return cli_usage(cli, "%.*s takes no value", (int)strcspn(typed, "="), typed);
    struct nearest near = {.wanted = {typed + 2, (uint32_t)strcspn(typed + 2, "=")}};
    for (; known->name; known++)
        nearest_offer(&near, known->name);
    return near.word ? cli_usage(cli, "unknown option %s, did you mean --%s?", typed, near.word)
                     : cli_usage(cli, "unknown option %s", typed);
}

int cli_next_option(struct cli *cli, int argc, char **argv, const char *mode, const char *short_options,
                    const struct option *options)
{
    struct option all[COMMAND_OPTIONS_MAX + array_size(global_options) + 1] = {0};
    size_t n = 0;
    for (; options && options->name; options++) {
        assert(n < COMMAND_OPTIONS_MAX);
        all[n++] = *options;
    }
    memcpy(&all[n], global_options, sizeof(global_options));
    char letters[128];
    int length = snprintf(letters, sizeof(letters), "%s:%s" GLOBAL_SHORT, mode, short_options);
    assert((size_t)length < sizeof(letters));

    opterr = 0;
    for (;;) {
        int c = getopt_long(argc, argv, letters, all, NULL);
        if (c == '?' || c == ':') {
            option_status = report_option(cli, argc, argv, c, all);
            return '?';
        }
        if (c == -1)
            return -1;
        if (c < GLOBAL_CLUSTER && strchr(short_options, c)) /* the command's own letter comes first: ls -h */
            return c;
        c = take_global(cli, c);
        if (c)
            return c;
    }
}

int cli_option(struct cli *cli, int argc, char **argv, const char *short_options, const struct option *options)
{
    return cli_next_option(cli, argc, argv, "", short_options, options);
}

int cli_usage(struct cli *cli, const char *format, ...)
{
    const char *name = cli->command ? cli->command->name : NULL;
    va_list args;
    va_start(args, format);
    char *text cleanup(freep) = printable_format(format, args);
    va_end(args);
    /* raw: it is escaped already */
    fprintf(stderr, "cv%s%s: %s", name ? " " : "", name ? name : "", text ? cli_typed(cli, text) : "wrong usage");
    if (name)
        print_text(stderr, "\nUsage: cv %s%s%s\nMore: cv help %s\n", name, *cli->command->args ? " " : "",
                   cli->command->args, name);
    else
        fprintf(stderr, "\nMore: cv help all\n");
    return CLI_USAGE;
}

/* "cv NAME", as it is typed for the cluster that is meant. */
static const char *name_typed(struct cli *cli, const char *family, const char *name)
{
    char s[80];
    snprintf(s, sizeof(s), "cv %s%s%s", family, *family ? " " : "", name);
    return cli_typed(cli, s);
}

int cli_unknown(struct cli *cli, char **words)
{
    const char *answer = cli_command_answer(words);
    bool member = cli_is_family(words[0]) && words[1];
    char first[32][32];
    size_t n = 0;
    struct nearest near = {.wanted = text_of(words[member])};
    for_each_command(c)
    {
        size_t length = strcspn(c->name, " ");
        if (member && cli_is_of_family(c, words[0]))
            nearest_offer(&near, c->name + length + 1);
        if (member || n == array_size(first) || length >= sizeof(first[0]))
            continue;
        /* A command of two words is offered by its first. */
        memcpy(first[n], c->name, length);
        first[n][length] = 0;
        nearest_offer(&near, first[n]);
        n += near.word == first[n]; /* kept only when it is the suggestion */
    }
    print_text(stderr, "cv: unknown command '%s%s%s'", words[0], member ? " " : "", member ? words[1] : "");
    if (answer)
        fprintf(stderr, "\n  try: %s", cli_typed(cli, answer)); /* raw: from habits.def */
    else if (near.word)
        print_text(stderr, ", did you mean '%s'?", name_typed(cli, member ? words[0] : "", near.word));
    print_text(stderr, "\nMore: cv help %s\n", member ? words[0] : "all");
    return CLI_USAGE;
}

uint32_t cli_timeout_ms(const struct cli *cli, uint32_t otherwise_ms)
{
    return cli->timeout_ms ? (uint32_t)min(cli->timeout_ms, 1ul << 31) : otherwise_ms;
}
