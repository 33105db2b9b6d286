/* SPDX-License-Identifier: Apache-2.0 */
/* Writes help from the table of commands: for people, and as the manual page cv(1). */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cli/cli.h"
#include "conf/man.h"

static void print_line(const struct cli_command *c, FILE *to)
{
    char usage[128];
    snprintf(usage, sizeof(usage), "%s%s%s", c->name, *c->args ? " " : "", c->args);
    if (strlen(usage) <= 36)
        fprintf(to, "  %-36s  %s\n", usage, c->summary);
    else
        fprintf(to, "  %s\n  %-36s  %s\n", usage, "", c->summary);
}

static void print_indented(const char *lines, FILE *to)
{
    while (*lines) {
        int n = (int)strcspn(lines, "\n");
        fprintf(to, "  %.*s\n", n, lines);
        lines += n + (lines[n] == '\n');
    }
}

/* Returns whether an earlier command has the same group as c. */
static bool group_is_done(const struct cli_command *c)
{
    for (const struct cli_command *before = cli_commands; before < c; before++)
        if (strcmp(before->group, c->group) == 0)
            return true;
    return false;
}

#define WIDTH     80
#define TERM_SIZE 64

/* Formats a flag as "-n, --lines N". Without a letter, it begins with blanks. */
static int term_of(const struct flag_row *row, char out[TERM_SIZE])
{
    const char letter[] = {'-', *row->letters, ',', 0};
    return snprintf(out, TERM_SIZE, "%3s --%s%s%s", *row->letters ? letter : "", row->name, row->value ? " " : "",
                    row->value ?: "");
}

static void print_flag(const struct flag_row *row, int term_width, FILE *to)
{
    char term[TERM_SIZE];
    const size_t space = (size_t)(WIDTH - 4 - term_width);
    term_of(row, term);
    for (const char *p = row->help; *p; *term = 0) {
        const char *blank = strlen(p) > space ? memrchr(p, ' ', space + 1) : NULL;
        const int n = blank ? (int)(blank - p) : (int)strlen(p);
        fprintf(to, "  %-*s  %.*s\n", term_width, term, n, p);
        p += n + (blank != NULL);
    }
}

static void print_flags(const struct flag_row *table, FILE *to)
{
    char term[TERM_SIZE];
    int width = 0;
    for_each_row (row, table)
        if (row->name && row->help)
            width = max(width, term_of(row, term));
    for_each_row (row, table)
        if (row->name && row->help)
            print_flag(row, width, to);
        else if (row->help)
            print_indented(row->help, to);
}

static int man_flags(struct buf *out, const struct flag_row *table)
{
    char term[TERM_SIZE];
    int r = 0;
    for_each_row (row, table) {
        if (r < 0 || !row->help)
            continue;
        if (row->name)
            term_of(row, term);
        r = row->name ? man_term(out, term + strspn(term, " "), row->help) : man_terms(out, row->help);
    }
    return r;
}

static const char exit_statuses[] = "0 ok, 1 failed, 2 wrong usage, 3 degraded, 4 unreachable.";
static const char json_errors[] = "With CURVINE_ERRORS=json, a failure ends standard error with one line of JSON.";

/* The commands of the overview. With the lines around them, they fit a screen of 24 lines. */
static const char *const everyday[] = {
    "local up",   "local down",    "mount",          "umount", "fs ls",   "fs put",
    "fs get",     "fs df",         "load",           "why",    "refresh", "sync status",
    "sync flush", "trash restore", "cluster status", "top",    "doctor",
};

void cli_help_overview(FILE *to)
{
    fprintf(to, "Usage: cv COMMAND [options] [arguments]     Paths in Curvine begin with a colon.\n\n");
    for (size_t i = 0; i < array_size(everyday); i++)
        print_line(cli_command_named(everyday[i]), to);
    fprintf(to,
            "\nProblems: cv health. The bucket's bill: cv cost. Who did what: cv log\n"
            "All commands and global options: cv help all. Examples: cv help COMMAND\n"
            "Exit status: %s\n",
            exit_statuses);
}

