/* SPDX-License-Identifier: Apache-2.0 */
/* Translates command lines of the Rust project named Curvine into ours. It splits a line into arguments and options,
 * finds its row in habits.def, and writes our words. A line that no row matches stays as it was typed. */
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <unistd.h>

#include "base/syntax/namespace_path.h"
#include "base/syntax/setting.h"
#include "cli/cli.h"
#include "cli/host/mounts.h"
#include "cli/rpc/connect.h"

/* Two columns of habits.def. places: which arguments may be namespace paths without a colon. overlap: when such a path
 * means the namespace, and not this host. */
enum places { EACH, FIRST, LAST };
enum overlap { NO_OVERLAP, READS, CHANGES, TAKES_LOCAL, ATTACHES, DETACHES };
enum effect { TRANSLATED, IGNORED, REFUSED };

#define SAME(...)
#define COMMAND(...)
#define OPTION(...)
#define ARGUMENT(...)

static const struct line_row {
    const char *typed, *ours, *implied;
    enum overlap overlap;
    enum places places;
    const char *uri_flag;
} line_rows[] = {
#define RUST_LINE(...) {__VA_ARGS__},
#define RUST_OPTION(...)
#include "cli/habits.def"
#undef RUST_LINE
#undef RUST_OPTION
};

static const struct rust_option {
    const char *line, *typed;
    enum effect effect;
    const char *text;
} rust_options[] = {
#define RUST_LINE(...)
#define RUST_OPTION(...) {__VA_ARGS__},
#include "cli/habits.def"
#undef RUST_LINE
#undef RUST_OPTION
};

/* An argument, or an option with its value. */
struct token {
    char *word, *next; /* the word as typed; `next` is the option's value, if that is a separate word */
    struct text name;  /* an option's name, or the KEY of "-c KEY=VALUE"; empty for an argument */
    const char *value;
    struct text mistyped; /* the KEY, if the option's value is a mistyped KEY=VALUE */
    bool is_key, is_command;
};

struct line {
    struct cli *cli;
    struct token *tokens;
    size_t n;
    const struct cli_command *command; /* our command, as far as the typed words name one */
    bool is_rust;                      /* the line has a word that only the Rust Curvine knows */
    bool failed;                       /* out of memory */
    struct buf out;                    /* the translated words, as an array of char * */
};

/* Formats a new word, which is valid until the program ends. */
static __attribute__((format(printf, 2, 3))) char *format_word(struct line *l, const char *format, ...)
{
    static char nothing[1];
    va_list args;
    va_start(args, format);
    const size_t size = (size_t)vsnprintf(NULL, 0, format, args) + 1;
    va_end(args);
    struct cli_text *t = malloc(sizeof(*t) + size);
    l->failed |= !t;
    if (!t)
        return nothing;
    va_start(args, format);
    vsnprintf(t->text, size, format, args);
    va_end(args);
    t->next = l->cli->texts;
    l->cli->texts = t;
    return t->text;
}

/* Takes the next word from a text of habits.def. Returns an empty text at the end. */
static struct text next_word(const char **p)
{
    const struct text word = {*p, (uint32_t)strcspn(*p, " ")};
    *p += word.n + ((*p)[word.n] == ' ');
    return word;
}

/* ---- matching rows ---- */

/* Returns whether an option matches a pattern. The pattern is NAME, NAME= for any value, or NAME=VALUE. An option whose
 * value has not been read yet matches by its name alone. */
static bool option_is(const struct token *t, struct text pattern)
{
    const char *equals = memchr(pattern.p, '=', pattern.n);
    const uint32_t n = equals ? (uint32_t)(equals - pattern.p) : pattern.n;
    if (!text_equal(t->name, (struct text){pattern.p, n}))
        return false;
    if (!equals)
        return !t->value;
    return !t->value || n + 1 == pattern.n ||
           text_equal(text_of(t->value), (struct text){equals + 1, pattern.n - n - 1});
}

