/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Schedules the HTTP requests to one store: queues them, limits their concurrency, and hedges those with late
 * responses. All of that runs on one loop, however many loops carry the transfers (ufs_transfer.h).
 *
 * While the store fails every request, retries are paced, so their rate does not grow with the number of callers.
 *
 * A middlebox may forget its connections silently. So one stalled request at a time is sent again on a new
 * connection. If that one responds first, the pool is suspect: its older connections are not used again.
 *
 * The rules for sharing connections and for repeating requests (see also ufs_line.h):
 *
 * - Readers get a connection first, then read-ahead, then loads. Every eighth request ignores that order, so that
 *   loads do not starve. If loads and uploads use all connections, readers get a quarter more, unless the parameter
 *   connections is set.
 * - The parts of all uploads share up to 32 connections. If that parameter or a SlowDown has set a limit, they use at
 *   most half of it. But each upload may always send four parts at once.
 * - An upload may wait for bytes that come from this store. So if all connections wait like that, a GET gets one more.
 * - A GET, HEAD or LIST is late after three times the usual time, but not before 100 ms, or 3 s if the store is less
 *   than 10 ms away.
 * - A request goes to a new connection after twice that time, and at least 3 s. That happens once in 3 s at most.
 * - After 16 failures in a row, the store gets five retries a second at most, until a request works.
 */
#include "ufs/ufs_http.h"

#include <limits.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/os/this_cluster.h"
#include "ufs/ufs_http_head.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_text.h"
#include "ufs/ufs_transfer.h"

#define RECEIVE_BYTES         (128L << 10)
#define SEND_BYTES            (512L << 10)
#define EXPECT_CONTINUE_BYTES (1u << 20) /* a larger body is sent only after the server's "100 Continue" */
#define SILENCE_S             30L
#define SLOW_SILENCE_S        300L
#define NAME_PAUSE_MS         1000u
#define TRUST_S               600L /* how long libcurl reuses the parsed CA certificates */
#define FAILURES_MAX          16u  /* after so many failures in a row, retries are rate-limited */
#define INTERVAL_NS           (200 * NS_PER_MS)
#define ROUNDING_NS           (2 * NS_PER_MS) /* libcurl counts a timeout in whole milliseconds */
#define DEAD_NS               (3 * NS_PER_S) /* after at least this long without a response, the connection may be dead */
#define IDLE_S                118L           /* libcurl's own limit for reusing an idle connection */
#define SAMPLE_NS             NS_PER_S       /* the interval between samples of the bytes that a request has sent */
/* With more transfers on one loop, downloads use small buffers to save memory. */
#define LARGE_TRANSFERS 16u

struct ufs_http {
    struct loop *loop;
    struct ufs_connections connections;
    struct list waiting; /* requests that wait for a connection */
    struct list held;    /* rate-limited retries that wait for retry_timer */
    struct loop_timer retry_timer;
    unsigned failures; /* failed requests in a row */
    uint64_t tried_ns,
        suspect_ns; /* tried_ns: the last test of the pool. Connections older than suspect_ns may be dead. */
    struct ufs_line line;
    unsigned transfers, urgent; /* transfers in flight; urgent requests among them */
    unsigned starved;           /* transfers that wait for the next bytes of their bodies */
    unsigned rotations;
    char *ca_file; /* the trusted certificates; NULL: the system's */
    bool insecure, is_cluster;
    char proxy[1024];       /* "": the proxy of the environment */
    uint64_t distrusted_ns; /* when a certificate was last refused; 0: never */
    char no_proxy[4096];
    void (*closed)(void *arg);
    void *closed_arg;
    struct loop_job close_job;
};

static void send_waiting(struct ufs_http *h);
static struct ufs_transfer *send_request(struct ufs_http_request *q);

/* ---- the end of a request ---- */

static void drop_transfer(struct ufs_http *h, struct ufs_transfer *t)
{
    h->transfers -= t != NULL;
    ufs_transfer_drop(t);
}

