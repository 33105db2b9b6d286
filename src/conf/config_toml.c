/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the masters' addresses from the TOML file of the Rust project named Curvine, and skips all other values.
 * A message never quotes the file, because the file may hold passwords.
 */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "conf/config_internal.h"

#define KEY_SIZE  256 /* a longer TOML key is truncated, which is harmless: all keys that we read are shorter */
#define DEPTH_MAX 32
#define HOSTS_MAX 16 /* one more than cluster.masters allows, so that a longer list is refused, not truncated */
#define BARE      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"

enum field { CLIENT_HOST, CLIENT_PORT, JOURNAL_HOST, MASTER_HOST, MASTER_PORT, FIELDS };

static const char *const field_keys[FIELDS] = {
    [CLIENT_HOST] = ".client.master_addrs.hostname",
    [CLIENT_PORT] = ".client.master_addrs.port",
    [JOURNAL_HOST] = ".journal.journal_addrs.hostname",
    [MASTER_HOST] = ".master.hostname",
    [MASTER_PORT] = ".master.rpc_port",
};

struct scanner {
    const char *p;
    struct text values[FIELDS][HOSTS_MAX];
    uint32_t count[FIELDS];
};

/* Skips blanks and comments, and then the character c if it comes next. */
static bool skip(struct scanner *s, char c)
{
    while (*(s->p += strspn(s->p, " \t\r\n")) == '#')
        s->p += strcspn(s->p, "\n");
    const bool found = *s->p == c;
    s->p += found && c;
    return found;
}

/* Reads a string without its quotes, or else a sequence of the characters in `bare`. Escapes stay, as an address has
 * none. */
static bool read_word(struct scanner *s, const char *bare, struct text *ret)
{
    const char quote = *s->p;
    if (quote != '"' && quote != '\'') {
        *ret = (struct text){s->p, (uint32_t)strspn(s->p, bare)};
        s->p += ret->n;
        return ret->n;
    }
    const size_t quotes = s->p[1] == quote && s->p[2] == quote ? 3 : 1;
    const char *start = s->p + quotes, *end = start;
    while (strncmp(end, s->p, quotes) != 0 || (quotes == 3 && end[3] == quote)) {
        if (!*end || (*end == '\n' && quotes == 1))
            return false;
        end += 1 + (*end == '\\' && quote == '"' && end[1]);
    }
    *ret = (struct text){start, (uint32_t)(end - start)};
    s->p = end + quotes;
    return true;
}

/* Appends a dotted key to the key of its table. */
static bool read_key(struct scanner *s, char key[KEY_SIZE])
{
    do {
        struct text part;
        const size_t n = strlen(key);
        if (skip(s, '\0') || !read_word(s, BARE, &part))
            return false;
        snprintf(key + n, KEY_SIZE - n, "." TEXT_FMT, TEXT_ARG(part));
    } while (skip(s, '.'));
    return true;
}

static bool read_pair(struct scanner *s, const char *table, unsigned depth);

/* Reads one TOML value. The items of an array count as repeated values of its key. */
static bool read_value(struct scanner *s, const char *key, unsigned depth)
{
    const char end = skip(s, '[') ? ']' : skip(s, '{') ? '}' : '\0';
    struct text word;
    if (end) {
        do {
            if (skip(s, end))
                return true;
            if (depth == DEPTH_MAX || !(end == ']' ? read_value : read_pair)(s, key, depth + 1))
                return false;
        } while (skip(s, ','));
        return skip(s, end);
    }
    if (!read_word(s, BARE "+.:", &word))
        return false;
    if (word.n == strlen("2027-01-31") && word.p[4] == '-' && s->p[0] == ' ' && isdigit((unsigned char)s->p[1]))
        s->p += strspn(s->p, "0123456789 :.+-Zz"); /* skip the time that may follow a date */
    for (enum field f = 0; f < FIELDS; f++)
        if (strcmp(key, field_keys[f]) == 0 && s->count[f] < HOSTS_MAX)
            s->values[f][s->count[f]++] = word;
    /* Refuse a master's address that is a plain value, not a table, rather than skip it. */
    return strcmp(key, ".client.master_addrs") != 0;
}

static bool read_pair(struct scanner *s, const char *table, unsigned depth)
{
    char key[KEY_SIZE];
    snprintf(key, sizeof(key), "%s", table);
    return read_key(s, key) && skip(s, '=') && read_value(s, key, depth);
}

static bool read_tables(struct scanner *s)
{
    char table[KEY_SIZE] = "";
    while (!skip(s, '\0')) {
        if (skip(s, '[')) {
            const bool is_array = skip(s, '[');
            table[0] = '\0';
            if (!read_key(s, table) || !skip(s, ']') || (is_array && !skip(s, ']')))
                return false;
        } else if (!read_pair(s, table, 0)) {
            return false;
        }
    }
    return true;
}

bool config_is_toml(const char *path)
{
    const char *dot = strrchr(path, '.');
    return dot && strcmp(dot, ".toml") == 0;
}

int config_load_toml(struct config *c, const char *name, const char *text)
{
    struct scanner s = {.p = text, .values = {[MASTER_HOST] = {TEXT("localhost")}, [MASTER_PORT] = {TEXT("8995")}}};
    if (!read_tables(&s)) {
        uint32_t line = 1;
        for (const char *p = text; p < s.p; p++)
            line += *p == '\n';
        return config_refuse(c, "%s:%u: not valid TOML, or no address such as {hostname = \"m1\", port = 8995}", name,
                             line);
    }
    if (s.count[CLIENT_HOST] != s.count[CLIENT_PORT])
        return config_refuse(c, "%s: client.master_addrs: each address needs a hostname and a port", name);
    if (!s.count[CLIENT_HOST] && !s.count[JOURNAL_HOST] && !s.count[MASTER_HOST] && !s.count[MASTER_PORT])
        return config_refuse(
            c, "%s: no master is named; add [client] master_addrs = [{hostname = \"m1\", port = 8995}]", name);

    /* Take the masters' hosts from the client's section, else the journal's, else the master's. The client of the Rust
     * project named Curvine has the same order. */
    const enum field hosts = s.count[CLIENT_HOST] ? CLIENT_HOST : s.count[JOURNAL_HOST] ? JOURNAL_HOST : MASTER_HOST;
    struct buf masters cleanup(buf_fini) = {};
    for (uint32_t i = 0; i == 0 || i < s.count[hosts]; i++) {
        const struct text host = s.values[hosts][i];
        const struct text port = hosts == CLIENT_HOST ? s.values[CLIENT_PORT][i] : s.values[MASTER_PORT][0];
        const bool is_ipv6 = memchr(host.p, ':', host.n) && host.p[0] != '[';
        if (buf_printf(&masters, "%s%s" TEXT_FMT "%s:" TEXT_FMT, i ? "," : "", is_ipv6 ? "[" : "", TEXT_ARG(host),
                       is_ipv6 ? "]" : "", TEXT_ARG(port)) < 0)
            return -ENOMEM;
    }
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    if (config_find(c->sections, TEXT("cluster"), TEXT("masters"), &ref, why) < 0)
        return config_refuse(c, "%s: %s", name, why);
    return buf_append(&masters, "", 1) ?: config_assign(c, ref, name, (const char *)masters.p, NULL, 0);
}
