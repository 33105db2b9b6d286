/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the requests that write to S3, and interprets their responses. In listings of parts and uploads, x->token
 * holds a struct s3_marker. */
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>

#include "ufs/s3/s3.h"
#include "ufs/s3/s3_parts.h"
#include "attachment/object_record.h"

#define BEFORE_CRC "\r\n0\r\n" BUCKET_CHECKSUM "crc32:"

enum { COPIES = 1, OF_UPLOAD = 2, NUMBERED = 4, OPTIONAL = 8 };

static const struct row {
    struct bucket_kind_row kind;
    unsigned has;
    const char *last_tag;
} rows[UFS_WRITE_KINDS] = {
    [UFS_WRITE_PUT] = {{"PUT", UFS_PUT}},
    [UFS_WRITE_COPY] = {{"PUT", UFS_PUT}, COPIES | OPTIONAL, "</ETag>"},
    [UFS_WRITE_DELETE] = {{"DELETE", UFS_DELETE}},
    [UFS_WRITE_MKDIR] = {{"PUT", UFS_PUT}},
    [UFS_WRITE_BEGIN] = {{"POST", UFS_POST}, 0, "</UploadId>"},
    [UFS_WRITE_PART] = {{"PUT", UFS_PUT}, OF_UPLOAD | NUMBERED},
    [UFS_WRITE_PART_COPY] = {{"PUT", UFS_PUT}, COPIES | OF_UPLOAD | NUMBERED | OPTIONAL, "</ETag>"},
    [UFS_WRITE_LIST_PARTS] = {{"GET", UFS_LIST}, OF_UPLOAD | OPTIONAL, "</ListPartsResult>"},
    [UFS_WRITE_COMPLETE] = {{"POST", UFS_POST}, OF_UPLOAD, "</ETag>"},
    [UFS_WRITE_ABORT] = {{"DELETE", UFS_DELETE}, OF_UPLOAD},
    [UFS_WRITE_LIST_UPLOADS] = {{"GET", UFS_LIST}, OPTIONAL, "</ListMultipartUploadsResult>"},
};

static const struct s3_marker first_page;

/* Adds the prefix of a listing of uploads. A directory bucket takes only a prefix that ends with a slash.
 * s3_parts_take_page() leaves out the other keys. */
static void add_prefix(struct bucket_write *x)
{
    struct buf prefix cleanup(buf_fini) = {};
    const char *key = x->job->key, *slash = strrchr(key, '/');
    const size_t n = !bucket_is_directory_bucket(bucket_of(x->job)->name) ? strlen(key)
                     : slash                                              ? (size_t)(slash + 1 - key)
                                                                          : 0;
    ufs_print(&prefix, "%.*s", (int)n, key);
    ufs_print_field(&x->call.query, "prefix", ufs_string(&prefix));
}

static void build_query(struct bucket_write *x, unsigned has)
{
    const struct ufs_write *w = x->w;
    const struct s3_marker *marker = x->token.n ? (const void *)x->token.p : &first_page;
    const bool uploads = w->kind == UFS_WRITE_LIST_UPLOADS;
    struct buf *q = &x->call.query;
    if (has & NUMBERED)
        ufs_print(q, "partNumber=%u", w->number);
    ufs_print_field(q, uploads ? "key-marker" : "part-number-marker", marker->at);
    if (uploads)
        add_prefix(x);
    ufs_print_field(q, "upload-id-marker", marker->upload_id);
    ufs_print_field(q, "uploadId", has & OF_UPLOAD ? w->upload_id.p : NULL);
    if (uploads || w->kind == UFS_WRITE_BEGIN)
        ufs_print(q, "%suploads=", q->n ? "&" : "");
}

static void add_source(struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    struct bucket_headers *h = &x->call.headers;
    struct buf key cleanup(buf_fini) = {};
    ufs_print_encoded(&key, x->from_key, true);
    bucket_headers_add(h, "x-amz-copy-source: /%s/%s", x->from_bucket, (char *)key.p);
    bool takes_condition = w->kind == UFS_WRITE_COPY || !s3_of(x->job)->service->no_part_source_condition;
    if (takes_condition && w->from.identity && *w->from.identity->etag)
        bucket_headers_add(h, "x-amz-copy-source-if-match: \"%s\"", w->from.identity->etag);
    if (w->kind == UFS_WRITE_COPY)
        bucket_headers_add(h, "x-amz-metadata-directive: REPLACE");
    else
        bucket_headers_add(h, "x-amz-copy-source-range: bytes=%" PRIu64 "-%" PRIu64, w->offset,
                           w->offset + w->size - 1);
}

static void add_condition(struct bucket_write *x)
{
    const struct s3_service *service = s3_of(x->job)->service;
    const struct ufs_write *w = x->w;
    const char *before = w->kind == UFS_WRITE_COPY && service->copy_conditions ? service->copy_conditions : "";
    const char *quote = x->tries_bare_etag || bucket_of(x->job)->bare_etags ? "" : "\"";
    if (x->sends_condition && ufs_is_absent(w->expect))
        bucket_headers_add(&x->call.headers, "%sif-none-match: *", before);
    else if (x->sends_condition)
        bucket_headers_add(&x->call.headers, "%sif-match: %s%s%s", before, quote, w->expect->etag, quote);
    else if (service->no_overwrite && ufs_is_absent(w->expect))
        bucket_headers_add(&x->call.headers, "%s", service->no_overwrite);
}

/* Adds the object's headers to the request. Of names that differ only in case, which other stores allow, all but the
 * first are dropped. */
