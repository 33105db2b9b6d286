/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes a file's mode, owners, time and xattrs as object metadata (bucket_meta.h). */
#include "ufs/bucket/bucket_meta.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/syntax/xattr_list.h"
#include "base/syntax/object_header.h"
#include "ufs/ufs_content_type.h"
#include "ufs/ufs_url.h"

#define GOOGLE_META      "x-goog-meta-"
#define SEEN_MAX         120
#define NAME_BYTES       OBJECT_HEADER_NAME_BYTES
#define XATTR_READ_BYTES 8192
#define XATTR_BYTES      1700
#define S3FS_SYMLINK     (S_IFLNK | ACCESSPERMS)
#define UNKNOWN_TYPE     "application/octet-stream"

enum meaning { NO_MEANING, TIME, MODE, UID, GID, IS_SYMLINK, TARGET };

/* The names under which tools record attributes in an object's metadata. Of two entries with one meaning, the first row
 * counts. */
static const struct convention {
    const char *name;
    enum meaning meaning;
} conventions[] = {
    /* The names of Curvine, rclone and s3fs. */
    {"mtime", TIME},
    {"mode", MODE},
    {"uid", UID},
    {"gid", GID},
    /* The names of gcsfuse. */
    {"gcsfuse_mtime", TIME},
    {"gcsfuse_symlink_target", TARGET},
    /* The names of gsutil and gcloud storage. */
    {"goog-reserved-file-mtime", TIME},
    {"goog-reserved-posix-mode", MODE},
    {"goog-reserved-posix-uid", UID},
    {"goog-reserved-posix-gid", GID},
    {"goog-reserved-file-is-symlink", IS_SYMLINK},
    /* The names of blobfuse. */
    {"is_symlink", IS_SYMLINK},
};

/* ---- reading ---- */

static const struct convention *convention_of(const char *line)
{
    if (!ufs_begins(line, BUCKET_META))
        return NULL;
    line += strlen(BUCKET_META);
    for (const struct convention *c = conventions; c < conventions + array_size(conventions); c++)
        if (strncasecmp(line, c->name, strlen(c->name)) == 0 && line[strlen(c->name)] == ':')
            return c;
    return NULL;
}

/* Returns the value of the entry with this meaning, or "". */
static const char *metadata_value(const struct bucket_headers *seen, enum meaning meaning)
{
    const struct convention *best = conventions + array_size(conventions);
    const char *value = "";
    for (const char *line = NULL; (line = bucket_headers_next(seen, line));) {
        const struct convention *c = convention_of(line);
        if (c && c->meaning == meaning && c < best) {
            best = c;
            value = bucket_line_value(line);
        }
    }
    return value;
}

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
        if (ufs_begins(name, names[i]))
            return true;
    return false;
}

void bucket_meta_note(struct bucket_headers *seen, struct text name, struct text value)
{
    char lower[NAME_BYTES];
    bucket_lower(name, lower, sizeof(lower));
    bool google = ufs_begins(lower, GOOGLE_META);
    bool protects = ufs_begins(lower, BUCKET_ENCRYPTION) || ufs_begins(lower, BUCKET_CLASS) ||
                    ufs_begins(lower, BUCKET_TAGS) || ufs_begins(lower, BUCKET_CHECKSUM);
    seen->incomplete |= ufs_begins(lower, "x-amz-missing-meta"); /* S3 has left out metadata that is no valid header */
    if (!google && !ufs_begins(lower, BUCKET_META) && !(value.n && (protects || describes_content(lower))))
        return;
    if (name.n >= sizeof(lower) || seen->count >= SEEN_MAX)
        seen->incomplete = true;
    else
        bucket_headers_add(seen, "%s%s: " TEXT_FMT, google ? BUCKET_META : "",
                           lower + (google ? strlen(GOOGLE_META) : 0), TEXT_ARG(value));
}

void bucket_meta_note_entry(struct bucket_headers *seen, struct text name, struct text value)
{
    static const char *const ours[] = {"mtime", "mode", "uid", "gid", "xattr", "cv-write"};
    for (size_t i = 0; i < array_size(ours); i++)
        if (name.n == strlen(ours[i]) && strncasecmp(name.p, ours[i], name.n) == 0)
            name.p = ours[i];
    if (name.n + strlen(BUCKET_META) >= NAME_BYTES || seen->count >= SEEN_MAX)
        seen->incomplete = true;
    else
        bucket_headers_add(seen, BUCKET_META TEXT_FMT ": " TEXT_FMT, TEXT_ARG(name), TEXT_ARG(value));
}

