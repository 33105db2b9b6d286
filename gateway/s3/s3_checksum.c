/* SPDX-License-Identifier: Apache-2.0 */
/* Computes, combines, parses and formats the checksums of S3 (s3_checksum.h). */
#include "gateway/s3/s3_checksum.h"

#include <errno.h>
#include <isa-l/crc.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <strings.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "gateway/arena.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/ufs_text.h"

#define KIND(name, lower, bytes, polynomial)                                                                           \
    [CHECKSUM_##name] = {#name, "x-amz-checksum-" lower, "Checksum" #name, bytes, polynomial}
const struct checksum_info checksum_infos[CHECKSUM_KINDS] = {
    KIND(CRC32, "crc32", 4, 0xedb88320),
    KIND(CRC32C, "crc32c", 4, 0x82f63b78),
    KIND(CRC64NVME, "crc64nvme", 8, 0x9a6c9329ac4bc9b5),
    KIND(MD5, "md5", 16, 0),
    KIND(SHA1, "sha1", 20, 0),
    KIND(SHA256, "sha256", 32, 0),
    KIND(SHA512, "sha512", 64, 0),
    KIND(XXHASH64, "xxhash64", 8, 0),
    KIND(XXHASH3, "xxhash3", 8, 0),
    KIND(XXHASH128, "xxhash128", 16, 0),
};

enum checksum_kind checksum_named(const char *s)
{
    enum checksum_kind kind = CHECKSUM_KINDS - 1;
    while (kind && !(s && strcasecmp(s, checksum_infos[kind].name) == 0))
        kind--;
    return kind;
}

enum checksum_kind checksum_of_header(const char *s)
{
    const struct text start = TEXT("x-amz-checksum-");
    return s && strncasecmp(s, start.p, start.n) == 0 ? checksum_named(s + start.n) : CHECKSUM_NONE;
}

/* ---- CRC-64/NVME, which older ISA-L lacks: sixteen bytes per step ---- */

static uint64_t crc64_table[16][256];
static const EVP_MD *digests[CHECKSUM_KINDS]; /* fetched once: OpenSSL would look them up for each use */

static uint64_t times_x(uint64_t a, uint64_t polynomial)
{
    return a >> 1 ^ (a & 1 ? polynomial : 0);
}

static void make_tables(void)
{
    for (size_t row = 0; row < array_size(crc64_table); row++)
        for (unsigned byte = 0; byte < 256; byte++) {
            uint64_t crc = row ? crc64_table[row - 1][byte] : byte;
            for (int bit = 0; bit < 8; bit++)
                crc = times_x(crc, checksum_infos[CHECKSUM_CRC64NVME].polynomial);
            crc64_table[row][byte] = crc;
        }
    for (enum checksum_kind kind = CHECKSUM_MD5; kind <= CHECKSUM_SHA512; kind++)
        digests[kind] = kind == CHECKSUM_MD5 ? ufs_md5() : EVP_MD_fetch(NULL, checksum_infos[kind].name, "-fips");
}

static uint64_t crc64(uint64_t crc, const uint8_t *p, size_t n)
{
    for (crc = ~crc; n >= 16; p += 16, n -= 16) {
        const uint64_t first = get_le64(p) ^ crc, second = get_le64(p + 8);
        crc = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++)
            crc ^= crc64_table[15 - i][first >> 8 * i & 255] ^ crc64_table[7 - i][second >> 8 * i & 255];
    }
    for (; n; n--)
        crc = crc >> 8 ^ crc64_table[0][(crc ^ *p++) & 255];
    return ~crc;
}

/* ---- computing ---- */

static bool is_digest(enum checksum_kind kind)
{
    return kind >= CHECKSUM_MD5 && kind <= CHECKSUM_SHA512;
}

void checksum_init(struct checksum *c, enum checksum_kind kind)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_tables);
    *c = (struct checksum){.kind = kind};
    if (is_digest(kind))
        must(EVP_DigestInit_ex(c->state = must_have(EVP_MD_CTX_new()), digests[kind], NULL) ? 0 : -ENOTSUP);
    else if (kind == CHECKSUM_XXHASH64)
        XXH64_reset(c->state = must_have(XXH64_createState()), 0);
    else if (kind >= CHECKSUM_XXHASH3)
        (kind == CHECKSUM_XXHASH3 ? XXH3_64bits_reset : XXH3_128bits_reset)(c->state = must_have(XXH3_createState()));
}

