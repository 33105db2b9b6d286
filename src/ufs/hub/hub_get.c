/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads files from the Hugging Face Hub. The Hub redirects such a request to a signed URL (a *link*), and limits
 * the rate of these requests. So one get of a file requests the link, the others wait for it, and all use it until its
 * server refuses it. That server's ETag does not identify the file, but the commit does. So a get compares commit and
 * size before the first byte. */
#include <stdio.h>

#include "base/bound.h"
#include "base/error.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"

#define SKIP_MAX (1u << 20) /* if the server sends the file from its start, a get skips up to so many bytes */

struct link {
    struct list link;
    char *url;
    char key[];
};

/* ---- links ---- */

static struct link *find_link(struct hub *h, const char *key)
{
    for (struct list *e = h->links.prev; e != &h->links; e = e->prev)
        if (strcmp(list_entry(e, struct link, link)->key, key) == 0)
            return list_entry(e, struct link, link);
    return NULL;
}

static void forget_link(struct hub *h, struct link *l)
{
    list_remove(&l->link);
    h->link_count--;
    free(l);
}

void hub_forget_links(struct hub *h)
{
    list_for_each_safe (e, &h->links)
        forget_link(h, list_entry(e, struct link, link));
}

/* Caches a file's signed link. If memory runs out, the next get requests the link again. */
static void remember_link(struct hub *h, const char *key, const char *url)
{
    struct link *old = find_link(h, key), *l = malloc(sizeof(*l) + strlen(key) + 1 + strlen(url) + 1);
    if (!l)
        return;
    if (old || h->link_count >= bound(ufs_links))
        forget_link(h, old ?: list_entry(h->links.next, struct link, link));
    l->url = stpcpy(l->key, key) + 1;
    memcpy(l->url, url, strlen(url) + 1);
    list_push_back(&h->links, &l->link);
    h->link_count++;
}

/* ---- content ---- */

static int check_response(struct hub_job *j)
{
    const struct ufs_http_request *q = &j->web.http;
    const int64_t size = q->status == 200 ? q->length : q->range_total;
    j->other_content |= size >= 0 && j->size != UINT64_MAX && (uint64_t)size != j->size;
    if (j->other_content)
        return -CV_UFS_FAILED;
    j->checked = true;
    if (!j->by_link)
        remember_link(hub_of(j), j->text, q->url);
    hub_job_release_waiters(j);
    j->wants_range = !j->by_link && q->status == 200 && j->range.offset > SKIP_MAX && find_link(hub_of(j), j->text);
    return j->wants_range ? -CV_CANCELLED : web_range_begin(&j->range, q);
}

static int on_piece(struct web_job *web, const void *p, size_t n)
{
    struct hub_job *j = container_of(web, struct hub_job, web);
    const int r = j->checked ? 0 : check_response(j);
    return r < 0 ? r : web_range_give(&j->range, web->op, p, n);
}

/* Drops the cached signed URL after any failure but 429, because servers report an expired URL in many ways. Returns
 * whether the request had used a cached URL and failed so. */
static bool drop_bad_link(struct hub_job *j)
{
    const struct ufs_http_request *q = &j->web.http;
    struct link *l = find_link(hub_of(j), j->text);
    if (!j->by_link || q->status / 100 == 2 || q->status == 429)
        return false;
    if (l && strcmp(l->url, ufs_string(&j->url)) == 0) /* keep a newer URL that another get has cached */
        forget_link(hub_of(j), l);
    return true;
}

static void on_got(struct hub_job *j, int r)
{
    hub_job_release_waiters(j);
    if (j->wants_range)
        return hub_job_wake(j, 0);
    if ((drop_bad_link(j) || web_is_passing(&j->web.http)) && web_job_retry(&j->web))
        return;
    if (r == -CV_UFS_FAILED && j->other_content && j->web.http.status / 100 == 2)
        return hub_job_fail(j, r, "the server has sent a file of another commit or size");
    if (r == 0 && j->range.left)
        return hub_job_fail(j, -CV_UFS_FAILED, "the file ends before what was asked for");
    web_job_end(&j->web, r == -ENOENT && j->size != UINT64_MAX ? -CV_UFS_FAILED : r);
}

/* Waits and returns true if another get is requesting the same link. */
static bool wait_for_link(struct hub_job *j)
{
    list_for_each (e, &hub_of(j)->resolving) {
        struct hub_job *requester = list_entry(e, struct hub_job, link);
        if (strcmp(requester->text, j->text) == 0)
            return hub_job_wait_for(j, requester);
    }
    return false;
}

static void get_content(struct hub_job *j)
{
    struct hub *h = hub_of(j);
    struct link *l = find_link(h, j->text);
    if (!l && wait_for_link(j))
        return;
    hub_job_address(j, HUB_RESOLVERS);
    if (l) {
        list_remove(&l->link);
        list_push_back(&h->links, &l->link);
        j->url.n = 0;
        ufs_print(&j->url, "%s", l->url);
    } else {
        list_push_back(&h->resolving, &j->link);
        ufs_print(&j->url, "/resolve/" TEXT_FMT "/", TEXT_ARG(j->key.revision));
        ufs_print_encoded(&j->url, j->key.path.p, true);
    }
    j->by_link = l;
    j->checked = j->wants_range = false;
    j->web.piece = on_piece;
    web_range_prepare(&j->range);
    hub_job_send(j, UFS_GET, on_got);
}

/* ---- refs ---- */

static void deliver_commit(struct hub_job *j)
{
    const uint64_t at = j->range.offset, n = j->range.left;
    const bool within = at <= HUB_COMMIT_DIGITS && n <= HUB_COMMIT_DIGITS - at;
    web_job_end(&j->web, within ? web_range_give(&j->range, j->web.op, j->commit + at, n) : -CV_STALE_IDENTITY);
}

static void on_ref(struct hub_job *j, int r)
{
    if (hub_take_commit(j, r))
        deliver_commit(j);
}

static void get_key(struct hub_job *j)
{
    if (hub_job_lacks_commit(j))
        return;
    if (j->key.part == HUB_RECORD)
        hub_get_record(j);
    else if (j->key.part == HUB_REF)
        *j->commit ? deliver_commit(j) : hub_resolve_ref(j, on_ref);
    else if (j->key.part != HUB_CONTENT || !j->key.path.n)
        web_job_end(&j->web, -ENOENT);
    else
        j->range.left ? get_content(j) : web_job_end(&j->web, 0);
}

/* Reads a file of the Hub. A file below refs/ (a branch or tag) contains just a commit id, which is also its expected
 * ETag. So that read needs no request. */
void hub_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
             uint64_t n)
{
    struct hub_job *j = hub_job_start(op, key, get_key);
    j->range = (struct web_range){offset, n};
    j->size = id ? id->size : UINT64_MAX;
    snprintf(j->etag, sizeof(j->etag), "%.*s", (int)HUB_SHA256_DIGITS, id ? id->etag : "");
    if (id && j->key.part == HUB_REF && hub_is_digest(text_of(id->etag), HUB_COMMIT_DIGITS))
        memcpy(j->commit, id->etag, HUB_COMMIT_DIGITS);
}
