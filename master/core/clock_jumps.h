/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records the unconfirmed forward jumps of the cluster's date, so that a wrong clock does not make files expire early
 * (master_clock.h). A jump ages only while a leader runs. Once it is older than a TTL, everything dated before it has
 * outlived that TTL, whatever the clock did.
 *
 * Stored format 1: the byte 1, the date, and each jump's age and size. All are nanoseconds in 64 bits, little-endian.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

#define CLOCK_JUMPS_MAX   32u
#define CLOCK_JUMPS_BYTES (9 + 16 * CLOCK_JUMPS_MAX)

struct clock_jumps {
    uint32_t count;
    struct clock_jump {
        uint64_t age_ns, size_ns;
    } at[CLOCK_JUMPS_MAX]; /* the youngest jump comes first */
};

void clock_jumps_add(struct clock_jumps *j, uint64_t size_ns);
/* Confirms that size_ns of the newest jump has really elapsed. */
void clock_jumps_confirm(struct clock_jumps *j, uint64_t size_ns);
void clock_jumps_pass(struct clock_jumps *j, uint64_t elapsed_ns);
void clock_jumps_forget(struct clock_jumps *j, uint64_t older_than_ns);
uint64_t clock_jumps_sum(const struct clock_jumps *j);

uint32_t clock_jumps_encode(const struct clock_jumps *j, uint64_t date_ns, uint8_t out[CLOCK_JUMPS_BYTES]);
[[nodiscard]] bool clock_jumps_decode(struct text value, struct clock_jumps *ret, uint64_t *ret_date_ns);
