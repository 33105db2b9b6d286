/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes a multipart upload (s3_staging.h). If all parts but the last have the same size, their data file is
 * published under the key, after the few parts that are stored elsewhere are copied into it. Otherwise all parts are
 * copied to a new file. A repeated request finds the upload's id in the object's record, and succeeds again.
 *
 * All parts are also copied if a gateway died during a part, or if an attachment begins between the bucket's directory
 * and the object. With --rw, parts that a full cache has uploaded to a temporary key are copied by the bucket if their
 * sizes are equal, and otherwise sent again. The bucket gets the checksum if the parts have equal sizes, fit into the
 * cache, and number at most 1,777 (CRC32), 1,230 (CRC64) or 355 (SHA-256).
 */
#include <fcntl.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"
#include "gateway/s3/s3_staging.h"
#include "wire/meta_flags.h"

/* The longest FIELD_PARTS; an object with more different sizes does not record its parts. */
#define PARTS_TEXT_MAX 16000u
#define NOT_IN_PLACE   1
#define RIVAL_MS       10000u
#define RIVAL_POLL_MS  20u

struct completion {
    const struct xml *listed;
    const char *given; /* the checksum of the whole object, or NULL */
    enum checksum_kind given_kind;
    struct upload upload;
    struct condition condition;
    struct parts parts;
    const struct part **chosen;
    uint32_t count;
    bool has_rival; /* another request is completing this upload: it has created the file "sealed" */
    uint64_t size;
    struct record record; /* the record of the new object */
};

/* ---- choosing the parts ---- */

static int check_listed_checksums(struct call *c, const struct xml *e, const struct part *p)
{
    const struct upload *u = &((const struct completion *)c->state)->upload;
    struct checksum_value value;
    unsigned count = 0;
    bool differs = false;
    for (enum checksum_kind kind = CHECKSUM_NONE + 1; kind < CHECKSUM_KINDS; kind++) {
        const char *given = xml_text(e, checksum_infos[kind].element);
        if (given && (count++ || !checksum_parse(kind, given, &value)))
            return refuse(c, InvalidArgument, "part %u may have one checksum, in Base64", p->number);
        if (given && u->kind && kind != u->kind)
            return refuse(c, BadDigest, "part %u has a checksum of another kind than the upload", p->number);
        differs |= given && (kind != p->kind || !equals(given, p->checksum));
    }
    if (!count && equals(u->type, "COMPOSITE"))
        return refuse(c, InvalidRequest, "part %u lacks its checksum", p->number);
    return differs ? refuse(c, InvalidPart, "part %u was uploaded with another checksum", p->number) : 0;
}

/* Validates the list of parts, and returns their number. */
static int check_list(struct call *c, const struct xml *root)
{
    uint64_t number, before = 0;
    int count = 0;
    xml_for_each (e, root, "Part") {
        if (!xml_child(e, "PartNumber") || !xml_child(e, "ETag"))
            return refuse(c, MalformedXML, "a <Part> needs <PartNumber> and <ETag>");
        if (!parse_number(xml_text(e, "PartNumber"), &number) || number < 1 || number > PARTS_MAX)
            return refuse(c, InvalidArgument, "a part has a number from 1 to 10000");
        if (number <= before)
            return refuse(c, InvalidPartOrder, "the numbers of the parts must ascend");
        before = number;
        count++;
    }
    return count ? count : refuse(c, MalformedXML, "the list has no <Part>");
}

