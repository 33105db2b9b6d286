/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on multipart uploads, except completion (s3_complete.c). */
#include <strings.h>

#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"
#include "gateway/s3/s3_staging.h"
#include "wire/objects.h"

#define PAGE_MAX 1000u

/* ---- beginning and aborting ---- */

/* Chooses the upload's checksum from the headers. Only the CRCs of parts can be combined into a checksum of the whole
 * object. CRC64NVME has only that type. */
static int choose_checksum(struct call *c, struct record *record)
{
    const char *algorithm = call_header(c, "x-amz-checksum-algorithm"), *type = call_header(c, "x-amz-checksum-type");
    const enum checksum_kind kind = checksum_named(algorithm);
    if (!kind)
        return algorithm || type ? refuse(c, InvalidRequest, "x-amz-checksum-algorithm must name a known checksum") : 0;
    const bool whole = type ? strcasecmp(type, "FULL_OBJECT") == 0 : kind == CHECKSUM_CRC64NVME;
    if (whole ? !checksum_infos[kind].polynomial
              : kind == CHECKSUM_CRC64NVME || (type && strcasecmp(type, "COMPOSITE") != 0))
        return refuse(c, InvalidRequest, "%s has no x-amz-checksum-type %s", checksum_infos[kind].name, type);
    type = whole ? "FULL_OBJECT" : "COMPOSITE";
    fields_set(&record->fields, c->arena, FIELD_ALGORITHM, checksum_infos[kind].name);
    fields_set(&record->fields, c->arena, FIELD_TYPE, type);
    exchange_reply(c->x, "x-amz-checksum-algorithm", checksum_infos[kind].name);
    exchange_reply(c->x, "x-amz-checksum-type", type);
    return 0;
}

int s3_create_upload(struct call *c)
{
    struct buf out cleanup(buf_fini) = {};
    struct record record = {};
    struct upload u;
    if (c->at.directory)
        return refuse(c, DirectoryObjectContainsData,
                      "a key that ends with a slash is a directory, and has no content");
    int r = record_of_request(c, &record);
    if (r < 0 || (r = s3_tags_of_request(c, &record)) < 0 || (r = choose_checksum(c, &record)) < 0 ||
        (r = object_condition(c, &(struct condition){})) < 0 || (r = upload_create(c, &record, &u)) < 0)
        return r;
    xml_put(&out, "Bucket", c->at.bucket);
    xml_put(&out, "Key", c->at.key);
    xml_put(&out, "UploadId", u.id);
    return call_respond_xml(c, "InitiateMultipartUploadResult", &out);
}

int s3_abort_upload(struct call *c)
{
    struct upload u;
    if (header_of(c->x, "x-amz-if-match-initiated-time"))
        return refuse(c, NotImplemented, "an abort takes no condition");
    int r = upload_find(c, &u);
    if (r < 0 || ((r = upload_end(c, &u, true)) < 0 && r != -ENOENT))
        return r;
    return call_respond(c, 204);
}

/* ---- parts ---- */

int s3_upload_part_begin(struct call *c)
{
    struct upload u;
    int r = upload_find(c, &u);
    if (r < 0 || (r = payload_expect_content(c, PART_BYTES_MAX)) < 0)
        return r;
    if (!c->payload.kind && equals(u.type, "COMPOSITE"))
        return refuse(c, InvalidRequest, "each part of this upload needs its %s", checksum_infos[u.kind].header);
    payload_compute(c, u.kind);
    if (u.kind && c->payload.kind != u.kind)
        return refuse(c, InvalidRequest, "the parts of this upload have checksums of the kind %s",
                      checksum_infos[u.kind].name);
    return part_begin(c, &u, c->part_number);
}

int s3_upload_part(struct call *c)
{
    int r = part_end(c);
    if (r < 0)
        return r;
    payload_reply(c);
    return call_respond(c, 200);
}

static int read_source_range(struct call *c, uint64_t size, uint64_t *ret_offset, uint64_t *ret_length)
{
    const char *header = call_header(c, "x-amz-copy-source-range");
    uint64_t first = 0, last = size - 1;
    if (header) {
        char *to = begins(header, "bytes=") ? arena_copy(c->arena, text_of(header + strlen("bytes="))) : NULL;
        const char *from = strsep(&to, "-");
        if (!parse_number(from, &first) || !parse_number(to, &last) || first > last || last >= size)
            return refuse(c, InvalidArgument,
                          "x-amz-copy-source-range must be bytes=FIRST-LAST, within the source's %llu bytes",
                          (unsigned long long)size);
    }
    *ret_offset = first;
    *ret_length = last + 1 - first;
    return *ret_length > PART_BYTES_MAX ? refuse(c, EntityTooLarge, "a part has at most 5 GiB") : 0;
}

