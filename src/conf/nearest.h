/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the word for a "did you mean" suggestion. The distance of two words counts insertions, removals, changes and
 * swaps of neighbours (the optimal string alignment distance). Only a near word is suggested. */
#pragma once

#include "base/text.h"

/* Words longer than this are never near anything. */
#define NEAREST_WORD_MAX 64

/* Keeps the nearest of the words offered one by one. Start with {.wanted = ...}. */
struct nearest {
    struct text wanted;
    const char *word; /* the best word so far, borrowed from the caller; NULL if none is near */
    uint32_t distance;
};

void nearest_offer(struct nearest *n, const char *word);
