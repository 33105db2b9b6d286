/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the S3 listings ListObjects, ListObjectsV2 and ListObjectVersions. Each object has the one version "null". */
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_walk.h"

#define PAGE_MAX 1000u

struct listing {
    struct walk walk;
    bool owners, versions;
    struct buf entries, prefixes;
};

static void listing_fini(struct listing *l)
{
    buf_fini(&l->entries);
    buf_fini(&l->prefixes);
}

static void put_entry(struct walk *w, const char *key, const struct curvine_attr *attr, const char *tag_text)
{
    struct listing *l = container_of(w, struct listing, walk);
    struct buf *out = &l->entries;
    if (!attr)
        return call_put_common_prefix(w->call, &l->prefixes, key);
    const struct tag tag = tag_for(w->call, attr, tag_text);
    put_text(out,
             l->versions ? TEXT("<Version><VersionId>null</VersionId><IsLatest>true</IsLatest>") : TEXT("<Contents>"));
    call_put_key(w->call, out, "Key", key);
    xml_put_time(out, "LastModified", tag.time_ns);
    xml_put_etag(out, tag.etag);
    xml_put(out, "ChecksumAlgorithm", checksum_infos[tag.kind].name);
    xml_put(out, "ChecksumType", tag.type);
    xml_put_number(out, "Size", S_ISDIR(attr->mode) ? 0 : attr->size);
    if (l->owners)
        call_put_owner(out, "Owner", attr->uid);
    xml_put(out, "StorageClass", tag.storage_class);
    put_text(out, l->versions ? TEXT("</Version>") : TEXT("</Contents>"));
}

/* Walks the bucket, and appends the elements that all three responses share, except the entries. */
static int list_page(struct call *c, struct listing *l, const char *after, struct buf *out)
{
    uint64_t limit = PAGE_MAX;
    struct walk *w = &l->walk;
    int r = call_number(c, "max-keys", &limit);
    if (r < 0 || (r = call_check_encoding(c)) < 0)
        return r;
    *w = (struct walk){.call = c,
                       .prefix = call_param(c, "prefix"),
                       .delimiter = call_param(c, "delimiter"),
                       .after = after,
                       .limit = (uint32_t)min(limit, (uint64_t)PAGE_MAX),
                       .show = put_entry};
    r = walk_bucket(w);
    xml_put(out, "Name", c->at.bucket);
    call_put_key(c, out, "Prefix", w->prefix);
    call_put_key(c, out, "Delimiter", *w->delimiter ? w->delimiter : NULL);
    xml_put_number(out, "MaxKeys", w->limit);
    xml_put(out, "EncodingType", param_of(c->x, "encoding-type"));
    xml_put(out, "IsTruncated", w->truncated ? "true" : "false");
    return r;
}

static int respond(struct call *c, const char *name, const struct listing *l, struct buf *out)
{
    put_text(out, text_in(&l->entries));
    put_text(out, text_in(&l->prefixes));
    return call_respond_xml(c, name, out);
}

/* Lists a page for ListObjectsV2. The continuation token is the last key, percent-encoded so that any XML parser
 * accepts it. */
static int list_page_v2(struct call *c, struct listing *l, struct buf *out)
{
    const char *token = param_of(c->x, "continuation-token"), *start = call_param(c, "start-after");
    const char *after = arena_decode(c->arena, text_of(token), false);
    if (!after)
        return refuse(c, InvalidArgument, "the continuation token is not one of this gateway");
    l->owners = equals(param_of(c->x, "fetch-owner"), "true");
    int r = list_page(c, l, strcmp(after, start) > 0 ? after : start, out);
    xml_put_number(out, "KeyCount", l->walk.count);
    xml_put(out, "ContinuationToken", token);
    xml_put(out, "NextContinuationToken", l->walk.truncated ? arena_encode(c->arena, l->walk.last, true) : NULL);
    call_put_key(c, out, "StartAfter", *start ? start : NULL);
    return r;
}

int s3_list_objects(struct call *c)
{
    struct listing l cleanup(listing_fini) = {.owners = true};
    struct buf out cleanup(buf_fini) = {};
    const bool second = equals(param_of(c->x, "list-type"), "2");
    int r = second ? list_page_v2(c, &l, &out) : list_page(c, &l, call_param(c, "marker"), &out);
    if (r < 0)
        return r;
    if (!second) {
        call_put_key(c, &out, "Marker", l.walk.after);
        call_put_key(c, &out, "NextMarker", l.walk.truncated ? l.walk.last : NULL);
    }
    return respond(c, "ListBucketResult", &l, &out);
}

int s3_list_versions(struct call *c)
{
    struct listing l cleanup(listing_fini) = {.owners = true, .versions = true};
    struct buf out cleanup(buf_fini) = {};
    int r = list_page(c, &l, call_param(c, "key-marker"), &out);
    if (r < 0)
        return r;
    call_put_key(c, &out, "KeyMarker", l.walk.after);
    xml_put(&out, "VersionIdMarker", call_param(c, "version-id-marker"));
    call_put_key(c, &out, "NextKeyMarker", l.walk.truncated ? l.walk.last : NULL);
    xml_put(&out, "NextVersionIdMarker", l.walk.truncated ? "null" : NULL);
    return respond(c, "ListVersionsResult", &l, &out);
}
