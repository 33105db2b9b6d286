/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles an object's *record*: the text that holds a file's S3 metadata, such as its ETag, headers and tags
 * (objects.h). Translates a record to and from the description that a store takes (ufs/ufs_write.h). A record has
 * lines:
 *
 *      ETAG [ALGORITHM TYPE]     the tag, which listings get, too. It may be empty
 *      content-type:text/plain   headers
 *      .tags:a=1&b=2             our own fields
 *
 * When the master returns the first line for an uploaded file, it appends *facts*, which are never stored. They follow
 * FACTS_MARK, separated by spaces: the store's time, the storage class, whether a HEAD would return more, and the
 * store's ETag.
 */
#pragma once

#include "base/text.h"

#define FACTS_MARK " @"
#define FIELD_TAGS ".tags"
/* If a record has this field, the server-side copy that creates the object takes the current tags of its source. */
#define FIELD_COPIES_TAGS ".copies-tags"
#define FIELD_XATTRS      "x-amz-meta-xattr"
/* Set if the file's extended attributes have changed since FIELD_XATTRS was written. */
#define FIELD_OLD_XATTRS ".old-xattrs"
/* Only in an upload task: the headers were set for the file's earlier content. */
#define FIELD_INHERITED  ".inherited"
#define FIELD_CHECKSUM   ".checksum"
#define FIELD_PARTS      ".parts"      /* "8388608*12,100*1": the sizes of the parts */
#define FIELD_PART_SUMS  ".part-sums"  /* for equal parts: their checksums, each followed by a comma */
#define FIELD_LOCAL_SUMS ".local-sums" /* like FIELD_PART_SUMS, but never sent to a bucket */

#define OBJECT_PUT_MAX (5ull << 30) /* bytes that one request may carry */

/* Returns whether a store saves this HTTP header with an object. The name is in lower case. */
bool object_header_is_kept(struct text name);

/* Converts a storage class to its number in ufs_flags of an inode row. 0: STANDARD, or one that S3 does not have. */
uint32_t object_class_number(const char *name);
const char *object_class_name(uint32_t number);
uint32_t object_record_class(struct text record);
bool object_record_has(struct text record, const char *field);

/* Returns the part size with which a multipart upload of this size gets the ETag in the record, or 0 if there is
 * none. */
uint64_t object_record_part_bytes(struct text record, uint64_t size);

/* The checksums that an S3 client gave for the parts of its multipart upload. They borrow from the record. */
struct object_part_sums {
    const char *algorithm, *header, *type;
    const char *values;
    uint32_t stride;
};
/* Finds the parts' checksums in a record. Returns false if it has none for this number of parts. */
bool object_record_part_sums(struct text record, uint64_t parts, struct object_part_sums *ret);
/* Returns the checksum of one part. `number` counts from 1. */
static inline struct text object_part_sum(const struct object_part_sums *s, uint32_t number)
{
    return (struct text){s->values + (size_t)(number - 1) * s->stride, s->stride - 1};
}

/* Convert a record to a store's description of an object, and back. Both append to `out`. whole: the object is sent in
 * one request, so the store can verify its checksum. Errors: -ENOMEM. */
int object_record_to_description(struct text record, bool whole, struct buf *out);
int object_record_of_description(struct text description, struct text etag, struct buf *out);
/* Appends the headers and tags that new content inherits from a record. */
int object_record_inherit(struct text record, bool with_encoding, struct buf *out);
/* Appends a copy of `record` whose object tags are replaced by those of the record `other`. */
int object_record_with_tags(struct text record, struct text other, struct buf *out);
/* Appends a copy of `record` whose extended attributes are replaced by those of the record `other`. Adds
 * FIELD_OLD_XATTRS if are_old. */
int object_record_with_xattrs(struct text record, struct text other, bool are_old, struct buf *out);
