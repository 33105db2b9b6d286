/* SPDX-License-Identifier: Apache-2.0 */
/* Maps objects to files: records, ETags, lookups and publishing (s3_object.h). */
#include "gateway/s3/s3_object.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/xattr.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/syntax/object_header.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "gateway/s3/s3_peer.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/ufs_escape.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define UNDESCRIBED_MS 10000u
#define METADATA_MAX   2048u /* the most bytes of the names and values of x-amz-meta-*, as in S3 */
#define HEADERS_MAX    8192u /* the most bytes of all stored headers, x-amz-meta-* included */

/* ---- records ---- */

void record_parse(char *text, struct arena *a, struct record *ret)
{
    const char *shown = strsep(&text, "\n"), *facts = strstr(shown, FACTS_MARK);
    *ret = (struct record){.tag = facts ? arena_copy(a, (struct text){shown, (uint32_t)(facts - shown)}) : shown,
                           .shown = shown};
    for (char *line; (line = strsep(&text, "\n"));) {
        const char *name = strsep(&line, ":");
        if (line)
            fields_add(&ret->fields, a, name, line);
    }
}

int record_get(struct account *account, const struct curvine_attr *attr, struct arena *a, struct record *ret)
{
    char *text;
    int r = account_record(account, attr, a, &text);
    if (r == 0)
        record_parse(text, a, ret);
    return r;
}

void record_format(const struct record *record, struct buf *out)
{
    put(out, "%s\n", record->tag ? record->tag : "");
    fields_for_each (f, &record->fields)
        put(out, "%s:%s\n", f->name, f->value);
}

int record_put(struct curvine *cv, uint64_t inode, const struct record *record, uint32_t flags)
{
    struct buf text cleanup(buf_fini) = {};
    record_format(record, &text);
    return files_do(cv, .op = CURVINE_SETXATTR, .inode = inode, .name = {OBJECT_XATTR, TEXT(OBJECT_XATTR).n},
                    .value = {(const char *)text.p, (uint32_t)text.n}, .flags = flags);
}

int record_apply(struct call *c, uint64_t inode, const struct record *record, uint32_t flags)
{
    struct record rest = *record;
    return peer_give_rights(c, inode, &rest.fields) ?: record_put(c->cv, inode, &rest, flags);
}

void record_describe(struct record *record, struct arena *a, const char *etag, enum checksum_kind kind,
                     const char *checksum)
{
    record->tag = kind ? arena_printf(a, "%s %s %s", etag, checksum_infos[kind].name,
                                      strchr(checksum, '-') ? "COMPOSITE" : "FULL_OBJECT")
                       : arena_copy(a, text_of(etag));
    fields_set(&record->fields, a, FIELD_CHECKSUM, kind ? arena_copy(a, text_of(checksum)) : NULL);
}

/* Removes aws-chunked, which describes the transfer and not the content. Returns NULL if no encoding remains. */
static const char *stored_encoding(struct arena *a, const char *header)
{
    const char *kept = NULL;
    if (!strcasestr(header, "aws-chunked"))
        return header;
    for (char *rest = arena_copy(a, text_of(header)), *one; (one = strsep(&rest, ", "));)
        if (*one && strcasecmp(one, "aws-chunked") != 0)
            kept = kept ? arena_printf(a, "%s,%s", kept, one) : one;
    return kept;
}

bool field_is_of_storage(const char *name)
{
    return equals(name, FIELD_CLASS) || begins(name, FIELD_ENCRYPTION);
}

