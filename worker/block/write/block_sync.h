/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs what was sealed or written, and moves the mark that says so. */
#pragma once

#include "worker/block/state/block_core.h"

/* block_store_sync(), but for the streams that are deferred. */
int block_store_sync_most(struct block_store *s);

/* Sync the bundles of an earlier process, once. No row says which of them need it. */
void block_sync_inherited(struct block_store *s);

/* At start: after another boot, what the last one did not sync is in doubt. */
int block_sync_check_boot(struct block_store *s);
