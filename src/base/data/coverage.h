/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates which parts of a file a reader has read, in any order. The file is divided into up to 1,024 cells. A hash
 * chooses one byte of each cell, and the cell counts when that byte is read. So small reads and strides are not
 * overestimated. A zeroed struct is empty. Any thread may use it, without a lock. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define COVERAGE_CELLS 1024u

struct coverage {
    _Atomic uint64_t cells[COVERAGE_CELLS / 64];
    _Atomic uint64_t first, bytes; /* the offset and length of the longest range that was read without a gap */
    _Atomic uint64_t total;        /* the estimate of how many of the file's bytes were read */
    _Atomic bool closed_gap;       /* a read has ended right before a cell that was read earlier */
};

/* Records that [offset, end) of a file of this size was read. Returns whether one more of the file's sampled regions
 * (cells) now counts as read. */
bool coverage_add(struct coverage *c, uint64_t size, uint64_t offset, uint64_t end);
