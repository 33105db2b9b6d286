/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libcurl on an event loop. libcurl says which sockets it wants watched (socket_function) and when it wants to be
 * called again (timer_function). We tell it which sockets are ready (curl_multi_socket_action) and then collect
 * requests that have ended, which frees connections for the requests that wait. Bodies to send are read from
 * their source; libcurl is paused while a piece is read.
 */
#include "ufs/ufs_http.h"

#include <assert.h>
#include <curl/curl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"

#define SEND_PIECE      (512L << 10)
#define ASK_FIRST_BYTES (1u << 20) /* a larger body waits for "100 Continue" */
#define SILENCE_S       30L
#define SLOW_SILENCE_S  300L

struct ufs_http {
    struct loop *loop;
    CURLM *multi;
    struct loop_timer timer;
    struct list requests, waiting; /* with libcurl, and on their way to done; for a connection */
    struct ufs_line line;
    unsigned travelling, turns;
    char *ca_file; /* NULL: the system's */
    bool insecure;
    char no_proxy[4096];
    uint32_t watches; /* sockets watched, or their watch still stopping */
    bool closing;
    void (*closed)(void *arg);
    void *closed_arg;
    struct loop_job close_job;
};

struct ufs_http_watch {
    struct io_watch watch;
    struct ufs_http *http;
};

static void collect(struct ufs_http *h);

static void act(struct ufs_http *h, curl_socket_t s, int what)
{
    int running;
    curl_multi_socket_action(h->multi, s, what, &running);
    collect(h);
}

static void on_ready(struct io_watch *watch, uint32_t events)
{
    struct ufs_http_watch *w = container_of(watch, struct ufs_http_watch, watch);
    int what = (events & POLLIN ? CURL_CSELECT_IN : 0) | (events & POLLOUT ? CURL_CSELECT_OUT : 0);
    if (events & (POLLERR | POLLHUP))
        what |= CURL_CSELECT_IN | CURL_CSELECT_OUT;
    act(w->http, watch->fd, what);
}

static void free_now(struct loop_job *job)
{
    struct ufs_http *h = container_of(job, struct ufs_http, close_job);
    void (*closed)(void *) = h->closed;
    void *arg = h->closed_arg;
    free(h->ca_file);
    free(h);
    if (closed)
        closed(arg);
}

static void free_when_quiet(struct ufs_http *h)
{
    if (h->closing && !h->multi && h->watches == 0) {
        h->close_job.run = free_now;
        loop_post(h->loop, &h->close_job);
    }
}

static void on_watch_stopped(struct io_watch *watch)
{
    struct ufs_http_watch *w = container_of(watch, struct ufs_http_watch, watch);
    struct ufs_http *h = w->http;
    free(w);
    h->watches--;
    free_when_quiet(h);
}

static int socket_function(CURL *easy, curl_socket_t s, int what, void *user, void *socket_data)
{
    struct ufs_http *h = user;
    struct ufs_http_watch *w = socket_data;
    if (what == CURL_POLL_REMOVE) {
        if (w)
            io_watch_stop(&w->watch, on_watch_stopped);
        return 0;
    }
    uint32_t events = (what & CURL_POLL_IN ? POLLIN : 0) | (what & CURL_POLL_OUT ? POLLOUT : 0);
    if (w) {
        io_watch_change(&w->watch, events);
        return 0;
    }
    w = calloc(1, sizeof(*w));
    if (!w)
        return -1;
    w->http = h;
    h->watches++;
    curl_multi_assign(h->multi, s, w);
    io_watch_start(h->loop, &w->watch, s, events, on_ready);
    return 0;
}

static void on_timer(struct loop_timer *timer)
{
    act(container_of(timer, struct ufs_http, timer), CURL_SOCKET_TIMEOUT, 0);
}

static int timer_function(CURLM *multi, long timeout_ms, void *user)
{
    struct ufs_http *h = user;
    if (timeout_ms < 0)
        loop_timer_stop(h->loop, &h->timer);
    else
        loop_timer_start(h->loop, &h->timer, clock_ns() + (uint64_t)timeout_ms * NS_PER_MS);
    return 0;
}

