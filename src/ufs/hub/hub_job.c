/* SPDX-License-Identifier: Apache-2.0 */
/* Sends requests to the Hub, and handles the token, rate limits and errors (hub.h). */
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"

#define PAUSE_MAX_S 3600ul
#define WAIT_NS     NS_PER_S /* after so long, a job that waits for another checks its deadline */
#define BAD_TOKEN   "Invalid credentials"

static struct hub_job *job_of(struct web_job *web)
{
    return container_of(web, struct hub_job, web);
}

struct hub_key hub_key_of(const struct ufs *u, struct text key)
{
    const struct hub *h = u->impl;
    if (*h->repository.name)
        return (struct hub_key){HUB_CONTENT,
                                h->repository,
                                text_of(h->commit),
                                {key.n ? key.p : "", key.n - (key.n && key.p[key.n - 1] == '/')}};
    struct hub_key k = hub_key_parse(key);
    if (k.part > HUB_TOP && !hub_repository_is_allowed(&k.repository, ufs_param(u, "allow")))
        k.part = HUB_NOTHING;
    return k;
}

static bool is_at_hub(const struct hub *h, const struct buf *url)
{
    return strncmp(ufs_string(url), ufs_string(&h->base), h->origin_n) == 0;
}

/* ---- the response ---- */

static void pause_for(struct hub_job *j, uint64_t ms)
{
    uint64_t *until_ns = &hub_of(j)->paused_until_ns[j->limit];
    *until_ns = max(*until_ns, clock_ns() + ms * NS_PER_MS);
}

/* Parses a rate limit such as "api";r=0;t=55: so many requests are left, for so many seconds
 * (draft-ietf-httpapi-ratelimit-headers). */
static void take_rate_limit(struct hub_job *j, const char *value)
{
    const char *left = strstr(value, "r="), *seconds = strstr(value, "t=");
    if (left && seconds && left[strlen("r=")] == '0')
        pause_for(j, min(strtoul(seconds + strlen("t="), NULL, 10), PAUSE_MAX_S) * 1000);
}

/* Parses the header Link: <URL?QUERY>; rel="next". Only the query counts, because a mirror may pass on a URL that
 * names the Hub itself. */
static void take_next_page(struct hub_job *j, struct text value)
{
    const char *end = memmem(value.p, value.n, "rel=\"next\"", strlen("rel=\"next\""));
    end = end ? memrchr(value.p, '>', (size_t)(end - value.p)) : NULL;
    const char *query = end ? memrchr(value.p, '?', (size_t)(end - value.p)) : NULL;
    j->next_query.n = query ? 0 : j->next_query.n;
    if (query)
        ufs_print(&j->next_query, "%.*s", (int)(end - query), query);
}

static bool is_header(struct text name, const char *which)
{
    return name.n == strlen(which) && strncasecmp(name.p, which, name.n) == 0;
}

static void on_header(struct ufs_http_request *q, struct text name, struct text value)
{
    struct hub_job *j = container_of(q, struct hub_job, web.http);
    char copy[128];
    if (is_header(name, "x-error-code"))
        snprintf(j->error_code, sizeof(j->error_code), TEXT_FMT, TEXT_ARG(value));
    else if (is_header(name, "x-error-message"))
        snprintf(j->error_message, sizeof(j->error_message), TEXT_FMT, TEXT_ARG(value));
    else if (is_header(name, "x-repo-commit") && j->limit == HUB_RESOLVERS)
        j->other_content |= !text_equal(value, j->key.revision);
    else if (is_header(name, "link"))
        take_next_page(j, value);
    else if (is_header(name, "ratelimit") && snprintf(copy, sizeof(copy), TEXT_FMT, TEXT_ARG(value)) > 0)
        take_rate_limit(j, copy);
}

/* Maps the Hub's response to an error code. Without a token, the Hub returns 401 for a repository that does not
 * exist. */
static int result_of(const struct hub_job *j)
{
    const struct ufs_http_request *q = &j->web.http;
    if (q->result < 0 || q->status / 100 == 2)
        return q->result == -CV_CANCELLED ? 0 : q->result;
    if (strcmp(j->error_code, "GatedRepo") == 0 || ufs_begins(j->error_message, BAD_TOKEN))
        return -EACCES;
    if (q->status == 404 || (q->status == 401 && (strcmp(j->error_code, "RepoNotFound") == 0 ||
                                                  (j->limit == HUB_API && !hub_of(j)->authorization.n))))
        return -ENOENT;
    return q->status == 401 || q->status == 403 ? -EACCES : -CV_UFS_FAILED;
}

static const char *advice_for(const struct hub_job *j, int result)
{
    const bool has_token = hub_of(j)->authorization.n;
    if (strcmp(j->error_code, "GatedRepo") == 0)
        return has_token ? "it is gated: the owner of the token must accept its terms on the Hub"
                         : "it is gated: accept its terms on the Hub, and give the parameter token";
    if (strcmp(j->error_code, "RevisionNotFound") == 0)
        return "the repository has no such branch, tag or commit";
    if (result == -ENOENT)
        return has_token ? "check the name, and that the token may read it"
                         : "check the name; a private repository needs the parameter token";
    if (j->web.http.status == 429 && !has_token)
        return "the Hub allows more requests with the parameter token";
    return result == -EACCES ? "give or check the parameter token" : "";
}