static int copy_part(struct call *c, struct buf *out)
{
    const struct payload *p = &c->payload;
    int r = payload_copy(c, c->source, c->source_offset);
    if (r < 0 || (r = part_end(c)) < 0)
        return r;
    s3_put_copied(out, p->etag, p->kind, p->checksum);
    return 0;
}

static int put_reference(struct call *c, struct buf *out)
{
    s3_put_copied(out, c->payload.etag, CHECKSUM_NONE, NULL);
    return 0;
}

static bool store_may_copy(const struct call *c, const struct upload *u, const struct place *from,
                           const struct object *o)
{
    return o->tag.saved && o->attr.flags & CURVINE_BUCKET_FIRST && o->size >= PART_BYTES_MIN && !u->kind &&
           from->bucket_attr.inode == c->at.bucket_attr.inode;
}

int s3_copy_part(struct call *c)
{
    struct upload u = {};
    struct place from;
    struct object *source = NULL;
    uint64_t length;
    const int opened = s3_find_source(c, false, &from, &source);
    /* Report the errors in the same order as S3 does. */
    int r = c->fault.code == S3_InvalidArgument ? opened : upload_find(c, &u);
    if (r < 0 || (r = opened) < 0 || (r = read_source_range(c, source->size, &c->source_offset, &length)) < 0)
        return r;
    if (store_may_copy(c, &u, &from, source)) {
        r = part_refer(c, &u, &source->attr, c->source_offset, length);
        return r < 0 ? r : call_respond_patiently(c, "CopyPartResult", false, put_reference);
    }
    if ((r = s3_find_source(c, true, &from, &source)) < 0 ||
        (r = read_source_range(c, source->size, &c->source_offset, &length)) < 0)
        return r;
    payload_expect_copy(c, length, u.kind);
    r = part_begin(c, &u, c->part_number);
    return r < 0 ? r : call_respond_patiently(c, "CopyPartResult", true, copy_part);
}

/* ---- listings ---- */

static void put_upload_details(struct buf *out, uint32_t uid, const struct record *record)
{
    call_put_owner(out, "Initiator", uid);
    call_put_owner(out, "Owner", uid);
    xml_put(out, "StorageClass", fields_get(&record->fields, FIELD_CLASS) ?: "STANDARD");
    xml_put(out, "ChecksumAlgorithm", fields_get(&record->fields, FIELD_ALGORITHM));
    xml_put(out, "ChecksumType", fields_get(&record->fields, FIELD_TYPE));
}

int s3_list_parts(struct call *c)
{
    struct buf out cleanup(buf_fini) = {};
    struct parts parts cleanup(parts_fini) = {};
    struct upload u;
    uint64_t limit = PAGE_MAX, after = 0, last = 0;
    uint32_t i = 0;
    int r = call_number(c, "max-parts", &limit);
    if (r < 0 || (r = call_number(c, "part-number-marker", &after)) < 0 || (r = upload_find(c, &u)) < 0 ||
        (r = parts_load(c, &u, &parts)) < 0)
        return r;
    limit = min(limit, (uint64_t)PAGE_MAX);
    xml_put(&out, "Bucket", c->at.bucket);
    xml_put(&out, "Key", c->at.key);
    xml_put(&out, "UploadId", u.id);
    put_upload_details(&out, u.attr.uid, &u.record);
    xml_put_number(&out, "PartNumberMarker", after);
    xml_put_number(&out, "MaxParts", limit);
    while (i < parts.count && part_at(&parts, i)->number <= after)
        i++;
    for (; i < parts.count && limit; i++, limit--) {
        const struct part *p = part_at(&parts, i);
        put(&out, "<Part>");
        xml_put_number(&out, "PartNumber", last = p->number);
        xml_put_time(&out, "LastModified", p->time_ns);
        xml_put_etag(&out, p->etag);
        xml_put_number(&out, "Size", p->size);
        if (u.kind)
            xml_put(&out, checksum_infos[u.kind].element, p->checksum);
        put(&out, "</Part>");
    }
    xml_put_number(&out, "NextPartNumberMarker", last);
    xml_put(&out, "IsTruncated", i < parts.count && last ? "true" : "false");
    return call_respond_xml(c, "ListPartsResult", &out);
}

struct found_upload {
    const char *key, *id;
    struct record record;
    uint32_t uid;
};

static int by_key_and_id(const void *a, const void *b)
{
    const struct found_upload *p = a, *q = b;
    int order = strcmp(p->key, q->key);
    return order ? order : strcmp(p->id, q->id);
}

