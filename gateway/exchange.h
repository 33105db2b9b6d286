/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An exchange is one HTTP request and its response. The server fills in the request and calls the protocol, always on a
 * helper thread and one call at a time:
 *
 *      begin()     the head has arrived. The protocol responds, or sets `receive` and `end`
 *      receive()   a piece of the body has arrived. If the protocol responds, the rest is dropped
 *      end()       the body is complete, or there is none. The protocol must respond
 *      produce()   optional: generates more of a response whose length is unknown
 *      fini()      optional: runs at the end, whatever the outcome
 *
 * A protocol responds by setting the status.
 */
#pragma once

#include "gateway/account.h"
#include "gateway/download.h"

#define EXCHANGE_HEAD_MAX 16384u /* the most bytes of a request's first line and headers */
#define LENGTH_UNKNOWN    UINT64_MAX

struct exchange {
    struct gateway *gateway;
    struct arena arena;
    char id[17];

    const char *method, *raw_path, *raw_query;
    const char *path; /* the decoded path of the request; NULL: the target is malformed */
    /* Both are decoded; header names are in lower case, and repeated headers are joined by commas. */
    struct fields params, headers;
    size_t head_bytes;
    uint64_t length;    /* the length of the request's body; LENGTH_UNKNOWN: the body is chunked */
    const char *origin; /* the origin of a web page that may read the response (CORS), or NULL */
    bool secure;
    bool of_peer; /* the sender is another cluster, which uses this gateway as its store */

    enum gateway_op op;
    struct account *account; /* a reference to the client's account, or NULL */
    /* How often the account's handle had reported lost changes (-CV_ACK_LOST) before this request's first change. */
    uint64_t losses;
    uint64_t held_bytes;
    void *call; /* the protocol's state */
    void (*receive)(struct exchange *x, const uint8_t *p, size_t n);
    void (*end)(struct exchange *x);
    bool (*produce)(struct exchange *x); /* appends to the emptied body; returns false after the last piece */
    void (*fini)(struct exchange *x);

    unsigned status;
    struct fields reply; /* the headers of the response */
    struct buf body;
    struct download download; /* a file range that is sent in place of the body */
    uint64_t head_length;     /* the Content-Length of a response to HEAD */
};

/* Initializes an exchange. `target` is the request target, as it stands in the first line of the request. */
void exchange_init(struct exchange *x, struct gateway *g, const char *target);
void exchange_add_header(struct exchange *x, const char *name, const char *value);
/* Passes the request to its protocol, unless it comes from this same cluster. */
void exchange_begin(struct exchange *x);
/* Frees the exchange. Blocks if the exchange has fini() or a download. */
void exchange_fini(struct exchange *x);

/* Connects x->account. Errors: those of account_connect(). */
int exchange_connect(struct exchange *x);
/* Sets how much memory the request uses for documents (XML or JSON bodies, and listings), which it may keep for as long
 * as its client likes. Small documents do not count. Errors: -CV_BUSY all requests together, or those of this key,
 * would exceed their share of gateway.document_bytes. */
int exchange_hold(struct exchange *x, uint64_t bytes);
/* Checks that the request may be reported as a success; call it when the work is done and synced. Errors: -CV_ACK_LOST
 * another request of the key was told that changes may be lost, which may include this one's; -CV_BUSY there is no
 * memory for the response to a read. */
int exchange_confirm(struct exchange *x);

/* Returns a header of the request, or NULL if it is absent. */
static inline const char *header_of(const struct exchange *x, const char *name)
{
    return fields_get(&x->headers, name);
}

static inline const char *param_of(const struct exchange *x, const char *name)
{
    return fields_get(&x->params, name);
}

/* Sets a header of the response. Both strings are borrowed. A NULL value removes the header. */
void exchange_reply(struct exchange *x, const char *name, const char *value);
/* Discards the response that has been built so far. */
void exchange_reset(struct exchange *x);

/* Formats an HTTP date: "Tue, 15 Nov 1994 08:12:31 GMT". */
const char *exchange_date(struct exchange *x, uint64_t ns);
/* Parses an HTTP date or an ISO 8601 date. text may be NULL. */
bool parse_date(const char *text, int64_t *ret_s);