int record_of_request(struct call *c, struct record *record)
{
    const struct text meta = TEXT("x-amz-meta-");
    struct fields given = {};
    size_t metadata = 0, all = 0, count = 0;
    const bool uploads = c->at.bucket_attr.flags & ATTR_IN_BUCKET;
    fields_for_each (h, &c->x->headers)
        if (object_header_is_kept(text_of(h->name)))
            fields_add(&given, c->arena, h->name, h->value);
    fields_for_each (p, &c->x->params) {
        char *name = arena_copy(c->arena, text_of(p->name));
        for (char *letter = name; *letter; letter++)
            *letter = (char)tolower((unsigned char)*letter);
        if (c->signature.presigned && begins(name, "x-amz-") && object_header_is_kept(text_of(name)))
            fields_add(&given, c->arena, name, p->value);
    }
    fields_for_each (f, &given) {
        const bool ignored = field_is_of_storage(f->name) && (!*f->value || !uploads);
        if (ignored && *f->value && begins(f->name, FIELD_ENCRYPTION))
            return refuse(c, NotImplemented, "only an attached bucket can do what %s asks for", f->name);
        if (ignored)
            continue;
        if (equals(f->name, FIELD_CLASS) && !equals(f->value, object_class_name(object_class_number(f->value))))
            return refuse(c, InvalidStorageClass, "S3 has no such storage class");
        if (strpbrk(f->name, ": \t\r\n") || strpbrk(f->value, "\r\n") ||
            (uploads && !object_header_is_valid(text_of(f->name), text_of(f->value))))
            return refuse(c, InvalidArgument, "the metadata cannot be a header");
        if (uploads && (++count > OBJECT_HEADERS_MAX || strlen(f->name) >= OBJECT_HEADER_NAME_BYTES))
            return refuse(c, MetadataTooLarge,
                          "an object of an attached bucket can have %d headers, with names below %d bytes",
                          OBJECT_HEADERS_MAX, OBJECT_HEADER_NAME_BYTES);
        all += strlen(f->name) + strlen(f->value);
        metadata += begins(f->name, meta.p) ? strlen(f->name) - meta.n + strlen(f->value) : 0;
        if (metadata > METADATA_MAX || all > HEADERS_MAX)
            return refuse(c, MetadataTooLarge,
                          "the limit is 2 KiB of x-amz-meta-*, and 8 KiB with the content headers");
        fields_set(&record->fields, c->arena, f->name,
                   equals(f->name, "content-encoding") ? stored_encoding(c->arena, f->value) : f->value);
    }
    return 0;
}

/* ---- ETags ---- */

/* Copies an ETag of S3's form, and returns the text after it. Returns NULL for the ETags of other stores, which mean
 * nothing to clients. */
static const char *take_etag(const char *text, char out[ETAG_SIZE])
{
    text += *text == '"';
    size_t n = strspn(text, "0123456789abcdef"), parts = text[n] == '-' ? 1 + strspn(text + n + 1, "0123456789") : 0;
    if (n != 32 || parts > strlen("-10000") || !strchr("\" ", text[n + parts]))
        return NULL;
    *(char *)mempcpy(out, text, n + parts) = '\0';
    return text + n + parts;
}

static void etag_of_version(const struct curvine_attr *attr, char out[ETAG_SIZE])
{
    uint8_t identity[16];
    put_be64(identity, attr->inode);
    put_be64(identity + 8, attr->version);
    s3_hex(identity, sizeof(identity), out);
    memcpy(out + 2 * sizeof(identity), "-1", sizeof("-1"));
}

static void take_facts(const char *facts, struct tag *t)
{
    char *end;
    t->saved = true;
    t->time_ns = strtoull(facts, &end, 10) ?: t->time_ns;
    t->storage_class = object_class_name((uint32_t)strtoul(end, &end, 10));
    t->undescribed = strtoul(end, &end, 10);
    take_etag(end + (*end == ' '), t->other_etag);
}

/* Returns an object's ETag and checksum. An object may have two ETags, because in mode fs a client gets one before the
 * store has its own. */
struct tag tag_of(const struct curvine_attr *attr, const char *text)
{
    struct tag t = {.time_ns = attr->mtime_ns, .storage_class = object_class_name(0)};
    char name[16];
    const char *rest = take_etag(text, t.etag), *facts = strstr(text, FACTS_MARK);
    if (rest && rest != facts && *rest == ' ' && sscanf(rest, "%15s", name) == 1 && (t.kind = checksum_named(name)))
        t.type = strstr(text, "COMPOSITE") ? "COMPOSITE" : "FULL_OBJECT";
    if (facts)
        take_facts(facts + strlen(FACTS_MARK), &t);
    if (*t.other_etag && (!rest || attr->flags & CURVINE_BUCKET_FIRST)) {
        memcpy(t.etag, t.other_etag, ETAG_SIZE);
        take_etag(text, t.other_etag);
    }
    if (!*t.etag && S_ISDIR(attr->mode))
        memcpy(t.etag, EMPTY_MD5, sizeof(EMPTY_MD5));
    else if (!*t.etag)
        etag_of_version(attr, t.etag);
    return t;
}

struct tag tag_for(const struct call *c, const struct curvine_attr *attr, const char *text)
{
    struct tag t = tag_of(attr, S_ISLNK(attr->mode) ? "" : text);
    if (c->x->of_peer && !t.saved)
        t.time_ns = attr->ctime_ns;
    return t;
}

