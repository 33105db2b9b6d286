/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the keys and the identity of a file that write-back has parked in the store, one object for each block
 * (ufs_segments.h). */
#include "ufs/ufs_segments.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "wire/writeback_flags.h"

#define MARK      "segments-"
#define SHIFT_MAX 32u

uint64_t ufs_segment_bytes(struct text key, const struct ufs_identity *identity)
{
    const struct text staging = TEXT(WRITEBACK_STAGING);
    if (!identity || strncmp(identity->etag, MARK, strlen(MARK)) != 0 || key.n < staging.n ||
        key.n > UFS_SEGMENT_KEY_SIZE / 2 || memcmp(key.p, staging.p, staging.n) != 0)
        return 0;
    const unsigned long shift = strtoul(identity->etag + strlen(MARK), NULL, 10);
    return shift <= SHIFT_MAX ? 1ull << shift : 0;
}

struct ufs_identity ufs_segments_identity(uint64_t size, uint64_t segment_bytes, uint64_t tag)
{
    struct ufs_identity identity = {.size = size};
    snprintf(identity.etag, sizeof(identity.etag), MARK "%d-%" PRIx64, __builtin_ctzll(segment_bytes), tag);
    return identity;
}

struct text ufs_segments_prefix(struct text key, char out[UFS_SEGMENT_KEY_SIZE])
{
    snprintf(out, UFS_SEGMENT_KEY_SIZE, TEXT_FMT ".d/", TEXT_ARG(key));
    return text_of(out);
}

struct text ufs_segment_key(struct text key, uint64_t index, char out[UFS_SEGMENT_KEY_SIZE])
{
    const uint32_t n = ufs_segments_prefix(key, out).n;
    snprintf(out + n, UFS_SEGMENT_KEY_SIZE - n, "%" PRIu64, index);
    return text_of(out);
}
