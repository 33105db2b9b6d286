/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a command of cv gets and how it answers. A command is one row of commands.def and one function:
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
 * A command runs on one thread, unless it uses a thread pool (base/thread_pool.h). Results go to stdout, in the form asked for
 * (cli/out/out.h); everything else to stderr. Each line calls those below it:
 *
 *      cv.c            main: which command, and its function
 *      translate/      rewrites cv:// URLs and the lines of the Rust Curvine
 *      FAMILY/         the commands (cmd_*.c) and their helpers: each folder that is not named here
 *      daemons/        the daemons of this machine: the installed ones, and a local cluster
 *      rpc/            the connection, and the questions that several families ask the cluster
 *      host/           this host's mounts and processes  progress/  the progress line, and Ctrl-C
 *      cli_config.c    the configuration                 flags.c    reads the flags
 *      cli_usage.c     wrong usage, deadlines
 *      cli_help.c      help                              cli_say.c  results, what failed
 *      cli_which.c     which cluster is meant, and how messages name it
 *      cli_commands.c  the table of commands, and of habits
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
    CLI_DEGRADED = 3,    /* it works, but something is wrong with the cluster */
    CLI_UNREACHABLE = 4, /* the cluster does not answer */
};

struct cli;

struct cli_command {
    const char *group;   /* heading it is listed under */
    const char *name;    /* "config check": one or two words */
    const char *args;    /* "[FILE]" */
    const char *summary; /* one line */
    const struct flag_row *flags;
    const char *examples; /* lines that run as they are */
};

/* The group of commands that work but are not taught, because another one does their job. */
#define CLI_OLDER "Older spellings"

/* The table, in the order of commands.def; ends with name NULL. */
extern const struct cli_command cli_commands[];
#define for_each_command(c) for (const struct cli_command *c = cli_commands; c->name; c++)

struct cli_text {
    struct cli_text *next;
    char text[];
};

struct cli {
    const struct option_section *const *sections; /* of curvine.yaml */
    const struct cli_command *command;            /* that runs */
    struct flag *flags;                           /* its own, in the order they were typed */
    uint32_t n_flags;

    /* Global options. */
    enum out_form form;
    bool colour;    /* of stdout */
    bool no_colour; /* asked for; progress on stderr wants to know */
    bool verbose;
    uint64_t timeout_ms;                     /* 0: not given, the command's own deadline */
    const char *config_path, *dir, *masters; /* NULL: not given */
    const char **sets;                       /* --set */
    uint32_t n_sets;

    struct config *config;  /* once cli_config() was called */
    struct cli_text *texts; /* of cli_typed() */
};

/* The whole program. sections: all of curvine.yaml. Returns the exit status. */
int cli_main(int argc, char **argv, const struct option_section *const *sections);

/*
 * Rewrite cv:// URLs and the lines of the Rust Curvine (cli/habits.def). The words begin with the program's name and
 * end with NULL. Returns CLI_OK with a new array, which the caller frees, or reports why cv refuses the line.
 */
int cli_translate(struct cli *cli, int *count, char ***words);

/* Read the flags in the words after argv[0], and call the command's function. A command may run another one so. */
int cli_run(struct cli *cli, const struct cli_command *command, int (*function)(struct cli *, int, char **), int argc,
            char **argv);

/* What --timeout does: calls of the command end by then, and so does the command, whatever holds it. Errors: -EINVAL. */
int cli_set_timeout(struct cli *cli, const char *duration);

/* The deadline for calls of a command: --timeout, else otherwise_ms. */
uint32_t cli_timeout_ms(const struct cli *cli, uint32_t otherwise_ms);

