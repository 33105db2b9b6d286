/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints JSON and YAML with exact values, indented as jansson does. The text is written straight from the cells, since
 * a tree of a million rows takes gigabytes. Only OUT_JSON values are trees. YAML strings get JSON's quotes unless they
 * are plain words.
 */
#include <ctype.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <time.h>

#include "base/clock.h"
#include "cli/out/out_internal.h"
#include "conf/json.h"

#define INDENT   2
#define KEY_SIZE 64

/* ---- scalars ---------------------------------------------------------------------------------------------------- */

/* Escapes one character for a JSON string. */
static void put_escaped(struct out_sheet *s, unsigned c)
{
    /* Pairs of a character and the letter that follows its backslash. */
    static const char letters[] = "\"\"\\\\\bb\ff\nn\rr\tt";
    char text[8];
    const char *l = letters;
    while (*l && (unsigned char)*l != c)
        l += 2;
    snprintf(text, sizeof(text), *l ? "\\%c" : "\\u%04X", *l ? (unsigned)l[1] : c);
    out_puts(s, text);
}

/* Returns the character in the n bytes at p if YAML forbids it, or would take it for a line break or a byte order
 * mark. Otherwise returns 0. */
static unsigned unfit_for_yaml(const unsigned char *p, size_t n)
{
    const unsigned c = n == 2   ? (p[0] & 0x1fu) << 6 | (p[1] & 0x3fu)
                       : n == 3 ? (p[0] & 0xfu) << 12 | (p[1] & 0x3fu) << 6 | (p[2] & 0x3fu)
                                : 0;
    return c < 0xa0 || c == 0x2028 || c == 0x2029 || c == 0xfeff || c >= 0xfffe ? c : 0;
}

static void put_string(struct out_sheet *s, const char *text)
{
    const unsigned char *p = (const unsigned char *)text, *from = p;
    out_puts(s, "\"");
    while (*p) {
        bool plain = *p >= 0x20 && *p < 0x7f && *p != '"' && *p != '\\';
        size_t n = plain || *p < 0x80 ? 1 : utf8_length(p);
        const unsigned unfit = n > 1 ? unfit_for_yaml(p, n) : 0;
        if (plain || (n > 1 && !unfit)) {
            p += n;
            continue;
        }
        out_put(s, (const char *)from, (size_t)(p - from));
        if (n)
            put_escaped(s, unfit ?: *p);
        else
            out_puts(s, "\xef\xbf\xbd"); /* U+FFFD replaces invalid UTF-8 */
        from = p += n ?: 1;
    }
    out_put(s, (const char *)from, (size_t)(p - from));
    out_puts(s, "\"");
}

/* Returns the text of a cell if it is not UTF-8, or else NULL. A string cannot give such a name exactly, so the member
 * NAME_base64 follows it. */
static const char *inexact_text(const struct out *o, uint32_t i)
{
    const char *text = o->cells[i].kind == CELL_TEXT ? out_cell_text(o, &o->cells[i]) : "";
    for (const unsigned char *p = (const unsigned char *)text; *p;) {
        const size_t n = *p < 0x80 ? 1 : utf8_length(p);
        if (!n)
            return text;
        p += n;
    }
    return NULL;
}

static const char *base64_key(const char *name, char out[KEY_SIZE])
{
    snprintf(out, KEY_SIZE, "%s_base64", name);
    return out;
}

static void put_base64(struct out_sheet *s, const char *text)
{
    out_puts(s, "\"");
    for (size_t left = strlen(text), n; (n = min(left, (size_t)3)); text += n, left -= n) {
        unsigned char group[5];
        out_put(s, (const char *)group, (size_t)EVP_EncodeBlock(group, (const unsigned char *)text, (int)n));
    }
    out_puts(s, "\"");
}

static void put_time(struct out_sheet *s, uint64_t ns)
{
    char text[64];
    struct tm tm;
    struct timespec time = ns_to_timespec(ns);
    gmtime_r(&time.tv_sec, &tm);
    size_t n = strftime(text, sizeof(text), "\"%FT%T", &tm);
    snprintf(text + n, sizeof(text) - n, ".%09ldZ\"", time.tv_nsec);
    out_puts(s, text);
}