static void finish_if_quiet(struct ufs_http_request *q)
{
    if (q->transfer || q->reading)
        return;
    char *location = (char *)(uintptr_t)q->location;
    struct buf text = q->text;
    q->done(q); /* done may free q, or start it again */
    free(location);
    buf_fini(&text);
}

static void finish_posted(struct loop_job *job)
{
    finish_if_quiet(container_of(job, struct ufs_http_request, job));
}

/* Fails a request. Only the first error counts. done runs later. */
static void fail(struct ufs_http_request *q, int error)
{
    if (q->ending)
        return;
    q->ending = true;
    q->result = error;
    loop_timer_stop(q->http->loop, &q->timer);
    drop_transfer(q->http, take(q->second));
    if (q->transfer)
        return ufs_transfer_cancel(q->transfer);
    list_remove(&q->link);
    q->job.run = finish_posted;
    loop_post(q->http->loop, &q->job);
}

static int result_of(struct ufs_http_request *q, const struct ufs_transfer *t)
{
    if (q->status == CLUSTER_LOOP_STATUS && q->of_gateway) {
        snprintf(q->error, sizeof(q->error),
                 "that is this cluster's own gateway: check AWS_ENDPOINT_URL, or give --param endpoint=URL");
        return -CV_OWN_STORE;
    }
    if (t->code == CURLE_OK)
        return 0;
    snprintf(q->error, sizeof(q->error), "%s", curl_easy_strerror(t->code));
    switch (t->code) {
    case CURLE_OUT_OF_MEMORY: return -ENOMEM;
    case CURLE_OPERATION_TIMEDOUT: return -CV_DEADLINE;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        if (*t->detail)
            snprintf(q->error, sizeof(q->error), "%.150s", t->detail);
        q->untrusted = !strstr(t->detail, "subject name");
        return -CV_UFS_FAILED;
    default: return -CV_UNREACHABLE;
    }
}

static void note_progress(const struct ufs_http_request *q, uint64_t moved)
{
    if (q->op && moved > q->moved_before)
        ufs_progress(q->op);
}

static void note_health(struct ufs_http_request *q, const struct ufs_transfer *t)
{
    struct ufs_http *h = q->http;
    if (t->code == CURLE_OPERATION_TIMEDOUT && !t->responded_ns && clock_ns() >= t->began_ns + DEAD_NS)
        h->suspect_ns = clock_ns();
    if (q->result == -CV_UNREACHABLE || q->result == -CV_DEADLINE || q->status == 429 || q->status >= 500) {
        h->failures++;
    } else if (q->status) {
        h->failures = 0;
        list_append_all(&h->waiting, &h->held);
    }
    if (q->result == 0 && q->status / 100 == 2)
        note_progress(q, UINT64_MAX);
}

static void end_request(struct ufs_http_request *q)
{
    struct ufs_http *h = q->http;
    struct ufs_transfer *t = take(q->transfer);
    assert(!q->second);
    q->ending = true;
    q->result = q->result ?: result_of(q, t);
    q->sent = t->sent;
    q->no_response =
        t->sendings > 1 || (t->sendings && t->code != CURLE_OK && t->sent == t->send_bytes && t->status < 300);
    q->location = take(t->location);
    q->text = t->text;
    t->text = (struct buf){};
    loop_timer_stop(h->loop, &q->timer);
    note_health(q, t);
    const bool throttled = store_outcome_of(q->status) == OUTCOME_THROTTLED;
    if (throttled && q->limits_one_name && q->limits_one_name(ufs_text(&q->text)))
        q->retry_after_ms = max(q->retry_after_ms, NAME_PAUSE_MS);
    else if (throttled)
        ufs_line_slow_down(&h->line, t->began_ns, h->transfers, clock_ns());
    else if (q->result == 0 && q->status < 500)
        ufs_line_done(&h->line, t->began_ns, q->sent + q->received, !list_empty(&h->waiting), clock_ns());
    if (q->result == 0)
        ufs_line_received(&h->line, q->received, clock_ns() - t->responded_ns);
    drop_transfer(h, t);
    h->urgent -= q->was_urgent;
    h->starved -= q->reading;
    if (q->reading)
        ufs_body_cancel(q->body);
    send_waiting(h); /* start queued requests first, so that one that done() starts cannot overtake them */
    finish_if_quiet(q);
}

