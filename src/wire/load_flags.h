/* SPDX-License-Identifier: Apache-2.0 */
/* The flags that only serve the load of a model, so that their receiver may ignore them. They are further bits of enum
 * block_request_flag (data_flags.h) and enum layout_flag (meta_flags.h). */
#pragma once

/* In block_read: nobody writes the file, and the reader retries with BLOCK_VERIFY after a wrong checksum. So the worker
 * may compute the checksum first, and send the bytes from its file later. */
#define BLOCK_FINISHED (1u << 28)

/* In block_fill, with BLOCK_GUESS: a mount's page cache has this block now. The worker fetches nothing, and drops its
 * own pages of it. */
#define BLOCK_DELIVERED (1u << 29)

/* The attachment has no LAYOUT_PREFETCH, but a reader may gather a file that it is loading, with BLOCK_GUESS. */
#define LAYOUT_GATHER 4096u