static struct token *next_argument(const struct line *l, const struct token *after)
{
    for (size_t i = after ? (size_t)(after - l->tokens) + 1 : 0; i < l->n; i++)
        if (!l->tokens[i].name.n)
            return &l->tokens[i];
    return NULL;
}

static struct token *find_option(const struct line *l, struct text pattern)
{
    for (size_t i = 0; i < l->n; i++)
        if (option_is(&l->tokens[i], pattern))
            return &l->tokens[i];
    return NULL;
}

/* Returns whether the line begins with the pattern's arguments, and has the pattern's options. */
static bool line_is(const struct line *l, const char *pattern, bool marks_command)
{
    struct token *argument = NULL;
    for (struct text word; (word = next_word(&pattern)).n;) {
        struct token *t = *word.p == '-' ? find_option(l, word) : (argument = next_argument(l, argument));
        if (*word.p == '$')
            return !t;
        if (!t || (*word.p != '-' && !text_equal(text_of(t->word), word)))
            return false;
        t->is_command |= marks_command;
    }
    return true;
}

static const struct rust_option *rust_option_of(const struct line *l, const struct token *t)
{
    for (const struct rust_option *o = rust_options; o < rust_options + array_size(rust_options); o++) {
        const char *names = o->typed;
        for (struct text name; (name = next_word(&names)).n;)
            if (option_is(t, name) && line_is(l, o->line, false))
                return o;
    }
    return NULL;
}

/* ---- splitting the line ---- */

/* Returns our flag with this letter, or with a long name that begins with `name`. */
static const struct flag_row *flag_of(const struct line *l, struct text name)
{
    const struct flag_row *tables[] = {l->command ? l->command->flags : cli_global_flags, cli_global_flags};
    const struct flag_row *abbreviated = NULL;
    for (size_t i = 0; i < array_size(tables); i++)
        for_each_row (row, tables[i]) {
            if (name.p[1] != '-' && strchr(row->letters, name.p[1]))
                return row;
            if (name.p[1] != '-' || !row->name || strncmp(row->name, name.p + 2, name.n - 2) != 0)
                continue;
            if (!row->name[name.n - 2])
                return row;
            abbreviated = abbreviated ?: row;
        }
    return abbreviated;
}

static bool takes_value(const struct line *l, struct text name)
{
    const struct rust_option *o = rust_option_of(l, &(struct token){.name = name});
    const struct flag_row *row = o ? NULL : flag_of(l, name);
    return o ? strchr(o->typed, '=') != NULL : row && row->value;
}

/* Returns whether a group of short flags must be split. Letters such as "-lH" stay in one word, unless one of them
 * needs translation or a value. */
static bool needs_splitting(const struct line *l, const char *word)
{
    for (const char *p = word + 1; *p; p++) {
        const struct token t = {.name = {(char[]){'-', *p}, 2}};
        if (rust_option_of(l, &t))
            return true;
        if (takes_value(l, t.name))
            return !p[1] || *p == 'c';
        if (!flag_of(l, t.name))
            break;
    }
    return false;
}

static bool is_rust_key(struct text name)
{
    for (const struct rust_option *o = rust_options; o < rust_options + array_size(rust_options); o++) {
        const char *names = o->typed;
        for (struct text pattern; (pattern = next_word(&names)).n;)
            if (*pattern.p != '-' && option_is(&(struct token){.name = name}, pattern))
                return true;
    }
    return false;
}

/* Returns whether the name looks like a key of a bucket, even an unknown or misspelled one. */
static bool resembles_key(struct line *l, struct text name)
{
    const char *word = format_word(l, TEXT_FMT, TEXT_ARG(name));
    return !strchr(word, '/') &&
           fnmatch("@(@(s3|oss|hdfs|webhdfs).*|*[._]@(key|secret|token))", word, FNM_EXTMATCH) == 0;
}

