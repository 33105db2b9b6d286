/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The read-only driver of http:// and https://, for the files of a web server. Names come from index pages or a
 * manifest, sizes from one HEAD a file. A get compares ETag, time and size of its response before the first byte, since
 * If-Match fails on weak ETags.
 */
#include <stdio.h>

#include "base/error.h"
#include "base/log.h"
#include "ufs/http/http_index.h"
#include "ufs/ufs_tree.h"
#include "ufs/web/ufs_web.h"

#define HEADS_MAX 16 /* HEAD requests in flight at once for one directory */

struct http_store {
    struct ufs_http *pool;
    struct buf base;          /* the URL, with a final '/' and a zero */
    struct buf authorization; /* the Authorization header; empty: none */
    size_t origin_n;          /* the length of `base` up to and including the '/' after the host */
};

struct http_head {
    struct ufs_op op;
    struct http_job *of;
    struct ufs_entry *entry; /* the entry that this HEAD describes; NULL: the slot is free */
};

struct http_job {
    struct web_job web;
    void (*then)(struct http_job *j, int result);
    /* The state of a get. */
    struct ufs_identity identity;
    bool identified, checked;
    struct web_range range;
    /* The state of a directory's listing. */
    struct ufs_level *level; /* NULL: only check that the directory exists */
    size_t names, next;
    struct http_head *heads;
    unsigned running;
    int result;
    char key[]; /* has a spare byte for a '/' */
};

static struct http_job *job_of(struct web_job *web)
{
    return container_of(web, struct http_job, web);
}

static const char *manifest_of(const struct http_job *j)
{
    return ufs_param(j->web.op->ufs, "manifest");
}

/* ---- requests ---- */

/* Sets the headers of a request. Only the attachment's own server gets the Authorization header, not one that it
 * redirects to. */
static void set_headers(struct web_job *web)
{
    const struct http_store *s = web->op->ufs->impl;
    struct ufs_http_request *q = &web->http;
    q->header_count = 0;
    q->headers[q->header_count++] = "accept-encoding: identity";
    if (web->verb == UFS_GET)
        q->headers[q->header_count++] = job_of(web)->range.header;
    if (s->authorization.n && strncmp((char *)web->url.p, (char *)s->base.p, s->origin_n) == 0)
        q->headers[q->header_count++] = (char *)s->authorization.p;
}

static struct ufs_http *build(struct web_job *web)
{
    struct http_job *j = job_of(web);
    const struct http_store *s = web->op->ufs->impl;
    web_job_url(web, (char *)s->base.p, web->verb == UFS_LIST && *manifest_of(j) ? manifest_of(j) : j->key);
    web->http.method = web->verb == UFS_HEAD ? "HEAD" : "GET";
    web_range_prepare(&j->range);
    j->checked = false;
    set_headers(web);
    return s->pool;
}

static int result_of(const struct ufs_http_request *q)
{
    if (q->result < 0 || q->status / 100 == 2)
        return q->result == -CV_CANCELLED ? 0 : q->result;
    switch (q->status) {
    case 401:
    case 403: return -EACCES;
    case 404:
    case 410: return -ENOENT;
    case 416: return -CV_STALE_IDENTITY;
    default: return -CV_UFS_FAILED;
    }
}

static void on_response(struct web_job *web)
{
    struct http_job *j = job_of(web);
    int r = result_of(&web->http);
    bool no_index = web->verb == UFS_LIST && !*manifest_of(j) && (r == -ENOENT || r == -EACCES);
    if (web_is_passing(&web->http) && web_job_retry(web))
        return;
    if (r < 0)
        web_job_explain(web, "",
                        web->http.status == 401 ? "give or check the parameter authorization"
                        : no_index              ? "if the server has no index pages, give manifest=FILE"
                                                : "");
    j->then(j, r);
}

static void release(struct web_job *web)
{
    free(job_of(web)->heads);
    free(job_of(web));
}

static struct http_job *job_new(struct ufs_op *op, struct text key)
{
    static const struct web_kind kind = {build, set_headers, on_response, release};
    struct http_job *j = calloc(1, sizeof(*j) + key.n + sizeof("/"));
    if (!j)
        log_fatal(-ENOMEM, "ask %s", op->ufs->uri);
    if (key.n)
        memcpy(j->key, key.p, key.n);
    web_job_init(&j->web, op, &kind);
    j->web.key = j->key;
    return j;
}

static int on_piece(struct web_job *web, const void *p, size_t n);

static void send_request(struct http_job *j, enum ufs_verb verb, void (*then)(struct http_job *, int))
{
    j->web.verb = verb;
    j->web.piece = verb == UFS_GET ? on_piece : NULL;
    j->then = then;
    web_job_send(&j->web);
}

