/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the requests that write to Google Cloud Storage, and interprets their responses.
 *
 * Its resumable uploads take one part at a time, and its XML API's multipart uploads take no conditions. So parts are
 * hidden objects at the top of the attachment, which Compose joins, 32 at a time, and deletes:
 *
 *      .curvine-upload-HEX-00000     empty: the upload is open. Its metadata has the key and the id. The last Compose consumes it
 *      .curvine-upload-HEX-00001     a part
 *      .curvine-upload-HEX-j...      joined parts
 *
 * An upload's id is "HEX:CLASS:ACL:KMS_KEY", so that any host gives a part the ACL and encryption that the object will
 * have.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/google/google.h"

#define ID_DIGITS     16
#define NUMBER_DIGITS 5
#define COMPOSE_MAX   32u

/* The phases of a write of several requests, in x->step. Lower values of x->step count the Compose requests, or the
 * pages of a listing, that are done. */
enum { MUST_REWRITE = 1 << 19, FIND_LEFTOVERS = 1 << 20, DELETE_LEFTOVER };

struct protection {
    char text[UFS_UPLOAD_ID_MAX];
    const char *class, *acl, *kms_key;
};

static bool parse_id(const char *id, struct protection *ret)
{
    char *rest = ret->text;
    snprintf(ret->text, sizeof(ret->text), "%s", id);
    strsep(&rest, ":");
    ret->class = strsep(&rest, ":");
    ret->acl = strsep(&rest, ":");
    ret->kms_key = rest;
    return rest && strspn(id, "0123456789abcdef") == ID_DIGITS;
}

static const char *id_of(const struct bucket_write *x)
{
    return x->w->kind == UFS_WRITE_BEGIN ? ufs_string(&x->token) : x->w->upload_id.p;
}

static void print_parts_prefix(const struct bucket_write *x, struct buf *out)
{
    ufs_print(out, "%s" UFS_HIDDEN, x->job->op->ufs->prefix);
    if (x->w->kind != UFS_WRITE_LIST_UPLOADS)
        ufs_print(out, "%.*s-", ID_DIGITS, id_of(x));
}

/* Returns the generation of a part. The ETag of a part is its generation, or "MD5:GENERATION" if it was listed.
 * NULL: it has none. */
static const char *generation_of(const struct ufs_part *part)
{
    const char *colon = strchr(part->etag, ':'), *digits = colon ? colon + 1 : part->etag;
    return *digits && google_generation(digits) == digits ? digits : NULL;
}

/* Hashes the versions of the parts that one intermediate result of Compose holds. */
static uint64_t hash_of_parts(const struct ufs_write *w, unsigned level, uint64_t number)
{
    uint64_t span = 1, hash = 0;
    while (level--)
        span *= COMPOSE_MAX;
    for (uint64_t i = number * span; i < (number + 1) * span && i < w->part_count; i++) {
        const char *version = generation_of(&w->parts[i]) ?: w->parts[i].etag;
        hash = hash_bytes(hash, version, strlen(version));
    }
    return hash;
}

/* Prints the key of a part (level 0), or of an intermediate result of Compose (higher levels). The latter has a hash of
 * its parts in its name, because an earlier attempt may have joined other parts. */
static void print_part(const struct bucket_write *x, unsigned level, uint32_t number, struct buf *out)
{
    print_parts_prefix(x, out);
    if (level)
        ufs_print(out, "j%016" PRIx64 "-%u-", hash_of_parts(x->w, level, number), level);
    ufs_print(out, "%0*u", NUMBER_DIGITS, number);
}

/* ---- requests ---- */

/* Prints a JSON value, and takes ownership of it. */
static void print_json(struct buf *out, json_t *json)
{
    char *text cleanup(freep) = json_dumps(json, JSON_COMPACT);
    if (!text)
        log_fatal(-ENOMEM, "build a request");
    ufs_print(out, "%s", text);
    json_decref(json);
}

static void post_json(struct bucket_write *x, json_t *json)
{
    x->call.kind = (struct bucket_kind_row){"POST", UFS_POST};
    bucket_headers_add(&x->call.headers, "content-type: application/json");
    print_json(&x->call.before, json);
}