static bool takes_parameter(const struct line *l, struct text name)
{
    const struct flag_row *row = flag_of(l, name);
    return row && row->value && strcmp(row->value, "NAME=VALUE") == 0;
}

/* Reads "-c KEY=VALUE", which is a parameter of a bucket in the Rust Curvine. In cv, -c names a file. Also notes a KEY
 * that lacks its '=' or follows -s, since later messages would quote its value as a file, a tier or an argument. */
static void read_key(struct line *l, struct token *t)
{
    const bool is_config =
        text_equal(t->name, TEXT("-c")) || (t->name.n > 5 && strncmp("--config", t->name.p, t->name.n) == 0);
    if (!t->value || (is_config && access(t->value, F_OK) == 0))
        return;
    const char *key = t->value + (*t->value == '='); /* skip the first '=' of -c=KEY=VALUE */
    const struct text name = setting_name(key);
    const size_t n = strcspn(key, "=/");
    const bool has_equals = n && key[n] == '=';
    bool is_mistyped;
    if (!is_config)
        is_mistyped = (text_equal(t->name, TEXT("-s")) || (key[name.n] != '=' && takes_parameter(l, t->name))) &&
                      resembles_key(l, name);
    else if (!key[name.n])
        is_mistyped = is_rust_key(name); /* only an exact key, since s3.conf may be a file */
    else
        is_mistyped = key[name.n] != '=' && (has_equals || resembles_key(l, name)) &&
                      fnmatch("*.@(yaml|yml|toml)", key, FNM_EXTMATCH) != 0;
    if (is_mistyped && name.n) {
        t->mistyped = name;
    } else if (is_config && has_equals) {
        t->name = (struct text){key, (uint32_t)n};
        t->value = key + n + 1;
        t->is_key = true;
    }
}

/* Adds the option in `word` to the line's tokens. Returns whether it has taken the following word, `next`, as its
 * value. */
static bool add_option(struct line *l, char *word, char *next)
{
    const bool is_long = word[1] == '-';
    struct token t = {.word = word, .name = {word, is_long ? (uint32_t)strcspn(word, "=") : 2}};
    const bool has_value = takes_value(l, t.name);
    if (!is_long && !has_value && word[2] && word[2] != '-' && needs_splitting(l, word)) {
        t.word = format_word(l, "%.2s", word);
        l->tokens[l->n++] = t;
        char *rest = format_word(l, "-%s", word + 2);
        return !l->failed && add_option(l, rest, next);
    }
    if (word[t.name.n] && (is_long || has_value))
        t.value = word + t.name.n + is_long;
    else if (has_value)
        t.value = t.next = next;
    read_key(l, &t);
    l->tokens[l->n++] = t;
    return t.next;
}

static void split(struct line *l, char **words)
{
    bool has_options = true;
    for (int n; *words && !l->failed; words++) {
        if (has_options && strcmp(*words, "--") == 0) {
            l->tokens[l->n++] = (struct token){*words, NULL, text_of(*words)};
            has_options = false;
        } else if (has_options && (*words)[0] == '-' && (*words)[1]) {
            words += add_option(l, words[0], words[1]);
        } else {
            has_options &= !l->command || !cli_has_program(l->command);
            if (!next_argument(l, NULL))
                l->command = cli_find_meant(words, &n);
            l->tokens[l->n++] = (struct token){*words};
        }
    }
}

/* ---- paths ---- */

/* Returns whether this host lacks even the first directory of the path. It tests with readlink(), which sends no
 * request to a mount there, since the mount may hang. */
static bool is_foreign(const char *path)
{
    char top[PATH_MAX], target[1];
    const size_t slashes = strspn(path, "/");
    snprintf(top, sizeof(top), "%.*s", (int)(slashes + strcspn(path + slashes, "/")), path);
    return readlink(top, target, sizeof(target)) < 0 && errno == ENOENT;
}

