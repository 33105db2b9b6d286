/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The interface between cv and its commands. A command is one row of commands.def and one function:
 *
 *     int cmd_node_evict(struct cli *cli, int argc, char **argv)       the arguments, without the flags
 *     {
 *         const bool dry_run = cli_flag(cli, "dry-run");
 *         if (argc != 1)
 *             return cli_usage(cli, "which client?");
 *         const struct config *config;
 *         if (cli_config(cli, &config) < 0)
 *             return CLI_USAGE;                              already reported
 *         ...
 *         if (r < 0)
 *             return cli_fail(cli, r, "is the master running? cv local status", "evict %s", argv[0]);
 *         return cli_print(cli, out);
 *     }
 *
 * A command runs on one thread, unless it uses a thread pool (base/thread_pool.h). Results go to stdout, in the
 * requested format (cli/out/out.h); everything else to stderr. Each line calls those below it:
 *
 *      cv.c            main: which command, and its function
 *      translate/      rewrites cv:// URLs and the lines of the Rust Curvine
 *      FAMILY/         the commands (cmd_*.c) and their helpers: each folder that is not named here
 *      daemons/        the daemons of this machine: the installed ones, and a local cluster
 *      rpc/            the connection, and the cluster queries that several families share
 *      host/           this host's mounts and processes  progress/  the progress line, and Ctrl-C
 *      cli_config.c    the configuration                 flags.c    reads the flags
 *      cli_usage.c     wrong usage, deadlines
 *      cli_help.c      help                              cli_say.c  results, what failed
 *      cli_which.c     which cluster is meant, and how messages name it
 *      cli_commands.c  the table of commands, and of their aliases
 *      units.c         numbers without a unit
 *      out/            tables and records in their four forms
 */
#pragma once

#include "cli/flags.h"
#include "cli/out/failure.h"
#include "cli/out/out.h"
#include "conf/config.h"

enum cli_status {
    CLI_OK = 0,
    CLI_FAILED = 1,
    CLI_USAGE = 2,       /* wrong command line or configuration */
    CLI_DEGRADED = 3,    /* the command has worked, but something is wrong with the cluster */
    CLI_UNREACHABLE = 4, /* the cluster does not respond */
};

struct cli;

struct cli_command {
    const char *group;   /* the heading under which help lists the command */
    const char *name;    /* "config check": one or two words */
    const char *args;    /* the command's arguments as help shows them, such as "[FILE]" */
    const char *summary; /* a one-line description for help */
    const struct flag_row *flags;
    const char *examples; /* example command lines for help, which must run unchanged */
};

/* The help group of older command names. They still work, but help recommends other commands for the same job. */
#define CLI_OLDER "Older spellings"

/* The table of commands, in the order of commands.def. A row whose name is NULL ends it. */
extern const struct cli_command cli_commands[];
#define for_each_command(c) for (const struct cli_command *c = cli_commands; c->name; c++)

struct cli_text {
    struct cli_text *next;
    char text[];
};

struct cli {
    const struct option_section *const *sections; /* the option tables of curvine.yaml */
    const struct cli_command *command;            /* the command that runs */
    struct flag *flags;                           /* the command's flags, in the order they were typed */
    uint32_t n_flags;

    /* The global options. */
    enum out_form form;
    bool colour;    /* stdout gets colours */
    bool no_colour; /* the user has turned colours off, which also applies to the progress line on stderr */
    bool verbose;
    uint64_t timeout_ms;                     /* --timeout; 0: not given, so the command's default applies */
    const char *config_path, *dir, *masters; /* the values of the global flags; NULL: the flag was not given */
    const char **sets;                       /* the values of --set */
    uint32_t n_sets;

    struct config *config;  /* NULL until cli_config() is called */
    struct cli_text *texts; /* the strings that cli_typed() has returned */
};

/* Runs cv. `sections` has all option tables of curvine.yaml. Returns the exit status. */
int cli_main(int argc, char **argv, const struct option_section *const *sections);

/* Rewrites cv:// URLs, and command lines written for the Rust project named Curvine, into cv's own syntax
 * (cli/habits.def). The words begin with the program's name and end with NULL. Returns CLI_OK with a new array, which
 * the caller frees, or reports why cv refuses the line. */
int cli_translate(struct cli *cli, int *count, char ***words);

/* Parses the flags in the words after argv[0], and calls the command's function. A command may use this to run
 * another one. */
int cli_run(struct cli *cli, const struct cli_command *command, int (*function)(struct cli *, int, char **), int argc,
            char **argv);

/* Applies --timeout: the command's calls end by then, and so does the command, even if it hangs. Errors: -EINVAL. */
int cli_set_timeout(struct cli *cli, const char *duration);

/* Returns the timeout for a command's calls: --timeout, or else otherwise_ms. */
uint32_t cli_timeout_ms(const struct cli *cli, uint32_t otherwise_ms);

