/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs libcurl's multi interface on one event loop, and keeps its connections for reuse. Owner: that loop. Only for
 * ufs_transfer.c and ufs_http.c.
 *
 * Idle connections count towards the descriptor budget DESCRIPTORS_STORE_IDLE. When that is used up, each request that
 * ends closes one.
 */
#pragma once

#include <curl/curl.h>

#include "io/loop.h"

#define UFS_CURL_DESCRIPTORS 2 /* descriptors that a multi handle opens internally */

struct ufs_curl {
    struct loop *loop;
    uint64_t moved_bytes; /* the bytes that all requests have sent and received, counted by their callbacks */

    /* The fields below are private. */
    void (*ended)(CURL *easy, CURLcode code);
    CURLM *multi; /* NULL while no connection is needed */
    struct loop_timer timer, idle_timer;
    uint64_t used_ns; /* when a request last ended */
    int requests, sockets, sockets_max;
    int idle_count; /* the idle connections that this handle counts in DESCRIPTORS_STORE_IDLE */
    bool closed;
    uint32_t watches; /* socket watches, including those that are stopping */
    struct loop_job close_job;
    uint64_t opened_s; /* the second in which this handle last opened a socket */
    unsigned opened;   /* the sockets that were opened in the second opened_s */
};

/* Creates a multi handle for the loop, from any thread. Returns NULL if memory runs out. */
struct ufs_curl *ufs_curl_new(struct loop *loop, unsigned connections, void (*ended)(CURL *easy, CURLcode code));
/* Starts a request. Returns false without memory. ufs_curl_remove() must follow each call, even a failed one. */
bool ufs_curl_add(struct ufs_curl *c, CURL *easy);
void ufs_curl_remove(struct ufs_curl *c, CURL *easy);
/* Frees c later, on its loop. By then, loop jobs that were posted earlier must have ended all its requests. Any
 * thread. */
void ufs_curl_close(struct ufs_curl *c);
