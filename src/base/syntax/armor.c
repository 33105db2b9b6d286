/* SPDX-License-Identifier: Apache-2.0 */
/* Normalizes PEM files, and recognizes other formats of keys and certificates (armor.h). */
#include "base/syntax/armor.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/file.h"

#define PEM_MAX      (1u << 20)
#define DER_SEQUENCE 0x30

static bool begins(const uint8_t *p, size_t n, struct text with)
{
    return n >= with.n && memcmp(p, with.p, with.n) == 0;
}

/* Converts UTF-16 to ASCII in place. UTF-16 is recognized by its byte order mark, or by the zero bytes of its ASCII
 * characters. */
static size_t narrow(uint8_t *p, size_t n)
{
    const bool marked = begins(p, n, TEXT("\xff\xfe")) || begins(p, n, TEXT("\xfe\xff"));
    if (!marked && (n < 2 || !p[0] == !p[1]))
        return n;
    const bool big = marked ? p[0] == 0xfe : !p[0];
    size_t to = 0;
    for (size_t at = 0; at + 1 < n; at += 2) {
        const unsigned c = (unsigned)p[at + !big] << 8 | p[at + big];
        p[to++] = c == 0xfeff || c == 0xa0 ? ' ' : c < 0x80 ? (uint8_t)c : '?';
    }
    return to;
}

/* Returns the length of a blank or invisible character at p, or 0. Concatenated files have byte order marks in the
 * middle. */
static size_t blank_length(const uint8_t *p, size_t n)
{
    const struct text blanks[] = {TEXT(" "), TEXT("\t"), TEXT("\x1a"), TEXT("\u00a0"), TEXT("\u200b"), TEXT("\ufeff")};
    for (size_t i = 0; i < array_size(blanks); i++)
        if (begins(p, n, blanks[i]))
            return blanks[i].n;
    return 0;
}

size_t armor_tidy(void *text, size_t n)
{
    uint8_t *p = text;
    size_t to = 0;
    bool after_blank = false;
    for (size_t at = 0, end = narrow(p, n), blank; at < end; at += blank ?: 1, after_blank = blank) {
        const uint8_t c = p[at] == '\r' ? '\n' : p[at];
        const bool in_line = to && p[to - 1] != '\n';
        if ((blank = blank_length(p + at, end - at)) || (c == '\n' && !in_line))
            continue;
        if (after_blank && in_line && c != '\n')
            p[to++] = ' ';
        p[to++] = c;
    }
    if (to < n)
        explicit_bzero(p + to, n - to);
    return to;
}

/* ---- other formats ---- */

struct format {
    const char *name, *before, *after; /* `before` + the file's name + `after` is the command that converts the file */
};

static struct format binary_format(const uint8_t *p, size_t n)
{
    if (begins(p, n, TEXT("\xfe\xed\xfe\xed")) || begins(p, n, TEXT("\xce\xce\xce\xce")))
        return (struct format){"a Java key store", "keytool -importkeystore -srckeystore",
                               "-destkeystore new.p12 && openssl pkcs12 -nodes -in new.p12 -out new.pem"};
    if (n < 16 || p[0] != DER_SEQUENCE || p[1] > 0x84)
        return (struct format){};
    const uint8_t *first = p + 2 + (p[1] & 0x80 ? p[1] & 0x7f : 0); /* the first member of the DER sequence */
    if (begins(first, 3, TEXT("\x02\x01\x03")))
        return (struct format){"PKCS #12", "openssl pkcs12 -nodes -in", "-out new.pem"};
    if (first[0] == 0x06)
        return (struct format){"PKCS #7", "openssl pkcs7 -print_certs -inform DER -in", "-out new.pem"};
    if (first[0] == 0x02 || (first[0] == DER_SEQUENCE && first[1] < 0x80 && first[2] == 0x06))
        return (struct format){"a private key in DER", "openssl pkey -inform DER -in", "-out new.pem"};
    if (first[0] == DER_SEQUENCE && first[1] & 0x80)
        return (struct format){"a certificate in DER", "openssl x509 -inform DER -in", "-out new.pem"};
    return (struct format){};
}

static bool has(const struct buf *b, const char *words)
{
    return memmem(b->p, b->n, words, strlen(words));
}

static struct format text_format(const struct buf *b, enum armor_kind kind)
{
    if (kind == ARMOR_PRIVATE_KEY && (has(b, "BEGIN ENCRYPTED") || has(b, "Proc-Type: 4,ENCRYPTED")))
        return (struct format){"a private key with a password", "openssl pkey -in", "-out new.pem"};
    if (kind == ARMOR_PRIVATE_KEY && has(b, "BEGIN OPENSSH"))
        return (struct format){"a key of OpenSSH", "cp", "new.pem && ssh-keygen -p -N '' -m PKCS8 -f new.pem"};
    if (has(b, "BEGIN PKCS7") && !has(b, "BEGIN CERTIFICATE-"))
        return (struct format){"PKCS #7", "openssl pkcs7 -print_certs -in", "-out new.pem"};
    if (begins(b->p, b->n, TEXT("LS0tLS1CRUdJTi")))
        return (struct format){"PEM in Base64", "base64 -di", "> new.pem"};
    if (begins(b->p, b->n, TEXT("MI")) && !has(b, "-----BEGIN"))
        return (struct format){"DER in Base64", "base64 -di",
                               kind == ARMOR_CERTIFICATE ? "| openssl x509 -inform DER -out new.pem"
                                                         : "| openssl pkey -inform DER -out new.pem"};
    return (struct format){};
}

int armor_read_pem(const char *path, enum armor_kind kind, struct buf *ret, char why[ARMOR_WHY_SIZE])
{
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int r = fd < 0 ? -errno : file_read_fd(fd, PEM_MAX, ret);
    if (r < 0) {
        snprintf(why, ARMOR_WHY_SIZE, "'%s': %s", path, cv_error_text(r));
        return r;
    }
    struct format f = binary_format(ret->p, ret->n);
    if (!f.name) {
        ret->n = armor_tidy(ret->p, ret->n);
        f = text_format(ret, kind);
    }
    if (f.name)
        snprintf(why, ARMOR_WHY_SIZE, "the file is %s; convert it to plain PEM: %s '%s' %s", f.name, f.before, path,
                 f.after);
    else if (has(ret, kind == ARMOR_CERTIFICATE ? "CERTIFICATE-----" : "PRIVATE KEY-----"))
        return 0;
    else if (has(ret, "CERTIFICATE REQUEST-----"))
        snprintf(why, ARMOR_WHY_SIZE, "'%s' is a signing request: your authority makes the certificate from it", path);
    else
        snprintf(why, ARMOR_WHY_SIZE, "'%s' has no %s in PEM", path,
                 kind == ARMOR_CERTIFICATE ? "certificate" : "private key");
    return -CV_BAD_FORMAT;
}
