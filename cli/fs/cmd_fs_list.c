/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs ls, stat and find list and search the namespace. */
#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/fs/modes.h"
#include "cli/rpc/connect.h"
#include "cli/units.h"
#include "client/tree/tree_walk.h"

#define ERROR_PATH 4400

static const struct out_column entry_columns[] = {
    {"mode", OUT_TEXT},
    {"links", OUT_NUMBER},
    {"owner", OUT_TEXT},
    {"group", OUT_TEXT},
    {"size", OUT_SIZE},
    {"modified", OUT_TIME},
    {"name", OUT_TEXT},
    {"type", OUT_TEXT, .wide = true},
    {"inode", OUT_NUMBER, .wide = true},
    {"changed", OUT_TIME, .wide = true},
};

static void add_entry(struct out *o, const struct curvine_attr *a, const char *name)
{
    char mode[11], owner[64];
    out_text(o, mode_format(a->mode, mode));
    out_number(o, a->nlink);
    out_text(o, user_format(a->uid, owner, sizeof(owner)));
    out_text(o, group_format(a->gid, owner, sizeof(owner)));
    out_number(o, a->size);
    out_number(o, a->mtime_ns);
    out_text(o, name);
    if (S_ISDIR(a->mode))
        out_colour(o, OUT_GOOD);
    out_text(o, type_name(a->mode));
    out_number(o, a->inode);
    out_number(o, a->ctime_ns);
}

/* ---- lines ------------------------------------------------------------------------------------------------------ */

/* Prints names one a line as they are found, for people and for xargs. */
struct lines {
    bool terminal; /* stdout is a terminal, so control characters in names are escaped */
    int error;     /* the first error of a write to stdout */
};

static int print_line(struct lines *l, const char *before, const char *name)
{
    char *shown cleanup(freep) = l->terminal ? out_printable(name) : NULL;
    if (l->terminal && !shown)
        return -ENOMEM;
    errno = 0;
    if (printf("%s%s\n", before, shown ? shown : name) < 0) /* raw: escaped for a terminal; scripts need the name */
        l->error = errno ? -errno : -EIO;
    return l->error;
}

/* ---- ls --------------------------------------------------------------------------------------------------------- */

struct listing {
    struct cli *cli;
    struct curvine *cv;
    bool recursive, itself;
    bool several;    /* several paths were given, so names show their path */
    struct out *out; /* the table of the listing; NULL: only names are printed */
    struct lines lines;
    const char *path; /* the directory that is being listed */
    size_t prefix;    /* the length of the prefix that is stripped from each path */
    bool any;         /* at least one path exists */
};

static int list_one(struct listing *l, const struct curvine_attr *a, const char *name)
{
    if (!l->out)
        return print_line(&l->lines, "", name);
    add_entry(l->out, a, name);
    return out_error(l->out);
}

static int list_below(const struct tree_entry *e, void *arg)
{
    struct listing *l = arg;
    return e->depth == 0 ? 0 : list_one(l, &e->attr, e->path + l->prefix);
}

static int list_entry(const struct curvine_dirent *e, void *arg)
{
    struct listing *l = arg;
    char name[ERROR_PATH];
    if (l->several)
        snprintf(name, sizeof(name), "%s%s%.*s", l->path, l->path[strlen(l->path) - 1] == '/' ? "" : "/",
                 (int)e->name.n, e->name.p);
    else
        snprintf(name, sizeof(name), "%.*s", (int)e->name.n, e->name.p);
    return list_one(l, &e->attr, name);
}

static int list_path(struct listing *l, const char *path)
{
    struct curvine_attr attr;
    char where[ERROR_PATH];
    int r = curvine_stat(l->cv, path, l->itself ? 0 : CURVINE_FOLLOW, &attr);
    snprintf(where, sizeof(where), "%s", path);
    l->path = path;
    l->prefix = l->several ? 0 : strcmp(path, "/") == 0 ? 1 : strlen(path) + (path[strlen(path) - 1] != '/');
    l->any |= r == 0;
    if (r == 0 && (l->itself || !S_ISDIR(attr.mode)))
        r = list_one(l, &attr, path);
    else if (r == 0 && l->recursive)
        r = tree_walk(l->cv, path, TREE_BEFORE, UINT32_MAX, list_below, l, where, sizeof(where));
    else if (r == 0)
        r = curvine_list(l->cv, attr.inode, list_entry, l); /* the entries come in the order of their names */
    if (r == 0 || l->lines.error || (l->out && out_error(l->out) < 0))
        return CLI_OK; /* the caller reports an error of the output when it prints */
    fflush(stdout);    /* print the results before the error */
    return cli_fail_path(l->cli, r, "list", where);
}