static void add_description(struct bucket_write *x)
{
    char name[256];
    for (const char *line = NULL; (line = bucket_headers_next(&x->description, line));) {
        bucket_lower((struct text){line, (uint32_t)strcspn(line, ":")}, name, sizeof(name));
        if (*bucket_headers_value(&x->call.headers, name))
            ufs_change_drop(x->job->op->change, line);
        else if (s3_of(x->job)->service->has_checksums || !ufs_begins(name, BUCKET_CHECKSUM))
            bucket_headers_add(&x->call.headers, "%s: %s", name, bucket_line_value(line));
    }
}

static void add_sums(struct bucket_write *x)
{
    const struct object_part_sums *sums = x->w->sums;
    struct bucket_headers *h = &x->call.headers;
    if (x->w->kind == UFS_WRITE_BEGIN)
        bucket_headers_add(h, BUCKET_CHECKSUM "algorithm: %s", sums->algorithm);
    if (x->w->kind == UFS_WRITE_BEGIN || x->w->kind == UFS_WRITE_COMPLETE)
        bucket_headers_add(h, BUCKET_CHECKSUM "type: %s", sums->type);
    if (x->w->kind == UFS_WRITE_PART)
        bucket_headers_add(h, "%s: " TEXT_FMT, sums->header, TEXT_ARG(object_part_sum(sums, x->w->number)));
}

static void fill_trailer(struct ufs_body *body)
{
    struct bucket_write *x = container_of(body, struct bucket_write, body);
    const uint32_t crc = htobe32(body->crc ^ (x->w->check == UFS_PART_WRONG_CRC));
    const size_t n = (size_t)EVP_EncodeBlock((unsigned char *)x->crc, (const unsigned char *)&crc, sizeof(crc));
    assert(x->call.after.n > strlen(BEFORE_CRC) + n);
    memcpy(x->call.after.p + strlen(BEFORE_CRC), x->crc, n);
}

/* Frames a part with a CRC trailer. The part is one chunk of aws-chunked, and its CRC follows. So its bytes can be
 * sent while they are read. */
static void add_trailer(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    assert(x->body.size);
    bucket_headers_add(&c->headers, "content-encoding: aws-chunked");
    bucket_headers_add(&c->headers, "x-amz-decoded-content-length: %" PRIu64, x->body.size);
    bucket_headers_add(&c->headers, "x-amz-trailer: " BUCKET_CHECKSUM "crc32");
    ufs_print(&c->before, "%" PRIx64 "\r\n", x->body.size);
    ufs_print(&c->after, BEFORE_CRC "AAAAAA==\r\n\r\n");
    x->body.summed = fill_trailer;
    fill_trailer(&x->body); /* the CRC is already known if the whole part is loaded */
}

/* Adds the checksum of the body. A request may have only one x-amz-checksum-*. */
static void add_digest(struct bucket_write *x)
{
    struct bucket_headers *h = &x->call.headers;
    if (!bucket_of(x->job)->refuses_md5)
        return bucket_headers_add(h, "content-md5: %s", x->md5);
    for (const char *line = NULL; (line = bucket_headers_next(h, line));)
        if (ufs_begins(line, BUCKET_CHECKSUM))
            return;
    bucket_headers_add(h, BUCKET_CHECKSUM "crc32: %s", x->crc);
}

int s3_request(struct bucket_write *x)
{
    const struct row *row = &rows[x->w->kind];
    struct bucket_call *c = &x->call;
    c->kind = row->kind;
    c->key = x->w->kind == UFS_WRITE_LIST_UPLOADS ? "" : NULL;
    c->last_tag = row->last_tag;
    c->need = x->w->check == UFS_PART_WRONG_CRC                         ? BUCKET_TEST
              : row->has & OPTIONAL || x->has_trailer || x->w->may_fail ? BUCKET_OPTIONAL
                                                                        : BUCKET_NEEDED;
    build_query(x, row->has);
    if (row->has & COPIES)
        add_source(x);
    add_description(x);
    if (!s3_of(x->job)->service->has_checksums)
        x->w->sums = NULL;
    if (x->w->sums)
        add_sums(x);
    if (x->w->expect)
        add_condition(x);
    if (*x->md5)
        add_digest(x);
    if (x->has_trailer)
        add_trailer(x);
    if (x->w->kind != UFS_WRITE_COMPLETE)
        return BUCKET_SEND;
    bucket_headers_add(&c->headers, "content-type: application/xml");
    return s3_parts_document(x->w, &c->before) ?: BUCKET_SEND;
}

static int take_page(struct bucket_write *x, struct text response)
{
    int r = x->token.n ? 0 : buf_append(&x->token, &first_page, sizeof(first_page));
    r = r < 0 ? r : s3_parts_take_page(x->job->op, response, (void *)x->token.p);
    return r > 0 ? BUCKET_SEND : r;
}

int s3_written(struct bucket_write *x, int result)
{
    const struct text response = ufs_text(&x->job->response);
    struct ufs_identity *identity = &x->job->op->entry.identity;
    if (result < 0)
        return result;
    if (x->call.last_tag)
        s3_parts_etag(response, identity->etag, sizeof(identity->etag));
    switch (x->w->kind) {
    case UFS_WRITE_COPY:
    case UFS_WRITE_COMPLETE: return BUCKET_VERIFY;
    case UFS_WRITE_BEGIN: xml_element(response, "UploadId", x->w->ret_upload_id, UFS_UPLOAD_ID_MAX); return BUCKET_DONE;
    case UFS_WRITE_LIST_PARTS:
    case UFS_WRITE_LIST_UPLOADS: return take_page(x, response);
    default: return BUCKET_DONE;
    }
}
