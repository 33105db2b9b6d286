/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The common driver of all object stores. An operation is one job: it sends a request, checks the response, and then
 * ends, retries after a pause, or sends the next request. A *dialect* translates these requests for one API: see the
 * folders s3, oss, azure and google.
 *
 *      bucket.c             opens a bucket; operations begin and are cancelled
 *      bucket_write.c       the steps of a write: conditions, inheritance, lost responses
 *      bucket_job.c         a job's attempts, and the interpretation of responses
 *      bucket_pages.c       pages of a listing, and how to continue after one
 *      bucket_why.c         error messages for refusals
 *      bucket_times.c       times from the metadata of objects
 *      bucket_request.c     the parts of a request that all dialects have
 *      bucket_protection.h, bucket_meta.h, bucket_headers.h, bucket_page.h, bucket_place.h
 *
 * Owner: the loop of its ufs.
 */
#pragma once

#include "ufs/bucket/bucket_page.h"
#include "ufs/bucket/bucket_place.h"
#include "ufs/bucket/bucket_protection.h"
#include "ufs/bucket/bucket_times.h"
#include "ufs/keys/keyring.h"
#include "ufs/ufs_tree.h"
#include "ufs/web/ufs_web.h"
#include "ufs/ufs_xml.h"

struct bucket_job;
struct bucket_write;

/* The state of an open bucket. It is the first member of a dialect's state. */
struct bucket {
    const struct bucket_dialect *dialect;
    struct ufs_http *http;
    char *name;
    struct bucket_place place;
    struct keyring keys;
    struct bucket_times times;
    char remark[80]; /* a remark for the user who attaches the bucket */
    bool opaque_etags;
    /* The user promises that no program overwrites an append blob, so its creation time can serve as its version. */
    bool append_only;
    bool unpacks; /* The service decompresses gzip objects unless a request accepts gzip. A HEAD need not show that. */
    bool canned_acls; /* the service has only canned ACLs, as OSS does */
    /* Properties of the service, known or learned from its responses. */
    bool has_folders;   /* a directory is an object without a final '/', so listings are not in the order of keys */
    bool any_order;     /* listings may come in any order: the parameter is order=any, or this is a directory bucket */
    bool found_order;   /* a page had so many keys in ascending order that the service evidently sorts */
    bool found_folders; /* another program has left folder blobs "a" where we write directory markers "a/" */
    bool first_version; /* the service has only version 1 of S3's listing API */
    bool needs_md5;     /* every body needs an MD5: the service encrypts with a KMS, or locks objects */
    bool refuses_md5;   /* the service refuses Content-MD5; the header with a CRC32 takes its place */
    bool bare_etags;    /* If-Match of a write must have no quotes */
    bool no_tags;       /* skip the request for an object's tags, unless a HEAD has counted some */
    bool may_read_tags; /* a request for tags has succeeded */
    bool no_acls;       /* objects have no ACLs that need a separate request */
    /* The kinds of writes whose conditions the service refuses, a bit for each enum ufs_write_kind. */
    unsigned refuses_conditions;
};

enum { BUCKET_PASSES = 1, BUCKET_BAD_KEYS = 2 };

/* An error that a service names. A list ends with an empty row. */
struct bucket_code {
    const char *code;
    int result; /* our error code; 0: the HTTP status decides */
    unsigned flags;
    const char *advice; /* may be NULL */
};

struct bucket_dialect {
    size_t bytes; /* the size of the dialect's state */
    /* Sets the bucket's address, its credentials and the known properties of the service. b->name is the URI's
     * authority. */
    int (*open)(struct ufs *u, struct bucket *b, char *message, size_t size);

    /* Fills j->url and j->headers, and signs the request. The method and the body are already in j->http. Errors:
     * -ENOMEM. */
    int (*build)(struct bucket_job *j);
    /* Receives a header of the response, and adds the object's properties to j->seen. */
    void (*header)(struct bucket_job *j, struct text name, struct text value);
    /* Runs when a request has ended. Sets j->code and j->said, and translates j->http into the response that S3 would
     * give. Returns true if it has sent the request again. */
    bool (*on_response)(struct bucket_job *j);
    /* Fills and sorts a page. Errors: -CV_BAD_MESSAGE the document is no listing; -ENOMEM. */
    int (*read_page)(struct bucket_job *j, struct text document, struct bucket_page *page);
    const struct bucket_code *codes;
    const char *(*permission)(const struct bucket_job *j); /* returns the advice for a 401 or 403 */

    /* Fills x->call with a write's next request. Returns an enum bucket_next (bucket_write.h) or an error. */
    int (*request)(struct bucket_write *x);
    /* Handles the response to a write's request. Returns an enum bucket_next or an error. */
    int (*written)(struct bucket_write *x, int result);
    /* Runs when a HEAD has found the write's result at the key. Returns true if further requests are due. May be
     * NULL. */
    bool (*follows_up)(struct bucket_write *x);
    /* Returns whether this header of a HEAD holds the permissions of a file. May be NULL. */
    bool (*is_of_access)(const char *line);

    size_t key_bytes_max; /* 0: the service itself reports a key that is too long */
    struct bucket_names names;
    struct bucket_meta_rules metadata;
    /* The query that requests an object's tags, and their XML element; NULL: objects have no tags. */
    const char *tags_query, *tags_element;
    bool has_conditions;   /* every service with this API enforces the conditions of writes, so no fallback is needed */
    bool copies_tags;      /* a copy keeps the tags without a request */
    bool describes_at_end; /* a multipart upload sends the object's headers with its COMPLETE */
    bool has_first_version; /* the API also has version 1 of listings */
    bool lists_start_key;   /* a listing begins with the key that it was given, not after it */
    bool lists_metadata;    /* listings include each object's metadata, so no HEAD is needed for it */
    bool lists_no_history;  /* a listing has only the current version of each object */
    bool has_appends;       /* an object may grow within one version */
    bool has_generations;   /* j->generation identifies an object, not the ETag */
};

/* The driver's functions for struct ufs_ops. */
int bucket_open(struct ufs *u, const struct bucket_dialect *dialect, struct text authority, char *message, size_t size);
void bucket_close(struct ufs *u);
void bucket_check(struct ufs *u, struct ufs_op *op);
void bucket_stat(struct ufs *u, struct ufs_op *op, struct text key);
void bucket_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive);
void bucket_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l);
void bucket_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                uint64_t n);
void bucket_write(struct ufs *u, struct ufs_op *op);
void bucket_cancel(struct ufs_op *op);
