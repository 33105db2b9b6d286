/* SPDX-License-Identifier: Apache-2.0 */
#include "client/url_route.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "wire/hidden_url.h"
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
    struct text host = ret->authority;
    if (same_word(ret->scheme, TEXT("oss"))) /* BUCKET.ENDPOINT: its buckets have no dots */
        ret->authority = split(&host, '.');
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

static bool same_store(const struct rec_attachment *a, const struct url *top, const struct url *u)
{
    if (!same_word(top->scheme, u->scheme))
        return false;
    if (same_word(u->scheme, TEXT("az")))
        return same_container(a, top->authority, u->authority);
    return same_word(u->scheme, TEXT("hdfs")) ? names_host(top->authority, u->authority)
                                              : text_equal(top->authority, u->authority);
}

static bool is_within(struct text key, struct text top)
{
    return key.n >= top.n && memcmp(key.p, top.p, top.n) == 0 && (!top.n || key.n == top.n || key.p[top.n] == '/');
}

/* What follows the first n bytes and their slash. */
static struct text rest_of(struct text key, uint32_t n)
{
    const uint32_t skipped = min(n + (n > 0), key.n);
    return (struct text){key.p + skipped, key.n - skipped};
}

static bool covers(const struct rec_attachment *a, const struct url *top, const struct url *u)
{
    return is_within(u->key, top->key) && same_store(a, top, u);
}

static bool has_mode_fs(const struct rec_attachment *a)
{
    return a->mode == ATTACHMENT_FS && a->flags & ATTACHMENT_WRITEBACK;
}

/* A URL, and its form for the attachments that the key does not reach. That is made when the first needs it. */
struct asked {
    const char *text;
    struct url plain, hidden;
    struct buf hidden_text;
};

static void asked_fini(struct asked *u)
{
    buf_fini(&u->hidden_text);
}

/* NULL: no memory. */
static const struct url *form_for(struct asked *u, const struct rec_attachment *a)
{
    if (a->path.n)
        return &u->plain;
    if (!u->hidden_text.n &&
        (url_hide(text_of(u->text), &u->hidden_text) < 0 ||
         !parse((struct text){(const char *)u->hidden_text.p, (uint32_t)u->hidden_text.n}, &u->hidden)))
        return NULL;
    return &u->hidden;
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
    struct asked asked cleanup(asked_fini) = {url};
    struct url top;
    struct text directory = {0};
    uint32_t longest = 0;
    bool hidden = false;
    int route = CURVINE_ROUTE_STORE;
    if (!parse(text_of(url), &asked.plain))
        return route;
    rec_for_each (attachment, a, attachments) {
        const int its = has_mode_fs(&a) ? CURVINE_ROUTE_PATH : CURVINE_ROUTE_CACHE;
        const struct url *u = form_for(&asked, &a);
        if (!u)
            return -ENOMEM;
        if (!parse(a.uri, &top) || !covers(&a, &top, u))
            continue;
        hidden |= !a.path.n;
        if (!a.path.n || its < route || (its == route && top.key.n <= longest))
            continue;
        route = its;
        directory = a.path;
        longest = top.key.n;
    }
    if (hidden && route != CURVINE_ROUTE_PATH)
        return -CV_OUTSIDE_SUBTREE;
    if (route == CURVINE_ROUTE_STORE)
        return route;
    const struct text rest = rest_of(asked.plain.key, longest);
    if (!is_path(rest) || (size_t)directory.n + 1 + rest.n >= sizeof(ret->path))
        return route == CURVINE_ROUTE_PATH ? -EINVAL : CURVINE_ROUTE_STORE;
    snprintf(ret->path, sizeof(ret->path), TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(directory), rest.n ? "/" : "",
             TEXT_ARG(rest));
    ret->top_length = directory.n;
    return route;
}

int url_below(const struct wire_list *attachments, const char *url, struct buf *names)
{
    struct asked asked cleanup(asked_fini) = {url};
    struct url top;
    if (!parse(text_of(url), &asked.plain))
        return 0;
    rec_for_each (attachment, a, attachments) {
        const struct url *u = form_for(&asked, &a);
        if (!u)
            return -ENOMEM;
        if (!has_mode_fs(&a) || !parse(a.uri, &top) || top.key.n == u->key.n || !is_within(top.key, u->key) ||
            !same_store(&a, &top, u))
            continue;
        struct text rest = a.path.n ? rest_of(top.key, u->key.n) : TEXT("");
        const struct text name = split(&rest, '/');
        if (buf_printf(names, TEXT_FMT "/", TEXT_ARG(name)) < 0)
            return -ENOMEM;
    }
    return 0;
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
