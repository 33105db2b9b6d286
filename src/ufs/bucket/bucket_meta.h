/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores a file's time, mode, owners and xattrs in the metadata of its object, compatibly with rclone and s3fs, and
 * reads them back. The headers are:
 *
 *      x-amz-meta-mtime        1700000000.250000000
 *      x-amz-meta-mode         0100644         rclone reads octal; s3fs does so after a leading zero
 *      x-amz-meta-uid, -gid
 *      x-amz-meta-xattr        {"name":"base64"}, percent-encoded, as s3fs has it
 *      x-amz-meta-cv-write     the write's tag
 *
 * Azure and Google's JSON API get the time in RFC 3339. A table in bucket_meta.c has the names that other tools use.
 */
#pragma once

#include "ufs/bucket/bucket_headers.h"
#include "ufs/ufs_impl.h"

/* Adds a response's header to `seen` if it describes the object. `name` is the header's name as S3 has it. */
void bucket_meta_note(struct bucket_headers *seen, struct text name, struct text value);

/* Like bucket_meta_note(), for an entry of metadata in a store that keeps the case of their names. */
void bucket_meta_note_entry(struct bucket_headers *seen, struct text name, struct text value);

/* Appends the object's headers to `out`, as the lines of a description (ufs_write.h). */
void bucket_meta_describe(const struct bucket_headers *seen, struct buf *out);
/* Parses a description into headers. Errors: -EINVAL a line is no header, or there are too many. */
int bucket_meta_parse(struct text description, struct bucket_headers *ret);

/* Sets entry->storage_class, entry->tag, entry->unfinished and entry->metadata. */
void bucket_meta_read(const struct bucket_headers *seen, struct ufs_entry *entry);

/* Returns the target of a symlink whose object is empty, or "" if the content is the target. */
const char *bucket_meta_target(const struct bucket_headers *seen);

/* Appends the attributes "user.*" to a list of base/syntax/xattr_list.h. Malformed ones are left out. */
void bucket_meta_read_xattrs(const struct bucket_headers *seen, struct buf *list);

struct bucket_meta_rules {
    size_t bytes;      /* the most metadata that the service allows for one object */
    bool rfc3339;      /* write mtime in RFC 3339, the form that rclone reads at this service */
    bool trims;        /* leave out inherited entries that do not fit */
    struct text start; /* the first bytes of the content, if they are loaded */
};

/* Adds the metadata and content headers of a new object. It inherits from `old` whatever the write's attributes do not
 * change. Inherited and explicitly set entries come first. The write's tag, an mtime that no program has set
 * explicitly, and extended attributes follow while there is space. c records the entries that did not fit. */
void bucket_meta_write(struct bucket_headers *h, struct ufs_change *c, const struct bucket_headers *old,
                       const struct bucket_meta_rules *rules);

/* Returns whether the object is encrypted with a key of a KMS. Its ETag is then not the content's MD5. */
bool bucket_meta_hides_md5(const struct bucket_headers *seen);

/* Parses "1700000000.25", "1700000000", "-1.5" or "2023-11-14T22:13:20.25Z" into a time of store_time.h. 0: no time. */
uint64_t bucket_time_parse(struct text value);