static void global_init(void)
{
    curl_global_init(CURL_GLOBAL_DEFAULT);
}

void ufs_http_no_proxy(char *out, size_t size)
{
    const char *lower = getenv("no_proxy"), *given = lower && *lower ? lower : getenv("NO_PROXY");
    if (given && strcmp(given, "*") == 0) /* only alone */
        snprintf(out, size, "*");
    else
        snprintf(out, size, "127.0.0.1,localhost,::1%s%s", given && *given ? "," : "", given ? given : "");
}

int ufs_http_new(struct loop *loop, const struct ufs_http_options *o, struct ufs_http **ret)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, global_init);
    struct ufs_http *h = calloc(1, sizeof(*h));
    if (!h)
        return -ENOMEM;
    h->multi = curl_multi_init();
    if (h->multi && o->ca_file && *o->ca_file)
        h->ca_file = strdup(o->ca_file);
    if (!h->multi || (o->ca_file && *o->ca_file && !h->ca_file)) {
        curl_multi_cleanup(h->multi);
        free(h);
        return -ENOMEM;
    }
    h->loop = loop;
    ufs_line_init(&h->line, o->connections);
    h->insecure = o->insecure;
    ufs_http_no_proxy(h->no_proxy, sizeof(h->no_proxy));
    list_init(&h->requests);
    list_init(&h->waiting);
    loop_timer_init(&h->timer, on_timer);
    curl_multi_setopt(h->multi, CURLMOPT_SOCKETFUNCTION, socket_function);
    curl_multi_setopt(h->multi, CURLMOPT_SOCKETDATA, h);
    curl_multi_setopt(h->multi, CURLMOPT_TIMERFUNCTION, timer_function);
    curl_multi_setopt(h->multi, CURLMOPT_TIMERDATA, h);
    curl_multi_setopt(h->multi, CURLMOPT_MAXCONNECTS, (long)h->line.most);
    *ret = h;
    return 0;
}

unsigned ufs_http_limit(const struct ufs_http *h)
{
    return h->line.limit;
}

void ufs_http_close(struct ufs_http *h, void (*closed)(void *arg), void *arg)
{
    assert(list_empty(&h->requests) && list_empty(&h->waiting));
    h->closing = true;
    h->closed = closed;
    h->closed_arg = arg;
    curl_multi_cleanup(h->multi); /* asks to stop the watches of idle connections */
    h->multi = NULL;
    loop_timer_stop(h->loop, &h->timer);
    free_when_quiet(h);
}

/* ---- callbacks of one request ----------------------------------------------------------------------------------------- */

static bool header_value(const char *line, size_t n, const char *name, struct text *ret)
{
    size_t k = strlen(name);
    if (n <= k || strncasecmp(line, name, k) != 0 || line[k] != ':')
        return false;
    const char *p = line + k + 1, *end = line + n;
    while (p < end && (*p == ' ' || *p == '"'))
        p++;
    while (end > p && (end[-1] == '\r' || end[-1] == '\n' || end[-1] == '"' || end[-1] == ' '))
        end--;
    *ret = (struct text){p, (uint32_t)(end - p)};
    return true;
}

static void copy_text(char *to, size_t size, struct text from)
{
    snprintf(to, size, TEXT_FMT, TEXT_ARG(from));
}

static void give_header(struct ufs_http_request *q, const char *line, size_t n)
{
    const char *colon = memchr(line, ':', n), *end = line + n;
    if (!colon || !q->header)
        return;
    const char *p = colon + 1;
    while (p < end && *p == ' ')
        p++;
    while (end > p && (unsigned char)end[-1] <= ' ')
        end--;
    q->header(q, (struct text){line, (uint32_t)(colon - line)}, (struct text){p, (uint32_t)(end - p)});
}

