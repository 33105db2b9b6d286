/* SPDX-License-Identifier: Apache-2.0 */
/* Detects and predicts strided reads (strides.h). */
#include "base/data/strides.h"

#include "base/cleanup.h"

#define SLACK_BYTES (256u << 10) /* a smaller gap is no jump, and jumps that differ by less are equal */
#define JUMPS_LEAST 4u           /* the fewest jumps that a pattern must explain */

static uint64_t start_of(const struct strides *s, uint64_t range)
{
    return s->starts[range % STRIDES_RANGES];
}

static bool have_equal_jumps(const struct strides *s, uint64_t a, uint64_t b)
{
    const uint64_t to_a = start_of(s, a) - start_of(s, a - 1), to_b = start_of(s, b) - start_of(s, b - 1);
    return max(to_a, to_b) - min(to_a, to_b) < SLACK_BYTES;
}

/* Returns after how many jumps (forward seeks) the reader's pattern repeats. Chooses the period that matches the most
 * of the latest jumps, and of equally good ones the shortest. */
static uint32_t find_period(const struct strides *s, uint64_t last)
{
    const uint32_t jumps = (uint32_t)min(last, (uint64_t)STRIDES_RANGES - 1);
    uint32_t best = 0, best_repeated = 0;
    for (uint32_t period = 1; period + best_repeated < jumps; period++) {
        uint32_t repeated = 0;
        while (period + repeated < jumps && have_equal_jumps(s, last - repeated, last - repeated - period))
            repeated++;
        if (repeated > best_repeated && period + repeated >= JUMPS_LEAST && 3 * repeated >= period) {
            best = period;
            best_repeated = repeated;
        }
    }
    return best;
}

bool strides_add(struct strides *s, uint64_t offset, uint64_t end)
{
    const uint64_t count = s->count, last = (count - 1) % STRIDES_RANGES, last_end = s->ends[last];
    const bool restarts = !count || offset + SLACK_BYTES < s->starts[last];
    const bool jumps = restarts || offset >= last_end + SLACK_BYTES;
    if (jumps) {
        const uint64_t range = restarts ? 0 : count, period = s->period;
        s->starts[range % STRIDES_RANGES] = offset;
        s->ends[range % STRIDES_RANGES] = end;
        s->predicted = !restarts && period && have_equal_jumps(s, range, range - period);
        s->period = find_period(s, range);
        s->count = range + 1;
    } else if (end > last_end) {
        s->ends[last] = end;
    }
    s->earned += (end - offset) << s->predicted;
    return jumps && s->period;
}

/* The reader may not have finished its last range of sequential reads. So the prediction repeats the cycle of ranges
 * before that one. */
bool strides_predict(const struct strides *s, uint32_t n, uint64_t *ret_start, uint64_t *ret_end)
{
    const uint64_t period = s->period, last = s->count - 1;
    if (!period)
        return false;
    const uint64_t model = last - period + n % period;
    const uint64_t distance = (n / period + 1) * (start_of(s, last) - start_of(s, last - period));
    *ret_start = start_of(s, model) + distance;
    *ret_end = s->ends[model % STRIDES_RANGES] + distance;
    return true;
}
