/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a bucket of Google Cloud Storage, builds its requests and interprets their responses (google.h). */
#include "ufs/google/google.h"

#include <stdio.h>

#include "base/error.h"

#define BUCKET_NAME_MAX 222

/* ---- requests ---- */

#define LISTED "kind,nextPageToken,prefixes,items(name,size,generation,updated,storageClass"

static void list_query(const struct bucket_job *j, struct buf *query)
{
    ufs_print_field(query, "prefix", j->key);
    ufs_print_field(query, "delimiter", j->recursive ? NULL : "/");
    ufs_print_field(query, "startOffset", j->token ? j->from : j->after);
    ufs_print_field(query, "pageToken", j->token);
    char fields[sizeof(LISTED) + 64];
    snprintf(fields, sizeof(fields), LISTED "%s%s)", bucket_times_are_wanted(j) ? ",metadata" : "",
             j->op->as_of_ns ? ",timeCreated,timeDeleted" : "");
    ufs_print_field(query, "fields", fields);
    ufs_print_field(query, "versions", j->op->as_of_ns ? "true" : NULL);
    ufs_print(query, "&maxResults=%u&prettyPrint=false", bucket_page_keys(j));
}

/* Returns whether a throttling response is about a single object, and not the bucket's load. Google allows one write a
 * second to each name ("Quotas & limits"). Only the message tells the two apart. */
static bool limits_one_name(struct text refusal)
{
    return xml_has(refusal, "object mutation") || xml_has(refusal, "change requests to the object");
}

static int build(struct bucket_job *j)
{
    const struct bucket *b = bucket_of(j);
    struct buf query cleanup(buf_fini) = {};
    ufs_print(&j->url, "%s%s%s", b->place.base, b->place.path, j->kind == BUCKET_GET ? "/download" : "");
    if (j->call && j->call->path.n) {
        ufs_print(&j->url, "%s", ufs_string(&j->call->path));
    } else if (j->kind == BUCKET_VERSIONING) {
        ufs_print(&j->url, GOOGLE_API "/b/%s", b->name);
    } else {
        ufs_print(&j->url, GOOGLE_API);
        google_print_object(&j->url, bucket_request_bucket(j), bucket_request_key(j));
    }
    if (bucket_kind_of(j)->verb == UFS_HEAD) {
        j->http.method = "GET";
        ufs_print_field(&query, "projection", j->call ? "full" : "noAcl");
    } else if (j->call) {
        ufs_print(&query, "%s", ufs_string(&j->call->query));
    } else if (j->kind == BUCKET_GET) {
        ufs_print_field(&query, "alt", "media");
        ufs_print_field(&query, "ifGenerationMatch", google_generation(j->if_match));
        bucket_headers_add(&j->headers, "accept-encoding: gzip"); /* so that the service does not unpack the object */
    } else if (j->kind == BUCKET_VERSIONING) {
        ufs_print_field(&query, "fields", "versioning");
    } else {
        list_query(j, &query);
    }
    ufs_print_field(&query, "generation", bucket_request_version(j));
    ufs_print_field(&query, "userProject", ufs_param(j->op->ufs, "project"));
    ufs_print(&j->url, "%s%s", query.n ? "?" : "", ufs_string(&query));
    j->http.limits_one_name = limits_one_name;
    bucket_request_headers(j, "range");
    if (*b->keys.now.session_token)
        bucket_headers_add(&j->headers, "authorization: Bearer %s", b->keys.now.session_token);
    return 0;
}

/* ---- responses ---- */

static const struct bucket_code codes[] = {
    {"authError", 0, BUCKET_BAD_KEYS, "check the credentials"},
    {"rateLimitExceeded", 0, BUCKET_PASSES,
     "the service limits the rate of requests: it was tried again until the deadline"},
    {"userRateLimitExceeded", 0, BUCKET_PASSES},
    {"insufficientPermissions", 0, 0, "the instance's access scopes must include storage-full or cloud-platform"},
    {"retentionPolicyNotMet", -EPERM, 0, "the bucket's retention policy protects the object"},
    {"objectUnderActiveHold", -EPERM, 0, "a hold protects the object"},
    {"orgPolicyConstraintFailed", -EACCES, 0, "a policy of the organization forbids it: check acl and encryption_key"},
    {"resourceIsEncryptedWithCustomerEncryptionKey", -EACCES, 0, "the object is encrypted with a key of its owner"},
    {"userProjectMissing", -EACCES, 0, "the bucket bills its readers: give project=ID"},
    {"uploadTooLarge", -EFBIG},
    {"noSuchBucket", -CV_UFS_FAILED, 0, "check the bucket's name, or create it"},
    {"badDigest", -CV_BAD_CHECKSUM},
    {},
};

/* The errors whose cause only the message shows. */
static const struct {
    int status;
    const char *words, *code;
} hints[] = {
    {404, "The specified bucket does not exist", "noSuchBucket"},
    {400, "MD5", "badDigest"},
    {400, "requester pays", "userProjectMissing"},
    {412, "public access prevention", "orgPolicyConstraintFailed"},
    {412, "constraint", "orgPolicyConstraintFailed"},
    {401, "", "authError"},
};

static const char *permission(const struct bucket_job *j)
{
    if (!ufs_keys_exist(&bucket_of(j)->keys.now))
        return "no credentials were found: give --param-file KEY.json, or credentials";
    return j->call ? "the account needs the role roles/storage.objectAdmin on the bucket"
                   : "the account needs the role roles/storage.objectViewer on the bucket";
}

