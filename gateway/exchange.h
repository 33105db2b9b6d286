/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One request and its response. The server fills in the request and calls the protocol, always on a helper thread and one call at a time:
 *
 *      begin()     the head has come. It answers, or sets `receive` and `end`
 *      receive()   a piece of the body. It may answer: then the rest is dropped
 *      end()       the body is complete, or there is none. It answers
 *      produce()   if it is set: for more of a response whose length is not known
 *      fini()      if it is set: at the end, however the request went
 *
 * To answer is to set the status.
 */
#pragma once

#include "gateway/account.h"
#include "gateway/download.h"

#define EXCHANGE_HEAD_MAX 16384u /* bytes of the first line and the headers */
#define LENGTH_UNKNOWN    UINT64_MAX

struct exchange {
    struct gateway *gateway;
    struct arena arena;
    char id[17];

    const char *method, *raw_path, *raw_query;
    const char *path;              /* decoded; NULL: the target is malformed */
    struct fields params, headers; /* decoded; names of headers in lower case, repeated ones joined by commas */
    size_t head_bytes;
    uint64_t length;    /* of the body; LENGTH_UNKNOWN: it is chunked */
    const char *origin; /* of a web page that may read the response, or NULL */
    bool secure;
    bool of_peer; /* another cluster sends it, whose store we are */

    enum gateway_op op;
    struct account *account; /* a reference, or NULL */
    uint64_t losses;         /* client_losses_reported() before the request's first change */
    uint64_t held_bytes;
    void *call; /* the protocol's */
    void (*receive)(struct exchange *x, const uint8_t *p, size_t n);
    void (*end)(struct exchange *x);
    bool (*produce)(struct exchange *x); /* appends to the emptied body; false: that was the last */
    void (*fini)(struct exchange *x);

    unsigned status;
    struct fields reply; /* its headers */
    struct buf body;
    struct download download; /* in place of the body */
    uint64_t head_length;     /* the Content-Length of a response to HEAD */
};

/* target: as in the first line of the request. */
void exchange_init(struct exchange *x, struct gateway *g, const char *target);
void exchange_add_header(struct exchange *x, const char *name, const char *value);
/* Hand it to its protocol, unless it comes from our own cluster. */
void exchange_begin(struct exchange *x);
/* Waits if it has fini() or a download. */
void exchange_fini(struct exchange *x);

/* Connect x->account. Errors: those of account_connect(). */
int exchange_connect(struct exchange *x);
/* The request keeps so many bytes of documents from now on, for as long as its client likes. Small ones do not count.
 * Errors: -CV_BUSY all requests, or those of its key, would have more than gateway.document_bytes allows. */
int exchange_hold(struct exchange *x, uint64_t bytes);
/* When its work is done and synced. Errors: -CV_ACK_LOST another request of the key was told that changes may be lost; -CV_BUSY
 * there is no memory for the response to a read. */
int exchange_confirm(struct exchange *x);

/* NULL: it is not there. */
static inline const char *header_of(const struct exchange *x, const char *name)
{
    return fields_get(&x->headers, name);
}

static inline const char *param_of(const struct exchange *x, const char *name)
{
    return fields_get(&x->params, name);
}

/* Set a header of the response. It borrows both; value NULL: there is no such header. */
void exchange_reply(struct exchange *x, const char *name, const char *value);
/* Forget what there is of a response. */
void exchange_reset(struct exchange *x);

/* "Tue, 15 Nov 1994 08:12:31 GMT" */
const char *exchange_date(struct exchange *x, uint64_t ns);
/* The same, or ISO 8601. text may be NULL. */
bool parse_date(const char *text, int64_t *ret_s);