static bool is_uri(const struct token *t)
{
    return !t->name.n && !strchr(":/", t->word[0]) && strstr(t->word, "://") && !namespace_url_rest(t->word);
}

static bool has_uri(const struct line *l)
{
    for (size_t i = 0; i < l->n; i++)
        if (is_uri(&l->tokens[i]))
            return true;
    return false;
}

static bool is_rust_user(const struct line *l)
{
    const char *file = getenv("CURVINE_CONF_FILE");
    return l->is_rust || (file && *file);
}

/* Returns whether this path without a colon means the namespace. */
static bool lacks_colon(struct line *l, const struct line_row *row, const char *path)
{
    char local[PATH_MAX];
    switch (row->overlap) {
    case READS: return is_rust_user(l) || is_foreign(path) || strcmp(path, "/") == 0;
    case CHANGES: return is_rust_user(l) || is_foreign(path);
    case TAKES_LOCAL:
        return is_foreign(path) || (is_rust_user(l) && !cli_begins_in_mount(format_word(l, "%s/.", path)));
    case ATTACHES: return l->is_rust && has_uri(l);
    case DETACHES: return is_rust_user(l) && mounts_absolute(path, local, sizeof(local)) == -ENOENT;
    default: return true;
    }
}

/* Adds the leading colon to the arguments that are paths of the namespace. Returns whether one of them was spelled as
 * in the Rust Curvine. */
static bool translate_paths(struct line *l, const struct line_row *row)
{
    /* Skip a command with a VALUE argument, such as cv fs setxattr, which must store it unchanged. That command
     * translates its own URL through cli_path(). */
    const bool takes_paths =
        row || (l->command && (strstr(l->command->args, "PATH") || strstr(l->command->args, ":/")) &&
                !strstr(l->command->args, "VALUE"));
    bool found = false, is_first = true;
    for (struct token *t = NULL; takes_paths && (t = next_argument(l, t));) {
        if (t->is_command)
            continue;
        const char *rest = namespace_url_rest(t->word), *path = namespace_path(t->word);
        const bool is_place = row && (row->places == EACH || (row->places == FIRST ? is_first : !next_argument(l, t)));
        is_first = false;
        if (rest ? *path != '/' : *t->word != '/' || !is_place || !lacks_colon(l, row, path))
            continue;
        if (!rest && !l->is_rust && row->overlap == TAKES_LOCAL && is_foreign(path))
            cli_say(l->cli, "cv: this host has no '%s', so cv takes ':%s': " CLI_COLON_HINT "\n", path, path);
        found |= !rest || *rest != '/';
        t->word = format_word(l, ":%s", path);
    }
    return found;
}

/* ---- writing our line ---- */

static void put(struct line *l, char *word)
{
    l->failed |= buf_append(&l->out, &word, sizeof(word)) < 0;
}

/* Appends the words of a text of habits.def. A final "%" in a word stands for the value. With "%ms", a bare number
 * gets that unit. */
static void put_words(struct line *l, const char *text, const char *value)
{
    for (struct text word; (word = next_word(&text)).n;) {
        const char *mark = memchr(word.p, '%', word.n);
        const bool lacks_unit = mark && mark[1] == 'm' && !value[strspn(value, "0123456789")];
        put(l, format_word(l, "%.*s%s%s", mark ? (int)(mark - word.p) : (int)word.n, word.p, mark ? value : "",
                           lacks_unit ? "ms" : ""));
    }
}

/* Appends the translation of one token. The messages name an option without its value, because the value may be a
 * secret. */
