/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the snapshots (frames) of cv top by time: those of the last ten minutes, compressed in memory, or those of a
 * recording, which stay in their file.
 *
 *      recording       "curvine top 1\n", then entries
 *      entry           le64 ms since 1970, le32 bytes, one zstd frame with a checksum
 *
 * A truncated recording plays up to its last whole entry.
 */
#pragma once

#include "base/text.h"

#define TOP_HISTORY_MS (10 * 60 * 1000ull)

struct top_history {
    struct top_entry {
        uint64_t at_ms, offset;
        uint32_t bytes;
        uint8_t *p; /* the compressed frame; NULL: it is in the file, at `offset` */
    } * entries;
    uint32_t count, capacity;
    uint64_t bytes; /* the size of all frames in memory */
    int fd;
    struct ZSTD_CCtx_s *packer;
};
#define TOP_HISTORY_NONE ((struct top_history){.fd = -1})

void top_history_fini(struct top_history *h);

/* Stores a frame. at_ms must increase. Errors: -ENOMEM. */
int top_history_add(struct top_history *h, uint64_t at_ms, struct text frame);

/* Opens a recording. Errors: -EILSEQ the file is not a recording; -CV_FORMAT_TOO_NEW; -ENODATA it has no frame;
 * errno. */
int top_history_open(struct top_history *h, const char *path);

/* Returns the last frame at or before at_ms, or the first if all are later. */
uint32_t top_history_find(const struct top_history *h, uint64_t at_ms);
/* Decompresses a frame into *frame, which is unchanged on an error. Errors: -CV_BAD_CHECKSUM; -ENOMEM. */
int top_history_load(const struct top_history *h, uint32_t index, struct buf *frame);

/* Creates a recording that begins with the stored frames. Returns its descriptor. Errors: -EEXIST; errno. */
int top_history_record(const struct top_history *h, const char *path);
int top_history_write(const struct top_history *h, uint32_t index, int fd);
