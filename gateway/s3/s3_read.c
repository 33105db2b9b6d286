/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the S3 requests that read an object: GetObject, HeadObject and GetObjectAttributes. */
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_peer.h"
#include "ufs/ufs_content_type.h"
#include "wire/freeze.h"

#define PAGE_PARTS  1000u
#define SMALL_BYTES (16u << 10) /* up to this size, one libcurvine request opens, reads and closes */

int s3_need_object(struct call *c, int r)
{
    if (r != -ENOENT)
        return r;
    s3_fault_set(&c->fault, S3_NoSuchKey, "there is no object with this key");
    return s3_fault_add(&c->fault, "Key", call_header(c, "x-amz-copy-source") ? NULL : c->at.key);
}

static const char *condition(struct call *c, const char *prefix, const char *name)
{
    return header_of(c->x, *prefix ? arena_printf(c->arena, "%s%s", prefix, name) : name);
}

/* Evaluates the conditional headers in the order of RFC 9110, 13.2.2. */
unsigned s3_judge_conditions(struct call *c, const char *prefix, const struct object *o)
{
    const char *match = condition(c, prefix, "if-match"), *none = condition(c, prefix, "if-none-match");
    const int64_t modified_s = ns_to_timespec(o->tag.time_ns).tv_sec;
    int64_t since_s;
    if (match ? !object_etag_in(c, o, match)
              : parse_date(condition(c, prefix, "if-unmodified-since"), &since_s) && modified_s > since_s)
        return 412;
    if (none ? object_etag_in(c, o, none) != NULL
             : parse_date(condition(c, prefix, "if-modified-since"), &since_s) && modified_s <= since_s)
        return 304;
    return 200;
}

static int range_of_header(struct call *c, const struct object *o, struct download_range *range)
{
    const char *if_range = header_of(c->x, "if-range");
    if (if_range && !object_etag_in(c, o, if_range) && !equals(if_range, exchange_date(c->x, o->tag.time_ns)))
        return 0;
    if (download_parse_range(c->arena, header_of(c->x, "range"), o->size, range) == 0)
        return 0;
    const char *size = arena_printf(c->arena, "%llu", (unsigned long long)o->size);
    exchange_reply(c->x, "Content-Range", arena_printf(c->arena, "bytes */%s", size));
    s3_fault_set(&c->fault, S3_InvalidRange, "the range begins after the object's %s bytes", size);
    s3_fault_add(&c->fault, "RangeRequested", header_of(c->x, "range"));
    return s3_fault_add(&c->fault, "ActualObjectSize", size);
}

/* Returns the number of parts, or 0 if the object was not uploaded in parts. Sets *range to the part `number`, if that
 * exists. */
static uint64_t find_part(const struct object *o, uint64_t number, struct download_range *range)
{
    const char *sizes = fields_get(&o->record.fields, FIELD_PARTS);
    uint64_t count = 0, offset = 0;
    for (char *end; sizes && *sizes; sizes = end + (*end == ',')) {
        const uint64_t size = strtoull(sizes, &end, 10), times = *end == '*' ? strtoull(end + 1, &end, 10) : 0;
        if (!times || times > PARTS_MAX || size > PART_BYTES_MAX || offset + size * times > o->size)
            return 0;
        if (number > count && number <= count + times)
            *range = (struct download_range){offset + (number - count - 1) * size, size, size > 0};
        count += times;
        offset += size * times;
    }
    return count;
}

/* Returns the checksum of a part, or NULL if the record has no checksums for `count` parts. All checksums have the same
 * length, and a comma follows each. */
static const char *checksum_of_part(struct call *c, const struct object *o, uint64_t number, uint64_t count)
{
    const char *sums =
        fields_get(&o->record.fields, FIELD_PART_SUMS) ?: fields_get(&o->record.fields, FIELD_LOCAL_SUMS);
    const size_t n = sums ? strcspn(sums, ",") : 0;
    if (!o->tag.kind || !n || number > count || strlen(sums) != count * (n + 1))
        return NULL;
    return arena_copy(c->arena, (struct text){sums + (number - 1) * (n + 1), (uint32_t)n});
}

static int range_of_part(struct call *c, const struct object *o, struct download_range *range)
{
    const uint64_t number = c->part_number;
    if (header_of(c->x, "range"))
        return refuse(c, InvalidRequest, "ask for a range or for a part, not for both");
    range->partial = o->size;
    const uint64_t count = find_part(o, number, range);
    if (number > max(count, (uint64_t)1)) {
        s3_fault_set(&c->fault, S3_InvalidPartNumber, "the object has no such part");
        s3_fault_add(&c->fault, "PartNumberRequested", call_param(c, "partNumber"));
        return s3_fault_add(&c->fault, "ActualPartCount", arena_printf(c->arena, "%u", (unsigned)count ?: 1));
    }
    if (count)
        exchange_reply(c->x, "x-amz-mp-parts-count", arena_printf(c->arena, "%llu", (unsigned long long)count));
    return 0;
}

