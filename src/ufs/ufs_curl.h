/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libcurl's multi interface on one event loop, with the connections that it keeps. Owner: that loop. Only for ufs_transfer.c and ufs_http.c.
 *
 * Connections without a request count as DESCRIPTORS_STORE_IDLE. Beyond that share, each request that ends closes one.
 */
#pragma once

#include <curl/curl.h>

#include "io/loop.h"

#define UFS_CURL_DESCRIPTORS 2 /* that a multi handle opens internally */

struct ufs_curl {
    struct loop *loop;
    uint64_t moved_bytes; /* the callbacks of its requests count them */

    /* Private. */
    void (*ended)(CURL *easy, CURLcode code);
    CURLM *multi; /* NULL while no connection is needed */
    struct loop_timer timer, idle_timer;
    uint64_t used_ns; /* when a request last ended */
    int requests, sockets, sockets_max;
    int idle_count; /* its contribution to DESCRIPTORS_STORE_IDLE */
    bool closed;
    uint32_t watches; /* of sockets, also those that are stopping */
    struct loop_job close_job;
    uint64_t opened_s; /* the second in which it last opened a socket */
    unsigned opened;   /* sockets in that second */
};

/* Any thread. NULL: no memory. */
struct ufs_curl *ufs_curl_new(struct loop *loop, unsigned connections, void (*ended)(CURL *easy, CURLcode code));
/* Returns false without memory. ufs_curl_remove() must follow each call, even a failed one. */
bool ufs_curl_add(struct ufs_curl *c, CURL *easy);
void ufs_curl_remove(struct ufs_curl *c, CURL *easy);
/* Frees c later, on its loop. The jobs that were posted before must end all its requests. Any thread. */
void ufs_curl_close(struct ufs_curl *c);
