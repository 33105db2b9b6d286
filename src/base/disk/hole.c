/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that a read of a cached file has returned zeros from a hole (hole.h). */
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/disk/hole.h"

#define PAGE   4096u /* the smallest page size */
#define SAMPLE 32u   /* bytes that are checked for zeros at each place */

static bool is_zero(const uint8_t *p, uint32_t n)
{
    static const uint8_t zeros[SAMPLE];
    return p[0] == 0 && memcmp(p, zeros, min(n, SAMPLE)) == 0;
}

/* Returns whether the file has a hole at this offset. On a host with pages above 4 KiB, also checks the next page,
 * since the zeros after a truncation count as data up to the end of their page. */
static bool is_hole(int fd, uint64_t offset)
{
    const off_t at = (off_t)offset, page = getpagesize(), next = (at + page - 1) / page * page;
    return lseek(fd, at, SEEK_DATA) > at || (page > PAGE && lseek(fd, next, SEEK_DATA) > next);
}

bool hole_was_read(int fd, uint64_t offset, const uint8_t *p, uint32_t n)
{
    bool in_zeros = false;
    for (uint32_t at = 0, next; at < n; at = next) {
        next = at + PAGE - (uint32_t)((offset + at) % PAGE);
        bool zero = is_zero(p + at, n - at);
        if (zero && (!in_zeros || next >= n) && is_hole(fd, offset + at))
            return true;
        in_zeros = zero;
    }
    /* Also check zeros at the very end of the read. They may be the rest of the page in which the file was truncated,
     * and then the hole begins at the next page. */
    return !in_zeros && n >= SAMPLE && is_zero(p + n - SAMPLE, SAMPLE) &&
           is_hole(fd, (offset + n + PAGE - 1) / PAGE * PAGE);
}