static int choose_parts(struct call *c, struct completion *m)
{
    uint32_t at = 0;
    int r = parts_load(c, &m->upload, &m->parts);
    if (r < 0)
        return r;
    m->count = 0;
    m->size = 0;
    xml_for_each (e, m->listed, "Part") {
        const unsigned long number = strtoul(xml_text(e, "PartNumber"), NULL, 10);
        while (at < m->parts.count && part_at(&m->parts, at)->number < number)
            at++;
        const struct part *p = at < m->parts.count ? part_at(&m->parts, at) : NULL;
        if (!p || p->number != number || strchr(xml_text(e, "ETag"), '*') ||
            !etag_matches(xml_text(e, "ETag"), p->etag))
            return refuse(c, InvalidPart, "no part %lu with this ETag was uploaded", number);
        if (p->size < PART_BYTES_MIN && xml_from(e->next, "Part"))
            return refuse(c, EntityTooSmall, "part %lu is not the last, and has less than 5 MiB", number);
        if ((r = check_listed_checksums(c, e, p)) < 0)
            return r;
        m->chosen[m->count++] = p;
        m->size += p->size;
    }
    return 0;
}

/* ---- the object's record ---- */

static const char *etag_of_parts(struct call *c, const struct completion *m)
{
    struct checksum md5;
    char hex[ETAG_SIZE];
    checksum_init(&md5, CHECKSUM_MD5);
    for (uint32_t i = 0; i < m->count; i++)
        for (const char *p = m->chosen[i]->etag; p[0] && p[1] && p[0] != '-'; p += 2) {
            const uint8_t byte = (uint8_t)strtoul((const char[]){p[0], p[1], 0}, NULL, 16);
            checksum_add(&md5, &byte, 1);
        }
    const struct checksum_value value = checksum_end(&md5);
    return arena_printf(c->arena, "%s-%u", checksum_hex(&value, hex), m->count);
}

static const char *checksum_of_parts(struct call *c, const struct completion *m)
{
    const enum checksum_kind kind = m->upload.kind;
    const bool composite = equals(m->upload.type, "COMPOSITE") || !checksum_infos[kind].polynomial;
    struct checksum_value whole = {};
    struct checksum of_checksums;
    char text[CHECKSUM_TEXT_SIZE];
    checksum_init(&of_checksums, kind);
    for (uint32_t i = 0; i < m->count; i++) {
        struct checksum_value value = {};
        (void)checksum_parse(kind, m->chosen[i]->checksum, &value);
        checksum_add(&of_checksums, value.bytes, value.n);
        if (!composite)
            checksum_join(kind, &whole, &value, m->chosen[i]->size);
    }
    const struct checksum_value outer = checksum_end(&of_checksums);
    return composite ? arena_printf(c->arena, "%s-%u", checksum_format(&outer, text), m->count)
                     : arena_copy(c->arena, text_of(checksum_format(&whole, text)));
}

static const char *sizes_of_parts(struct call *c, const struct completion *m)
{
    struct buf text cleanup(buf_fini) = {};
    for (uint32_t i = 0, run = 1; i < m->count; i++, run++)
        if (i + 1 == m->count || m->chosen[i + 1]->size != m->chosen[i]->size) {
            put(&text, "%s%llu*%u", text.n ? "," : "", (unsigned long long)m->chosen[i]->size, run);
            run = 0;
        }
    return text.n <= PARTS_TEXT_MAX ? arena_copy(c->arena, text_in(&text)) : NULL;
}

/* Returns whether the attached bucket gets the same parts, which it does only if their sizes are equal. */
static bool has_parts_for_bucket(const struct completion *m)
{
    const uint64_t length = m->chosen[0]->size;
    for (uint32_t i = 0; i < m->count; i++)
        if (i + 1 < m->count ? m->chosen[i]->size != length : m->chosen[i]->size > length)
            return false;
    return m->upload.attr.flags & CURVINE_BUCKET_FIRST;
}

/* Stores the sizes and checksums of the parts in the object's record. The checksums are left out if they exceed
 * PARTS_TEXT_MAX. The text of the sizes counts against that limit too, unless the bucket gets the same parts: their
 * sizes are equal, so that text is short. */
