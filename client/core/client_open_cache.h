/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens from leases. When a mount opens a file for reading again and again, it keeps the handle and the response for a moment. The next
 * open by the same user takes both, as long as the view shows the file unchanged. Any notice about the file ends that. On the loop.
 */
#pragma once

#include "client/core/client_internal.h"

/* An OPEN is about to be sent. True: it has been answered. */
bool client_open_cache_take(struct client_call *call);
/* The leader has answered one. */
void client_open_cache_add(const struct client_call *call, const struct rpc_frame *f);
/* True: the handle stays open, and is closed later. */
bool client_open_cache_close(struct curvine *cv, uint64_t inode, uint64_t handle);

/* inode 0: all. */
void client_open_cache_drop(struct curvine *cv, uint64_t inode);
void client_open_cache_fini(struct curvine *cv);