/* Collects the uploads in one staging directory. The uploads of other users are not readable, and are left out. */
static int gather_uploads(struct call *c, const char *home, const char *prefix, struct buf *all)
{
    struct curvine_attr attr;
    int r = files_stat(c->cv, arena_printf(c->arena, "%s/" STAGING_NAME, home), &attr);
    struct client_listing d cleanup(client_listing_fini) = {.cv = c->cv, .inode = r == 0 ? attr.inode : 0};
    while (r >= 0 && (r = client_listing_next(&d)) > 0) {
        struct found_upload u = {.id = arena_copy(c->arena, text_of(d.name)), .uid = d.attr->uid};
        int got = upload_id_is_valid(u.id) ? record_get(c->x->account, d.attr, c->arena, &u.record) : -ENOENT;
        if (got < 0 && !files_is_missing(got) && got != -EACCES)
            return got;
        u.key = got == 0 ? arena_decode(c->arena, text_of(fields_get(&u.record.fields, FIELD_KEY)), false) : NULL;
        if (u.key && *u.key && begins(u.key, prefix))
            must(buf_append(all, &u, sizeof(u)));
    }
    return files_is_missing(r) || curvine_errno(r) == EACCES ? 0 : r;
}

static int gather_uploads_along_prefix(struct call *c, const char *prefix, struct buf *all)
{
    int r = gather_uploads(c, c->at.bucket_path, prefix, all);
    for (const char *slash = prefix; r == 0 && (slash = strchr(slash, '/')); slash++) {
        const struct text directory = {prefix, (uint32_t)(slash - prefix)};
        if (directory.n > KEY_MAX || files_path_fault(directory))
            break;
        r = gather_uploads(c, arena_printf(c->arena, "%s/" TEXT_FMT, c->at.bucket_path, TEXT_ARG(directory)), prefix,
                           all);
    }
    if (all->n)
        qsort(all->p, all->n / sizeof(struct found_upload), sizeof(struct found_upload), by_key_and_id);
    return r;
}

static void put_upload(struct call *c, struct buf *out, const struct found_upload *u)
{
    put(out, "<Upload>");
    call_put_key(c, out, "Key", u->key);
    xml_put(out, "UploadId", u->id);
    xml_put_time(out, "Initiated", upload_began_ns(u->id));
    put_upload_details(out, u->uid, &u->record);
    put(out, "</Upload>");
}

int s3_list_uploads(struct call *c)
{
    struct buf out cleanup(buf_fini) = {}, all cleanup(buf_fini) = {}, prefixes cleanup(buf_fini) = {};
    const char *prefix = call_param(c, "prefix"), *delimiter = call_param(c, "delimiter");
    const struct found_upload after = {call_param(c, "key-marker"), call_param(c, "upload-id-marker")};
    struct found_upload last = {"", ""};
    uint64_t limit = PAGE_MAX, count = 0;
    bool truncated = false;
    int r = call_number(c, "max-uploads", &limit);
    if (r == 0 && *after.key && *after.id && !upload_id_is_valid(after.id))
        r = refuse(c, InvalidArgument, "upload-id-marker is no id of an upload");
    if (r < 0 || (r = call_check_encoding(c)) < 0 || (r = gather_uploads_along_prefix(c, prefix, &all)) < 0)
        return r;
    limit = min(limit, (uint64_t)PAGE_MAX);
    for (size_t i = 0; limit && i < all.n / sizeof(last); i++) {
        struct found_upload u = ((const struct found_upload *)all.p)[i];
        const char *delimiter_at = *delimiter ? strstr(u.key + strlen(prefix), delimiter) : NULL;
        if (delimiter_at)
            u = (struct found_upload){
                arena_copy(c->arena, (struct text){u.key, (uint32_t)(delimiter_at - u.key + strlen(delimiter))}), ""};
        if ((*after.id ? by_key_and_id(&u, &after) : strcmp(u.key, after.key)) <= 0 ||
            (delimiter_at && equals(u.key, last.key)))
            continue;
        if ((truncated = count++ == limit))
            break;
        last = (struct found_upload){u.key, ((const struct found_upload *)all.p)[i].id};
        delimiter_at ? call_put_common_prefix(c, &prefixes, u.key) : put_upload(c, &out, &u);
    }
    put_text(&out, text_in(&prefixes));
    xml_put(&out, "Bucket", c->at.bucket);
    call_put_key(c, &out, "Prefix", prefix);
    call_put_key(c, &out, "Delimiter", *delimiter ? delimiter : NULL);
    call_put_key(c, &out, "KeyMarker", after.key);
    xml_put(&out, "UploadIdMarker", after.id);
    call_put_key(c, &out, "NextKeyMarker", truncated ? last.key : "");
    xml_put(&out, "NextUploadIdMarker", truncated ? last.id : "");
    xml_put_number(&out, "MaxUploads", limit);
    xml_put(&out, "EncodingType", param_of(c->x, "encoding-type"));
    xml_put(&out, "IsTruncated", truncated ? "true" : "false");
    return call_respond_xml(c, "ListMultipartUploadsResult", &out);
}
