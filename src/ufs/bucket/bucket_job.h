/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One operation on a bucket, request after request: pages of a listing; a LIST after a HEAD that found nothing; a GET of one byte after a
 * HEAD that did not say how long the object is. A GET that broke continues at the byte it had reached, tied to the same object; one that
 * brings more than was asked for is stopped.
 */
#pragma once

#include "ufs/bucket/bucket.h"

enum bucket_kind {
    BUCKET_CHECK,
    BUCKET_CHECK_OBJECT,
    BUCKET_VERSIONING, /* is it on? The dialect asks and reads as for a listing */
    BUCKET_STAT,
    BUCKET_STAT_LIST,
    BUCKET_STAT_RANGE,
    BUCKET_LIST,
    BUCKET_GET,
    BUCKET_CALL
};

/* By kind: how it is asked for, and what it is counted as. */
struct bucket_kind_row {
    const char *method;
    enum ufs_verb verb;
};
const struct bucket_kind_row *bucket_kind_of(const struct bucket_job *j);

/* What follows if the service does not take a request. */
enum bucket_need {
    BUCKET_NEEDED,   /* the write fails */
    BUCKET_OPTIONAL, /* there is a plain way, so a request that the service declines gets few attempts */
    BUCKET_TEST,     /* few attempts, whatever the failure */
};

/* A request of a write. The job signs, sends and retries it, and leaves the meaning of its response to the write. */
struct bucket_call {
    struct bucket_kind_row kind;
    const char *bucket, *key; /* NULL: the job's. key "": the bucket itself */
    struct buf query;         /* encoded, in ascending order */
    struct bucket_headers headers;
    struct ufs_body *body;
    struct buf before, after; /* sent around the body, or in its place */
    struct buf path;          /* encoded; empty: that of the key */
    enum bucket_need need;
    bool slow;
    bool anonymous;                      /* it goes without our keys */
    bool copies;                         /* the service reads the write's source */
    const char *last_tag;                /* a whole answer has it; NULL: it has no document */
    void (*again)(struct bucket_job *j); /* sends in place of a plain retry; may be NULL */
    void (*on_response)(struct bucket_job *j);
    void (*release)(struct bucket_call *call); /* the job ends */
};

/* What a response says of an object that may only grow. */
struct bucket_growth {
    bool appendable;
    uint64_t created_ns;
    char version[64]; /* the store's id; "": it keeps no versions */
};

/* Sets e->version as attachment/object_growth.h says, if its old bytes are guaranteed. */
struct bucket_job;
void bucket_note_growth(const struct bucket_job *j, const struct bucket_growth *g, struct ufs_entry *e);

struct bucket_job {
    struct ufs_op *op;
    const struct bucket_dialect *dialect;
    enum bucket_kind kind;
    char *key; /* whole key in the bucket; of listings the prefix */
    size_t key_n;
    bool cancelled, in_flight, waiting;
    bool wants_names;    /* check: something must be below the prefix */
    bool redirected;     /* to another region, once */
    bool probes_reason;  /* a HEAD was refused without a reason: a GET of one byte is answered with one */
    int64_t object_size; /* GET: of the object that is meant; -1: any */
    bool range_seen;     /* the response's range was compared with what was asked for */
    bool accepts_gzip;   /* a response did not fit the object: the service may have unpacked it */
    bool misfit;         /* the running one does not */
    bool lacks_result;   /* "200 OK" came without the call's last tag */
    unsigned attempts;
    char refusal[200]; /* why the attempt before this one failed, with advice */
    struct keyring_waiter keys;
    struct loop_timer timer;
    struct loop_job failure; /* ends an operation that could not start, on a later turn */
    struct ufs_http_request http;
    struct buf url, secret_url; /* as messages show it; as it is sent, if that differs */
    struct buf response;        /* its body, unless that is the object's */
    char code[64], said[1024];  /* of a refusal */
    char generation[24];
    bool is_folder;       /* the response describes a directory */
    bool requests_folder; /* the marker "a/" stands for the folder "a", although the bucket has markers */
    uint64_t patience_ns; /* from its start to its deadline */
    struct bucket_headers headers, seen; /* sent; what the response says of the object */
    struct bucket_call *call;
    /* get */
    char if_match[80];     /* etag the object must have; "" any */
    uint64_t offset, left; /* what is still wanted */
    bool may_have_grown;   /* within op->version. No If-Match is sent then */
    struct bucket_growth growth;
    /* list */
    struct bucket_page page;
    struct ufs_level *level;        /* takes the entries in place of op->each; may be NULL */
    struct bucket_times_run *times; /* asks for times of the page */
    bool timed;                     /* it has them, as far as there are */
    char *from;                     /* the listing begins after this key; NULL: at the start */
    char *after, *token; /* the next page begins after this key; or what the last one gave to ask for it with */
    uint32_t max, given;
    uint32_t idle_pages;      /* in a row, that brought no key */
    uint64_t pages, landmark; /* that had keys; the hash of an earlier one, to notice a circle */
    bool old_token;           /* an earlier call got it: it may have expired */
    bool recursive;
    bool first_version; /* asked for in the first version of the API */
};