void bucket_meta_describe(const struct bucket_headers *seen, struct buf *out)
{
    for (const char *line = NULL; (line = bucket_headers_next(seen, line));)
        if (!ufs_begins(line, BUCKET_META "cv-write:") && !ufs_begins(line, BUCKET_UNFINISHED))
            ufs_print(out, "%s\n", line);
}

int bucket_meta_parse(struct text description, struct bucket_headers *ret)
{
    for (const char *p = description.p, *end = p + description.n, *next; p < end; p = next + 1) {
        next = memchr(p, '\n', (size_t)(end - p));
        const char *colon = next ? memchr(p, ':', (size_t)(next - p)) : NULL;
        if (!colon || colon[1] != ' ' || colon - p >= NAME_BYTES ||
            ret->count >= OBJECT_HEADERS_MAX + OBJECT_HEADERS_ADDED ||
            !object_header_is_valid((struct text){p, (uint32_t)(colon - p)},
                                    (struct text){colon + 2, (uint32_t)(next - colon - 2)}))
            return -EINVAL;
        bucket_headers_add(ret, "%.*s", (int)(next - p), p);
    }
    return 0;
}

static uint64_t rfc3339_parse(struct text value)
{
    char text[48];
    int64_t s, ns = 0, unit = NS_PER_S;
    snprintf(text, sizeof(text), TEXT_FMT, TEXT_ARG(value));
    if (ufs_time_parse(text, &s) < 0 || llabs(s) >= INT64_MAX / (int64_t)NS_PER_S)
        return 0;
    for (const char *p = strchr(text, '.'); p && isdigit((unsigned char)*++p);)
        ns += (unit /= 10) * (*p - '0');
    return store_time_of(s * (int64_t)NS_PER_S + ns);
}

