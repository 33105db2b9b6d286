/* SPDX-License-Identifier: Apache-2.0 */
/* Common code of the stores behind HTTP: connections, the retry policy, and a job that retries and follows redirects.
 * Only for src/ufs. */
#pragma once

#include "ufs/keys/keyring.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_url.h"

/* Opens the pool of connections, with the parameters connections, ca_file, insecure and proxy. Errors: -EINVAL with a
 * message; -ENOMEM. */
int web_open(struct ufs *u, struct ufs_http **ret, char *message, size_t size);

/* Counts a request that has ended. */
void web_count(struct ufs *u, enum ufs_verb verb, const char *key, const struct ufs_http_request *q);

/* Call it when a request of op has ended. Sets ufs_write.in_doubt if the store may still execute the request. */
void web_note_doubt(const struct ufs_op *op, const struct ufs_http_request *q);

/* Returns whether the request's failure is transient. */
bool web_is_passing(const struct ufs_http_request *q);

/* Counts an attempt, and starts the timer for the next one. Returns false if op has run out of attempts or time, and
 * nobody waits for it. */
bool web_back_off(struct ufs_op *op, unsigned *attempts, uint32_t least_ms, struct loop_timer *timer);
/* Like web_back_off(), for a request that got no keys. Returns false if the failure is not transient, or the time is
 * used up. */
bool web_retry_keys(struct ufs_op *op, struct keyring_waiter *w, struct loop_timer *timer);

/* Returns ufs_http_request.moved_before for the next attempt: the bytes that do not count as progress again. q is the
 * last attempt. */
uint64_t web_moved(const struct ufs_http_request *q, unsigned attempts);

struct web_job;
struct web_kind {
    /* Fills j->url, and the method and headers of j->http, for an attempt. Returns the connections to use. */
    struct ufs_http *(*build)(struct web_job *j);
    /* Called when the request is about to follow a redirect to j->url. */
    void (*redirected)(struct web_job *j);
    /* Called when the request has ended. j->response is its body, unless j->piece took it. */
    void (*on_response)(struct web_job *j);
    void (*release)(struct web_job *j); /* frees the struct that embeds j */
};

/* An operation that is a series of requests. op->state points to it. */
struct web_job {
    struct ufs_op *op;
    const struct web_kind *kind;
    enum ufs_verb verb;
    const char *key; /* the key under which the job's requests are counted */
    int (*piece)(struct web_job *j, const void *p, size_t n);
    void (*again)(struct web_job *j); /* runs in place of a plain retry; may be NULL */
    /* If set, web_job_end() clears it and calls it instead of ending the job. It must call web_job_end() again. */
    void (*before_end)(struct web_job *j, int result);
    struct ufs_http_request http;
    struct buf url, response; /* the request's URL and the response's body, each zero-terminated */
    unsigned attempts, redirects;
    uint64_t patience_ns; /* the time from the job's start to its deadline */
    bool cancelled, in_flight;
    struct keyring_waiter keys;
    bool refused; /* the store has refused the credentials, and the job waits for others */
    struct loop_timer timer;
};

void web_job_init(struct web_job *j, struct ufs_op *op, const struct web_kind *kind);
void web_job_send(struct web_job *j);
bool web_job_retry(struct web_job *j);
/* Reports that the store has refused the keys. Returns true if the job will continue with others, or end by itself. */
bool web_job_keys_refused(struct web_job *j);
/* Resets the job's attempts and its deadline after progress. A long listing needs that, since it emits no name before
 * it has a whole directory. */
void web_job_progress(struct web_job *j);
/* Appends `plain` to j->url as it is, and then `encoded` with percent-encoding. */
void web_job_url(struct web_job *j, const char *plain, const char *encoded);
/* Writes the reason of the last request's failure into the operation's message. It omits the URL's query, which may
 * hold secrets. */
void web_job_explain(struct web_job *j, const char *said, const char *advice);
void web_job_end(struct web_job *j, int result);
void web_job_cancel(struct ufs_op *op);

/* The byte range that a get has still to read. A retry continues with it. */
struct web_range {
    uint64_t offset, left, skip;
    char header[64];
};

/* Fills range->header before each request. */
void web_range_prepare(struct web_range *range);
/* Checks where a response begins. Call this before the first piece of a response. Errors: -CV_BAD_MESSAGE the
 * response begins after the wanted byte. */
int web_range_begin(struct web_range *range, const struct ufs_http_request *q);
/* Passes those bytes of a response's chunk that lie in the range to op->piece. Errors: those of op->piece;
 * -CV_CANCELLED the range is complete, but the response continues. */
int web_range_give(struct web_range *range, struct ufs_op *op, const void *p, size_t n);

/* Parses a parameter that is "yes" or "no", in the usual words. Errors: -EINVAL with a message. */
int web_parse_flag(const struct ufs *u, const char *name, bool *ret, char *message, size_t size);
