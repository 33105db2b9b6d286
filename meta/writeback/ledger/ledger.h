/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ledger orders the uploads and deletions of an attachment in mode fs, so that the store never shows half a
 * checkpoint. These functions handle the write-back requests for such an attachment.
 *
 * docs/internals/ledger.md explains the design, and says where to find the rules that comments cite, such as S4, K3, W5
 * and G1. ledger_rows.h is the internal interface.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* Give an empty ledger to an attachment that was made below feature level 13. */
int ledger_begin_conversion(struct run *u, uint32_t attachment);
/* Move a page of the attachment's old queue into the ledger. This sends no request, so write-back may be paused. */
int ledger_continue_conversion(struct run *u, uint32_t attachment);

int ledger_take(struct run *u);
int ledger_report(struct run *u);
int ledger_list(struct run *u);
/* Tells the ledger that a flush needs this file. If the file is a log, its upload is no longer delayed. */
int ledger_hurry_log(struct run *u, uint32_t attachment, uint64_t inode);
/* Handles cv sync retry for the deletions and renames that were recorded for an inode. */
int ledger_retry(struct run *u, uint32_t attachment, uint64_t inode);