static int explain_failure(struct http_job *j, int result, const char *why)
{
    web_job_explain(&j->web, "", why);
    return result;
}

/* ---- files ---- */

/* Returns the identity that a response shows. The size is UINT64_MAX if the response lacks it. */
static struct ufs_identity identity_of(const struct ufs_http_request *q)
{
    struct ufs_identity id = {.mtime_ns = q->mtime_ns,
                              .size = (uint64_t)(q->status == 200 ? q->length : q->range_total)};
    memcpy(id.etag, q->etag, sizeof(id.etag));
    return id;
}

static int check_response(struct http_job *j)
{
    const struct ufs_http_request *q = &j->web.http;
    struct ufs_identity now = identity_of(q);
    if (now.size == UINT64_MAX && j->identified)
        now.size = j->identity.size;
    if (!now.mtime_ns)
        now.mtime_ns = j->identity.mtime_ns;
    if (j->identified && !ufs_identity_equal(&now, &j->identity))
        return -CV_STALE_IDENTITY;
    j->identity = now;
    j->identified = j->checked = true;
    return web_range_begin(&j->range, q);
}

static int on_piece(struct web_job *web, const void *p, size_t n)
{
    struct http_job *j = job_of(web);
    int r = j->checked ? 0 : check_response(j);
    return r < 0 ? r : web_range_give(&j->range, web->op, p, n);
}

static void on_got(struct http_job *j, int r)
{
    if ((r == 0 && j->range.left) || (r == -ENOENT && j->identified))
        r = explain_failure(j, -CV_STALE_IDENTITY, "the file is gone, or ends before what was asked for");
    web_job_end(&j->web, r);
}

static void http_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                     uint64_t n)
{
    struct http_job *j = job_new(op, key);
    j->identity = id ? *id : ufs_absent;
    j->identified = id;
    j->range = (struct web_range){offset, n};
    send_request(j, n ? UFS_GET : UFS_HEAD, on_got);
}

static void on_index(struct http_job *j, int r);

/* Handles the response to a stat. Some servers refuse HEAD, or omit the size from its response. Then a GET of the first
 * byte shows the size. */
static void on_stat(struct http_job *j, int r)
{
    const struct ufs_http_request *q = &j->web.http;
    struct ufs_entry *e = &j->web.op->entry;
    *e = (struct ufs_entry){.type = UFS_FILE, .identity = identity_of(q)};
    if (q->status == 416) { /* the file is empty */
        e->identity.size = 0;
        r = 0;
    }
    bool sizeless = r == 0 && e->identity.size == UINT64_MAX;
    if (r == -ENOENT || q->url[strcspn(q->url, "?") - 1] == '/' ||
        (q->status == 403 && j->web.verb == UFS_GET && *manifest_of(j))) {
        j->key[strlen(j->key)] = '/';
        send_request(j, UFS_LIST, on_index);
    } else if (j->web.verb == UFS_HEAD && (sizeless || q->status == 403 || q->status == 405 || q->status == 501)) {
        send_request(j, UFS_GET, on_stat);
    } else {
        web_job_end(&j->web,
                    sizeless ? explain_failure(j, -ENODATA, "the server does not say how long the file is") : r);
    }
}

static void http_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    send_request(job_new(op, key), key.n ? UFS_HEAD : UFS_LIST, key.n ? on_stat : on_index);
}

/* ---- directories ---- */

static void request_heads(struct http_job *j);

static void on_head(struct ufs_op *op)
{
    struct http_head *h = container_of(op, struct http_head, op);
    struct http_job *j = h->of;
    struct ufs_entry *e = take(h->entry);
    j->running--;
    e->identity = op->entry.identity;
    /* A file that the manifest names but the server lacks is reported as skipped (UFS_OTHER). Other missing names are
     * dropped silently, also a manifest's name with blanks around it, which was only one reading of its line. */
    const bool padded = strchr(" \t", e->key.p[0]) || strchr(" \t", e->key.p[e->key.n - 1]);
    if (op->result == -ENOENT && (padded || !*manifest_of(j))) {
        e->type = 0;
    } else if (op->result == -ENOENT || op->result == -EACCES || op->result == -ENODATA) {
        e->type = UFS_OTHER;
    } else if (op->result == 0 && op->entry.type == UFS_DIRECTORY) {
        ufs_entry_make_directory(e);
    } else if (op->result < 0 && j->result == 0) {
        j->result = op->result;
        memcpy(j->web.op->message, op->message, sizeof(op->message));
    }
    web_job_progress(&j->web);
    request_heads(j);
}