static void header(struct bucket_job *j, struct text name, struct text value)
{
    if (j->kind == BUCKET_GET && name.n == strlen("x-goog-generation") &&
        strncasecmp(name.p, "x-goog-generation", name.n) == 0)
        snprintf(j->generation, sizeof(j->generation), TEXT_FMT, TEXT_ARG(value));
}

/* Parses an error response. Errors are JSON, except that a download is refused in plain text. */
static void read_error(struct bucket_job *j)
{
    const struct text text = ufs_text(&j->http.text);
    json_t *response cleanup(json_decrefp) = json_loadb(text.p, text.n, 0, NULL);
    const json_t *error = json_object_get(response, "error");
    const struct text said = response ? text_of(keys_member(error, "message")) : text;
    const char *code = keys_member(json_array_get(json_object_get(error, "errors"), 0), "reason");
    snprintf(j->said, sizeof(j->said), TEXT_FMT, TEXT_ARG(said));
    j->said[strcspn(j->said, "<\r\n\x1b")] = '\0';
    for (size_t i = 0; i < array_size(hints); i++)
        if (hints[i].status == j->http.status && strcasestr(j->said, hints[i].words))
            code = hints[i].code;
    if (j->http.status == 404 && bucket_kind_of(j)->verb == UFS_LIST)
        code = "noSuchBucket";
    snprintf(j->code, sizeof(j->code), "%s", !*code && j->http.status == 403 ? "forbidden" : code);
}

/* Removes the default grants, those of the project's teams and the owner, from an object's ACL. Nearly every ACL has
 * them, so a copy to another service does not lose anything that a user has set. */
static void remove_usual_grants(const json_t *object)
{
    json_t *acl = json_object_get(object, "acl");
    for (size_t i = json_array_size(acl); i--;) {
        const char *entity = keys_member(json_array_get(acl, i), "entity");
        if (ufs_begins(entity, "project") ||
            strcmp(entity, keys_member(json_object_get(object, "owner"), "entity")) == 0)
            json_array_remove(acl, i);
    }
}

static void read_object(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    json_t *response cleanup(json_decrefp) = json_loadb(ufs_string(&j->response), j->response.n, 0, NULL);
    const json_t *object = json_object_get(response, "resource") ?: response;
    const struct ufs_entry e = google_entry(object);
    snprintf(j->generation, sizeof(j->generation), "%s", keys_member(object, "generation"));
    q->length = (int64_t)e.identity.size;
    q->mtime_ns = e.identity.mtime_ns;
    if (j->call && j->op->change->w.kind == UFS_WRITE_DESCRIBE)
        remove_usual_grants(object);
    google_describe(object, &j->seen);
    if (q->length < 0 || (!*j->generation && !*keys_member(response, "rewriteToken"))) {
        q->result = -CV_UNREACHABLE;
        snprintf(q->error, sizeof(q->error), "the answer describes no object");
    }
}

static bool on_response(struct bucket_job *j)
{
    const enum ufs_verb verb = bucket_kind_of(j)->verb;
    if (j->http.result == 0 && j->http.status / 100 != 2)
        read_error(j);
    else if (j->http.result == 0 && (verb == UFS_HEAD || verb == UFS_PUT || verb == UFS_POST))
        read_object(j);
    return false;
}

/* ---- opening ---- */

static int google_open(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    const size_t n = strspn(b->name, "abcdefghijklmnopqrstuvwxyz0123456789.-_");
    const char *tags = ufs_param(u, "tags");
    bool pays;
    if (n < 3 || n > BUCKET_NAME_MAX || b->name[n])
        return ufs_refuse(message, size, "'%s' is no bucket name (small letters, digits, dots, hyphens)", b->name);
    if (*tags && strcmp(tags, "none") != 0)
        return ufs_refuse(message, size, "objects of Google Cloud Storage have no tags");
    int r = web_parse_flag(u, "requester_pays", &pays, message, size);
    if (r == 0 && pays && !*ufs_param(u, "project"))
        return ufs_refuse(message, size, "requester_pays needs the project that pays: --param project=ID");
    u->abilities &= ~(unsigned)UFS_CAN_COPY_PARTS;
    u->abilities |= UFS_SETS_METADATA | UFS_PARTS_ARE_OBJECTS;
    b->opaque_etags = b->unpacks = b->no_tags = b->no_acls = true;
    if (r == 0 && !*ufs_param(u, "endpoint"))
        r = ufs_param_preset(u, "conditions", "put+delete");
    r = r < 0 ? r : ufs_param_preset(u, "endpoint", "https://storage.googleapis.com");
    r = r < 0 ? r : bucket_place_set(&b->place, ufs_param(u, "endpoint"), "", "", false, message, size);
    return r < 0 ? r : google_open_keys(u, b, message, size);
}

static const struct bucket_name classes[] = {
    {"STANDARD", "STANDARD"}, {"STANDARD_IA", "NEARLINE"}, {"GLACIER_IR", "COLDLINE"}, {"ARCHIVE", "ARCHIVE"}, {}};

const struct bucket_dialect google_dialect = {
    .bytes = sizeof(struct bucket),
    .open = google_open,
    .build = build,
    .header = header,
    .on_response = on_response,
    .read_page = google_read_page,
    .codes = codes,
    .permission = permission,
    .request = google_request,
    .written = google_written,
    .key_bytes_max = 1024,
    .names = {classes, google_acls},
    .metadata = {.bytes = 8192, .rfc3339 = true},
    .has_conditions = true,
    .describes_at_end = true,
    .lists_start_key = true,
    .lists_metadata = true,
    .has_generations = true,
};
