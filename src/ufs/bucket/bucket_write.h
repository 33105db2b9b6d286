/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a write to a bucket, which bucket_write.c shares with the dialects. */
#pragma once

#include "ufs/bucket/bucket_job.h"

enum bucket_next {
    BUCKET_DONE,
    BUCKET_SEND,   /* send the request in x->call, or build the next one */
    BUCKET_VERIFY, /* the write is done if a HEAD of the key then finds our object */
};

struct bucket_write {
    struct bucket_call call;
    struct bucket_job *job;
    struct ufs_write *w;
    char *from_bucket, *from_key;          /* the bucket and key of the source or the previous object; one allocation */
    struct bucket_headers description;     /* the headers of the new object */
    struct bucket_headers inherited;       /* the headers of the source or the previous object */
    char md5[BASE64_BYTES(UFS_MD5_BYTES)]; /* the MD5 of the body; "": not known yet */
    char crc[BASE64_BYTES(4)];             /* the body's CRC32, in place of the MD5; "": none */
    bool has_trailer;                      /* the CRC follows the body */
    bool sends_condition;                  /* the request carries w->expect as a conditional header */
    bool tries_bare_etag;
    enum bucket_origin origin;
    /* The dialect (S3, Azure, Google or OSS) keeps here how far a write of several requests has got. */
    unsigned step;
    bool is_written; /* the object exists; further requests only follow up */
    struct buf token, names;

    /* The fields below are private. */
    unsigned has;
    struct ufs_body body;
    struct ufs_memory_source memory;
    struct bucket_headers replaced; /* the headers of the object being replaced, if the caller has given new ones */
    char start[2];                  /* the first bytes of the body */
    unsigned damaged, follow_ups;
    bool trims;
    bool key_is_checked;  /* the last request was a HEAD of the key, and found the expected object */
    bool omits_condition; /* retry without the condition after a 501, which may also have had another cause */
    int verdict;          /* the write's result, unless the final HEAD of the key shows otherwise */
};

static inline struct bucket_write *bucket_write_of(const struct bucket_job *j)
{
    return container_of(j->call, struct bucket_write, call);
}

bool bucket_write_is_of_upload(const struct bucket_write *x); /* the write needs w->upload_id */
/* Returns whether the write copies an object onto itself, which changes only its metadata. */
bool bucket_write_sets_only_metadata(const struct bucket_write *x);