static size_t on_header(char *line, size_t size, size_t count, void *user)
{
    struct ufs_http_request *q = user;
    size_t n = size * count;
    struct text v;
    char number[64];
    give_header(q, line, n);
    if (n > 5 && strncasecmp(line, "HTTP/", 5) == 0) { /* a new answer: forget the 100 Continue before it */
        q->etag[0] = '\0';
        q->mtime_ns = 0;
        q->length = q->range_start = q->range_total = -1;
        if (!q->connected)
            ufs_line_answered(&q->http->line, q->kind, clock_ns() - q->sent_ns);
        loop_timer_stop(q->http->loop, &q->timer);
        q->connected = true;
    } else if (header_value(line, n, "etag", &v)) {
        q->weak_etag = v.n > 2 && v.p[0] == 'W' && v.p[1] == '/';
        if (q->weak_etag)
            v = (struct text){v.p + 2 + (v.p[2] == '"'), v.n - 2 - (v.p[2] == '"')};
        copy_text(q->etag, sizeof(q->etag), v);
    } else if (header_value(line, n, "last-modified", &v)) {
        copy_text(number, sizeof(number), v);
        time_t t = curl_getdate(number, NULL);
        q->mtime_ns = t > 0 ? (uint64_t)t * NS_PER_S : 0;
    } else if (header_value(line, n, "content-length", &v)) {
        copy_text(number, sizeof(number), v);
        q->length = strtoll(number, NULL, 10);
    } else if (header_value(line, n, "content-range", &v)) {
        copy_text(number, sizeof(number), v);
        unsigned long long start, total;
        const char *slash = strchr(number, '/');
        if (sscanf(number, "bytes %llu-", &start) == 1)
            q->range_start = (int64_t)start;
        if (slash && sscanf(slash, "/%llu", &total) == 1)
            q->range_total = (int64_t)total;
    } else if (header_value(line, n, "retry-after", &v)) {
        copy_text(number, sizeof(number), v);
        q->retry_after_ms = (uint32_t)min(strtoul(number, NULL, 10), 3600ul) * 1000;
    } else if (header_value(line, n, "x-amz-bucket-region", &v)) {
        copy_text(q->region, sizeof(q->region), v);
    } else if (header_value(line, n, "date", &v)) {
        copy_text(number, sizeof(number), v);
        q->date_s = max((int64_t)curl_getdate(number, NULL), (int64_t)0);
    }
    return n;
}

static size_t on_body(char *p, size_t size, size_t count, void *user)
{
    struct ufs_http_request *q = user;
    size_t n = size * count;
    long status = 0;
    curl_easy_getinfo(q->easy, CURLINFO_RESPONSE_CODE, &status);
    if (status / 100 != 2) { /* an error's explanation */
        size_t left = HTTP_ERROR_TEXT_MAX - min(q->text.n, (size_t)HTTP_ERROR_TEXT_MAX);
        buf_append(&q->text, p, min(n, left));
        return n;
    }
    q->status = (int)status;
    q->received += n;
    int r = q->piece ? q->piece(q, p, n) : 0;
    if (r < 0) {
        q->result = r;
        return 0; /* libcurl ends the transfer */
    }
    return n;
}

static void body_loaded(void *arg, int result);

static void finish_if_quiet(struct ufs_http_request *q)
{
    if (!q->finished || q->reading || q->cancelled)
        return;
    list_remove(&q->link);
    curl_slist_free_all(q->header_list);
    char *to = NULL;
    if (q->easy && q->status / 100 == 3)
        curl_easy_getinfo(q->easy, CURLINFO_REDIRECT_URL, &to);
    char *location cleanup(freep) = to ? strdup(to) : NULL;
    q->location = location;
    curl_easy_cleanup(q->easy);
    q->easy = q->header_list = NULL;
    struct buf text = q->text;
    q->done(q);
    buf_fini(&text);
}

static size_t on_send(char *p, size_t size, size_t count, void *user)
{
    struct ufs_http_request *q = user;
    struct ufs_body *b = q->body;
    if (!b || q->sent == b->size)
        return 0;
    if (q->sent >= b->at && q->sent < b->at + b->n) {
        size_t n = min(size * count, (size_t)(b->at + b->n - q->sent));
        memcpy(p, b->window + (q->sent - b->at), n);
        q->sent += n;
        return n;
    }
    if (!q->reading) {
        q->reading = true;
        ufs_body_load(b, q->sent, body_loaded, q);
    }
    q->paused = true;
    return CURL_READFUNC_PAUSE;
}

