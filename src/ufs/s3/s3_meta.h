/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The metadata of objects, as headers:
 *
 *      x-amz-meta-mtime        1700000000.250000000
 *      x-amz-meta-mode         0100644         rclone reads octal; s3fs does so after a leading zero
 *      x-amz-meta-uid, -gid
 *      x-amz-meta-xattr        {"name":"base64"}, percent-encoded, as s3fs has it
 *      x-amz-meta-cv-write     the write's tag
 */
#pragma once

#include "ufs/ufs_write.h"

/* Lines "name: value" with names in lower case, a zero after each. */
struct s3_headers {
    struct buf lines;
    unsigned count;
    bool incomplete; /* of an answer: the object has metadata that is not here */
};

void s3_headers_add(struct s3_headers *h, const char *format, ...) __attribute__((format(printf, 2, 3)));
void s3_headers_clear(struct s3_headers *h);
/* The line after this one; the first after NULL; NULL after the last. */
const char *s3_headers_next(const struct s3_headers *h, const char *line);
/* "": there is none. */
const char *s3_headers_value(const struct s3_headers *h, const char *name);

/* Keep a header of an answer if it describes the object. */
void s3_meta_note(struct s3_headers *seen, struct text name, struct text value);

/* Set entry->tag and entry->metadata. */
void s3_meta_read(const struct s3_headers *seen, struct ufs_entry *entry);

/* Append the attributes "user.*" to a list of base/xattr_list.h. Malformed ones are left out. */
void s3_meta_read_xattrs(const struct s3_headers *seen, struct buf *list);

/* Add the metadata and content headers of a new object. It inherits from `old` what the attributes do not change. What is inherited
 * or was set comes first; the tag, a time that nobody set and extended attributes follow while there is room. start: the first bytes
 * of the content, if they are at hand. Returns how many extended attributes did not fit. */
unsigned s3_meta_write(struct s3_headers *h, const struct ufs_write *w, const struct s3_headers *old,
                       struct text start);

/* With keys of a KMS, an ETag is not the content's MD5. */
bool s3_meta_hides_md5(const struct s3_headers *seen);

/* "1700000000.25", "1700000000" or "-1.5" as a time of store_time.h; 0: no time. */
uint64_t s3_time_parse(struct text value);
