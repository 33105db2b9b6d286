/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Translates the bucket driver's requests (bucket.h) for Amazon S3 and the services that speak its protocol. Its files:
 *
 *      s3.c          opens a bucket; its keys; responses and errors
 *      s3_write.c    the requests of writes; s3_parts.c: the documents of uploads in parts
 *      s3_build.c    a request: URL, headers, signature
 *      s3_list.c     listings; s3_versions.c: those of versions; s3_page.c: their common code
 *      s3_service.h, s3_sign.h, aws_source.h
 */
#pragma once

#include "ufs/bucket/bucket_write.h"
#include "ufs/s3/s3_service.h"

struct s3 {
    struct bucket bucket;
    const struct s3_service *service;
    enum { S3_BY_PATH, S3_BY_HOST, S3_BY_DOMAIN } addressing;
    char region[41]; /* the region from the parameter, or as the service has corrected it */
    bool requester_pays;
};

static inline struct s3 *s3_of(const struct bucket_job *j)
{
    return container_of(bucket_of(j), struct s3, bucket);
}

extern const struct bucket_dialect s3_dialect;

/* The OSS dialect uses the declarations below too. */
extern const struct bucket_code s3_codes[];
int s3_open_place(struct ufs *u, struct s3 *s, char *message, size_t size);
/* Sets up the keyring with the given keys, or else with the provider `fetch`. */
int s3_open_keys(struct ufs *u, struct s3 *s, keys_fetch_fn *fetch, char *message, size_t size);
bool s3_read_error(struct bucket_job *j);
int s3_request(struct bucket_write *x);
int s3_written(struct bucket_write *x, int result);
void s3_list_query(const struct bucket_job *j, struct buf *query);
int s3_read_page(struct bucket_job *j, struct text document, struct bucket_page *p);
/* The parsing that listings of objects and of versions share. */
void s3_take_property(struct ufs_entry *e, bool *indirect, const char *name, const char *value);
void s3_decode_keys(struct bucket_page *p);
void s3_versions_query(const struct bucket_job *j, struct buf *query);
int s3_read_versions(struct bucket_job *j, struct text document, struct bucket_page *p);
/* Builds a request with the signing function sign(), which gets the encoded path and query. */
int s3_build_with(struct bucket_job *j,
                  void (*sign)(struct bucket_job *j, const char *host, const char *path, const char *query));
int s3_build(struct bucket_job *j);
