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
#include "ufs/s3/s3_content_type.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/ufs_impl.h"

#define META             "x-amz-meta-"
#define GOOGLE_META      "x-goog-meta-"
#define ENCRYPTION       "x-amz-server-side-encryption"
#define SEEN_MAX         120
#define NAME_BYTES       250
#define XATTR_READ_BYTES 8192
#define XATTR_BYTES      1700
#define METADATA_BYTES   2048 /* that S3 allows in all */
#define S3FS_SYMLINK     (S_IFLNK | ACCESSPERMS)
#define UNKNOWN_TYPE     "application/octet-stream"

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
    h->incomplete = false;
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

static bool describes_content(const char *name)
{
    static const char *const names[] = {"content-type",
                                        "content-encoding",
                                        "content-language",
                                        "content-disposition",
                                        "cache-control",
                                        "expires",
                                        "x-amz-website-redirect-location"};
    for (size_t i = 0; i < array_size(names); i++)
        if (begins(name, names[i]))
            return true;
    return false;
}

void s3_meta_note(struct s3_headers *seen, struct text name, struct text value)
{
    char lower[NAME_BYTES] = "";
    for (uint32_t i = 0; i < name.n && i < sizeof(lower) - 1; i++)
        lower[i] = (char)tolower((unsigned char)name.p[i]);
    bool google = begins(lower, GOOGLE_META);
    bool protects = begins(lower, ENCRYPTION) || begins(lower, "x-amz-storage-class") || begins(lower, "x-amz-tagging");
    seen->incomplete |= begins(lower, "x-amz-missing-meta"); /* S3 holds entries that are no valid headers */
    if (!google && !begins(lower, META) && !(value.n && (protects || describes_content(lower))))
        return;
    if (name.n >= sizeof(lower) || seen->count == SEEN_MAX)
        seen->incomplete = true;
    else
        s3_headers_add(seen, "%s%s: " TEXT_FMT, google ? META : "", lower + (google ? strlen(GOOGLE_META) : 0),
                       TEXT_ARG(value));
}

