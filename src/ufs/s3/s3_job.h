/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of s3. An operation is one s3_job. It builds, signs and sends a request and looks at the answer. Then it ends
 * the operation, sends the request again after a pause, or sends the next one (pages of a listing; a LIST after a HEAD
 * that found nothing; a GET of one byte after a HEAD that did not say how long the object is). A GET that broke
 * continues at the byte it had reached, tied to the same object by If-Match; one that brings more than was asked for is
 * stopped.
 *
 *      s3.c        a bucket; operations begin (each makes a job) and are cancelled
 *      s3_write.c  the steps of a write; s3_parts.c: the documents of uploads in parts
 *      s3_job.c    a job's attempts, and what answers mean
 *      s3_pages.c  pages of a listing, and how to continue after one
 *      s3_why.c    what a refusal means, in words
 *      s3_build.c  a request: URL, query, headers, signature
 *      s3_keys.c   what requests are signed with, renewed in time
 *      s3_times.c  times from the metadata of objects
 *      s3_place.c  where the bucket is reached
 *      s3_service.h, s3_protection.h, s3_meta.h, s3_content_type.h, s3_sign.h, s3_list.h, ufs_http.h
 *
 * Owner: the loop of its ufs.
 */
#pragma once

#include "ufs/s3/s3_service.h"
#include "ufs/ufs_web.h"
#include "ufs/s3/s3_keys.h"
#include "ufs/s3/s3_list.h"
#include "ufs/s3/s3_meta.h"
#include "ufs/s3/s3_place.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/s3/s3_times.h"

#define S3_HEADER_MAX 640

struct s3 {
    struct ufs_http *http;
    char *bucket;
    struct s3_place place;
    bool virtual_style;
    bool first_version; /* it lists in the first version of the API only: learned from its answers */
    char region[41];    /* as the parameter says, or as the service has corrected it */
    const struct s3_service *service;
    bool opaque_etags;
    bool requester_pays;
    /* Learned from its answers. */
    bool needs_md5;  /* with every body: it encrypts with keys of a KMS, or locks objects */
    bool bare_etags; /* If-Match of a write must have no quotes */
    bool no_tags, no_acls;
    unsigned refuses_conditions; /* a bit for each enum ufs_write_kind */
    struct s3_keys keys;
    struct s3_times times;
};

enum s3_kind { S3_CHECK, S3_CHECK_OBJECT, S3_STAT, S3_STAT_LIST, S3_STAT_RANGE, S3_LIST, S3_GET, S3_CALL };

/* By kind: how it is asked for, and what it is counted as. */
struct s3_kind_row {
    const char *method;
    enum ufs_verb verb;
};
const struct s3_kind_row *s3_kind_of(const struct s3_job *j);

/* A request of a write. The job signs, sends and retries it, and leaves the meaning of its answer to the write. */
struct s3_call {
    struct s3_kind_row kind;
    const char *bucket, *key; /* NULL: the job's. key "": the bucket itself */
    struct buf query;         /* encoded, in ascending order */
    struct s3_headers headers;
    struct ufs_body *body;
    bool slow;
    const char *last_tag; /* a whole answer has it; NULL: it has no document */
    struct buf answer;
    void (*again)(struct s3_job *j); /* sends in place of a plain retry; may be NULL */
    void (*answered)(struct s3_job *j, const char *code, const char *text);
    void (*release)(struct s3_call *call); /* the job ends */
};

struct s3_job {
    struct ufs_op *op;
    enum s3_kind kind;
    char *key; /* whole key in the bucket; of listings the prefix */
    size_t key_n;
    bool cancelled, in_flight, waiting;
    bool wants_names;    /* check: something must be below the prefix */
    bool redirected;     /* to another region, once */
    bool asks_why;       /* a HEAD was refused without a reason: a GET of one byte is answered with one */
    int64_t object_size; /* GET: of the object that is meant; -1: any */
    bool range_seen;     /* the answer's range was compared with what was asked for */
    bool accepts_gzip;   /* an answer did not fit the object: the service may have unpacked it */
    bool misfit;         /* the running one does not */
    unsigned attempts;
    char refusal[200]; /* why the attempt before this one failed, with advice */
    struct s3_keys_waiter keys;
    struct loop_timer timer;
    struct loop_job failure; /* ends an operation that could not start, on a later turn */
    struct ufs_http_request http;
    struct buf url;
    struct s3_headers headers, seen; /* sent; what the answer says of the object */
    struct s3_call *call;
    /* get */
    char if_match[80];     /* etag the object must have; "" any */
    uint64_t offset, left; /* what is still wanted */
    /* list */
    struct s3_page *page;
    struct s3_times_run *times; /* asks for times of the page */
    bool timed;                 /* it has them, as far as there are */
    char *from;                 /* the listing begins after this key; NULL: at the start */
    char *after, *token;        /* the next page begins after this key; or what the last one gave to ask for it with */
    uint32_t max, given;
    uint32_t idle_pages; /* in a row, that brought no later key */
    bool recursive;
    bool first_version; /* asked for in the first version of the API */
};

static inline struct s3 *s3_of(const struct s3_job *j)
{
    return j->op->ufs->impl;
}

/* A job for an operation, with the whole key, prefix included. Always there. */
struct s3_job *s3_job_new(struct ufs_op *op, enum s3_kind kind, struct text key);
/* Build and send what it wants next; the operation ends when that has come to its end. */
void s3_job_send(struct s3_job *j);
/* A stat goes on with the question whether keys lie below its key. Returns 1. */
int s3_job_seek_directory(struct s3_job *j);
/* End the operation; nothing of it is in flight. The job is gone. */
void s3_job_end(struct s3_job *j, int result);

/* Send it again after a pause. false: its attempts or its time are used up. */
bool s3_job_retry(struct s3_job *j);
/* The object that the last answer describes. */
struct ufs_entry s3_job_entry(const struct s3_job *j, int64_t size);

void s3_write(struct ufs *u, struct ufs_op *op);

/* A page of a listing has come in whole. Returns 1 when the next one is to be asked for. Errors: -CV_BAD_MESSAGE it is no
 * listing, or one that does not get on; those of op->each; -ENOENT S3_STAT_LIST: there is nothing. */
int s3_take_page(struct s3_job *j);
/* The service refuses to list like this; there is another way, and j takes it. */
bool s3_list_otherwise(struct s3_job *j, const char *code);

/* Why the service refused, and what to do about it: into the operation's message. code and text: of its error document. */
void s3_explain(struct s3_job *j, const char *code, const char *text);
/* Keep that for later: the deadline may cut the next attempt short, and a timeout alone would hide the cause. */
void s3_keep_refusal(struct s3_job *j, const char *code);

/* Append name=value to a query. Errors: -ENOMEM. */
int s3_add_parameter(struct buf *query, const char *name, struct text value);

/* j->http and j->url from what is wanted. Errors: -ENOMEM. */
int s3_build(struct s3_job *j);
