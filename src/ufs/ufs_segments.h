/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names the *segments* of a file that has outgrown the cache before its upload. Write-back parks its blocks in the
 * store, as the objects KEY.d/0, KEY.d/1 ..., so the file grows without a copy of what is there already. KEY is a
 * temporary key of write-back, and holds no object itself. The file's identity has the ETag
 *
 *      segments-SHIFT-TAG      each segment but the last has 2^SHIFT bytes
 *
 * ufs_get() reads within one segment, and ufs_upload.h can copy from all as one base object. Stored from feature level
 * 12 on.
 */
#pragma once

#include "ufs/ufs.h"

#define UFS_SEGMENT_KEY_SIZE 128

/* If the identity belongs to a large file that write-back has stored as several objects (segments), returns the size of
 * a segment. Returns 0 for an ordinary object. identity may be NULL. */
uint64_t ufs_segment_bytes(struct text key, const struct ufs_identity *identity);
struct ufs_identity ufs_segments_identity(uint64_t size, uint64_t segment_bytes, uint64_t tag);
struct text ufs_segments_prefix(struct text key, char out[UFS_SEGMENT_KEY_SIZE]);
struct text ufs_segment_key(struct text key, uint64_t index, char out[UFS_SEGMENT_KEY_SIZE]);
