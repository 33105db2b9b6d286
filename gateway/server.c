/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server of the gateway, on libmicrohttpd. A network thread collects the body of a request in a buffer. To
 * pass the buffer to the protocol, it suspends the connection and posts a job, and the helper resumes the connection.
 * So a request (struct visit) belongs to one thread at a time, and a slow client holds a buffer but no thread. */
#include "gateway/server.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/sendfile.h>

#include "auth/auth_tls.h"
#include "base/syntax/address.h"
#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "conf/http_certificate.h"
#include "gateway/exchange.h"
#include "gateway/pinned_pages.h"

#define CONNECTION_BYTES (32u << 10) /* libmicrohttpd's memory per connection, for the head and for reading */
#define BUFFER_SMALL     (16u << 10)
#define DOWNLOAD_MAX     (256u << 10) /* a buffer of this size stays in the processor's cache */
#define UPLOAD_MAX       (1u << 20)   /* upload buffers are large, because each costs a helper job and a request */
/* The body of a refused request is read and dropped up to this size, because a client that is still sending would miss
 * the response. */
#define DROP_MAX             (16u << 20)
#define PIECES_PER_ITERATION 16 /* after this many sendfile() calls, other connections are served */
#define DRAIN_MS             10000u

struct server {
    struct gateway *gateway;
    struct MHD_Daemon *daemon;
    _Atomic int quiet_fd; /* the listening socket after the server has stopped accepting connections; -1 before */
    struct http_certificate *certificate; /* the server's certificate; NULL: no TLS */
    _Atomic uint32_t connections, visits, suspended;
    _Atomic uint64_t buffer_bytes; /* the size of all requests' buffers */
    pthread_mutex_t lock;
    struct list receiving; /* the requests (struct visit) that have a body; protected by the lock */
    struct pinned_backlog pinned_backlog;
};

struct peer {
    struct pinned_pages *pinned; /* the pinned pages of the connection's last response, or NULL */
    struct http_credentials *credentials;
};

enum phase { PHASE_NEW, PHASE_BEGUN, PHASE_BODY, PHASE_RESPONDED };

struct visit {
    struct exchange x;
    struct server *server;
    struct MHD_Connection *connection;
    struct helper_job job;
    struct list link;
    int fd;
    enum phase phase;
    bool has_body, last, fetched;
    uint64_t began_ns, sent_bytes, buffer_bytes;
    uint8_t *buffer; /* collects the request's body */
    char *target;    /* libmicrohttpd's buffer for the response, while a helper reads into it */
    size_t n, capacity;
    uint64_t at;       /* the position in the response */
    uint64_t position; /* the position in a download that is sent in pieces (DOWNLOAD_PIECES) */
    int64_t fetch;     /* the result of a helper thread's download_read(): the bytes read, or an error */
};

/* ---- connections ---- */

static struct peer *peer_of(struct MHD_Connection *c)
{
    return MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static int socket_of(struct MHD_Connection *c)
{
    return MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

static void end_pinned_pages(struct server *s, struct MHD_Connection *c, struct peer *p, bool closing)
{
    if (p->pinned)
        pinned_pages_end(take(p->pinned), &s->pinned_backlog, socket_of(c), closing, s->gateway->options->idle_ms);
}

/* Finds connections that ended during their body. libmicrohttpd misses the end of a connection if it arrives together
 * with the last bytes. shutdown() raises another event. */
static void notice_truncated_bodies(struct server *s)
{
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &s->receiving) {
        const int fd = list_entry(e, struct visit, link)->fd;
        struct tcp_info info;
        socklen_t size = sizeof(info);
        if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_state == TCP_CLOSE_WAIT)
            shutdown(fd, SHUT_RD);
    }
    pthread_mutex_unlock(&s->lock);
}

void server_tick(struct server *s)
{
    notice_truncated_bodies(s);
    pinned_backlog_collect(&s->pinned_backlog, clock_ms());
    http_certificate_refresh(s->certificate);
}

/* ---- on a helper thread ---- */

