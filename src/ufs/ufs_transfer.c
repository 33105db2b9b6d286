/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one HTTP request in libcurl on a helper thread (a store loop), and exchanges its bytes with the loop that
 * started it, its home loop (ufs_transfer.h). */
#include "ufs/ufs_transfer.h"

#include <errno.h>
#include <strings.h>

#include "base/clock.h"
#include "base/os/descriptors.h"
#include "ufs/ufs_http.h"

#define FLUSH_MS    500 /* after this time, a partly filled download buffer is passed on */
#define FIRST_BYTES (64u << 10)
#define HEAD_MAX    (1u << 20)

static void unref(struct ufs_transfer *t)
{
    if (--t->refs)
        return;
    curl_easy_cleanup(t->easy);
    curl_slist_free_all(t->headers);
    ufs_pieces_free(&t->news.pieces);
    buf_fini(&t->head);
    buf_fini(&t->text);
    free(t->location);
    pthread_mutex_destroy(&t->lock);
    free(t);
}

/* ---- on the store loop ---- */

/* Schedules the delivery of the transfer's events (t->news) on the loop that owns it. The caller holds the lock,
 * because that loop may end once it has dropped the transfer. */
static void post_news(struct ufs_transfer *t)
{
    if (t->news_posted || t->dropped)
        return;
    t->news_posted = true;
    t->refs++;
    loop_post(t->home, &t->news_job);
}

static void publish(struct ufs_transfer *t, bool ended)
{
    loop_timer_stop(t->curl->loop, &t->there.flush);
    pthread_mutex_lock(&t->lock);
    if (t->there.piece) {
        list_push_back(&t->news.pieces, &take(t->there.piece)->link);
        t->pieces_out++;
    }
    t->news.ended = ended;
    post_news(t);
    pthread_mutex_unlock(&t->lock);
}

static size_t on_header(char *line, size_t size, size_t count, void *user)
{
    struct ufs_transfer *t = user;
    const size_t n = size * count;
    if (t->there.has_body) /* a header line after the body is a trailer */
        return n;
    if (n > 5 && strncasecmp(line, "HTTP/", 5) == 0) { /* a new status line: forget the 100 Continue before it */
        t->head.n = 0;
        if (!t->responded_ns)
            t->responded_ns = clock_ns();
    }
    return t->head.n + n <= HEAD_MAX && buf_append(&t->head, line, n) == 0 ? n : 0;
}

/* Returns whether the receiver holds too many download buffers. If so, the next buffer that it frees resumes the
 * transfer. */
static bool is_receiver_full(struct ufs_transfer *t)
{
    pthread_mutex_lock(&t->lock);
    const bool full = t->full = t->pieces_out >= UFS_PIECES_KEPT;
    pthread_mutex_unlock(&t->lock);
    return full;
}

static void flush(struct loop_timer *timer)
{
    publish(container_of(timer, struct ufs_transfer, there.flush), false);
}

/* Allocates the next download buffer. It ends at a multiple of piece_bytes in the body, or with the body. Only a first
 * buffer with begins_small is shorter. */
static struct ufs_piece *begin_piece(struct ufs_transfer *t)
{
    const bool is_small = t->begins_small && !t->there.received && t->there.left >= UFS_PIECE_BYTES;
    const uint32_t n = is_small ? FIRST_BYTES : t->piece_bytes - (uint32_t)(t->there.received % t->piece_bytes);
    loop_timer_start(t->curl->loop, &t->there.flush, loop_now(t->curl->loop) + FLUSH_MS * NS_PER_MS);
    return ufs_piece_new(t->there.left > 0 && t->there.left < n ? (uint32_t)t->there.left : n);
}

/* Copies received bytes into download buffers. The last buffer of a body is delivered together with the end of the
 * transfer. */
static bool append_to_pieces(struct ufs_transfer *t, const char *p, size_t n)
{
    for (uint32_t step; n; p += step, n -= step) {
        struct ufs_piece *piece = t->there.piece ?: begin_piece(t);
        if (!piece)
            return false;
        step = (uint32_t)min(n, (size_t)(piece->capacity - piece->n));
        memcpy(piece->bytes + piece->n, p, step);
        piece->n += step;
        t->there.piece = piece;
        t->there.left -= step;
        t->there.received += step;
        if (piece->n == piece->capacity && (t->there.left || step < n))
            publish(t, false);
    }
    return true;
}

/* Returns whether enough of an error's text has arrived. The rest of a long error text is not read, since it may be
 * endless. The status still counts. */
static bool is_error_text_full(const struct ufs_transfer *t)
{
    return t->status / 100 != 2 && t->text.n == HTTP_ERROR_TEXT_MAX;
}

