/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the S3 requests PutObject, CopyObject, DeleteObject and DeleteObjects. Content goes to an unnamed file, which
 * is either published whole or removed with its session. With --rw, a copy shows the Expires and the checksum of its
 * source, although MinIO drops them.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"
#include "gateway/s3/s3_peer.h"

#define DELETES_MAX 1000u
#define QUICK_BYTES (1u << 20) /* a copy up to this size needs no separate thread */

struct writing {
    struct record record;
    struct condition condition;
    /* The source of a copy; unused for a PUT. */
    struct place from;
    struct object *source;
    enum checksum_kind kind;
    bool new_metadata, new_tags;
};

/* ---- PUT ---- */

/* Truncates the file of a PUT that failed for lack of space. The leader purges a closed file only in the background,
 * and until then its bytes would count against the quota of the next PUT. */
static void truncate_after_no_space(struct call *c)
{
    enum { INSUFFICIENT_STORAGE = 507 };
    if (c->payload.file && c->x->status == INSUFFICIENT_STORAGE)
        (void)files_do(c->cv, .op = CURVINE_SETATTR, .file = c->payload.file, .valid = CURVINE_SET_SIZE);
}

static int open_target(struct call *c)
{
    const struct writing *w = c->state;
    const uint32_t mode = w->source ? object_copy_mode(&w->source->attr) : DEFFILEMODE;
    c->undo = truncate_after_no_space;
    return c->at.directory ? 0
                           : files_open_replacement(c->cv, c->at.path, w->condition.inode, mode, c->x->gateway->umask,
                                                    &c->payload.file);
}

/* Gives a directory the record that makes it an object. Errors: -ESTALE the directory was pruned before it got its
 * record. */
static int mark_directory(struct call *c, const struct record *record)
{
    struct curvine_attr attr, after;
    int r = files_stat(c->cv, c->at.path, &attr);
    if (r == 0 && !S_ISDIR(attr.mode))
        return refuse(c, ObjectParentIsFile, "a file or symlink has the name of this directory");
    if (r < 0 || (r = record_apply(c, attr.inode, record, 0)) < 0 || (r = files_stat(c->cv, c->at.path, &after)) < 0)
        return files_is_missing(r) ? -ESTALE : r;
    return after.inode == attr.inode ? files_sync(c->cv, attr.inode) : -ESTALE;
}

static int put_directory(struct call *c, const struct record *record)
{
    int r = -ESTALE;
    for (int tries = 0; r == -ESTALE && tries < PLACE_TRIES; tries++)
        if ((r = object_place(
                 c, &(struct curvine_request){
                        .op = CURVINE_MKDIR, .path = c->at.path, .mode = 0777, .umask = c->x->gateway->umask})) == 0)
            r = mark_directory(c, record);
    return r;
}

/* Creates a symlink. To replace an existing object, it is created under a temporary name and renamed. */
static int put_link(struct call *c, struct writing *w)
{
    char target[PATH_MAX];
    const char *path = c->at.path;
    const int64_t n = curvine_pread(c->payload.file, target, sizeof(target), 0);
    if (n < 0)
        return (int)n;
    if (!n || n == sizeof(target) || memchr(target, 0, (size_t)n))
        return refuse(c, InvalidArgument, "the target of a symlink has 1 to 4095 bytes, and no zero");
    if (w->condition.inode)
        path = arena_printf(c->arena, "%.*s/" FILES_TEMPORARY "%016" PRIx64, (int)(strrchr(path, '/') - path), path,
                            random_u64());
    struct curvine_request q = {.op = CURVINE_SYMLINK, .path = path, .value = {target, (uint32_t)n}};
    int r = object_place(c, &q);
    if (r < 0)
        return r;
    r = peer_give_rights(c, q.attr.inode, &w->record.fields);
    peer_give_time(c, &q.attr);
    if (w->condition.inode && (r = r ?: object_rename(c, path, &w->condition)) < 0)
        (void)files_do(c->cv, .op = CURVINE_UNLINK, .path = path);
    const struct tag tag = tag_of(&q.attr, "");
    c->stored_etag = arena_copy(c->arena, text_of(tag.etag));
    return r ?: files_sync(c->cv, 0);
}