uint64_t s3_time_parse(struct text value)
{
    const uint64_t most_s = INT64_MAX / NS_PER_S;
    uint64_t s = 0, ns = 0, unit = NS_PER_S;
    uint32_t first = value.n && value.p[0] == '-', i = first;
    for (; i < value.n && value.p[i] >= '0' && value.p[i] <= '9' && s <= most_s; i++)
        s = s * 10 + (uint64_t)(value.p[i] - '0');
    if (i == first || s > most_s || (i < value.n && value.p[i] != '.'))
        return 0;
    for (i++; i < value.n && value.p[i] >= '0' && value.p[i] <= '9'; i++) {
        unit /= 10;
        ns += unit * (uint64_t)(value.p[i] - '0');
    }
    ns += s * NS_PER_S;
    return i < value.n || ns > INT64_MAX ? 0 : store_time_of(first ? -(int64_t)ns : (int64_t)ns);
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
    if (*s != '0' && decimal == S3FS_SYMLINK) /* in octal, it would be a directory with the mode 1471 */
        return S3FS_SYMLINK;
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

/* The next text between quotes, without its escapes \u00XX. It is overwritten. NULL at the end. */
static char *next_quoted(char **at)
{
    strsep(at, "\"");
    char *text = strsep(at, "\""), *to = text;
    if (!*at)
        return NULL;
    for (const char *from = text; *from; to++) {
        bool escape = begins(from, "\\u00") && isxdigit((unsigned char)from[4]) && isxdigit((unsigned char)from[5]);
        *to = (char)(escape ? (int)strtol((char[]){from[4], from[5], 0}, NULL, 16) : *from);
        from += escape ? strlen("\\u0000") : 1;
    }
    *to = '\0';
    return text;
}

static void each_xattr(const struct s3_headers *seen, void (*each)(void *arg, const struct ufs_xattr *x), void *arg)
{
    char json[XATTR_READ_BYTES], *at = json;
    unsigned char value[XATTR_READ_BYTES];
    snprintf(json, sizeof(json), "%s", s3_headers_value(seen, META "xattr"));
    json[url_decode(json, strlen(json))] = '\0';
    for (const char *name, *base64; (name = next_quoted(&at)) && (base64 = next_quoted(&at));) {
        int length = (int)strlen(base64), padding = length - (int)strcspn(base64, "=");
        int n = EVP_DecodeBlock(value, (const unsigned char *)base64, length) - padding;
        if (n >= 0 && padding <= 2)
            each(arg, &(struct ufs_xattr){text_of(name), {(char *)value, (uint32_t)n}});
    }
}

static void list_xattr(void *list, const struct ufs_xattr *x)
{
    if (ufs_is_user_xattr(x->name))
        (void)xattr_list_add(list, x->name, x->value);
}

void s3_meta_read_xattrs(const struct s3_headers *seen, struct buf *list)
{
    each_xattr(seen, list_xattr, list);
}

bool s3_meta_hides_md5(const struct s3_headers *seen)
{
    const char *how = s3_headers_value(seen, ENCRYPTION);
    return *how && strcmp(how, "AES256") != 0;
}

/* ---- writing ---- */

/* The metadata of a new object, while it is put together. */
struct draft {
    struct s3_headers *h;
    const struct s3_headers *old;
    const struct ufs_write *w;
    struct buf xattrs;
    size_t limit;
    unsigned left_out;
};

/* Some services count the prefix of each name. */
static size_t metadata_bytes(const struct s3_headers *h, bool with_prefix)
{
    size_t n = 0;
    for (const char *line = NULL; (line = s3_headers_next(h, line));)
        if (begins(line, META))
            n += strlen(line) - strlen(": ") - (with_prefix ? 0 : strlen(META));
    return n;
}

static bool has_room(const struct draft *d, const char *name, size_t value_bytes)
{
    return metadata_bytes(d->h, true) + strlen(name) + value_bytes <= d->limit;
}

static bool add_xattr(struct draft *d, const struct ufs_xattr *x, bool inherited)
{
    unsigned char value[2 * XATTR_READ_BYTES];
    struct buf pair cleanup(buf_fini) = {0};
    size_t before = d->xattrs.n;
    int r = x->value.n > XATTR_READ_BYTES ? -E2BIG : buf_printf(&pair, "%s\"", before ? "," : "");
    for (uint32_t i = 0; r == 0 && i < x->name.n; i++) {
        unsigned char c = (unsigned char)x->name.p[i];
        r = c < ' ' || c == '"' || c == '\\' ? buf_printf(&pair, "\\u%04x", c) : buf_append(&pair, &c, 1);
    }
    if (r < 0)
        return false;
    EVP_EncodeBlock(value, (const unsigned char *)x->value.p, (int)x->value.n);
    if (buf_printf(&pair, "\":\"%s\"", (char *)value) == 0 &&
        url_encode((struct text){(char *)pair.p, (uint32_t)pair.n}, false, &d->xattrs) == 0 &&
        (inherited || (d->xattrs.n <= XATTR_BYTES && has_room(d, META "xattr", d->xattrs.n + strlen("%7B%7D")))))
        return true;
    d->xattrs.n = before;
    return false;
}

static void inherit_xattr(void *arg, const struct ufs_xattr *x)
{
    struct draft *d = arg;
    const struct ufs_attributes *a = &d->w->attributes;
    for (unsigned i = 0; i < a->xattr_count; i++)
        if (text_equal(a->xattrs[i].name, x->name))
            return;
    d->left_out += ufs_keeps_xattr(a, x->name) && !add_xattr(d, x, true);
}

static void write_xattrs(struct draft *d)
{
    const struct ufs_attributes *a = &d->w->attributes;
    if (*s3_headers_value(d->h, META "xattr"))
        return;
    each_xattr(d->old, inherit_xattr, d);
    for (unsigned i = 0; i < a->xattr_count; i++)
        d->left_out += !add_xattr(d, &a->xattrs[i], false);
    if (d->xattrs.n)
        s3_headers_add(d->h, META "xattr: %%7B%.*s%%7D", (int)d->xattrs.n, (char *)d->xattrs.p);
}

static bool has_same_content(const struct ufs_write *w)
{
    return w->kind == UFS_WRITE_COPY || w->attributes.unchanged & UFS_TIME;
}

/* A new content loses set-id bits, as on a disk. A symlink stays one, also where it is shown as a file. */
static bool keeps_mode(const struct ufs_write *w, uint32_t old)
{
    if (!w->attributes.mode || (S_ISLNK(old) && has_same_content(w)))
        return true;
    bool loses_bits = S_ISREG(old) && old & (S_ISUID | S_ISGID) && !has_same_content(w);
    return w->attributes.unchanged & UFS_MODE && !loses_bits;
}

static bool is_inherited(const char *line, const struct ufs_write *w, struct text start)
{
    const struct ufs_attributes *a = &w->attributes;
    const char *value = strchr(line, ':') + strlen(": ");
    if (begins(line, META "cv-write:"))
        return false;
    if (begins(line, META "md5chksum:")) /* rclone's, of the old content */
        return has_same_content(w);
    if (begins(line, META "mode:"))
        return keeps_mode(w, mode_parse(value));
    if (begins(line, META "uid:") || begins(line, META "gid:"))
        return !a->mode || a->unchanged & (begins(line, META "uid:") ? UFS_UID : UFS_GID);
    if (begins(line, META "mtime:"))
        return !a->mtime_ns || a->unchanged & UFS_TIME;
    if (begins(line, META "xattr:"))
        return a->unchanged & UFS_XATTRS || (!a->xattr_count && !a->removes_xattrs);
    if (begins(line, "content-encoding:") && !has_same_content(w) && !w->from.key.n) /* all bytes are new */
        return strcmp(value, "gzip") == 0 && start.n >= 2 && memcmp(start.p, "\x1f\x8b", 2) == 0;
    if (begins(line, "content-type:") && strcmp(value, UNKNOWN_TYPE) == 0)
        return false; /* write_type() decides */
    return begins(line, META) || describes_content(line);
}

/* The three are read together. An object that has none gets none, unless somebody has set one. */
static void write_mode_and_owners(struct draft *d)
{
    const struct ufs_attributes *a = &d->w->attributes;
    const unsigned all = UFS_MODE | UFS_UID | UFS_GID;
    bool none_set = d->old->count && (a->unchanged & all) == all;
    if (!a->mode || (none_set && !*s3_headers_value(d->old, META "mode")))
        return;
    if (!*s3_headers_value(d->h, META "mode"))
        s3_headers_add(d->h, META "mode: 0%o", a->mode);
    if (!none_set && !*s3_headers_value(d->h, META "uid"))
        s3_headers_add(d->h, META "uid: %u", a->uid);
    if (!none_set && !*s3_headers_value(d->h, META "gid"))
        s3_headers_add(d->h, META "gid: %u", a->gid);
}

static void write_time(struct draft *d, bool needed)
{
    char text[32];
    const int64_t ns = store_time_ns(d->w->attributes.mtime_ns);
    const uint64_t size = ns < 0 ? -(uint64_t)ns : (uint64_t)ns;
    snprintf(text, sizeof(text), "%s%" PRIu64 ".%09u", ns < 0 ? "-" : "", (uint64_t)(size / NS_PER_S),
             (unsigned)(size % NS_PER_S));
    if (d->w->attributes.mtime_ns && !*s3_headers_value(d->h, META "mtime") &&
        (needed || has_room(d, META "mtime", strlen(text))))
        s3_headers_add(d->h, META "mtime: %s", text);
}

/* Programs write a file under a temporary name first. So an object of ours without a type gets one from its next name. */
static void write_type(struct draft *d)
{
    const struct ufs_write *w = d->w;
    bool foreign = *s3_headers_value(d->old, "content-type") && !*s3_headers_value(d->old, META "cv-write");
    const char *type = foreign || w->attributes.target.n ? NULL
                       : w->kind == UFS_WRITE_MKDIR      ? "application/x-directory"
                                                         : s3_content_type(w->key);
    if (!*s3_headers_value(d->h, "content-type"))
        s3_headers_add(d->h, "content-type: %s", type ? type : UNKNOWN_TYPE);
}

unsigned s3_meta_write(struct s3_headers *h, const struct ufs_write *w, const struct s3_headers *old, struct text start)
{
    char tag[17];
    struct draft d = {h, old, w, .limit = metadata_bytes(old, false) > METADATA_BYTES ? SIZE_MAX : METADATA_BYTES};
    for (const char *line = NULL; (line = s3_headers_next(old, line));)
        if (is_inherited(line, w, start) && !*s3_headers_value(h, line))
            s3_headers_add(h, "%s", line);
    write_mode_and_owners(&d);
    if (w->kind == UFS_WRITE_COPY && !(w->attributes.unchanged & UFS_TIME))
        write_time(&d, true);
    snprintf(tag, sizeof(tag), "%016" PRIx64, w->tag);
    if (has_room(&d, META "cv-write", strlen(tag)))
        s3_headers_add(h, META "cv-write: %s", tag);
    write_time(&d, false);
    write_xattrs(&d);
    write_type(&d);
    buf_fini(&d.xattrs);
    return d.left_out;
}