static void record_parts(struct call *c, struct completion *m)
{
    struct buf sums cleanup(buf_fini) = {};
    const char *sizes = sizes_of_parts(c, m);
    const bool for_bucket = has_parts_for_bucket(m);
    fields_set(&m->record.fields, c->arena, FIELD_PARTS, sizes);
    if (!m->upload.kind || !sizes)
        return;
    for (uint32_t i = 0; i < m->count; i++)
        put(&sums, "%s,", m->chosen[i]->checksum);
    if (sums.n + (for_bucket ? 0 : strlen(sizes)) <= PARTS_TEXT_MAX)
        fields_set(&m->record.fields, c->arena, for_bucket ? FIELD_PART_SUMS : FIELD_LOCAL_SUMS,
                   arena_copy(c->arena, text_in(&sums)));
}

/* Checks the headers that describe the whole object. A composite checksum may come without its count of parts. */
static int check_whole(struct call *c, const struct completion *m, const char *checksum)
{
    const char *size = header_of(c->x, "x-amz-mp-object-size"), *type = header_of(c->x, "x-amz-checksum-type");
    const char *given = m->given;
    const enum checksum_kind kind = m->given_kind;
    uint64_t number;
    if (size && (!parse_number(size, &number) || number != m->size))
        return refuse(c, InvalidRequest, "the parts have %llu bytes, not x-amz-mp-object-size",
                      (unsigned long long)m->size);
    if (type && !equals(m->upload.type, type) && (m->upload.type || !equals(type, "FULL_OBJECT")))
        return refuse(c, InvalidRequest, "the upload began with another x-amz-checksum-type");
    if (!given)
        return 0;
    char *count = arena_copy(c->arena, text_of(given));
    const char *bare = strsep(&count, "-");
    if (!checksum_parse(kind, bare, &(struct checksum_value){}) || (count && !parse_number(count, &number)))
        return refuse(c, InvalidRequest, "%s is not such a checksum in Base64", checksum_infos[kind].header);
    if (m->upload.kind &&
        (kind != m->upload.kind || !(strchr(given, '-') ? equals(checksum, given) : begins(checksum, given))))
        return refuse(c, BadDigest, "the parts have the %s %s", checksum_infos[m->upload.kind].name, checksum);
    return 0;
}

static int plan_object(struct call *c, struct completion *m)
{
    int r = choose_parts(c, m);
    if (r < 0)
        return r;
    const char *checksum = m->upload.kind ? checksum_of_parts(c, m) : "";
    m->record = (struct record){};
    fields_for_each (f, &m->upload.record.fields)
        if (f->name[0] != '.' || equals(f->name, FIELD_TAGS))
            fields_add(&m->record.fields, c->arena, f->name, f->value);
    record_describe(&m->record, c->arena, etag_of_parts(c, m), m->upload.kind, checksum);
    record_parts(c, m);
    fields_set(&m->record.fields, c->arena, FIELD_UPLOAD, m->upload.id);
    return check_whole(c, m, checksum);
}

/* ---- the object's content ---- */

static int copy_part(struct call *c, const struct completion *m, const struct part *p, struct curvine_file *to,
                     uint64_t offset)
{
    struct curvine_request open = {.op = CURVINE_OPEN, .inode = p->inode, .flags = O_RDONLY | O_NOFOLLOW};
    if (!p->size)
        return 0;
    open.path = p->inode ? NULL : upload_data_path(c, &m->upload, p->size);
    open.flags |= p->refers ? CURVINE_ONE_STATE : 0;
    int r = files_run(c->cv, &open);
    if (p->refers && (files_is_missing(r) || (r == 0 && open.attr.version != p->version))) {
        files_close_p(&open.file);
        return refuse(c, InvalidPart, "the source of part %u has changed: copy that part again", p->number);
    }
    if (r < 0)
        return r;
    int64_t copied =
        curvine_copy_range(open.file, p->inode ? p->offset : (p->number - 1) * p->size, to, offset, p->size);
    files_close_p(&open.file);
    counter_add_shared(&c->x->gateway->counts->assembled_bytes, (uint64_t)max(copied, (int64_t)0));
    return copied < 0 ? (int)copied : (uint64_t)copied == p->size ? 0 : -ESTALE;
}

