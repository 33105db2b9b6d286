/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs checksummed and written data, and advances the sync mark (synced_checksum_seq) that records it. */
#pragma once

#include "worker/block/state/block_core.h"

/* block_store_sync(), except for the streams that block_flow_defers(). */
int block_store_sync_most(struct block_store *s);

/* Sync the bundles of an earlier process, once. No row says which of them need it. */
void block_sync_inherited(struct block_store *s);

/* At start: after a reboot, mark the data that the last boot did not sync as doubtful. */
int block_sync_check_boot(struct block_store *s);
