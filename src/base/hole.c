/* SPDX-License-Identifier: Apache-2.0 */
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/hole.h"

#define PAGE   4096u
#define SAMPLE 32u /* bytes */
#define STRIDE (128u << 10)

static bool is_zero(const uint8_t *p, uint32_t n)
{
    static const uint8_t zeros[SAMPLE];
    return p[0] == 0 && memcmp(p, zeros, min(n, SAMPLE)) == 0;
}

static bool is_hole(int fd, uint64_t offset)
{
    return lseek(fd, (off_t)offset, SEEK_DATA) > (off_t)offset;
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
    /* The page in which the file was cut ends with zeros, and the hole follows it. */
    return !in_zeros && n >= SAMPLE && is_zero(p + n - SAMPLE, SAMPLE) &&
           is_hole(fd, (offset + n + PAGE - 1) / PAGE * PAGE);
}

bool hole_is_found(int fd, uint64_t offset, uint32_t n)
{
    uint8_t sample[SAMPLE];
    for (uint64_t at = offset, end = offset + n; at < end;) {
        uint32_t length = (uint32_t)min((uint64_t)SAMPLE, end - offset);
        at = min((at / STRIDE + 1) * STRIDE, end);
        uint64_t from = max(at, offset + length) - length;
        if (pread(fd, sample, length, (off_t)from) != (ssize_t)length)
            return true;
        if (is_zero(sample, length) && (is_hole(fd, from) || is_hole(fd, (at + PAGE - 1) / PAGE * PAGE)))
            return true;
    }
    return false;
}
