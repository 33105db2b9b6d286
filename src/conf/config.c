/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration of one process: its values, their origins, its errors, and where its files are (config.h). */
#include "conf/config.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/error.h"
#include "base/printable.h"
#include "base/syntax/setting.h"
#include "base/syntax/unit.h"
#include "base/utf8.h"
#include "conf/config_internal.h"
#include "conf/nearest.h"

static uint32_t section_index(const struct config *c, const struct option_section *s)
{
    uint32_t i = 0;
    while (c->sections[i] != s) {
        assert(c->sections[i]); /* the section must belong to this configuration */
        i++;
    }
    return i;
}

struct config *config_free(struct config *c)
{
    if (!c)
        return NULL;
    for (uint32_t i = 0; i < c->n; i++) {
        struct config_section *s = &c->filled[i];
        for (uint32_t j = 0; s->values && j < c->sections[i]->n; j++)
            option_clear(&c->sections[i]->options[j], s->values);
        free(s->values);
        for (uint32_t j = 0; s->origins && j < c->sections[i]->n; j++)
            free(s->origins[j]);
        free(s->origins);
        free(s->seen);
    }
    free(c->filled);
    buf_fini(&c->errors);
    free(c);
    return NULL;
}

int config_new(const struct option_section *const *sections, struct config **ret)
{
    struct config *c cleanup(config_free_p) = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    c->sections = sections;
    while (sections[c->n])
        c->n++;
    c->filled = calloc(c->n + 1, sizeof(*c->filled));
    if (!c->filled) {
        c->n = 0;
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < c->n; i++) {
        struct config_section *s = &c->filled[i];
        s->values = calloc(1, sections[i]->size);
        s->origins = calloc(sections[i]->n + 1, sizeof(*s->origins));
        s->seen = calloc(sections[i]->n + 1, sizeof(*s->seen));
        if (!s->values || !s->origins || !s->seen)
            return -ENOMEM;
        for (uint32_t j = 0; j < sections[i]->n; j++) {
            int r = option_set_default(&sections[i]->options[j], s->values);
            if (r < 0)
                return r;
        }
    }
    *ret = take(c);
    return 0;
}

int config_refuse(struct config *c, const char *format, ...)
{
    if (c->error_count++ >= CONFIG_ERRORS_MAX)
        return -CV_CONFIG_BAD;
    char line[1024], shown[sizeof(line)];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    printable_copy(text_of(line), shown, sizeof(shown));
    (void)buf_printf(&c->errors, "%s\n", shown);
    return -CV_CONFIG_BAD;
}

const char *config_errors(struct config *c)
{
    if (c->error_count > CONFIG_ERRORS_MAX && !c->errors_closed) {
        (void)buf_printf(&c->errors, "and %u more\n", c->error_count - CONFIG_ERRORS_MAX);
        c->errors_closed = true;
    }
    if (buf_reserve(&c->errors, 1) < 0)
        return c->error_count ? "out of memory\n" : "";
    c->errors.p[c->errors.n] = 0;
    return (const char *)c->errors.p;
}

const char *config_odd(const char *s)
{
    static _Thread_local char said[64];
    const char *name;
    said[0] = 0;
    if (utf8_lookalike(s, &name))
        snprintf(said, sizeof(said), " (it has %s)", name);
    return said;
}

/* Writes a message such as "unknown section, did you mean 'worker'?" to `why`. */
static int suggest(const char *what, const char *word, char *why)
{
    if (word)
        snprintf(why, OPTION_MESSAGE_MAX, "unknown %s, did you mean '%s'?", what, word);
    else
        snprintf(why, OPTION_MESSAGE_MAX, "unknown %s", what);
    return -ENOENT;
}

int config_find(const struct option_section *const *sections, struct text section, struct text key,
                struct option_ref *ret, char *why)
{
    const struct option_section *s = option_find_section(sections, section);
    if (!s) {
        struct nearest near = {.wanted = section};
        for (; *sections; sections++)
            nearest_offer(&near, (*sections)->name);
        return suggest("section", near.word, why);
    }
    const struct option_def *o = option_find(s, key);
    if (!o) {
        for (; *sections; sections++)
            if (option_find(*sections, key)) {
                snprintf(why, OPTION_MESSAGE_MAX, "unknown key, it belongs to section '%s'", (*sections)->name);
                break;
            }
        struct nearest near = {.wanted = key};
        for (uint32_t i = 0; i < s->n; i++)
            nearest_offer(&near, s->options[i].name);
        return near.word || !*sections ? suggest("key", near.word, why) : -ENOENT;
    }
    *ret = (struct option_ref){s, o};
    return 0;
}