/* ---- sending ---- */

static uint64_t body_end(const struct ufs_http_request *q)
{
    return q->before.n + (q->body ? q->body->size : 0);
}

/* Returns the memory that holds the byte at this position of the request's body, or an empty range if that byte must be
 * loaded first. */
static struct transfer_window window_at(const struct ufs_http_request *q, uint64_t at)
{
    if (at < q->before.n)
        return (struct transfer_window){q->before.p, 0, q->before.n};
    if (!q->body || at >= body_end(q))
        return (struct transfer_window){q->after.p, body_end(q), q->after.n};
    const struct transfer_window w = {q->body->window, q->before.n + q->body->at, q->body->n};
    return at >= w.at && at < w.at + w.n ? w : (struct transfer_window){};
}

static void body_loaded(void *arg, int result)
{
    struct ufs_http_request *q = arg;
    q->reading = false;
    q->http->starved -= q->transfer != NULL;
    if (q->ending)
        return finish_if_quiet(q);
    if (result == 0)
        return ufs_transfer_feed(q->transfer, window_at(q, q->before.n + q->body->at));
    snprintf(q->error, sizeof(q->error), "reading what to send: %.130s",
             *q->body->read.message ? q->body->read.message : cv_error_text(result));
    fail(q, result);
}

static void feed_transfer(struct ufs_http_request *q, uint64_t at)
{
    const struct transfer_window w = window_at(q, at);
    if (w.n)
        return ufs_transfer_feed(q->transfer, w);
    struct ufs_http *h = q->http;
    assert(!q->reading);
    q->reading = true;
    h->starved++;
    ufs_body_load(q->body, at - q->before.n, body_loaded, q);
    send_waiting(h);
}

/* ---- receiving ---- */

/* Picks the winner of a hedged request when t is the first of its two transfers to report anything. t wins unless it
 * has failed, and the loser is dropped. Returns whether t has won. */
static bool decide_race(struct ufs_http_request *q, struct ufs_transfer *t, const struct transfer_news *news)
{
    struct ufs_transfer *other = t == q->second ? q->transfer : q->second;
    const bool wins = !news->ended || t->code == CURLE_OK;
    q->transfer = wins ? t : other;
    q->second = NULL;
    drop_transfer(q->http, wins ? other : t);
    send_waiting(q->http);
    return wins;
}

static void take_head(struct ufs_http_request *q, const struct ufs_transfer *t)
{
    q->connected = true;
    q->status = (int)t->status;
    if (q->trial_ns && t->began_ns >= q->trial_ns)
        q->http->suspect_ns = clock_ns();
    ufs_line_note_response(&q->http->line, q->kind, t->responded_ns - t->began_ns);
    ufs_http_head_read(q, &t->head);
    q->http->is_cluster |= q->of_gateway;
}

static void deliver_piece(struct ufs_http_request *q, struct ufs_piece *piece)
{
    q->received += piece->n;
    note_progress(q, q->received);
    ufs_flow_offer(&q->transfer->flow, piece);
    int r = q->piece ? q->piece(q, piece->p, piece->n) : 0;
    ufs_flow_offer_end();
    if (r < 0)
        fail(q, r);
}

/* Retries a request whose server certificate was refused, if nothing was sent yet. The retry reads all CA certificates
 * again, since the right one may be in the system's directory, or new in the file. Returns whether it retries. */
static bool retry_with_all_certificates(struct ufs_http_request *q)
{
    struct ufs_transfer *t = q->transfer;
    if (q->ending || q->reading || t->sent || !t->reuses_certificates ||
        (t->code != CURLE_PEER_FAILED_VERIFICATION && t->code != CURLE_SSL_CACERT_BADFILE))
        return false;
    q->http->distrusted_ns = clock_ns();
    q->transfer = send_request(q) ?: t;
    if (q->transfer == t)
        return false;
    drop_transfer(q->http, t);
    return true;
}

