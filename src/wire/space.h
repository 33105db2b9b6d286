/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the workers' capacity (struct rec_space), and how commands and advice name them. */
#pragma once

#include "wire/message.h"

/* The trash may always keep one part in this many of the capacity. Beyond that, it yields to data in use. */
#define SPACE_TRASH_PART 10u

#define SPACE_TEXT_SIZE 256

static inline uint64_t space_capacity(const struct rec_space *s)
{
    return s->cached + s->pinned + s->upload + s->scratch + s->trash + s->free;
}

/* Returns the bytes of the trash that yield to data in use. */
static inline uint64_t space_trash_excess(const struct rec_space *s)
{
    const uint64_t share = space_capacity(s) / SPACE_TRASH_PART;
    return s->trash > share ? s->trash - share : 0;
}

/* Completes a worker's own counts, which are older than `used`, so that the parts add up to `capacity`. */
struct rec_space space_complete(struct rec_space counted, uint64_t capacity, uint64_t used);

/* Adds a worker's space to a sum, which is known only if all its terms are. */
void space_add(struct rec_space *sum, const struct rec_space *s);

/* Writes the parts that eviction cannot take: "1.00 GiB pinned, ..., 0 B trash". Returns `out`. */
const char *space_held_text(const struct rec_space *s, char out[SPACE_TEXT_SIZE]);

/* Writes which part that eviction cannot take is the largest, and the command that frees it. Returns `out`, or NULL if
 * the parts are not known, or that one is below a tenth of the capacity. */
const char *space_advice(const struct rec_space *s, char out[SPACE_TEXT_SIZE]);
