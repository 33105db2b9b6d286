/* SPDX-License-Identifier: Apache-2.0 */
/* Stores small written files together in bundles. */
#pragma once

#include "worker/block/state/block_state.h"

/* If the inode's data is in a bundle, sync that. Returns 1 if so, else 0. BLOCKING. */
[[nodiscard]] int block_bundle_sync(struct block_store *s, uint64_t inode);

/* block_write_clean() of a claimed, bundled block. It releases the claim. BLOCKING. */
int block_bundle_clean(struct block_store *s, struct block *b);
