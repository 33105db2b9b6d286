/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the handle for reading by URLs. Its thread fetches the list of attachments, and detects the end of an
 * outage. */
#include "client/urls/urls.h"

#include <inttypes.h>
#include <stdio.h>

#include "attachment/hidden_url.h"
#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "client/urls/url_route.h"
#include "wire/freeze.h"

#define PATIENCE_MS 1800
#define REFRESH_MS  10000
#define RETRY_MS    500

bool urls_is_outage(int error)
{
    const int number = cv_error_errno(error);
    return error < 0 && (number == ETIMEDOUT || number == EHOSTUNREACH || number == ENOTCONN || number == EAGAIN ||
                         error == -CV_STOPPING);
}

bool urls_is_refusal(int error)
{
    const int number = cv_error_errno(error);
    return error < 0 &&
           (number == EACCES || number == EPERM || number == EINVAL || error == -CV_CONFIG_BAD || error == -CV_KEY_BAD);
}

void urls_note_outage(struct curvine_urls *u, int error, const char *path, uint64_t offset)
{
    pthread_mutex_lock(&u->lock);
    const int before = u->trouble;
    if (!urls_is_refusal(before)) /* only a success ends a refusal */
        u->trouble = error;
    if (*path) {
        snprintf(u->failed.path, sizeof(u->failed.path), "%s", path);
        u->failed.offset = offset;
    }
    pthread_mutex_unlock(&u->lock);
    if (before)
        return;
    if (!urls_is_refusal(error))
        log_warn(error, "reach the cache, reading from the store where that is safe");
    thread_wake(&u->watcher);
}

/* ---- the attachments ---- */

static int request_list(struct curvine *cv, uint32_t flags, struct buf *body, struct msg_attachment_list_response *ret)
{
    struct msg_attachment_list m = {.head = client_thread_head()};
    m.head.flags |= flags;
    int r = client_query(cv, MSG_attachment_list, msg_attachment_list_desc(), &m, 0, body);
    return r < 0 ? r : msg_attachment_list_response_decode(body->p, body->n, ret);
}

int curvine_attachments(struct curvine *cv, int (*each)(const char *path, const char *url, void *arg), void *arg)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int r = request_list(cv, OP_KNOWS_FROZEN, &body, &list);
    if (r < 0)
        return r;
    rec_for_each (attachment, a, &list.attachments) {
        char *path cleanup(freep) = strndup(a.path.p ?: "", a.path.n);
        char *url cleanup(freep) = strndup(a.uri.p ?: "", a.uri.n);
        r = path && url ? each(path, url, arg) : -ENOMEM;
        if (r < 0)
            return r;
    }
    return 0;
}

static int fetch_list(struct curvine_urls *u)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    const uint64_t notices = u->notices;
    /* Do not set OP_KNOWS_FROZEN, so that no URL matches a frozen attachment. Programs of release 0.4 read the saved
     * list too, and would resolve a store's URLs to such an attachment. */
    int r = request_list(u->cv, OP_WITH_HIDDEN, &body, &list);
    if (r < 0)
        return r;
    urls_saved_update(&u->saved, &body);
    pthread_mutex_lock(&u->lock);
    const struct buf old = u->body;
    u->body = body;
    u->list = list;
    u->knowledge = URLS_ALL;
    pthread_mutex_unlock(&u->lock);
    body = old;
    u->listener.finished[LISTEN_PAGES] = notices;
    return 0;
}

/* Returns whether the list of attachments should be fetched again: after a notice, or without a lease, since we may
 * have missed one. During an outage without a lease, the last list has to do. */
static bool list_may_be_outdated(const struct curvine_urls *u)
{
    const struct curvine *cv = u->cv;
    if (cv && clock_ns() < cv->notices.until_ns)
        return u->notices != u->listener.finished[LISTEN_PAGES];
    return cv && !u->trouble;
}

static int refresh_list(struct curvine_urls *u, bool always)
{
    pthread_mutex_lock(&u->refreshing);
    const int r = always || list_may_be_outdated(u) ? fetch_list(u) : 0;
    if (r < 0 && !u->watcher.stopping) /* note the outage before the next caller gets the lock, or it would wait too */
        urls_note_outage(u, r, "", 0);
    pthread_mutex_unlock(&u->refreshing);
    return r;
}

/* Wakes the thread that fetches the list of attachments, after a NOTICE_ALL. Returns the number of that fetch, for
 * which the change behind the notice waits. A notice without a sequence number only says that we have reconnected, so
 * nothing waits, and the result is 0. */
