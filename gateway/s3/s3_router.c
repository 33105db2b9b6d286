/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates an S3 request, and dispatches it to its operation (s3_router.h). */
#include "gateway/s3/s3_router.h"

#include <strings.h>

#include "base/clock.h"
#include "base/error.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"
#include "gateway/s3/s3_staging.h"

enum target { SERVICE, BUCKET, OBJECT };
enum route_flag {
    COPY = 1,      /* the request has x-amz-copy-source */
    MAKES = 2,     /* the request creates its target: a bucket need not exist, and a key must be a valid path */
    OF_OBJECT = 4, /* the checksum headers do not describe the body */
    XML = 8,       /* the body is XML */
};

/* The table that maps requests to operations. The first matching row is used. */
static const struct route {
    const char *method;
    enum target target;
    /* The query parameter that selects this route; NULL: the route is for requests without a subresource. */
    const char *param;
    enum gateway_op op;
    int (*run)(struct call *c);
    unsigned flags;
    /* Prepares to receive an object's content, before the body arrives; NULL: the body is no such content. */
    int (*begin)(struct call *c);
} routes[] = {
    // clang-format off
    {"GET",    OBJECT,  NULL,         GATEWAY_GET,      s3_get_object},
    {"HEAD",   OBJECT,  NULL,         GATEWAY_HEAD,     s3_get_object},
    {"PUT",    OBJECT,  NULL,         GATEWAY_COPY,     s3_copy_object,     MAKES | COPY | OF_OBJECT},
    {"PUT",    OBJECT,  NULL,         GATEWAY_PUT,      s3_put_object,      MAKES, s3_put_object_begin},
    {"DELETE", OBJECT,  NULL,         GATEWAY_DELETE,   s3_delete_object},
    {"POST",   OBJECT,  "uploads",    GATEWAY_OTHER,    s3_create_upload,   MAKES | OF_OBJECT},
    {"PUT",    OBJECT,  "uploadId",   GATEWAY_PART,     s3_copy_part,       COPY | OF_OBJECT},
    {"PUT",    OBJECT,  "uploadId",   GATEWAY_PART,     s3_upload_part,     0, s3_upload_part_begin},
    {"POST",   OBJECT,  "uploadId",   GATEWAY_COMPLETE, s3_complete_upload, OF_OBJECT | XML},
    {"GET",    OBJECT,  "uploadId",   GATEWAY_LIST,     s3_list_parts},
    {"DELETE", OBJECT,  "uploadId",   GATEWAY_OTHER,    s3_abort_upload},
    {"GET",    OBJECT,  "attributes", GATEWAY_HEAD,     s3_get_attributes},
    {"GET",    OBJECT,  "tagging",    GATEWAY_OTHER,    s3_get_tags},
    {"PUT",    OBJECT,  "tagging",    GATEWAY_OTHER,    s3_put_tags,        XML},
    {"DELETE", OBJECT,  "tagging",    GATEWAY_OTHER,    s3_delete_tags},
    {"GET",    OBJECT,  "acl",        GATEWAY_OTHER,    s3_get_acl},
    {"PUT",    OBJECT,  "acl",        GATEWAY_OTHER,    s3_put_acl,         XML},
    {"GET",    BUCKET,  NULL,         GATEWAY_LIST,     s3_list_objects},
    {"GET",    BUCKET,  "versions",   GATEWAY_LIST,     s3_list_versions},
    {"GET",    BUCKET,  "uploads",    GATEWAY_LIST,     s3_list_uploads},
    {"POST",   BUCKET,  "delete",     GATEWAY_DELETE,   s3_delete_objects,  XML},
    {"HEAD",   BUCKET,  NULL,         GATEWAY_HEAD,     s3_head_bucket},
    {"PUT",    BUCKET,  NULL,         GATEWAY_OTHER,    s3_create_bucket,   MAKES | XML},
    {"DELETE", BUCKET,  NULL,         GATEWAY_OTHER,    s3_delete_bucket},
    {"GET",    BUCKET,  "location",   GATEWAY_OTHER,    s3_get_location},
    {"GET",    BUCKET,  "versioning", GATEWAY_OTHER,    s3_get_versioning},
    {"GET",    BUCKET,  "acl",        GATEWAY_OTHER,    s3_get_acl},
    {"PUT",    BUCKET,  "acl",        GATEWAY_OTHER,    s3_put_acl,         XML},
    {"GET",    BUCKET,  "tagging",    GATEWAY_OTHER,    s3_get_tags},
    {"PUT",    BUCKET,  "tagging",    GATEWAY_OTHER,    s3_put_tags,        XML},
    {"DELETE", BUCKET,  "tagging",    GATEWAY_OTHER,    s3_delete_tags},
    {"GET",    SERVICE, NULL,         GATEWAY_LIST,     s3_list_buckets},
    // clang-format on
};