static void reply_description(struct call *c, const struct object *o, bool whole)
{
    struct exchange *x = c->x;
    const char *type = c->at.directory ? "application/x-directory" : ufs_content_type(text_of(c->at.key));
    const char *tags = fields_get(&o->record.fields, FIELD_TAGS);
    unsigned tag_count = 0;
    const bool as_stored = o->attr.flags & ATTR_IN_BUCKET && *o->record.tag && !o->tag.undescribed && !c->at.directory;
    exchange_reply(x, "content-type", type && !as_stored ? type : "binary/octet-stream");
    exchange_reply(x, "Accept-Ranges", "bytes");
    exchange_reply(x, FIELD_CLASS, o->tag.storage_class);
    fields_for_each (f, &o->record.fields) /* filter the fields: anybody who may write the file could have set them */
        if (object_header_is_kept(text_of(f->name)) && !(o->tag.saved && equals(f->name, FIELD_CLASS)))
            exchange_reply(x, f->name, f->value);
    peer_reply(c, &o->attr, &o->record.fields);
    static const char *const overridden[] = {"cache-control",    "content-disposition", "content-encoding",
                                             "content-language", "content-type",        "expires"};
    fields_for_each (p, &x->params)
        for (size_t i = 0; begins(p->name, "response-") && i < array_size(overridden); i++)
            if (equals(p->name + strlen("response-"), overridden[i]))
                exchange_reply(x, overridden[i], p->value);
    for (; tags && (tags = strchr(tags, '=')); tags++)
        tag_count++;
    if (tag_count)
        exchange_reply(x, "x-amz-tagging-count", arena_printf(c->arena, "%u", tag_count));
    if (!o->tag.kind || !equals(call_header(c, "x-amz-checksum-mode"), "ENABLED"))
        return;
    const uint64_t parts = c->part_number ? find_part(o, 0, &(struct download_range){}) : 0;
    const char *checksum = parts ? checksum_of_part(c, o, c->part_number, parts) : NULL;
    if (checksum || whole) {
        exchange_reply(x, checksum_infos[o->tag.kind].header,
                       checksum ?: fields_get(&o->record.fields, FIELD_CHECKSUM));
        exchange_reply(x, "x-amz-checksum-type", o->tag.type);
    }
}

/* Sets status and headers. *ret receives the range for the body. */
static int set_response_head(struct call *c, const struct object *o, struct download_range *ret)
{
    struct download_range range = {.length = o->size};
    const unsigned status = s3_judge_conditions(c, "", o);
    if (status == 412)
        return refuse(c, PreconditionFailed, "the object is not as the condition says");
    const char *match = header_of(c->x, "if-match"); /* clients also compare the response's ETag with this header */
    exchange_reply(c->x, "ETag", arena_printf(c->arena, "\"%s\"", match ? object_etag_in(c, o, match) : o->tag.etag));
    exchange_reply(c->x, "Last-Modified", exchange_date(c->x, o->tag.time_ns));
    *ret = (struct download_range){};
    if (status == 304)
        return call_respond(c, 304);
    int r = c->part_number ? range_of_part(c, o, &range) : range_of_header(c, o, &range);
    if (r < 0)
        return r;
    if (range.partial)
        exchange_reply(c->x, "Content-Range",
                       arena_printf(c->arena, "bytes %llu-%llu/%llu", (unsigned long long)range.offset,
                                    (unsigned long long)(range.offset + range.length - 1),
                                    (unsigned long long)o->size));
    reply_description(c, o, range.length == o->size);
    *ret = range;
    return call_respond(c, range.partial ? 206 : 200);
}

/* Reads a small object into the response's body. Returns false if the file is no longer the object that was found. */
static bool read_small(struct call *c, const struct object *o, struct download_range range)
{
    struct buf *body = &c->x->body;
    must(buf_reserve(body, range.length));
    struct curvine_request q = {.op = CURVINE_GET,
                                .path = c->at.path,
                                .offset = range.offset,
                                .length = (uint32_t)range.length,
                                .buffer = body->p};
    body->n = range.length;
    return files_run(c->cv, &q) == (int)range.length && q.attr.inode == o->attr.inode &&
           q.attr.version == o->attr.version;
}

static int read_link(struct call *c, const struct object *o, struct download_range range)
{
    struct buf target cleanup(buf_fini) = {};
    int r = peer_read_link(c, o->attr.inode, &target);
    if (r < 0 || target.n != o->size)
        return r ?: -ESTALE;
    return buf_append(&c->x->body, target.p + range.offset, range.length);
}

static bool is_frozen(struct call *c)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_attachment_list request = {.head = client_thread_head()};
    struct msg_attachment_list_response response;
    if (client_query(c->cv, MSG_attachment_list, msg_attachment_list_desc(), &request, 0, &body) < 0 ||
        msg_attachment_list_response_decode(body.p, body.n, &response) < 0)
        return false;
    rec_for_each (attachment, a, &response.attachments)
        if (a.path.n < strlen(c->at.path) && memcmp(c->at.path, a.path.p, a.path.n) == 0 && c->at.path[a.path.n] == '/')
            return a.freeze.state == FREEZE_FROZEN;
    return false;
}

