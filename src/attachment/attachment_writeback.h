/* SPDX-License-Identifier: Apache-2.0 */
/* The write-back parameters of an attachment (ufs_params.def). cv validates them, and the masters apply them. */
#pragma once

#include "base/text.h"

struct attachment_writeback {
    uint64_t max_dirty_bytes, max_dirty_age_ms, fence_ms;
    bool last_wins, fsync_bucket, no_attributes;
    struct text markers; /* the patterns of marker files; borrows the parameter's value */
    uint64_t part_bytes; /* the part size of uploads, which the store's code validates; 0: the default */
};
#define ATTACHMENT_WRITEBACK_DEFAULTS ((struct attachment_writeback){1ull << 40, 10 * 60 * 1000, 30 * 1000})

/* Applies a parameter. Returns 1, or 0 if it is not a write-back parameter. Errors: -EINVAL, and *ret_expected (may be
 * NULL) describes the valid values. */
int attachment_writeback_set(struct attachment_writeback *m, struct text name, struct text value,
                             const char **ret_expected);

struct rec_writeback_attachment;
/* Returns whether this attachment has unsaved changes and lies at, below or above `path` ("/a"). */
bool attachment_has_unsaved(const struct rec_writeback_attachment *a, struct text path);

/* Returns whether the store of this URI is a file system. In a bucket, a directory exists only as long as keys lie
 * below it. */
bool attachment_has_directories(struct text uri);

/* A marker is a file that signals to readers that the older files in its scope are complete. The scope is the directory
 * in which the marker's pattern begins, and everything below it. If several patterns match, the widest scope
 * applies. */
#define MARKER_NAMES_MAX 3u /* path components in a pattern */
/* Returns whether this is the key of a marker. *ret_scope (may be NULL) receives the prefix of the keys in its
 * scope. */
bool attachment_key_is_marker(const struct attachment_writeback *m, struct text key, struct text *ret_scope);
/* Returns whether a component of this key is a staging name: the temporary name under which write-back keeps a file's
 * data, or the directory of its segments, in the store. */
bool attachment_key_is_staging(struct text key);
bool attachment_is_bucket(struct text uri); /* whether the store is neither a file system nor a web server */