static size_t on_body(char *p, size_t size, size_t count, void *user)
{
    struct ufs_transfer *t = user;
    const struct ufs_piece *piece = t->there.piece;
    const size_t n = size * count;
    if (!t->there.has_body) {
        t->there.has_body = true;
        curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &t->status);
        curl_easy_getinfo(t->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &t->there.left);
    }
    if (t->status / 100 != 2) {
        (void)buf_append(&t->text, p, min(n, HTTP_ERROR_TEXT_MAX - t->text.n));
        return is_error_text_full(t) ? 0 : n;
    }
    const bool begins_piece = !piece || n > piece->capacity - piece->n;
    if (begins_piece && t->there.left != (curl_off_t)n && is_receiver_full(t))
        return CURL_WRITEFUNC_PAUSE;
    t->curl->moved_bytes += n;
    return append_to_pieces(t, p, n) ? n : 0;
}

static size_t on_send(char *p, size_t size, size_t count, void *user)
{
    struct ufs_transfer *t = user;
    struct transfer_window *w = &t->there.window;
    if (t->sent == t->send_bytes)
        return 0;
    if (t->sent >= w->at && t->sent < w->at + w->n) {
        const size_t n = min(size * count, (size_t)(w->at + w->n - t->sent));
        memcpy(p, (const char *)w->p + (t->sent - w->at), n);
        t->sent += n;
        return n;
    }
    if (!t->there.requested) {
        t->there.requested = true;
        w->n = 0;
        pthread_mutex_lock(&t->lock);
        t->news.wants = true;
        t->news.wants_at = t->sent;
        post_news(t);
        pthread_mutex_unlock(&t->lock);
    }
    return CURL_READFUNC_PAUSE;
}

/* Rewinds the request's body. libcurl sends a request again when a reused connection turns out to be dead. */
static int on_rewind(void *user, curl_off_t offset, int origin)
{
    struct ufs_transfer *t = user;
    if (offset != 0 || origin != SEEK_SET)
        return CURL_SEEKFUNC_FAIL;
    /* A partly sent request does not count: no server executes it. */
    t->sendings -= t->sendings && t->sent && t->sent < t->send_bytes;
    t->sent = 0;
    return CURL_SEEKFUNC_OK;
}

/* Counts how often the request is sent. CURLOPT_PREREQFUNCTION would do the same, but needs libcurl 7.80. */
static int on_trace(CURL *easy, curl_infotype type, const char *p, size_t n, void *user)
{
    struct ufs_transfer *t = user;
    if (type == CURLINFO_HEADER_OUT && n > strlen(t->method) && memcmp(p, t->method, strlen(t->method)) == 0)
        t->sendings++;
    return 0;
}

/* Ends a transfer on the thread that runs libcurl. t stays valid afterwards: the owning loop holds a reference until it
 * learns of the end, or else a posted order_job holds one. */
static void end_transfer(struct ufs_transfer *t, CURLcode code)
{
    char *to = NULL;
    if (code == CURLE_WRITE_ERROR && is_error_text_full(t))
        code = CURLE_OK;
    if (!t->there.has_body)
        curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &t->status);
    if (t->status / 100 == 3)
        curl_easy_getinfo(t->easy, CURLINFO_REDIRECT_URL, &to);
    t->location = to ? strdup(to) : NULL;
    t->code = code;
    if (t->there.added)
        ufs_curl_remove(t->curl, t->easy);
    curl_easy_cleanup(take(t->easy));
    publish(t, true);
}

static void on_ended(CURL *easy, CURLcode code)
{
    struct ufs_transfer *t = NULL;
    curl_easy_getinfo(easy, CURLINFO_PRIVATE, (char **)&t);
    end_transfer(t, code);
}

static CURLcode start_or_resume(struct ufs_transfer *t)
{
    if (t->there.added)
        return curl_easy_pause(t->easy, CURLPAUSE_CONT); /* the callbacks pause it again if necessary */
    t->there.added = true;
    return ufs_curl_add(t->curl, t->easy) ? CURLE_OK : CURLE_OUT_OF_MEMORY;
}

static void run_orders(struct loop_job *job)
{
    struct ufs_transfer *t = container_of(job, struct ufs_transfer, order_job);
    pthread_mutex_lock(&t->lock);
    const bool cancelled = t->cancelled;
    t->order_posted = false;
    if (t->fed.n) {
        t->there.window = t->fed;
        t->there.requested = false;
        t->fed.n = 0;
    }
    pthread_mutex_unlock(&t->lock);
    const CURLcode code = !t->easy ? CURLE_OK : cancelled ? CURLE_ABORTED_BY_CALLBACK : start_or_resume(t);
    if (code != CURLE_OK)
        end_transfer(t, code);
    unref(t);
}

/* ---- on the home loop ---- */

static void order_and_unlock(struct ufs_transfer *t)
{
    const bool posts = t->curl && !t->order_posted && !t->news.ended;
    t->order_posted |= posts;
    t->refs += posts;
    pthread_mutex_unlock(&t->lock);
    if (posts)
        loop_post(t->curl->loop, &t->order_job);
}

