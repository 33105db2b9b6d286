/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one operation on a bucket as a series of requests, called a *job*. Examples are the pages of a listing, a LIST
 * after a HEAD that found nothing, or a GET of one byte after a HEAD without a size. A broken GET resumes at the byte
 * that it had reached, on the same object. A GET that returns more than the requested range is stopped. */
#pragma once

#include "ufs/bucket/bucket.h"

enum bucket_kind {
    BUCKET_CHECK,
    BUCKET_CHECK_OBJECT,
    BUCKET_VERSIONING, /* Checks whether versioning is on. The dialect treats it like a listing. */
    BUCKET_STAT,
    BUCKET_STAT_LIST,
    BUCKET_STAT_RANGE,
    BUCKET_LIST,
    BUCKET_GET,
    BUCKET_CALL
};

/* The HTTP method of a kind of job, and the verb under which it is counted. */
struct bucket_kind_row {
    const char *method;
    enum ufs_verb verb;
};
const struct bucket_kind_row *bucket_kind_of(const struct bucket_job *j);

/* The consequence if the service refuses a request. */
enum bucket_need {
    BUCKET_NEEDED,   /* the write fails if the service refuses this request */
    BUCKET_OPTIONAL, /* a fallback exists, so a declined request gets few attempts */
    BUCKET_TEST,     /* the request only tests a feature, and gets few attempts whatever the failure */
};

/* One HTTP request that belongs to a write. The bucket_job signs, sends and retries it, and the write interprets the
 * response. */
struct bucket_call {
    struct bucket_kind_row kind;
    /* The request's target; NULL: the job's bucket or key. The key "" means the bucket itself. */
    const char *bucket, *key;
    struct buf query; /* the encoded query, with its parameters in ascending order */
    struct bucket_headers headers;
    struct ufs_body *body;
    struct buf before, after; /* bytes that are sent before and after the body, or in its place */
    struct buf path;          /* the encoded path; empty: that of the key */
    enum bucket_need need;
    bool slow;
    bool anonymous;       /* sent without credentials */
    bool copies;          /* a server-side copy: the service itself reads the source */
    const char *last_tag; /* the XML tag that a complete response has; NULL: the response has no document */
    void (*again)(struct bucket_job *j); /* if not NULL, a retry calls this instead of resending the request */
    void (*on_response)(struct bucket_job *j);
    void (*release)(struct bucket_call *call); /* runs when the job ends */
};

/* The properties of an append-only object, as a response reports them. */
struct bucket_growth {
    bool appendable;
    uint64_t created_ns;
    char version[64]; /* the store's version id; "": it keeps no versions */
};

struct bucket_job;
/* Gives an Azure append blob a version that stays the same while the blob grows (attachment/object_growth.h). Does so
 * only if we can be sure that the existing bytes do not change under that version. */
void bucket_note_growth(const struct bucket_job *j, const struct bucket_growth *g, struct ufs_entry *e);

struct bucket_job {
    struct ufs_op *op;
    const struct bucket_dialect *dialect;
    enum bucket_kind kind;
    char *key; /* whole key in the bucket; of listings the prefix */
    size_t key_n;
    bool cancelled, in_flight, waiting;
    bool wants_names;    /* in a check: a key must exist below the prefix */
    bool redirected;     /* the job has followed a redirect to another region, which it does only once */
    bool probes_reason;  /* a HEAD was refused, and has no error body, so a GET of one byte fetches the reason */
    int64_t object_size; /* in a GET: the size of the expected object; -1: any */
    bool range_seen;     /* the response's range was compared with the requested one */
    /* Accept gzip now: a response did not match the object, so the service may have decompressed it. */
    bool accepts_gzip;
    bool misfit;       /* the current response does not match the requested object */
    bool lacks_result; /* a "200 OK" came without the XML tag call->last_tag, so it is incomplete */
    unsigned attempts;
    char refusal[200]; /* why the attempt before this one failed, with advice */
    struct keyring_waiter keys;
    struct loop_timer timer;
    struct loop_job failure; /* ends an operation that could not start, in a later iteration */
    struct ufs_http_request http;
    struct buf url, secret_url; /* the URL as messages show it, and as it is sent if that differs */
    struct buf response;        /* the response's body, unless that is the object's content */
    char code[64], said[1024];  /* the error code and the message of the service's refusal */
    char generation[24];
    bool is_folder; /* the response describes a directory */
    /* Address the directory "a/" as the folder blob "a", although the bucket normally uses markers. */
    bool requests_folder;
    uint64_t patience_ns;                /* the time from the job's start to its deadline */
    struct bucket_headers headers, seen; /* the request's headers; the object's properties from the response */
    struct bucket_call *call;
    /* The state of a GET. */
    char if_match[80];     /* the ETag that the object must have; "": any */
    uint64_t offset, left; /* the range that remains to be read */
    bool may_have_grown;   /* the object may have been appended to since op->version, so no If-Match is sent */
    struct bucket_growth growth;
    /* The state of a listing. */
    struct bucket_page page;
    struct ufs_level *level;        /* takes the entries in place of op->each; may be NULL */
    struct bucket_times_run *times; /* the HEAD requests that fetch the metadata of the page's entries */
    bool timed;                     /* those HEAD requests are done for the current page */
    char *from;                     /* the listing begins after this key; NULL: at the start */
    char *after, *token;            /* the key after which the next page begins; the continuation token */
    uint32_t max, given;
    uint32_t idle_pages;      /* pages in a row that brought no key */
    uint64_t pages, landmark; /* pages that had keys; the hash of an earlier page, to detect a cycle */
    bool old_token;           /* the token is from an earlier call, and may have expired */
    bool recursive;
    bool first_version; /* the request uses version 1 of the listing API */
};