int cmd_fs_ls(struct cli *cli, int argc, char **argv)
{
    struct listing l = {.cli = cli,
                        .recursive = cli_flag(cli, "recursive"),
                        .itself = cli_flag(cli, "directory"),
                        .lines = {.terminal = isatty(STDOUT_FILENO)}};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    char **paths;
    int status = cli_connect_paths(cli, argv, &paths, &cv);
    if (status != CLI_OK)
        return status;
    l.cv = cv;
    l.several = paths[1];
    if (!cli_flag(cli, "names") || cli->form != OUT_TABLE)
        l.out = cli_flow(cli, entry_columns, array_size(entry_columns));
    for (char **p = paths; *p && !l.lines.error && (!l.out || out_error(l.out) == 0); p++)
        status = max(status, list_path(&l, *p + 1));
    if (!l.out)
        return max(status, cli_printed(cli, l.lines.error));
    if (l.several ? l.any : status == CLI_OK)
        return max(status, cli_print(cli, l.out));
    cli_abandon(l.out);
    return status;
}

/* ---- stat ------------------------------------------------------------------------------------------------------- */

static int stat_path(struct cli *cli, struct curvine *cv, const char *typed, int flags, struct out *o)
{
    struct curvine_attr a;
    int r = curvine_stat(cv, typed + 1, flags, &a);
    if (r < 0)
        return cli_fail_path(cli, r, "stat", typed + 1);
    char target[4096] = "", name[64], mode[32], letters[11];
    if (S_ISLNK(a.mode))
        curvine_readlink(cv, typed + 1, target, sizeof(target));
    out_text(o, typed);
    out_text(o, type_name(a.mode));
    out_number(o, a.inode);
    out_number(o, a.size);
    snprintf(mode, sizeof(mode), "%04o (%s)", a.mode & 07777, mode_format(a.mode, letters));
    out_text(o, mode);
    out_number(o, a.nlink);
    out_text(o, user_format(a.uid, name, sizeof(name)));
    out_text(o, group_format(a.gid, name, sizeof(name)));
    out_number(o, a.atime_ns);
    out_number(o, a.mtime_ns);
    out_number(o, a.ctime_ns);
    out_number(o, a.btime_ns);
    out_number(o, a.version);
    out_text(o, S_ISLNK(a.mode) ? target : NULL);
    return CLI_OK;
}

/* One path is printed as a record. Several paths are printed as several records for people, and as one array for
 * scripts. */
int cmd_fs_stat(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},      {"type", OUT_TEXT},     {"inode", OUT_NUMBER}, {"size", OUT_SIZE},
        {"mode", OUT_TEXT},      {"links", OUT_NUMBER},  {"owner", OUT_TEXT},   {"group", OUT_TEXT},
        {"accessed", OUT_TIME},  {"modified", OUT_TIME}, {"changed", OUT_TIME}, {"born", OUT_TIME},
        {"version", OUT_NUMBER}, {"target", OUT_TEXT},
    };
    const int flags = cli_flag(cli, "follow") ? CURVINE_FOLLOW : 0;
    if (argc == 0)
        return cli_usage(cli, "expected a path");
    struct curvine *cv cleanup(curvine_closep) = NULL;
    char **paths;
    int status = cli_connect_paths(cli, argv, &paths, &cv);
    if (status != CLI_OK)
        return status;
    bool array = paths[1] && (cli->form == OUT_AS_JSON || cli->form == OUT_AS_YAML);
    struct out *o = array ? out_table(columns, array_size(columns)) : NULL;
    for (char **p = paths; *p; p++) {
        struct out *one = array ? o : out_record(columns, array_size(columns));
        int r = stat_path(cli, cv, *p, flags, one);
        if (!array && r == CLI_OK) {
            if (p > paths)
                putchar('\n');
            r = cli_print(cli, one);
        } else if (!array) {
            out_free(one);
        }
        status = max(status, r);
    }
    return array ? max(status, cli_print(cli, o)) : status;
}

/* ---- find ------------------------------------------------------------------------------------------------------- */

struct find {
    struct out *out;    /* the output in all formats but the plain table */
    struct lines lines; /* the output in the plain table format */
    const char *name, *type;
    char size_sign, age_sign; /* '+' more, '-' less, '=' equal, 0: no filter */
    uint64_t size, age_ns, now_ns;
    uint64_t unit_ns; /* the unit of the age. Without a sign, ages are rounded down to it, as in find(1) */
};

static bool compare(char sign, uint64_t value, uint64_t with)
{
    return sign == '+' ? value > with : sign == '-' ? value < with : value == with;
}