static void on_news(struct ufs_transfer *t, struct transfer_news *news)
{
    struct ufs_http_request *q = t->user;
    if (q->second && !decide_race(q, t, news))
        return;
    assert(t == q->transfer);
    if (news->ended && retry_with_all_certificates(q))
        return;
    if (!q->connected && t->responded_ns && (news->ended || !list_empty(&news->pieces)))
        take_head(q, t);
    while (!q->ending && !list_empty(&news->pieces))
        deliver_piece(q, list_entry(list_pop_front(&news->pieces), struct ufs_piece, link));
    if (news->ended)
        end_request(q);
    else if (news->wants && !q->ending)
        feed_transfer(q, news->wants_at);
}

/* ---- setting up transfers ---- */

static enum ufs_priority priority_of(const struct ufs_http_request *q)
{
    return q->priority ? *q->priority : UFS_URGENT;
}

static long time_left(const struct ufs_http_request *q)
{
    uint64_t now = clock_ns(), left_ns = q->deadline_ns > now ? q->deadline_ns - now : 0;
    return (long)min(max(left_ns / NS_PER_MS + 1, (uint64_t)q->response_ms), (uint64_t)1 << 30);
}

static bool add_header(struct ufs_transfer *t, const char *line)
{
    char empty[256];
    size_t n = strcspn(line, ":");
    if (strcmp(line + n, ": ") == 0 && snprintf(empty, sizeof(empty), "%.*s;", (int)n, line) < (int)sizeof(empty))
        line = empty; /* libcurl's syntax for an empty value */
    struct curl_slist *longer = curl_slist_append(t->headers, line);
    if (longer)
        t->headers = longer;
    return longer;
}

static bool name_cluster(struct ufs_transfer *t)
{
    char line[sizeof(CLUSTER_HEADER ": ") + UUID_STRING];
    uuid_format(this_cluster(), stpcpy(line, CLUSTER_HEADER ": "));
    return uuid_is_none(this_cluster()) || add_header(t, line);
}

static bool set_up_body(struct ufs_transfer *t, const struct ufs_http_request *q)
{
    t->send_bytes = body_end(q) + q->after.n;
    ufs_transfer_feed(t, window_at(q, 0));
    curl_easy_setopt(t->easy, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(t->easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)t->send_bytes);
    if (t->send_bytes <= EXPECT_CONTINUE_BYTES)
        return add_header(t, "Expect:");
    curl_easy_setopt(t->easy, CURLOPT_UPLOAD_BUFFERSIZE, SEND_BYTES);
    return true;
}

/* Sets libcurl's options for the connection. We use HTTP/1.1, because HTTP/2 would put all requests on one connection,
 * and stores limit the rate of each connection. */
const char *ufs_http_ca_file(const char *given)
{
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch, Alpine */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora, Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    if (given && *given)
        return given;
    for (size_t i = 0; i < array_size(files); i++)
        if (access(files[i], R_OK) == 0)
            return files[i];
    return NULL;
}

