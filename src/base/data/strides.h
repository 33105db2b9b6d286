/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds a repeating pattern in the forward jumps of a reader, such as the same columns in each row group of a table. A
 * *range* is what was read between two jumps. A zeroed struct is empty. Any thread may use it without a lock: a race
 * only causes a wrong prediction.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define STRIDES_RANGES 32u

struct strides {
    _Atomic uint64_t starts[STRIDES_RANGES], ends[STRIDES_RANGES]; /* a ring buffer of the latest ranges */
    _Atomic uint64_t count;                                        /* ranges since the last jump back */
    _Atomic uint64_t earned; /* bytes that were read; those that a pattern has predicted count twice */
    _Atomic uint32_t period; /* the number of ranges after which the jumps repeat; 0: they do not */
    _Atomic bool predicted;  /* the last range was predicted */
};

/* Records that [offset, end) was read. Returns whether this read follows a seek, and the reader's next seeks can be
 * predicted. */
bool strides_add(struct strides *s, uint64_t offset, uint64_t end);

/* Predicts the nth range after the last one, with n from 1. Returns false if there is no pattern. */
bool strides_predict(const struct strides *s, uint32_t n, uint64_t *ret_start, uint64_t *ret_end);