static int publish(struct call *c, struct writing *w)
{
    struct payload *p = &c->payload;
    if (c->at.directory && p->taken)
        return refuse(c, DirectoryObjectContainsData,
                      "a key that ends with a slash is a directory, and has no content");
    if (c->at.directory)
        memcpy(p->etag, EMPTY_MD5, sizeof(EMPTY_MD5));
    record_describe(&w->record, c->arena, p->etag, p->kind, p->checksum);
    int r = c->at.directory                            ? put_directory(c, &w->record)
            : S_ISLNK(peer_mode(c, &w->record.fields)) ? put_link(c, w)
                                                       : object_publish(c, &p->file, &w->record, &w->condition);
    if (c->stored_etag)
        snprintf(p->etag, sizeof(p->etag), "%s", c->stored_etag);
    return r;
}

int s3_put_object_begin(struct call *c)
{
    struct writing *w = c->state = arena_take(c->arena, sizeof(*w));
    int r = payload_expect_content(c, c->at.directory ? XML_BYTES_MAX : PUT_BYTES_MAX);
    if (r < 0 || (r = record_of_request(c, &w->record)) < 0 || (r = s3_tags_of_request(c, &w->record)) < 0 ||
        (r = object_condition(c, &w->condition)) < 0)
        return r;
    return open_target(c);
}

int s3_put_object(struct call *c)
{
    struct writing *w = c->state;
    int r = publish(c, w);
    if (r < 0)
        return r;
    payload_reply(c);
    fields_for_each (f, &w->record.fields)
        if (begins(f->name, FIELD_ENCRYPTION))
            exchange_reply(c->x, f->name, f->value);
    exchange_reply(c->x, "x-amz-checksum-type", c->payload.kind ? "FULL_OBJECT" : NULL);
    exchange_reply(c->x, "x-amz-object-size", arena_printf(c->arena, "%llu", (unsigned long long)c->payload.taken));
    return call_respond(c, 200);
}

/* ---- copy ---- */

int s3_find_source(struct call *c, bool opens, struct place *ret_at, struct object **ret)
{
    const char *header = call_header(c, "x-amz-copy-source"), *version = strstr(header, "?versionId=");
    header += *header == '/';
    char *key = arena_decode(
        c->arena, (struct text){header, (uint32_t)(version ? (size_t)(version - header) : strlen(header))}, false);
    const char *bucket = strsep(&key, "/");
    if (!key || !*key || !is_percent_encoded(header) || (version && !equals(version, "?versionId=null")))
        return refuse(c, InvalidArgument,
                      "x-amz-copy-source must be BUCKET/KEY, percent-encoded and without a version");
    if (place_init(c, bucket, key, false, ret_at) < 0) {
        c->fault.code = S3_InvalidArgument;
        return -S3_REFUSED;
    }
    struct object *o = arena_take(c->arena, sizeof(*o));
    int r = place_find_bucket(c, ret_at);
    if (c->fault.code == S3_NoSuchBucket && !s3_is_name_for_new_bucket(bucket))
        return refuse(c, InvalidArgument, "x-amz-copy-source does not begin with the name of a bucket");
    if (!ret_at->path)
        return refuse(c, InvalidArgument, "the key in x-amz-copy-source cannot be a path");
    if (r < 0 || (r = s3_need_object(c, (opens ? object_open : object_find)(c, ret_at, o))) < 0)
        return r;
    if (c->part_number && S_ISLNK(o->attr.mode))
        return refuse(c, InvalidRequest, "a symlink cannot be the source of a part");
    c->source = o->file;
    if (s3_judge_conditions(c, "x-amz-copy-source-", o) != 200)
        return refuse(c, PreconditionFailed, "the source is not as the condition says");
    *ret = o;
    return 0;
}

void s3_put_copied(struct buf *out, const char *etag, enum checksum_kind kind, const char *checksum)
{
    xml_put_time(out, "LastModified", clock_wall_ns());
    xml_put_etag(out, etag);
    if (kind)
        xml_put(out, checksum_infos[kind].element, checksum);
}

static bool may_lack_headers(const struct object *o)
{
    return !o->record.fields.n && (o->tag.saved ? o->tag.undescribed : !*o->record.tag);
}

/* Checks that the source's record is current. A copy must not bring back old extended attributes, nor lose headers or
 * tags of its source. */
