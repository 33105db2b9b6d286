/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches read-only opens, so that reopening a file needs no request. When a mount opens a file again and again, it
 * keeps the handle and the leader's response for a moment. The next open by the same user reuses both, as long as the
 * name cache shows the file unchanged. Any notice about the file drops the entry. Runs on the control loop.
 */
#pragma once

#include "client/core/client_internal.h"

/* Call before an OPEN is sent. True: it was served from the cache. */
bool client_open_cache_take(struct client_call *call);
/* Call when the leader has responded to an OPEN. */
void client_open_cache_add(const struct client_call *call, const struct rpc_frame *f);
/* Offers a closed file's handle to the cache. True: the handle stays open, and is closed later. */
bool client_open_cache_close(struct curvine *cv, uint64_t inode, uint64_t handle);

/* Drops the cached open of an inode; 0: of all inodes. */
void client_open_cache_drop(struct curvine *cv, uint64_t inode);
void client_open_cache_fini(struct curvine *cv);
