/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies AWS Signature Version 4, in the header Authorization or in a presigned link. Any region is accepted. */
#pragma once

#include "gateway/exchange.h"
#include "gateway/s3/s3_fault.h"

#define SHA256_HEX 64u

/* The parsed signature of a request. Its strings are allocated in the exchange's arena. */
struct signature {
    bool presigned;
    const char *id, *day, *region, *date; /* date: "20240131T235959Z" */
    const char *signed_headers, *payload_hash;
    char last[SHA256_HEX + 1]; /* the last verified signature: of the request, then of each chunk */
    uint8_t key[32];
};

/* Parses the signature, and checks everything that needs no secret. */
int signature_read(struct exchange *x, int64_t now_s, struct s3_fault *f, struct signature *ret);
/* Verifies the request's signature. `secret` is in the text form that the client has. */
int signature_check(struct exchange *x, struct signature *s, const char *secret, struct s3_fault *f);
/* Checks the signature of the next chunk, or of the trailer, given its SHA-256 in hex. */
int signature_check_next(struct signature *s, bool trailer, const char *hash, const char *given, struct s3_fault *f);

bool is_sha256_hex(const char *s);
