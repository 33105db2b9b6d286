/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The gateway serves the namespace through S3, WebHDFS and the API of a model hub. It is stateless. Its files, from the
 * top down:
 *
 *      s3/, webhdfs/, hub/
 *                      the protocols. Their code blocks, and runs on helper threads
 *      gateway.c       start and stop; once a second: probe the cluster, close idle sessions, unpin sent files
 *      server.c        libmicrohttpd. Its network threads never wait for the cluster: they suspend a connection and call a helper
 *      pinned_pages.c  the files of workers that sockets still refer to
 *      exchange.c      one request and its response, without the HTTP library
 *      download.c      the content of a file as the body of a response
 *      record_cache.c  the ETags and headers of objects that a key has read
 *      account.c       the keys of clients, each with a handle of libcurvine, so that the masters enforce its rights
 *      files.c         blocking calls that follow no symlink
 *      helpers.c       the helper threads
 *      arena.c         memory and strings that last as long as a request
 *
 * The process exits when memory runs out. Clients retry their requests, so nothing is lost.
 */
#pragma once

#include <pthread.h>

#include "gateway/gateway_metrics.h"
#include "gateway/gateway_options.h"

struct account;
struct exchange;

struct gateway_config {
    const struct gateway_options *options;
    /* The masters' addresses and the configuration file, for each key's client handle. */
    const char *masters, *config_path;
    uint64_t memory_bytes; /* the memory limit of each key's handle */
    struct metrics *metrics;
    void (*begin)(struct exchange *x); /* called for each new request (exchange.h) */
    void (*tidy)(struct account *a);   /* called periodically for each key in use, on a helper thread */
};

/* The state of a running gateway. Any thread may read it. Only the atomic fields change. */
struct gateway {
    struct gateway_config config;
    const struct gateway_options *options;
    char root[1025]; /* the served directory, without a trailing slash; "" for the whole namespace */
    uint32_t umask;
    struct gateway_metrics *counts;
    struct helpers *helpers;
    struct accounts *accounts;
    struct server *server;
    /* The memory that all requests use for XML or JSON bodies and listings: exchange_hold(). */
    _Atomic uint64_t held_bytes;
    _Atomic int trouble; /* the error that keeps the gateway from serving, or 0 */
    _Atomic uint64_t undescribed_until_ms
        /* By hash of the bucket: its store failed to respond, so no object's headers are fetched until this time. */
        [64];
    _Atomic bool stopping;
    pthread_t housekeeper;
    bool has_housekeeper;
};

/* Starts to listen and serve, even if the cluster is down. Errors are logged. */
int gateway_start(const struct gateway_config *config, struct gateway **ret);
/* Stops and frees the gateway. Requests in progress get a few seconds to finish. */
struct gateway *gateway_stop(struct gateway *g);

/* Returns 0 if the gateway can serve, or else a negative code with the reason in `why`. */
int gateway_ready(const struct gateway *g, char *why, size_t why_size);
