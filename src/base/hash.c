/* SPDX-License-Identifier: Apache-2.0 */
/* CRC32C and XXH64, as wrappers of ISA-L and xxHash (hash.h). */
#include "base/hash.h"

#include <isa-l/crc.h>
#include <string.h>
#include <xxhash.h>

uint32_t crc32c(uint32_t so_far, const void *p, size_t n)
{
    const uint8_t *at = p;
    uint32_t crc = ~so_far;
    while (n) { /* ISA-L takes the length as an int, so a long buffer goes in pieces */
        size_t piece = n < (1u << 30) ? n : (1u << 30);
        crc = crc32_iscsi((unsigned char *)(uintptr_t)at, (int)piece, crc);
        at += piece;
        n -= piece;
    }
    return ~crc;
}

uint64_t hash_bytes(uint64_t seed, const void *p, size_t n)
{
    return XXH64(p, n, seed);
}

uint32_t crc32c_copy(uint32_t crc, void *to, const void *from, size_t n)
{
    enum { STEP_BYTES = 64 << 10 };
    for (size_t at = 0; at < n; at += STEP_BYTES) {
        size_t step = n - at < STEP_BYTES ? n - at : STEP_BYTES;
        crc = crc32c(crc, memcpy((char *)to + at, (const char *)from + at, step), step);
    }
    return crc;
}
