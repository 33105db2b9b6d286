/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and rewrites the text records that hold a file's S3 metadata: ETag, headers, tags and checksums
 * (object_record.h). */
#include "attachment/object_record.h"

#include <ctype.h>

#include "base/cleanup.h"

#define PART_MIN     (5ull << 20)
#define PARTS_MAX    10000u
#define SUM_TEXT_MAX 64u
#define CHECKSUM     "x-amz-checksum-"

/* The storage classes of S3. The indexes are stored, so new names go at the end. */
static const char *const classes[] = {
    "STANDARD",   "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER",
    "GLACIER_IR", "DEEP_ARCHIVE",       "OUTPOSTS",    "SNOW",       "EXPRESS_ONEZONE"};

/* The algorithms that every store with checksums supports. */
static const struct {
    const char *algorithm, *header;
} checksums[] = {{"CRC32", CHECKSUM "crc32"},
                 {"CRC32C", CHECKSUM "crc32c"},
                 {"CRC64NVME", CHECKSUM "crc64nvme"},
                 {"SHA1", CHECKSUM "sha1"},
                 {"SHA256", CHECKSUM "sha256"}};

uint32_t object_class_number(const char *name)
{
    for (uint32_t n = 1; *name && n < array_size(classes); n++)
        if (strcmp(name, classes[n]) == 0)
            return n;
    return 0;
}

const char *object_class_name(uint32_t number)
{
    return classes[number < array_size(classes) ? number : 0];
}

bool object_header_is_kept(struct text name)
{
    static const char *const names[] = {"cache-control",
                                        "content-disposition",
                                        "content-encoding",
                                        "content-language",
                                        "content-type",
                                        "expires",
                                        "x-amz-storage-class",
                                        "x-amz-server-side-encryption",
                                        "x-amz-server-side-encryption-aws-kms-key-id",
                                        "x-amz-server-side-encryption-bucket-key-enabled",
                                        "x-amz-server-side-encryption-context",
                                        "x-amz-website-redirect-location"};
    const struct text meta = TEXT("x-amz-meta-");
    for (size_t n = 0; n < array_size(names); n++)
        if (text_equal(name, text_of(names[n])))
            return true;
    return name.n >= meta.n && memcmp(name.p, meta.p, meta.n) == 0;
}

/* Removes the text up to the first separator from *rest and returns it. The separator is dropped. */
static struct text split_off(struct text *rest, char separator)
{
    if (!rest->n)
        return TEXT("");
    const char *end = memchr(rest->p, separator, rest->n);
    const struct text first = {rest->p, end ? (uint32_t)(end - rest->p) : rest->n};
    *rest = end ? (struct text){end + 1, rest->n - first.n - 1} : TEXT("");
    return first;
}

static bool next_field(struct text *rest, struct text *ret_name, struct text *ret_value)
{
    if (!rest->n)
        return false;
    *ret_value = split_off(rest, '\n');
    *ret_name = split_off(ret_value, ':');
    if (ret_value->n && ret_value->p[0] == ' ')
        split_off(ret_value, ' ');
    return true;
}

static struct text field_of(struct text lines, const char *wanted)
{
    for (struct text name, value; next_field(&lines, &name, &value);)
        if (text_equal(name, text_of(wanted)))
            return value;
    return TEXT("");
}

bool object_record_has(struct text record, const char *field)
{
    return field_of(record, field).n;
}

uint32_t object_record_class(struct text record)
{
    const struct text name = field_of(record, "x-amz-storage-class");
    for (uint32_t n = 1; n < array_size(classes); n++)
        if (text_equal(name, text_of(classes[n])))
            return n;
    return 0;
}

static uint64_t number_of(struct text digits)
{
    uint64_t number = 0;
    for (uint32_t n = 0; n < digits.n && n < 18 && isdigit((unsigned char)digits.p[n]); n++)
        number = 10 * number + (uint64_t)(digits.p[n] - '0');
    return number;
}

uint64_t object_record_part_bytes(struct text record, uint64_t size)
{
    if (object_record_has(record, FIELD_INHERITED))
        return 0;
    const struct text parts = field_of(record, FIELD_PARTS);
    const uint64_t bytes = parts.n ? number_of(parts) : size;
    return record.n && bytes >= PART_MIN && bytes <= OBJECT_PUT_MAX && size <= bytes * PARTS_MAX ? bytes : 0;
}

bool object_record_part_sums(struct text record, uint64_t parts, struct object_part_sums *ret)
{
    struct text tag = split_off(&record, '\n');
    split_off(&tag, ' ');
    const struct text algorithm = split_off(&tag, ' '), values = field_of(record, FIELD_PART_SUMS);
    const uint32_t stride = split_off(&(struct text){values.p, values.n}, ',').n + 1;
    if (stride == 1 || stride > SUM_TEXT_MAX || values.n != parts * stride)
        return false;
    for (uint32_t n = 0; n < values.n; n++)
        if (!isalnum((unsigned char)values.p[n]) && !memchr("+/=,", values.p[n], 4))
            return false;
    for (size_t n = 0; n < array_size(checksums); n++)
        if (text_equal(algorithm, text_of(checksums[n].algorithm))) {
            *ret = (struct object_part_sums){checksums[n].algorithm, checksums[n].header,
                                             text_equal(tag, TEXT("COMPOSITE")) ? "COMPOSITE" : "FULL_OBJECT", values.p,
                                             stride};
            return true;
        }
    return false;
}