/* Reports a wrong command line and how to get help. Returns CLI_USAGE. */
int cli_usage(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Returns the general advice for an error code, or NULL if the advice depends on the command. */
const char *cli_hint(struct cli *cli, int r);

/* Reports a failure on stderr: the action, the error r and the advice (hint; NULL: that of cli_hint()). Returns
 * CLI_UNREACHABLE if r means that nobody responds, or else CLI_FAILED. */
int cli_fail(struct cli *cli, int r, const char *hint, const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Returns `text` with the options that select the current cluster added to each cv command in it: "cv raft status"
 * becomes "cv --dir /x raft status". The result is valid until the program ends. */
const char *cli_typed(struct cli *cli, const char *text);

/* Prints a message on stderr, after passing it through cli_typed(). */
void cli_say(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Reads the user's reply to a prompt on the terminal, and returns whether it is yes. */
bool cli_reads_yes(void);

/* Prints o in the requested format, and frees it. Returns CLI_OK, or reports and returns CLI_FAILED. */
int cli_print(struct cli *cli, struct out *o);

/* Creates a table that is printed while it grows, for results of any length:
 *
 *     struct out *o = cli_flow(cli, columns, array_size(columns));
 *     for (...; r == 0; ...) {
 *         out_text(o, name); ...
 *         r = out_error(o);                          a closed pipe, or no memory: cli_print() handles that
 *     }
 *     if (r < 0 && out_error(o) == 0) {
 *         cli_abandon(o);                            closes the document that was begun on stdout
 *         return cli_fail(cli, r, ...);
 *     }
 *     return cli_print(cli, o);
 */
struct out *cli_flow(struct cli *cli, const struct out_column *columns, uint32_t n);
void cli_abandon(struct out *o);

/* Writes text to stdout as it is. Returns CLI_OK, or reports and returns CLI_FAILED. */
int cli_write(struct cli *cli, const struct buf *text);

/* Ends output that was printed piecemeal: flushes stdout, and returns the exit status. r is 0, or the error of the
 * first failed write. -EPIPE counts as success. */
int cli_printed(struct cli *cli, int r);

/* Returns the configuration from the defaults, the file and the global options. The first call reads it, and reports
 * mistakes. Errors: -CV_CONFIG_BAD, -ENOMEM. */
int cli_config(struct cli *cli, const struct config **ret);

/* Acts like --set KEY=VALUE. Call this before the first cli_config(). Errors: -ENOMEM. */
int cli_add_set(struct cli *cli, const char *key, const char *value);
/* Returns the file that cli_config() reads: --config, --dir, $CURVINE_CONFIG, the installed one, that of a local
 * cluster; NULL: none, all defaults. */
const char *cli_config_path(struct cli *cli);

/* Returns whether cv local has made the current cluster. If so, writes its directory to `dir`. */
bool cli_is_local(struct cli *cli, char *dir, size_t size);

/* These functions print help: the everyday commands, all commands by group, the commands that begin with one word,
 * and one command. */
void cli_help_overview(FILE *to);
void cli_help_all(FILE *to);
void cli_help_family(const char *first, FILE *to);
void cli_help_command(const struct cli_command *command, FILE *to);

/* Prints the attachment parameters of this scheme, or with NULL of all schemes. Returns an exit status. */
int cli_help_parameters(struct cli *cli, const char *scheme);

/* Appends the manual page cv(1). Errors: -ENOMEM. */
int cli_man_page(struct buf *out);

/* Returns whether the command's arguments are another program's command line. */
bool cli_has_program(const struct cli_command *c);

/* Returns the command of this name, or NULL. */
const struct cli_command *cli_command_named(const char *name);

/* Returns the command that the NULL-terminated words begin with, or NULL. *ret_words receives the number of words in
 * its name. */
const struct cli_command *cli_find(char **words, int *ret_words);

/* Return whether `name` is the first word of any two-word command, or of the given command. */
bool cli_is_family(const char *name);
bool cli_is_of_family(const struct cli_command *c, const char *name);

/* Like cli_find(), but also accepts the aliases of cli/habits.def: "ls" means "fs ls". */
const struct cli_command *cli_find_meant(char **words, int *ret_words);

/* Return what to type instead of an unknown command, or of an option ("-t", "--print") that c lacks. NULL: there is
 * no advice. */
const char *cli_command_advice(char **words);
const char *cli_option_advice(const struct cli_command *c, const char *typed);
/* Returns the advice for an argument to a command that takes none, or NULL. */
const char *cli_argument_advice(const struct cli_command *c);

/* Reports an unknown command, and suggests similar ones. Returns CLI_USAGE. */
int cli_unknown(struct cli *cli, char **words);

/* Declares the function of each command. Its argv ends with NULL. */
#define CMD(group, id, name, args, summary, rows, examples) int cmd_##id(struct cli *cli, int argc, char **argv);
#include "cli/commands.def"
#undef CMD