uint64_t bucket_time_parse(struct text value)
{
    if (value.n && memchr(value.p, 'T', value.n))
        return rfc3339_parse(value);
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

/* Parses a recorded mode. rclone writes octal and s3fs decimal, both without a prefix. The type bits show which it
 * is. */
static uint32_t mode_parse(const char *s)
{
    char *end;
    unsigned long decimal = strtoul(s, NULL, 10), octal = strtoul(s, &end, 8);
    /* s3fs's decimal mode of a symlink, which in octal would be a directory with the mode 1471. */
    if (*s != '0' && decimal == S3FS_SYMLINK)
        return S3FS_SYMLINK;
    if (!*end && has_type(octal))
        return (uint32_t)octal;
    if (has_type(decimal))
        return (uint32_t)decimal;
    return !*end && octal && octal <= ALLPERMS ? S_IFREG | (uint32_t)octal : 0;
}

void bucket_meta_read(const struct bucket_headers *seen, struct ufs_entry *entry)
{
    snprintf(entry->storage_class, sizeof(entry->storage_class), "%s", bucket_headers_value(seen, BUCKET_CLASS));
    entry->tag = strtoull(bucket_headers_value(seen, BUCKET_META "cv-write"), NULL, 16);
    entry->unfinished = *bucket_headers_value(seen, BUCKET_UNFINISHED);
    entry->has_xattrs = *bucket_headers_value(seen, BUCKET_META "xattr");
    entry->metadata = (struct ufs_metadata){
        .mode = mode_parse(metadata_value(seen, MODE)),
        .uid = (uint32_t)strtoul(metadata_value(seen, UID), NULL, 10),
        .gid = (uint32_t)strtoul(metadata_value(seen, GID), NULL, 10),
        .mtime_ns = bucket_time_parse(text_of(metadata_value(seen, TIME))),
    };
    if (*bucket_meta_target(seen) || strcasecmp(metadata_value(seen, IS_SYMLINK), "true") == 0)
        entry->metadata.mode = S_IFLNK | ACCESSPERMS;
}

const char *bucket_meta_target(const struct bucket_headers *seen)
{
    return metadata_value(seen, TARGET);
}

/* Returns the next quoted text, with its escapes \u00XX resolved in place, or NULL at the end. */
static char *next_quoted(char **at)
{
    strsep(at, "\"");
    char *text = strsep(at, "\""), *to = text;
    if (!*at)
        return NULL;
    for (const char *from = text; *from; to++) {
        bool escape = ufs_begins(from, "\\u00") && isxdigit((unsigned char)from[4]) && isxdigit((unsigned char)from[5]);
        *to = (char)(escape ? (int)strtol((char[]){from[4], from[5], 0}, NULL, 16) : *from);
        from += escape ? strlen("\\u0000") : 1;
    }
    *to = '\0';
    return text;
}

static void each_xattr(const struct bucket_headers *seen, void (*each)(void *arg, const struct ufs_xattr *x), void *arg)
{
    char json[XATTR_READ_BYTES], *at = json;
    unsigned char value[XATTR_READ_BYTES];
    snprintf(json, sizeof(json), "%s", bucket_headers_value(seen, BUCKET_META "xattr"));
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

void bucket_meta_read_xattrs(const struct bucket_headers *seen, struct buf *list)
{
    each_xattr(seen, list_xattr, list);
}

bool bucket_meta_hides_md5(const struct bucket_headers *seen)
{
    const char *how = bucket_headers_value(seen, BUCKET_ENCRYPTION);
    return *how && strcmp(how, "AES256") != 0;
}

/* ---- writing ---- */

/* The metadata of a new object, while it is being built. */
struct new_metadata {
    struct bucket_headers *h;
    const struct bucket_headers *old;
    const struct ufs_write *w;
    struct buf xattrs;
    size_t limit;
    bool rfc3339;
    unsigned left_out;
};

/* Returns the size of the metadata, as the service counts it. Some services count the prefix of each name. */
static size_t metadata_bytes(const struct bucket_headers *h, bool with_prefix)
{
    size_t n = 0;
    for (const char *line = NULL; (line = bucket_headers_next(h, line));)
        if (ufs_begins(line, BUCKET_META))
            n += strlen(line) - strlen(": ") - (with_prefix ? 0 : strlen(BUCKET_META));
    return n;
}

static bool has_space(const struct new_metadata *d, const char *name, size_t value_bytes)
{
    return metadata_bytes(d->h, true) + strlen(name) + value_bytes <= d->limit;
}

static bool add_xattr(struct new_metadata *d, const struct ufs_xattr *x, bool inherited)
{
    unsigned char value[2 * XATTR_READ_BYTES];
    struct buf pair cleanup(buf_fini) = {};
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
        (inherited ||
         (d->xattrs.n <= XATTR_BYTES && has_space(d, BUCKET_META "xattr", d->xattrs.n + strlen("%7B%7D")))))
        return true;
    d->xattrs.n = before;
    return false;
}

static void inherit_xattr(void *arg, const struct ufs_xattr *x)
{
    struct new_metadata *d = arg;
    const struct ufs_attributes *a = &d->w->attributes;
    for (unsigned i = 0; i < a->xattr_count; i++)
        if (text_equal(a->xattrs[i].name, x->name) && ufs_sets_xattr(a, x->name))
            return;
    d->left_out += ufs_keeps_xattr(a, x->name) && !add_xattr(d, x, true);
}

static void write_xattrs(struct new_metadata *d)
{
    const struct ufs_attributes *a = &d->w->attributes;
    if (*bucket_headers_value(d->h, BUCKET_META "xattr"))
        return;
    each_xattr(d->old, inherit_xattr, d);
    for (unsigned i = 0; i < a->xattr_count; i++)
        if (!d->old->count || ufs_sets_xattr(a, a->xattrs[i].name))
            d->left_out += !add_xattr(d, &a->xattrs[i], false);
    if (d->xattrs.n)
        bucket_headers_add(d->h, BUCKET_META "xattr: %%7B%.*s%%7D", (int)d->xattrs.n, (char *)d->xattrs.p);
}

static bool has_same_content(const struct ufs_write *w)
{
    return w->kind == UFS_WRITE_COPY || w->attributes.unchanged & UFS_TIME ||
           (w->attributes.description.n && !w->attributes.new_content);
}

/* Returns whether the new object keeps the old mode unchanged. New content loses the set-ID bits, as on a disk. A
 * symlink stays one, even where it is shown as a file. */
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
    if (ufs_begins(line, BUCKET_META "cv-write:"))
        return false;
    /* Not inherited by new content, since rclone's checksum is of the old bytes. */
    if (ufs_begins(line, BUCKET_META "md5chksum:"))
        return has_same_content(w);
    const struct convention *c = convention_of(line);
    switch (c ? c->meaning : NO_MEANING) {
    case MODE: return keeps_mode(w, mode_parse(value));
    case UID: return !a->mode || a->unchanged & UFS_UID;
    case GID: return !a->mode || a->unchanged & UFS_GID;
    case TIME: return !a->mtime_ns || a->unchanged & UFS_TIME;
    case IS_SYMLINK: return a->target.n || has_same_content(w);
    case TARGET: return a->target.n ? text_equal(a->target, text_of(value)) : has_same_content(w);
    case NO_MEANING: break;
    }
    if (ufs_begins(line, BUCKET_META "xattr:"))
        return a->unchanged & UFS_XATTRS || (!a->xattr_count && !a->removes_xattrs);
    /* All bytes are new, so the old encoding does not apply. */
    if (ufs_begins(line, "content-encoding:") && !has_same_content(w) && !w->from.key.n)
        return strcmp(value, "gzip") == 0 && start.n >= 2 && memcmp(start.p, "\x1f\x8b", 2) == 0;
    if (ufs_begins(line, "content-type:") && strcmp(value, UNKNOWN_TYPE) == 0)
        return false; /* write_type() decides about the content type */
    return ufs_begins(line, BUCKET_META) || describes_content(line);
}

