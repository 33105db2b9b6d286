/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and builds the XML documents of multipart uploads (s3_parts.h). */
#include "ufs/s3/s3_parts.h"

#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/ufs_xml.h"
#include "attachment/object_record.h"

void s3_parts_etag(struct text document, char *out, size_t size)
{
    char quoted[128];
    xml_element(document, "ETag", quoted, sizeof(quoted));
    const char *p = quoted + (*quoted == '"');
    snprintf(out, size, "%.*s", (int)strcspn(p, "\"<&\r\n"), p);
}

static uint64_t number_of(struct text document, const char *name)
{
    char digits[24];
    xml_element(document, name, digits, sizeof(digits));
    return strtoull(digits, NULL, 10);
}

static int give_part(struct ufs_op *op, struct text element)
{
    struct ufs_part part = {.number = (uint32_t)number_of(element, "PartNumber"), .size = number_of(element, "Size")};
    s3_parts_etag(element, part.etag, sizeof(part.etag));
    return op->change->w.each_part(op, &part);
}

static int give_upload(struct ufs_op *op, struct text element)
{
    char key[S3_KEY_MAX + 1], id[UFS_UPLOAD_ID_MAX], begun[40];
    const struct ufs_write *w = &op->change->w;
    size_t prefix_n = strlen(op->ufs->prefix);
    struct tm tm = {};
    xml_element(element, "Key", key, sizeof(key));
    xml_element(element, "UploadId", id, sizeof(id));
    xml_element(element, "Initiated", begun, sizeof(begun));
    if (strncmp(key, op->ufs->prefix, prefix_n) != 0 || strncmp(key + prefix_n, w->key.p, w->key.n) != 0)
        return 0;
    struct ufs_open_upload upload = {.key = text_of(key + prefix_n), .id = text_of(id)};
    if (strptime(begun, "%Y-%m-%dT%H:%M:%S", &tm))
        upload.begun_ns = (uint64_t)timegm(&tm) * NS_PER_S;
    return w->each_upload(op, &upload);
}

static int give_each(struct ufs_op *op, struct text page, const char *open, const char *close,
                     int (*give)(struct ufs_op *, struct text))
{
    const char *at = page.p, *end = page.p + page.n;
    while ((at = memmem(at, (size_t)(end - at), open, strlen(open)))) {
        const char *to = memmem(at, (size_t)(end - at), close, strlen(close));
        int r = to ? give(op, (struct text){at, (uint32_t)(to - at)}) : -CV_BAD_MESSAGE;
        if (r < 0)
            return r;
        at = to;
    }
    return 0;
}

int s3_parts_take_page(struct ufs_op *op, struct text page, struct s3_marker *marker)
{
    bool parts = op->change->w.kind == UFS_WRITE_LIST_PARTS;
    struct s3_marker next;
    char more[8];
    int r = parts ? give_each(op, page, "<Part>", "</Part>", give_part)
                  : give_each(op, page, "<Upload>", "</Upload>", give_upload);
    xml_element(page, "IsTruncated", more, sizeof(more));
    if (r < 0 || strcmp(more, "true") != 0)
        return r;
    xml_element(page, parts ? "NextPartNumberMarker" : "NextKeyMarker", next.at, sizeof(next.at));
    xml_element(page, "NextUploadIdMarker", next.upload_id, sizeof(next.upload_id));
    int order = parts ? strverscmp(next.at, marker->at) : strcmp(next.at, marker->at);
    if (order < 0 || (order == 0 && strcmp(next.upload_id, marker->upload_id) == 0))
        return -CV_BAD_MESSAGE;
    *marker = next;
    return 1;
}

int s3_parts_document(const struct ufs_write *w, struct buf *out)
{
    int r = buf_printf(out, "<CompleteMultipartUpload>");
    for (uint32_t i = 0; r == 0 && i < w->part_count; i++) {
        r = buf_printf(out, "<Part><PartNumber>%u</PartNumber><ETag>\"%s\"</ETag>", w->parts[i].number,
                       w->parts[i].etag);
        if (r == 0 && w->sums)
            r = buf_printf(out, "<Checksum%s>" TEXT_FMT "</Checksum%s>", w->sums->algorithm,
                           TEXT_ARG(object_part_sum(w->sums, w->parts[i].number)), w->sums->algorithm);
        r = r ?: buf_printf(out, "</Part>");
    }
    return r ? r : buf_printf(out, "</CompleteMultipartUpload>");
}