bool etag_matches(const char *header, const char *etag)
{
    for (const char *p = header; *(p += strspn(p, "\", "));) {
        const struct text one = {p, (uint32_t)strcspn(p, "\", ")};
        if (text_equal(one, TEXT("*")) || text_equal(one, text_of(etag)))
            return true;
        p += one.n;
    }
    return false;
}

const char *object_etag_in(struct call *c, const struct object *o, const char *header)
{
    char unsaved[ETAG_SIZE];
    if (etag_matches(header, o->tag.etag))
        return o->tag.etag;
    if (etag_matches(header, o->tag.other_etag))
        return o->tag.other_etag;
    etag_of_version(&o->attr, unsaved);
    return etag_matches(header, unsaved) ? arena_copy(c->arena, text_of(unsaved)) : NULL;
}

/* ---- places ---- */

int place_init(struct call *c, const char *bucket, const char *key, bool strict, struct place *ret)
{
    struct text path = text_of(key);
    if (strchr(bucket, '/') || files_path_fault(text_of(bucket)))
        return refuse(c, InvalidBucketName, "a bucket has the name of a directory");
    *ret = (struct place){.bucket = bucket, .key = key, .directory = path.n && key[path.n - 1] == '/'};
    ret->path = ret->bucket_path = arena_printf(c->arena, "%s/%s", c->x->gateway->root, bucket);
    if (!key)
        return 0;
    if (path.n > KEY_MAX)
        return refuse(c, KeyTooLongError, "a key has at most 1024 bytes");
    path.n -= ret->directory;
    const char *fault = is_utf8(key) ? files_path_fault(path) : "it is not UTF-8";
    ret->path = fault ? NULL : arena_printf(c->arena, "%s/" TEXT_FMT, ret->bucket_path, TEXT_ARG(path));
    ret->fault = strict ? fault : NULL;
    return 0;
}

bool place_escapes(const struct place *at)
{
    return at->bucket_attr.flags & (CURVINE_READ_ONLY | ATTR_IN_BUCKET);
}

/* Maps a key that is no valid path to an escaped path. Among such keys, only those with empty components can be
 * written. */
void place_escape(struct call *c, struct place *at)
{
    struct buf escaped cleanup(buf_fini) = {}, key cleanup(buf_fini) = {};
    if (!at->key || !place_escapes(at) || (at->path && !strstr(at->key, "%~")) || !is_utf8(at->key))
        return;
    const struct text plain = {at->key, (uint32_t)strlen(at->key) - at->directory};
    if ((plain.n ? ufs_key_to_path(plain, false, &escaped) : buf_append(&escaped, "%~", 2)) < 0 ||
        files_path_fault(text_in(&escaped)))
        return;
    if (at->path && ufs_path_to_key(plain, &key) < 0 && files_stat(c->cv, at->path, &(struct curvine_attr){}) == 0)
        return; /* a mount has created a file with exactly this name, so use it without escaping */
    at->path = arena_printf(c->arena, "%s/" TEXT_FMT, at->bucket_path, TEXT_ARG(text_in(&escaped)));
    if (!at->directory && !strstr(at->path, "/%~.") && !strstr(at->path, "/%~>"))
        at->fault = NULL;
}

int place_find_bucket(struct call *c, struct place *at)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .path = at->bucket_path};
    int r = files_run_as(c->cv, OP_MAY_BE_OLD, &q);
    if (files_is_missing(r) || (r == 0 && !S_ISDIR(q.attr.mode))) {
        s3_fault_set(&c->fault, S3_NoSuchBucket, "there is no directory :%s", at->bucket_path);
        return s3_fault_add(&c->fault, "BucketName", at->bucket);
    }
    at->bucket_attr = q.attr;
    if (r == 0)
        place_escape(c, at);
    if (r < 0 || !at->fault)
        return r;
    s3_fault_set(&c->fault, strstr(at->fault, "longer") ? S3_KeyTooLongError : S3_InvalidArgument,
                 "the key cannot be a path: %s", at->fault);
    return -S3_REFUSED;
}

