/* SPDX-License-Identifier: Apache-2.0 */
/* The flags of a command: their rows in commands.def, and their typed values. cv parses them before it runs the
 * command. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Limits that a row checks, and that its command relies on. */
#define BENCH_PAGE        4096u /* the size of random reads and writes; other sizes are multiples of it */
#define BENCH_RUNS_MAX    15
#define BENCH_THREADS_MAX 256
#define COPY_THREADS_MAX  64
#define DU_DEPTH_MAX      64
#define LOCAL_MASTERS_MAX 5
#define LOCAL_WORKERS_MAX 9
#define LOG_LINES_MAX     2000 /* so many log lines fit into a response */

struct cli;

struct flag_row {
    const char *letters; /* the flag's short letters, of which help shows the first; NULL ends a table */
    const char *name;    /* the long name; NULL: the row is a note, or has letters that do nothing */
    const char *value;   /* the value's name in help, such as "FILE"; NULL: the flag takes no value */
    const char *help;    /* NULL: the flag is hidden */

    int (*parse)(const char *value, uint64_t *ret); /* NULL: the value is text */
    uint64_t least, most;
    const char *expected; /* describes the valid values, for the message if parse() or the bounds refuse one */

    const char *alias;     /* a second name, which is hidden */
    const char *parameter; /* the flag means --param PARAMETER=VALUE, and commands find it as "param" */
    /* For a flag that shares a letter with a global flag: returns whether the value is for this one. The global flag
     * gets the others. */
    bool (*owns)(const char *value);
    bool once;     /* the flag must not be repeated */
    bool digits;   /* "-25" means this flag with the number 25, and with no text */
    bool one_dash; /* all names of this command work with one dash too */
};
#define for_each_row(row, table) for (const struct flag_row *row = (table); row->letters; row++)

/* The global flags, which may stand before or after the command. If a command has the same letter, the command's
 * flag wins. */
extern const struct flag_row cli_global_flags[];

/* A flag as it was typed. */
struct flag {
    const struct flag_row *row;
    char *value;
    uint64_t number; /* the result of the row's parse() */
};

/*
 * Parses the words after (*argv)[0]. It applies the global flags, and puts those of cli->command into a new cli->flags,
 * which the caller frees. Without a command it stops at the first argument. Only the arguments remain in *argv. Returns
 * false after a mistake or --help, and cv then exits with *ret_status.
 */
bool cli_read_flags(struct cli *cli, int *argc, char ***argv, int *ret_status);

/* Iterates over the typed flags. names is one long name, or several with blanks between them. A flag of another
 * command counts as not typed. */
const struct flag *cli_next_flag(const struct cli *cli, const char *names, const struct flag *after);
#define for_each_flag(f, cli, names) for (const struct flag *f = NULL; (f = cli_next_flag(cli, names, f));)

/* Return a typed flag or its value, from the last occurrence if it is repeated. NULL means that the flag was not
 * typed. */
const struct flag *cli_flag(const struct cli *cli, const char *names);
char *cli_value(const struct cli *cli, const char *names);
uint64_t cli_number(const struct cli *cli, const char *names, uint64_t otherwise);

/* Returns whether f, which may be NULL, has this name. */
bool flag_is(const struct flag *f, const char *name);

/* Reports "--name value: expected ...". Returns CLI_USAGE. */
int cli_expected(struct cli *cli, const struct flag *f, const char *expected);
