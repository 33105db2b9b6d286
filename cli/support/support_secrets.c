/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes secrets from a text. Daemons neither log nor return secrets, but foreign text may hold them: a store's error,
 * a URL with a password, a helper's output. Quotes and backslashes stay in place, so JSON stays valid.
 */
#include <ctype.h>

#include "cli/support/support.h"

#define AWS_ID_BYTES  20
#define NAME_REST_MAX 32 /* the most characters of a name after the word that marks it as secret */
#define KNOWN_MIN     6  /* the shortest known secret that is searched for; a shorter one would match ordinary words */

static const char *const marks[] = {
    "secret", "token", "passw", "signature", "credential=", "authorization", "access_key", "access-key", "accesskey"};
static const char *const variables[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN",
                                        "AWS_CONTAINER_AUTHORIZATION_TOKEN"};

/* Returns the value in NAME=VALUE, NAME: VALUE, "NAME": "VALUE" or <NAME>VALUE. p points at the word in NAME that
 * marks a secret. */
static struct text value_after(const char *p, const char *mark)
{
    p += strcspn(mark, "=");
    for (unsigned i = 0; i < NAME_REST_MAX && (isalnum((unsigned char)*p) || *p == '_' || *p == '-'); i++)
        p++;
    bool json = *p == '"';
    p += strspn(p, "\\\"' \t");
    if (*p == '>') {
        size_t n = strcspn(++p, "<>\\\"\n");
        return (struct text){p, strncmp(p + n, "</", 2) == 0 ? (uint32_t)n : 0};
    }
    if (*p != '=' && *p != ':')
        return TEXT("");
    p += 1 + strspn(p + 1, " \t");
    size_t quotes = *p == '\\' && p[1] == '"' ? 2 : *p == '"' || *p == '\'';
    bool has_blanks = quotes || strcmp(mark, "authorization") == 0;
    p += quotes;
    return json && !quotes ? TEXT("")
                           : (struct text){p, (uint32_t)strcspn(p, has_blanks ? "\\\"'\r\n" : "\\\"'\r\n \t&<")};
}

/* Returns the secret that begins at p, or that follows a name or URL scheme at p. Returns an empty text if there is
 * none. */
static struct text secret_at(const char *p, const struct text *known)
{
    for (size_t i = 0; i < array_size(variables); i++)
        if (known[i].n >= KNOWN_MIN && strncmp(p, known[i].p, known[i].n) == 0)
            return (struct text){p, known[i].n};
    if (*p == ':' && strncmp(p, "://", 3) == 0) {
        const char *at = memrchr(p + 3, '@', strcspn(p + 3, "/\\\"\n "));
        return at ? (struct text){p + 3, (uint32_t)(at - p - 3)} : TEXT("");
    }
    if (*p == 'A' && (strncmp(p, "AKIA", 4) == 0 || strncmp(p, "ASIA", 4) == 0)) {
        size_t n = strspn(p, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789");
        return (struct text){p, n < AWS_ID_BYTES ? 0 : (uint32_t)n};
    }
    int first = tolower((unsigned char)*p);
    for (size_t i = 0; i < array_size(marks); i++)
        if (first == *marks[i] && strncasecmp(p, marks[i], strlen(marks[i])) == 0)
            return value_after(p, marks[i]);
    return TEXT("");
}

int support_without_secrets(struct text text, struct buf *out)
{
    struct buf copy cleanup(buf_fini) = {};
    struct text known[array_size(variables)];
    for (size_t i = 0; i < array_size(variables); i++)
        known[i] = text_of(getenv(variables[i]));
    int r = buf_append(&copy, text.p, text.n);
    if (r < 0 || (r = buf_append(&copy, "", 1)) < 0)
        return r;
    const char *done = (const char *)copy.p, *end = done + text.n;
    for (const char *p = done; r == 0 && p < end;) {
        struct text secret = secret_at(p++, known);
        if (!secret.n)
            continue;
        r = buf_append(out, done, (size_t)(secret.p - done));
        r = r < 0 ? r : buf_printf(out, "***");
        p = done = secret.p + secret.n;
    }
    return r < 0 ? r : buf_append(out, done, (size_t)(end - done));
}
