/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the flags of a cv command against its rows in commands.def, and gives the command their values. cv parses them
 * before it runs the command. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Bounds of flags' values. The rows of commands.def enforce them, and the commands rely on them. */
#define BENCH_PAGE        4096u /* the size of random reads and writes; other sizes are multiples of it */
#define BENCH_RUNS_MAX    15
#define BENCH_THREADS_MAX 256
#define COPY_THREADS_MAX  64
#define DU_DEPTH_MAX      64
#define LOCAL_MASTERS_MAX 5
#define LOCAL_WORKERS_MAX 9
#define LOG_LINES_MAX     2000 /* this many log lines fit into a response */

struct cli;

struct flag_row {
    const char *letters; /* the flag's short letters, of which help shows the first; NULL ends a table */
    const char *name;    /* the long name; NULL: the row is a note, or has letters that do nothing */
    const char *value;   /* the value's name in help, such as "FILE"; NULL: the flag takes no value */
    const char *help;    /* the flag's description in help; NULL: help does not show the flag */

    int (*parse)(const char *value, uint64_t *ret); /* NULL: the value is text */
    uint64_t least, most;
    const char *expected; /* describes the valid values, for the message if parse() or the bounds refuse one */

    const char *alias;     /* a second name, which is hidden */
    const char *parameter; /* the flag means --param PARAMETER=VALUE, and commands find it as "param" */
    /* For a flag that shares its letter with a global flag: returns whether a value is meant for this flag. Other
     * values go to the global flag. */
    bool (*owns)(const char *value);
    bool once;        /* the flag must not be repeated */
    bool digits;      /* a bare number such as "-25" sets this flag, as in head -25 */
    bool one_dash;    /* all long flags of this command also work with one dash */
    bool has_program; /* the first argument ends the flags: the arguments are another program's command line */
};
#define for_each_row(row, table) for (const struct flag_row *row = (table); row->letters; row++)

/* The global flags, which may stand before or after the command. If a command has the same letter, the command's
 * flag wins. */
extern const struct flag_row cli_global_flags[];

/* One flag that the user has given on the command line. */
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

/* Iterates over the flags on the command line that have one of `names`, which are long names separated by blanks. A
 * name that this command does not have matches nothing. */
const struct flag *cli_next_flag(const struct cli *cli, const char *names, const struct flag *after);
#define for_each_flag(f, cli, names) for (const struct flag *f = NULL; (f = cli_next_flag(cli, names, f));)

/* Return a flag of the command line, or its value. Of a repeated flag, the last one counts. NULL means that the user
 * has not given the flag. */
const struct flag *cli_flag(const struct cli *cli, const char *names);
char *cli_value(const struct cli *cli, const char *names);
uint64_t cli_number(const struct cli *cli, const char *names, uint64_t otherwise);

/* Returns whether f, which may be NULL, has this name. */
bool flag_is(const struct flag *f, const char *name);

/* Reports "--name value: expected ...". Returns CLI_USAGE. */
int cli_expected(struct cli *cli, const struct flag *f, const char *expected);
