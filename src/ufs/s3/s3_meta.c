/* SPDX-License-Identifier: Apache-2.0 */
#include "ufs/s3/s3_meta.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/xattr_list.h"
#include "ufs/s3/s3_sign.h"

#define META             "x-amz-meta-"
#define GOOGLE_META      "x-goog-meta-"
#define ENCRYPTION       "x-amz-server-side-encryption"
#define SEEN_MAX         64
#define NAME_BYTES       128
#define XATTR_READ_BYTES 8192
#define XATTR_BYTES      1700 /* S3 allows 2 KB of metadata in all */

void s3_headers_add(struct s3_headers *h, const char *format, ...)
{
    char *line;
    va_list args;
    va_start(args, format);
    int n = vasprintf(&line, format, args);
    va_end(args);
    if (n < 0 || buf_append(&h->lines, line, (size_t)n + 1) < 0)
        log_fatal(-ENOMEM, "build a request");
    free(line);
    h->count++;
}

void s3_headers_clear(struct s3_headers *h)
{
    h->lines.n = h->count = 0;
}

const char *s3_headers_next(const struct s3_headers *h, const char *line)
{
    const char *first = (const char *)h->lines.p;
    size_t at = line ? (size_t)(line - first) + strlen(line) + 1 : 0;
    return at < h->lines.n ? first + at : NULL;
}

static bool begins(const char *s, const char *with)
{
    return strncmp(s, with, strlen(with)) == 0;
}

/* name may be a whole line. */
const char *s3_headers_value(const struct s3_headers *h, const char *name)
{
    size_t n = strcspn(name, ":");
    for (const char *line = NULL; (line = s3_headers_next(h, line));)
        if (strncmp(line, name, n) == 0 && line[n] == ':')
            return line + n + 2;
    return "";
}

/* ---- reading ---- */

void s3_meta_note(struct s3_headers *seen, struct text name, struct text value)
{
    static const char *const wanted[] = {
        META,           ENCRYPTION, "content-type", "content-encoding", "content-language", "content-disposition",
        "cache-control"};
    char lower[NAME_BYTES] = "";
    if (name.n >= sizeof(lower) || !value.n || seen->count == SEEN_MAX)
        return;
    for (uint32_t i = 0; i < name.n; i++)
        lower[i] = (char)tolower((unsigned char)name.p[i]);
    if (begins(lower, GOOGLE_META))
        s3_headers_add(seen, META "%s: " TEXT_FMT, lower + strlen(GOOGLE_META), TEXT_ARG(value));
    for (size_t i = 0; i < array_size(wanted); i++)
        if (begins(lower, wanted[i]))
            s3_headers_add(seen, "%s: " TEXT_FMT, lower, TEXT_ARG(value));
}

uint64_t s3_time_parse(struct text value)
{
    uint64_t s = 0, ns = 0, unit = NS_PER_S;
    uint32_t i = 0;
    for (; i < value.n && value.p[i] >= '0' && value.p[i] <= '9' && s < UINT32_MAX; i++)
        s = s * 10 + (uint64_t)(value.p[i] - '0');
    if (i == 0 || s >= UINT32_MAX || (i < value.n && value.p[i] != '.'))
        return 0;
    for (i++; i < value.n && value.p[i] >= '0' && value.p[i] <= '9'; i++) {
        unit /= 10;
        ns += unit * (uint64_t)(value.p[i] - '0');
    }
    return i < value.n ? 0 : s * NS_PER_S + ns;
}

static bool has_type(unsigned long mode)
{
    return mode <= UINT16_MAX && (S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode));
}

/* rclone writes octal and s3fs decimal, both without a sign of it: the type bits tell. */
static uint32_t mode_parse(const char *s)
{
    char *end;
    unsigned long decimal = strtoul(s, NULL, 10), octal = strtoul(s, &end, 8);
    if (!*end && has_type(octal))
        return (uint32_t)octal;
    if (has_type(decimal))
        return (uint32_t)decimal;
    return !*end && octal && octal <= ALLPERMS ? S_IFREG | (uint32_t)octal : 0;
}

void s3_meta_read(const struct s3_headers *seen, struct ufs_entry *entry)
{
    entry->tag = strtoull(s3_headers_value(seen, META "cv-write"), NULL, 16);
    entry->metadata = (struct ufs_metadata){
        .mode = mode_parse(s3_headers_value(seen, META "mode")),
        .uid = (uint32_t)strtoul(s3_headers_value(seen, META "uid"), NULL, 10),
        .gid = (uint32_t)strtoul(s3_headers_value(seen, META "gid"), NULL, 10),
        .mtime_ns = s3_time_parse(text_of(s3_headers_value(seen, META "mtime"))),
    };
}

