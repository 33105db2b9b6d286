/* SPDX-License-Identifier: Apache-2.0 */
/* cv config shows and checks options (conf/options.h) and configuration files. It works without a cluster. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/config/config_clash.h"
#include "cli/rpc/cluster_view.h"
#include "conf/options_doc.h"

/* Which options a command is about: all, or those of "SECTION" and "SECTION.KEY" arguments. */
struct selection {
    char **words;
};

static bool selected(const struct selection *s, struct option_ref ref)
{
    if (!s->words[0])
        return true;
    for (char **word = s->words; *word; word++) {
        size_t n = strlen(ref.section->name);
        if (strncmp(*word, ref.section->name, n) != 0)
            continue;
        if (!(*word)[n] || ((*word)[n] == '.' && strcmp(*word + n + 1, ref.option->name) == 0))
            return true;
    }
    return false;
}

/* Checks the arguments against the option tables. Returns CLI_OK, or reports the first unknown one. */
static int check_selection(struct cli *cli, const struct selection *s)
{
    for (char **word = s->words; *word; word++) {
        const char *dot = strchr(*word, '.');
        struct text section = {*word, (uint32_t)(dot ? dot - *word : (ssize_t)strlen(*word))};
        struct option_ref ref;
        char why[OPTION_MESSAGE_MAX];
        if (!dot && option_find_section(cli->sections, section))
            continue;
        if (config_find(cli->sections, section, dot ? text_of(dot + 1) : TEXT(""), &ref, why) < 0)
            return cli_usage(cli, "%s: %s", *word, why);
    }
    return CLI_OK;
}

#define for_each_option(cli, ref)                                                                                      \
    for (uint32_t s_ = 0; (cli)->sections[s_]; s_++)                                                                   \
        for (uint32_t o_ = 0; o_ < (cli)->sections[s_]->n; o_++)                                                       \
            for (struct option_ref ref = {(cli)->sections[s_], &(cli)->sections[s_]->options[o_]}; ref.option;         \
                 ref.option = NULL)

/* Adds the text in b as a cell. r is the result of the function that formatted it; after an error the cell is empty. */
static void add_text(struct out *o, int r, struct buf *b)
{
    out_text(o, r == 0 && buf_append(b, "", 1) == 0 ? (char *)b->p : NULL);
}

static void add_key(struct out *o, struct option_ref ref)
{
    char key[128];
    snprintf(key, sizeof(key), "%s.%s", ref.section->name, ref.option->name);
    out_text(o, key);
}

static void add_value(struct out *o, const struct config *c, struct option_ref ref)
{
    struct buf shown cleanup(buf_fini) = {};
    struct buf exact cleanup(buf_fini) = {};
    const void *values = config_values(c, ref.section);
    int r = option_format(ref.option, values, &shown);
    if (r == 0)
        r = option_format_json(ref.option, values, &exact);
    if (r == 0)
        r = buf_append(&shown, "", 1);
    json_t *value = r == 0 ? json_loadb((char *)exact.p, exact.n, JSON_DECODE_ANY, NULL) : NULL;
    out_json(o, r == 0 ? (char *)shown.p : "", value);
}

static void add_default(struct out *o, struct option_ref ref)
{
    struct buf b cleanup(buf_fini) = {};
    int r = option_format_default(ref.option, &b);
    add_text(o, r, &b);
}

/* Reads one file, or only the defaults if path is NULL, into a new configuration. After a failure, that configuration
 * holds the error messages. */
static int load_file(struct cli *cli, const char *path, struct config **ret)
{
    int r = config_new(cli->sections, ret);
    if (r == 0 && path)
        r = config_load(*ret, path);
    return r < 0 ? r : config_check(*ret);
}

/* Converts "a\nb\n" to ["a", "b"]. */
static json_t *lines_to_json(const char *lines)
{
    json_t *array = json_array();
    while (array && *lines) {
        size_t n = strcspn(lines, "\n");
        json_array_append_new(array, json_stringn(lines, n));
        lines += n + (lines[n] == '\n');
    }
    return array;
}

