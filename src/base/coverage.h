/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which parts of a file a reader has read, in any order. The file has up to 1,024 cells. A cell counts when one of its bytes is read that
 * a hash has chosen, so small reads and strides do not count for more than they are. All zero is empty. Any thread, without a lock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define COVERAGE_CELLS 1024u

struct coverage {
    _Atomic uint64_t cells[COVERAGE_CELLS / 64];
    _Atomic uint64_t first, bytes; /* the longest stretch without a gap */
    _Atomic uint64_t total;        /* bytes of all cells that count */
    _Atomic bool closed_gap;       /* a read has ended where an earlier one began */
};

/* [offset, end) of a file of this size was read. Returns whether that has added a cell. */
bool coverage_add(struct coverage *c, uint64_t size, uint64_t offset, uint64_t end);