static void add_condition(struct bucket_write *x)
{
    if (x->sends_condition)
        ufs_print_field(&x->call.query, "ifGenerationMatch",
                        ufs_is_absent(x->w->expect) ? "0" : google_generation(x->w->expect->etag));
}

/* Builds the resource of the new object. Each API method has its own names for the parameters kms_key and acl. */
static json_t *new_object(struct bucket_write *x, const char *kms_key, const char *acl)
{
    add_condition(x);
    ufs_print_field(&x->call.query, kms_key, bucket_headers_value(&x->description, BUCKET_KMS_KEY));
    ufs_print_field(&x->call.query, acl,
                    bucket_translate(google_acls, bucket_headers_value(&x->description, BUCKET_ACL)));
    return google_resource(&x->description, x->job->op->change);
}

static json_t *new_part(struct bucket_write *x, const char *acl)
{
    struct protection p;
    const bool valid = parse_id(id_of(x), &p);
    assert(valid);
    ufs_print_field(&x->call.query, "kmsKeyName", p.kms_key);
    ufs_print_field(&x->call.query, acl, p.acl);
    return json_pack("{ss ss*}", "contentType", "application/octet-stream", "storageClass", *p.class ? p.class : NULL);
}

static int insert(struct bucket_write *x, const char *name, json_t *object)
{
    struct bucket_call *c = &x->call;
    json_t *held cleanup(json_decrefp) = object;
    char boundary[33];
    if (json_object_set_new(object, "name", json_string(name)) < 0 || strpbrk(name, "\r\n"))
        return ufs_refuse(x->job->op->message, sizeof(x->job->op->message),
                          "a key of Google Cloud Storage is UTF-8, without line ends");
    if (*x->md5 && json_object_set_new(object, "md5Hash", json_string(x->md5)) < 0)
        return -ENOMEM;
    snprintf(boundary, sizeof(boundary), "%016" PRIx64 "%016" PRIx64, random_u64(), random_u64());
    c->kind.method = "POST";
    ufs_print(&c->path, "/upload" GOOGLE_API);
    google_print_object(&c->path, bucket_of(x->job)->name, "");
    ufs_print_field(&c->query, "name", name);
    ufs_print_field(&c->query, "uploadType", "multipart");
    bucket_headers_add(&c->headers, "content-type: multipart/related; boundary=%s", boundary);
    ufs_print(&c->before, "--%s\r\ncontent-type: application/json; charset=UTF-8\r\n\r\n", boundary);
    print_json(&c->before, json_incref(held));
    ufs_print(&c->before, "\r\n--%s\r\ncontent-type: %s\r\n\r\n", boundary, keys_member(object, "contentType"));
    ufs_print(&c->after, "\r\n--%s--\r\n", boundary);
    return BUCKET_SEND;
}

static int insert_part(struct bucket_write *x, uint32_t number)
{
    struct buf name cleanup(buf_fini) = {};
    json_t *object = new_part(x, "predefinedAcl");
    print_part(x, 0, number, &name);
    if (number == 0)
        json_object_set_new(object, "metadata", json_pack("{ss ss}", "key", x->w->key.p, "id", id_of(x)));
    return insert(x, ufs_string(&name), object);
}

static int begin_upload(struct bucket_write *x)
{
    const struct bucket_headers *d = &x->description;
    const bool has_acl = *bucket_headers_value(d, BUCKET_GRANT "full-control") ||
                         strcmp(bucket_headers_value(d, BUCKET_ACL), "private") == 0;
    if (!x->token.n)
        ufs_print(&x->token, "%016" PRIx64 ":%.40s:%s:%.900s", random_u64(), bucket_headers_value(d, BUCKET_CLASS),
                  has_acl ? "private" : "", bucket_headers_value(d, BUCKET_KMS_KEY));
    return insert_part(x, 0);
}

static void rewrite(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    ufs_print(&c->path, GOOGLE_API);
    google_print_object(&c->path, x->from_bucket, x->from_key);
    ufs_print(&c->path, "/rewriteTo");
    google_print_object(&c->path, bucket_of(x->job)->name, x->job->key);
    post_json(x, new_object(x, "destinationKmsKeyName", "destinationPredefinedAcl"));
    ufs_print_field(&c->query, "ifSourceGenerationMatch",
                    x->w->from.identity ? google_generation(x->w->from.identity->etag) : NULL);
    ufs_print_field(&c->query, "rewriteToken", ufs_string(&x->token));
}