static void set_up_connection(CURL *e, const struct ufs_http *h)
{
    const char *ca_file = ufs_http_ca_file(h->ca_file);
    curl_easy_setopt(e, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(e, CURLOPT_USERAGENT, CLUSTER_USER_AGENT);
    curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(e, CURLOPT_NOPROXY, h->no_proxy);
    curl_easy_setopt(e, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, 10000L);
    if (*h->proxy)
        curl_easy_setopt(e, CURLOPT_PROXY, h->proxy);
    if (ca_file)
        curl_easy_setopt(e, CURLOPT_CAINFO, ca_file);
    if (h->insecure) {
        curl_easy_setopt(e, CURLOPT_SSL_VERIFYPEER, 0L);
        curl_easy_setopt(e, CURLOPT_SSL_VERIFYHOST, 0L);
    }
}

/* Makes libcurl cache the parsed CA certificates. That needs CAPATH unset: with a directory of certificates, as on
 * Debian, libcurl parses the certificate file again for each connection. */
static void reuse_certificates(struct ufs_transfer *t, const struct ufs_http *h)
{
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    t->reuses_certificates = !h->distrusted_ns || clock_ns() > h->distrusted_ns + TRUST_S * NS_PER_S;
    curl_easy_setopt(t->easy, CURLOPT_CA_CACHE_TIMEOUT, t->reuses_certificates ? TRUST_S : 0L);
    if (t->reuses_certificates)
        curl_easy_setopt(t->easy, CURLOPT_CAPATH, NULL);
#endif
}

/* Keeps a request from reusing connections that were idle when we last saw a sign of a dead connection (suspect_ns),
 * since those may be dead too. libcurl counts idle times in whole seconds, so the first 2 s use only new ones. */
static void choose_connection(CURL *e, const struct ufs_http_request *q)
{
    const long since_s = q->http->suspect_ns ? (long)((clock_ns() - q->http->suspect_ns) / NS_PER_S) : LONG_MAX;
    curl_easy_setopt(e, CURLOPT_FRESH_CONNECT, (long)(q->once || q->is_fresh || since_s < 2));
    if (since_s >= 2 && since_s <= IDLE_S)
        curl_easy_setopt(e, CURLOPT_MAXAGE_CONN, since_s - 1);
}

static void set_up_change(struct ufs_transfer *t, const struct ufs_http_request *q)
{
    curl_easy_setopt(t->easy, CURLOPT_CUSTOMREQUEST, q->method);
    ufs_transfer_count_sendings(t, q->method);
}

static bool set_up(struct ufs_transfer *t, struct ufs_http_request *q)
{
    const struct ufs_http *h = q->http;
    CURL *e = t->easy;
    t->on_news = on_news;
    t->user = q;
    t->piece_bytes =
        h->transfers <= LARGE_TRANSFERS * h->connections.loop_count ? UFS_PIECE_BYTES : UFS_SMALL_PIECE_BYTES;
    t->begins_small = priority_of(q) == UFS_URGENT; /* an open() may wait for the first bytes */
    for (unsigned i = 0; i < q->header_count; i++)
        if (!add_header(t, q->headers[i]))
            return false;
    const bool sends = q->body || q->before.n || strcmp(q->method, "PUT") == 0 || strcmp(q->method, "POST") == 0;
    if (!name_cluster(t) || (sends && !set_up_body(t, q)))
        return false;
    set_up_connection(e, h);
    reuse_certificates(t, h);
    curl_easy_setopt(e, CURLOPT_URL, q->url);
    curl_easy_setopt(e, CURLOPT_PATH_AS_IS, 1L); /* keys may hold "..", and the path must stay as it was signed */
    curl_easy_setopt(e, CURLOPT_HTTPHEADER, t->headers);
    choose_connection(e, q);
    curl_easy_setopt(e, CURLOPT_LOW_SPEED_LIMIT, 1L);
    const long silence_s = q->response_ms ? min((time_left(q) + 999) / 1000, SILENCE_S) : SILENCE_S;
    curl_easy_setopt(e, CURLOPT_LOW_SPEED_TIME, q->slow ? SLOW_SILENCE_S : silence_s);
    if (q->deadline_ns && !q->response_ms)
        curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, time_left(q));
    if (strcmp(q->method, "GET") == 0)
        curl_easy_setopt(e, CURLOPT_BUFFERSIZE, RECEIVE_BYTES);
    else if (strcmp(q->method, "HEAD") == 0)
        curl_easy_setopt(e, CURLOPT_NOBODY, 1L);
    else
        set_up_change(t, q);
    return true;
}

/* Creates and starts a transfer for the request. Returns NULL if memory runs out. */
static struct ufs_transfer *send_request(struct ufs_http_request *q)
{
    struct ufs_transfer *t = ufs_transfer_new();
    if (!t || !set_up(t, q) || ufs_transfer_start(t, &q->http->connections) < 0) {
        ufs_transfer_drop(t);
        return NULL;
    }
    q->http->transfers++;
    return t;
}

/* Hedges a request: starts a second transfer that races the first. If that would exceed the highest limit of
 * connections, the second replaces the first. */