/* Parameters that select another operation. Mistaking such a request for a plain PUT or DELETE would destroy an
 * object. */
static const char *const subresources[] = {
    "abac",
    "accelerate",
    "acl",
    "analytics",
    "annotation",
    "attributes",
    "cors",
    "delete",
    "encryption",
    "intelligent-tiering",
    "inventory",
    "legal-hold",
    "lifecycle",
    "location",
    "logging",
    "metadataConfiguration",
    "metadataInventoryTable",
    "metadataJournalTable",
    "metadataTable",
    "metrics",
    "notification",
    "object-lock",
    "ownershipControls",
    "policy",
    "policyStatus",
    "publicAccessBlock",
    "renameObject",
    "replication",
    "requestPayment",
    "restore",
    "retention",
    "select",
    "session",
    "tagging",
    "torrent",
    "uploadId",
    "uploads",
    "versioning",
    "versions",
    "website",
};

/* Headers that request features which the gateway lacks. Ignoring them would mislead the client. */
static const struct {
    const char *start, *harmless[3];
} unsupported[] = {
    {"x-amz-acl", {"private", "bucket-owner-full-control", "bucket-owner-read"}},
    {"x-amz-bucket-object-lock-enabled", {"false"}},
    {"x-amz-copy-source-server-side-encryption"},
    {"x-amz-grant-"},
    {"x-amz-object-lock-"},
    {"x-amz-server-side-encryption-customer"},
    {"x-amz-write-offset-bytes"},
};

/* ---- parsing the request ---- */

static int check_supported(struct call *c, const struct fields *all)
{
    fields_for_each (f, all)
        for (size_t i = 0; i < array_size(unsupported); i++) {
            bool harmless = !*f->value || strncasecmp(f->name, unsupported[i].start, strlen(unsupported[i].start)) != 0;
            for (size_t k = 0; !harmless && k < array_size(unsupported[i].harmless) && unsupported[i].harmless[k]; k++)
                harmless = strcasecmp(f->value, unsupported[i].harmless[k]) == 0;
            if (!harmless)
                return refuse(c, NotImplemented, "what %s asks for is not supported", f->name);
        }
    return 0;
}

/* Returns the bucket in a Host of the form BUCKET.DOMAIN, or NULL. Resolvers map any name below localhost to this
 * host. */
static const char *bucket_of_host(struct call *c)
{
    const struct option_list *domains = &c->x->gateway->options->domains;
    const char *host = header_of(c->x, "host");
    const size_t n = host ? strcspn(host, ":") : 0;
    size_t shortest = n;
    for (uint32_t i = 0; host && i <= domains->n; i++) {
        const char *domain = i < domains->n ? domains->items[i] : "localhost";
        const size_t length = strlen(domain);
        if (length > n || strncasecmp(host + n - length, domain, length) != 0)
            continue;
        if (length == n)
            return NULL;
        if (host[n - length - 1] == '.')
            shortest = min(shortest, n - length - 1);
    }
    return shortest < n ? arena_copy(c->arena, (struct text){host, (uint32_t)shortest}) : NULL;
}

static int find_route(struct call *c, enum target target)
{
    const char *subresource = NULL, *method = c->x->method;
    fields_for_each (p, &c->x->params)
        for (size_t i = 0; i < array_size(subresources); i++)
            if (equals(p->name, subresources[i])) {
                if (subresource && subresource != subresources[i])
                    return refuse(c, InvalidArgument, "the request asks for both %s and %s", subresource, p->name);
                subresource = subresources[i];
            }
    for (const struct route *r = routes; !c->route && r < routes + array_size(routes); r++)
        if (r->target == target && equals(method, r->method) &&
            (r->param ? equals(subresource, r->param) : !subresource) &&
            (!(r->flags & COPY) || call_header(c, "x-amz-copy-source")))
            c->route = r;
    if (c->route && !subresource && param_of(c->x, "partNumber") && !equals(method, "GET") && !equals(method, "HEAD"))
        return refuse(c, InvalidArgument, "partNumber needs an uploadId");
    if (call_header(c, "x-amz-copy-source") && !equals(method, "PUT") && !equals(subresource, "uploads"))
        return refuse(c, InvalidArgument, "x-amz-copy-source belongs to a PUT");
    if (c->route && c->route->op == GATEWAY_PART && !param_of(c->x, "partNumber"))
        return refuse(c, MethodNotAllowed, "a PUT with an uploadId needs a partNumber");
    if (c->route)
        return 0;
    if (target == OBJECT && equals(method, "GET") &&
        (equals(subresource, "uploads") || equals(subresource, "versions")))
        return refuse(c, InvalidRequest, "%s are listed for a bucket, not for a key", subresource);
    if (subresource || (target == BUCKET && equals(method, "POST")))
        return refuse(c, NotImplemented, "%s of %s is not supported", method, subresource ? subresource : "a form");
    return refuse(c, MethodNotAllowed, "S3 has no such operation");
}

