/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The contract between the writer, the leader and the worker for the upload of a file that is still open.
 *
 * - Once the file is closed, the response to a report of an early attempt has its size in wanted_end. Older leaders leave that 0.
 * - A task with an upload id and without WRITEBACK_AGAIN follows an early attempt of the same worker. So the object is not complete, and
 *   nobody has replaced that worker's parts.
 */
#pragma once

#include <stdbool.h>

#include "base/bound.h"
#include "base/cleanup.h"

#define EARLY_PART_BYTES    (UINT64_C(16) << 20) /* the default of part_size */
#define EARLY_FIRST_GROWTHS 4u /* the first attempt is short: it may show that the store's ETags prove nothing */
#define EARLY_LATER_GROWTHS 16u

/* Returns the file size at which an upload begins. A writer also commits each time the file has grown by this size.
 * part_bytes is 0 if unknown. */
static inline uint64_t early_upload_start(uint64_t part_bytes)
{
    return min(max(part_bytes, EARLY_PART_BYTES), (uint64_t)bound(writeback_early_bytes));
}

/* Returns the offset at which one attempt ends. done_bytes: the bytes that earlier attempts have sent. is_sure: the
 * file is closed, and the worker will recognise its parts. */
static inline uint64_t early_upload_end(uint64_t done_bytes, bool is_sure)
{
    return done_bytes +
           (done_bytes || is_sure ? EARLY_LATER_GROWTHS : EARLY_FIRST_GROWTHS) * bound(writeback_early_bytes);
}
