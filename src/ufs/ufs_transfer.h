/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One HTTP request on one connection. Its home loop decides. A store loop (io/loop_group.h) runs libcurl and TLS, and touches the bytes.
 *
 *      home loop ── orders: begin, bytes to send, go on, cancel ──► store loop
 *                ◄── news: pieces, bytes are wanted, the end ──────
 *
 * All functions run on the home loop. Only for ufs_http.c.
 */
#pragma once

#include <pthread.h>

#include "base/text.h"
#include "io/loop_group.h"
#include "ufs/ufs_curl.h"
#include "ufs/ufs_piece.h"

struct transfer_news {
    struct list pieces; /* of the body of a 2xx answer; the receiver offers them to t->flow, or frees them */
    bool wants;         /* ufs_transfer_feed() from wants_at on. It no longer uses what it was fed before */
    uint64_t wants_at;
    bool ended;
};

struct transfer_window {
    const void *p;
    uint64_t at, n;
};

struct ufs_transfer {
    /* Set before the start. */
    CURL *easy;
    struct curl_slist *headers;
    uint64_t send_bytes;
    uint32_t piece_bytes;
    bool begins_small; /* the first piece of a large body does not wait until it is full */
    void (*on_news)(struct ufs_transfer *t, struct transfer_news *news);
    void *user;
    bool reuses_certificates; /* for the user */

    struct ufs_flow flow;
    uint64_t began_ns;
    _Atomic uint64_t responded_ns; /* 0: no response has begun */

    /* Valid from the first piece on, or at the end. */
    struct buf head; /* the header lines of the last response */
    long status;

    _Atomic uint64_t sent;
    _Atomic unsigned sendings; /* how often libcurl has sent the request: ufs_transfer_count_sendings() */

    /* Valid at the end. */
    CURLcode code;
    struct buf text; /* start of the body of a response that is no success */
    char *location;
    char detail[CURL_ERROR_SIZE];

    /* Private. */
    const char *method;
    struct loop *home;
    struct ufs_connections *connections;
    struct ufs_curl *curl;
    uint32_t loop_index;
    _Atomic unsigned refs;
    struct loop_job order_job, news_job;

    pthread_mutex_t lock; /* guards this group */
    struct transfer_news news;
    struct transfer_window fed;
    unsigned pieces_out;
    bool cancelled, dropped, full, order_posted, news_posted;

    struct { /* the store loop's */
        struct transfer_window window;
        struct ufs_piece *piece;
        struct loop_timer flush;
        uint64_t received;
        curl_off_t left; /* of the response's body; below 0: not known */
        bool added, has_body, requested;
    } there;
};

/* The connections to one store, by the loop that has them. All zero but for the first two fields. */
struct ufs_connections {
    struct loop *home;
    unsigned most;
    struct ufs_curl *curls[LOOP_GROUP_MAX + 1];
    unsigned transfers[LOOP_GROUP_MAX + 1];
    unsigned loop_count;
};
void ufs_connections_close(struct ufs_connections *c); /* all transfers are dropped */

/* NULL: no memory. */
struct ufs_transfer *ufs_transfer_new(void);
/* Errors: -ENOMEM. */
int ufs_transfer_start(struct ufs_transfer *t, struct ufs_connections *c);
/* The bytes stay valid until it wants others, or has ended. Also before the start. */
void ufs_transfer_feed(struct ufs_transfer *t, struct transfer_window window);
/* It ends soon. */
void ufs_transfer_cancel(struct ufs_transfer *t);
/* Cancel it and hear no more of it. One that was started and fed must have ended. NULL is fine. */
void ufs_transfer_drop(struct ufs_transfer *t);

/* Before the start. libcurl repeats a request by itself if a reused connection breaks. method: a constant. */
void ufs_transfer_count_sendings(struct ufs_transfer *t, const char *method);
