/* SPDX-License-Identifier: Apache-2.0 */
/* Connections, retries and jobs for the stores behind HTTP (ufs_web.h). The statuses 429, 500, 502, 503 and 504 are
 * retried until the deadline. Buckets also retry 408. */
#include "ufs/web/ufs_web.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "base/data/backoff.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/ufs_meter.h"
#include "ufs/ufs_text.h"

#define ATTEMPTS_MAX   8  /* the most attempts of an operation without a deadline */
#define BACKOFF_MS     50 /* the first pause before a retry; doubled each time, with full jitter */
#define BACKOFF_MAX_MS 10000
#define RETRY_NEEDS_MS 100 /* no retry starts with less time left: it would only replace the real error by a timeout */
#define PROXY_MAX      1000
#define REDIRECTS_MAX  8
#define RESPONSE_MAX   (64u << 20)

int web_parse_flag(const struct ufs *u, const char *name, bool *ret, char *message, size_t size)
{
    static const char *const yes[] = {"yes", "true", "1", "on"}, *const no[] = {"no", "false", "0", "off"};
    const char *value = ufs_param(u, name);
    for (size_t i = 0; i < array_size(yes); i++)
        if (strcasecmp(value, yes[i]) == 0 || strcasecmp(value, no[i]) == 0) {
            *ret = strcasecmp(value, yes[i]) == 0;
            return 0;
        }
    snprintf(message, size, "%s '%s': expected yes or no", name, value);
    return -EINVAL;
}

/* Validates the parameter proxy. A URL with a path is refused, since libcurl would take that for a unix socket on the
 * daemon's host. */
static int check_proxy(struct ufs *u, char *message, size_t size)
{
    const char *url = ufs_param(u, "proxy"), *usual, *slashes = strstr(url, "://");
    const char *path = strchrnul(slashes ? slashes + strlen("://") : url, '/');
    const char *target = ufs_param_row(u->ops->scheme, "endpoint", &usual) ? ufs_param(u, "endpoint") : u->uri;
    if (*url && (!ufs_is_word(url) || strlen(path) > 1 || strlen(url) > PROXY_MAX))
        return ufs_refuse(message, size, "proxy: expected http://[USER:PASSWORD@]HOST:PORT");
    if (!*url && ufs_http_proxy_variable(target))
        ufs_take_variable(u, ufs_http_proxy_variable(target));
    return 0;
}

int web_open(struct ufs *u, struct ufs_http **ret, char *message, size_t size)
{
    struct ufs_http_options o = {.connections = (unsigned)strtoul(ufs_param(u, "connections"), NULL, 10),
                                 .ca_file = ufs_param(u, "ca_file"),
                                 .proxy = ufs_proxy_of(u)};
    if ((o.connections < 1 && *ufs_param(u, "connections")) || o.connections > 512) {
        snprintf(message, size, "connections '%s': expected 1 to 512", ufs_param(u, "connections"));
        return -EINVAL;
    }
    if (*o.ca_file && access(o.ca_file, R_OK) < 0) {
        snprintf(message, size, "ca_file '%s': %s: every host with a master or a worker needs it", o.ca_file,
                 strerror(errno));
        return -EINVAL;
    }
    int r = web_parse_flag(u, "insecure", &o.insecure, message, size);
    r = r < 0 ? r : check_proxy(u, message, size);
    r = r < 0 ? r : ufs_http_new(u->loop, &o, ret);
    if (r == 0)
        u->pool = *ret;
    return r;
}

void web_count(struct ufs *u, enum ufs_verb verb, const char *key, const struct ufs_http_request *q)
{
    u->counters.bytes_out += q->sent;
    u->counters.requests[verb] += q->resent;
    u->counters.retries += q->resent;
    for (unsigned i = 0; i < q->resent; i++)
        ufs_meter_count(u->uri, &(struct ufs_metered){verb, OUTCOME_NO_RESPONSE, .began_ns = clock_ns(), key});
    if (q->began_ns)
        ufs_meter_count(
            u->uri, &(struct ufs_metered){verb, store_outcome_of(q->status), q->received, q->sent, q->began_ns, key});
}

/* Returns whether the store may still execute the request despite this response. A 500 with a RemoteException is final:
 * HttpFS returns that for every exception, but has finished by then. */
static bool is_outcome_unknown(const struct ufs_http_request *q)
{
    static const char exception[] = "RemoteException";
    if (q->status == 500)
        return !q->text.n || !memmem(q->text.p, q->text.n, exception, strlen(exception));
    return q->status == 502 || q->status == 504 || (q->status / 100 == 2 && q->result == -CV_UNREACHABLE);
}

void web_note_doubt(const struct ufs_op *op, const struct ufs_http_request *q)
{
    if (op->change && op->change->w.in_doubt && strcmp(q->method, "GET") != 0 && strcmp(q->method, "HEAD") != 0)
        *op->change->w.in_doubt |= q->no_response || is_outcome_unknown(q);
}