static int stat_as(struct call *c, struct place *at, uint32_t head_flags, struct curvine_attr *ret)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .path = at->path};
    int r = files_run_as(c->cv, head_flags, &q);
    if (r < 0)
        return r;
    *ret = q.attr;
    if (at->directory || !S_ISDIR(ret->mode) || !place_escapes(at))
        return 0;
    const char *name = strrchr(at->path, '/') + 1;
    q = (struct curvine_request){.op = CURVINE_LOOKUP,
                                 .path = arena_printf(c->arena, "%.*s%%~=%s", (int)(name - at->path), at->path, name)};
    if (files_run_as(c->cv, head_flags, &q) == 0) {
        at->path = q.path;
        *ret = q.attr;
    }
    return 0;
}

int place_stat(struct call *c, struct place *at, struct curvine_attr *ret)
{
    return stat_as(c, at, OP_MAY_BE_OLD, ret);
}

static int lookup_with_flags(struct call *c, uint32_t head_flags, uint64_t directory, const char *name,
                             struct curvine_attr *ret)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = directory, .name = {name, (uint32_t)strlen(name)}};
    int r = files_run_as(c->cv, head_flags, &q);
    *ret = q.attr;
    return r;
}

bool place_refresh(struct call *c, const struct place *at)
{
    struct curvine_attr found = at->bucket_attr;
    if (!at->key || !at->path || !(found.flags & CURVINE_BUCKET_FIRST))
        return false;
    for (char *rest = arena_copy(c->arena, text_of(at->path + strlen(at->bucket_path) + 1)), *name;
         (name = strsep(&rest, "/"));) {
        const uint64_t directory = found.inode;
        if (rest && lookup_with_flags(c, OP_MAY_BE_OLD, directory, name, &found) == 0 && S_ISDIR(found.mode))
            continue;
        if (lookup_with_flags(c, OP_MAY_BE_OLD | OP_QUERY_STORE, directory, name, &found) < 0)
            return false;
    }
    return true;
}

/* ---- finding ---- */

int directory_is_object(struct curvine *cv, uint64_t inode, const char *tag)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = cv, .inode = inode, .flags = READDIR_OBJECTS, .page_max = 4};
    int r;
    if (*tag)
        return !equals(tag, TAG_IMPLICIT);
    while ((r = client_listing_next(&d)) > 0)
        if (!files_name_is_reserved(text_of(d.name)))
            return 0;
    return r < 0 ? r : 1;
}

static bool is_of_kind(const struct call *c, const struct place *at, uint32_t mode)
{
    return at->directory ? S_ISDIR(mode) : peer_is_file(c, mode);
}

static bool is_read(const struct call *c)
{
    return equals(c->x->method, "GET") || equals(c->x->method, "HEAD");
}

static int describe(struct call *c, const struct place *at, struct object *o)
{
    if (!is_of_kind(c, at, o->attr.mode))
        return -ENOENT;
    o->record = (struct record){.tag = "", .shown = ""};
    int r = S_ISLNK(o->attr.mode) ? 0 : record_get(c->x->account, &o->attr, c->arena, &o->record);
    if (r == 0 && at->directory && !peer_shows_directory(c, &o->attr, o->record.tag) &&
        (r = directory_is_object(c->cv, o->attr.inode, o->record.tag)) == 0)
        return -ENOENT;
    if (r < 0 || (is_read(c) && (r = files_fetch_time(c->cv, &o->attr)) < 0))
        return r;
    o->tag = tag_for(c, &o->attr, o->record.shown);
    o->size = at->directory ? 0 : o->attr.size;
    return 0;
}

static int query_bucket(struct call *c, struct object *o, uint16_t type, const void *message)
{
    struct buf response cleanup(buf_fini) = {};
    int r = client_query(c->cv, type, message_desc(type), message, 0, &response);
    if (r < 0)
        return r;
    account_forget_record(c->x->account, o->attr.inode);
    return describe(c, &(struct place){}, o);
}

int object_sync_tags(struct call *c, struct object *o, const char *tags)
{
    const bool may_inherit = S_ISREG(o->attr.mode) && o->attr.flags & ATTR_IN_BUCKET && !*o->record.tag;
    if (!o->tag.saved && !may_inherit)
        return -ENODATA;
    int r = tags ? query_bucket(c, o, MSG_object_tag,
                                &(struct msg_object_tag){client_thread_head(), o->attr.inode, text_of(tags)})
                 : query_bucket(c, o, MSG_object_describe,
                                &(struct msg_object_describe){client_thread_head(), o->attr.inode, true});
    return r == -CV_DIRTY || (r == -CV_DEADLINE && !o->tag.saved) ? object_refuse_unsaved(c) : r;
}