void checksum_add(struct checksum *c, const void *p, size_t n)
{
    switch (c->kind) {
    case CHECKSUM_NONE: break;
    case CHECKSUM_CRC32: c->crc = crc32_gzip_refl((uint32_t)c->crc, p, n); break;
    case CHECKSUM_CRC32C: c->crc = crc32c((uint32_t)c->crc, p, n); break;
    case CHECKSUM_CRC64NVME: c->crc = crc64(c->crc, p, n); break;
    case CHECKSUM_XXHASH64: XXH64_update(c->state, p, n); break;
    case CHECKSUM_XXHASH3: XXH3_64bits_update(c->state, p, n); break;
    case CHECKSUM_XXHASH128: XXH3_128bits_update(c->state, p, n); break;
    default: EVP_DigestUpdate(c->state, p, n);
    }
}

static struct checksum_value value_of(uint64_t number, uint32_t bytes)
{
    struct checksum_value v = {.n = bytes};
    for (; bytes; number >>= 8)
        v.bytes[--bytes] = (uint8_t)number;
    return v;
}

struct checksum_value checksum_end(struct checksum *c)
{
    const uint64_t number = c->kind == CHECKSUM_XXHASH64  ? XXH64_digest(c->state)
                            : c->kind == CHECKSUM_XXHASH3 ? XXH3_64bits_digest(c->state)
                                                          : c->crc;
    struct checksum_value v = value_of(number, checksum_infos[c->kind].bytes);
    if (is_digest(c->kind))
        EVP_DigestFinal_ex(c->state, v.bytes, NULL);
    else if (c->kind == CHECKSUM_XXHASH128)
        XXH128_canonicalFromHash((XXH128_canonical_t *)v.bytes, XXH3_128bits_digest(c->state));
    checksum_fini(c);
    return v;
}

void checksum_fini(struct checksum *c)
{
    if (is_digest(c->kind))
        EVP_MD_CTX_free(c->state);
    else if (c->kind == CHECKSUM_XXHASH64)
        XXH64_freeState(c->state);
    else if (c->kind >= CHECKSUM_XXHASH3)
        XXH3_freeState(c->state);
    *c = (struct checksum){};
}

/* ---- joining. CRC(A B) = CRC(A) * x^(8 |B|) + CRC(B), modulo the polynomial. The highest bit stands for x^0. ---- */

static uint64_t multiply(const struct checksum_info *crc, uint64_t a, uint64_t b)
{
    uint64_t product = 0;
    for (uint64_t bit = 1ull << (8 * crc->bytes - 1); bit; bit >>= 1, b = times_x(b, crc->polynomial))
        product ^= a & bit ? b : 0;
    return product;
}

static uint64_t number_of(const struct checksum_value *v)
{
    uint64_t number = 0;
    for (uint32_t i = 0; i < v->n; i++)
        number = number << 8 | v->bytes[i];
    return number;
}

void checksum_join(enum checksum_kind kind, struct checksum_value *sum, const struct checksum_value *next, uint64_t n)
{
    const struct checksum_info *crc = &checksum_infos[kind];
    uint64_t shifted = number_of(sum);
    for (uint64_t power = 1ull << (8 * crc->bytes - 9); n; n >>= 1, power = multiply(crc, power, power))
        if (n & 1)
            shifted = multiply(crc, shifted, power);
    *sum = value_of(shifted ^ number_of(next), crc->bytes);
}

/* ---- as text ---- */

char *checksum_format(const struct checksum_value *v, char out[CHECKSUM_TEXT_SIZE])
{
    EVP_EncodeBlock((unsigned char *)out, v->bytes, (int)v->n);
    return out;
}

bool checksum_parse(enum checksum_kind kind, const char *base64, struct checksum_value *ret)
{
    uint8_t bytes[CHECKSUM_TEXT_SIZE];
    char again[CHECKSUM_TEXT_SIZE];
    struct checksum_value v = {.n = checksum_infos[kind].bytes};
    const size_t n = strlen(base64);
    if (n != ((size_t)v.n + 2) / 3 * 4 || EVP_DecodeBlock(bytes, (const unsigned char *)base64, (int)n) < (int)v.n)
        return false;
    memcpy(v.bytes, bytes, v.n);
    if (strcmp(checksum_format(&v, again), base64) != 0)
        return false;
    *ret = v;
    return true;
}

char *checksum_hex(const struct checksum_value *v, char *out)
{
    s3_hex(v->bytes, v->n, out);
    return out;
}

bool checksum_equal(const struct checksum_value *a, const struct checksum_value *b)
{
    return a->n == b->n && memcmp(a->bytes, b->bytes, a->n) == 0;
}