int config_set_origin(struct config *c, struct option_ref ref, const char *origin)
{
    struct config_section *s = &c->filled[section_index(c, ref.section)];
    char **at = &s->origins[ref.option - ref.section->options];
    char *copy = strdup(origin);
    if (!copy)
        return -ENOMEM;
    free(*at);
    *at = copy;
    return 0;
}

int config_assign(struct config *c, struct option_ref ref, const char *where, const char *value, char *const *items,
                  uint32_t n)
{
    void *values = c->filled[section_index(c, ref.section)].values;
    int r = value ? option_set(ref.option, values, value) : option_set_list(ref.option, values, items, n);
    if (r == 0)
        return config_set_origin(c, ref, where);
    if (r != -EINVAL)
        return r;
    struct buf allowed cleanup(buf_fini) = {};
    struct buf usual cleanup(buf_fini) = {};
    if (option_allowed(ref.option, &allowed) < 0 || option_format_default(ref.option, &usual) < 0)
        return -ENOMEM;
    char shown[OPTION_WRITTEN_MAX + 8] = "this list";
    const char *bad = value;
    for (uint32_t i = 0; !bad && i < n; i++) /* find the first invalid item of a list */
        bad = option_fits(ref.option, items[i]) ? NULL : items[i];
    if (bad)
        snprintf(shown, sizeof(shown), "'%.*s'", OPTION_WRITTEN_MAX, bad);
    return config_refuse(c, "%s: %s.%s: %s is not allowed%s: %.*s (default %.*s)", where, ref.section->name,
                         ref.option->name, shown, bad ? config_odd(bad) : "", (int)allowed.n, (char *)allowed.p,
                         (int)usual.n, (char *)usual.p);
}

int config_set(struct config *c, const char *assignment)
{
    const char *dot = strchr(assignment, '.'), *equals = assignment + setting_name(assignment).n;
    if (!dot || *equals != '=' || equals < dot) /* leave out the value, which may be a secret for another flag */
        return config_refuse(c, "--set %.*s%s: expected section.key=value", (int)(equals - assignment) + !!*equals,
                             assignment, *equals ? "..." : "");
    struct text section = {assignment, (uint32_t)(dot - assignment)}, key = {dot + 1, (uint32_t)(equals - dot - 1)};
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    if (config_find(c->sections, section, key, &ref, why) < 0)
        return config_refuse(c, "--set: %.*s: %s", (int)(equals - assignment), assignment, why);
    if (ref.option->type == OPTION_DURATION && unit_resembles_months(equals + 1))
        return config_refuse(c, "--set %s: " UNIT_NOT_MONTHS, assignment);
    return config_assign(c, ref, "--set", equals + 1, NULL, 0);
}

/* Returns where the option that an error message is about was set: the origin of the first non-default option that
 * `sentence` names. NULL: all are at their defaults. */
static const char *origin_of(const struct config *c, uint32_t section, const char *sentence)
{
    const struct option_section *s = c->sections[section];
    for (const char *p = sentence; *p;) {
        size_t n = strcspn(p, " :,");
        const struct option_def *o = option_find(s, (struct text){p, (uint32_t)n});
        const char *origin = o ? c->filled[section].origins[o - s->options] : NULL;
        if (origin)
            return origin;
        p += n + strspn(p + n, " :,");
    }
    return NULL;
}

int config_check(struct config *c)
{
    int result = 0;
    for (uint32_t i = 0; i < c->n; i++) {
        char why[OPTION_MESSAGE_MAX] = "";
        int r = c->sections[i]->check ? c->sections[i]->check(c->filled[i].values, why, sizeof(why)) : 0;
        const char *origin = r < 0 ? origin_of(c, i, why) : NULL;
        if (r < 0)
            result = config_refuse(c, "%s%s%s.%s", origin ? origin : "", origin ? ": " : "", c->sections[i]->name, why);
    }
    return result;
}

const struct option_section *const *config_sections(const struct config *c)
{
    return c->sections;
}

const void *config_values(const struct config *c, const struct option_section *s)
{
    return c->filled[section_index(c, s)].values;
}

