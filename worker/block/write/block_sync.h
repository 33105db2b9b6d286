/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs checksummed and written data, and advances the sync mark (synced_checksum_seq) that records it. */
#pragma once

#include "worker/block/state/block_core.h"

/* Like block_store_sync(), but skips the large sequential writes that are left to paced writeback (block_flow.h). */
[[nodiscard]] int block_store_sync_most(struct block_store *s);

/* Sync the whole file system once, because an earlier process may have left bundles unsynced, and no row says which. A
 * worker's only volume skips this, since it never leaves service. */
void block_sync_inherited(struct block_store *s);

/* At start: after a reboot, mark the data that the last boot did not sync as doubtful. */
int block_sync_check_boot(struct block_store *s);
