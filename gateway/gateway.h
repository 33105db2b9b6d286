/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The gateway: S3, WebHDFS and a model hub in front of the namespace. It keeps no state. Its files, from the top down:
 *
 *      s3/, webhdfs/, hub/
 *                      the protocols. Their code waits, on a helper thread
 *      gateway.c       start and stop; once a second: reach the cluster, close idle sessions, let go of sent files
 *      server.c        libmicrohttpd. Its network threads never wait for the cluster: they suspend a connection and call a helper
 *      pinned_pages.c          the files of workers that sockets still refer to
 *      exchange.c      one request and its response, without the HTTP library
 *      download.c      the content of a file as the body of a response
 *      record_cache.c  the ETags and headers of objects that a key has read
 *      account.c       the keys of clients, each with a handle of libcurvine, so that the masters enforce its rights
 *      files.c         waiting calls that follow no symlink
 *      helpers.c       the helper threads
 *      arena.c         memory and texts that last as long as a request
 *
 * When memory runs out the process ends: clients repeat their requests, and nothing is lost.
 */
#pragma once

#include <pthread.h>

#include "gateway/gateway_metrics.h"
#include "gateway/gateway_options.h"

struct account;
struct exchange;

struct gateway_config {
    const struct gateway_options *options;
    const char *masters, *config_path; /* as in curvine_options */
    uint64_t memory_bytes;             /* of each key's handle */
    struct metrics *metrics;
    void (*begin)(struct exchange *x); /* a request has come (exchange.h) */
    void (*tidy)(struct account *a);   /* now and then for each key in use, on a helper thread */
};

/* Any thread. The fields do not change while it runs, but for the atomic ones. */
struct gateway {
    struct gateway_config config;
    const struct gateway_options *options;
    char root[1025]; /* without a slash at its end: "" for all of the namespace */
    uint32_t umask;
    struct gateway_metrics *counts;
    struct helpers *helpers;
    struct accounts *accounts;
    struct server *server;
    _Atomic uint64_t held_bytes; /* exchange_hold() */
    _Atomic int trouble;         /* why it cannot serve, or 0 */
    _Atomic uint64_t
        undescribed_until_ms[64]; /* by the inode of a bucket: its store does not answer, so it is not asked */
    _Atomic bool stopping;
    pthread_t housekeeper;
    bool has_housekeeper;
};

/* Listen and serve. The cluster may be down. Errors are logged. */
int gateway_start(const struct gateway_config *config, struct gateway **ret);
/* Requests under way get some seconds to end. */
struct gateway *gateway_stop(struct gateway *g);

/* 0, or a negative code with the reason in why. */
int gateway_ready(const struct gateway *g, char *why, size_t why_size);
