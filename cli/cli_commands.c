/* SPDX-License-Identifier: Apache-2.0 */
/* Builds cv's table of commands and flags from commands.def, and looks up a command by its name or an alias. It also
 * finds the advice for a command or option that cv lacks. The commands' functions are in cv.c. */
#include <errno.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/units.h"
#include "wire/job.h"

/* ---- the values of flags ---- */

static int parse_decimal(const char *value, uint64_t *ret)
{
    char *end;
    *ret = strtoull(value, &end, 10);
    return *end || (*ret && strchr(value, '-')) ? -EINVAL : 0;
}

static int parse_pages(const char *value, uint64_t *ret)
{
    return parse_size(value, ret) < 0 || *ret % BENCH_PAGE ? -EINVAL : 0;
}

static bool is_size(const char *value)
{
    return parse_size(value, &(uint64_t){0}) == 0;
}

static bool is_size_or_start(const char *value)
{
    return is_size(value + (*value == '+'));
}

static bool is_no_form(const char *value)
{
    return out_form_parse(value, &(enum out_form){OUT_TABLE}) < 0;
}

#define ANY                           UINT64_MAX
#define QUOTED(word)                  #word
#define DIGITS(macro)                 QUOTED(macro)
#define NUMBER(least, most, expected) parse_decimal, least, most, expected
#define COUNT(most)                   NUMBER(1, most, "a number from 1 to " DIGITS(most))
#define SIZE(least, most, expected)   parse_size, least, most, expected
#define PAGES(most, text)             parse_pages, 1, most, "a multiple of 4KiB, up to " text
#define TIME_WITHIN(least_ms, most_ms, examples)                                                                       \
    parse_typed_ms, least_ms, most_ms, "a duration with its unit, such as " examples
#define TIME(examples)  TIME_WITHIN(0, ANY, examples)
#define DAYS(count)     (86400000ull * (count))
#define MOMENT          parse_age_ms, 0, ANY, "an age such as 10m or 7d, or a local time such as 14:30 or 2027-01-31 14:30"
#define PARAMETER(name) .parameter = (name)

/* ---- the tables ---- */

#define FLAG(letters, name, help) {letters, name, NULL, help},
#define VALUE(...)                {__VA_ARGS__},
#define HIDDEN(...)               {"", __VA_ARGS__},
#define IGNORED(letters)          {letters},
#define NOTE(...)                 {"", NULL, NULL, __VA_ARGS__},
#define NO_FLAGS

// clang-format off
const struct flag_row cli_global_flags[] = {
    VALUE("c", "config", "FILE",
        "read FILE. Default: DIR/curvine.yaml with --dir, $CURVINE_CONFIG, /etc/curvine/curvine.yaml")
    VALUE("", "set", "SECTION.KEY=V", "set an option, whatever the file says; repeatable")
    VALUE("", "cluster", "HOST:PORT", "use these masters, with commas between them")
    VALUE("", "dir", "DIR", "use the cluster that cv local up made in DIR")
    VALUE("o", "output", "FORM", "table, wide, json or yaml")
    FLAG("", "json", "the same as -o json")
    FLAG("", "no-color", "no colour (also if NO_COLOR is set)")
    VALUE("", "timeout", "TIME", "give up after TIME: 500ms, 10s, 5m")
    FLAG("v", "verbose", "say more about what is done, on standard error")
    FLAG("h", "help", "the help of a command")
    FLAG("", "version", "the version of cv")
    {},
};
// clang-format on

const struct cli_command cli_commands[] = {
#define CMD(group, id, name, args, summary, rows, examples)                                                            \
    {group, name, args, summary, (const struct flag_row[]){rows{}}, examples},
#include "cli/commands.def"
#undef CMD
    {},
};