/* Returns whether the text is printable. Anybody who may write a file may set its record, so a value must not inject
 * a second line. */
static bool is_printable(struct text t)
{
    for (uint32_t n = 0; n < t.n; n++)
        if ((unsigned char)t.p[n] < ' ' && t.p[n] != '\t')
            return false;
    return true;
}

static int add_line(struct buf *out, struct text name, const char *colon, struct text value)
{
    if (!is_printable(name) || !is_printable(value))
        return 0;
    return min(buf_printf(out, TEXT_FMT "%s" TEXT_FMT "\n", TEXT_ARG(name), colon, TEXT_ARG(value)), 0);
}

int object_record_to_description(struct text record, bool whole, struct buf *out)
{
    struct text tag = split_off(&record, '\n');
    split_off(&tag, ' ');
    const struct text algorithm = split_off(&tag, ' '), checksum = field_of(record, FIELD_CHECKSUM);
    int r =
        field_of(record, "content-type").n ? 0 : add_line(out, TEXT("content-type"), ": ", TEXT("binary/octet-stream"));
    for (size_t n = 0; r == 0 && n < array_size(checksums); n++)
        if (whole && checksum.n && text_equal(tag, TEXT("FULL_OBJECT")) &&
            text_equal(algorithm, text_of(checksums[n].algorithm)))
            r = add_line(out, text_of(checksums[n].header), ": ", checksum);
    for (struct text name, value; r == 0 && next_field(&record, &name, &value);)
        if (text_equal(name, TEXT(FIELD_TAGS)))
            r = add_line(out, TEXT("x-amz-tagging"), ": ", value);
        else if (object_header_is_kept(name))
            r = add_line(out, name, ": ", value);
    return r;
}

int object_record_of_description(struct text description, struct text etag, struct buf *out)
{
    struct text checksum = {};
    int r = buf_printf(out, TEXT_FMT, TEXT_ARG(etag));
    for (size_t n = 0; r >= 0 && !checksum.n && n < array_size(checksums); n++)
        if ((checksum = field_of(description, checksums[n].header)).n)
            r = buf_printf(out, " %s %s", checksums[n].algorithm,
                           memchr(checksum.p, '-', checksum.n) ? "COMPOSITE" : "FULL_OBJECT");
    r = r < 0 ? r : buf_append(out, "\n", 1);
    if (r == 0 && checksum.n)
        r = add_line(out, TEXT(FIELD_CHECKSUM), ":", checksum);
    for (struct text name, value; r == 0 && next_field(&description, &name, &value);)
        if (text_equal(name, TEXT("x-amz-tagging")) && value.n)
            r = add_line(out, TEXT(FIELD_TAGS), ":", value);
        else if (object_header_is_kept(name))
            r = add_line(out, name, ":", value);
    return r;
}

int object_record_inherit(struct text record, bool with_encoding, struct buf *out)
{
    split_off(&record, '\n');
    int r = min(buf_printf(out, "\n" FIELD_INHERITED ":1\n"), 0);
    for (struct text name, value; r == 0 && next_field(&record, &name, &value);) {
        const bool of_old_content = text_equal(name, TEXT("x-amz-meta-md5chksum")) || /* rclone writes this header */
                                    (!with_encoding && text_equal(name, TEXT("content-encoding")));
        if (text_equal(name, TEXT(FIELD_TAGS)) || (object_header_is_kept(name) && !of_old_content))
            r = add_line(out, name, ":", value);
    }
    return r;
}

static int with_field(struct text record, const char *field, struct text wanted, struct buf *out)
{
    const struct text tag = split_off(&record, '\n');
    int r = min(buf_printf(out, TEXT_FMT "\n", TEXT_ARG(tag)), 0);
    for (struct text name, value; r == 0 && next_field(&record, &name, &value);)
        if (!text_equal(name, text_of(field)))
            r = add_line(out, name, ":", value);
    return r == 0 && wanted.n ? add_line(out, text_of(field), ":", wanted) : r;
}

int object_record_with_tags(struct text record, struct text other, struct buf *out)
{
    return with_field(record, FIELD_TAGS, field_of(other, FIELD_TAGS), out);
}

int object_record_with_xattrs(struct text record, struct text other, bool are_old, struct buf *out)
{
    struct buf b cleanup(buf_fini) = {};
    int r = with_field(record, FIELD_XATTRS, field_of(other, FIELD_XATTRS), &b);
    return r
               ?: with_field((struct text){(const char *)b.p, (uint32_t)b.n}, FIELD_OLD_XATTRS,
                             text_of(are_old ? "1" : ""), out);
}
