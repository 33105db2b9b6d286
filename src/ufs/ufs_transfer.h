/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one HTTP request to a store on another thread. The *home loop*, which owns the ufs, controls the request. A
 * *store loop* (io/loop_group.h) runs libcurl and TLS, and copies the bytes.
 *
 *      home loop ── orders: begin, bytes to send, resume, cancel ──► store loop
 *                ◄── news: pieces, bytes are wanted, the end ───────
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
    struct list pieces; /* buffers with a 2xx response's body; the receiver offers them to t->flow, or frees them */
    /* The transfer needs more of the request's body, from offset wants_at on (ufs_transfer_feed()). It no longer uses
     * the bytes that it was given last. */
    bool wants;
    uint64_t wants_at;
    bool ended;
};

struct transfer_window {
    const void *p;
    uint64_t at, n;
};

struct ufs_transfer {
    /* The caller sets these fields before the start. */
    CURL *easy;
    struct curl_slist *headers;
    uint64_t send_bytes;
    uint32_t piece_bytes;
    bool begins_small; /* pass on the first bytes of a large response early, in a small buffer */
    void (*on_news)(struct ufs_transfer *t, struct transfer_news *news);
    void *user;
    bool reuses_certificates; /* only for the caller's use: libcurl uses its cached CA certificates */

    struct ufs_flow flow;
    uint64_t began_ns;
    _Atomic uint64_t responded_ns; /* 0: no response has begun */

    /* The fields below are valid once the first bytes of the response's body have arrived, or the transfer has
     * ended. */
    struct buf head; /* the header lines of the last response */
    long status;

    _Atomic uint64_t sent;
    _Atomic unsigned sendings; /* how often libcurl has sent the request: ufs_transfer_count_sendings() */

    /* These fields are valid at the end of the transfer. */
    CURLcode code;
    struct buf text; /* start of the body of an unsuccessful response */
    char *location;
    char detail[CURL_ERROR_SIZE];

    /* The fields below are private. */
    const char *method;
    struct loop *home;
    struct ufs_connections *connections;
    struct ufs_curl *curl;
    uint32_t loop_index;
    _Atomic unsigned refs;
    struct loop_job order_job, news_job;

    pthread_mutex_t lock; /* guards the fields below, which both loops use */
    struct transfer_news news;
    struct transfer_window fed;
    unsigned pieces_out;
    bool cancelled, dropped, full, order_posted, news_posted;

    struct { /* only the store loop uses these fields */
        struct transfer_window window;
        struct ufs_piece *piece;
        struct loop_timer flush;
        uint64_t received;
        curl_off_t left; /* the bytes left of the response's body; below 0: not known */
        bool added, has_body, requested;
    } there;
};

/* The connections to one store, for each event loop that runs libcurl. The caller sets the first two fields and zeroes
 * the rest. */
struct ufs_connections {
    struct loop *home;
    unsigned most;
    struct ufs_curl *curls[LOOP_GROUP_MAX + 1];
    unsigned transfers[LOOP_GROUP_MAX + 1];
    unsigned loop_count;
};
void ufs_connections_close(struct ufs_connections *c); /* all transfers must have been dropped */

/* Creates a transfer. Returns NULL if memory runs out. */
struct ufs_transfer *ufs_transfer_new(void);
/* Starts the transfer on a store loop. Errors: -ENOMEM. */
int ufs_transfer_start(struct ufs_transfer *t, struct ufs_connections *c);
/* Gives the transfer the next bytes of the request's body. The bytes must stay valid until the transfer wants
 * others, or has ended. May be called before the start. */
void ufs_transfer_feed(struct ufs_transfer *t, struct transfer_window window);
/* Makes the transfer end soon. */
void ufs_transfer_cancel(struct ufs_transfer *t);
/* Cancels and releases the transfer, without any further callback. A started transfer that sends a body must have
 * ended. Accepts NULL. */
void ufs_transfer_drop(struct ufs_transfer *t);

/* Makes the transfer count how often its request is sent. Call this before the start. libcurl repeats a request by
 * itself if a reused connection breaks. `method` is borrowed. */
void ufs_transfer_count_sendings(struct ufs_transfer *t, const char *method);
