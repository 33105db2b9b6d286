/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between Google's JSON resource of an object and the S3-style headers that describe it, and parses listings
 * (google.h). */
#include <stdio.h>

#include "base/error.h"
#include "base/syntax/object_header.h"
#include "ufs/google/google.h"

/* An internal header with, as JSON, the metadata entries that are no valid headers. */
#define ODD_METADATA "x-goog-metadata"

static const struct bucket_name properties[] = {
    {"content-type:", "contentType"},         {"content-encoding:", "contentEncoding"},
    {"content-language:", "contentLanguage"}, {"content-disposition:", "contentDisposition"},
    {"cache-control:", "cacheControl"},       {BUCKET_CLASS ":", "storageClass"},
    {"x-goog-custom-time:", "customTime"},
};

static const struct bucket_name roles[] = {{BUCKET_GRANT "read:", "READER"}, {BUCKET_GRANT "full-control:", "OWNER"}};

const struct bucket_name google_acls[] = {
    {"private", "private"},
    {"project-private", "projectPrivate"},
    {"public-read", "publicRead"},
    {"authenticated-read", "authenticatedRead"},
    {"bucket-owner-read", "bucketOwnerRead"},
    {"bucket-owner-full-control", "bucketOwnerFullControl"},
    {},
};

void google_print_object(struct buf *path, const char *bucket, const char *key)
{
    ufs_print(path, "/b/%s/o%s", bucket, *key ? "/" : "");
    ufs_print_encoded(path, key, false);
}

const char *google_generation(const char *etag)
{
    const size_t n = strspn(etag, "0123456789");
    return etag[n] || n > strlen("9223372036854775807") || *etag == '0' ? "1" : etag;
}

/* ---- reading ---- */

struct ufs_entry google_entry(const json_t *object)
{
    struct ufs_entry e = {.type = UFS_FILE};
    e.identity.size = strtoull(keys_member(object, "size"), NULL, 10);
    e.identity.mtime_ns = ufs_time_ns(keys_member(object, "updated"));
    bucket_page_set_etag(&e, keys_member(object, "generation"));
    snprintf(e.storage_class, sizeof(e.storage_class), "%s", keys_member(object, "storageClass"));
    return e;
}

static void describe_metadata(json_t *metadata, struct bucket_headers *ret)
{
    json_t *odd cleanup(json_decrefp) = json_object(), *value;
    const char *name;
    json_object_foreach (metadata, name, value) {
        const struct text text = text_of(json_string_value(value) ?: "");
        if (object_header_is_valid(text_of(name), text) && !(text.n && (text.p[0] == ' ' || text.p[text.n - 1] == ' ')))
            bucket_meta_note_entry(ret, text_of(name), text);
        else
            ret->incomplete |= json_object_set(odd, name, value) < 0;
    }
    char *packed cleanup(freep) = json_object_size(odd) ? json_dumps(odd, JSON_COMPACT) : NULL;
    if (packed)
        bucket_headers_add(ret, ODD_METADATA ": %s", packed);
}

static void describe_role(const json_t *acl, const struct bucket_name *role, struct bucket_headers *ret)
{
    struct buf entities cleanup(buf_fini) = {};
    for (size_t i = 0; i < json_array_size(acl); i++) {
        const char *entity = keys_member(json_array_get(acl, i), "entity");
        if (*entity && ufs_is_word(entity) && strcmp(keys_member(json_array_get(acl, i), "role"), role->own) == 0)
            ufs_print(&entities, " %s", entity);
    }
    if (entities.n)
        bucket_headers_add(ret, "%s%s", role->s3, ufs_string(&entities));
}

void google_describe(const json_t *object, struct bucket_headers *ret)
{
    const char *key = keys_member(object, "kmsKeyName"), *version = strstr(key, "/cryptoKeyVersions/");
    for (size_t i = 0; i < array_size(properties); i++) {
        const char *value = keys_member(object, properties[i].own);
        if (!object_header_is_valid(text_of(properties[i].own), text_of(value)))
            ret->incomplete = true;
        else if (*value)
            bucket_headers_add(ret, "%s %s", properties[i].s3, value);
    }
    if (*key && ufs_is_word(key)) { /* strip the KMS key's version: a write must name only the key */
        bucket_headers_add(ret, BUCKET_ENCRYPTION ": aws:kms");
        bucket_headers_add(ret, BUCKET_KMS_KEY ": %.*s", version ? (int)(version - key) : (int)strlen(key), key);
    }
    ret->incomplete |= json_object_get(object, "customerEncryption") != NULL;
    for (size_t i = 0; i < array_size(roles); i++)
        describe_role(json_object_get(object, "acl"), &roles[i], ret);
    describe_metadata(json_object_get(object, "metadata"), ret);
}

json_t *google_parse_listing(struct text document)
{
    json_t *listing cleanup(json_decrefp) = json_loadb(document.p, document.n, 0, NULL);
    return strcmp(keys_member(listing, "kind"), "storage#objects") == 0 ? take(listing) : NULL;
}