/* Parses the bucket and the key of the request. This step needs no access key, and reveals nothing about the
 * cluster. */
static int read_target(struct call *c)
{
    char *rest = arena_copy(c->arena, text_of(c->x->path + 1));
    const char *bucket = bucket_of_host(c);
    if (!bucket && *rest)
        bucket = strsep(&rest, "/");
    const char *key = rest && *rest ? rest : NULL;
    c->at = (struct place){.bucket = bucket, .key = key};
    c->signature.presigned = param_of(c->x, "X-Amz-Signature");
    return find_route(c, key ? OBJECT : bucket ? BUCKET : SERVICE);
}

static int read_request(struct call *c)
{
    const char *version = param_of(c->x, "versionId");
    int r = check_supported(c, &c->x->headers);
    c->x->op = c->route->op;
    if (r < 0 || (r = check_supported(c, &c->x->params)) < 0)
        return r;
    uint64_t number = 0;
    if (param_of(c->x, "partNumber") &&
        (!parse_number(param_of(c->x, "partNumber"), &number) || number < 1 || number > PARTS_MAX))
        return refuse(c, InvalidArgument, "partNumber must be from 1 to 10000");
    c->part_number = (uint32_t)number;
    if (version && !equals(version, "null"))
        return refuse(c, InvalidArgument, "objects have no versions");
    return c->at.bucket ? place_init(c, c->at.bucket, c->at.key, c->route->flags & MAKES, &c->at) : 0;
}

/* ---- authentication ---- */

static int authenticate(struct call *c)
{
    struct exchange *x = c->x;
    char key[AUTH_KEY_TEXT];
    int r = signature_read(x, (int64_t)(clock_wall_ns() / NS_PER_S), &c->fault, &c->signature);
    if (r < 0 || (r = payload_check_hash(c)) < 0)
        return r;
    if (call_header(c, "x-amz-security-token") && *call_header(c, "x-amz-security-token"))
        return refuse(c, InvalidToken, "keys of cv auth have no session token: unset AWS_SESSION_TOKEN");
    r = account_find(x->gateway->accounts, c->signature.id, &x->account);
    if (r == -CV_KEY_REVOKED)
        return refuse(c, InvalidAccessKeyId, "there is no such key, or it was revoked: see cv auth list");
    if (r == -CV_KEY_TOO_WEAK)
        return refuse(c, AccessDenied, "S3 takes keys of the roles read-only and read-write");
    if (r == -CV_UNREACHABLE && gateway_ready(x->gateway, c->fault.message, sizeof(c->fault.message)) < 0)
        c->fault.code = S3_ServiceUnavailable;
    if (r < 0)
        return r;
    r = signature_check(x, &c->signature, auth_key_format(&x->account->key, key) + AUTH_ID_SIZE + 1, &c->fault);
    explicit_bzero(key, sizeof(key));
    if (r == 0 && (r = exchange_connect(x)) == 0)
        c->cv = x->account->cv;
    return r;
}

/* ---- CORS ---- */

static void admit_origin(struct exchange *x)
{
    const struct option_list *allowed = &x->gateway->options->cors_origins;
    const char *origin = allowed->n ? header_of(x, "origin") : NULL;
    for (uint32_t i = 0; origin && i < allowed->n; i++)
        if (equals(allowed->items[i], "*") || strcasecmp(allowed->items[i], origin) == 0)
            x->origin = origin;
    exchange_reset(x);
}