static void put_number(struct out_sheet *s, uint64_t value, enum out_type type)
{
    char text[32], *p = text + sizeof(text);
    int64_t number = (int64_t)value; /* JSON readers have signed integers */
    if (type == OUT_TIME)
        return put_time(s, value);
    if (type == OUT_BOOL)
        return out_puts(s, value ? "true" : "false");
    uint64_t rest = number < 0 ? -value : value;
    do
        *--p = (char)('0' + rest % 10);
    while (rest /= 10);
    if (number < 0)
        *--p = '-';
    out_put(s, p, (size_t)(text + sizeof(text) - p));
}

/* ---- json ------------------------------------------------------------------------------------------------------- */

static void new_line(struct out_sheet *s, int depth)
{
    out_puts(s, "\n");
    out_blanks(s, depth * INDENT);
}

/* Writes an OUT_JSON value, with its members indented to depth. */
static void put_tree(struct out_sheet *s, const json_t *value, int depth)
{
    char *text = json_dumps(value, JSON_ENCODE_ANY | JSON_INDENT(INDENT));
    if (!text)
        out_no_memory(s);
    /* A newline inside a JSON string is escaped, so this splits only between lines. */
    for (char *rest = text, *line; rest && (line = strsep(&rest, "\n"));) {
        out_puts(s, line);
        if (rest)
            new_line(s, depth);
    }
    free(text);
}

static void write_json_cell(const struct out *o, struct out_sheet *s, uint32_t i, int depth)
{
    const struct cell *c = &o->cells[i];
    switch ((enum cell_kind)c->kind) {
    case CELL_NOTHING: out_puts(s, "null"); break;
    case CELL_TEXT: put_string(s, out_cell_text(o, c)); break;
    case CELL_NUMBER: put_number(s, c->number, o->columns[i % o->n_columns].type); break;
    case CELL_JSON: put_tree(s, c->json, depth); break;
    }
}

static void write_json_document(const struct out *o, struct out_sheet *s, int depth);

static void write_json_key(struct out_sheet *s, const char *name, bool first, int depth)
{
    if (!first)
        out_puts(s, ",");
    new_line(s, depth);
    put_string(s, name);
    out_puts(s, ": ");
}

/* Writes the row that begins at cell i, and the children of a record. */
static void write_json_object(const struct out *o, struct out_sheet *s, uint32_t i, int depth)
{
    uint32_t n = min(o->n_columns, o->n - i), members = 0;
    out_puts(s, "{");
    for (uint32_t k = 0; k < n; k++) {
        write_json_key(s, o->columns[k].name, members++ == 0, depth + 1);
        write_json_cell(o, s, i + k, depth + 1);
        const char *inexact = inexact_text(o, i + k);
        if (inexact) {
            write_json_key(s, base64_key(o->columns[k].name, (char[KEY_SIZE]){}), false, depth + 1);
            put_base64(s, inexact);
        }
    }
    for (uint32_t k = 0; k < o->n_children; k++) {
        write_json_key(s, o->children[k].name, members++ == 0, depth + 1);
        write_json_document(o->children[k].out, s, depth + 1);
    }
    if (members)
        new_line(s, depth);
    out_puts(s, "}");
}

static void write_json_rows(const struct out *o, struct out_sheet *s, int depth, bool begun)
{
    for (uint32_t i = 0; i < o->n; i += o->n_columns) {
        out_puts(s, begun || i ? "," : "[");
        new_line(s, depth + 1);
        write_json_object(o, s, i, depth + 1);
    }
}

static void write_json_end(struct out_sheet *s, int depth, bool begun)
{
    if (begun)
        new_line(s, depth);
    out_puts(s, begun ? "]" : "[]");
}

static void write_json_document(const struct out *o, struct out_sheet *s, int depth)
{
    if (o->record)
        return write_json_object(o, s, 0, depth);
    write_json_rows(o, s, depth, false);
    write_json_end(s, depth, o->n);
}

/* ---- yaml ------------------------------------------------------------------------------------------------------- */

/* Returns whether a string needs no quotes in YAML, because no parser would read it as a number, a boolean or
 * syntax. */
static bool is_plain(const char *s)
{
    static const char *const words[] = {"true", "false", "yes", "no", "on", "off", "null", "y", "n", "nan", "inf"};
    if (!isalpha((unsigned char)*s) && *s != '/')
        return false;
    size_t n = 0;
    for (; s[n]; n++)
        if (!isalnum((unsigned char)s[n]) && !strchr("/._-+@%", s[n]))
            return false;
    for (size_t i = 0; n <= 5 && i < array_size(words); i++)
        if (strcasecmp(s, words[i]) == 0)
            return false;
    return true;
}