bool web_is_passing(const struct ufs_http_request *q)
{
    if (q->result < 0)
        return q->result == -CV_UNREACHABLE || q->result == -CV_DEADLINE;
    return q->status == 429 || q->status == 500 || q->status == 502 || q->status == 503 || q->status == 504;
}

/* Exponential backoff with full jitter (M. Brooker, "Exponential Backoff And Jitter", 2015). */
bool web_back_off(struct ufs_op *op, unsigned *attempts, uint32_t least_ms, struct loop_timer *timer)
{
    ++*attempts;
    uint64_t ceiling = backoff_pause(BACKOFF_MS, *attempts, BACKOFF_MAX_MS);
    uint64_t at = clock_ns() + max(random_u64() % ceiling + 1, (uint64_t)least_ms) * NS_PER_MS;
    const bool is_awaited = op->watch && op->watch->is_awaited && op->watch->is_awaited(op->watch);
    if (is_awaited) /* a few attempts remain for when the caller stops waiting */
        *attempts = min(*attempts, ATTEMPTS_MAX - 3u);
    if (is_awaited && op->deadline_ns)
        op->deadline_ns = max(op->deadline_ns, at + BACKOFF_MAX_MS * NS_PER_MS);
    op->transient = !is_awaited &&
                    (op->deadline_ns ? at + RETRY_NEEDS_MS * NS_PER_MS >= op->deadline_ns : *attempts >= ATTEMPTS_MAX);
    if (op->transient)
        return false;
    op->ufs->counters.retries++;
    loop_timer_start(op->ufs->loop, timer, at);
    return true;
}

bool web_retry_keys(struct ufs_op *op, struct keyring_waiter *w, struct loop_timer *timer)
{
    w->retries = w->transient && web_back_off(op, &w->attempts, w->pause_ms, timer);
    return w->retries;
}

uint64_t web_moved(const struct ufs_http_request *q, unsigned attempts)
{
    return attempts ? max(q->moved_before, max(q->sent, q->received)) : 0;
}

/* ---- a range ---- */

void web_range_prepare(struct web_range *range)
{
    snprintf(range->header, sizeof(range->header), "range: bytes=%" PRIu64 "-%" PRIu64, range->offset,
             range->offset + max(range->left, (uint64_t)1) - 1);
}

/* A server that does not support ranges sends the file from its start, so range->skip drops the bytes before the
 * range. */
int web_range_begin(struct web_range *range, const struct ufs_http_request *q)
{
    const uint64_t start = q->status == 206 ? (uint64_t)q->range_start : 0;
    range->skip = range->offset - start;
    return start > range->offset ? -CV_BAD_MESSAGE : 0;
}

int web_range_give(struct web_range *range, struct ufs_op *op, const void *p, size_t n)
{
    const size_t skipped = min(range->skip, n), wanted = min(range->left, n - skipped);
    const int r = wanted ? op->piece(op, (const char *)p + skipped, wanted) : 0;
    if (r < 0)
        return r;
    range->skip -= skipped;
    range->offset += wanted;
    range->left -= wanted;
    op->bytes += wanted;
    return skipped + wanted < n ? -CV_CANCELLED : 0;
}

/* ---- a job ---- */

static void append(struct buf *b, const void *p, size_t n)
{
    if (buf_reserve(b, n + 1) < 0 || (n && buf_append(b, p, n) < 0))
        log_fatal(-ENOMEM, "ask a store");
    b->p[b->n] = '\0';
}

void web_job_url(struct web_job *j, const char *plain, const char *encoded)
{
    append(&j->url, plain, strlen(plain));
    if (url_encode(text_of(encoded), true, &j->url) < 0)
        log_fatal(-ENOMEM, "ask a store");
}

void web_job_end(struct web_job *j, int result)
{
    struct ufs_op *op = j->op;
    void (*before_end)(struct web_job *, int) = j->before_end;
    j->before_end = NULL;
    if (before_end)
        return before_end(j, result);
    buf_fini(&j->url);
    buf_fini(&j->response);
    j->kind->release(j);
    if (result == 0)
        op->message[0] = '\0';
    ufs_finish(op, result);
}

void web_job_explain(struct web_job *j, const char *said, const char *advice)
{
    const struct ufs_http_request *q = &j->http;
    char what[160];
    if (q->result < 0)
        snprintf(what, sizeof(what), "%s", *q->error ? q->error : cv_error_text(q->result));
    else
        snprintf(what, sizeof(what), "%d%s%.*s", q->status, *said ? " " : "", (int)strcspn(said, "\r\n\x1b"), said);
    if (q->untrusted)
        advice = "if your own CA signed its certificate, give ca_file";
    else if (q->location && q->result == 0)
        advice = j->redirects == REDIRECTS_MAX ? "too many redirects" : "it redirects to an address without TLS";
    snprintf(j->op->message, sizeof(j->op->message), "%.6s %.*s: %s%s%.100s", q->method,
             (int)min(strcspn(q->url, "?"), (size_t)120), q->url, what, *advice ? ": " : "", advice);
}