/* libcurl sends a request again when a reused connection turns out to be dead. */
static int on_rewind(void *user, curl_off_t offset, int origin)
{
    struct ufs_http_request *q = user;
    if (offset != 0 || origin != SEEK_SET)
        return CURL_SEEKFUNC_FAIL;
    q->sent = 0;
    return CURL_SEEKFUNC_OK;
}

static void send_waiting(struct ufs_http *h);

static void tell_line(struct ufs_http *h, const struct ufs_http_request *q)
{
    if (store_outcome_of(q->status) == OUTCOME_THROTTLED)
        ufs_line_slow_down(&h->line, q->sent_ns, h->travelling, clock_ns());
    else if (q->result == 0 && q->status < 500)
        ufs_line_done(&h->line, q->sent_ns, q->sent + q->received, !list_empty(&h->waiting), clock_ns());
}

static void end_request(struct ufs_http_request *q, int result)
{
    struct ufs_http *h = q->http;
    if (q->finished)
        return;
    q->finished = true;
    if (result < 0 && q->result == 0)
        q->result = result;
    loop_timer_stop(h->loop, &q->timer);
    if (q->reading)
        ufs_body_cancel(q->body);
    if (q->travels) {
        tell_line(h, q);
        q->travels = false;
        h->travelling--;
        curl_multi_remove_handle(h->multi, q->easy);
        send_waiting(h); /* before done, which may begin another */
    }
    finish_if_quiet(q);
}

static void body_loaded(void *arg, int result)
{
    struct ufs_http_request *q = arg;
    q->reading = false;
    if (q->finished) {
        finish_if_quiet(q);
        return;
    }
    if (result < 0) {
        snprintf(q->error, sizeof(q->error), "reading what to send: %.130s",
                 *q->body->read.message ? q->body->read.message : cv_error_text(result));
        end_request(q, result);
        return;
    }
    if (q->paused) {
        q->paused = false;
        struct ufs_http *h = q->http;
        curl_easy_pause(q->easy, CURLPAUSE_CONT); /* may call on_send again from inside */
        collect(h);
    }
}

static int result_of(struct ufs_http_request *q, CURLcode code)
{
    long status = 0;
    curl_easy_getinfo(q->easy, CURLINFO_RESPONSE_CODE, &status);
    q->status = (int)status;
    if (code == CURLE_OK || q->result < 0)
        return q->result;
    snprintf(q->error, sizeof(q->error), "%s", curl_easy_strerror(code));
    switch (code) {
    case CURLE_OUT_OF_MEMORY: return -ENOMEM;
    case CURLE_OPERATION_TIMEDOUT: return -CV_DEADLINE;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        if (*q->detail)
            snprintf(q->error, sizeof(q->error), "%.150s", q->detail);
        q->untrusted = !strstr(q->detail, "subject name");
        return -CV_UFS_FAILED;
    default: return -CV_UNREACHABLE;
    }
}

static void collect(struct ufs_http *h)
{
    int left;
    for (CURLMsg *m; h->multi && (m = curl_multi_info_read(h->multi, &left));) {
        if (m->msg != CURLMSG_DONE)
            continue;
        struct ufs_http_request *q;
        curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, (char **)&q);
        end_request(q, result_of(q, m->data.result));
    }
}

/* ---- start and cancel -------------------------------------------------------------------------------------------------- */

static void fail_later(struct loop_job *job)
{
    struct ufs_http_request *q = container_of(job, struct ufs_http_request, job);
    q->finished = true;
    finish_if_quiet(q);
}

static long time_left(const struct ufs_http_request *q)
{
    uint64_t now = clock_ns(), left_ns = q->deadline_ns > now ? q->deadline_ns - now : 0;
    return (long)min(max(left_ns / NS_PER_MS + 1, (uint64_t)q->answer_ms), (uint64_t)1 << 30);
}

