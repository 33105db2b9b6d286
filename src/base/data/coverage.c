/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates how much of a file a reader has read (coverage.h). */
#include "base/data/coverage.h"

#include "base/cleanup.h"
#include "base/hash.h"

#define CELL_BYTES_MIN (256ull << 10)

static bool has(const struct coverage *c, uint64_t cell)
{
    return cell < COVERAGE_CELLS && c->cells[cell / 64] >> cell % 64 & 1;
}

static void measure_around(struct coverage *c, uint64_t cell, unsigned shift)
{
    uint64_t first = cell, end = cell + 1;
    while (first && has(c, first - 1))
        first -= first % 64 == 0 && c->cells[first / 64 - 1] == UINT64_MAX ? 64 : 1;
    while (has(c, end))
        end++;
    if (end > cell + 1)
        c->closed_gap = true;
    if ((end - first) << shift > c->bytes) {
        c->first = first << shift;
        c->bytes = (end - first) << shift;
    }
}

bool coverage_add(struct coverage *c, uint64_t size, uint64_t offset, uint64_t end)
{
    const unsigned shift = 64 - (unsigned)__builtin_clzll(size / COVERAGE_CELLS | (CELL_BYTES_MIN - 1));
    uint64_t added = COVERAGE_CELLS;
    for (uint64_t cell = offset >> shift; cell << shift < min(end, size); cell++) {
        const uint64_t chosen = cell << shift | hash_u64(cell + 1) >> (64 - shift);
        if (offset <= chosen && chosen < end && !has(c, cell)) {
            c->cells[cell / 64] |= 1ull << cell % 64;
            c->total += 1ull << shift;
            added = cell;
        }
    }
    if (added < COVERAGE_CELLS)
        measure_around(c, added, shift);
    return added < COVERAGE_CELLS;
}
