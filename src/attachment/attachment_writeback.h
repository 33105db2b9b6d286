/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of an attachment that say how it writes back (ufs_params.def). cv checks them, and masters follow them. */
#pragma once

#include "base/text.h"

struct attachment_writeback {
    uint64_t max_dirty_bytes, max_dirty_age_ms, fence_ms;
    bool last_wins, fsync_bucket, no_attributes;
    struct text markers; /* borrows the parameter's value */
    uint64_t part_bytes; /* 0: the default. The store checks this parameter */
};
#define ATTACHMENT_WRITEBACK_DEFAULTS ((struct attachment_writeback){1ull << 40, 10 * 60 * 1000, 30 * 1000})

/* Returns 1, or 0 for another parameter. Errors: -EINVAL, and *ret_expected (may be NULL) says what the parameter takes. */
int attachment_writeback_set(struct attachment_writeback *m, struct text name, struct text value,
                             const char **ret_expected);

/* Whether changes wait for the store of this attachment, and it lies at, below or above path ("/a"). */
struct rec_writeback_attachment;
bool attachment_has_unsaved(const struct rec_writeback_attachment *a, struct text path);

/* Is the store of this URI a file system? In a bucket, a directory exists as long as keys lie below it. */
bool attachment_has_directories(struct text uri);

/* A marker tells readers that the older files in its scope are complete. The scope is a directory and all below it:
 * the one in which its pattern begins. If several patterns match, the widest scope counts. */
#define MARKER_NAMES_MAX 3u /* of a pattern */
/* Is this the key of a marker? *ret_scope (may be NULL): the prefix of the keys in its scope. */
bool attachment_key_is_marker(const struct attachment_writeback *m, struct text key, struct text *ret_scope);
/* Is a name in this key one that write-back gives to a staging key, or to the directory of its segments? */
bool attachment_key_is_staging(struct text key);
bool attachment_is_bucket(struct text uri); /* neither that, nor a web server */