static void request_heads(struct http_job *j)
{
    struct ufs *u = ufs_newest(j->web.op->ufs);
    for (; j->next < j->level->count && j->running < HEADS_MAX && j->result == 0 && !j->web.cancelled; j->next++) {
        struct http_head *h = j->heads;
        if (j->level->entries[j->next].type != UFS_FILE)
            continue;
        while (h->entry)
            h++;
        *h = (struct http_head){.of = j,
                                .entry = &j->level->entries[j->next],
                                .op.deadline_ns = j->web.op->deadline_ns,
                                .op.watch = j->web.op->watch};
        j->running++;
        ufs_stat(u, &h->op, h->entry->key, on_head);
    }
    if (j->running)
        return;
    ufs_level_sort(j->level);
    web_job_end(&j->web, j->web.cancelled ? -ECANCELED : j->result);
}

static int add_name(void *arg, struct text name, bool directory)
{
    struct http_job *j = arg;
    j->names++;
    return j->level ? ufs_level_add(j->level, name, &(struct ufs_entry){.type = directory ? UFS_DIRECTORY : UFS_FILE})
                    : 0;
}

static int read_names(struct http_job *j)
{
    const struct http_names out = {add_name, j};
    char *document = (char *)j->web.response.p;
    if (!*manifest_of(j))
        return http_index_names(document, j->web.http.url, &out);
    int r = http_manifest_names(document, j->key, &out);
    if (r == -EILSEQ)
        return explain_failure(j, r, "save the manifest as UTF-8");
    if (r == -ENAMETOOLONG)
        return explain_failure(j, r, "the manifest has a line of more than 16 KiB: expected one path a line");
    return r == 0 && !j->names && *j->key ? -ENOENT : r;
}

static void on_index(struct http_job *j, int r)
{
    if (r == -ENOENT && *manifest_of(j)) /* a missing manifest must not look like a missing directory */
        r = -CV_UFS_FAILED;
    r = r ? r : read_names(j);
    j->web.op->entry = (struct ufs_entry){.type = UFS_DIRECTORY};
    if (r == 0 && j->level && !(j->heads = calloc(HEADS_MAX, sizeof(*j->heads))))
        r = -ENOMEM;
    if (r < 0 || !j->level) {
        web_job_end(&j->web, r);
        return;
    }
    ufs_level_sort(j->level);
    request_heads(j);
}

static void http_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l)
{
    struct http_job *j = job_new(op, text_of(l->directory));
    j->level = l;
    send_request(j, UFS_LIST, on_index);
}

static void on_checked(struct http_job *j, int r)
{
    r = r ? r : read_names(j);
    if (r == 0 && !j->names)
        r = explain_failure(
            j, -ENOENT,
            *manifest_of(j) ? "the manifest names no files: expected one path below the URL a line, and no whole URLs"
                            : "it names no files: give the URL of an index page, or manifest=FILE");
    web_job_end(&j->web, r);
}

static void http_check(struct ufs *u, struct ufs_op *op)
{
    send_request(job_new(op, TEXT("")), UFS_LIST, on_checked);
}

/* ---- opening and closing ---- */

static void http_cancel(struct ufs_op *op)
{
    struct http_job *j = job_of(op->state);
    web_job_cancel(op);
    for (int i = 0; j->heads && i < HEADS_MAX; i++)
        ufs_cancel(&j->heads[i].op);
}

static void http_close(struct ufs *u)
{
    struct http_store *s = u->impl;
    if (s->pool)
        ufs_http_close(s->pool, NULL, NULL);
    if (s->authorization.n)
        explicit_bzero(s->authorization.p, s->authorization.n);
    buf_fini(&s->authorization);
    buf_fini(&s->base);
    free(s);
}

static int http_open(struct ufs *u, struct text authority, char *message, size_t size)
{
    const char *authorization = ufs_param(u, "authorization");
    if (!authority.n || memchr(authority.p, '@', authority.n) || strpbrk(u->uri, "?# ") ||
        strpbrk(authorization, "\r\n")) {
        snprintf(message, size,
                 "expected %s://HOST/DIRECTORY, without a query; a password goes into the parameter authorization, on "
                 "one line",
                 u->scheme);
        return -EINVAL;
    }
    struct http_store *s = u->impl = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    u->abilities = UFS_HAS_TREE | UFS_CHECKS_FIRST;
    s->origin_n = strlen(u->scheme) + strlen("://") + authority.n + 1;
    int r = buf_printf(&s->base, "%s://%s%c", u->scheme, u->root, '\0');
    if (r == 0 && *authorization)
        r = buf_printf(&s->authorization, "authorization: %s%c", authorization, '\0');
    r = r ? r : web_open(u, &s->pool, message, size);
    if (r < 0)
        http_close(u);
    return r;
}

const struct ufs_ops ufs_http_ops = {
    .scheme = "http",
    .open = http_open,
    .close = http_close,
    .check = http_check,
    .stat = http_stat,
    .list = ufs_tree_list,
    .read_level = http_read_level,
    .get = http_get,
    .cancel = http_cancel,
};
