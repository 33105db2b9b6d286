/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends HTTP requests to one store, on a pool of reused connections. The caller retries them and interprets their
 * responses. Owner: the loop, on which all callbacks run. If that loop has a group of helper loops (io/loop_group.h),
 * libcurl and TLS run there.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "ufs/ufs_body.h"
#include "ufs/ufs_line.h"

struct ufs_http; /* a pool of connections */
struct ufs_op;

/* The values of the parameters proxy and no_proxy. With a url that is NULL or "", the environment decides. */
struct ufs_proxy {
    const char *url, *except;
};

struct ufs_http_options {
    /* The limit of requests in flight, each on its own connection. 0: the limit adapts (ufs_line.h). Further requests
     * wait here, by priority. They do not wait in libcurl, whose connect timeout runs while a request waits (since
     * 8.8). */
    unsigned connections;
    const char *ca_file; /* certificates to trust; "": the system's */
    bool insecure;       /* do not verify the server's certificate */
    struct ufs_proxy proxy;
};

/* Creates a pool of connections. Errors: -ENOMEM. */
int ufs_http_new(struct loop *loop, const struct ufs_http_options *o, struct ufs_http **ret);

/* Writes the hosts that need no proxy, in libcurl's syntax: the local host, and those of `proxy` or of the environment.
 * The list is truncated to `size`. */
void ufs_http_no_proxy(struct ufs_proxy proxy, char *out, size_t size);

/* Returns the file of trusted certificates: `given`, unless that is NULL or empty, or else the host's. The libcurl of
 * the portable archive does not know where a host has them. NULL: the host has none at a usual place. */
const char *ufs_http_ca_file(const char *given);
/* Returns the environment variable that names a proxy for this URL ("": one with https://), or NULL. */
const char *ufs_http_proxy_variable(const char *url);

/* Returns whether the server is the gateway of another Curvine cluster. */
bool ufs_http_is_cluster(const struct ufs_http *h);

unsigned ufs_http_limit(const struct ufs_http *h); /* returns the current limit of requests in flight */
const struct ufs_line *ufs_http_line(const struct ufs_http *h);

/* Closes the pool, which must have no running request. closed() runs later, and may be NULL. */
void ufs_http_close(struct ufs_http *h, void (*closed)(void *arg), void *arg);

#define HTTP_ERROR_TEXT_MAX 16384
#define HTTP_HEADERS_MAX    160

/* One HTTP request. The caller embeds it, zeroes it, fills the input and starts it. */
struct ufs_http_request {
    /* The input, which must stay valid until done() runs. */
    const char *method; /* "GET", "HEAD", "PUT", "DELETE", "POST" */
    const char *url;
    const char *headers[HTTP_HEADERS_MAX]; /* "Name: value"; "Name: " has an empty one, "Name:" suppresses libcurl's */
    unsigned header_count;
    uint64_t
        /* The deadline by clock_ns(), including the wait for a connection. 0: only connecting (10 s) and stalling
         * (30 s) are bounded. */
        deadline_ns;
    uint32_t response_ms;    /* If not 0, a running request outlasts the deadline until it is silent for this long. */
    const struct ufs_op *op; /* the operation that is notified of progress (ufs_progress()); may be NULL */
    bool is_retry;           /* a retry; these are rate-limited while the store fails all requests */
    uint64_t moved_before;   /* the bytes that an earlier attempt transferred; only further ones count as progress */
    bool once;               /* libcurl must not repeat the request, as it does when a reused connection is dead */
    bool slow;               /* the server may work for minutes before it responds */
    /* Unless this is LINE_ONCE, a request whose response is late is hedged: sent again on a second connection. */
    enum line_kind kind;
    const enum ufs_priority *priority; /* the priority may change while the request waits. NULL: urgent */
    struct ufs_body *body;             /* the body of a PUT or POST; NULL: an empty one */
    struct text before, after;         /* bytes that are sent before and after `body` */
    /* Returns whether this text of a throttling response concerns one key, and not the store's load. May be NULL. */
    bool (*limits_one_name)(struct text refusal);
    /* Receives each header of the response; may be NULL. */
    void (*header)(struct ufs_http_request *q, struct text name, struct text value);
    /* Receives a piece of the body of a 2xx response. A negative result ends the request with that code. */
    int (*piece)(struct ufs_http_request *q, const void *p, size_t n);
    void (*done)(struct ufs_http_request *q); /* runs once, on the loop, never from inside ufs_http_start() */

    /* The results of the request. */
    int result;      /* 0: there was a response (any status); -ECANCELED; what piece() returned; -CV_UNREACHABLE */
    int status;      /* HTTP status */
    bool connected;  /* the server was reached */
    bool of_gateway; /* the server is a gateway of Curvine */
    unsigned resent; /* how often a late response caused a second request */
    /* The server may have received all of a request other than GET or HEAD, but sent no complete response. */
    bool no_response;
    char error[160];         /* the reason of a failure, if result is not 0 */
    char etag[72];           /* without quotes */
    bool weak_etag;          /* the body may be another form of the content, such as an unpacked one */
    uint64_t mtime_ns;       /* Last-Modified, 0: none */
    uint64_t sent, received; /* bytes of the bodies */
    uint64_t began_ns;       /* when the request got a connection; 0: never */
    int64_t length;          /* Content-Length, -1: none */
    int64_t range_start;     /* the start from the Content-Range of a 206; -1: none */
    int64_t range_total;     /* the object's size by Content-Range (206, 416); -1: unknown */
    uint32_t retry_after_ms;
    char region[40];      /* x-amz-bucket-region */
    int64_t date_s;       /* Date: the server's clock; 0: none */
    bool untrusted;       /* the certificate was refused, and not for its host name */
    const char *location; /* where a redirect leads, until done returns; NULL: nowhere */
    struct buf text;      /* start of the body of an unsuccessful response; freed after done */

    /* The fields below are private. */
    struct ufs_http *http;
    struct ufs_transfer *transfer, *second;
    bool reading, ending, was_urgent, has_waited;
    bool is_held, is_fresh;  /* the retry waits in ufs_http.held; the next send gets a new connection */
    uint64_t trial_ns;       /* when it was resent on a new connection, to test the pooled ones; 0: never */
    uint64_t sampled;        /* the bytes sent at the last sample, plus one; 0: no sample yet */
    struct loop_timer timer; /* runs while the request waits for a connection or for the response */
    struct loop_job job;
    struct list link;
};

void ufs_http_start(struct ufs_http *h, struct ufs_http_request *q);

/* Cancels a request. done runs later, with -ECANCELED unless the request finishes first. */
void ufs_http_cancel(struct ufs_http_request *q);
