/* SPDX-License-Identifier: Apache-2.0 */
/* Matches URLs against the list of attachments: see url_route.h. */
#include "client/urls/url_route.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "attachment/hidden_url.h"
#include "wire/meta_flags.h"
#include "attachment/store_name.h"

/* Returns the text before the separator, and removes both from *rest. */
static struct text split(struct text *rest, char separator)
{
    const char *at = rest->n ? memchr(rest->p, separator, rest->n) : NULL;
    const struct text first = {rest->p, at ? (uint32_t)(at - rest->p) : rest->n};
    *rest = at ? (struct text){at + 1, rest->n - first.n - 1} : TEXT("");
    return first;
}

/* Returns what follows the first n bytes of the key and their slash. */
static struct text rest_of(struct text key, uint32_t n)
{
    const uint32_t skipped = min(n + (n > 0), key.n);
    return (struct text){key.p + skipped, key.n - skipped};
}

static bool has_mode_fs(const struct rec_attachment *a)
{
    return a->mode == ATTACHMENT_FS && a->flags & ATTACHMENT_WRITEBACK;
}

/* A parsed URL. It also has a hidden form (url_hide()), made on first use, to compare with attachments that the key
 * may not see. */
struct parsed_url {
    const char *text;
    struct store_name plain, hidden;
    struct buf hidden_text;
};

static void parsed_url_fini(struct parsed_url *u)
{
    buf_fini(&u->hidden_text);
}

static bool parse(struct text url, const char *endpoint, struct store_name *ret)
{
    if (!store_name_parse(url, ret))
        return false;
    store_name_set_by_job(ret, text_of(endpoint));
    return true;
}

/* Returns the form of the URL to compare with the attachment `a`. If our access key may not see the attachment, the
 * leader reveals only a hidden form of its URL (url_hide()), so ours is hidden likewise. NULL: no memory. */
static const struct store_name *form_for(struct parsed_url *u, const struct rec_attachment *a)
{
    if (a->path.n)
        return &u->plain;
    if (!u->hidden_text.n &&
        (url_hide(text_of(u->text), &u->hidden_text) < 0 ||
         !parse((struct text){(const char *)u->hidden_text.p, (uint32_t)u->hidden_text.n}, NULL, &u->hidden)))
        return NULL;
    return &u->hidden;
}

/* Is the key a valid path as it is? Other keys have escaped names in the namespace (ufs/ufs_escape.h). */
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

/* The attachment that matches a URL best so far. */
struct choice {
    int route;
    struct store_name top;
    struct text directory;
    /* Obstacles to a clear choice. hidden: an attachment that may have the URL shows no path. unsure: one in mode fs
     * may or may not have the URL. ambiguous: two in mode fs match, and may be different stores. */
    bool hidden, unsure, ambiguous;
};

static void consider_attachment(struct choice *c, const struct rec_attachment *a, const struct store_name *u)
{
    const int route = has_mode_fs(a) ? CURVINE_ROUTE_PATH : CURVINE_ROUTE_CACHE;
    struct store_name top;
    if (a->freeze.state || !store_name_of(a->uri, &a->params, &top) || !store_name_is_within(u, &top))
        return; /* frozen attachments are skipped too, since a URL means the current object */
    const enum store_match match = store_compare(&top, u);
    c->hidden |= match != STORE_OTHER && !a->path.n;
    c->unsure |= match == STORE_UNSURE && has_mode_fs(a);
    if (match != STORE_SAME || !a->path.n)
        return;
    c->ambiguous |= has_mode_fs(a) && c->route == route && store_compare(&top, &c->top) != STORE_SAME;
    if (route < c->route || (route == c->route && top.key.n <= c->top.key.n))
        return;
    c->route = route;
    c->top = top;
    c->directory = a->path;
}

int url_route(const struct wire_list *attachments, const char *endpoint, const char *url, struct curvine_place *ret)
{
    struct parsed_url parsed cleanup(parsed_url_fini) = {url};
    struct choice c = {CURVINE_ROUTE_STORE};
    if (!parse(text_of(url), endpoint, &parsed.plain))
        return c.route;
    rec_for_each (attachment, a, attachments) {
        const struct store_name *u = form_for(&parsed, &a);
        if (!u)
            return -ENOMEM;
        consider_attachment(&c, &a, u);
    }
    if (c.hidden && c.route != CURVINE_ROUTE_PATH)
        return -CV_OUTSIDE_SUBTREE;
    if (c.ambiguous || (c.unsure && c.route != CURVINE_ROUTE_PATH))
        return -CV_WHICH_STORE;
    if (c.route == CURVINE_ROUTE_STORE)
        return c.route;
    const struct text rest = rest_of(parsed.plain.key, c.top.key.n);
    if (!is_path(rest) || (size_t)c.directory.n + 1 + rest.n >= sizeof(ret->path))
        return c.route == CURVINE_ROUTE_PATH ? -EINVAL : CURVINE_ROUTE_STORE;
    snprintf(ret->path, sizeof(ret->path), TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(c.directory), rest.n ? "/" : "",
             TEXT_ARG(rest));
    ret->top_length = c.directory.n;
    return c.route;
}

int url_below(const struct wire_list *attachments, const char *endpoint, const char *url, struct buf *names)
{
    struct parsed_url parsed cleanup(parsed_url_fini) = {url};
    struct store_name top;
    if (!parse(text_of(url), endpoint, &parsed.plain))
        return 0;
    rec_for_each (attachment, a, attachments) {
        const struct store_name *u = form_for(&parsed, &a);
        if (!u)
            return -ENOMEM;
        if (!has_mode_fs(&a) || !store_name_of(a.uri, &a.params, &top) || top.key.n == u->key.n ||
            !store_name_is_within(&top, u))
            continue;
        const enum store_match match = store_compare(&top, u);
        if (match == STORE_OTHER)
            continue;
        struct text rest = a.path.n && match == STORE_SAME ? rest_of(top.key, u->key.n) : TEXT("");
        const struct text name = split(&rest, '/');
        if (buf_printf(names, TEXT_FMT "/", TEXT_ARG(name)) < 0)
            return -ENOMEM;
    }
    return 0;
}

int url_is_listed(const char *list, const char *url)
{
    struct store_name u, top;
    const bool is_url = parse(text_of(url), NULL, &u);
    bool listed = strcmp(list, "all") == 0;
    for (struct text rest = listed || strcmp(list, "none") == 0 ? TEXT("") : text_of(list); rest.n;) {
        if (*rest.p == ' ' || !parse(split(&rest, ','), NULL, &top))
            return -EINVAL;
        listed |= is_url && store_name_is_within(&u, &top) && store_compare(&top, &u) == STORE_SAME;
    }
    return listed;
}
