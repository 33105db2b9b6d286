/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Signing of S3 requests: AWS Signature Version 4 (the published description "Signing AWS API requests"), for S3 and
 * STS.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "ufs/ufs_url.h"

struct s3_credentials {
    const char *access_key, *secret_key, *session_token, *region; /* session_token "" when there is none */
    const char *service;                                          /* NULL: "s3" */
};

struct s3_to_sign {
    const char *method, *host;
    const char *path;           /* the path, encoded as it is sent */
    const char *query;          /* the query as it is sent: encoded, parameters in ascending order; "" for none */
    const char *payload_hash;   /* hex SHA-256, or "UNSIGNED-PAYLOAD" */
    const char *const *headers; /* further headers to sign, "name: value", names in lower case */
    unsigned header_count;
    int64_t now_s; /* seconds since 1970 */
};

#define S3_AUTHORIZATION_MAX 8192
#define S3_SIGNED_MAX        150 /* the most headers that a signature covers besides the fixed ones */

/* Computes the values of the headers Authorization and x-amz-date. The signature covers host, x-amz-content-sha256,
 * x-amz-date, x-amz-security-token if there is a token, and the given headers. */
void s3_sign(const struct s3_credentials *c, const struct s3_to_sign *q, char authorization[S3_AUTHORIZATION_MAX],
             char date[17]);

/* The steps of signing, for code that verifies signatures. day: "20240131". */
void s3_signing_key(const struct s3_credentials *c, const char *day, uint8_t out[32]);
void s3_hmac(const void *key, size_t key_n, const char *text, uint8_t out[32]);

/* Formats n bytes in hex. `out` needs 2 * n + 1 bytes. */
void s3_hex(const uint8_t *p, size_t n, char *out);
void s3_sha256_hex(const void *p, size_t n, char out[65]);