/* Fetches the object's headers from the store. While the store is down, cached bytes are served without them. Errors:
 * -ESTALE repeat the lookup. */
static int complete_record(struct call *c, const struct place *at, struct object *o, bool first)
{
    struct gateway *g = c->x->gateway;
    _Atomic uint64_t *until_ms = &g->undescribed_until_ms[at->bucket_attr.inode % array_size(g->undescribed_until_ms)];
    if (!o->tag.undescribed || clock_ms() < *until_ms)
        return 0;
    int r = query_bucket(c, o, MSG_object_describe, &(struct msg_object_describe){client_thread_head(), o->attr.inode});
    if (r == -CV_DEADLINE || r == -CV_UNREACHABLE || r == -CV_UFS_FAILED)
        *until_ms = clock_ms() + UNDESCRIBED_MS;
    if (r == -CV_STALE_IDENTITY && first)
        place_refresh(c, at);
    return r == -ESTALE || (r == -CV_STALE_IDENTITY && first) ? -ESTALE : 0;
}

enum find_mode { PEEK, FIND, OPEN };

/* Returns the flags for looking a key up. A read of an object does not need to know whether its key is also a
 * directory. */
static uint32_t lookup_flags(const struct call *c, const struct place *at, enum find_mode how)
{
    return how == PEEK ? OP_MAY_BE_OLD : OP_AS_OBJECT | (is_read(c) && !at->directory ? OP_WANTS_FILE : 0);
}

/* Finds an object. It retries, because a file that is replaced between two steps is gone although its key still
 * exists. */
static int find_object(struct call *c, struct place *at, enum find_mode how, struct object *ret)
{
    for (int tries = 0; at->path && tries < PLACE_TRIES; tries++) {
        struct object o = {};
        int r = stat_as(c, at, lookup_flags(c, at, how), &o.attr);
        if ((r == -ENOENT || r == -ENOTDIR) && how != PEEK && !tries && place_refresh(c, at))
            continue; /* another program has just written the object */
        if (r == -ENOENT || r == -ENOTDIR || (r == 0 && !is_of_kind(c, at, o.attr.mode)))
            return -ENOENT;
        if (r == 0 && how == OPEN && S_ISREG(o.attr.mode))
            r = files_open(c->cv, at->path, O_RDONLY | CURVINE_ONE_STATE, &o.file, &o.attr);
        if (r == 0 && (r = describe(c, at, &o)) == 0 && (how == PEEK || (r = complete_record(c, at, &o, !tries)) == 0))
            *ret = o;
        else
            files_close_p(&o.file);
        if (at->directory ? r != -ESTALE : !files_is_missing(r) && r != -EISDIR)
            return r;
    }
    return at->path ? -ESTALE : -ENOENT;
}

int object_find(struct call *c, struct place *at, struct object *ret)
{
    return find_object(c, at, FIND, ret);
}

int object_open(struct call *c, struct place *at, struct object *ret)
{
    return find_object(c, at, OPEN, ret);
}

int object_peek(struct call *c, struct place *at, struct object *ret)
{
    return find_object(c, at, PEEK, ret);
}

int object_match(struct call *c, struct place *at, const char *header, struct object *ret)
{
    int r = object_peek(c, at, ret);
    const bool doubtful = r == -ENOENT || (r == 0 && (equals(header, "*") || !object_etag_in(c, ret, header)));
    if (doubtful && at->bucket_attr.flags & CURVINE_BUCKET_FIRST) {
        place_refresh(c, at);
        r = object_peek(c, at, ret);
    }
    return r == 0 && !object_etag_in(c, ret, header) ? -CV_CONFLICT : r;
}

int object_refuse_unsaved(struct call *c)
{
    return refuse(c, ServiceUnavailable,
                  "the bucket must get an earlier change of this object first: retry, or see cv sync status");
}

/* Changes an object's record, which has its ETag and metadata. If a write has invalidated the record since it was read,
 * the change fails, so new content never gets an old ETag. */
int object_update(struct call *c, const struct object *o, const struct record *record)
{
    int r = record_apply(c, o->attr.inode, record, *o->record.tag && S_ISREG(o->attr.mode) ? XATTR_REPLACE : 0);
    if (r == -CV_DIRTY)
        return object_refuse_unsaved(c);
    return r == -ENODATA ? -ESTALE : r < 0 ? r : files_sync(c->cv, o->attr.inode);
}