/* Returns whether `word` is the n-th (0 or 1) word of the name. */
static bool word_is(const char *name, int n, const char *word)
{
    const char *second = strchr(name, ' ');
    size_t first_length = second ? (size_t)(second - name) : strlen(name);
    if (n == 0)
        return strlen(word) == first_length && memcmp(word, name, first_length) == 0;
    return second && strcmp(second + 1, word) == 0;
}

const struct cli_command *cli_find(char **words, int *ret_words)
{
    const struct cli_command *found = NULL;
    for_each_command(c)
    {
        int count = strchr(c->name, ' ') ? 2 : 1;
        bool is =
            words[0] && word_is(c->name, 0, words[0]) && (count == 1 || (words[1] && word_is(c->name, 1, words[1])));
        if (is && (!found || count == 2)) { /* the longer name wins: "mount update" rather than "mount" */
            found = c;
            *ret_words = count;
        }
    }
    return found;
}

bool cli_is_family(const char *name)
{
    for_each_command(c) if (strchr(c->name, ' ') && word_is(c->name, 0, name)) return true;
    return false;
}

bool cli_is_of_family(const struct cli_command *c, const char *name)
{
    return word_is(c->name, 0, name);
}

/* ---- aliases and advice for what people type by habit (habits.def) ---------------------------------------------- */

enum habit_kind { HABIT_SAME, HABIT_COMMAND, HABIT_OPTION };

static const struct habit {
    enum habit_kind kind;
    const char *command, *typed, *meaning; /* `command` is the command to which an option's row applies */
} habits[] = {
#define SAME(typed, command)           {HABIT_SAME, NULL, typed, command},
#define COMMAND(typed, advice)         {HABIT_COMMAND, NULL, typed, advice},
#define OPTION(command, typed, advice) {HABIT_OPTION, command, typed, advice},
#define ARGUMENT(command, advice)      OPTION(command, "", advice)
#define RUST_LINE(...)
#define RUST_OPTION(...)
#include "cli/habits.def"
#undef ARGUMENT
#undef SAME
#undef COMMAND
#undef OPTION
};

/* Finds the row of habits.def, the table of other spellings of commands, that the words begin with. Returns the row's
 * `meaning`, or NULL. *ret_words receives the number of matched words. */
static const char *find_habit(enum habit_kind kind, char **words, int *ret_words)
{
    for (const struct habit *h = habits; h < habits + array_size(habits); h++) {
        bool two = strchr(h->typed, ' ');
        if (h->kind == kind && word_is(h->typed, 0, words[0]) &&
            (!two || (words[1] && word_is(h->typed, 1, words[1])))) {
            *ret_words = two ? 2 : 1;
            return h->meaning;
        }
    }
    return NULL;
}

const struct cli_command *cli_command_named(const char *name)
{
    for_each_command(c) if (strcmp(c->name, name) == 0) return c;
    return NULL;
}

const struct cli_command *cli_find_meant(char **words, int *ret_words)
{
    const struct cli_command *c = cli_find(words, ret_words);
    if (c || !words[0])
        return c;
    const char *meaning = find_habit(HABIT_SAME, words, ret_words);
    if (meaning)
        return cli_command_named(meaning);
    char fs[] = "fs";
    int n;
    c = cli_is_family(words[0]) ? NULL : cli_find((char *[]){fs, words[0], NULL}, &n);
    *ret_words = 1;
    return c;
}

const char *cli_command_advice(char **words)
{
    int n;
    return find_habit(HABIT_COMMAND, words, &n);
}

const char *cli_option_advice(const struct cli_command *c, const char *typed)
{
    const struct text option = {typed, (uint32_t)strcspn(typed, "=")};
    for (const struct habit *h = habits; c && h < habits + array_size(habits); h++)
        if (h->kind == HABIT_OPTION && strcmp(h->command, c->name) == 0 && text_equal(text_of(h->typed), option))
            return h->meaning;
    return NULL;
}

const char *cli_argument_advice(const struct cli_command *c)
{
    return cli_option_advice(c, "");
}
