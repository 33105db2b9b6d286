/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In mode fs, KEYSPACE_INDEX orders the claims by directory. One scan finds exactly the claims below a key, at any depth.
 *
 * The directories of a claimed key, up to its last '/', are cut into pieces that fit a row's key. Nearly all keys need one piece:
 *
 *      hash of the earlier pieces be64, the piece, 0, the claim's place
 *
 * Leaders of versions 0.2 and 0.3 ignore the keyspace. So a row counts only if its claim exists, and each leader adds the missing rows
 * before its first search.
 */
#pragma once

#include "meta/writeback/writeback_rounds.h"

bool writeback_has_index(const struct run *u, uint32_t attachment);
/* Like scan_init(), for the rows below this directory. */
int writeback_index_scan(struct scan *s, struct run *u, uint32_t attachment, struct text directory);
/* The place in KEYSPACE_CLAIM that the key of a row stands for. */
struct writeback_place writeback_index_claim(struct text row);

/* Values of registry_row.indexed. Below INDEXED_QUEUE it is the next queued inode; then INDEXED_QUEUE plus the next orphan. */
#define INDEXED_QUEUE (1ull << 63)
#define INDEXED_ALL   UINT64_MAX