/* Adds the mode, uid and gid to the metadata, always together, as other tools expect. If the previous object had none,
 * the new one gets none either, unless a program has set one of them. */
static void write_mode_and_owners(struct new_metadata *d)
{
    const struct ufs_attributes *a = &d->w->attributes;
    const unsigned all = UFS_MODE | UFS_UID | UFS_GID;
    bool none_set = d->old->count && (a->unchanged & all) == all;
    if (!a->mode || (none_set && !*bucket_headers_value(d->old, BUCKET_META "mode")))
        return;
    if (!*bucket_headers_value(d->h, BUCKET_META "mode"))
        bucket_headers_add(d->h, BUCKET_META "mode: 0%o", a->mode);
    if (!none_set && !*bucket_headers_value(d->h, BUCKET_META "uid"))
        bucket_headers_add(d->h, BUCKET_META "uid: %u", a->uid);
    if (!none_set && !*bucket_headers_value(d->h, BUCKET_META "gid"))
        bucket_headers_add(d->h, BUCKET_META "gid: %u", a->gid);
}

static void print_time(int64_t ns, bool rfc3339, char *out, size_t size)
{
    const int64_t unit = NS_PER_S;
    const time_t s = ns / unit - (ns % unit < 0);
    struct tm tm;
    if (rfc3339) {
        const size_t n = strftime(out, size, "%Y-%m-%dT%H:%M:%S", gmtime_r(&s, &tm));
        snprintf(out + n, size - n, ".%09uZ", (unsigned)((ns % unit + unit) % unit));
    } else {
        snprintf(out, size, "%s%lld.%09u", ns < 0 ? "-" : "", llabs(ns / unit), (unsigned)llabs(ns % unit));
    }
}

static void write_time(struct new_metadata *d, bool needed)
{
    char text[48];
    print_time(store_time_ns(d->w->attributes.mtime_ns), d->rfc3339, text, sizeof(text));
    if (d->w->attributes.mtime_ns && !*bucket_headers_value(d->h, BUCKET_META "mtime") &&
        (needed || has_space(d, BUCKET_META "mtime", strlen(text))))
        bucket_headers_add(d->h, BUCKET_META "mtime: %s", text);
}

/* Adds the content type, guessed from the key unless another program has set one. Programs often write a file under a
 * temporary name first. So an object of ours without a type gets one when it is renamed. */
static void write_type(struct new_metadata *d)
{
    const struct ufs_write *w = d->w;
    bool foreign =
        *bucket_headers_value(d->old, "content-type") && !*bucket_headers_value(d->old, BUCKET_META "cv-write");
    const char *type = foreign || w->attributes.target.n ? NULL
                       : w->kind == UFS_WRITE_MKDIR      ? "application/x-directory"
                                                         : ufs_content_type(w->key);
    if (!*bucket_headers_value(d->h, "content-type"))
        bucket_headers_add(d->h, "content-type: %s", type ? type : UNKNOWN_TYPE);
}

void bucket_meta_write(struct bucket_headers *h, struct ufs_change *c, const struct bucket_headers *old,
                       const struct bucket_meta_rules *rules)
{
    const struct ufs_write *w = &c->w;
    const bool allows_more = metadata_bytes(old, false) > rules->bytes && !rules->trims;
    struct new_metadata d = {h, old, w, .limit = allows_more ? SIZE_MAX : rules->bytes, .rfc3339 = rules->rfc3339};
    char tag[17];
    for (const char *line = NULL; (line = bucket_headers_next(old, line));) {
        if (!is_inherited(line, w, rules->start) || *bucket_headers_value(h, line))
            continue;
        if (rules->trims && ufs_begins(line, BUCKET_META) &&
            !has_space(&d, line, sizeof(BUCKET_META "cv-write") + sizeof(tag)))
            ufs_change_drop(c, line);
        else
            bucket_headers_add(h, "%s", line);
    }
    write_mode_and_owners(&d);
    if (w->kind == UFS_WRITE_COPY && !(w->attributes.unchanged & UFS_TIME))
        write_time(&d, true);
    snprintf(tag, sizeof(tag), "%016" PRIx64, w->tag);
    if (has_space(&d, BUCKET_META "cv-write", strlen(tag)))
        bucket_headers_add(h, BUCKET_META "cv-write: %s", tag);
    write_time(&d, false);
    write_xattrs(&d);
    write_type(&d);
    buf_fini(&d.xattrs);
    c->xattrs_left_out = d.left_out;
}