static int on_piece(struct ufs_http_request *q, const void *p, size_t n)
{
    struct web_job *j = container_of(q, struct web_job, http);
    j->op->ufs->counters.bytes_in += n;
    if (j->piece)
        return j->piece(j, p, n);
    return j->response.n + n > RESPONSE_MAX ? -EFBIG : buf_append(&j->response, p, n);
}

static void start(struct web_job *j, struct ufs_http *pool)
{
    j->http.url = (const char *)j->url.p;
    j->response.n = 0;
    j->in_flight = true;
    j->op->ufs->counters.requests[j->verb]++;
    ufs_http_start(pool, &j->http);
}

/* Returns whether a redirect may be followed. A redirect may lead neither to another protocol nor out of TLS. */
static bool may_follow(const struct web_job *j)
{
    const char *to = j->http.location;
    if (!to || j->http.result < 0 || j->redirects == REDIRECTS_MAX)
        return false;
    return strncasecmp(to, "https://", strlen("https://")) == 0 || strncasecmp(to, j->http.url, strlen("http://")) == 0;
}

static void on_response(struct ufs_http_request *q)
{
    struct web_job *j = container_of(q, struct web_job, http);
    j->in_flight = false;
    web_count(j->op->ufs, j->verb, j->key, q);
    web_note_doubt(j->op, q);
    if (j->cancelled) {
        web_job_end(j, -ECANCELED);
    } else if (may_follow(j)) {
        j->redirects++;
        j->url.n = 0;
        web_job_url(j, q->location, "");
        j->kind->redirected(j);
        start(j, q->http);
    } else {
        append(&j->response, q->text.p, q->text.n);
        j->kind->on_response(j);
    }
}

void web_job_send(struct web_job *j)
{
    ufs_catch_up(j->op);
    struct keyring *keyring = j->op->ufs->keyring;
    j->keys.deadline_ns = j->op->deadline_ns;
    j->keys.retries = false;
    if (keyring && keyring_wait(keyring, &j->keys))
        return;
    j->keys.generation = keyring ? keyring->generation : 0;
    j->url.n = j->redirects = 0;
    j->http = (struct ufs_http_request){.deadline_ns = j->op->deadline_ns,
                                        .response_ms = j->op->response_ms,
                                        .op = j->op,
                                        .is_retry = j->attempts,
                                        .moved_before = web_moved(&j->http, j->attempts),
                                        .priority = &j->op->priority,
                                        .piece = on_piece,
                                        .done = on_response};
    start(j, j->kind->build(j));
}

bool web_job_retry(struct web_job *j)
{
    return web_back_off(j->op, &j->attempts, j->http.retry_after_ms, &j->timer);
}

void web_job_progress(struct web_job *j)
{
    j->attempts = j->keys.attempts = 0;
    if (j->patience_ns)
        j->op->deadline_ns = clock_ns() + j->patience_ns;
}

static void on_timer(struct loop_timer *timer)
{
    struct web_job *j = container_of(timer, struct web_job, timer);
    if (j->cancelled)
        web_job_end(j, -ECANCELED);
    else if (j->again && !j->keys.retries)
        j->again(j);
    else
        web_job_send(j);
}

static void on_keys(struct keyring_waiter *w, int result, const char *why)
{
    struct web_job *j = container_of(w, struct web_job, keys);
    const bool refused = j->refused;
    j->refused = false;
    if (*why)
        snprintf(j->op->message, sizeof(j->op->message), "%s", why);
    if (result < 0 && !j->cancelled && web_retry_keys(j->op, w, &j->timer))
        return;
    if (result < 0)
        web_job_end(j, j->cancelled ? -ECANCELED : result);
    else if (!refused)
        web_job_send(j);
    else if (!web_job_retry(j))
        web_job_end(j, -EACCES);
}

bool web_job_keys_refused(struct web_job *j)
{
    j->refused = true;
    if (keyring_refused(j->op->ufs->keyring, &j->keys))
        return true;
    j->refused = false;
    return false;
}

void web_job_init(struct web_job *j, struct ufs_op *op, const struct web_kind *kind)
{
    *j = (struct web_job){.op = op, .kind = kind, .patience_ns = op->deadline_ns - min(op->deadline_ns, clock_ns())};
    j->keys.done = on_keys;
    loop_timer_init(&j->timer, on_timer);
    op->state = j;
}

void web_job_cancel(struct ufs_op *op)
{
    struct web_job *j = op->state;
    j->cancelled = true;
    if (j->in_flight)
        ufs_http_cancel(&j->http);
    else if (loop_timer_running(&j->timer) || j->keys.waits)
        loop_timer_start(op->ufs->loop, &j->timer, 0);
    if (j->keys.waits)
        keyring_leave(&j->keys);
}
