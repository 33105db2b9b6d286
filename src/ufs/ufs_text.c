/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and parses the texts, times and MD5 sums of requests to stores (ufs_text.h). */
#include "ufs/ufs_text.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/provider.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/log.h"
#include "ufs/ufs_url.h"

void ufs_print(struct buf *b, const char *format, ...)
{
    va_list args;
    for (size_t wanted = 128;;) {
        if (buf_reserve(b, wanted + 1) < 0)
            log_fatal(-ENOMEM, "build a request");
        va_start(args, format);
        wanted = (size_t)vsnprintf((char *)b->p + b->n, b->capacity - b->n, format, args);
        va_end(args);
        if (wanted < b->capacity - b->n) {
            b->n += wanted;
            return;
        }
    }
}

void ufs_print_encoded(struct buf *b, const char *s, bool keep_slashes)
{
    if (url_encode(text_of(s), keep_slashes, b) < 0)
        log_fatal(-ENOMEM, "build a request");
}

void ufs_print_field(struct buf *b, const char *name, const char *value)
{
    if (!value || !*value)
        return;
    ufs_print(b, "%s%s=", b->n ? "&" : "", name);
    ufs_print_encoded(b, value, false);
}

void ufs_wipe(struct buf *b)
{
    if (b->p)
        explicit_bzero(b->p, b->n);
    buf_fini(b);
}

void ufs_shorten(char *s, size_t most)
{
    static const char gap[] = "...";
    /* Words of up to word_min bytes are not shortened, so the names of denied actions, such as "s3:GetObject", stay
     * whole. */
    const size_t gap_n = strlen(gap), word_min = 48;
    for (size_t n; (n = strlen(s)) > most;) {
        char *longest = s;
        for (char *word = s; *word; word += strcspn(word, " "), word += strspn(word, " "))
            if (strcspn(word, " ") > strcspn(longest, " "))
                longest = word;
        const size_t length = strcspn(longest, " "), kept = max(length - min(length, n - most), word_min);
        if (length <= kept) {
            s[most] = '\0';
            return;
        }
        char *tail = longest + length - (kept - gap_n - kept / 2);
        memcpy(longest + kept / 2, gap, gap_n);
        memmove(longest + kept / 2 + gap_n, tail, strlen(tail) + 1);
    }
}

bool ufs_is_word(const char *s)
{
    while (*s > ' ' && *s <= '~')
        s++;
    return !*s;
}

int ufs_time_parse(const char *s, int64_t *ret)
{
    struct tm tm = {};
    const char *rest = strptime(s, "%Y-%m-%dT%H:%M:%S", &tm);
    int hours = 0, minutes = 0;
    if (!rest)
        return -EINVAL;
    if (*rest == '.')
        for (rest++; isdigit((unsigned char)*rest);)
            rest++;
    char sign = *rest;
    if ((sign == '+' || sign == '-') && sscanf(rest + 1, "%2d:%2d", &hours, &minutes) < 1)
        return -EINVAL;
    if (sign && sign != 'Z' && sign != '+' && sign != '-')
        return -EINVAL;
    *ret = (int64_t)timegm(&tm) - (sign == '-' ? -1 : 1) * (hours * 3600 + minutes * 60);
    return 0;
}

uint64_t ufs_time_ns(const char *s)
{
    struct tm tm = {};
    const time_t t = strptime(s, "%Y-%m-%dT%H:%M:%S", &tm) ? timegm(&tm) : 0;
    return t > 0 ? (uint64_t)t * NS_PER_S : 0;
}

static EVP_MD *md5;

/* Fetches OpenSSL's MD5. If the host has loaded only the FIPS provider, takes MD5 from a private library context. That
 * leaves the host's choice in force for everything else. */
static void fetch_md5(void)
{
    static OSSL_LIB_CTX *own;
    md5 = EVP_MD_fetch(NULL, "MD5", "-fips");
    if (!md5 && (own = OSSL_LIB_CTX_new()))
        md5 = EVP_MD_fetch(own, "MD5", "-fips");
}

const EVP_MD *ufs_md5(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fetch_md5);
    return md5;
}

void ufs_md5_hex(const uint8_t *sum, char out[UFS_MD5_DIGITS + 1])
{
    for (size_t i = 0; i < UFS_MD5_DIGITS / 2; i++)
        snprintf(out + 2 * i, sizeof("00"), "%02x", sum[i]);
}
