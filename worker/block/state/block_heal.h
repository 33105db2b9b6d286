/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Heals a directory whose index is damaged. Clean data can be fetched again, so nothing is repaired. A new index takes
 * over what the old one still says about backing files with written data (DIR/written names them) and about the entries
 * of bundles. Everything else is forgotten and its files are removed. A written file whose rows cannot be read is kept,
 * charged and marked lost: its inode gives -CV_DATA_DAMAGED. Rows that are too old do no harm: their data is verified,
 * and carries its version. Can be interrupted at any point and repeated. BLOCKING.
 */
#pragma once

#include "worker/block/disk/block_dir.h"
#include "worker/block/disk/block_index.h"

/* Leave a note that the index is damaged, so that the next open rebuilds (heals) it. */
void block_heal_remember(struct block_dir *d);
bool block_heal_wanted(struct block_dir *d);

/* Rebuild the damaged index of the open (locked) directory at path. why: what was found, for the log. *ret_lost: files
 * marked lost. */
int block_heal(const char *path, struct block_dir *d, int why, uint64_t *ret_lost);

/* Write the first rows of an index: its cluster and worker, and the first file id and checksum_seq. all_in_doubt: all
 * existing chunks must be verified before they are served. */
int block_heal_first_rows(struct block_index *x, const struct block_identity *d, uint64_t file_id,
                          uint64_t checksum_seq, bool all_in_doubt);