static void deliver_news(struct loop_job *job)
{
    struct ufs_transfer *t = container_of(job, struct ufs_transfer, news_job);
    pthread_mutex_lock(&t->lock);
    struct transfer_news news = t->news;
    list_init(&news.pieces);
    list_append_all(&news.pieces, &t->news.pieces);
    t->news.wants = t->news_posted = false;
    pthread_mutex_unlock(&t->lock);
    if (!t->dropped)
        t->on_news(t, &news);
    ufs_pieces_free(&news.pieces);
    unref(t);
}

static void piece_freed(struct ufs_flow *flow)
{
    struct ufs_transfer *t = container_of(flow, struct ufs_transfer, flow);
    pthread_mutex_lock(&t->lock);
    assert(t->pieces_out);
    if (--t->pieces_out >= UFS_PIECES_KEPT || !t->full) {
        pthread_mutex_unlock(&t->lock);
        return;
    }
    t->full = false;
    order_and_unlock(t);
}

struct ufs_transfer *ufs_transfer_new(void)
{
    struct ufs_transfer *t cleanup(freep) = malloc(sizeof(*t));
    CURL *e = t ? curl_easy_init() : NULL;
    if (!e)
        return NULL;
    *t = (struct ufs_transfer){.easy = e,
                               .refs = 1,
                               .order_job.run = run_orders,
                               .news_job.run = deliver_news,
                               .lock = PTHREAD_MUTEX_INITIALIZER};
    list_init(&t->news.pieces);
    loop_timer_init(&t->there.flush, flush);
    ufs_flow_init(&t->flow, piece_freed);
    curl_easy_setopt(e, CURLOPT_PRIVATE, t);
    curl_easy_setopt(e, CURLOPT_ERRORBUFFER, t->detail);
    curl_easy_setopt(e, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(e, CURLOPT_HEADERDATA, t);
    curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(e, CURLOPT_WRITEDATA, t);
    curl_easy_setopt(e, CURLOPT_READFUNCTION, on_send);
    curl_easy_setopt(e, CURLOPT_READDATA, t);
    curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_rewind);
    curl_easy_setopt(e, CURLOPT_SEEKDATA, t);
    return take(t);
}

void ufs_transfer_count_sendings(struct ufs_transfer *t, const char *method)
{
    t->method = method;
    curl_easy_setopt(t->easy, CURLOPT_DEBUGFUNCTION, on_trace);
    curl_easy_setopt(t->easy, CURLOPT_DEBUGDATA, t);
    curl_easy_setopt(t->easy, CURLOPT_VERBOSE, 1L);
}

/* Adds a transfer (by = 1) to the descriptor budget, or removes one (by = -1). Each has a connection, and the first on
 * each loop also needs libcurl's own descriptors. */
static void count_transfer(struct ufs_connections *c, uint32_t loop_index, int by)
{
    unsigned *transfers = &c->transfers[loop_index];
    const bool is_only = *transfers == (by < 0);
    *transfers += (unsigned)by;
    descriptors_add(DESCRIPTORS_STORE_REQUESTS, by * (1 + (is_only ? UFS_CURL_DESCRIPTORS : 0)));
}

int ufs_transfer_start(struct ufs_transfer *t, struct ufs_connections *c)
{
    const struct loop_choice choice = loop_group_take(c->home);
    struct ufs_curl **curl = &c->curls[choice.index];
    t->home = c->home;
    t->loop_index = choice.index;
    if (!*curl && (*curl = ufs_curl_new(choice.loop, c->most, on_ended)))
        c->loop_count++;
    if (!*curl)
        return -ENOMEM;
    t->curl = *curl;
    t->connections = c;
    count_transfer(c, choice.index, 1);
    t->began_ns = clock_ns();
    pthread_mutex_lock(&t->lock);
    order_and_unlock(t);
    return 0;
}

void ufs_transfer_feed(struct ufs_transfer *t, struct transfer_window window)
{
    pthread_mutex_lock(&t->lock);
    t->fed = window;
    order_and_unlock(t);
}

void ufs_transfer_cancel(struct ufs_transfer *t)
{
    pthread_mutex_lock(&t->lock);
    t->cancelled = true;
    order_and_unlock(t);
}

void ufs_transfer_drop(struct ufs_transfer *t)
{
    if (!t)
        return;
    pthread_mutex_lock(&t->lock);
    assert(!t->send_bytes || !t->curl || t->news.ended);
    t->cancelled = t->dropped = true;
    order_and_unlock(t);
    ufs_flow_fini(&t->flow);
    if (t->connections)
        count_transfer(t->connections, t->loop_index, -1);
    if (t->home)
        loop_group_release(t->home, t->loop_index);
    unref(t);
}

void ufs_connections_close(struct ufs_connections *c)
{
    for (size_t i = 0; i < array_size(c->curls); i++)
        if (c->curls[i])
            ufs_curl_close(take(c->curls[i]));
}