static bool patches(const struct bucket_write *x)
{
    return bucket_write_sets_only_metadata(x) && x->step != MUST_REWRITE;
}

/* Changes only the metadata. A rewrite would make a new generation, and Google keeps billing the old one under soft
 * delete and in the cold classes. */
static void patch(struct bucket_write *x)
{
    json_t *old cleanup(json_decrefp) = google_resource(&x->inherited, &(struct ufs_change){});
    json_t *new cleanup(json_decrefp) = google_resource(&x->description, x->job->op->change);
    json_t *metadata = json_object_get(new, "metadata"), *value;
    const char *name;
    json_object_foreach (json_object_get(old, "metadata"), name, value)
        if (!json_object_get(metadata, name))
            json_object_set_new(metadata, name, json_null());
    post_json(x, json_pack("{sO}", "metadata", metadata));
    x->call.kind.method = "PATCH";
    ufs_print_field(&x->call.query, "ifGenerationMatch", google_generation(x->w->from.identity->etag));
}

/* The sources of one Compose. */
struct group {
    unsigned level;
    uint32_t first, count;
    bool last;
};

static struct group group_of(const struct bucket_write *x)
{
    uint32_t step = x->step, count = x->w->part_count;
    unsigned level = 0;
    for (; count >= COMPOSE_MAX; level++) {
        const uint32_t groups = (count + COMPOSE_MAX - 1) / COMPOSE_MAX;
        if (step < groups)
            return (struct group){level, step * COMPOSE_MAX, min(COMPOSE_MAX, count - step * COMPOSE_MAX)};
        step -= groups;
        count = groups;
    }
    return (struct group){level, 0, count, true};
}

/* Adds a source object to a Compose request, with its generation. A delayed request could otherwise bring back a part
 * that we have replaced. */
static void add_source(const struct bucket_write *x, json_t *sources, unsigned level, const struct ufs_part *part)
{
    const char *generation = generation_of(part);
    struct buf name cleanup(buf_fini) = {};
    print_part(x, level, part->number, &name);
    if (json_array_append_new(sources, json_pack("{ss ss*}", "name", ufs_string(&name), "generation", generation)) < 0)
        log_fatal(-ENOMEM, "build a request");
}

/* Builds the JSON resource of the final object. Its class and protection come from the upload's id, since the previous
 * object may have changed or gone since the upload began. */
static json_t *new_composite(struct bucket_write *x)
{
    struct bucket_headers *d = &x->description;
    struct protection p;
    const bool valid = parse_id(id_of(x), &p);
    assert(valid);
    bucket_headers_set(d, BUCKET_CLASS, p.class);
    bucket_headers_set(d, BUCKET_KMS_KEY, p.kms_key);
    if (*p.acl && !*bucket_headers_value(d, BUCKET_GRANT "full-control"))
        bucket_headers_set(d, BUCKET_ACL, p.acl);
    return new_object(x, "kmsKeyName", "destinationPredefinedAcl");
}

static void compose(struct bucket_write *x)
{
    const struct group g = group_of(x);
    struct buf joined cleanup(buf_fini) = {};
    json_t *sources = json_array();
    for (uint32_t i = g.first; i < g.first + g.count; i++)
        add_source(x, sources, g.level, g.level ? &(struct ufs_part){i} : &x->w->parts[i]);
    if (g.last)
        add_source(x, sources, 0, &(struct ufs_part){});
    else
        print_part(x, g.level + 1, g.first / COMPOSE_MAX, &joined);
    ufs_print(&x->call.path, GOOGLE_API);
    google_print_object(&x->call.path, bucket_of(x->job)->name, g.last ? x->job->key : ufs_string(&joined));
    ufs_print(&x->call.path, "/compose");
    json_t *object = g.last ? new_composite(x) : new_part(x, "destinationPredefinedAcl");
    post_json(x, json_pack("{so so sb}", "sourceObjects", sources, "destination", object, "deleteSourceObjects", true));
}

static void list_parts(struct bucket_write *x)
{
    struct buf prefix cleanup(buf_fini) = {};
    print_parts_prefix(x, &prefix);
    x->call.kind = (struct bucket_kind_row){"GET", UFS_LIST};
    x->call.key = "";
    ufs_print_field(&x->call.query, "prefix", ufs_string(&prefix));
    ufs_print_field(&x->call.query, "pageToken", ufs_string(&x->token));
}