static struct visit *visit_of(struct helper_job *job)
{
    return container_of(job, struct visit, job);
}

static void resume(struct visit *v)
{
    struct server *s = v->server;
    MHD_resume_connection(v->connection);
    s->suspended--;
}

static void run_begin(struct helper_job *job)
{
    struct visit *v = visit_of(job);
    exchange_begin(&v->x);
    resume(v);
}

static void deliver_body(struct visit *v)
{
    if (v->n && !v->x.status)
        v->x.receive(&v->x, v->buffer, v->n);
    v->n = 0;
}

static void run_receive(struct helper_job *job)
{
    deliver_body(visit_of(job));
    resume(visit_of(job));
}

static void run_end(struct helper_job *job)
{
    struct visit *v = visit_of(job);
    if (!v->has_body)
        exchange_begin(&v->x);
    deliver_body(v);
    free(take(v->buffer));
    if (!v->x.status)
        v->x.end(&v->x);
    assert(v->x.status);
    resume(v);
}

static void run_fetch(struct helper_job *job)
{
    struct visit *v = visit_of(job);
    v->fetch = download_read(&v->x.download, v->at, v->target, v->n, true);
    v->fetched = true;
    resume(v);
}

static void run_produce(struct helper_job *job)
{
    struct visit *v = visit_of(job);
    v->x.body.n = v->at = 0;
    v->last = !v->x.produce(&v->x);
    resume(v);
}

static void run_free(struct helper_job *job)
{
    exchange_fini(&visit_of(job)->x);
    free(visit_of(job));
}

/* ---- on a network thread ---- */

/* Suspends the connection, and runs a job on a helper thread. Returns false if the gateway is stopping, because
 * libmicrohttpd cannot stop while a connection is suspended. */
static bool call_helper(struct visit *v, void (*run)(struct helper_job *job))
{
    struct server *s = v->server;
    s->suspended++;
    if (s->gateway->stopping) {
        s->suspended--;
        return false;
    }
    MHD_suspend_connection(v->connection);
    helpers_post(s->gateway->helpers, &v->job, run);
    return true;
}

/* Returns the size of a new buffer. Buffers shrink as their budget fills: to 256 KiB after a quarter, to 64 KiB after
 * three, and to BUFFER_SMALL when it is used up. */
static size_t buffer_size(struct visit *v, uint64_t length, uint32_t most)
{
    static const uint32_t by_quarter[] = {UPLOAD_MAX, DOWNLOAD_MAX, DOWNLOAD_MAX, 64u << 10, BUFFER_SMALL};
    const uint64_t quarter = min(4 * v->server->buffer_bytes / host_defaults()->gateway_buffer_bytes, UINT64_C(4));
    const size_t n = (size_t)min(length, (uint64_t)min(by_quarter[quarter], most));
    v->buffer_bytes += n;
    v->server->buffer_bytes += n;
    return n;
}

/* Supplies the next bytes of a download. A helper reads directly into libmicrohttpd's buffer for the response, which
 * does not move. */
