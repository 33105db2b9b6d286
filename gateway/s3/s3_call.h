/* SPDX-License-Identifier: Apache-2.0 */
/* One S3 request while it is served, on a helper thread. Its texts lie in the exchange's arena. */
#pragma once

#include "gateway/s3/s3_chunks.h"
#include "gateway/s3/s3_xml.h"

#define KEY_MAX        1024u
#define ETAG_SIZE      48u
#define PUT_BYTES_MAX  (5ull << 40)
#define PART_BYTES_MAX (5ull << 30)
#define PART_BYTES_MIN (5ull << 20)
#define PARTS_MAX      10000u

/* What a key names. */
struct place {
    const char *bucket, *key;       /* NULL: the request names none */
    const char *bucket_path, *path; /* in the namespace, without the key's last slash */
    bool directory;                 /* the key ends with a slash */
    const char *fault;              /* why the key is no path, if it has to be one */
    struct curvine_attr bucket_attr;
};

/* The body of a request (s3_payload.h). */
struct payload {
    uint64_t length, taken; /* of the content; length may be LENGTH_UNKNOWN */
    uint64_t limit;
    bool chunked, is_xml; /* a body that is neither content nor XML is checked and dropped */
    struct chunks chunks;
    struct checksum sha256, md5, sum;
    enum checksum_kind kind;         /* of the checksum that is computed */
    const char *given;               /* its value in a header, or NULL */
    struct checksum_value given_md5; /* n 0: none */
    struct curvine_file *file;       /* where the content goes, or NULL */
    uint64_t offset;
    struct buf xml;
    char etag[ETAG_SIZE], checksum[CHECKSUM_TEXT_SIZE]; /* once it has ended; checksum may be empty */
};

struct call {
    struct exchange *x;
    struct arena *arena;
    struct curvine *cv;
    const struct route *route;
    struct place at;
    uint32_t part_number; /* 0: the request names none */
    struct signature signature;
    struct s3_fault fault;
    struct payload payload;
    struct curvine_file *source; /* of a copy */
    uint64_t source_offset;
    const char *stored_etag;      /* that the bucket gave to what this call has published, or NULL */
    const char *peer_mtime;       /* this and the next: see s3_peer.h */
    bool has_new_rights;          /* so what it publishes does not keep those of the replaced file */
    void *state;                  /* the operation's */
    void (*undo)(struct call *c); /* runs at the end, if it is still set */
    struct patience *patience;
};

#define refuse(c, code, ...) s3_refuse(&(c)->fault, code, __VA_ARGS__)

/* A header x-amz-*. A presigned link may have it among its parameters. NULL: it is not there. */
const char *call_header(const struct call *c, const char *name);
/* A parameter; "" if it is not there. */
const char *call_param(const struct call *c, const char *name);
/* A parameter that is a number up to INT32_MAX. If it is absent or empty, *value stays. */
int call_number(struct call *c, const char *name, uint64_t *value);
/* <name>key</name>, percent-encoded if the parameter encoding-type asks for that. */
void call_put_key(struct call *c, struct buf *out, const char *name, const char *key);
void call_put_common_prefix(struct call *c, struct buf *out, const char *prefix);
int call_check_encoding(struct call *c);
void call_put_owner(struct buf *out, const char *element, uint32_t uid);

/* These answer, and return 0. */
int call_respond(struct call *c, unsigned status);
/* The body is one element of this name, around `inner`. */
int call_respond_xml(struct call *c, const char *name, const struct buf *inner);

/* Answer with the fault, or with that for r. */
void call_fail(struct call *c, int r);
void call_put_fault(struct call *c, int r, struct buf *out); /* Code and Message */

/*
 * Answer with an element around what work() appends, as call_respond_xml(). If work that may be slow takes some seconds, the status 200
 * goes ahead, and spaces keep the client waiting. An error then comes in the body. Such work runs on another thread and leaves the
 * exchange's answer alone.
 */
int call_respond_patiently(struct call *c, const char *name, bool may_be_slow,
                           int (*work)(struct call *c, struct buf *out));
/* Waits for that work. */
void call_end_patience(struct call *c);