static void send_second(struct ufs_http_request *q)
{
    struct ufs_http *h = q->http;
    drop_transfer(h, take(q->second));
    q->second = send_request(q);
    q->resent += q->second != NULL;
    if (q->second && h->transfers > h->line.most) {
        drop_transfer(h, q->transfer);
        q->transfer = take(q->second);
    }
}

static void check_late(struct loop_timer *timer)
{
    struct ufs_http_request *q = container_of(timer, struct ufs_http_request, timer);
    struct ufs_http *h = q->http;
    const uint64_t now = clock_ns(), late_ns = ufs_line_late_ns(&h->line, q->kind);
    assert(q->transfer && !q->transfer->send_bytes && !q->ending);
    if (q->transfer->responded_ns || (q->second && q->second->responded_ns) ||
        (q->deadline_ns && q->deadline_ns < now + late_ns && !q->response_ms))
        return;
    if (now < q->began_ns + late_ns) /* the estimate has risen since the timer was set, so wait longer */
        return loop_timer_start(h->loop, timer, q->began_ns + late_ns);
    const bool is_suspect = q->began_ns < h->suspect_ns;
    if (!is_suspect && now >= q->began_ns + max(2 * late_ns, DEAD_NS) && now >= h->tried_ns + DEAD_NS)
        q->trial_ns = h->tried_ns = now;
    q->is_fresh = is_suspect || q->trial_ns;
    if (q->is_fresh || (!q->resent && ufs_line_take_resend(&h->line)))
        send_second(q);
    if (!q->is_fresh)
        loop_timer_start(h->loop, timer, now + late_ns);
}

/* Checks once a second whether a request is making progress. The first sample does not count, since its bytes only fill
 * the socket's buffer. A store that copies or completes an object is silent until it has finished, so that wait counts
 * as progress. */
static void check_sent(struct loop_timer *timer)
{
    struct ufs_http_request *q = container_of(timer, struct ufs_http_request, timer);
    const uint64_t sent = q->transfer->sent;
    if (q->slow && q->transfer->sendings && !q->is_retry)
        note_progress(q, UINT64_MAX);
    else if (q->sampled && sent >= q->sampled)
        note_progress(q, sent);
    q->sampled = sent + 1;
    loop_timer_start(q->http->loop, timer, clock_ns() + SAMPLE_NS);
}

/* ---- the queue ---- */

static void begin_request(struct ufs_http_request *q)
{
    struct ufs_http *h = q->http;
    const uint64_t late_ns = ufs_line_late_ns(&h->line, q->kind);
    list_remove(&q->link);
    loop_timer_stop(h->loop, &q->timer);
    q->transfer = send_request(q);
    if (!q->transfer)
        return fail(q, -ENOMEM);
    q->began_ns = q->transfer->began_ns;
    q->was_urgent = priority_of(q) == UFS_URGENT;
    h->urgent += q->was_urgent;
    loop_timer_init(&q->timer, late_ns ? check_late : check_sent);
    if (late_ns || (q->op && (q->slow || q->transfer->send_bytes)))
        loop_timer_start(h->loop, &q->timer, q->began_ns + (late_ns ?: SAMPLE_NS));
}

/* Returns the waiting request that gets the next connection. The search is short, because few waiting requests are
 * not urgent. */
static struct ufs_http_request *next_waiting(struct ufs_http *h)
{
    struct ufs_http_request *best = list_entry(h->waiting.next, struct ufs_http_request, link);
    if (++h->rotations % LINE_FAIR_SHARE == 0)
        return best;
    for (struct list *e = best->link.next; e != &h->waiting && priority_of(best) != UFS_URGENT; e = e->next) {
        struct ufs_http_request *q = list_entry(e, struct ufs_http_request, link);
        if (priority_of(q) < priority_of(best))
            best = q;
    }
    return best;
}

/* Returns whether this store may open another connection. Its requests in flight must be fewer than the descriptors
 * that are left for all stores. So busy stores get equal parts, and leave one part for a further store (Choudhury and
 * Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998). */
