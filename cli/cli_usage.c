/* SPDX-License-Identifier: Apache-2.0 */
/* Reports wrong usage and unknown commands, and enforces the deadline of --timeout. */
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/printable.h"
#include "cli/cli.h"
#include "cli/units.h"
#include "conf/nearest.h"

static void on_deadline(int signal_number)
{
    failure_report_deadline(); /* NOLINT(bugprone-signal-handler): it only writes a constant */
    _exit(CLI_FAILED);
}

/* Sets an alarm that ends cv one second after --timeout. Commands normally keep the deadline themselves. The alarm is
 * for a call that hangs, as on a dead mount or name server. */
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
    if (parse_typed_ms(duration, &ms) < 0 || ms == 0)
        return -EINVAL;
    cli->timeout_ms = ms;
    arm_deadline(cli);
    return 0;
}

int cli_usage(struct cli *cli, const char *format, ...)
{
    const char *name = cli->command ? cli->command->name : NULL;
    va_list args;
    va_start(args, format);
    char *text cleanup(freep) = printable_format(format, args);
    va_end(args);
    /* raw: the text is escaped already */
    fprintf(stderr, "cv%s%s: %s", name ? " " : "", name ? name : "", text ? cli_typed(cli, text) : "wrong usage");
    if (name)
        print_text(stderr, "\nUsage: cv %s%s%s\nMore: cv help %s\n", name, *cli->command->args ? " " : "",
                   cli->command->args, name);
    else
        fprintf(stderr, "\nMore: cv help all\n");
    return CLI_USAGE;
}

/* Returns "cv NAME" with the options that select the current cluster. */
static const char *name_typed(struct cli *cli, const char *family, const char *name)
{
    char s[80];
    snprintf(s, sizeof(s), "cv %s%s%s", family, *family ? " " : "", name);
    return cli_typed(cli, s);
}

int cli_unknown(struct cli *cli, char **words)
{
    const char *advice = cli_command_advice(words);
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
        /* A two-word command is suggested by its first word. */
        memcpy(first[n], c->name, length);
        first[n][length] = 0;
        nearest_offer(&near, first[n]);
        n += near.word == first[n]; /* keep this slot of `first` if the best suggestion so far points to it */
    }
    print_text(stderr, "cv: unknown command '%s%s%s'", words[0], member ? " " : "", member ? words[1] : "");
    if (advice)
        fprintf(stderr, "\n  try: %s", cli_typed(cli, advice)); /* raw: text of habits.def needs no escaping */
    else if (near.word)
        print_text(stderr, ", did you mean '%s'?", name_typed(cli, member ? words[0] : "", near.word));
    print_text(stderr, "\nMore: cv help %s\n", member ? words[0] : "all");
    return CLI_USAGE;
}

uint32_t cli_timeout_ms(const struct cli *cli, uint32_t otherwise_ms)
{
    return cli->timeout_ms ? (uint32_t)min(cli->timeout_ms, 1ul << 31) : otherwise_ms;
}