static int check_source_record(struct call *c, struct writing *w)
{
    struct object *o = w->source;
    const struct fields *fields = &o->record.fields;
    const bool same = equals(w->from.path, c->at.path);
    if (!S_ISREG(o->attr.mode) || !(o->attr.flags & ATTR_IN_BUCKET))
        return 0;
    if (same ? !w->new_metadata : may_lack_headers(o) && !(w->new_metadata && w->new_tags)) {
        int r = object_sync_tags(c, o, NULL);
        /* Ignore a replaced source here, because the copy itself detects that. */
        const bool replaced = r == -CV_STALE_IDENTITY || (r == -ESTALE && !same);
        if (r < 0 && r != -ENODATA && !replaced)
            return r;
        if (same && may_lack_headers(o))
            return object_refuse_unsaved(c);
    }
    const bool needs_xattrs = same || (!w->new_metadata && fields_get(fields, FIELD_XATTRS));
    return needs_xattrs && fields_get(fields, FIELD_OLD_XATTRS) ? object_refuse_unsaved(c) : 0;
}

/* Builds the new object's record from the request and the source, according to the directives. */
static int plan_copy(struct call *c, struct writing *w, bool opens)
{
    const char *algorithm = call_header(c, "x-amz-checksum-algorithm");
    struct record given = {};
    w->record = (struct record){};
    int r = record_of_request(c, &given);
    if (r < 0 || (w->new_tags && (r = s3_tags_of_request(c, &w->record)) < 0) ||
        (r = s3_find_source(c, opens, &w->from, &w->source)) < 0 || (r = check_source_record(c, w)) < 0)
        return r;
    fields_for_each (f, &given.fields)
        if (w->new_metadata || field_is_of_storage(f->name))
            fields_add(&w->record.fields, c->arena, f->name, f->value);
    fields_for_each (f, &w->source->record.fields) {
        const bool is_metadata = f->name[0] != '.' && !equals(f->name, FIELD_REDIRECT) && !field_is_of_storage(f->name);
        if (equals(f->name, FIELD_TAGS) ? !w->new_tags : is_metadata && !w->new_metadata)
            fields_add(&w->record.fields, c->arena, f->name, f->value);
    }
    w->kind = algorithm ? checksum_named(algorithm) : w->source->tag.kind;
    return 0;
}

static bool store_can_copy(const struct call *c, const struct writing *w)
{
    const struct object *o = w->source;
    return o->tag.saved && !o->tag.undescribed && o->attr.flags & CURVINE_BUCKET_FIRST && !c->at.directory &&
           w->condition.when == CURVINE_ALWAYS && w->kind == o->tag.kind;
}

/* Has the attached bucket copy the object. The copy of a multipart object has a single part, and an ETag that only the
 * store knows. */
static int copy_in_store(struct call *c, struct writing *w, struct buf *out)
{
    const struct object *o = w->source;
    const bool same = !strchr(o->tag.etag, '-');
    const char *checksum = fields_get(&o->record.fields, FIELD_CHECKSUM);
    const enum checksum_kind kind = same && checksum ? o->tag.kind : CHECKSUM_NONE;
    record_describe(&w->record, c->arena, same ? o->tag.etag : "", kind, checksum);
    fields_set(&w->record.fields, c->arena, FIELD_COPIES_TAGS, w->new_tags ? NULL : "1");
    int r = object_publish_copy(c, &o->attr, &w->record, &w->condition);
    if (r < 0)
        return r;
    s3_put_copied(out, c->stored_etag ?: o->tag.etag, kind, checksum);
    xml_put(out, "ChecksumType", kind ? "FULL_OBJECT" : NULL);
    return 0;
}

static int copy_content(struct call *c, const struct object *o)
{
    struct buf target cleanup(buf_fini) = {};
    if (!S_ISLNK(o->attr.mode))
        return payload_copy(c, c->source, 0);
    return peer_read_link(c, o->attr.inode, &target) ?: payload_take(c, target.p, target.n) ?: payload_end(c);
}

static int copy(struct call *c, struct buf *out)
{
    struct writing *w = c->state;
    const struct payload *p = &c->payload;
    int r = store_can_copy(c, w) ? copy_in_store(c, w, out) : -EXDEV;
    if (r == -CV_SOURCE_CHANGED)
        place_refresh(c, &w->from);
    if ((r != -EXDEV && r != -CV_SOURCE_CHANGED) || (r = plan_copy(c, w, true)) < 0)
        return r;
    payload_expect_copy(c, w->source->size, w->kind);
    if ((r = open_target(c)) < 0 || (r = copy_content(c, w->source)) < 0 || (r = publish(c, w)) < 0)
        return r;
    s3_put_copied(out, p->etag, p->kind, p->checksum);
    xml_put(out, "ChecksumType", p->kind ? "FULL_OBJECT" : NULL);
    return 0;
}