/* Returns the next leftover part to delete. Each name in x->names follows a zero. They are deleted from last to
 * first, so the upload stays listed until all its parts are gone. */
static const char *last_leftover(const struct bucket_write *x)
{
    return (const char *)memrchr(x->names.p, '\0', x->names.n) + 1;
}

int google_request(struct bucket_write *x)
{
    const enum ufs_write_kind kind = x->w->kind;
    if (bucket_write_is_of_upload(x) && !parse_id(id_of(x), &(struct protection){}))
        return kind == UFS_WRITE_ABORT ? BUCKET_DONE : -CV_UPLOAD_GONE;
    if (kind == UFS_WRITE_ABORT && x->step == 0)
        x->step = FIND_LEFTOVERS;
    if (x->step == FIND_LEFTOVERS || kind == UFS_WRITE_LIST_PARTS || kind == UFS_WRITE_LIST_UPLOADS) {
        list_parts(x);
    } else if (x->step == DELETE_LEFTOVER) {
        x->call.kind = (struct bucket_kind_row){"DELETE", UFS_DELETE};
        x->call.key = last_leftover(x);
    } else if (kind == UFS_WRITE_DELETE) {
        x->call.kind = (struct bucket_kind_row){"DELETE", UFS_DELETE};
        add_condition(x);
    } else if (kind == UFS_WRITE_COPY) {
        patches(x) ? patch(x) : rewrite(x);
    } else if (kind == UFS_WRITE_COMPLETE) {
        compose(x);
    } else if (kind == UFS_WRITE_BEGIN || kind == UFS_WRITE_PART) {
        return kind == UFS_WRITE_BEGIN ? begin_upload(x) : insert_part(x, x->w->number);
    } else {
        return insert(x, x->job->key, new_object(x, "kmsKeyName", "predefinedAcl"));
    }
    return BUCKET_SEND;
}

/* ---- responses ---- */

/* Handles one item of a listing of parts. `rest` is the item's name after the listed prefix. */
static int take_item(struct bucket_write *x, const json_t *item, const char *rest)
{
    const struct ufs_write *w = x->w;
    const struct ufs_entry e = google_entry(item);
    if (x->step == FIND_LEFTOVERS) {
        ufs_print(&x->names, "%c%s", 0, keys_member(item, "name"));
        return 0;
    }
    if (w->kind == UFS_WRITE_LIST_UPLOADS) {
        const json_t *metadata = json_object_get(item, "metadata");
        const struct ufs_open_upload upload = {text_of(keys_member(metadata, "key")),
                                               text_of(keys_member(metadata, "id")), e.identity.mtime_ns};
        return upload.id.n && ufs_begins(upload.key.p, w->key.p) ? w->each_upload(x->job->op, &upload) : 0;
    }
    if (strspn(rest, "0123456789") != NUMBER_DIGITS)
        return 0;
    struct ufs_part part = {(uint32_t)strtoul(rest, NULL, 10), e.identity.size};
    const char *base64 = keys_member(item, "md5Hash");
    uint8_t md5[UFS_MD5_BYTES + 2]; /* two more bytes for the padding of Base64 */
    const int digits = BASE64_BYTES(UFS_MD5_BYTES) - 1;
    if (strlen(base64) == (size_t)digits && EVP_DecodeBlock(md5, (const uint8_t *)base64, digits) > 0) {
        ufs_md5_hex(md5, part.etag);
        snprintf(part.etag + UFS_MD5_DIGITS, sizeof(part.etag) - UFS_MD5_DIGITS, ":%.20s", e.identity.etag);
    } else {
        memcpy(part.etag, e.identity.etag, sizeof(part.etag));
    }
    /* Number 0 is the empty object that marks the upload as open. x->step records that the listing has found it. */
    x->step |= part.number == 0;
    return part.number && x->step ? w->each_part(x->job->op, &part) : 0;
}