static void on_response(struct web_job *web)
{
    struct hub_job *j = job_of(web);
    const int r = result_of(j);
    if (web->http.status == 429 && is_at_hub(hub_of(j), &web->url))
        pause_for(j, web->http.retry_after_ms);
    if (r < 0) {
        j->error_message[strcspn(j->error_message, ".")] = '\0'; /* keep only the first sentence */
        web_job_explain(web, *j->error_code ? j->error_code : j->error_message, advice_for(j, r));
    }
    j->then(j, r);
}

/* ---- the request ---- */

/* Sets the headers of a request. Only the Hub itself gets the token, not a server that it redirects to. The Hub
 * normally gets no Range header, since it may sign a download URL for that range only. */
static void set_headers(struct web_job *web)
{
    struct hub_job *j = job_of(web);
    const struct hub *h = hub_of(j);
    struct ufs_http_request *q = &web->http;
    j->error_code[0] = j->error_message[0] = '\0';
    j->next_query.n = 0;
    q->header_count = 0;
    q->headers[q->header_count++] = "accept-encoding: identity";
    if (web->verb == UFS_GET && (j->by_link || !is_at_hub(h, &web->url)))
        q->headers[q->header_count++] = j->range.header;
    if (h->authorization.n && is_at_hub(h, &web->url))
        q->headers[q->header_count++] = ufs_string(&h->authorization);
}

static struct ufs_http *build(struct web_job *web)
{
    struct hub_job *j = job_of(web);
    web_job_url(web, ufs_string(&j->url), "");
    web->http.method = "GET";
    web->http.header = on_header;
    j->other_content = false;
    set_headers(web);
    return hub_of(j)->pool;
}

void hub_job_address(struct hub_job *j, enum hub_limit limit)
{
    const struct hub_repository *r = &j->key.repository;
    const char *kind = r->dataset ? HUB_DATASET_PREFIX : limit == HUB_API ? "models/" : "";
    j->limit = limit;
    j->url.n = 0;
    ufs_print(&j->url, "%s%s%s%s", ufs_string(&hub_of(j)->base), limit == HUB_API ? "api/" : "", kind, r->name);
}

void hub_job_send(struct hub_job *j, enum ufs_verb verb, void (*then)(struct hub_job *, int))
{
    struct ufs_op *op = j->web.op;
    const struct hub *h = hub_of(j);
    const uint64_t now = clock_ns(), until_ns = is_at_hub(h, &j->url) ? h->paused_until_ns[j->limit] : 0;
    j->web.verb = verb;
    j->then = then;
    if (until_ns <= now)
        return web_job_send(&j->web);
    if (!op->deadline_ns || until_ns < op->deadline_ns)
        return hub_job_wake(j, until_ns);
    snprintf(op->message, sizeof(op->message), "the rate limit of %.200s is used up for the next %" PRIu64 " s%s",
             ufs_string(&h->base), (uint64_t)((until_ns - now) / NS_PER_S + 1),
             h->authorization.n ? "" : ": the Hub allows more requests with the parameter token");
    web_job_end(&j->web, -CV_UFS_FAILED);
}

/* ---- starting, waiting and ending ---- */

void hub_job_wake(struct hub_job *j, uint64_t at_ns)
{
    loop_timer_start(j->web.op->ufs->loop, &j->web.timer, at_ns);
}

bool hub_job_wait_for(struct hub_job *j, struct hub_job *requester)
{
    const uint64_t until_ns = clock_ns() + WAIT_NS;
    if (until_ns >= (j->web.op->deadline_ns ?: UINT64_MAX))
        return false;
    list_push_back(&requester->waiters, &j->link);
    hub_job_wake(j, until_ns);
    return true;
}

void hub_job_release_waiters(struct hub_job *j)
{
    list_remove(&j->link);
    for (struct list *e; (e = list_pop_front(&j->waiters));)
        hub_job_wake(list_entry(e, struct hub_job, link), 0);
}

void hub_job_fail(struct hub_job *j, int result, const char *why)
{
    web_job_explain(&j->web, "", why);
    web_job_end(&j->web, result);
}

static void release(struct web_job *web)
{
    struct hub_job *j = job_of(web);
    hub_job_release_waiters(j);
    buf_fini(&j->url);
    buf_fini(&j->query);
    buf_fini(&j->next_query);
    free(j);
}

/* Resumes a job that has waited. If the attachment's parameters have changed during the wait, the job first moves to
 * the ufs with the new ones. */
static void resume_job(struct web_job *web)
{
    struct hub_job *j = job_of(web);
    hub_job_release_waiters(j);
    ufs_catch_up(web->op);
    j->step(j);
}

struct hub_job *hub_job_start(struct ufs_op *op, struct text key, void (*first)(struct hub_job *))
{
    static const struct web_kind kind = {build, set_headers, on_response, release};
    struct hub_job *j = calloc(1, sizeof(*j) + key.n + 1);
    if (!j)
        log_fatal(-ENOMEM, "ask %s", op->ufs->uri);
    if (key.n)
        memcpy(j->text, key.p, key.n);
    web_job_init(&j->web, op, &kind);
    j->web.key = j->text;
    j->web.again = resume_job;
    j->key = hub_key_of(op->ufs, (struct text){j->text, key.n});
    if (*hub_of(j)->repository.name) /* the job may outlive its struct hub */
        j->key.revision = text_of(memcpy(j->commit, hub_of(j)->commit, sizeof(j->commit)));
    j->step = first;
    list_init(&j->link);
    list_init(&j->waiters);
    hub_job_wake(j, 0);
    return j;
}