static ssize_t read_download(void *arg, uint64_t at, char *p, size_t n)
{
    struct visit *v = arg;
    bool fetched = v->fetched && v->at == at && v->target == p && v->fetch <= (int64_t)n;
    int64_t got = fetched ? v->fetch : download_read(&v->x.download, at, p, n, false);
    v->fetched = false;
    if (got > 0)
        return got;
    if (got != -EAGAIN || fetched) {
        log_warn((int)got, "read '%s' for a client, ending the connection", v->x.raw_path);
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    v->target = p;
    v->n = n;
    v->at = at;
    return call_helper(v, run_fetch) ? 0 : MHD_CONTENT_READER_END_WITH_ERROR;
}

/* Sends as much as the socket accepts at once and local files have. The last byte is held back, so that a client can
 * detect a failure. */
static int send_local_pieces(struct visit *v)
{
    struct download *d = &v->x.download;
    for (int piece = 0; piece < PIECES_PER_ITERATION && v->position + 1 < d->length; piece++) {
        if (!download_find_piece(d, v->position))
            return 0;
        if (d->pin)
            pinned_pages_add(peer_of(v->connection)->pinned, take(d->pin), v->position + d->piece.n);
        off_t offset = (off_t)d->piece.fd_offset;
        const size_t n = (size_t)min((uint64_t)d->piece.n, d->length - 1 - v->position);
        ssize_t sent = sendfile(socket_of(v->connection), d->piece.fd, &offset, n);
        if (sent <= 0)
            return sent == 0 ? -ENODATA : errno == EAGAIN || errno == EINTR ? 0 : -errno;
        counter_add_shared(&v->x.gateway->counts->sendfile_bytes, (uint64_t)sent);
        v->position += (uint64_t)sent;
        download_advance(d, (uint32_t)sent);
        if (d->piece.n)
            return 0;
    }
    return 0;
}

/* Sends a download from several local files. libmicrohttpd sends from one file only, and 128 KiB at a time, which is a
 * third slower. It calls this function when it has sent all that it was given, so we may write to the socket directly.
 * The library then gets the next byte, and waits for the socket as usual. It has counted too few bytes, so it closes
 * the connection at the end. */
static ssize_t send_pieces(void *arg, uint64_t counted, char *p, size_t n)
{
    struct visit *v = arg;
    struct download *d = &v->x.download;
    int r = v->fetched ? 0 : send_local_pieces(v);
    if (r < 0) {
        (void)log_at(r == -EPIPE || r == -ECONNRESET ? LOG_LEVEL_DEBUG : LOG_LEVEL_WARN, r,
                     "send '%s' to a client, ending the connection", v->x.raw_path);
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    if (v->position == d->length)
        return MHD_CONTENT_READER_END_OF_STREAM;
    ssize_t got = 1;
    if (v->fetched || !download_find_piece(d, v->position) ||
        pread(d->piece.fd, p, 1, (off_t)d->piece.fd_offset) != 1) {
        d->piece.n = 0;
        got = read_download(v, v->position, p, n);
    } else {
        download_advance(d, 1);
    }
    v->position += (uint64_t)max(got, (ssize_t)0);
    return got;
}

static ssize_t read_produced(void *arg, uint64_t at, char *p, size_t n)
{
    struct visit *v = arg;
    n = min(n, v->x.body.n - (size_t)v->at);
    if (n) {
        memcpy(p, v->x.body.p + v->at, n);
        v->at += n;
        v->sent_bytes += n;
        return (ssize_t)n;
    }
    if (v->last)
        return MHD_CONTENT_READER_END_OF_STREAM;
    return call_helper(v, run_produce) ? 0 : MHD_CONTENT_READER_END_WITH_ERROR;
}

static ssize_t read_nothing(void *arg, uint64_t at, char *p, size_t n)
{
    return MHD_CONTENT_READER_END_WITH_ERROR;
}

static struct MHD_Response *response_of_download(struct visit *v)
{
    struct download *d = &v->x.download;
    int fd = d->way == DOWNLOAD_ONE_FILE ? fcntl(d->piece.fd, F_DUPFD_CLOEXEC, 0) : -1;
    /* Copy instead of using sendfile(): connections need the descriptors more. */
    if (fd >= 0 && descriptors_are_nearly_out(fd))
        fd = close_fd(fd);
    v->sent_bytes = d->length;
    if (fd >= 0 || d->way == DOWNLOAD_PIECES)
        peer_of(v->connection)->pinned = pinned_pages_new(v->x.account);
    if (fd < 0)
        return MHD_create_response_from_callback(d->length, buffer_size(v, d->length, DOWNLOAD_MAX),
                                                 d->way == DOWNLOAD_PIECES ? send_pieces : read_download, v, NULL);
    pinned_pages_add(peer_of(v->connection)->pinned, take(d->pin), d->length);
    counter_add_shared(&v->x.gateway->counts->sendfile_bytes, d->length);
    return MHD_create_response_from_fd_at_offset64(d->length, fd, d->piece.fd_offset);
}

static struct MHD_Response *response_of(struct visit *v)
{
    struct exchange *x = &v->x;
    if (x->head_length)
        return MHD_create_response_from_callback(x->head_length, 1, read_nothing, NULL, NULL);
    if (x->download.length)
        return response_of_download(v);
    if (x->produce)
        return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BUFFER_SMALL, read_produced, v, NULL);
    v->sent_bytes = equals(x->method, "HEAD") ? 0 : x->body.n;
    return MHD_create_response_from_buffer(x->body.n, x->body.p, MHD_RESPMEM_PERSISTENT);
}

/* Queues the response. libmicrohttpd omits a header that has a line break. It would also omit an empty one, so that
 * gets a space. */
static enum MHD_Result respond(struct visit *v)
{
    struct MHD_Response *response = must_have(response_of(v));
    fields_for_each (f, &v->x.reply)
        MHD_add_response_header(response, f->name, *f->value ? f->value : " ");
    MHD_add_response_header(response, "x-amz-request-id", v->x.id);
    if (v->server->quiet_fd >= 0 || v->x.download.way == DOWNLOAD_PIECES)
        MHD_add_response_header(response, "Connection", "close");
    enum MHD_Result result = MHD_queue_response(v->connection, v->x.status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result on_header(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    exchange_add_header(arg, name, value ? value : "");
    return MHD_YES;
}

static void read_head(struct visit *v, const char *method)
{
    struct exchange *x = &v->x;
    x->method = arena_copy(&x->arena, text_of(method));
    x->secure = v->server->certificate;
    MHD_get_connection_values(v->connection, MHD_HEADER_KIND, on_header, x);
    const char *length = MHD_lookup_connection_value(v->connection, MHD_HEADER_KIND, "Content-Length");
    if (MHD_lookup_connection_value(v->connection, MHD_HEADER_KIND, "Transfer-Encoding") ||
        (length && !parse_number(length, &x->length)))
        x->length = LENGTH_UNKNOWN;
    if (!(v->has_body = x->length))
        return;
    v->fd = socket_of(v->connection);
    pthread_mutex_lock(&v->server->lock);
    list_push_back(&v->server->receiving, &v->link);
    pthread_mutex_unlock(&v->server->lock);
}

/* Copies body bytes into the buffer. The connection is suspended only while bytes are left over. Otherwise
 * libmicrohttpd may call again at once. */
static bool buffer_body(struct visit *v, const char *p, size_t *left)
{
    size_t n = *left;
    if (!v->x.status) {
        if (!v->buffer)
            v->buffer = must_have(malloc(v->capacity = buffer_size(v, v->x.length, UPLOAD_MAX)));
        n = min(n, v->capacity - v->n);
        memcpy(v->buffer + v->n, p, n);
        v->n += n;
    }
    counter_add_shared(&v->x.gateway->counts->received_bytes, n);
    *left -= n;
    return !*left || call_helper(v, run_receive);
}

/* libmicrohttpd's callback for the head and each part of a request's body. Responding before the end of the request
 * closes the connection. */
static enum MHD_Result on_request(void *arg, struct MHD_Connection *c, const char *url, const char *method,
                                  const char *version, const char *upload, size_t *upload_size, void **state)
{
    struct visit *v = *state;
    const struct exchange *x = &v->x;
    switch (v->phase) {
    case PHASE_NEW:
        read_head(v, method);
        v->phase = v->has_body ? PHASE_BEGUN : PHASE_BODY;
        return !v->has_body || call_helper(v, run_begin) ? MHD_YES : MHD_NO;
    case PHASE_BEGUN:
        v->phase = PHASE_BODY;
        return x->status && (header_of(x, "expect") || (x->length > DROP_MAX && x->length != LENGTH_UNKNOWN))
                   ? respond(v)
                   : MHD_YES;
    case PHASE_BODY:
        if (*upload_size)
            return buffer_body(v, upload, upload_size) ? MHD_YES : MHD_NO;
        v->phase = PHASE_RESPONDED;
        return call_helper(v, run_end) ? MHD_YES : MHD_NO;
    default: return respond(v);
    }
}

/* Starts a request from its target. Only this callback gets the target as the client sent and signed it. */
static void *on_target(void *arg, const char *target, struct MHD_Connection *c)
{
    struct server *s = arg;
    struct visit *v = must_have(malloc(sizeof(*v)));
    *v = (struct visit){.server = s, .connection = c, .began_ns = clock_ns()};
    exchange_init(&v->x, s->gateway, target ? target : "");
    /* libmicrohttpd splits the query next, in its buffer, and never responds if that exceeds its memory. The exchange
     * has a copy, so the query is truncated here. */
    char *query = target ? strchr(target, '?') : NULL;
    if (query)
        query[1] = '\0';
    end_pinned_pages(s, c, peer_of(c), false);
    s->visits++;
    return v;
}

static void count_request(const struct visit *v, bool complete)
{
    const struct exchange *x = &v->x;
    struct gateway_metrics *m = x->gateway->counts;
    const uint64_t took_ns = clock_ns() - v->began_ns;
    counter_add_shared(&m->requests[x->op], 1);
    counter_add_shared(&m->answers[complete && x->status ? x->status / 100 - 1 : 0], 1);
    counter_add_shared(&m->request_ns[x->op].buckets[histogram_bucket(took_ns)], 1);
    counter_add_shared(&m->request_ns[x->op].sum, took_ns);
    counter_add_shared(&m->sent_bytes, complete ? v->sent_bytes : 0);
    log_debug("%s %s %s %s: %u%s, %llu us", x->id, x->account ? x->account->key.id : "-", x->method ? x->method : "-",
              x->raw_path, x->status, complete ? "" : ", cut", (unsigned long long)(took_ns / NS_PER_US));
}

static void on_completed(void *arg, struct MHD_Connection *c, void **state, enum MHD_RequestTerminationCode how)
{
    struct server *s = arg;
    struct visit *v = take(*state);
    if (!v)
        return;
    count_request(v, how == MHD_REQUEST_TERMINATED_COMPLETED_OK);
    if (v->has_body) {
        pthread_mutex_lock(&s->lock);
        list_remove(&v->link);
        pthread_mutex_unlock(&s->lock);
    }
    free(v->buffer);
    s->buffer_bytes -= v->buffer_bytes;
    s->visits--;
    if (v->x.fini || v->x.download.file)
        helpers_post(s->gateway->helpers, &v->job, run_free);
    else
        run_free(&v->job);
}

static void on_connection(void *arg, struct MHD_Connection *c, void **state, enum MHD_ConnectionNotificationCode what)
{
    struct server *s = arg;
    struct peer *p = *state;
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        *state = p = must_have(calloc(1, sizeof(*p)));
        p->credentials = http_certificate_serve(s->certificate, c);
        s->connections++;
        return;
    }
    end_pinned_pages(s, c, p, true);
    http_credentials_release(p->credentials);
    free(p);
    s->connections--;
}

/* Logs a message of libmicrohttpd. Most are about clients that misbehave. Those during the start say why the start
 * fails. */
static __attribute__((format(printf, 2, 0))) void on_log(void *arg, const char *format, va_list args)
{
    const struct server *s = arg;
    char line[256];
    vsnprintf(line, sizeof(line), format, args);
    (void)log_at(s->connections ? LOG_LEVEL_DEBUG : LOG_LEVEL_WARN, 0, "%.*s", (int)strcspn(line, "\n"), line);
}

/* ---- start and stop ---- */

static int start_daemon(struct server *s)
{
    const struct gateway_options *o = s->gateway->options;
    char host[ADDRESS_HOST_MAX], port[ADDRESS_PORT_MAX], address[ADDRESS_TEXT_MAX];
    uint16_t bound;
    int fd = -1, r = address_split(o->listen, GATEWAY_PORT, host, port);
    if (r == 0)
        r = http_listen(host, (uint16_t)strtoul(port, NULL, 10), &fd, &bound);
    if (r < 0)
        return log_error(r, "listen on %s (gateway.listen)", o->listen);
    const unsigned threads = o->threads ?: host_defaults()->gateway_threads;
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, fd},
        {MHD_OPTION_CONNECTION_LIMIT, max(min(o->connections_max, descriptors_share(DESCRIPTORS_ACCEPTED)), threads)},
        {MHD_OPTION_CONNECTION_TIMEOUT, (intptr_t)(o->idle_ms / 1000)},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, CONNECTION_BYTES},
        {threads > 1 ? MHD_OPTION_THREAD_POOL_SIZE : MHD_OPTION_END, threads},
        {MHD_OPTION_END},
    };
    struct MHD_OptionItem tls[] = {
        http_certificate_option(s->certificate),
        /* Older S3 clients need TLS 1.2. */
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (char *)"NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"},
        {MHD_OPTION_END},
    };
    s->daemon = MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG |
                                     (s->certificate ? MHD_USE_TLS : 0),
                                 0, NULL, NULL, on_request, s, MHD_OPTION_EXTERNAL_LOGGER, on_log, s,
                                 MHD_OPTION_URI_LOG_CALLBACK, on_target, s, MHD_OPTION_NOTIFY_COMPLETED, on_completed,
                                 s, MHD_OPTION_NOTIFY_CONNECTION, on_connection, s, MHD_OPTION_ARRAY, options,
                                 MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
    if (!s->daemon)
        return log_error(-EIO, "start the server");
    log_info("serving S3 and WebHDFS at http%s://%s", s->certificate ? "s" : "", address_join(host, bound, address));
    if (!s->certificate && !begins(host, "127.") && !equals(host, "::1") && !equals(host, "localhost"))
        log_warn(0, "content and tokens cross the network in clear: set gateway.tls_cert");
    return 0;
}