const char *config_origin(const struct config *c, struct option_ref ref)
{
    const char *origin = c->filled[section_index(c, ref.section)].origins[ref.option - ref.section->options];
    return origin ? origin : "default";
}

void config_diff(const struct config *a, const struct config *b, void (*fn)(void *arg, struct option_ref ref),
                 void *arg)
{
    assert(a->sections == b->sections);
    for (uint32_t i = 0; i < a->n; i++)
        for (uint32_t j = 0; j < a->sections[i]->n; j++) {
            struct option_ref ref = {a->sections[i], &a->sections[i]->options[j]};
            if (!option_equal(ref.option, a->filled[i].values, b->filled[i].values))
                fn(arg, ref);
        }
}

const char *config_installed_path(void)
{
    static _Thread_local char beside[PATH_MAX];
    char program[PATH_MAX - 32];
    ssize_t n = readlink("/proc/self/exe", program, sizeof(program) - 1);
    program[max(n, (ssize_t)0)] = 0;
    for (int i = 0; i < 2 && strrchr(program, '/'); i++) /* strip two components: the program is PREFIX/bin/cv */
        *strrchr(program, '/') = 0;
    snprintf(beside, sizeof(beside), "%s/etc/curvine/curvine.yaml", program);
    return access(beside, F_OK) == 0 ? beside : "/etc/curvine/curvine.yaml";
}

const char *config_default_path(void)
{
    const char *path = getenv("CURVINE_CONFIG");
    return path && *path ? path : config_installed_path();
}

int config_local_dir(const char *given, char *out, size_t size)
{
    const char *home = getenv("HOME");
    int n;
    given = given ? given : getenv("CURVINE_LOCAL");
    if (given && given[0] == '/') {
        n = snprintf(out, size, "%s", given);
    } else if (given) {
        char here[4096];
        if (!getcwd(here, sizeof(here)))
            return -errno;
        n = snprintf(out, size, "%s/%s", here, given);
    } else {
        if (!home || home[0] != '/')
            return -ENOENT;
        n = snprintf(out, size, "%s/.curvine", home);
    }
    while (n > 1 && n < (int)size && out[n - 1] == '/')
        out[--n] = '\0';
    return n >= (int)size || n > CONFIG_LOCAL_DIR_MAX ? -ENAMETOOLONG : 0;
}

bool config_local_is_set_up(const char *dir)
{
    char path[CONFIG_LOCAL_DIR_MAX + 32];
    snprintf(path, sizeof(path), "%s/cluster-id", dir);
    return access(path, F_OK) == 0;
}

const char *config_client_path(char *out, size_t size)
{
    const char *path = config_default_path(), *rust_path = getenv("CURVINE_CONF_FILE");
    char local[256];
    if (getenv("CURVINE_CONFIG") || access(path, F_OK) == 0)
        snprintf(out, size, "%s", path);
    else if (config_local_dir(NULL, local, sizeof(local)) == 0 && config_local_is_set_up(local))
        snprintf(out, size, "%s/curvine.yaml", local);
    else if (rust_path && *rust_path) /* last, the file of the Rust project named Curvine: a host may run both */
        snprintf(out, size, "%s", rust_path);
    else
        return NULL;
    return out;
}

void config_allow_unknown(struct config *c)
{
    c->allows_unknown = true;
}

int config_host_path(const char *path, char *out, size_t size)
{
    path = path ? path : config_default_path();
    const char *slash = strrchr(path, '/');
    int folder = slash ? (int)(slash - path) + 1 : 0;
    return snprintf(out, size, "%.*s" CONFIG_HOST_FILE, folder, path) < (int)size ? 0 : -ENAMETOOLONG;
}

int config_text(const struct config *c, const char *section, const char *key, char *out, size_t size)
{
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    struct buf b cleanup(buf_fini) = {};
    int r = config_find(config_sections(c), text_of(section), text_of(key), &ref, why);
    if (r == 0)
        r = option_format(ref.option, config_values(c, ref.section), &b);
    if (r < 0)
        return r;
    return snprintf(out, size, "%.*s", (int)b.n, (const char *)b.p) < (int)size ? 0 : -ENAMETOOLONG;
}

bool config_is_set(const struct config *c, const struct option_section *section, const char *key)
{
    return strcmp(config_origin(c, (struct option_ref){section, option_find(section, text_of(key))}), "default") != 0;
}

void config_be_strict(struct config *c)
{
    c->is_strict = true;
}