static bool add_header(struct ufs_http_request *q, const char *line)
{
    char empty[256];
    size_t n = strcspn(line, ":");
    if (strcmp(line + n, ": ") == 0 && snprintf(empty, sizeof(empty), "%.*s;", (int)n, line) < (int)sizeof(empty))
        line = empty; /* as libcurl wants it */
    struct curl_slist *longer = curl_slist_append(q->header_list, line);
    if (longer)
        q->header_list = longer;
    return longer;
}

static bool set_up_body(struct ufs_http_request *q)
{
    CURL *e = q->easy;
    uint64_t size = q->body ? q->body->size : 0;
    curl_easy_setopt(e, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(e, CURLOPT_READFUNCTION, on_send);
    curl_easy_setopt(e, CURLOPT_READDATA, q);
    curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_rewind);
    curl_easy_setopt(e, CURLOPT_SEEKDATA, q);
    curl_easy_setopt(e, CURLOPT_INFILESIZE_LARGE, (curl_off_t)size);
    if (size <= ASK_FIRST_BYTES)
        return add_header(q, "Expect:");
    curl_easy_setopt(e, CURLOPT_UPLOAD_BUFFERSIZE, SEND_PIECE);
    return true;
}

static bool set_up(struct ufs_http_request *q)
{
    CURL *e = q->easy = curl_easy_init();
    if (!e)
        return false;
    for (unsigned i = 0; i < q->header_count; i++)
        if (!add_header(q, q->headers[i]))
            return false;
    if ((strcmp(q->method, "PUT") == 0 || strcmp(q->method, "POST") == 0) && !set_up_body(q))
        return false;
    curl_easy_setopt(e, CURLOPT_URL, q->url);
    curl_easy_setopt(e, CURLOPT_PATH_AS_IS, 1L); /* keys may hold "..": as they were signed */
    curl_easy_setopt(e, CURLOPT_HTTPHEADER, q->header_list);
    curl_easy_setopt(e, CURLOPT_PRIVATE, q);
    static_assert(sizeof(q->detail) >= CURL_ERROR_SIZE, "libcurl fills it");
    curl_easy_setopt(e, CURLOPT_ERRORBUFFER, q->detail);
    curl_easy_setopt(e, CURLOPT_FRESH_CONNECT, (long)q->once);
    curl_easy_setopt(e, CURLOPT_USERAGENT, "curvine");
    curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(e, CURLOPT_NOPROXY, q->http->no_proxy);
    if (q->http->ca_file)
        curl_easy_setopt(e, CURLOPT_CAINFO, q->http->ca_file);
    if (q->http->insecure) {
        curl_easy_setopt(e, CURLOPT_SSL_VERIFYPEER, 0L);
        curl_easy_setopt(e, CURLOPT_SSL_VERIFYHOST, 0L);
    }
    if (strcmp(q->method, "GET") == 0)
        curl_easy_setopt(e, CURLOPT_BUFFERSIZE, 512L << 10);
    curl_easy_setopt(e, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, 10000L);
    curl_easy_setopt(e, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(e, CURLOPT_LOW_SPEED_TIME, q->slow ? SLOW_SILENCE_S : SILENCE_S);
    if (q->deadline_ns)
        curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, time_left(q));
    curl_easy_setopt(e, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(e, CURLOPT_HEADERDATA, q);
    curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(e, CURLOPT_WRITEDATA, q);
    if (strcmp(q->method, "HEAD") == 0) {
        curl_easy_setopt(e, CURLOPT_NOBODY, 1L);
    } else if (strcmp(q->method, "GET") != 0) {
        curl_easy_setopt(e, CURLOPT_CUSTOMREQUEST, q->method);
    }
    return true;
}

static void no_connection(struct loop_timer *timer)
{
    struct ufs_http_request *q = container_of(timer, struct ufs_http_request, timer);
    snprintf(q->error, sizeof(q->error), "no connection was free until the deadline (connections=%u)",
             q->http->line.limit);
    end_request(q, -CV_DEADLINE);
}

static void send_again(struct loop_timer *timer)
{
    struct ufs_http_request *q = container_of(timer, struct ufs_http_request, timer);
    struct ufs_http *h = q->http;
    const uint64_t now = clock_ns(), late_ns = ufs_line_late_ns(&h->line, q->kind);
    assert(q->travels && !q->connected && !q->body);
    if (q->cancelled || (q->deadline_ns && q->deadline_ns < now + late_ns))
        return;
    if (now < q->sent_ns + late_ns || !ufs_line_take_resend(&h->line)) /* all answers may have become slower */
        return loop_timer_start(h->loop, timer, now + late_ns);
    curl_multi_remove_handle(h->multi, q->easy); /* closes its connection */
    if (q->deadline_ns)
        curl_easy_setopt(q->easy, CURLOPT_TIMEOUT_MS, time_left(q));
    q->resent = true;
    q->sent_ns = now;
    if (curl_multi_add_handle(h->multi, q->easy) != CURLM_OK)
        end_request(q, -ENOMEM);
}

static void watch_answer(struct ufs_http_request *q)
{
    const uint64_t late_ns = ufs_line_late_ns(&q->http->line, q->kind);
    loop_timer_init(&q->timer, send_again);
    if (late_ns)
        loop_timer_start(q->http->loop, &q->timer, q->sent_ns + late_ns);
}

static enum ufs_priority priority_of(const struct ufs_http_request *q)
{
    return q->priority ? *q->priority : UFS_URGENT;
}

/* The search is short: only a worker's few hundred ranges are not urgent. */
static struct ufs_http_request *next_waiting(struct ufs_http *h)
{
    struct ufs_http_request *best = list_entry(h->waiting.next, struct ufs_http_request, link);
    if (++h->turns % LINE_FAIR_TURN == 0)
        return best;
    for (struct list *e = best->link.next; e != &h->waiting && priority_of(best) != UFS_URGENT; e = e->next) {
        struct ufs_http_request *q = list_entry(e, struct ufs_http_request, link);
        if (priority_of(q) < priority_of(best))
            best = q;
    }
    return best;
}

static void send_waiting(struct ufs_http *h)
{
    while (h->travelling < h->line.limit && !list_empty(&h->waiting)) {
        struct ufs_http_request *q = next_waiting(h);
        list_remove(&q->link);
        loop_timer_stop(h->loop, &q->timer);
        list_push_back(&h->requests, &q->link);
        if (set_up(q) && curl_multi_add_handle(h->multi, q->easy) == CURLM_OK) {
            q->travels = true;
            q->began_ns = q->sent_ns = clock_ns();
            watch_answer(q);
            h->travelling++;
        } else {
            q->result = -ENOMEM;
            q->job.run = fail_later;
            if (!q->cancelled) /* else its job is on its way and ends it */
                loop_post(h->loop, &q->job);
        }
    }
}

void ufs_http_start(struct ufs_http *h, struct ufs_http_request *q)
{
    assert_on_loop(h->loop);
    q->http = h;
    q->result = q->status = 0;
    q->untrusted = q->weak_etag = q->resent = false;
    q->date_s = 0;
    q->connected = q->reading = q->paused = q->finished = q->cancelled = q->travels = false;
    q->error[0] = q->etag[0] = q->region[0] = '\0';
    q->mtime_ns = 0;
    q->length = q->range_start = q->range_total = -1;
    q->retry_after_ms = 0;
    q->text = (struct buf){0};
    q->sent = q->received = q->began_ns = 0;
    q->easy = q->header_list = NULL;
    loop_timer_init(&q->timer, no_connection);
    if (q->deadline_ns)
        loop_timer_start(h->loop, &q->timer, q->deadline_ns);
    list_push_back(&h->waiting, &q->link);
    send_waiting(h);
}

static void cancel_later(struct loop_job *job)
{
    struct ufs_http_request *q = container_of(job, struct ufs_http_request, job);
    q->cancelled = false;
    if (q->finished)
        finish_if_quiet(q);
    else
        end_request(q, -ECANCELED);
}

void ufs_http_cancel(struct ufs_http_request *q)
{
    if (q->cancelled || q->finished || q->result)
        return;
    q->cancelled = true;
    q->job.run = cancel_later; /* not from inside a callback of libcurl, which must not lose its handle there */
    loop_post(q->http->loop, &q->job);
}