static int put_token(struct line *l, const struct token *t)
{
    const struct rust_option *o = rust_option_of(l, t);
    if (t->mistyped.n)
        return cli_usage(l->cli, TEXT_FMT " " TEXT_FMT "...: expected %s", TEXT_ARG(t->name), TEXT_ARG(t->mistyped),
                         takes_parameter(l, t->name) ? "NAME=VALUE, with '=' after the name"
                         : is_rust_key(t->mistyped)  ? format_word(l, "-c " TEXT_FMT "=VALUE", TEXT_ARG(t->mistyped))
                                                     : "--param NAME=VALUE, as cv help parameters lists them");
    if (!o && t->is_key)
        return cli_usage(l->cli, "-c " TEXT_FMT "=...: %s", TEXT_ARG(t->name),
                         line_is(l, "mount", false)
                             ? "unknown key; give --param NAME=VALUE, as cv help parameters lists them"
                             : "no such file; a bucket's keys belong to cv mount URI :/PATH");
    if (!o) {
        put(l, t->word);
        if (t->next)
            put(l, t->next);
    } else if (o->effect == REFUSED) {
        return cli_usage(l->cli, TEXT_FMT ": %s", TEXT_ARG(t->name), o->text);
    } else if (strchr(o->typed, '=') && !t->value) {
        return cli_usage(l->cli, TEXT_FMT " needs a value", TEXT_ARG(t->name));
    } else if (o->effect == IGNORED) {
        cli_say(l->cli, "cv: " TEXT_FMT " has no effect: %s\n", TEXT_ARG(t->name), o->text);
    } else {
        put_words(l, o->text, t->value);
    }
    return CLI_OK;
}

static bool is_rust_option(const struct line *l, const struct token *t)
{
    if (!text_equal(t->name, TEXT("--conf")))
        return rust_option_of(l, t);
    const char *dot = t->value ? strrchr(t->value, '.') : NULL; /* with a YAML file, --conf abbreviates our --config */
    return dot && strcmp(dot, ".toml") == 0;
}

static int rewrite(struct line *l)
{
    const struct line_row *row = NULL;
    for (size_t i = 0; !row && i < array_size(line_rows); i++)
        if (line_is(l, line_rows[i].typed, false))
            row = &line_rows[i];
    if (row)
        line_is(l, row->typed, true);
    l->is_rust = row && row->overlap == NO_OVERLAP;
    for (size_t i = 0; i < l->n; i++)
        l->is_rust |= is_rust_option(l, &l->tokens[i]);
    const bool has_rust_path = translate_paths(l, row);
    const bool has_rust_uri = is_rust_user(l) && has_uri(l);
    bool has_command = false;
    int status = CLI_OK;
    for (const struct token *t = l->tokens; status == CLI_OK && t < l->tokens + l->n; t++) {
        if (!t->is_command) {
            if (row && row->uri_flag && is_uri(t))
                put_words(l, row->uri_flag, "");
            status = put_token(l, t);
        } else if (row && !has_command) {
            put_words(l, row->ours ?: row->typed, "");
            if (row->implied && (has_rust_path || (row->overlap == TAKES_LOCAL && (l->is_rust || has_rust_uri))))
                put_words(l, row->implied, "");
            has_command = true;
        }
    }
    return status;
}

int cli_translate(struct cli *cli, int *count, char ***words)
{
    size_t most = 1; /* the most tokens: each letter of a word may become one */
    for (int i = 1; i < *count; i++)
        most += (*words)[i][0] == '-' ? strlen((*words)[i]) + 1 : 1;
    struct token *tokens cleanup(freep) = calloc(most, sizeof(*tokens));
    struct line l = {.cli = cli, .tokens = tokens, .failed = !tokens};
    put(&l, (*words)[0]);
    split(&l, *words + (*count > 0));
    int status = l.failed ? CLI_OK : rewrite(&l);
    put(&l, NULL);
    if (status == CLI_OK && l.failed)
        status = cli_fail(cli, -ENOMEM, NULL, "read the command line");
    if (status != CLI_OK) {
        buf_fini(&l.out);
        return status;
    }
    *words = (char **)l.out.p;
    *count = (int)(l.out.n / sizeof(char *)) - 1;
    return CLI_OK;
}