/* A preflight request has no signature. The request that follows needs one, so any method and header may be allowed. */
static int respond_to_preflight(struct call *c)
{
    if (!header_of(c->x, "origin") || !header_of(c->x, "access-control-request-method"))
        return refuse(c, BadRequest, "OPTIONS needs Origin and Access-Control-Request-Method");
    if (!c->x->origin)
        return refuse(c, AccessDenied, "gateway.cors_origins does not have this origin");
    exchange_reply(c->x, "Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE");
    exchange_reply(c->x, "Access-Control-Allow-Headers", header_of(c->x, "access-control-request-headers"));
    exchange_reply(c->x, "Access-Control-Max-Age", "600");
    return call_respond(c, 200);
}

/* ---- the exchange ---- */

static void release_call(struct call *c)
{
    if (c->undo)
        take(c->undo)(c);
    payload_fini(c);
    files_close_p(&c->source);
}

static void on_fini(struct exchange *x)
{
    call_end_patience(x->call);
    release_call(x->call);
}

/* Ends a step of the request. Everything that a refused request has created is removed before the client gets the
 * response. */
static void finish_step(struct call *c, int r)
{
    if (r < 0)
        call_fail(c, r);
    if (!c->x->status || c->x->produce)
        return;
    on_fini(c->x);
    c->x->fini = NULL;
}

static void on_body(struct exchange *x, const uint8_t *p, size_t n)
{
    finish_step(x->call, payload_take(x->call, p, n));
    if (x->status) /* the rest of the body may take long */
        (void)exchange_hold(x, 0);
}

static int find_bucket(struct call *c)
{
    const bool is_made = c->route->target == BUCKET && c->route->flags & MAKES;
    return c->at.bucket && !is_made ? place_find_bucket(c, &c->at) : 0;
}

static void on_end(struct exchange *x)
{
    struct call *c = x->call;
    int r = payload_end(c);
    if (r == 0 && !c->route->begin)
        r = find_bucket(c);
    if (r == 0 && (r = c->route->run(c)) == 0 && !c->patience)
        r = exchange_confirm(x);
    finish_step(c, r);
}

static int begin(struct call *c)
{
    if (c->x->head_bytes > EXCHANGE_HEAD_MAX)
        return refuse(c, RequestHeaderSectionTooLarge,
                      "the limit for the first line and the headers is 16 KiB, and 1024 parameters");
    if (!c->x->path)
        return refuse(c, InvalidURI, "the target does not begin with a slash, or holds a zero");
    const char *type = header_of(c->x, "content-type");
    if (equals(c->x->method, "OPTIONS"))
        return respond_to_preflight(c);
    if (equals(c->x->method, "POST") && !*c->x->raw_query && type && begins(type, "multipart/form-data"))
        return refuse(c, NotImplemented, "forms are not supported: use a presigned PUT");
    int r = read_target(c);
    if (r < 0 || (r = authenticate(c)) < 0 || (r = read_request(c)) < 0 ||
        (r = payload_begin(c, !(c->route->flags & OF_OBJECT))) < 0)
        return r;
    c->payload.is_xml = c->route->flags & XML;
    if (c->route->begin)
        return (r = find_bucket(c)) < 0 ? r : c->route->begin(c);
    if (c->route->flags & COPY && c->payload.length && c->payload.length != LENGTH_UNKNOWN)
        return refuse(c, InvalidRequest, "a copy has no body");
    if (c->payload.length > XML_BYTES_MAX && c->payload.length != LENGTH_UNKNOWN)
        return refuse(c, MaxMessageLengthExceeded, "the limit for XML is 4 MiB");
    return 0;
}

void s3_begin(struct exchange *x)
{
    struct call *c = x->call = arena_take(&x->arena, sizeof(*c));
    c->x = x;
    c->arena = &x->arena;
    x->receive = on_body;
    x->end = on_end;
    x->fini = on_fini;
    admit_origin(x);
    finish_step(c, begin(c));
}

void s3_tidy(struct account *a)
{
    struct curvine_attr root;
    if (files_stat(a->cv, a->gateway->root, &root) < 0)
        return;
    struct client_listing d cleanup(client_listing_fini) = {.cv = a->cv, .inode = root.inode};
    while (client_listing_next(&d) > 0) {
        struct arena arena cleanup(arena_release) = {};
        /* Skip a bucket without a subdirectory: it has no uploads, and a lookup would list its store. */
        if (S_ISDIR(d.attr->mode) && d.attr->nlink != 2 && !(d.attr->flags & CURVINE_READ_ONLY))
            staging_tidy(a, arena_printf(&arena, "%s/%s", a->gateway->root, d.name), false);
    }
}