static bool has_descriptor(const struct ufs_http *h)
{
    return !h->transfers || h->transfers < descriptors_left(DESCRIPTORS_STORE_REQUESTS);
}

static void fail_unsent(struct ufs_http_request *q)
{
    if (q->is_held)
        snprintf(q->error, sizeof(q->error), "the store has failed every request until the deadline");
    else if (!has_descriptor(q->http))
        snprintf(q->error, sizeof(q->error),
                 "no descriptor was free until the deadline: raise the hard limit of open files");
    else
        snprintf(q->error, sizeof(q->error), "no connection was free until the deadline (connections=%u)",
                 q->http->line.limit);
    fail(q, -CV_DEADLINE);
}

/* Returns whether a queued request is at its deadline, so that sending it is useless. This is common: requests often
 * share a deadline, and one that times out frees its connection just before the timers of the others fire. */
static bool has_waited_too_long(const struct ufs_http_request *q)
{
    return q->has_waited && q->deadline_ns && !q->response_ms && clock_ns() + ROUNDING_NS >= q->deadline_ns;
}

/* Returns a waiting GET, if all transfers wait for their bodies. Those bytes may have to come from that GET. */
static struct ufs_http_request *needed_read(struct ufs_http *h)
{
    if (!h->starved || h->starved < h->transfers)
        return NULL;
    list_for_each (e, &h->waiting) {
        struct ufs_http_request *q = list_entry(e, struct ufs_http_request, link);
        if (strcmp(q->method, "GET") == 0 && !has_waited_too_long(q))
            return q;
    }
    return NULL;
}

static void send_waiting(struct ufs_http *h)
{
    while (h->transfers < h->line.limit && has_descriptor(h) && !list_empty(&h->waiting)) {
        struct ufs_http_request *q = next_waiting(h);
        if (has_waited_too_long(q))
            fail_unsent(q);
        else
            begin_request(q);
    }
    struct ufs_http_request *read = needed_read(h);
    if (read)
        begin_request(read);
}

/* Returns whether an urgent request may exceed the adaptive limit of connections, so that readers need not wait for a
 * load's long requests. A limit that the user has set, or that a SlowDown has lowered, holds for them too. */
static bool may_exceed_limit(const struct ufs_http *h, const struct ufs_http_request *q)
{
    return priority_of(q) == UFS_URGENT && h->urgent < h->line.limit / 4 && h->line.limit >= h->line.first &&
           h->transfers < h->line.most && has_descriptor(h);
}

static void recheck_soon(struct ufs_http_request *q)
{
    const uint64_t deadline_ns = q->deadline_ns ?: UINT64_MAX;
    const bool is_watched = q->op && q->op->watch && !q->is_retry;
    if (is_watched || q->deadline_ns)
        loop_timer_start(q->http->loop, &q->timer, is_watched ? min(deadline_ns, clock_ns() + SAMPLE_NS) : deadline_ns);
}

/* Checks the deadline of a queued request. While the store serves the requests before it, a request whose caller
 * watches its progress (op->watch) counts as making progress, and its deadline may be extended. */
static void check_waiting(struct loop_timer *timer)
{
    struct ufs_http_request *q = container_of(timer, struct ufs_http_request, timer);
    const uint64_t now = clock_ns();
    if (q->op && q->op->watch && !q->is_retry && now < q->op->ufs->last_contact_ns + SAMPLE_NS) {
        q->op->watch->progress_ns = now;
        q->deadline_ns = q->deadline_ns ? max(q->deadline_ns, now + q->response_ms * NS_PER_MS) : 0;
    }
    if (!q->deadline_ns || now < q->deadline_ns)
        return recheck_soon(q);
    fail_unsent(q);
}

static void release_next_retry(struct loop_timer *timer)
{
    struct ufs_http *h = container_of(timer, struct ufs_http, retry_timer);
    if (list_empty(&h->held))
        return;
    list_push_back(&h->waiting, list_pop_front(&h->held));
    loop_timer_start(h->loop, timer, clock_ns() + INTERVAL_NS);
    send_waiting(h);
}

