/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps files exported until the next boot, for a worker that does not know which clients have its descriptors. The
 * rest of exporting is in block_store.h.
 */
#pragma once

#include "worker/block/block_store.h"

/* Call block_export_until_boot() for every file of which clients may have descriptors. This reads the rows of all
 * files. Returns how many files it has found. BLOCKING. */
int block_export_all_until_boot(struct block_store *s);
