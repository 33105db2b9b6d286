/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and parses the small texts of requests. The process ends if it lacks the memory for one. */
#pragma once

#include <openssl/evp.h>

#include "base/text.h"

#define UFS_ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define BASE64_BYTES(n)  (((n) + 2) / 3 * 4 + 1) /* the length of n bytes in Base64, with the final zero */

/* These functions append to b, and leave a zero after the text. */
void ufs_print(struct buf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
void ufs_print_encoded(struct buf *b, const char *s, bool keep_slashes);
/* Appends "&name=value" to a query or a form. A value that is NULL or empty is left out. */
void ufs_print_field(struct buf *b, const char *name, const char *value);

void ufs_wipe(struct buf *b); /* zeroes and frees the buffer */

static inline const char *ufs_string(const struct buf *b)
{
    return b->n ? (const char *)b->p : "";
}

static inline struct text ufs_text(const struct buf *b)
{
    return (struct text){ufs_string(b), (uint32_t)b->n};
}

static inline bool ufs_begins(const char *s, const char *with)
{
    return strncmp(s, with, strlen(with)) == 0;
}

/* Shortens a service's error message to `most` bytes. First cuts the middles out of its longest words, such as ARNs,
 * because the short ones name the action and the reason. If that is not enough, cuts off the end. */
void ufs_shorten(char *s, size_t most);

/* Returns whether s is printable ASCII without spaces. */
bool ufs_is_word(const char *s);

/* Parses a time such as "2026-12-21T05:00:00Z", also with a fraction or "+01:00", into seconds since 1970. Errors:
 * -EINVAL. */
int ufs_time_parse(const char *s, int64_t *ret);
/* Like ufs_time_parse(), but returns nanoseconds, truncated to whole seconds as in Last-Modified. 0: no valid time. */
uint64_t ufs_time_ns(const char *s);

/* Returns OpenSSL's MD5 for use as a checksum, which a host in FIPS mode allows. NULL: this host's OpenSSL has none. */
const EVP_MD *ufs_md5(void);
#define UFS_MD5_DIGITS 32
void ufs_md5_hex(const uint8_t *sum, char out[UFS_MD5_DIGITS + 1]);