static int get_object(struct call *c)
{
    struct object o;
    struct download_range range;
    int r = s3_need_object(c, object_find(c, &c->at, &o));
    if (r < 0 || (r = set_response_head(c, &o, &range)) < 0)
        return r;
    if (equals(c->x->method, "HEAD"))
        c->x->head_length = range.length;
    if (c->x->head_length || !range.length ||
        (range.length <= SMALL_BYTES && S_ISREG(o.attr.mode) && read_small(c, &o, range)))
        return 0;
    exchange_reset(c->x);
    if ((r = s3_need_object(c, object_open(c, &c->at, &o))) < 0)
        return r;
    if ((r = set_response_head(c, &o, &range)) == 0)
        return S_ISLNK(o.attr.mode) ? read_link(c, &o, range)
                                    : download_init(&c->x->download, o.file, range.offset, range.length, !c->x->secure);
    files_close_p(&o.file);
    return r;
}

/* Serves GetObject and HeadObject. After another program has replaced an object, a retry gets the new one. But a frozen
 * file does not follow its store. */
int s3_get_object(struct call *c)
{
    int r = get_object(c);
    if (r >= 0 || c->fault.code || cv_error_errno(r) != ESTALE || !is_frozen(c))
        return r;
    return refuse(c, InvalidObjectState,
                  "the store has lost this frozen file, and no running worker has it: see cv freeze --check");
}

/* Appends the object's parts to GetObjectAttributes. As at S3, only an object with checksums lists its parts. */
static int put_parts(struct call *c, const struct object *o, uint64_t count, struct buf *out)
{
    const char *most = call_header(c, "x-amz-max-parts"), *marker = call_header(c, "x-amz-part-number-marker");
    uint64_t limit = PAGE_PARTS, after = 0;
    if ((most && !parse_number(most, &limit)) || (marker && !parse_number(marker, &after)))
        return refuse(c, InvalidArgument, "x-amz-max-parts and x-amz-part-number-marker must be numbers");
    limit = min(limit, (uint64_t)PAGE_PARTS);
    const uint64_t skipped = min(after, count), last = min(skipped + limit, count);
    put(out, "<ObjectParts>");
    xml_put_number(out, "PartsCount", count);
    if (checksum_of_part(c, o, 1, count)) {
        xml_put_number(out, "PartNumberMarker", after);
        xml_put_number(out, "NextPartNumberMarker", last);
        xml_put_number(out, "MaxParts", limit);
        xml_put(out, "IsTruncated", last < count ? "true" : "false");
        for (uint64_t number = skipped + 1; number <= last; number++) {
            struct download_range part = {};
            find_part(o, number, &part);
            put(out, "<Part>");
            xml_put_number(out, "PartNumber", number);
            xml_put_number(out, "Size", part.length);
            xml_put(out, checksum_infos[o->tag.kind].element, checksum_of_part(c, o, number, count));
            put(out, "</Part>");
        }
    }
    put(out, "</ObjectParts>");
    return 0;
}

int s3_get_attributes(struct call *c)
{
    static const char *const known[] = {"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"};
    const char *wanted = call_header(c, "x-amz-object-attributes");
    struct buf out cleanup(buf_fini) = {};
    struct object o;
    if (!wanted || !*wanted)
        return refuse(c, InvalidRequest, "the request needs x-amz-object-attributes");
    for (char *rest = arena_copy(c->arena, text_of(wanted)), *name; (name = strsep(&rest, ", "));) {
        size_t i = 0;
        while (*name && i < array_size(known) && !equals(name, known[i]))
            i++;
        if (i == array_size(known))
            return refuse(c, InvalidArgument, "an object has no attribute %s", name);
    }
    int r = s3_need_object(c, object_find(c, &c->at, &o));
    if (r < 0)
        return r;
    const uint64_t parts = find_part(&o, 0, &(struct download_range){});
    xml_put(&out, "ETag", strstr(wanted, "ETag") ? o.tag.etag : NULL);
    if (strstr(wanted, "Checksum") && o.tag.kind) {
        put(&out, "<Checksum>");
        xml_put(&out, checksum_infos[o.tag.kind].element, fields_get(&o.record.fields, FIELD_CHECKSUM));
        put(&out, "<ChecksumType>%s</ChecksumType></Checksum>", o.tag.type);
    }
    if (strstr(wanted, "ObjectParts") && parts && (r = put_parts(c, &o, parts, &out)) < 0)
        return r;
    xml_put(&out, "StorageClass", strstr(wanted, "StorageClass") ? o.tag.storage_class : NULL);
    if (strstr(wanted, "ObjectSize"))
        xml_put_number(&out, "ObjectSize", o.size);
    exchange_reply(c->x, "Last-Modified", exchange_date(c->x, o.tag.time_ns));
    return call_respond_xml(c, "GetObjectAttributesResponse", &out);
}
