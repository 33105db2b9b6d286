/* SPDX-License-Identifier: Apache-2.0 */
/* Content for tests: an endless stream of bytes for each seed. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Tests make gigabytes of it. So it writes whole words, and calls nothing that a sanitizer watches, not even
 * hash_u64(). */
static inline __attribute__((no_sanitize("address", "thread", "undefined"))) void
test_bytes(uint64_t seed, uint64_t offset, void *to, size_t n)
{
    uint8_t *p = to;
    for (const uint64_t end = offset + n; offset < end;) {
        uint64_t word = seed + offset / 8 * 0xd6e8feb86659fd93ull;
        word = (word ^ word >> 30) * 0xbf58476d1ce4e5b9ull;
        word = (word ^ word >> 27) * 0x94d049bb133111ebull;
        word ^= word >> 31;
        if (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ && offset % 8 == 0 && end - offset >= 8) {
            __builtin_memcpy(p, &word, 8);
            p += 8;
            offset += 8;
        } else {
            *p++ = (uint8_t)(word >> offset++ % 8 * 8);
        }
    }
}