static void write_yaml_key(struct out_sheet *s, const char *name, int depth, bool beside_dash)
{
    out_blanks(s, beside_dash ? 1 : depth * INDENT);
    if (is_plain(name))
        out_puts(s, name);
    else
        put_string(s, name);
    out_puts(s, ":");
}

/* Writes an OUT_JSON value after "key:" or "-", at this depth. */
static void write_yaml_tree(struct out_sheet *s, const json_t *value, int depth, bool after_dash)
{
    const char *key;
    json_t *member;
    size_t i;
    if (json_array_size(value) == 0 && json_object_size(value) == 0) {
        out_puts(s, " ");
        if (json_is_string(value) && is_plain(json_string_value(value)))
            out_puts(s, json_string_value(value));
        else if (json_is_string(value))
            put_string(s, json_string_value(value));
        else
            put_tree(s, value, 0); /* JSON's scalars and empty containers are valid YAML */
        out_puts(s, "\n");
        return;
    }
    if (json_is_array(value) || !after_dash)
        out_puts(s, "\n");
    json_array_foreach(value, i, member)
    {
        out_blanks(s, depth * INDENT);
        out_puts(s, "-");
        write_yaml_tree(s, member, depth + 1, true);
    }
    bool beside_dash = after_dash; /* the first key of a list's item goes on the same line as the item's "-" */
    json_object_foreach ((json_t *)(uintptr_t)value, key, member) {
        write_yaml_key(s, key, depth, beside_dash);
        beside_dash = false;
        write_yaml_tree(s, member, depth + 1, false);
    }
}

static void write_yaml_cell(const struct out *o, struct out_sheet *s, uint32_t i, int depth)
{
    const struct cell *c = &o->cells[i];
    if (c->kind == CELL_JSON)
        return write_yaml_tree(s, c->json, depth, false);
    out_puts(s, " ");
    if (c->kind == CELL_TEXT && is_plain(out_cell_text(o, c)))
        out_puts(s, out_cell_text(o, c));
    else
        write_json_cell(o, s, i, depth);
    out_puts(s, "\n");
}

static void write_yaml_document(const struct out *o, struct out_sheet *s, int depth);

static void write_yaml_object(const struct out *o, struct out_sheet *s, uint32_t i, int depth, bool beside_dash)
{
    uint32_t n = min(o->n_columns, o->n - i);
    for (uint32_t k = 0; k < n; k++) {
        write_yaml_key(s, o->columns[k].name, depth, beside_dash && k == 0);
        write_yaml_cell(o, s, i + k, depth + 1);
        const char *inexact = inexact_text(o, i + k);
        if (inexact) {
            write_yaml_key(s, base64_key(o->columns[k].name, (char[KEY_SIZE]){}), depth, false);
            out_puts(s, " ");
            put_base64(s, inexact);
            out_puts(s, "\n");
        }
    }
    for (uint32_t k = 0; k < o->n_children; k++) {
        const struct out *child = o->children[k].out;
        write_yaml_key(s, o->children[k].name, depth, beside_dash && k + n == 0);
        out_puts(s, child->n || child->n_children ? "\n" : " ");
        write_yaml_document(child, s, depth + 1);
    }
}

static void write_yaml_rows(const struct out *o, struct out_sheet *s, int depth)
{
    for (uint32_t i = 0; i < o->n; i += o->n_columns) {
        out_blanks(s, depth * INDENT);
        out_puts(s, "-");
        write_yaml_object(o, s, i, depth + 1, true);
    }
}

static void write_yaml_document(const struct out *o, struct out_sheet *s, int depth)
{
    if (!o->n && !o->n_children)
        out_puts(s, o->record ? "{}\n" : "[]\n");
    else if (o->record)
        write_yaml_object(o, s, 0, depth, false);
    else
        write_yaml_rows(o, s, depth);
}

/* ---- both ------------------------------------------------------------------------------------------------------- */

void out_scripts(const struct out *o, struct out_sheet *s, enum out_form form)
{
    if (form == OUT_AS_YAML)
        return write_yaml_document(o, s, 0);
    write_json_document(o, s, 0);
    out_puts(s, "\n");
}

void out_scripts_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool begun)
{
    if (form == OUT_AS_YAML)
        write_yaml_rows(o, s, 0);
    else
        write_json_rows(o, s, 0, begun);
}

void out_scripts_end(struct out_sheet *s, enum out_form form, bool begun)
{
    if (form == OUT_AS_JSON) {
        write_json_end(s, 0, begun);
        out_puts(s, "\n");
    } else if (!begun) {
        out_puts(s, "[]\n");
    }
}
