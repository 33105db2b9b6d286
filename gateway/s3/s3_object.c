/* SPDX-License-Identifier: Apache-2.0 */
#include "gateway/s3/s3_object.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/xattr.h>

#include "base/bytes.h"
#include "base/error.h"
#include "client/client_thread.h"
#include "ufs/s3/s3_sign.h"
#include "wire/objects.h"

#define METADATA_MAX 2048u /* names and values of x-amz-meta-*, as in S3 */
#define HEADERS_MAX  8192u /* with the other stored headers */

/* ---- records ---- */

void record_parse(char *text, struct arena *a, struct record *ret)
{
    *ret = (struct record){.tag = strsep(&text, "\n")};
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

int record_put(struct curvine *cv, uint64_t inode, const struct record *record, uint32_t flags)
{
    struct buf text cleanup(buf_fini) = {0};
    put(&text, "%s\n", record->tag ? record->tag : "");
    fields_for_each (f, &record->fields)
        put(&text, "%s:%s\n", f->name, f->value);
    int r = files_do(cv, .op = CURVINE_SETXATTR, .inode = inode, .name = {OBJECT_XATTR, TEXT(OBJECT_XATTR).n},
                     .value = {(const char *)text.p, (uint32_t)text.n}, .flags = flags);
    return r == -EOPNOTSUPP ? -CV_LEVEL_TOO_LOW : r;
}

void record_describe(struct record *record, struct arena *a, const char *etag, enum checksum_kind kind,
                     const char *checksum)
{
    record->tag = kind ? arena_printf(a, "%s %s %s", etag, checksum_infos[kind].name,
                                      strchr(checksum, '-') ? "COMPOSITE" : "FULL_OBJECT")
                       : arena_copy(a, text_of(etag));
    fields_set(&record->fields, a, FIELD_CHECKSUM, kind ? arena_copy(a, text_of(checksum)) : NULL);
}

/* aws-chunked is how the body came, not what it is. NULL: nothing is left. */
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

static bool is_content_header(const char *name)
{
    static const char *const names[] = {"cache-control",    "content-disposition", "content-encoding",
                                        "content-language", "content-type",        "expires"};
    for (size_t i = 0; i < array_size(names); i++)
        if (equals(name, names[i]))
            return true;
    return false;
}

int record_of_request(struct call *c, struct record *record)
{
    const struct text meta = TEXT("x-amz-meta-");
    struct fields given = {0};
    size_t metadata = 0, all = 0;
    fields_for_each (h, &c->x->headers)
        if (is_content_header(h->name) || equals(h->name, FIELD_REDIRECT) || begins(h->name, meta.p))
            fields_add(&given, c->arena, h->name, h->value);
    fields_for_each (p, &c->x->params) {
        char *name = arena_copy(c->arena, text_of(p->name));
        for (char *letter = name; *letter; letter++)
            *letter = (char)tolower((unsigned char)*letter);
        if (c->signature.presigned && begins(name, meta.p))
            fields_add(&given, c->arena, name, p->value);
    }
    fields_for_each (f, &given) {
        if (strpbrk(f->name, ": \t\r\n") || strpbrk(f->value, "\r\n"))
            return refuse(c, InvalidArgument, "the metadata cannot be a header");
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

/* What other stores have in place of an ETag means nothing to clients. */
struct tag tag_of(const struct curvine_attr *attr, const char *text)
{
    struct tag t = {.etag = EMPTY_MD5};
    char name[16];
    uint8_t identity[16];
    text += *text == '"';
    size_t n = strspn(text, "0123456789abcdef"), parts = text[n] == '-' ? 1 + strspn(text + n + 1, "0123456789") : 0;
    if (n == 32 && parts <= strlen("-10000") && strchr("\" ", text[n + parts])) {
        *(char *)mempcpy(t.etag, text, n + parts) = '\0';
        if (text[n + parts] == ' ' && sscanf(text + n + parts, "%15s", name) == 1 && (t.kind = checksum_named(name)))
            t.type = strstr(text, "COMPOSITE") ? "COMPOSITE" : "FULL_OBJECT";
    } else if (!S_ISDIR(attr->mode)) {
        put_be64(identity, attr->inode);
        put_be64(identity + 8, attr->version);
        s3_hex(identity, sizeof(identity), t.etag);
        memcpy(t.etag + 2 * sizeof(identity), "-1", sizeof("-1"));
    }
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
    if (!fault || !strict)
        return 0;
    s3_fault_set(&c->fault, strstr(fault, "longer") ? S3_KeyTooLongError : S3_InvalidArgument,
                 "the key cannot be a path: %s", fault);
    return -S3_REFUSED;
}

int place_find_bucket(struct call *c, struct place *at)
{
    int r = files_stat(c->cv, at->bucket_path, &at->bucket_attr);
    if (files_is_missing(r) || (r == 0 && !S_ISDIR(at->bucket_attr.mode)))
        return refuse(c, NoSuchBucket, "there is no directory :%s", at->bucket_path);
    return r;
}

/* ---- finding ---- */

int directory_is_object(struct curvine *cv, uint64_t inode, const char *tag)
{
    struct client_listing d cleanup(client_listing_fini) = {.cv = cv, .inode = inode, .page_max = 4};
    int r;
    if (*tag)
        return !equals(tag, TAG_IMPLICIT);
    while ((r = client_listing_next(&d)) > 0)
        if (!files_name_is_reserved(text_of(d.name)))
            return 0;
    return r < 0 ? r : 1;
}

static int describe(struct call *c, const struct place *at, struct object *o)
{
    int r = (at->directory ? S_ISDIR(o->attr.mode) : S_ISREG(o->attr.mode))
                ? record_get(c->x->account, &o->attr, c->arena, &o->record)
                : -ENOENT;
    if (r == 0 && at->directory && (r = directory_is_object(c->cv, o->attr.inode, o->record.tag)) == 0)
        return -ENOENT;
    if (r < 0)
        return r;
    o->tag = tag_of(&o->attr, o->record.tag);
    o->size = at->directory ? 0 : o->attr.size;
    return 0;
}

/* A file that is replaced between two steps is gone, but its key is not. */
static int look(struct call *c, const struct place *at, bool open, struct object *ret)
{
    for (int tries = 0; at->path && tries < PLACE_TRIES; tries++) {
        struct object o = {0};
        int r = files_stat(c->cv, at->path, &o.attr);
        if (r == -ENOENT || r == -ENOTDIR || (r == 0 && !(at->directory ? S_ISDIR(o.attr.mode) : S_ISREG(o.attr.mode))))
            return -ENOENT;
        if (r == 0 && open && !at->directory)
            r = files_open(c->cv, at->path, O_RDONLY | CURVINE_ONE_STATE, &o.file, &o.attr);
        if (r == 0 && (r = describe(c, at, &o)) == 0)
            *ret = o;
        else
            files_close_p(&o.file);
        if (at->directory ? r != -ESTALE : !files_is_missing(r))
            return r;
    }
    return at->path ? -ESTALE : -ENOENT;
}

int object_find(struct call *c, const struct place *at, struct object *ret)
{
    return look(c, at, false, ret);
}

int object_open(struct call *c, const struct place *at, struct object *ret)
{
    return look(c, at, true, ret);
}

/* A record that has lapsed cannot be replaced, so an old ETag never gets onto new content. */
int object_update(struct call *c, const struct object *o, const struct record *record)
{
    int r = record_put(c->cv, o->attr.inode, record, *o->record.tag && S_ISREG(o->attr.mode) ? XATTR_REPLACE : 0);
    return r == -ENODATA ? -ESTALE : r < 0 ? r : files_sync(c->cv, o->attr.inode);
}

/* ---- making ---- */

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

int object_condition(struct call *c, struct condition *ret)
{
    const char *match = header_of(c->x, "if-match"), *none = header_of(c->x, "if-none-match");
    struct object o = {0};
    if (none && (match || !equals(none, "*")))
        return refuse(c, NotImplemented, "a write takes either If-Match, or If-None-Match: *");
    int r = files_stat(c->cv, c->at.path, &o.attr);
    if (r == 0 && S_ISDIR(o.attr.mode) != c->at.directory)
        r = c->at.directory ? -ENOTDIR : -EISDIR;
    if (r == 0 && (match || none))
        r = object_find(c, &c->at, &o);
    if (r == -ENOENT && match)
        return refuse(c, NoSuchKey, "If-Match needs an object, and there is none");
    if (r < 0 && r != -ENOENT && r != -ESTALE)
        return refuse_place(c, r);
    if (r == 0 && (none || (match && !etag_matches(match, o.tag.etag))))
        return refuse_place(c, -CV_CONFLICT);
    if (match && o.attr.flags & CURVINE_BUCKET_FIRST)
        return refuse(c, NotImplemented, "If-Match does not work below cv mount --rw");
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
        if ((r = files_stat(c->cv, path, &q.attr)) == -ENOENT && (r = files_run(c->cv, &q)) == 0)
            r = record_put(c->cv, q.attr.inode, &(struct record){.tag = TAG_IMPLICIT}, XATTR_CREATE);
        r = r == -EEXIST ? 0 : r;
    }
    return r;
}

int object_place(struct call *c, const struct curvine_request *q)
{
    int r, tries = 0;
    for (;;) {
        struct curvine_request attempt = *q;
        if (((r = files_run(c->cv, &attempt)) != -ENOENT && r != -ESTALE) || ++tries == PLACE_TRIES)
            break;
        if (((r = place_find_bucket(c, &c->at)) < 0 || (r = make_directories(c)) < 0) && r != -ENOENT && r != -ESTALE)
            break;
    }
    if (r < 0 && tries)
        object_prune(c->x->account, c->at.bucket_path, c->at.path);
    return r == -EEXIST && q->op == CURVINE_MKDIR ? 0 : refuse_place(c, r);
}

/* The record holds for the content as it is committed when the record is set. */
int object_publish(struct call *c, struct curvine_file **file, const struct record *record,
                   const struct condition *when)
{
    int r = curvine_fsync(*file);
    if (r == 0)
        r = record_put(c->cv, curvine_file_inode(*file), record, 0);
    if (r == 0)
        r = object_place(c, &(struct curvine_request){.op = CURVINE_PUBLISH,
                                                      .file = *file,
                                                      .path = c->at.path,
                                                      .flags = when->when,
                                                      .if_inode = when->inode,
                                                      .if_version = when->version});
    int closed = curvine_file_close(take(*file)); /* below cv mount --rw, this waits for the bucket */
    return r < 0 ? r : closed;
}

int directory_prune(struct curvine *cv, const char *path)
{
    client_thread.head_flags |= OP_IF_IMPLICIT;
    int r = files_do(cv, .op = CURVINE_RMDIR, .path = path);
    client_thread.head_flags &= ~OP_IF_IMPLICIT;
    return r;
}

/* The look at the record is mostly answered from the caches, and spares the master a change that fails. */
void object_prune(struct account *a, const char *top, const char *path)
{
    struct arena arena cleanup(arena_release) = {0};
    char *above = arena_copy(&arena, text_of(path));
    for (char *slash; (slash = strrchr(above + strlen(top) + 1, '/'));) {
        struct curvine_attr attr;
        struct record record;
        *slash = '\0';
        int r = files_stat(a->cv, above, &attr);
        if (r == -ENOENT)
            continue;
        if (r < 0 || !S_ISDIR(attr.mode) || record_get(a, &attr, &arena, &record) < 0 ||
            !equals(record.tag, TAG_IMPLICIT) || directory_prune(a->cv, above) < 0)
            return;
    }
}