/* Serves a copy of an object onto itself, which changes only the record. */
static int replace_record(struct call *c, struct buf *out)
{
    struct writing *w = c->state;
    const struct object *o = w->source;
    w->record.tag = c->at.directory && !*o->record.tag ? EMPTY_MD5 : o->record.tag;
    fields_for_each (f, &o->record.fields)
        if (f->name[0] == '.' && !equals(f->name, FIELD_TAGS))
            fields_set(&w->record.fields, c->arena, f->name, f->value);
    int r = object_update(c, o, &w->record);
    if (r == 0 && c->peer_mtime)
        peer_give_time(c, &o->attr);
    else if (r == 0) /* the result is ignored, because only the owner may set the time */
        (void)files_do(c->cv, .op = CURVINE_SETATTR, .inode = o->attr.inode,
                       .valid = CURVINE_SET_MTIME | CURVINE_SET_MTIME_NOW);
    s3_put_copied(out, o->tag.etag, o->tag.kind, fields_get(&o->record.fields, FIELD_CHECKSUM));
    xml_put(out, "ChecksumType", o->tag.type);
    return r;
}

/* Parses a directive header of a copy. Returns 1 for REPLACE and 0 for COPY. */
static int read_directive(struct call *c, const char *header)
{
    const char *value = call_header(c, header);
    if (value && !equals(value, "COPY") && !equals(value, "REPLACE"))
        return refuse(c, InvalidArgument, "%s must be COPY or REPLACE", header);
    return equals(value, "REPLACE");
}

int s3_copy_object(struct call *c)
{
    struct writing *w = c->state = arena_take(c->arena, sizeof(*w));
    const char *algorithm = call_header(c, "x-amz-checksum-algorithm");
    const int new_metadata = read_directive(c, "x-amz-metadata-directive"),
              new_tags = read_directive(c, "x-amz-tagging-directive");
    if (new_metadata < 0 || new_tags < 0)
        return -S3_REFUSED;
    if (algorithm && !checksum_named(algorithm))
        return refuse(c, InvalidRequest, "x-amz-checksum-algorithm names no known checksum");
    w->new_metadata = new_metadata;
    w->new_tags = new_tags;
    int r = plan_copy(c, w, false);
    if (r < 0 || (r = object_condition(c, &w->condition)) < 0)
        return r;
    const struct object *o = w->source;
    const bool same = equals(w->from.path, c->at.path);
    const bool bucket_decides =
        o->attr.flags & CURVINE_BUCKET_FIRST && o->attr.flags & ATTR_IN_BUCKET && !c->at.directory;
    if (same && !new_metadata && !algorithm && !fields_get(&w->record.fields, FIELD_CLASS) &&
        !fields_get(&w->record.fields, FIELD_ENCRYPTION))
        return refuse(c, InvalidRequest, "a copy onto itself needs x-amz-metadata-directive: REPLACE");
    if (same && w->kind == o->tag.kind && !bucket_decides && !S_ISLNK(o->attr.mode))
        return call_respond_patiently(c, "CopyObjectResult", false, replace_record);
    if (c->at.directory && o->size)
        return refuse(c, DirectoryObjectContainsData,
                      "a key that ends with a slash is a directory, and has no content");
    return call_respond_patiently(c, "CopyObjectResult", o->size > QUICK_BYTES, copy);
}

/* ---- delete ---- */

/* Deletes the object of a directory. A directory that has keys below it stays, and becomes implicit. */
static int delete_directory(struct call *c, const struct place *at, const struct object *o)
{
    int r = files_run_as(c->cv, OP_AS_OBJECT, &(struct curvine_request){.op = CURVINE_RMDIR, .path = at->path});
    if (r != -ENOTEMPTY && r != -EBUSY)
        return r;
    r = record_put(c->cv, o->attr.inode, &(struct record){.tag = TAG_IMPLICIT}, 0);
    if (r == 0) /* the directory's last key may have been deleted at the same time */
        (void)directory_prune(c->cv, at->path);
    return r;
}

