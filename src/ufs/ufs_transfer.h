/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One HTTP request on one connection. Its home loop controls it. A store loop (io/loop_group.h) runs libcurl and TLS,
 * and copies the bytes.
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
    struct list pieces; /* pieces of a 2xx body; the receiver offers them to t->flow, or frees them */
    bool wants; /* The transfer needs ufs_transfer_feed() from wants_at on, and no longer uses the previous window. */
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
    bool begins_small; /* the first piece of a large body does not wait until it is full */
    void (*on_news)(struct ufs_transfer *t, struct transfer_news *news);
    void *user;
    bool reuses_certificates; /* a note of the caller: the transfer reuses parsed certificates */

    struct ufs_flow flow;
    uint64_t began_ns;
    _Atomic uint64_t responded_ns; /* 0: no response has begun */

    /* These fields are valid from the first piece on, or at the end of the transfer. */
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

/* The connections to one store, for each store loop. The caller sets the first two fields and zeroes the rest. */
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
/* Cancels the transfer and suppresses its news. A started transfer that sends a body must have ended. Accepts NULL. */
void ufs_transfer_drop(struct ufs_transfer *t);

/* Makes the transfer count how often its request is sent. Call this before the start. libcurl repeats a request by
 * itself if a reused connection breaks. `method` is borrowed. */
void ufs_transfer_count_sendings(struct ufs_transfer *t, const char *method);