int cmd_config_check(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"file", OUT_TEXT}, {"valid", OUT_BOOL}, {"problems", OUT_JSON}};
    if (argc > 1)
        return cli_usage(cli, "takes one file at most");
    const char *path = argv[0] ? argv[0] : cli_config_path(cli);
    struct buf problems cleanup(buf_fini) = {}, notes cleanup(buf_fini) = {};
    int r = config_problems(cli, path, &problems, &notes);
    if (r < 0)
        return cli_fail(cli, r, NULL, "configuration");
    bool valid = problems.n == 0;
    if (cli->form == OUT_AS_JSON || cli->form == OUT_AS_YAML) {
        struct out *o = out_record(columns, array_size(columns));
        out_text(o, path);
        out_number(o, valid);
        out_json(o, "", lines_to_json((char *)problems.p));
        int status = cli_print(cli, o);
        return status == CLI_OK && !valid ? CLI_FAILED : status;
    }
    if (!valid) {
        fprintf(stderr, "%s", (char *)problems.p); /* raw: lines that config.c has escaped */
        return CLI_FAILED;
    }
    if (path)
        print_text(stdout, "%s: valid\n", path);
    else
        printf("no configuration file: all options are at their defaults\n");
    if (notes.n)
        /* raw: lines that config.c has escaped */
        fprintf(stderr, "Not for daemons on the same host:\n%s", (char *)notes.p);
    return CLI_OK;
}

static bool any_is_dynamic(struct cli *cli, const struct selection *which)
{
    bool any = false;
    for_each_option(cli, ref) any |= ref.option->dynamic && selected(which, ref);
    return any;
}

/* Fetches the settings that cv config set has stored. The list borrows from *body. */
static struct wire_list read_settings(struct cli *cli, struct buf *body)
{
    struct cluster_view view cleanup(cluster_view_fini) = {};
    struct msg_roster_response a;
    struct rec_settings settings = {};
    (void)cluster_view_glance(cli, &view);
    int r = cluster_view_query(&view, MSG_roster, &(struct msg_roster){.skip = UINT32_MAX}, body);
    if (r == 0)
        r = msg_roster_response_decode(body->p, body->n, &a);
    if (r == 0)
        r = rec_settings_decode(a.settings.p, a.settings.n, &settings);
    if (r < 0 && !cluster_view_absent(&view))
        cli_say(cli, "cv config show: no leader answers, so this lacks what cv config set has changed\n");
    return settings.list;
}

/* Returns the value that cv config set has stored for this option on this host, or else the one for all hosts. */
static struct rec_setting setting_of(const struct wire_list *settings, struct option_ref ref)
{
    char key[128], host[HOST_NAME_MAX + 1] = "";
    struct rec_setting found = {};
    snprintf(key, sizeof(key), "%s.%s", ref.section->name, ref.option->name);
    (void)gethostname(host, sizeof(host) - 1);
    rec_for_each (setting, s, settings)
        if (text_equal(s.key, text_of(key)) && (s.host.n ? text_equal(s.host, text_of(host)) : !found.key.n))
            found = s;
    return found;
}

/* Adds the effective value and its origin. */
static void add_effective(struct out *o, const struct config *c, const struct wire_list *settings,
                          struct option_ref ref)
{
    struct config *with cleanup(config_free_p) = NULL;
    const struct rec_setting s = setting_of(settings, ref);
    const char *origin = config_origin(c, ref);
    char why[OPTION_MESSAGE_MAX];
    if (s.key.n && strcmp(origin, "--set") != 0 && config_with(c, s.key, s.value, &with, why) == 0)
        origin = s.host.n ? "cv config set --host" : "cv config set";
    add_value(o, with ? with : c, ref);
    out_text(o, origin);
    out_colour(o, strcmp(origin, "default") == 0 ? OUT_DIM : OUT_PLAIN);
}

int cmd_config_show(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"key", OUT_TEXT},
        {"value", OUT_JSON},
        {"origin", OUT_TEXT},
        {"default", OUT_TEXT, .wide = true},
        {"help", OUT_TEXT, .wide = true},
    };
    struct selection which = {argv};
    const struct config *c;
    int status = check_selection(cli, &which);
    if (status != CLI_OK)
        return status;
    if (cli_config(cli, &c) < 0)
        return CLI_USAGE;
    struct buf body cleanup(buf_fini) = {};
    const struct wire_list settings = any_is_dynamic(cli, &which) ? read_settings(cli, &body) : (struct wire_list){};
    struct out *o = out_table(columns, array_size(columns));
    for_each_option(cli, ref)
    {
        if (!selected(&which, ref))
            continue;
        add_key(o, ref);
        add_effective(o, c, &settings, ref);
        add_default(o, ref);
        out_text(o, ref.option->help);
    }
    return cli_print(cli, o);
}

struct diff {
    struct out *out;
    const struct config *from, *to;
};