void ufs_http_start(struct ufs_http *h, struct ufs_http_request *q)
{
    assert_on_loop(h->loop);
    memset((char *)q + offsetof(struct ufs_http_request, result), 0,
           sizeof(*q) - offsetof(struct ufs_http_request, result));
    q->http = h;
    q->length = q->range_start = q->range_total = -1;
    loop_timer_init(&q->timer, check_waiting);
    recheck_soon(q);
    q->is_held = q->is_retry && h->failures >= FAILURES_MAX;
    list_push_back(q->is_held ? &h->held : &h->waiting, &q->link);
    if (q->is_held && !loop_timer_running(&h->retry_timer))
        release_next_retry(&h->retry_timer);
    else if (!q->is_held && may_exceed_limit(h, q))
        begin_request(q);
    send_waiting(h);
    q->has_waited = !q->transfer;
}

void ufs_http_cancel(struct ufs_http_request *q)
{
    fail(q, -ECANCELED);
}

/* ---- creating and closing ---- */

static void global_init(void)
{
    curl_global_init(CURL_GLOBAL_DEFAULT);
}

const char *ufs_http_proxy_variable(const char *url)
{
    static const char *const plain[] = {"http_proxy", "all_proxy", "ALL_PROXY", NULL};
    static const char *const secure[] = {"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY", NULL};
    const char *const *name =
        ufs_begins(url, "http:") || ufs_begins(url, "webhdfs:") || ufs_begins(url, "hdfs:") ? plain : secure;
    while (*name && !*(getenv(*name) ?: ""))
        name++;
    return *name;
}

void ufs_http_no_proxy(struct ufs_proxy proxy, char *out, size_t size)
{
    const char *lower = getenv("no_proxy"), *given = lower && *lower ? lower : getenv("NO_PROXY");
    if (proxy.url && *proxy.url)
        given = proxy.except;
    if (given && strcmp(given, "*") == 0) /* libcurl accepts "*" only alone */
        snprintf(out, size, "*");
    else
        snprintf(out, size, "127.0.0.1,localhost,::1%s%s", given && *given ? "," : "", given ? given : "");
}

int ufs_http_new(struct loop *loop, const struct ufs_http_options *o, struct ufs_http **ret)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, global_init);
    struct ufs_http *h cleanup(freep) = calloc(1, sizeof(*h));
    if (!h || (o->ca_file && *o->ca_file && !(h->ca_file = strdup(o->ca_file))))
        return -ENOMEM;
    h->loop = loop;
    ufs_line_init(&h->line, o->connections);
    h->connections = (struct ufs_connections){loop, h->line.most};
    h->insecure = o->insecure;
    snprintf(h->proxy, sizeof(h->proxy), "%s", o->proxy.url ?: "");
    ufs_http_no_proxy(o->proxy, h->no_proxy, sizeof(h->no_proxy));
    list_init(&h->waiting);
    list_init(&h->held);
    loop_timer_init(&h->retry_timer, release_next_retry);
    *ret = take(h);
    return 0;
}

bool ufs_http_is_cluster(const struct ufs_http *h)
{
    return h->is_cluster;
}

unsigned ufs_http_limit(const struct ufs_http *h)
{
    return h->line.limit;
}

const struct ufs_line *ufs_http_line(const struct ufs_http *h)
{
    return &h->line;
}

static void free_now(struct loop_job *job)
{
    struct ufs_http *h cleanup(freep) = container_of(job, struct ufs_http, close_job);
    free(h->ca_file);
    if (h->closed)
        h->closed(h->closed_arg);
}

void ufs_http_close(struct ufs_http *h, void (*closed)(void *arg), void *arg)
{
    assert(!h->transfers && !h->urgent && !h->starved && list_empty(&h->waiting) && list_empty(&h->held));
    loop_timer_stop(h->loop, &h->retry_timer);
    ufs_connections_close(&h->connections);
    h->closed = closed;
    h->closed_arg = arg;
    h->close_job.run = free_now;
    loop_post(h->loop, &h->close_job);
}