/* Report a wrong command line and how to get help. Returns CLI_USAGE. */
int cli_usage(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* What to do about an error, whatever failed with it; NULL: that depends. */
const char *cli_hint(struct cli *cli, int r);

/* Report what failed, why (r) and what to do (hint; NULL: as cli_hint() says), on stderr. Returns CLI_UNREACHABLE when r says
 * that nobody answers, else CLI_FAILED. */
int cli_fail(struct cli *cli, int r, const char *hint, const char *format, ...) __attribute__((format(printf, 4, 5)));

/* text with the cluster that is meant named in each command of cv it recommends: "cv raft status" is "cv --dir /x raft status".
 * For whatever people may type. Valid until the program ends. */
const char *cli_typed(struct cli *cli, const char *text);

/* Say something on stderr, with the commands in it as cli_typed() has them. */
void cli_say(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Read the response to a question that was asked on a terminal. */
bool cli_reads_yes(void);

/* Print o in the form asked for and free it. Returns CLI_OK, or reports and returns CLI_FAILED. */
int cli_print(struct cli *cli, struct out *o);

/* A table that is printed while it is made, for results of any length:
 *
 *     struct out *o = cli_flow(cli, columns, array_size(columns));
 *     for (...; r == 0; ...) {
 *         out_text(o, name); ...
 *         r = out_error(o);                          nobody reads on, or no memory: cli_print() says so
 *     }
 *     if (r < 0 && out_error(o) == 0) {
 *         cli_abandon(o);                            what is on stdout already becomes a whole document
 *         return cli_fail(cli, r, ...);
 *     }
 *     return cli_print(cli, o);
 */
struct out *cli_flow(struct cli *cli, const struct out_column *columns, uint32_t n);
void cli_abandon(struct out *o);

/* Write text to stdout as it is. Returns CLI_OK, or reports and returns CLI_FAILED. */
int cli_write(struct cli *cli, const struct buf *text);

/* For what is printed as it is found: the status of it, r saying how that went (0, or the error of the first write that failed;
 * -EPIPE is none). Writes out what stdio still has. */
int cli_printed(struct cli *cli, int r);

/* The configuration: defaults, file, global options. Read at the first call; mistakes are reported.
 * Errors: -CV_CONFIG_BAD, -ENOMEM. */
int cli_config(struct cli *cli, const struct config **ret);

/* As --set KEY=VALUE, before the first cli_config(). Errors: -ENOMEM. */
int cli_add_set(struct cli *cli, const char *key, const char *value);
/* The file cli_config() reads: --config, --dir, $CURVINE_CONFIG, the installed one, that of a local cluster; NULL: none,
 * all defaults. */
const char *cli_config_path(struct cli *cli);

/* Whether cv local made the cluster that is meant; its directory goes to dir. */
bool cli_is_local(struct cli *cli, char *dir, size_t size);

/* Help: the everyday commands; everything by groups; the commands that begin with one word; one command. */
void cli_help_overview(FILE *to);
void cli_help_all(FILE *to);
void cli_help_family(const char *first, FILE *to);
void cli_help_command(const struct cli_command *command, FILE *to);

/* Print the parameters of attachments with this scheme; NULL: of all. Returns a status. */
int cli_help_parameters(struct cli *cli, const char *scheme);

/* Append cv(1), for man. Errors: -ENOMEM. */
int cli_man_page(struct buf *out);

/* NULL: there is none of that name. */
const struct cli_command *cli_command_named(const char *name);

/* The command that words (NULL-terminated) begin with, and of how many words its name is; NULL: none. */
const struct cli_command *cli_find(char **words, int *ret_words);

/* Whether name is the first word of commands of two words; of this command. */
bool cli_is_family(const char *name);
bool cli_is_of_family(const struct cli_command *c, const char *name);

/* The same, and what people type out of habit (cli/habits.def): "ls" is "fs ls". */
const struct cli_command *cli_find_meant(char **words, int *ret_words);

/* What to type instead of a command that is none, or of an option ("-t", "--print") that c has not; NULL: nothing comes to mind. */
const char *cli_command_advice(char **words);
const char *cli_option_advice(const struct cli_command *c, const char *typed);
/* The same for an argument of a command that takes none. */
const char *cli_argument_advice(const struct cli_command *c);

/* Report that there is no such command and what is near. Returns CLI_USAGE. */
int cli_unknown(struct cli *cli, char **words);

/* What commands do; argv ends with NULL. */
#define CMD(group, id, name, args, summary, rows, examples) int cmd_##id(struct cli *cli, int argc, char **argv);
#include "cli/commands.def"
#undef CMD
