/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Write-back begins to upload a large file while it is still being written, in several *early attempts*. The writer,
 * the leader and the worker share these sizes and rules:
 *
 * - When a worker reports an early attempt and the file is closed by then, wanted_end in the response is the file's
 *   size.
 * - A task with an upload id and without WRITEBACK_AGAIN follows an early attempt of the same worker. So the object is
 *   not complete, and nobody has replaced that worker's parts.
 * - The worker compares the uploaded parts with the file, unless the leader knows that the file was only appended to.
 */
#pragma once

#include <stdbool.h>

#include "base/bound.h"
#include "base/cleanup.h"

/* A bit of op_head.flags in a write_commit: each write since the writer opened the file began at or after the end of
 * all earlier ones. So the committed bytes are final. A client of 0.7 never sets the bit, and a master ignores it. */
#define OP_ONLY_APPENDED (1u << 19)

#define EARLY_PART_BYTES (UINT64_C(16) << 20) /* the default of part_size */
/* A large file is uploaded in several attempts while it is still written. The first attempt is kept short, since it may
 * show that the store's ETags cannot verify the uploaded parts. */
#define EARLY_FIRST_GROWTHS 4u
#define EARLY_LATER_GROWTHS 16u

/* Returns the file size at which an upload begins. A writer also commits each time the file has grown by this size.
 * part_bytes is 0 if unknown. */
static inline uint64_t early_upload_start(uint64_t part_bytes)
{
    return min(max(part_bytes, EARLY_PART_BYTES), (uint64_t)bound(writeback_early_bytes));
}

/* Returns the file offset at which one upload attempt ends. done_bytes: the bytes that earlier attempts have sent.
 * is_sure: the file is closed, and the worker will recognise the parts that it has uploaded. */
static inline uint64_t early_upload_end(uint64_t done_bytes, bool is_sure)
{
    return done_bytes +
           (done_bytes || is_sure ? EARLY_LATER_GROWTHS : EARLY_FIRST_GROWTHS) * bound(writeback_early_bytes);
}
