/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The record of an object (objects.h), and its translation to and from a store's description (ufs/ufs_write.h). A record has lines:
 *
 *      ETAG [ALGORITHM TYPE]     the tag, which listings get, too. It may be empty
 *      content-type:text/plain   headers
 *      .tags:a=1&b=2             our own fields
 *
 * When the master shows the tag of a saved file, it appends its *facts*, which are never stored: FACTS_MARK, then the store's time,
 * the class, whether a HEAD would return more, and the store's ETag, with spaces between them.
 */
#pragma once

#include "base/text.h"

#define FACTS_MARK " @"
#define FIELD_TAGS ".tags"
/* With this field, the copy that creates the object takes the tags that its source has at that time. */
#define FIELD_COPIES_TAGS ".copies-tags"
#define FIELD_XATTRS      "x-amz-meta-xattr"
#define FIELD_OLD_XATTRS  ".old-xattrs" /* FIELD_XATTRS lacks a change of the file's extended attributes */
#define FIELD_INHERITED   ".inherited"  /* only in a task: the headers were given for earlier content */
#define FIELD_CHECKSUM    ".checksum"
#define FIELD_PARTS       ".parts"      /* "8388608*12,100*1": the sizes of the parts */
#define FIELD_PART_SUMS   ".part-sums"  /* for equal parts: their checksums, each followed by a comma */
#define FIELD_LOCAL_SUMS  ".local-sums" /* like FIELD_PART_SUMS, but never sent to a bucket */

#define OBJECT_PUT_MAX (5ull << 30) /* bytes that one request may carry */

/* Returns whether this header is stored with an object. The name is in lower case. */
bool object_header_is_kept(struct text name);

/* Converts a storage class to its number in ufs_flags of an inode row. 0: STANDARD, or one that S3 does not have. */
uint32_t object_class_number(const char *name);
const char *object_class_name(uint32_t number);
uint32_t object_record_class(struct text record);
bool object_record_has(struct text record, const char *field);

/* Returns the part size with which the store computes the record's ETag for an object of this size, or 0 if there is
 * none. */
uint64_t object_record_part_bytes(struct text record, uint64_t size);

/* The checksums that a client gave for its parts. They borrow from the record. */
struct object_part_sums {
    const char *algorithm, *header, *type;
    const char *values;
    uint32_t stride;
};
/* Returns false if the record has no checksums for this number of parts. */
bool object_record_part_sums(struct text record, uint64_t parts, struct object_part_sums *ret);
/* Returns the checksum of one part. `number` counts from 1. */
static inline struct text object_part_sum(const struct object_part_sums *s, uint32_t number)
{
    return (struct text){s->values + (size_t)(number - 1) * s->stride, s->stride - 1};
}

/* These functions append to `out`. Errors: -ENOMEM. whole: the bytes are sent in one request, so the store can verify
 * their checksum. */
int object_record_to_description(struct text record, bool whole, struct buf *out);
int object_record_of_description(struct text description, struct text etag, struct buf *out);
/* Appends the headers and tags that new content inherits from a record. */
int object_record_inherit(struct text record, bool with_encoding, struct buf *out);
/* Appends the record with the tags of `other`. */
int object_record_with_tags(struct text record, struct text other, struct buf *out);
/* Appends the record with the extended attributes of `other`, and with FIELD_OLD_XATTRS if are_old. */
int object_record_with_xattrs(struct text record, struct text other, bool are_old, struct buf *out);
