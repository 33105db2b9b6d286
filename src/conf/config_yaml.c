/* SPDX-License-Identifier: Apache-2.0 */
/* Parses curvine.yaml with libyaml's events: one document, a mapping of sections, each a mapping of keys to scalars
 * or lists of scalars. Any other shape is reported with its line and skipped, so that one pass finds all mistakes.
 * Only a syntax error ends the pass. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include <yaml.h>

#include "base/error.h"
#include "base/log.h"
#include "base/syntax/unit.h"
#include "base/utf8.h"
#include "conf/config_internal.h"

/* A list longer than this is refused whatever the table says. */
#define LIST_ITEMS_MAX 1024
/* The deepest nesting that is parsed, because libyaml's time grows with the square of the depth. A configuration needs
 * three levels. */
#define DEPTH_MAX 32

struct reader {
    struct config *c;
    const char *name; /* the name of the file */
    const char *text; /* the whole content of the file */
    yaml_parser_t parser;
    yaml_event_t event; /* the current event, which the reader must free */
    bool ended;         /* the parser failed: no more events */
    int result;         /* the first error */
};

static uint32_t line_of(const struct reader *r)
{
    return (uint32_t)r->event.start_mark.line + 1;
}

static void note(struct reader *r, int error)
{
    if (error < 0 && r->result == 0)
        r->result = error;
}

