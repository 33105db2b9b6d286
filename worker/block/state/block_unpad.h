/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Migrates the backing files that a worker of 0.5 left "padded". That release extended each file that it was writing
 * with a hole of terabytes, and noted that in an index row. After a crash, the hole is still there. A copy of the
 * directory to another file system may have lost the hole, and kept the row.
 */
#pragma once

#include "worker/block/state/block_core.h"

/* Truncate the padded files to their true sizes, and delete their padding rows. Call it at the start, before any
 * backing file is loaded. It is safe to repeat after a crash. */
int block_unpad_all(struct block_store *s);