static int copy_all(struct call *c, const struct completion *m)
{
    struct curvine_file *file cleanup(files_close_p) = NULL;
    uint64_t offset = 0;
    int r = files_open_replacement(c->cv, c->at.path, m->condition.inode, 0666, c->x->gateway->umask, &file);
    for (uint32_t i = 0; r == 0 && i < m->count; offset += m->chosen[i++]->size)
        r = copy_part(c, m, m->chosen[i], file, offset);
    return r < 0 ? r : object_publish(c, &file, &m->record, &m->condition);
}

/* If the parts together are exactly one existing object, the bucket copies that object. */
static int copy_in_store(struct call *c, const struct completion *m)
{
    const struct part *first = m->chosen[0];
    struct curvine_request source = {.op = CURVINE_GETATTR, .inode = first->inode};
    uint64_t offset = 0;
    for (uint32_t i = 0; i < m->count; offset += m->chosen[i++]->size) {
        const struct part *p = m->chosen[i];
        if (!p->refers || p->inode != first->inode || p->version != first->version || p->offset != offset)
            return NOT_IN_PLACE;
    }
    if (files_run(c->cv, &source) < 0 || source.attr.version != first->version || source.attr.size != m->size)
        return NOT_IN_PLACE;
    int r = object_publish_copy(c, &source.attr, &m->record, &m->condition);
    return r == -EXDEV || r == -CV_SOURCE_CHANGED ? NOT_IN_PLACE : r;
}

/* Returns whether the upload's sparse data file (s3_staging.h) can become the object. The listed parts must be numbered
 * from 1 without gaps, and all but the last must have one length. The file must hold one of them, and no part may be in
 * the middle of a write. Nor may it hold a part beyond the last listed one: that part would be truncated, but the
 * upload must stay intact in case the completion fails. */
static bool fits_data_file(const struct completion *m)
{
    const uint64_t length = m->chosen[0]->size;
    bool any = false;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct part *p = m->chosen[i];
        if (p->number != i + 1 || (i + 1 < m->count && p->size != length))
            return false;
        any |= !p->inode && p->size == length;
    }
    for (uint32_t i = m->count; i < m->parts.count; i++)
        if (part_at(&m->parts, i)->slot_size == length)
            return false;
    return any && !m->parts.writing;
}

static int fill_data_file(struct call *c, const struct completion *m, const char *path, struct curvine_attr *ret)
{
    const uint64_t length = m->chosen[0]->size;
    struct curvine_file *file = NULL;
    int r = files_open(c->cv, path, O_RDWR, &file, ret);
    for (uint32_t i = 0; r == 0 && i < m->count; i++)
        if (m->chosen[i]->inode || m->chosen[i]->size != length)
            r = copy_part(c, m, m->chosen[i], file, i * length);
    if (r == 0 && curvine_file_size(file) != m->size)
        r = files_do(c->cv, .op = CURVINE_SETATTR, .file = file, .valid = CURVINE_SET_SIZE, .size = m->size);
    if (r == 0)
        r = curvine_fsync(file);
    int closed = curvine_file_close(file);
    return r < 0 ? r : closed < 0 ? closed : record_apply(c, ret->inode, &m->record, 0);
}

static int complete_in_place(struct call *c, const struct completion *m)
{
    const char *path = upload_data_path(c, &m->upload, m->chosen[0]->size);
    struct curvine_attr attr;
    int r = fill_data_file(c, m, path, &attr);
    if (r < 0)
        return r;
    r = object_publish_by(c, &(struct curvine_request){.path2 = path}, &m->condition);
    return r == -EXDEV ? NOT_IN_PLACE : r; /* -EXDEV: the key lies in another attachment than the upload's data file */
}

/* Returns whether an earlier request has already put this upload's object at `path`. */
static bool is_result(struct call *c, const char *path, struct object *ret)
{
    struct place at = {.path = path};
    return path && object_peek(c, &at, ret) == 0 &&
           equals(fields_get(&ret->record.fields, FIELD_UPLOAD), param_of(c->x, "uploadId"));
}