static int read_versioning(struct text document)
{
    json_t *bucket cleanup(json_decrefp) = json_loadb(document.p, document.n, 0, NULL);
    return json_is_true(json_object_get(json_object_get(bucket, "versioning"), "enabled")) ? 0 : -EOPNOTSUPP;
}

/* Returns whether this generation of an object was the current one at op->as_of_ns, by its times of creation and
 * deletion. */
static bool was_live(const json_t *object, struct ufs_op *op)
{
    const uint64_t created_ns = ufs_time_ns(keys_member(object, "timeCreated"));
    const uint64_t deleted_ns = ufs_time_ns(keys_member(object, "timeDeleted"));
    const uint64_t changed_ns = max(created_ns, deleted_ns);
    op->newest_ns = max(op->newest_ns, changed_ns);
    return created_ns < op->as_of_ns && (!deleted_ns || deleted_ns >= op->as_of_ns);
}

int google_read_page(struct bucket_job *j, struct text document, struct bucket_page *p)
{
    if (j->kind == BUCKET_VERSIONING)
        return read_versioning(document);
    const uint64_t as_of_ns = j->op->as_of_ns;
    json_t *listing cleanup(json_decrefp) = google_parse_listing(document);
    const json_t *items = json_object_get(listing, "items"), *prefixes = json_object_get(listing, "prefixes");
    int r = listing ? 0 : -CV_BAD_MESSAGE;
    for (size_t i = 0; r == 0 && i < json_array_size(items); i++) {
        if (as_of_ns && !was_live(json_array_get(items, i), j->op))
            continue;
        struct ufs_entry e = google_entry(json_array_get(items, i));
        if (as_of_ns)
            memcpy(e.version, e.identity.etag, sizeof(e.identity.etag));
        const char *name = keys_member(json_array_get(items, i), "name");
        r = *name && *e.identity.etag ? bucket_page_add(p, name, &e) : -CV_BAD_MESSAGE;
        struct bucket_headers seen = {};
        describe_metadata(json_object_get(json_array_get(items, i), "metadata"), &seen);
        if (r == 0)
            bucket_page_describe(p, &seen);
        buf_fini(&seen.lines);
    }
    for (size_t i = 0; r == 0 && i < json_array_size(prefixes); i++) {
        const char *name = json_string_value(json_array_get(prefixes, i));
        r = name ? bucket_page_add(p, name, &(struct ufs_entry){.type = UFS_DIRECTORY}) : -CV_BAD_MESSAGE;
        if (r == 0)
            p->entries[p->count - 1].unproved = as_of_ns;
    }
    ufs_print(&p->token, "%s", keys_member(listing, "nextPageToken"));
    p->more = p->token.n;
    bucket_page_sort(p);
    return r;
}

/* ---- writing ---- */

static bool set_role(json_t *object, const char *role, const char *entities)
{
    if (strchr(entities, '"')) /* quoted names are grantees of S3 */
        return false;
    bool ok = json_object_get(object, "acl") || json_object_set_new(object, "acl", json_array()) == 0;
    for (size_t n; ok && *entities; entities += n + (entities[n] == ' ')) {
        n = strcspn(entities, " ");
        ok = json_array_append_new(json_object_get(object, "acl"),
                                   json_pack("{ss% ss}", "entity", entities, n, "role", role)) == 0;
    }
    return ok;
}

/* Adds one S3-style header to the object's JSON resource. Returns false if an object cannot hold it. Encryption and a
 * canned ACL go into the request's query instead. */
static bool set_line(json_t *object, const char *line)
{
    json_t *metadata = json_object_get(object, "metadata");
    const char *value = bucket_line_value(line);
    for (size_t i = 0; i < array_size(properties); i++)
        if (ufs_begins(line, properties[i].s3))
            return json_object_set_new(object, properties[i].own, json_string(value)) == 0;
    for (size_t i = 0; i < array_size(roles); i++)
        if (ufs_begins(line, roles[i].s3))
            return set_role(object, roles[i].own, value);
    if (ufs_begins(line, ODD_METADATA ":"))
        return json_object_update_new(metadata, json_loads(value, 0, NULL)) == 0;
    if (ufs_begins(line, BUCKET_META)) {
        char *name cleanup(freep) = strndup(line + strlen(BUCKET_META), strcspn(line, ":") - strlen(BUCKET_META));
        return json_object_set_new(metadata, name, json_string(value)) == 0;
    }
    return ufs_begins(line, BUCKET_ENCRYPTION) || ufs_begins(line, BUCKET_CHECKSUM) ||
           (ufs_begins(line, BUCKET_ACL ":") && bucket_translate(google_acls, value));
}

json_t *google_resource(const struct bucket_headers *description, struct ufs_change *c)
{
    json_t *object = json_pack("{s{}}", "metadata");
    for (const char *line = NULL; (line = bucket_headers_next(description, line));)
        if (!set_line(object, line))
            ufs_change_drop(c, line);
    return object;
}
