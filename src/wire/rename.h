/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a file is synced before it replaces another. A rename is durable at once, but a closed file's data may be only in
 * the workers' memory. So a power cut would lose both versions, where ext4 keeps one (auto_da_alloc).
 *
 * Only whoever executes the rename knows whether it replaces a file. So the client sends it with OP_UNSYNCED. If the
 * file must be synced, the response is RENAME_SYNC_FIRST, which no slot stores. The client syncs, and sends the same
 * request without the flag. Other renames cost nothing more.
 */
#pragma once

#include <errno.h>

#define OP_UNSYNCED       (1u << 31) /* a bit of op_head.flags. A master of 0.7 ignores it */
#define RENAME_SYNC_FIRST EINPROGRESS