/* ---- creating ---- */

static int refuse_place(struct call *c, int r)
{
    switch (-r) {
    case ENOTDIR: return refuse(c, ObjectParentIsFile, "a file or symlink has the name of a directory of this key");
    case EISDIR: return refuse(c, ExistingObjectIsDirectory, "a directory has the name of this key");
    case EEXIST:
    case CV_CONFLICT: return refuse(c, PreconditionFailed, "the object is not as the condition says");
    default: return r;
    }
}

static int refuse_missing(struct call *c)
{
    return refuse(c, NoSuchKey, "If-Match needs an object, and there is none");
}

static int stat_before_write(struct call *c, bool exclusive, struct object *o)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .path = c->at.path};
    int r = files_run_as(c->cv, OP_MAY_BE_OLD, &q);
    o->attr = q.attr;
    if (r == 0 && S_ISDIR(o->attr.mode) != c->at.directory)
        return c->at.directory ? -ENOTDIR : -EISDIR;
    if (r == 0 && exclusive && (r = object_peek(c, &c->at, o)) == 0)
        return -EEXIST;
    return r == -ENOENT || r == -ESTALE ? 0 : r;
}

int object_condition(struct call *c, struct condition *ret)
{
    const char *match = header_of(c->x, "if-match"), *none = header_of(c->x, "if-none-match");
    struct object o = {};
    if (none && (match || !equals(none, "*")))
        return refuse(c, NotImplemented, "a write takes either If-Match, or If-None-Match: *");
    int r = stat_before_write(c, none, &o);
    if ((r == -EEXIST || r == -ENOTDIR || r == -EISDIR) && c->at.bucket_attr.flags & CURVINE_BUCKET_FIRST) {
        place_refresh(c, &c->at);
        r = stat_before_write(c, none, &o);
    }
    if (r == 0 && match && (r = object_match(c, &c->at, match, &o)) == -ENOENT)
        return refuse_missing(c);
    if (r < 0)
        return refuse_place(c, r);
    if (match && (o.attr.flags & (CURVINE_BUCKET_FIRST | ATTR_PUBLISHES)) == CURVINE_BUCKET_FIRST)
        return refuse(c, NotImplemented, "If-Match below cv mount --rw needs cv upgrade finish");
    *ret = (struct condition){match  ? CURVINE_IF_SAME
                              : none ? CURVINE_IF_ABSENT
                                     : CURVINE_ALWAYS,
                              o.attr.inode, o.attr.version};
    return 0;
}

static int make_directories(struct call *c)
{
    char *path = arena_copy(c->arena, text_of(c->at.path));
    int r = 0;
    for (char *slash = path + strlen(c->at.bucket_path); r == 0 && (slash = strchr(slash + 1, '/')); *slash = '/') {
        struct curvine_request q = {.op = CURVINE_MKDIR, .path = path, .mode = 0777, .umask = c->x->gateway->umask};
        *slash = '\0';
        if ((r = files_stat(c->cv, path, &q.attr)) == -ENOENT && (r = files_run_as(c->cv, OP_AS_OBJECT, &q)) == 0)
            r = record_put(c->cv, q.attr.inode, &(struct record){.tag = TAG_IMPLICIT}, XATTR_CREATE);
        r = r == -EEXIST ? 0 : r;
    }
    return r;
}

int object_place(struct call *c, struct curvine_request *q)
{
    const struct curvine_request wanted = *q;
    int r, tries = 0;
    for (;;) {
        *q = wanted;
        r = files_run_as(c->cv, q->op == CURVINE_PUBLISH ? OP_AS_OBJECT : 0, q);
        if ((r != -ENOENT && r != -ESTALE) || ++tries == PLACE_TRIES)
            break;
        if (((r = place_find_bucket(c, &c->at)) < 0 || (r = make_directories(c)) < 0) && r != -ENOENT && r != -ESTALE)
            break;
    }
    if (r < 0 && tries)
        object_prune(c->x->account, c->at.bucket_path, c->at.path);
    return r == -EEXIST && q->op == CURVINE_MKDIR ? 0 : refuse_place(c, r);
}

int object_rename(struct call *c, const char *path, const struct condition *when)
{
    static const uint32_t flags[] = {[CURVINE_IF_ABSENT] = RENAME_NOREPLACE, [CURVINE_IF_SAME] = RENAME_IF_SAME};
    return object_place(c, &(struct curvine_request){.op = CURVINE_RENAME,
                                                     .path = path,
                                                     .path2 = c->at.path,
                                                     .flags = flags[when->when],
                                                     .if_inode = when->inode,
                                                     .if_version = when->version});
}

