/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that a read of a cached file has returned zeros from a hole (hole.h). */
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/hole.h"

#define PAGE   4096u /* the smallest page size */
#define SAMPLE 32u   /* bytes that are checked for zeros at each place */

static bool is_zero(const uint8_t *p, uint32_t n)
{
    static const uint8_t zeros[SAMPLE];
    return p[0] == 0 && memcmp(p, zeros, min(n, SAMPLE)) == 0;
}

/* Queries the file system for a hole at this offset. With larger pages, the zeros after a truncation count as data
 * up to the end of their page. */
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
    /* The page in which the file was truncated ends with zeros, and the hole follows it. */
    return !in_zeros && n >= SAMPLE && is_zero(p + n - SAMPLE, SAMPLE) &&
           is_hole(fd, (offset + n + PAGE - 1) / PAGE * PAGE);
}