static inline struct bucket *bucket_of(const struct bucket_job *j)
{
    return j->op->ufs->impl;
}

static inline bool bucket_is_signed(const struct bucket_job *j)
{
    return *bucket_of(j)->keys.now.access_key && !(j->call && j->call->anonymous);
}

/* A job for an operation, with the whole key, prefix included. Always there. */
struct bucket_job *bucket_job_new(struct ufs_op *op, enum bucket_kind kind, struct text key);
/* Build and send what it wants next; the operation ends when that has come to its end. */
void bucket_job_send(struct bucket_job *j);
/* A stat goes on with the question whether keys lie below its key. Returns 1. */
int bucket_job_seek_directory(struct bucket_job *j);
/* End the operation; nothing of it is in flight. The job is gone. */
void bucket_job_end(struct bucket_job *j, int result);

/* The same on a later turn of the loop. */
void bucket_job_end_later(struct bucket_job *j, int result);

/* Send it again after a pause. false: its attempts or its time are used up. */
bool bucket_job_retry(struct bucket_job *j);
/* Does the last response say that the service cannot or will not execute such a request? Throttling, a broken connection,
 * expired keys and the state of an object do not count. */
bool bucket_job_is_declined(const struct bucket_job *j);
/* The object that the last response describes. */
struct ufs_entry bucket_job_entry(const struct bucket_job *j, int64_t size);

/* A page of a listing has come in whole. Returns 1 when the next one is to be asked for. Errors: -CV_BAD_MESSAGE the
 * listing does not get on; -ERESTART, -E2BIG see ufs_cursor;
 * those of op->each; -ENOENT BUCKET_STAT_LIST: there is nothing. */
int bucket_take_page(struct bucket_job *j);
/* The service refuses to list like this; there is another way, and j takes it. */
bool bucket_list_otherwise(struct bucket_job *j);
/* Otherwise its LIST only shows whether there is a key. */
bool bucket_wants_entries(const struct bucket_job *j);

/* Why the service refused, and what to do about it: into the operation's message. */
void bucket_explain(struct bucket_job *j);
/* Alibaba names the missing action in an element of its own. Append that to j->said. */
void bucket_note_denied_action(struct bucket_job *j, struct text document);
/* Keep that for later: the deadline may cut the next attempt short, and a timeout alone would hide the cause. */
void bucket_keep_refusal(struct bucket_job *j);

/* The dialect's row for j->code; an empty one if it has none. */
const struct bucket_code *bucket_code_of(const struct bucket_job *j);

static inline const char *bucket_url(const struct bucket_job *j)
{
    return ufs_string(&j->url);
}

/* A job of many requests gets on: its attempts and its time begin again. */
void bucket_job_progress(struct bucket_job *j);

/* Of the next request. */
bool bucket_is_listing(const struct bucket_job *j);
unsigned bucket_page_keys(const struct bucket_job *j);
const char *bucket_request_bucket(const struct bucket_job *j);
const char *bucket_request_version(const struct bucket_job *j); /* "": the current one */
const char *bucket_request_key(const struct bucket_job *j);     /* "": it is for the bucket */
/* Add the range and If-Match of a read, or the headers of a call, to j->headers. range: the name of that header. */
void bucket_request_headers(struct bucket_job *j, const char *range);
/* Make j->http.headers those of j->headers. */
void bucket_request_point(struct bucket_job *j);
