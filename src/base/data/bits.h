/* SPDX-License-Identifier: Apache-2.0 */
/* Bit sets in one word: bit i stands for element i, such as a chunk of a block. */
#pragma once

#include <assert.h>
#include <stdint.h>

/* Returns the set of `count` elements from `first` on. Elements after the 64th are left out. */
static inline uint64_t bits_run(uint32_t first, uint32_t count)
{
    assert(!count || first < 64);
    return !count ? 0 : (count >= 64 ? ~0ull : (1ull << count) - 1) << first;
}

/* Divides a range into units of `piece` bytes, and returns the set of the units that the n bytes from `offset` on
 * touch. */
static inline uint64_t bits_touched(uint32_t offset, uint32_t n, uint32_t piece)
{
    return n ? bits_run(offset / piece, (offset + n - 1) / piece - offset / piece + 1) : 0;
}