static uint64_t on_notice(struct client_listener *l, const struct rec_notice *n)
{
    struct curvine_urls *u = container_of(l, struct curvine_urls, listener);
    if (n->kind != NOTICE_ALL)
        return 0;
    const uint64_t number = ++u->notices;
    thread_wake(&u->watcher);
    return n->stamp ? number : 0;
}

/* ---- the watcher ---- */

/* Repeats the read that began the outage. A master that responds proves nothing about the workers. */
static int repeat_failed_read(struct curvine_urls *u)
{
    char byte;
    pthread_mutex_lock(&u->lock);
    const struct urls_read failed = u->failed;
    pthread_mutex_unlock(&u->lock);
    const int r = *failed.path ? (int)curvine_get(u->cv, failed.path, &byte, 1, failed.offset, NULL) : 0;
    return urls_is_outage(r) ? r : 0;
}

static int poll_attachments(struct curvine_urls *u)
{
    struct curvine *cv = u->cv;
    int r = cv ? 0 : curvine_open(&u->options, &cv);
    if (r < 0)
        return r;
    if (!u->cv)
        client_listen(cv, &u->listener);
    u->cv = cv;
    r = refresh_list(u, true);
    if (r < 0 || !u->trouble || (r = repeat_failed_read(u)) < 0 || u->watcher.stopping)
        return r;
    u->trouble = 0;
    log_warn(0, "the cache answers again; %" PRIu64 " calls have gone to the store so far", (uint64_t)u->fallbacks);
    return 0;
}

static void *run_watcher(void *arg)
{
    struct curvine_urls *u = arg;
    client_thread.give_up = &u->watcher.stopping;
    do {
        const int r = poll_attachments(u);
        if (r < 0 && !u->watcher.stopping)
            urls_note_outage(u, r, "", 0);
        pthread_mutex_lock(&u->lock);
        u->tried = true;
        pthread_cond_broadcast(&u->changed);
        pthread_mutex_unlock(&u->lock);
    } while (thread_rest(&u->watcher, clock_ns() + (u->trouble ? RETRY_MS : REFRESH_MS) * NS_PER_MS));
    return NULL;
}

/* ---- the handle ---- */

#define TEXTS_OF(u)                                                                                                    \
    {                                                                                                                  \
        &(u)->options.masters, &(u)->options.program, &(u)->options.mount_point, &(u)->options.config,                 \
            &(u)->options.key, &(u)->options.key_file, &(u)->fallback_urls                                             \
    }

int curvine_urls_open(const struct curvine_options *options, size_t options_size, const char *fallback_urls,
                      struct curvine_urls **ret)
{
    for (size_t i = sizeof(*options); options && i < options_size; i++)
        if (((const char *)options)[i])
            return -E2BIG;
    fallback_urls = fallback_urls ?: getenv("CURVINE_FALLBACK_URLS");
    if (fallback_urls && url_is_listed(fallback_urls, "") < 0)
        return log_error(-EINVAL, "the fallback URLs are '%s': expected all, none, or a list such as s3://a,s3://b/c",
                         fallback_urls);
    struct curvine_urls *u = malloc(sizeof(*u));
    if (!u)
        return -ENOMEM;
    *u = (struct curvine_urls){.fallback_urls = fallback_urls && *fallback_urls ? fallback_urls : NULL,
                               .pid = getpid(),
                               .opened_ns = clock_ns(),
                               .match_count = bound(client_url_matches),
                               .listener.changed = on_notice,
                               .refreshing = PTHREAD_MUTEX_INITIALIZER,
                               .lock = PTHREAD_MUTEX_INITIALIZER,
                               .changed = PTHREAD_COND_INITIALIZER};
    if (options)
        memcpy(&u->options, options, min(options_size, sizeof(*options)));
    u->options.features &= ~(uint64_t)CURVINE_MOUNT_PATHS; /* routes give paths of the namespace */
    u->options.timeout_ms = u->options.timeout_ms ?: PATIENCE_MS;
    u->matches = calloc(u->match_count, sizeof(*u->matches));
    int r = u->matches ? 0 : -ENOMEM;
    const char **texts[] = TEXTS_OF(u);
    for (size_t i = 0; i < array_size(texts); i++)
        if (*texts[i] && !(*texts[i] = strdup(*texts[i])))
            r = -ENOMEM;
    u->knowledge = urls_saved_init(&u->saved, &u->options, &u->body);
    if (u->knowledge && msg_attachment_list_response_decode(u->body.p, u->body.n, &u->list) < 0)
        u->knowledge = URLS_NOTHING;
    r = r < 0 ? r : thread_start(&u->watcher, "cv-urls", run_watcher, u);
    if (r < 0) {
        curvine_urls_close(u);
        return r;
    }
    *ret = u;
    return 0;
}

