/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one S3 request while a helper thread serves it. Its strings are allocated in the exchange's arena. */
#pragma once

#include "gateway/s3/s3_chunks.h"
#include "gateway/s3/s3_xml.h"

#define KEY_MAX        1024u
#define ETAG_SIZE      48u
#define PUT_BYTES_MAX  (5ull << 40)
#define PART_BYTES_MAX (5ull << 30)
#define PART_BYTES_MIN (5ull << 20)
#define PARTS_MAX      10000u

/* The bucket and key of a request, and their paths in the namespace. */
struct place {
    const char *bucket, *key; /* the bucket and key that the request names; NULL if it names none */
    /* The paths of the bucket and the key in the namespace, without the key's last slash. */
    const char *bucket_path, *path;
    bool directory;    /* the key ends with a slash */
    const char *fault; /* why the key is not a valid path; set only if the request needs a valid one */
    struct curvine_attr bucket_attr;
};

/* The body of a request (s3_payload.h). */
struct payload {
    uint64_t length, taken; /* the content's length, which may be LENGTH_UNKNOWN; the bytes received so far */
    uint64_t limit;
    /* Whether the body has the aws-chunked encoding, and whether it is XML. A body that is neither an object's content
     * nor XML is checked and dropped. */
    bool chunked, is_xml;
    struct chunks chunks;
    struct checksum sha256, md5, sum;
    enum checksum_kind kind; /* the kind of checksum that is computed */
    const char *given;       /* the checksum's value in a header, or NULL */
    /* The body's MD5 as the client has sent it; its length is 0 if the client sent none. */
    struct checksum_value given_md5;
    struct curvine_file *file; /* where the content goes, or NULL */
    uint64_t offset;
    struct buf xml;
    char etag[ETAG_SIZE], checksum[CHECKSUM_TEXT_SIZE]; /* set when the body has ended; checksum may be empty */
};

struct call {
    struct exchange *x;
    struct arena *arena;
    struct curvine *cv;
    const struct route *route;
    struct place at;
    uint32_t part_number; /* the number of the part that the request names; 0: it names none */
    struct signature signature;
    struct s3_fault fault;
    struct payload payload;
    struct curvine_file *source; /* the open source file of a copy */
    uint64_t source_offset;
    const char *stored_etag; /* the ETag that the bucket gave to the object that this call has published, or NULL */
    const char *peer_mtime;  /* the mtime that another cluster, using this gateway as its store, has sent (s3_peer.h) */
    bool has_new_rights;     /* the published file does not inherit the permissions of the replaced file */
    void *state;             /* the operation's state */
    void (*undo)(struct call *c); /* runs at the end of the request, if it is still set */
    struct patience *patience;
};

#define refuse(c, code, ...) s3_refuse(&(c)->fault, code, __VA_ARGS__)

/* Returns a header x-amz-*, or NULL if it is absent. A presigned link may have the header among its parameters. */
const char *call_header(const struct call *c, const char *name);
/* Returns a parameter, or "" if it is absent. */
const char *call_param(const struct call *c, const char *name);
/* Parses a parameter that is a number up to INT32_MAX. If it is absent or empty, *value is unchanged. */
int call_number(struct call *c, const char *name, uint64_t *value);
/* Appends <name>key</name>. The key is percent-encoded if the parameter encoding-type requests that. */
void call_put_key(struct call *c, struct buf *out, const char *name, const char *key);
void call_put_common_prefix(struct call *c, struct buf *out, const char *prefix);
int call_check_encoding(struct call *c);
void call_put_owner(struct buf *out, const char *element, uint32_t uid);

/* These functions set the response and return 0. */
int call_respond(struct call *c, unsigned status);
/* Responds with an XML body: one element of this name, around `inner`. */
int call_respond_xml(struct call *c, const char *name, const struct buf *inner);

/* Responds with the call's fault, or else with the S3 error for r. */
void call_fail(struct call *c, int r);
void call_put_fault(struct call *c, int r, struct buf *out); /* appends Code and Message */

/* Responds like call_respond_xml(), with an element around what work() appends. If work that may be slow takes some
 * seconds, the status 200 is sent ahead, and spaces keep the connection open. An error is then reported in the body.
 * Such work runs on another thread and must not touch the exchange's response. */
int call_respond_patiently(struct call *c, const char *name, bool may_be_slow,
                           int (*work)(struct call *c, struct buf *out));
/* Waits for the work of call_respond_patiently(). */
void call_end_patience(struct call *c);
