/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Translates the bucket driver's requests (bucket.h) for Google Cloud Storage's JSON API. An object's generation number
 * serves as its ETag.
 *
 *      google.c          opens a bucket; builds requests; responses and errors
 *      google_write.c    the requests of writes
 *      google_object.c   an object's resource, to and from its description; listings
 *      google_keys.c     credential files and tokens
 */
#pragma once

#include "ufs/bucket/bucket_write.h"

#define GOOGLE_API "/storage/v1"

extern const struct bucket_dialect google_dialect;
extern const struct bucket_name google_acls[];

int google_request(struct bucket_write *x);
int google_written(struct bucket_write *x, int result);

/* Appends "/b/BUCKET/o/KEY". */
void google_print_object(struct buf *path, const char *bucket, const char *key);
/* Returns the object's generation (Google's version number) for a conditional request. If the ETag is not such a
 * number, returns one that no object has, so the condition fails. */
const char *google_generation(const char *etag);

struct ufs_entry google_entry(const json_t *object);
void google_describe(const json_t *object, struct bucket_headers *ret);
/* Builds the JSON resource of a new object from its headers. c records the headers that the resource cannot hold. */
json_t *google_resource(const struct bucket_headers *description, struct ufs_change *c);
/* Parses a listing. Returns NULL if the document is no listing. */
json_t *google_parse_listing(struct text document);
int google_read_page(struct bucket_job *j, struct text document, struct bucket_page *p);

/* Sets up the bucket's credentials. Errors: -EINVAL with a message; -ENOMEM. */
int google_open_keys(struct ufs *u, struct bucket *b, char *message, size_t size);
