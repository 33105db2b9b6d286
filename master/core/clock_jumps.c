/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks and encodes the forward jumps of the cluster's date, so that a wrong clock does not expire data early. */
#include "master/core/clock_jumps.h"

#include <string.h>

#include "base/bytes.h"
#include "base/cleanup.h"

#define FORMAT     1
#define HEAD_BYTES 9u
#define JUMP_BYTES 16u
#define SUM_MAX_NS (UINT64_MAX / 4) /* 146 years, which leaves headroom for the dates that callers add */

/* Frees a slot in the list of clock jumps, by merging the two neighbours that span the least time. The merged jump gets
 * the younger age, which can only delay the expiry of files. Returns the free index. */
static uint32_t merge_two(struct clock_jumps *j)
{
    uint32_t best = 1;
    for (uint32_t i = 2; i + 1 < j->count; i++)
        if (j->at[i + 1].age_ns - j->at[i - 1].age_ns < j->at[best + 1].age_ns - j->at[best - 1].age_ns)
            best = i;
    j->at[best - 1].size_ns = min(j->at[best - 1].size_ns + j->at[best].size_ns, SUM_MAX_NS);
    return best;
}

void clock_jumps_add(struct clock_jumps *j, uint64_t size_ns)
{
    const uint32_t place = j->count < CLOCK_JUMPS_MAX ? j->count++ : merge_two(j);
    memmove(j->at + 1, j->at, place * sizeof(*j->at));
    j->at[0] = (struct clock_jump){0, size_ns};
}

void clock_jumps_confirm(struct clock_jumps *j, uint64_t size_ns)
{
    if (j->count && j->at[0].size_ns > size_ns)
        j->at[0].size_ns -= size_ns;
    else if (j->count)
        memmove(j->at, j->at + 1, --j->count * sizeof(*j->at));
}

void clock_jumps_pass(struct clock_jumps *j, uint64_t elapsed_ns)
{
    for (uint32_t i = 0; i < j->count; i++)
        j->at[i].age_ns += elapsed_ns;
}

void clock_jumps_forget(struct clock_jumps *j, uint64_t older_than_ns)
{
    while (j->count && j->at[j->count - 1].age_ns > older_than_ns)
        j->count--;
}

uint64_t clock_jumps_sum(const struct clock_jumps *j)
{
    uint64_t sum_ns = 0;
    for (uint32_t i = 0; i < j->count; i++)
        sum_ns = min(sum_ns + j->at[i].size_ns, SUM_MAX_NS);
    return sum_ns;
}

uint32_t clock_jumps_encode(const struct clock_jumps *j, uint64_t date_ns, uint8_t out[CLOCK_JUMPS_BYTES])
{
    uint8_t *p = out + HEAD_BYTES;
    out[0] = FORMAT;
    put_le64(out + 1, date_ns);
    for (uint32_t i = 0; i < j->count; i++, p += JUMP_BYTES) {
        put_le64(p, j->at[i].age_ns);
        put_le64(p + 8, j->at[i].size_ns);
    }
    return (uint32_t)(p - out);
}

bool clock_jumps_decode(struct text value, struct clock_jumps *ret, uint64_t *ret_date_ns)
{
    const uint8_t *p = (const uint8_t *)value.p;
    if (value.n % JUMP_BYTES != HEAD_BYTES || value.n > CLOCK_JUMPS_BYTES || p[0] != FORMAT)
        return false;
    *ret_date_ns = get_le64(p + 1);
    ret->count = value.n / JUMP_BYTES;
    p += HEAD_BYTES;
    for (uint32_t i = 0; i < ret->count; i++, p += JUMP_BYTES)
        ret->at[i] = (struct clock_jump){get_le64(p), get_le64(p + 8)};
    return true;
}