void curvine_urls_close(struct curvine_urls *u)
{
    if (!u || u->pid != getpid())
        return;
    thread_join(&u->watcher);
    pthread_mutex_lock(&u->lock);
    while (u->releasing)
        pthread_cond_wait(&u->changed, &u->lock);
    pthread_mutex_unlock(&u->lock);
    curvine_close(u->cv);
    const char **texts[] = TEXTS_OF(u);
    for (size_t i = 0; i < array_size(texts); i++) {
        char *text = (char *)(uintptr_t)*texts[i];
        if (text)
            explicit_bzero(text, strlen(text)); /* one of the texts is a secret key */
        free(text);
    }
    urls_saved_fini(&u->saved);
    buf_fini(&u->body);
    free((void *)u->matches);
    free(u);
}

/* Decides whether a URL is read from the store, from the cache, or by its path. Call it under the lock. It chooses
 * the store only if the cluster's list or fallback_urls says that the URL is not attached in mode fs. */
static int find_route(struct curvine_urls *u, const char *endpoint, const char *url, struct curvine_place *ret)
{
    const int route = u->knowledge ? url_route(&u->list.attachments, endpoint, url, ret) : CURVINE_ROUTE_STORE;
    const int trouble = u->trouble;
    if (u->knowledge == URLS_ALL || route < 0 || route == CURVINE_ROUTE_PATH)
        return route;
    if (urls_is_refusal(trouble))
        return trouble;
    if (!*url)
        return route;
    if (!u->fallback_urls || !url_is_listed(u->fallback_urls, url))
        return -CV_MODE_UNKNOWN;
    u->fallbacks += route == CURVINE_ROUTE_STORE;
    return route;
}

int curvine_urls_route(struct curvine_urls *u, const char *url, struct curvine_place *ret)
{
    return curvine_urls_route_at(u, NULL, url, ret);
}

int curvine_urls_route_at(struct curvine_urls *u, const char *endpoint, const char *url, struct curvine_place *ret)
{
    const uint64_t patience_ns = u->options.timeout_ms * NS_PER_MS;
    if (u->pid != getpid())
        return -CV_FORKED;
    pthread_mutex_lock(&u->lock);
    while (!u->tried && thread_cond_wait(&u->changed, &u->lock, u->opened_ns + patience_ns))
        continue;
    const bool tried = u->tried;
    pthread_mutex_unlock(&u->lock);
    if (!tried)
        urls_note_outage(u, -CV_DEADLINE, "", 0);
    else if (list_may_be_outdated(u))
        (void)refresh_list(u, false);
    pthread_mutex_lock(&u->lock);
    const int r = find_route(u, endpoint, url, ret);
    pthread_mutex_unlock(&u->lock);
    return r;
}

int curvine_urls_below(struct curvine_urls *u, const char *url, char **ret)
{
    return curvine_urls_below_at(u, NULL, url, ret);
}

int curvine_urls_below_at(struct curvine_urls *u, const char *endpoint, const char *url, char **ret)
{
    struct buf names cleanup(buf_fini) = {};
    if (u->pid != getpid())
        return -CV_FORKED;
    pthread_mutex_lock(&u->lock);
    int r = u->knowledge ? url_below(&u->list.attachments, endpoint, url, &names) : 0;
    pthread_mutex_unlock(&u->lock);
    if (r < 0 || (r = buf_append(&names, "", 1)) < 0)
        return r;
    *ret = (char *)take(names.p);
    return 0;
}

int curvine_urls_get_counters(struct curvine_urls *u, struct curvine_url_counters *ret, size_t size)
{
    struct curvine_counters c = {};
    int r = u->cv ? curvine_get_counters(u->cv, &c, sizeof(c)) : 0;
    if (r < 0)
        return r;
    const struct curvine_url_counters all = {c.read_bytes, c.missed_bytes, c.master_requests, u->fallbacks,
                                             u->mismatches};
    memset(ret, 0, size);
    memcpy(ret, &all, min(size, sizeof(all)));
    return (int)min(size, sizeof(all));
}