/* The next text between quotes, which get overwritten. NULL at the end. */
static char *next_quoted(char **at)
{
    strsep(at, "\"");
    char *text = strsep(at, "\"");
    return *at ? text : NULL;
}

void s3_meta_read_xattrs(const struct s3_headers *seen, struct buf *list)
{
    char json[XATTR_READ_BYTES], *at = json;
    unsigned char value[XATTR_READ_BYTES];
    snprintf(json, sizeof(json), "%s", s3_headers_value(seen, META "xattr"));
    json[url_decode(json, strlen(json))] = '\0';
    for (const char *name, *base64; (name = next_quoted(&at)) && (base64 = next_quoted(&at));) {
        int length = (int)strlen(base64), padding = length - (int)strcspn(base64, "=");
        int n = EVP_DecodeBlock(value, (const unsigned char *)base64, length) - padding;
        if (n >= 0 && padding <= 2 && begins(name, "user.") && strcmp(name, "user.") != 0)
            (void)xattr_list_add(list, text_of(name), (struct text){(char *)value, (uint32_t)n});
    }
}

bool s3_meta_hides_md5(const struct s3_headers *seen)
{
    const char *how = s3_headers_value(seen, ENCRYPTION);
    return *how && strcmp(how, "AES256") != 0;
}

/* ---- writing ---- */

/* s3fs splits at commas and colons, and knows no escapes. */
static bool add_xattr(struct buf *out, const struct ufs_xattr *x)
{
    unsigned char value[2 * XATTR_BYTES];
    struct buf pair cleanup(buf_fini) = {0};
    size_t before = out->n;
    for (uint32_t i = 0; i < x->name.n; i++)
        if ((unsigned char)x->name.p[i] < ' ' || strchr("\"\\,:", x->name.p[i]))
            return false;
    if (x->value.n > XATTR_BYTES)
        return false;
    EVP_EncodeBlock(value, (const unsigned char *)x->value.p, (int)x->value.n);
    if (buf_printf(&pair, "%s\"" TEXT_FMT "\":\"%s\"", before ? "," : "", TEXT_ARG(x->name), (char *)value) == 0 &&
        url_encode((struct text){(char *)pair.p, (uint32_t)pair.n}, false, out) == 0 && out->n <= XATTR_BYTES)
        return true;
    out->n = before;
    return false;
}

static bool is_inherited(const char *line, const struct ufs_write *w)
{
    if (begins(line, META "md5chksum:")) /* rclone's, of the old content */
        return w->kind == UFS_WRITE_COPY;
    if (begins(line, META "xattr:"))
        return !w->attributes.mode;
    return !begins(line, ENCRYPTION);
}

unsigned s3_meta_write(struct s3_headers *h, const struct ufs_write *w, const struct s3_headers *old)
{
    const struct ufs_attributes *a = &w->attributes;
    struct buf xattrs cleanup(buf_fini) = {0};
    unsigned left_out = 0;
    s3_headers_add(h, META "cv-write: %016" PRIx64, w->tag);
    if (a->mtime_ns)
        s3_headers_add(h, META "mtime: %" PRIu64 ".%09u", (uint64_t)(a->mtime_ns / NS_PER_S),
                       (unsigned)(a->mtime_ns % NS_PER_S));
    if (a->mode) {
        s3_headers_add(h, META "mode: 0%o", a->mode);
        s3_headers_add(h, META "uid: %u", a->uid);
        s3_headers_add(h, META "gid: %u", a->gid);
    }
    for (unsigned i = 0; i < a->xattr_count; i++)
        left_out += !add_xattr(&xattrs, &a->xattrs[i]);
    if (xattrs.n)
        s3_headers_add(h, META "xattr: %%7B%.*s%%7D", (int)xattrs.n, (char *)xattrs.p);
    for (const char *line = NULL; (line = s3_headers_next(old, line));)
        if (is_inherited(line, w) && !*s3_headers_value(h, line))
            s3_headers_add(h, "%s", line);
    if (!*s3_headers_value(h, "content-type"))
        s3_headers_add(h, "content-type: application/%s", w->kind == UFS_WRITE_MKDIR ? "x-directory" : "octet-stream");
    return left_out;
}
