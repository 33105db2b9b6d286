/* SPDX-License-Identifier: Apache-2.0 */
/* The checksums of S3. Their values are sent in Base64, most significant byte first. */
#pragma once

#include "base/text.h"

#define CHECKSUM_BYTES_MAX 64
#define CHECKSUM_TEXT_SIZE 96 /* space for Base64, "-10000" and a zero byte */

enum checksum_kind {
    CHECKSUM_NONE,
    CHECKSUM_CRC32,
    CHECKSUM_CRC32C,
    CHECKSUM_CRC64NVME,
    CHECKSUM_MD5,
    CHECKSUM_SHA1,
    CHECKSUM_SHA256,
    CHECKSUM_SHA512,
    CHECKSUM_XXHASH64,
    CHECKSUM_XXHASH3,
    CHECKSUM_XXHASH128,
    CHECKSUM_KINDS
};

extern const struct checksum_info {
    const char *name, *header, *element; /* for example "CRC32", "x-amz-checksum-crc32", "ChecksumCRC32" */
    uint32_t bytes;
    uint64_t polynomial; /* the reflected polynomial of a CRC; 0 for other kinds */
} checksum_infos[CHECKSUM_KINDS];

/* Find a kind by its name or by its header, ignoring case. s may be NULL. */
enum checksum_kind checksum_named(const char *s);
enum checksum_kind checksum_of_header(const char *s);

struct checksum_value {
    uint8_t bytes[CHECKSUM_BYTES_MAX];
    uint32_t n;
};

/* A checksum that is being computed. A zeroed struct computes nothing. */
struct checksum {
    enum checksum_kind kind;
    uint64_t crc;
    void *state;
};

void checksum_init(struct checksum *c, enum checksum_kind kind);
void checksum_add(struct checksum *c, const void *p, size_t n);
/* Returns the value, and frees the checksum. */
struct checksum_value checksum_end(struct checksum *c);
void checksum_fini(struct checksum *c);

/* Combines two CRCs: *sum becomes the CRC of its bytes followed by the n bytes whose CRC is `next`. */
void checksum_join(enum checksum_kind kind, struct checksum_value *sum, const struct checksum_value *next, uint64_t n);

/* Parses a checksum in Base64. Returns false if the text is not a value of this kind. */
bool checksum_parse(enum checksum_kind kind, const char *base64, struct checksum_value *ret);
char *checksum_format(const struct checksum_value *v, char out[CHECKSUM_TEXT_SIZE]);
char *checksum_hex(const struct checksum_value *v, char *out); /* out needs 2 * n + 1 bytes */
bool checksum_equal(const struct checksum_value *a, const struct checksum_value *b);