static int delete_file(struct call *c, const struct place *at, const struct object *o, bool if_same)
{
    struct curvine_request q = {.op = if_same ? CURVINE_UNLINK_SAME : CURVINE_UNLINK,
                                .path = at->path,
                                .if_inode = o->attr.inode,
                                .if_version = o->attr.version};
    int r = files_run_as(c->cv, OP_AS_OBJECT | OP_MAY_BE_OLD, &q);
    return r == -EOPNOTSUPP ? refuse(c, NotImplemented, "If-Match below cv mount --rw needs cv upgrade finish") : r;
}

static int find_to_delete(struct call *c, struct place *at, const char *match, struct object *o)
{
    if (!at->path || match || at->directory)
        return !at->path ? -ENOENT : match ? object_match(c, at, match, o) : object_find(c, at, o);
    int r = place_stat(c, at, &o->attr);
    return files_is_missing(r) && place_refresh(c, at) ? place_stat(c, at, &o->attr) : r;
}

/* Deletes one key; a missing key is no error. match: the If-Match value, which may be NULL. */
static int delete_key(struct call *c, struct place *at, const char *match)
{
    struct object o = {};
    int r = find_to_delete(c, at, match, &o);
    if (r == -ENOENT && at->path && at->directory && files_stat(c->cv, at->path, &o.attr) == 0 && S_ISDIR(o.attr.mode))
        (void)directory_prune(c->cv, at->path); /* removes an implicit directory that a mount has emptied */
    if (r == 0 && at->directory)
        r = delete_directory(c, at, &o);
    else if (r == 0 && peer_is_file(c, o.attr.mode))
        r = delete_file(c, at, &o, match);
    if (r == -CV_CONFLICT)
        return refuse(c, PreconditionFailed, "the object is not as the condition says");
    if (r == 0)
        object_prune(c->x->account, at->bucket_path, at->path);
    return files_is_missing(r) ? 0 : r;
}

int s3_delete_object(struct call *c)
{
    if (header_of(c->x, "x-amz-if-match-size") || header_of(c->x, "x-amz-if-match-last-modified-time"))
        return refuse(c, NotImplemented, "the only condition of a delete is If-Match");
    int r = delete_key(c, &c->at, header_of(c->x, "if-match"));
    if (r == 0)
        r = files_sync(c->cv, 0);
    return r < 0 ? r : call_respond(c, 204);
}

static int delete_listed(struct call *c, struct buf *out)
{
    const struct xml *root = c->state;
    const bool quiet = equals(xml_text(root, "Quiet"), "true");
    xml_for_each (e, root, "Object") {
        const char *key = xml_text(e, "Key"), *version = xml_text(e, "VersionId");
        struct place at;
        int r = version && *version && !equals(version, "null") ? refuse(c, InvalidArgument, "objects have no versions")
                : xml_child(e, "Size") || xml_child(e, "LastModifiedTime")
                    ? refuse(c, NotImplemented, "the only condition of a delete is ETag")
                    : place_init(c, c->at.bucket, key, false, &at);
        at.bucket_attr = c->at.bucket_attr;
        if (r == 0)
            place_escape(c, &at);
        if (r == 0 && (r = delete_key(c, &at, xml_text(e, "ETag"))) == 0 && quiet)
            continue;
        if (cv_error_errno(r) == ETIMEDOUT) /* give up: each further key would wait as long */
            return r;
        put(out, r < 0 ? "<Error>" : "<Deleted>");
        xml_put(out, "Key", key);
        xml_put(out, "VersionId", version);
        if (r < 0)
            call_put_fault(c, r, out);
        put(out, r < 0 ? "</Error>" : "</Deleted>");
        c->fault.code = S3_OK;
    }
    return files_sync(c->cv, 0);
}

int s3_delete_objects(struct call *c)
{
    const struct xml *root;
    uint32_t count = 0;
    int r = payload_xml(c, "Delete", &root);
    if (r < 0)
        return r;
    xml_for_each (e, root, "Object")
        if (++count > DELETES_MAX || !xml_child(e, "Key"))
            return refuse(c, MalformedXML, "a <Delete> has up to 1000 of <Object>, each with a <Key>");
    c->state = (void *)root;
    return call_respond_patiently(c, "DeleteResult", true, delete_listed);
}