static void add_difference(void *arg, struct option_ref ref)
{
    struct diff *d = arg;
    add_key(d->out, ref);
    add_value(d->out, d->from, ref);
    add_value(d->out, d->to, ref);
    out_text(d->out, config_origin(d->to, ref));
}

int cmd_config_diff(struct cli *cli, int argc, char **argv)
{
    static const struct out_column to_defaults[] = {
        {"key", OUT_TEXT}, {"default", OUT_JSON}, {"value", OUT_JSON}, {"origin", OUT_TEXT}};
    static const struct out_column two_files[] = {
        {"key", OUT_TEXT}, {"first", OUT_JSON}, {"second", OUT_JSON}, {"origin", OUT_TEXT}};
    int files = argc;
    if (files > 2)
        return cli_usage(cli, "takes two files at most");

    struct config *from cleanup(config_free_p) = NULL;
    struct config *named cleanup(config_free_p) = NULL;
    int r = load_file(cli, files == 2 ? argv[0] : NULL, &from);
    if (r == 0 && files)
        r = load_file(cli, argv[files - 1], &named);
    if (r < 0) {
        fprintf(stderr, "%s", named ? config_errors(named) : from ? config_errors(from) : "out of memory\n");
        return CLI_FAILED;
    }
    const struct config *to = named;
    if (!to && cli_config(cli, &to) < 0)
        return CLI_USAGE;
    struct diff d = {.out = files == 2 ? out_table(two_files, array_size(two_files))
                                       : out_table(to_defaults, array_size(to_defaults)),
                     .from = from,
                     .to = to};
    config_diff(from, to, add_difference, &d);
    return cli_print(cli, d.out);
}

/* Explains for people: the named options in full, the keys of the named sections, or the list of sections. */
static int explain_in_words(struct cli *cli, const struct selection *which)
{
    struct buf b cleanup(buf_fini) = {};
    int r = 0;
    if (!which->words[0]) {
        for (uint32_t i = 0; r == 0 && cli->sections[i]; i++)
            r = buf_printf(&b, "  %-10s %s\n", cli->sections[i]->name, cli->sections[i]->summary);
        if (r == 0)
            r = buf_printf(&b, "\nMore: cv config explain SECTION, cv config explain SECTION.KEY\n");
    }
    for (char **word = which->words; r == 0 && *word; word++) {
        const char *dot = strchr(*word, '.');
        const struct option_section *s =
            option_find_section(cli->sections, dot ? (struct text){*word, (uint32_t)(dot - *word)} : text_of(*word));
        if (word > which->words)
            r = buf_append(&b, "\n", 1);
        if (r == 0 && dot)
            r = options_explain((struct option_ref){s, option_find(s, text_of(dot + 1))}, &b);
        else if (r == 0)
            r = options_help(s, &b);
    }
    if (r < 0)
        return cli_fail(cli, r, NULL, "explain");
    return cli_write(cli, &b);
}

int cmd_config_explain(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"key", OUT_TEXT},  {"type", OUT_TEXT},    {"default", OUT_TEXT},
        {"live", OUT_BOOL}, {"allowed", OUT_TEXT}, {"help", OUT_TEXT},
    };
    struct selection which = {argv};
    int status = check_selection(cli, &which);
    if (status != CLI_OK)
        return status;
    if (cli->form == OUT_TABLE)
        return explain_in_words(cli, &which);
    struct out *o = out_table(columns, array_size(columns));
    for_each_option(cli, ref)
    {
        if (!selected(&which, ref))
            continue;
        struct buf allowed cleanup(buf_fini) = {};
        add_key(o, ref);
        out_text(o, option_type_name(ref.option->type));
        add_default(o, ref);
        out_number(o, ref.option->dynamic);
        add_text(o, option_allowed(ref.option, &allowed), &allowed);
        out_text(o, ref.option->help);
    }
    return cli_print(cli, o);
}

int cmd_config_sample(struct cli *cli, int argc, char **argv)
{
    const struct flag *form = cli_flag(cli, "markdown man");
    int (*write)(const struct option_section *const *sections, struct buf *out) = options_sample;
    if (form)
        write = flag_is(form, "man") ? options_man_page : options_markdown;
    if (argv[0])
        return cli_usage(cli, "takes no arguments");
    struct buf b cleanup(buf_fini) = {};
    int r = write(cli->sections, &b);
    if (r < 0)
        return cli_fail(cli, r, NULL, "sample");
    return cli_write(cli, &b);
}
