/* SPDX-License-Identifier: Apache-2.0 */
/* The read-only HTTP server of a daemon (http.h). */
#include "conf/http.h"

#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/error.h"
#include "conf/http_certificate.h"
#include "base/syntax/address.h"
#include "io/net.h"

#define TEXT_TYPE "text/plain; charset=utf-8"
#define TLS_1_3   "NORMAL:-VERS-ALL:+VERS-TLS1.3"

struct http {
    struct MHD_Daemon *daemon;
    struct http_certificate *certificate; /* NULL: no TLS */
    const struct http_page *pages;
    uint32_t n;
    uint16_t port;
};

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned status, const char *type, struct buf *body)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(body->n, body->p, MHD_RESPMEM_MUST_FREE);
    if (!response)
        return MHD_NO;      /* drops the connection; the body is freed by our caller */
    *body = (struct buf){}; /* the response owns the body now */
    MHD_add_response_header(response, "Content-Type", type);
    MHD_add_response_header(response, "Cache-Control", "no-store");
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
        MHD_add_response_header(response, "Allow", "GET, HEAD");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* The pages "/" and "not found" list the available pages. */
static int list_pages(const struct http *h, struct buf *out)
{
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < h->n; i++)
        r = buf_printf(out, "%s\n", h->pages[i].path);
    return r;
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
                                  const char *version, const char *upload, size_t *upload_size, void **request)
{
    const struct http *h = arg;
    static char body_bytes[HTTP_REQUEST_MAX + 1]; /* *request points into this array, to count the bytes of the body */
    if (!*request) {
        *request = body_bytes; /* libmicrohttpd's first call brings only the headers: mark the request as begun */
        return MHD_YES;
    }
    if (*upload_size > (size_t)(body_bytes + HTTP_REQUEST_MAX - (char *)*request))
        return MHD_NO;
    if (*upload_size) { /* skip a small body, so that the client receives the refusal */
        *request = (char *)*request + *upload_size;
        *upload_size = 0;
        return MHD_YES;
    }

    struct buf body cleanup(buf_fini) = {};
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        (void)buf_printf(&body, "read-only: GET and HEAD\n");
        return respond(connection, MHD_HTTP_METHOD_NOT_ALLOWED, TEXT_TYPE, &body);
    }
    for (uint32_t i = 0; i < h->n; i++) {
        if (strcmp(url, h->pages[i].path) != 0)
            continue;
        int r = h->pages[i].write(h->pages[i].arg, &body);
        if (r > 0)
            return respond(connection, (unsigned)r, h->pages[i].type, &body);
        body.n = 0;
        (void)buf_printf(&body, "%s\n", cv_error_text(r));
        return respond(connection, MHD_HTTP_INTERNAL_SERVER_ERROR, TEXT_TYPE, &body);
    }
    (void)list_pages(h, &body);
    return respond(connection, strcmp(url, "/") == 0 ? MHD_HTTP_OK : MHD_HTTP_NOT_FOUND, TEXT_TYPE, &body);
}

/* We bind the socket ourselves, because libmicrohttpd would not report why a bind failed. */
int http_listen(const char *host, uint16_t port, int *ret_fd, uint16_t *ret_port)
{
    char text[ADDRESS_TEXT_MAX];
    struct net_address addresses[NET_CANDIDATES_MAX], bound;
    int fd cleanup(closep) = -1, r = -EADDRNOTAVAIL;
    const int count = net_resolve(address_join(host, port, text), 0, addresses, NET_CANDIDATES_MAX);
    for (int i = 0; i < count && r < 0; i++)
        r = net_listen(&addresses[i], 0, &fd);
    if (r < 0 || (r = net_local(fd, &bound)) < 0)
        return r;
    *ret_port = net_port(&bound);
    *ret_fd = take_fd(fd);
    return 0;
}

static void on_connection(void *arg, struct MHD_Connection *connection, void **credentials,
                          enum MHD_ConnectionNotificationCode what)
{
    const struct http *h = arg;
    if (what == MHD_CONNECTION_NOTIFY_STARTED)
        *credentials = http_certificate_serve(h->certificate, connection);
    else
        http_credentials_release(*credentials);
}

/* Starts libmicrohttpd on a new socket. We never close that socket, even if the start fails, because some versions of
 * the library close it then. */
static int open_port(struct http *h, const char *address, uint16_t port)
{
    struct MHD_OptionItem tls[] = {
        http_certificate_option(h->certificate),
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (char *)TLS_1_3},
        {MHD_OPTION_END},
    };
    int fd = -1, r = http_listen(address, port, &fd, &h->port);
    if (r < 0)
        return r;
    errno = 0;
    h->daemon = MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | (h->certificate ? MHD_USE_TLS : 0), 0, NULL, NULL,
                                 on_request, h, MHD_OPTION_CONNECTION_LIMIT, HTTP_CONNECTIONS_MAX,
                                 MHD_OPTION_CONNECTION_TIMEOUT, HTTP_IDLE_SECONDS, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
                                 (size_t)HTTP_REQUEST_MAX, MHD_OPTION_NOTIFY_CONNECTION, on_connection, h,
                                 MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
    return h->daemon ? 0 : errno ? -errno : -EIO;
}

void http_refresh(struct http *h)
{
    if (h)
        http_certificate_refresh(h->certificate);
}

/* ---- start and stop ---- */

int http_start(const char *address, uint16_t port, const struct http_tls *tls, const struct http_page *pages,
               uint32_t n, struct http **ret)
{
    struct http *h cleanup(http_stop_p) = malloc(sizeof(*h));
    if (!h)
        return -ENOMEM;
    *h = (struct http){.pages = pages, .n = n};
    int r = tls ? http_certificate_new(tls, &h->certificate) : 0;
    if (r < 0 || (r = open_port(h, address, port)) < 0)
        return r;
    *ret = take(h);
    return 0;
}

struct http *http_stop(struct http *h)
{
    if (!h)
        return NULL;
    if (h->daemon)
        MHD_stop_daemon(h->daemon);
    http_certificate_free(h->certificate);
    free(h);
    return NULL;
}

uint16_t http_port(const struct http *h)
{
    return h->port;
}
