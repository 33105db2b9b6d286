/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file that outgrows the cache waits in its store as *segments*: the objects KEY.d/0, KEY.d/1 ..., one for each block. So it grows
 * without a copy of what is there already. KEY is a staging key of write-back, which holds no object then. Its identity has the ETag
 *
 *      segments-SHIFT-TAG      each segment but the last has 2^SHIFT bytes
 *
 * ufs_get() reads within one segment, and ufs_upload.h takes the whole as a base. Stored from feature level 12 on.
 */
#pragma once

#include "ufs/ufs.h"

#define UFS_SEGMENT_KEY_SIZE 128

/* Returns the size of a segment, or 0 for an ordinary object. identity may be NULL. */
uint64_t ufs_segment_bytes(struct text key, const struct ufs_identity *identity);
struct ufs_identity ufs_segments_identity(uint64_t size, uint64_t segment_bytes, uint64_t tag);
struct text ufs_segments_prefix(struct text key, char out[UFS_SEGMENT_KEY_SIZE]);
struct text ufs_segment_key(struct text key, uint64_t index, char out[UFS_SEGMENT_KEY_SIZE]);
