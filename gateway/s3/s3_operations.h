/* SPDX-License-Identifier: Apache-2.0 */
/* The S3 operations, for the table in s3_router.c. Before an operation runs, the router has found its bucket, and has
 * received and checked its body. The operation responds and returns 0, or returns an error. A function *_begin runs
 * before the body arrives. */
#pragma once

#include "gateway/s3/s3_object.h"

/* s3_bucket.c */
int s3_list_buckets(struct call *c);
int s3_create_bucket(struct call *c);
int s3_head_bucket(struct call *c);
int s3_delete_bucket(struct call *c);
int s3_get_location(struct call *c);
int s3_get_versioning(struct call *c);
int s3_get_acl(struct call *c);
int s3_put_acl(struct call *c);

/* Returns whether a new bucket may have this name. Directories that others have created may have any name. */
bool s3_is_name_for_new_bucket(const char *name);

/* s3_complete.c */
int s3_complete_upload(struct call *c);

/* s3_multipart.c */
int s3_create_upload(struct call *c);
int s3_upload_part_begin(struct call *c);
int s3_upload_part(struct call *c);
int s3_copy_part(struct call *c);
int s3_list_parts(struct call *c);
int s3_list_uploads(struct call *c);
int s3_abort_upload(struct call *c);

/* s3_write.c */
int s3_put_object_begin(struct call *c);
int s3_put_object(struct call *c);
int s3_copy_object(struct call *c);
int s3_delete_object(struct call *c);
int s3_delete_objects(struct call *c);

/* Finds the object that x-amz-copy-source names, and checks the conditions on it. If it is opened, the call closes it
 * at its end. */
int s3_find_source(struct call *c, bool opens, struct place *ret_at, struct object **ret);
/* Appends the content of a <CopyObjectResult> or <CopyPartResult>. */
void s3_put_copied(struct buf *out, const char *etag, enum checksum_kind kind, const char *checksum);

/* s3_tags.c */
int s3_get_tags(struct call *c);
int s3_put_tags(struct call *c);
int s3_delete_tags(struct call *c);

/* Set FIELD_TAGS from the header x-amz-tagging, or from the <Tag> elements of a bucket or an object. */
int s3_tags_of_request(struct call *c, struct record *record);
int s3_tags_of_xml(struct call *c, const struct xml *set, struct record *record);

/* s3_listing.c */
int s3_list_objects(struct call *c);
int s3_list_versions(struct call *c);

/* s3_read.c */
int s3_get_object(struct call *c); /* serves GET and HEAD */
int s3_get_attributes(struct call *c);

/* Evaluates the conditions in the headers PREFIXif-*. Returns the status 200, 304 or 412. */
unsigned s3_judge_conditions(struct call *c, const char *prefix, const struct object *o);
/* Returns r, but maps -ENOENT to NoSuchKey. */
int s3_need_object(struct call *c, int r);