int object_publish_by(struct call *c, struct curvine_request *q, const struct condition *when)
{
    struct record stored;
    q->op = CURVINE_PUBLISH;
    q->path = c->at.path;
    q->path_flags = CURVINE_PREFIXES | (c->has_new_rights ? 0 : CURVINE_KEEP_RIGHTS);
    q->umask = c->x->gateway->umask;
    q->flags = when->when;
    q->if_inode = when->inode;
    q->if_version = when->version;
    int r = object_place(c, q);
    if (c->fault.code == S3_PreconditionFailed && when->when == CURVINE_IF_SAME &&
        object_peek(c, &c->at, &(struct object){}) == -ENOENT)
        return refuse_missing(c);
    if (r == 0)
        peer_give_time(c, &q->attr);
    if (r == 0 && q->attr.flags & CURVINE_BUCKET_FIRST && record_get(c->x->account, &q->attr, c->arena, &stored) == 0) {
        const struct tag tag = tag_of(&q->attr, stored.shown);
        c->stored_etag = arena_copy(c->arena, text_of(tag.etag));
    }
    return r;
}

uint32_t object_copy_mode(const struct curvine_attr *source)
{
    return source->mode & S_IROTH ? DEFFILEMODE : S_IRUSR | S_IWUSR;
}

int object_publish_copy(struct call *c, const struct curvine_attr *source, const struct record *record,
                        const struct condition *when)
{
    struct buf text cleanup(buf_fini) = {};
    /* Let the gateway copy instead if the new file needs other permissions, which the bucket's own copy cannot set. */
    if (peer_needs_rights(c, &record->fields) || object_copy_mode(source) != DEFFILEMODE)
        return -EXDEV;
    c->has_new_rights = peer_mode(c, &record->fields);
    record_format(record, &text);
    struct curvine_request q = {
        .inode2 = source->inode, .size = source->version, .value = {(const char *)text.p, (uint32_t)text.n}};
    return object_publish_by(c, &q, when);
}

/* Publishes a file as an object. The record is valid for the content that is committed when the record is set. */
int object_publish(struct call *c, struct curvine_file **file, const struct record *record,
                   const struct condition *when)
{
    struct curvine_request q = {.file = *file};
    int r = curvine_fsync(*file);
    if (r == 0)
        r = record_apply(c, curvine_file_inode(*file), record, 0);
    if (r == 0)
        r = object_publish_by(c, &q, when);
    /* In a writable attachment (--rw) of an older cluster, the close waits for the upload to the bucket. */
    int closed = curvine_file_close(take(*file));
    return r < 0 || q.attr.flags & ATTR_PUBLISHES ? r : closed;
}

int directory_prune(struct curvine *cv, const char *path)
{
    return files_run_as(cv, OP_IF_IMPLICIT | OP_AS_OBJECT | OP_MAY_BE_OLD,
                        &(struct curvine_request){.op = CURVINE_RMDIR, .path = path});
}

/* Removes the empty implicit directories above a path: those that exist only for the keys below them. A directory's
 * record says whether it is implicit. It mostly comes from the caches, so checking it first is cheaper than a removal
 * that the master would refuse. */
void object_prune(struct account *a, const char *top, const char *path)
{
    struct arena arena cleanup(arena_release) = {};
    char *above = arena_copy(&arena, text_of(path));
    for (char *slash; (slash = strrchr(above + strlen(top) + 1, '/'));) {
        struct curvine_request q = {.op = CURVINE_LOOKUP, .path = above};
        struct record record;
        *slash = '\0';
        int r = files_run_as(a->cv, OP_MAY_BE_OLD, &q);
        if (r == -ENOENT)
            continue;
        if (r < 0 || !S_ISDIR(q.attr.mode) || record_get(a, &q.attr, &arena, &record) < 0)
            return;
        const bool may_go = *record.tag ? equals(record.tag, TAG_IMPLICIT) : q.attr.flags & ATTR_IN_BUCKET;
        if (!may_go)
            return;
        /* A missing directory is no error: the master lists a parent before its first change, and may then find that
         * the directory is gone. */
        r = directory_prune(a->cv, above);
        if (r < 0 && !files_is_missing(r))
            return;
    }
}