void cli_help_all(FILE *to)
{
    fprintf(to, "Usage: cv [global options] COMMAND [options] [arguments]\n");
    for_each_command(c)
    {
        if (group_is_done(c) || strcmp(c->group, CLI_OLDER) == 0)
            continue;
        fprintf(to, "\n%s\n", c->group);
        for (const struct cli_command *member = c; member->name; member++)
            if (strcmp(member->group, c->group) == 0)
                print_line(member, to);
    }
    fprintf(to, "\nThe word fs may be left out: cv ls, cv df\n\nGlobal options (before or after the command)\n");
    print_flags(cli_global_flags, to);
    fprintf(to, "\nExit status: %s\n%s\nMore on a command, with examples: cv help COMMAND\n", exit_statuses,
            json_errors);
    fprintf(to, "Pages that messages name: /usr/share/doc/curvine-common, or docs/ in a clone\n");
}

void cli_help_family(const char *first, FILE *to)
{
    fprintf(to, "Commands of cv %s:\n\n", first);
    for_each_command(c) if (cli_is_of_family(c, first)) print_line(c, to);
    fprintf(to, "\nMore on one, with examples: cv help %s COMMAND\n", first);
}

static void print_others(const struct cli_command *c, FILE *to)
{
    for_each_command(other) if (other != c && cli_is_of_family(other, c->name)) print_line(other, to);
}

void cli_help_command(const struct cli_command *c, FILE *to)
{
    const bool family = cli_is_family(c->name), older = strcmp(c->group, CLI_OLDER) == 0;
    if (family && older) { /* the user most likely wants the subcommands, not the older command */
        fprintf(to, "Commands of cv %s:\n\n", c->name);
        print_others(c, to);
        fprintf(to, "\nAn older spelling:\n\n");
    }
    fprintf(to, "cv %s: %s\n\nUsage: cv %s%s%s\n", c->name, c->summary, c->name, *c->args ? " " : "", c->args);
    if (c->flags->letters) {
        fprintf(to, "\nOptions\n");
        print_flags(c->flags, to);
    }
    if (*c->examples) {
        fprintf(to, "\nExamples\n");
        print_indented(c->examples, to);
    }
    if (family && !older) {
        fprintf(to, "\nOther commands of cv %s\n", c->name);
        print_others(c, to);
    }
    fprintf(to, "\nGlobal options (-o, --json, --timeout, ...): cv help all\n");
}

static int man_command(struct buf *out, const struct cli_command *c)
{
    char usage[512];
    snprintf(usage, sizeof(usage), "cv %s%s%s", c->name, *c->args ? " " : "", c->args);
    int r = man_term(out, usage, c->summary);
    if (r == 0 && c->flags->letters) {
        r = buf_append(out, ".RS\n", 4);
        r = r < 0 ? r : man_flags(out, c->flags);
        r = r < 0 ? r : buf_append(out, ".RE\n", 4);
    }
    if (r == 0 && *c->examples) {
        r = buf_append(out, ".RS\n", 4);
        r = r < 0 ? r : man_lines(out, c->examples);
        r = r < 0 ? r : buf_append(out, ".RE\n", 4);
    }
    return r;
}

/* Writes the manual page cv(1). */
int cli_man_page(struct buf *out)
{
    int r = man_head(out, "cv", 1, "everything an administrator or user of a Curvine cluster types");
    r = r < 0 ? r : man_section(out, "SYNOPSIS");
    r = r < 0 ? r : man_lines(out, "cv [global options] COMMAND [options] [arguments]\n");
    r = r < 0 ? r : man_section(out, "DESCRIPTION");
    r = r < 0 ? r
              : man_text(out, "Curvine is a distributed file cache between computing and cloud storage. Paths in its "
                              "namespace begin with a colon (:/data); paths without one are of this host.");
    for_each_command(c)
    {
        if (group_is_done(c))
            continue;
        char heading[64];
        snprintf(heading, sizeof(heading), "%s", c->group);
        for (char *p = heading; *p; p++)
            *p = (char)toupper(*p);
        r = r < 0 ? r : man_section(out, heading);
        for (const struct cli_command *member = c; member->name; member++)
            if (strcmp(member->group, c->group) == 0)
                r = r < 0 ? r : man_command(out, member);
    }
    r = r < 0 ? r : man_section(out, "GLOBAL OPTIONS");
    r = r < 0 ? r : man_flags(out, cli_global_flags);
    r = r < 0 ? r : man_section(out, "EXIT STATUS");
    r = r < 0 ? r : man_text(out, exit_statuses);
    r = r < 0 ? r : man_text(out, json_errors);
    r = r < 0 ? r : man_section(out, "SEE ALSO");
    return r < 0 ? r : man_text(out, "curvine.yaml(5), cv-master(8), cv-journal(8), cv-worker(8), cv-fuse(8)");
}
