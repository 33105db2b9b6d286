/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The planner of mode fs. docs/internals/ledger.md explains it, and says where to find its rules, which comments here name: S4, K3, W5, G1.
 *
 * These functions handle the messages of write-back for an attachment with a ledger. Inside: ledger_rows.h.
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
/* A flush needs this file. If it is a log, that ends its delay. */
int ledger_hurry_log(struct run *u, uint32_t attachment, uint64_t inode);
/* Handles cv sync retry for the deletions and renames that were recorded for an inode. */
int ledger_retry(struct run *u, uint32_t attachment, uint64_t inode);
