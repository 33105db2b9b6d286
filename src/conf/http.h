/* SPDX-License-Identifier: Apache-2.0 */
/* The read-only HTTP port of a daemon: a table of pages, served by one dedicated thread of libmicrohttpd. It allows
 * only GET and HEAD, and no request changes anything. Connections are bounded and time out. There is no authentication,
 * so it listens on loopback unless the configuration says otherwise. */
#pragma once

#include <stdint.h>

#include "base/cleanup.h"
#include "base/text.h"

#define HTTP_CONNECTIONS_MAX 64
#define HTTP_IDLE_SECONDS    10
#define HTTP_REQUEST_MAX     16384u /* bytes of the head of a request, and of its body */

struct http_page {
    const char *path; /* "/metrics" */
    const char *type; /* "text/plain; charset=utf-8" */
    /* Appends the page to `out`, on the HTTP thread. Returns the HTTP status, or a negative code, which gives the
     * status 500. */
    int (*write)(void *arg, struct buf *out);
    void *arg;
};

struct http;

/* The paths of the certificate and the private key, in PEM. Both may be the same file. */
struct http_tls {
    const char *certificate, *private_key;
};

/* Serves the n pages, which are borrowed until http_stop(), on the address `listen` ("127.0.0.1", "::1", "::", a
 * host name) and `port` (0: any free one). With `tls`, it serves only TLS 1.3, and with NULL plain HTTP. The strings
 * are borrowed too. Errors: -EADDRINUSE; -EADDRNOTAVAIL no address of this host; other errno of socket and bind;
 * -CV_TLS_FAILED, which is logged. */
int http_start(const char *listen, uint16_t port, const struct http_tls *tls, const struct http_page *pages, uint32_t n,
               struct http **ret);

/* If the TLS files have changed and are valid, new connections get the new certificate. h may be NULL. */
void http_refresh(struct http *h);

/* Stops and frees the server, after the requests in progress have ended. */
struct http *http_stop(struct http *h);
DEFINE_CLEANUP(struct http *, http_stop)

/* Returns the port on which the server listens. */
uint16_t http_port(const struct http *h);

/* Opens a listening socket for another libmicrohttpd server. Errors: as http_start(). */
int http_listen(const char *host, uint16_t port, int *ret_fd, uint16_t *ret_port);