/* Builds the object from its parts. Of several requests that complete the upload, only the one that creates the marker
 * file "sealed" may use the data file that the parts share. That request reloads the list of parts, because new parts
 * could begin until the marker existed. */
static int assemble(struct call *c, struct completion *m)
{
    const char *temporary = upload_temporary_path(c, &m->upload);
    struct object o;
    int r = files_do(c->cv, .op = CURVINE_MKNOD, .path = upload_path(c, &m->upload, "sealed"), .mode = S_IFREG | 0600);
    m->has_rival = r == -EEXIST;
    if (r == -EEXIST && is_result(c, temporary, &o) && equals(o.record.tag, m->record.tag))
        return object_rename(c, temporary, &m->condition);
    if (r == 0 && (r = plan_object(c, m)) == 0)
        r = fits_data_file(m) ? complete_in_place(c, m) : copy_in_store(c, m);
    return r == -EEXIST || r == NOT_IN_PLACE ? copy_all(c, m) : r;
}

/* Returns whether a concurrent request has completed the upload after this one failed with r. A request that has moved
 * the data file away may need a moment to publish it under the key. */
static bool rival_succeeds(struct call *c, const struct completion *m, int r, struct object *ret)
{
    const uint64_t until_ms = m->has_rival && files_is_missing(r) ? clock_ms() + RIVAL_MS : 0;
    while (!is_result(c, c->at.path, ret)) {
        if (clock_ms() >= until_ms || c->x->gateway->stopping)
            return false;
        nanosleep(&(struct timespec){.tv_nsec = RIVAL_POLL_MS * NS_PER_MS}, NULL);
    }
    return true;
}

/* ---- the operation ---- */

static void put_result(struct call *c, const struct record *record, struct buf *out)
{
    const struct tag tag = tag_of(&(struct curvine_attr){}, record->tag);
    const char *host = header_of(c->x, "host");
    xml_put(out, "Location",
            arena_printf(c->arena, "http%s://%s%s", c->x->secure ? "s" : "", host ? host : "", c->x->raw_path));
    xml_put(out, "Bucket", c->at.bucket);
    xml_put(out, "Key", c->at.key);
    xml_put_etag(out, c->stored_etag ?: tag.etag);
    if (tag.kind)
        xml_put(out, checksum_infos[tag.kind].element, fields_get(&record->fields, FIELD_CHECKSUM));
    xml_put(out, "ChecksumType", tag.type);
}

static int complete(struct call *c, struct buf *out)
{
    struct completion *m = c->state;
    struct object o = {};
    int r = upload_find(c, &m->upload);
    const bool found = r == 0;
    bool done = is_result(c, c->at.path, &o);
    if (found && !done && (r = plan_object(c, m)) == 0 && (r = object_condition(c, &m->condition)) == 0)
        r = assemble(c, m);
    parts_fini(&m->parts);
    if (r < 0 && !done && !(done = rival_succeeds(c, m, r, &o)))
        return r;
    c->fault.code = S3_OK;
    r = found ? upload_end(c, &m->upload, false) : -ENOENT;
    if (r < 0 && (!files_is_missing(r) || (r = files_sync(c->cv, 0)) < 0))
        return r;
    c->stored_etag = done ? arena_copy(c->arena, text_of(o.tag.etag)) : c->stored_etag;
    put_result(c, done ? &o.record : &m->record, out);
    return 0;
}

int s3_complete_upload(struct call *c)
{
    struct completion *m = c->state = arena_take(c->arena, sizeof(*m));
    int r = payload_header_checksum(c, &m->given_kind, &m->given);
    if (r < 0 || (r = payload_xml(c, "CompleteMultipartUpload", &m->listed)) < 0 || (r = check_list(c, m->listed)) < 0)
        return r;
    m->chosen = arena_take(c->arena, (size_t)r * sizeof(const struct part *));
    return call_respond_patiently(c, "CompleteMultipartUploadResult", true, complete);
}