/* Stores the continuation token of a listing or a Rewrite. Returns BUCKET_SEND if another request follows. */
static int take_token(struct bucket_write *x, const char *token)
{
    if (*token && strcmp(token, ufs_string(&x->token)) == 0 && x->w->kind != UFS_WRITE_COPY)
        return -CV_BAD_MESSAGE;
    x->token.n = 0;
    ufs_print(&x->token, "%s", token);
    return *token ? BUCKET_SEND : BUCKET_DONE;
}

static int take_page(struct bucket_write *x)
{
    json_t *listing cleanup(json_decrefp) = google_parse_listing(ufs_text(&x->job->response));
    const json_t *items = json_object_get(listing, "items");
    struct buf prefix cleanup(buf_fini) = {};
    print_parts_prefix(x, &prefix);
    int r = listing ? 0 : -CV_BAD_MESSAGE;
    for (size_t i = 0; r >= 0 && i < json_array_size(items); i++) {
        const char *name = keys_member(json_array_get(items, i), "name");
        r = ufs_begins(name, ufs_string(&prefix)) ? take_item(x, json_array_get(items, i), name + prefix.n)
                                                  : -CV_BAD_MESSAGE;
    }
    r = r < 0 ? r : take_token(x, keys_member(listing, "nextPageToken"));
    return r == BUCKET_DONE && x->w->kind == UFS_WRITE_LIST_PARTS && !x->step ? -CV_UPLOAD_GONE : r;
}

static int clean_up(struct bucket_write *x, int r)
{
    if (x->step == FIND_LEFTOVERS && r == 0) {
        r = take_page(x);
    } else if (x->step == DELETE_LEFTOVER && (r == 0 || r == -ENOENT)) {
        x->names.n -= strlen(last_leftover(x)) + 1;
        r = BUCKET_DONE;
    }
    if (r < 0 && x->is_written) {
        log_warn(r, "delete the parts of '%s' (" UFS_HIDDEN "%.*s-*), leaving them", x->job->key, ID_DIGITS, id_of(x));
        return BUCKET_DONE;
    }
    if (r != BUCKET_DONE || !x->names.n)
        return r;
    x->step = DELETE_LEFTOVER;
    return BUCKET_SEND;
}

static int check_size(const struct bucket_write *x)
{
    return (uint64_t)x->job->http.length == x->w->size ? BUCKET_DONE : -CV_BAD_CHECKSUM;
}

/* Handles the response to a Compose. Missing sources are ignored in all but the last Compose, since an attempt whose
 * response was lost may have joined them. If they are really lost, the last Compose fails. */
static int composed(struct bucket_write *x, int r)
{
    if (!group_of(x).last && (r == 0 || r == -ENOENT)) {
        x->step++;
        return BUCKET_SEND;
    }
    if (r < 0 || (r = check_size(x)) < 0)
        return r == -ENOENT ? -CV_UPLOAD_GONE : r;
    x->is_written = true;
    x->step = FIND_LEFTOVERS;
    return BUCKET_SEND;
}

/* Handles the response to a Rewrite. A copy to another class, place or key takes several requests. */
static int rewritten(struct bucket_write *x)
{
    json_t *response cleanup(json_decrefp) = json_loadb(ufs_string(&x->job->response), x->job->response.n, 0, NULL);
    return *x->job->generation ? check_size(x) : take_token(x, keys_member(response, "rewriteToken")) ?: -CV_BAD_MESSAGE;
}

int google_written(struct bucket_write *x, int result)
{
    if (x->step >= FIND_LEFTOVERS)
        return clean_up(x, result);
    if (x->w->kind == UFS_WRITE_COMPLETE)
        return composed(x, result);
    if (result == -EACCES && patches(x)) { /* fall back to Rewrite: PATCH needs more permissions and a wider scope */
        x->step = MUST_REWRITE;
        return BUCKET_SEND;
    }
    if (result < 0)
        return result;
    switch (x->w->kind) {
    case UFS_WRITE_BEGIN: snprintf(x->w->ret_upload_id, UFS_UPLOAD_ID_MAX, "%s", id_of(x)); return BUCKET_DONE;
    case UFS_WRITE_LIST_PARTS:
    case UFS_WRITE_LIST_UPLOADS: return take_page(x);
    case UFS_WRITE_COPY: return rewritten(x);
    case UFS_WRITE_PUT:
    case UFS_WRITE_PART: return check_size(x);
    default: return BUCKET_DONE;
    }
}
