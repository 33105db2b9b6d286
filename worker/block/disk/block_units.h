/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the CRCs of a chunk's 64 KiB units while its bytes arrive. The bytes of a unit must come in order; the units
 * may come in any order. Bytes at a unit's start begin its CRC anew. No I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "worker/block/block_store.h"

struct block_units {
    uint32_t crc[BLOCK_CHUNK_UNITS];
    uint32_t filled[BLOCK_CHUNK_UNITS]; /* the bytes that each unit has received so far */
};

/* Would n bytes at offset within the chunk be in order? */
bool block_units_fit(const struct block_units *u, uint32_t offset, uint32_t n);

/* Add n bytes at offset to the CRCs. */
void block_units_add(struct block_units *u, uint32_t offset, const void *p, uint32_t n);

/* Are the first length bytes of the chunk complete? */
bool block_units_complete(const struct block_units *u, uint32_t length);

/* Add zeros for the bytes [from, to). */
void block_units_zeros(struct block_units *u, uint32_t from, uint32_t to);