#define refuse(r, line, format, ...)                                                                                   \
    note((r), config_refuse((r)->c, "%s:%u: " format, (r)->name, (line), ##__VA_ARGS__))

/* Returns whether the line is indented by a tab. Empty lines and comments may have tabs. */
static bool has_tab(const char *line)
{
    size_t blanks = strspn(line, " \t");
    return strchr(line, '\t') < line + blanks && strchr(line, '\t') && line[blanks] && line[blanks] != '#';
}

static bool has_odd(const char *line)
{
    return *config_odd(line) && line[strspn(line, " ")] != '#';
}

/* Finds the last line up to line `last` that satisfies is_so(), and copies it to `out`. Returns its number, or 0. That
 * locates a mistake, since libyaml reports only where it fails, which may be later. */
static uint32_t find_back(const struct reader *r, uint32_t last, bool (*is_so)(const char *line), char *out,
                          size_t size)
{
    uint32_t found = 0, number = 1;
    for (const char *p = r->text; p && number <= last; number++) {
        char line[256];
        snprintf(line, sizeof(line), "%.*s", (int)strcspn(p, "\n"), p);
        if (is_so(line)) {
            found = number;
            snprintf(out, size, "%s", line);
        }
        p = strchr(p, '\n');
        p = p ? p + 1 : NULL;
    }
    return found;
}

/* Reports a syntax error of libyaml with its line, in an administrator's words. */
static void refuse_syntax(struct reader *r)
{
    const yaml_parser_t *y = &r->parser;
    uint32_t line = (uint32_t)y->problem_mark.line + 1, begin = (uint32_t)y->context_mark.line + 1, other;
    char text[256];
    if (y->error == YAML_READER_ERROR) { /* libyaml has read ahead, so its position lies before the error */
        line = 1;
        for (const char *p = r->text; p < r->text + y->problem_offset; p++)
            line += *p == '\n';
    }
    if ((other = find_back(r, line, has_tab, text, sizeof(text))))
        refuse(r, other, "a tab at the beginning of the line: YAML wants blanks there");
    else if ((other = find_back(r, line, has_odd, text, sizeof(text))))
        refuse(r, other, "not valid YAML%s", config_odd(text));
    else if (y->context && strstr(y->context, "quoted scalar") && begin < line)
        refuse(r, begin, "not valid YAML: a quote that begins here has no end");
    else
        refuse(r, line, "not valid YAML: %s%s%s", y->context ? y->context : "", y->context ? ", " : "",
               y->problem ? y->problem : "unreadable");
}

/* Moves to the next event. Returns false at the end of the input, or after a syntax error. */
static bool next_event(struct reader *r)
{
    if (r->ended)
        return false;
    yaml_event_delete(&r->event);
    if (!yaml_parser_parse(&r->parser, &r->event)) {
        r->ended = true;
        memset(&r->event, 0, sizeof(r->event));
        if (r->parser.error == YAML_MEMORY_ERROR)
            note(r, -ENOMEM);
        else
            refuse_syntax(r);
        return false;
    }
    if (r->event.type == YAML_NO_EVENT) { /* the input has ended, or libyaml gave an event in spite of an error */
        r->ended = true;
        if (r->parser.error)
            note(r, -ENOMEM);
        return false;
    }
    return true;
}

/* Skips the value that the current event begins, up to its last event. */
static void skip(struct reader *r)
{
    uint64_t depth = 0;
    do {
        switch (r->event.type) {
        case YAML_MAPPING_START_EVENT:
        case YAML_SEQUENCE_START_EVENT: depth++; break;
        case YAML_MAPPING_END_EVENT:
        case YAML_SEQUENCE_END_EVENT: depth--; break;
        default: break;
        }
        if (depth > DEPTH_MAX) {
            refuse(r, line_of(r), "a value is nested more than %d levels deep", DEPTH_MAX);
            r->ended = true;
        }
    } while (depth && next_event(r));
}

/* Returns the text of a scalar event, or NULL if it holds a zero byte. */
static const char *scalar(const struct reader *r)
{
    const char *s = (const char *)r->event.data.scalar.value;
    return memchr(s, 0, r->event.data.scalar.length) ? NULL : s;
}

/* Returns whether the scalar is null, as for "key:" without a value. */
static bool scalar_is_null(const struct reader *r)
{
    const char *s = (const char *)r->event.data.scalar.value;
    return r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           (!*s || strcmp(s, "~") == 0 || strcmp(s, "null") == 0);
}

static void free_items(char **items)
{
    for (uint32_t i = 0; items[i]; i++)
        free(items[i]);
    free(items);
}

static void free_items_p(char ***items)
{
    if (*items)
        free_items(*items);
}

/* Reads the sequence that begins at the current event into the option. With a NULL option, only skips the sequence. */
static void read_list(struct reader *r, struct option_ref ref, const char *where)
{
    uint32_t line = line_of(r), n = 0;
    char **items cleanup(free_items_p) = calloc(LIST_ITEMS_MAX + 1, sizeof(*items));
    if (!items)
        return note(r, -ENOMEM);
    bool good = true;
    while (next_event(r) && r->event.type != YAML_SEQUENCE_END_EVENT) {
        const char *s = r->event.type == YAML_SCALAR_EVENT ? scalar(r) : NULL;
        if (!s || n == LIST_ITEMS_MAX) {
            if (good)
                refuse(r, line_of(r), "%s.%s: %s", ref.section->name, ref.option->name,
                       s ? "too many items" : "an item must be plain text");
            good = false;
            skip(r);
            continue;
        }
        items[n] = strdup(s);
        if (!items[n])
            return note(r, -ENOMEM);
        n++;
    }
    if (!good || r->ended)
        return;
    if (ref.option->type != OPTION_LIST)
        refuse(r, line, "%s.%s: a list where one %s is expected", ref.section->name, ref.option->name,
               option_type_name(ref.option->type));
    else
        note(r, config_assign(r->c, ref, where, NULL, items, n));
}

/* Reads the value of a known key into its option. */
static void read_value(struct reader *r, struct option_ref ref, uint32_t line)
{
    char where[512];
    snprintf(where, sizeof(where), "%s:%u", r->name, line);
    const char *section = ref.section->name, *key = ref.option->name;
    switch (r->event.type) {
    case YAML_SCALAR_EVENT:
        if (scalar_is_null(r))
            refuse(r, line, "%s.%s: no value; leave the line out to get the default", section, key);
        else if (!scalar(r))
            refuse(r, line, "%s.%s: the value holds a zero byte", section, key);
        else if (ref.option->type != OPTION_DURATION || !unit_resembles_months(scalar(r)))
            note(r, config_assign(r->c, ref, where, scalar(r), NULL, 0));
        else if (r->c->is_strict)
            refuse(r, line, "%s.%s: " UNIT_NOT_MONTHS, section, key);
        else
            log_warn(0, "%s: ignoring %s.%s, because " UNIT_NOT_MONTHS, where, section, key);
        return;
    case YAML_SEQUENCE_START_EVENT: return read_list(r, ref, where);
    case YAML_ALIAS_EVENT: return refuse(r, line, "%s.%s: YAML aliases are not supported", section, key);
    default:
        refuse(r, line, "%s.%s: a mapping where one %s is expected", section, key, option_type_name(ref.option->type));
        skip(r);
    }
}

/* Reads a section's mapping, from its first event to its last. */
static void read_section(struct reader *r, struct config_section *filled, const struct option_section *s)
{
    while (next_event(r) && r->event.type != YAML_MAPPING_END_EVENT) {
        uint32_t line = line_of(r);
        const char *key = r->event.type == YAML_SCALAR_EVENT ? scalar(r) : NULL;
        if (!key) {
            refuse(r, line, "%s: a key must be plain text", s->name);
            skip(r);
            if (next_event(r))
                skip(r);
            continue;
        }
        struct option_ref ref = {};
        char why[OPTION_MESSAGE_MAX];
        bool known = config_find(r->c->sections, text_of(s->name), text_of(key), &ref, why) == 0;
        if (!known && !r->c->allows_unknown)
            refuse(r, line, "%s.%.64s: %s%s", s->name, key, why, config_odd(key));
        uint32_t *seen = known ? &filled->seen[ref.option - s->options] : NULL;
        if (known && *seen) {
            refuse(r, line, "%s.%s: given twice, first on line %u", s->name, ref.option->name, *seen);
            known = false;
        } else if (known) {
            *seen = line;
        }
        if (!next_event(r))
            return;
        if (known)
            read_value(r, ref, line);
        else
            skip(r);
    }
}

/* Reads the top mapping, from its first event to its last. */
static void read_sections(struct reader *r)
{
    while (next_event(r) && r->event.type != YAML_MAPPING_END_EVENT) {
        uint32_t line = line_of(r);
        const char *name = r->event.type == YAML_SCALAR_EVENT ? scalar(r) : NULL;
        const struct option_section *s = name ? option_find_section(r->c->sections, text_of(name)) : NULL;
        struct config_section *filled = NULL;
        if (!name) {
            refuse(r, line, "the name of a section must be plain text");
            skip(r);
        } else if (!s) {
            char why[OPTION_MESSAGE_MAX];
            struct option_ref ref;
            (void)config_find(r->c->sections, text_of(name), TEXT(""), &ref, why);
            if (!r->c->allows_unknown)
                refuse(r, line, "%.64s: %s%s", name, why, config_odd(name));
        } else {
            for (uint32_t i = 0; r->c->sections[i]; i++)
                if (r->c->sections[i] == s)
                    filled = &r->c->filled[i];
            assert(filled);
            if (filled->seen_section)
                refuse(r, line, "%s: given twice, first on line %u", s->name, filled->seen_section);
            filled->seen_section = line;
        }
        if (!next_event(r))
            return;
        if (!s) {
            skip(r);
        } else if (r->event.type == YAML_MAPPING_START_EVENT) {
            read_section(r, filled, s);
        } else if (r->event.type != YAML_SCALAR_EVENT || !scalar_is_null(r)) {
            refuse(r, line, "%s: a section is a mapping of keys to values", s->name);
            skip(r);
        }
    }
}

static void read_document(struct reader *r)
{
    bool any = false;
    while (next_event(r) && r->event.type != YAML_STREAM_END_EVENT) {
        switch (r->event.type) {
        case YAML_DOCUMENT_START_EVENT:
            if (any)
                refuse(r, line_of(r), "a second YAML document");
            any = true;
            break;
        case YAML_MAPPING_START_EVENT: read_sections(r); break;
        case YAML_SCALAR_EVENT:
            if (scalar_is_null(r))
                break; /* an empty document: all defaults */
            __attribute__((fallthrough));
        case YAML_SEQUENCE_START_EVENT:
        case YAML_ALIAS_EVENT:
            refuse(r, line_of(r), "expected sections (%s: and so on)",
                   r->c->sections[0] ? r->c->sections[0]->name : "");
            skip(r);
            break;
        default: break;
        }
    }
}

int config_load_text(struct config *c, const char *name, const char *p, size_t n)
{
    for (uint32_t i = 0; i < c->n; i++) {
        memset(c->filled[i].seen, 0, sizeof(*c->filled[i].seen) * c->sections[i]->n);
        c->filled[i].seen_section = 0;
    }
    struct buf text cleanup(buf_fini) = {};
    char why[128];
    uint32_t line;
    int read = utf8_read(p, n, &text, &line, why, sizeof(why));
    if (read == -EILSEQ)
        return config_refuse(c, "%s:%u: %s", name, line, why);
    if (read < 0)
        return read;
    if (config_is_toml(name))
        return config_load_toml(c, name, (const char *)text.p);
    struct reader r = {.c = c, .name = name, .text = (char *)text.p};
    if (!yaml_parser_initialize(&r.parser))
        return -ENOMEM;
    yaml_parser_set_encoding(&r.parser, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&r.parser, text.p, text.n);
    read_document(&r);
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    return r.result;
}

int config_load_all(struct config *c, const char *path)
{
    char host[4096];
    const char *test_defaults = secure_getenv("CV_TEST_DEFAULTS");
    int r = config_host_path(path, host, sizeof(host));
    if (r == 0 && test_defaults)
        r = config_load(c, test_defaults);
    if (r == 0 && access(host, F_OK) == 0)
        r = config_load(c, host);
    return r == 0 && path ? config_load(c, path) : r;
}

int config_load(struct config *c, const char *path)
{
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    struct stat st;
    if (fd < 0 || fstat(fd, &st) < 0)
        return config_refuse(c, "%s: %s", path, cv_error_text(errno));
    if (!S_ISREG(st.st_mode) || st.st_size > CONFIG_FILE_MAX)
        return config_refuse(c, "%s: not a configuration file (a regular file of at most 1 MiB)", path);
    size_t n = (size_t)st.st_size;
    char *p cleanup(freep) = malloc(n + 1);
    if (!p)
        return -ENOMEM;
    ssize_t got = pread(fd, p, n, 0);
    if (got < 0)
        return config_refuse(c, "%s: %s", path, cv_error_text(errno));
    return config_load_text(c, path, p, (size_t)got);
}

int config_read(struct config *c, const char *path, const char *const *sets, uint32_t n)
{
    int r = config_load_all(c, path);
    for (uint32_t i = 0; i < n; i++) {
        int set = config_set(c, sets[i]);
        r = r < 0 ? r : set;
    }
    return r < 0 ? r : config_check(c);
}
