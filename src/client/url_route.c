/* SPDX-License-Identifier: Apache-2.0 */
#include "client/url_route.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <strings.h>

#include "base/cleanup.h"
#include "wire/meta_flags.h"

struct url {
    struct text scheme, authority;
    struct text key; /* without slashes at its end */
};

static const char *const aliases[][2] = {
    {"s3a", "s3"},   {"s3n", "s3"},   {"r2", "s3"},   {"gcs", "gs"},   {"cosn", "cos"},     {"abfs", "az"},
    {"abfss", "az"}, {"azure", "az"}, {"wasb", "az"}, {"wasbs", "az"}, {"webhdfs", "hdfs"}, {"swebhdfs", "hdfs"},
};

/* Takes what comes before the separator off the text, and the separator. */
static struct text split(struct text *rest, char separator)
{
    const char *at = rest->n ? memchr(rest->p, separator, rest->n) : NULL;
    const struct text first = {rest->p, at ? (uint32_t)(at - rest->p) : rest->n};
    *rest = at ? (struct text){at + 1, rest->n - first.n - 1} : TEXT("");
    return first;
}

static bool same_word(struct text a, struct text b)
{
    return a.n == b.n && strncasecmp(a.p, b.p, a.n) == 0;
}

static bool parse(struct text text, struct url *ret)
{
    ret->scheme = split(&text, ':');
    if (text.n < 2 || memcmp(text.p, "//", 2) != 0)
        return false;
    ret->key = (struct text){text.p + 2, text.n - 2};
    ret->authority = split(&ret->key, '/');
    while (ret->key.n && ret->key.p[ret->key.n - 1] == '/')
        ret->key.n--;
    for (size_t i = 0; i < array_size(aliases); i++)
        if (same_word(ret->scheme, text_of(aliases[i][0])))
            ret->scheme = text_of(aliases[i][1]);
    return true;
}

/* CONTAINER, or CONTAINER@ACCOUNT.HOST */
static bool same_container(const struct rec_attachment *a, struct text ours, struct text theirs)
{
    if (!text_equal(split(&ours, '@'), split(&theirs, '@')))
        return false;
    rec_for_each (attachment_param, p, &a->params)
        if (text_equal(p.name, TEXT("account")))
            ours = p.value;
    return !ours.n || !theirs.n || same_word(split(&ours, '.'), split(&theirs, '.'));
}

/* A NameNode has other ports for RPC and for HTTP. */
static bool names_host(struct text hosts, struct text theirs)
{
    const struct text wanted = split(&theirs, ':');
    while (hosts.n) {
        struct text host = split(&hosts, ',');
        if (same_word(split(&host, ':'), wanted))
            return true;
    }
    return false;
}

static bool covers(const struct rec_attachment *a, const struct url *top, const struct url *u)
{
    const uint32_t n = top->key.n;
    if (!same_word(top->scheme, u->scheme) || u->key.n < n || memcmp(u->key.p, top->key.p, n) != 0 ||
        (n && u->key.n > n && u->key.p[n] != '/'))
        return false;
    if (same_word(u->scheme, TEXT("az")))
        return same_container(a, top->authority, u->authority);
    return same_word(u->scheme, TEXT("hdfs")) ? names_host(top->authority, u->authority)
                                              : text_equal(top->authority, u->authority);
}

/* Other keys have escaped names in the namespace (ufs/ufs_escape.h). */
static bool is_path(struct text key)
{
    while (key.n) {
        const struct text name = split(&key, '/');
        if (name.n > NAME_MAX || (name.n <= 2 && memcmp(name.p, "..", name.n) == 0) ||
            (name.n >= 2 && memcmp(name.p, "%~", 2) == 0))
            return false;
    }
    return true;
}

int url_route(const struct wire_list *attachments, const char *url, struct curvine_place *ret)
{
    struct url u, top;
    struct text directory = {0};
    uint32_t longest = 0;
    int route = CURVINE_ROUTE_STORE;
    if (!parse(text_of(url), &u))
        return route;
    rec_for_each (attachment, a, attachments) {
        const int its =
            a.mode == ATTACHMENT_FS && a.flags & ATTACHMENT_WRITEBACK ? CURVINE_ROUTE_PATH : CURVINE_ROUTE_CACHE;
        if (!parse(a.uri, &top) || !covers(&a, &top, &u) || its < route || (its == route && top.key.n <= longest))
            continue;
        route = its;
        directory = a.path;
        longest = top.key.n;
    }
    if (route == CURVINE_ROUTE_STORE)
        return route;
    const uint32_t skipped = min(longest + (longest > 0), u.key.n);
    const struct text rest = {u.key.p + skipped, u.key.n - skipped};
    if (!is_path(rest) || (size_t)directory.n + 1 + rest.n >= sizeof(ret->path))
        return route == CURVINE_ROUTE_PATH ? -EINVAL : CURVINE_ROUTE_STORE;
    snprintf(ret->path, sizeof(ret->path), TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(directory), rest.n ? "/" : "",
             TEXT_ARG(rest));
    ret->top_length = directory.n;
    return route;
}

int url_is_listed(const char *list, const char *url)
{
    struct url u, top;
    const bool is_url = parse(text_of(url), &u);
    bool listed = strcmp(list, "all") == 0;
    for (struct text rest = listed || strcmp(list, "none") == 0 ? TEXT("") : text_of(list); rest.n;) {
        if (*rest.p == ' ' || !parse(split(&rest, ','), &top))
            return -EINVAL;
        listed |= is_url && covers(&(struct rec_attachment){0}, &top, &u);
    }
    return listed;
}