static void server_free(struct server *s)
{
    http_certificate_free(s->certificate);
    free(s);
}

int server_start(struct gateway *g, struct server **ret)
{
    const struct gateway_options *o = g->options;
    struct server *s = must_have(malloc(sizeof(*s)));
    *s = (struct server){.gateway = g, .quiet_fd = -1, .lock = PTHREAD_MUTEX_INITIALIZER};
    pinned_backlog_init(&s->pinned_backlog);
    list_init(&s->receiving);
    const struct http_tls files = {o->tls_cert, o->tls_key[0] ? o->tls_key : o->tls_cert};
    int r = o->tls_cert[0] && http_certificate_new(&files, &s->certificate) < 0
                ? log_error(-CV_CONFIG_BAD, "start with gateway.tls_cert and gateway.tls_key")
                : start_daemon(s);
    if (r < 0)
        server_free(s);
    else
        *ret = s;
    return r;
}

static void pause_briefly(void)
{
    nanosleep(&(struct timespec){.tv_nsec = 5 * NS_PER_MS}, NULL);
}

void server_drain(struct server *s)
{
    s->quiet_fd = MHD_quiesce_daemon(s->daemon);
    shutdown(s->quiet_fd, SHUT_RDWR); /* new clients are refused, and do not wait */
    for (uint64_t until_ms = clock_ms() + DRAIN_MS; s->visits && clock_ms() < until_ms;)
        pause_briefly();
}

void server_stop(struct server *s)
{
    while (s->suspended)
        pause_briefly();
    MHD_stop_daemon(s->daemon);
    close_fd(s->quiet_fd);
    pinned_backlog_collect(&s->pinned_backlog, UINT64_MAX);
    server_free(s);
}

uint32_t server_connections(const struct server *s)
{
    return s->connections;
}

uint64_t server_certificate_due(const struct server *s)
{
    uint64_t begins_ns = 0, ends_ns = 0;
    if (s->certificate)
        http_certificate_life(s->certificate, &begins_ns, &ends_ns);
    return clock_wall_ns() >= auth_tls_warn_ns(begins_ns, ends_ns) ? ends_ns : 0;
}