static inline struct bucket *bucket_of(const struct bucket_job *j)
{
    return j->op->ufs->impl;
}

static inline bool bucket_is_signed(const struct bucket_job *j)
{
    return *bucket_of(j)->keys.now.access_key && !(j->call && j->call->anonymous);
}

/* Creates the job for an operation, and prepends the prefix to its key. Never returns NULL. */
struct bucket_job *bucket_job_new(struct ufs_op *op, enum bucket_kind kind, struct text key);
/* Builds and sends the job's next request. The operation ends after the last one. */
void bucket_job_send(struct bucket_job *j);
/* Continues a stat with a LIST, to see whether its key is a directory. Returns 1, which means that a request has
 * started. */
int bucket_job_seek_directory(struct bucket_job *j);
/* Ends the operation and frees the job. No request may be in flight. */
void bucket_job_end(struct bucket_job *j, int result);

/* Like bucket_job_end(), but in a later iteration of the loop. */
void bucket_job_end_later(struct bucket_job *j, int result);

/* Sends the request again after a pause. Returns false if the attempts or the time have run out. */
bool bucket_job_retry(struct bucket_job *j);
/* Returns whether the last response says that the service cannot or will not execute such a request. Throttling, a
 * broken connection, expired keys and the state of an object do not count. */
bool bucket_job_is_declined(const struct bucket_job *j);
/* Returns the object that the last response describes. */
struct ufs_entry bucket_job_entry(const struct bucket_job *j, int64_t size);

/* Processes a complete page of a listing. Returns 1 if the next page must be requested.
 * Errors: -CV_BAD_MESSAGE the listing makes no progress; -ERESTART, -E2BIG see ufs_cursor; those of op->each; -ENOENT
 * BUCKET_STAT_LIST found no key. */
int bucket_take_page(struct bucket_job *j);
/* Switches j to another form of listing after a refusal. Returns false if there is none. */
bool bucket_list_otherwise(struct bucket_job *j);
/* Returns whether a stat's LIST also returns the directory's entries. Otherwise it only shows whether a key exists. */
bool bucket_wants_entries(const struct bucket_job *j);

/* Writes the reason of a refusal and its remedy into the operation's message. */
void bucket_explain(struct bucket_job *j);
/* Appends the action that the policy has denied to the error message j->said. Alibaba names it in a separate XML
 * element. */
void bucket_note_denied_action(struct bucket_job *j, struct text document);
/* Saves the explanation of a refusal before a retry. If the retry then runs into the deadline, the message can still
 * name the real cause. */
void bucket_keep_refusal(struct bucket_job *j);

/* Returns the dialect's row for j->code, or an empty row if it has none. */
const struct bucket_code *bucket_code_of(const struct bucket_job *j);

static inline const char *bucket_url(const struct bucket_job *j)
{
    return ufs_string(&j->url);
}

/* Notes that a job of many requests has made progress, which resets its attempts and its deadline. */
void bucket_job_progress(struct bucket_job *j);

/* The functions below describe the job's next request. */
bool bucket_is_listing(const struct bucket_job *j);
unsigned bucket_page_keys(const struct bucket_job *j);
const char *bucket_request_bucket(const struct bucket_job *j);
const char *bucket_request_version(const struct bucket_job *j); /* the object's version id; "": its current version */
const char *bucket_request_key(const struct bucket_job *j);     /* "": the request is for the bucket itself */
/* Adds the range and If-Match of a read, or the headers of j->call, to j->headers. range: the name of the range
 * header. */
void bucket_request_headers(struct bucket_job *j, const char *range);
/* Points j->http.headers at the lines of j->headers. */
void bucket_request_point(struct bucket_job *j);