static bool matches(const struct find *f, const struct tree_entry *e)
{
    if (f->name) {
        char name[256];
        snprintf(name, sizeof(name), "%.*s", (int)e->name.n, e->name.p);
        if (fnmatch(f->name, name, 0) != 0)
            return false;
    }
    if (f->type) {
        char type = S_ISREG(e->attr.mode) ? 'f' : S_ISDIR(e->attr.mode) ? 'd' : S_ISLNK(e->attr.mode) ? 'l' : 'o';
        if (!strchr(f->type, type))
            return false;
    }
    if (f->size_sign && !compare(f->size_sign, e->attr.size, f->size))
        return false;
    uint64_t age = (int64_t)f->now_ns > (int64_t)e->attr.mtime_ns ? f->now_ns - e->attr.mtime_ns : 0;
    if (f->age_sign == '=')
        return age >= f->age_ns && age - f->age_ns < f->unit_ns;
    return !f->age_sign || compare(f->age_sign, age, f->age_ns);
}

static int find_entry(const struct tree_entry *e, void *arg)
{
    struct find *f = arg;
    if (!matches(f, e))
        return 0;
    if (!f->out)
        return print_line(&f->lines, ":", e->path);
    out_text(f->out, e->path);
    out_text(f->out, type_name(e->attr.mode));
    out_number(f->out, e->attr.size);
    out_number(f->out, e->attr.mtime_ns);
    out_number(f->out, e->attr.inode);
    return out_error(f->out);
}

/* Parses an age for cv fs find, such as "12h", into its length and its unit. A bare number counts days, as in
 * find(1). */
static int parse_age(const char *value, uint64_t *ret_ms, uint64_t *ret_unit_ms)
{
    char days[32], one[32];
    bool bare = *value && !value[strspn(value, "0123456789")];
    snprintf(days, sizeof(days), "%.30sd", value);
    value = bare ? days : value;
    const char *unit = value + strlen(value);
    while (unit > value && !isdigit((unsigned char)unit[-1]))
        unit--;
    snprintf(one, sizeof(one), "1%.30s", unit);
    return parse_typed_ms(value, ret_ms) ?: parse_duration_ms(one, ret_unit_ms);
}

static char sign_of(const char **s)
{
    return **s == '+' || **s == '-' ? *(*s)++ : '=';
}

static int read_filters(struct cli *cli, struct find *find)
{
    find->name = cli_value(cli, "name");
    find->type = cli_value(cli, "type");
    for_each_flag (f, cli, "type")
        if (f->value[strspn(f->value, "fdl")])
            return cli_expected(cli, f, "f, d, l or several of them");
    for_each_flag (f, cli, "size") {
        const char *value = f->value;
        find->size_sign = sign_of(&value);
        if (parse_size(value, &find->size) < 0)
            return cli_expected(cli, f, "e.g. +1GiB, -4KiB or 0");
    }
    for_each_flag (f, cli, "mtime") {
        const char *value = f->value;
        uint64_t ms, unit_ms;
        find->age_sign = sign_of(&value);
        if (parse_age(value, &ms, &unit_ms) < 0)
            return cli_expected(cli, f, "an age such as -1h (younger) or +7d (older)");
        find->age_ns = ms * NS_PER_MS;
        find->unit_ns = unit_ms * NS_PER_MS;
    }
    return CLI_OK;
}

int cmd_fs_find(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT}, {"type", OUT_TEXT}, {"size", OUT_SIZE}, {"modified", OUT_TIME}, {"inode", OUT_NUMBER},
    };
    struct find f = {.now_ns = clock_wall_ns(), .lines.terminal = isatty(STDOUT_FILENO)};
    const uint64_t depth = cli_number(cli, "depth", UINT32_MAX);
    char **paths;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = read_filters(cli, &f) ?: cli_connect_paths(cli, argv, &paths, &cv);
    if (status != CLI_OK)
        return status;
    if (cli->form != OUT_TABLE)
        f.out = cli_flow(cli, columns, array_size(columns));
    for (; *paths; paths++) {
        char where[ERROR_PATH];
        int r = tree_walk(cv, *paths + 1, TREE_BEFORE, (unsigned)depth, find_entry, &f, where, sizeof(where));
        if (f.lines.error || (f.out && out_error(f.out) < 0))
            break;
        if (r == 0)
            continue;
        fflush(stdout); /* print the results before the error */
        status = max(status, cli_fail_path(cli, r, "search", where));
    }
    if (f.out && status != CLI_OK)
        cli_abandon(f.out);
    else
        status = max(status, f.out ? cli_print(cli, f.out) : cli_printed(cli, f.lines.error));
    return status;
}
