/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the query of S3's ListObjects, versions 1 and 2, and parses its response. */
#include <stdio.h>

#include "ufs/s3/s3.h"

/* Builds the query of ListObjects, with its parameters in ascending order for signing. */
void s3_list_query(const struct bucket_job *j, struct buf *query)
{
    if (j->op->as_of_ns)
        return s3_versions_query(j, query);
    const bool first = j->first_version || bucket_of(j)->first_version;
    const char *after = j->token && *j->token ? NULL : j->after;
    ufs_print_field(query, "continuation-token", j->token);
    ufs_print_field(query, "delimiter", j->recursive ? NULL : "/");
    ufs_print_field(query, "encoding-type", "url");
    ufs_print_field(query, "list-type", first ? NULL : "2");
    ufs_print_field(query, "marker", first ? after : NULL);
    ufs_print(query, "&max-keys=%u&prefix=", bucket_page_keys(j));
    ufs_print_encoded(query, j->key, false);
    ufs_print_field(query, "start-after", first ? NULL : after);
}

struct reader {
    struct bucket_page *page;
    struct ufs_entry entry;
    struct buf key;
    bool url_encoded, indirect;
    bool truncated, whole;      /* `truncated`: IsTruncated is true; `whole`: IsTruncated is false */
    bool has_marker, has_count; /* the page has an element that only version 1 has, or one that only version 2 has */
};

static void take_property(struct reader *rd, const char *name, const char *value)
{
    if (strcmp(name, "Key") == 0 || strcmp(name, "Prefix") == 0)
        ufs_print(&rd->key, "%s", value);
    else
        s3_take_property(&rd->entry, &rd->indirect, name, value);
}

static int take_entry(struct reader *rd, enum ufs_type type)
{
    rd->entry.type = type;
    int r = rd->key.n ? bucket_page_add(rd->page, ufs_string(&rd->key), &rd->entry) : 0;
    if (r == 0 && rd->key.n && rd->indirect)
        rd->page->entries[rd->page->count - 1].indirect = true;
    rd->indirect = false;
    rd->entry = (struct ufs_entry){};
    rd->key.n = 0;
    return r;
}

static int take_element(void *arg, const struct xml_end *e)
{
    struct reader *rd = arg;
    if (ufs_begins(e->path, "Contents/") || ufs_begins(e->path, "CommonPrefixes/")) {
        take_property(rd, strchr(e->path, '/') + 1, e->value);
    } else if (strcmp(e->path, "Contents") == 0) {
        return take_entry(rd, UFS_FILE);
    } else if (strcmp(e->path, "CommonPrefixes") == 0) {
        return take_entry(rd, UFS_DIRECTORY);
    } else if (strcmp(e->path, "NextContinuationToken") == 0) {
        ufs_print(&rd->page->token, "%s", e->value);
    } else if (strcmp(e->path, "NextMarker") == 0) {
        ufs_print(&rd->page->marker, "%s", e->value);
        rd->has_marker = true;
    } else if (strcmp(e->path, "Marker") == 0) {
        rd->has_marker = true;
    } else if (strcmp(e->path, "KeyCount") == 0) {
        rd->has_count = true;
    } else if (strcmp(e->path, "IsTruncated") == 0) {
        rd->truncated = strcmp(e->value, "true") == 0;
        rd->whole = strcmp(e->value, "false") == 0;
    } else if (strcmp(e->path, "EncodingType") == 0) {
        rd->url_encoded = strcmp(e->value, "url") == 0;
    }
    return 0;
}

int s3_read_page(struct bucket_job *j, struct text document, struct bucket_page *p)
{
    if (j->op->as_of_ns)
        return s3_read_versions(j, document, p);
    struct reader rd = {p};
    int r = xml_walk(document, "ListBucketResult", take_element, &rd);
    buf_fini(&rd.key);
    if (rd.url_encoded)
        s3_decode_keys(p);
    p->more = rd.truncated || (p->token.n && !rd.whole);
    p->first_version = rd.has_marker && !rd.has_count && !p->token.n;
    bucket_page_sort(p);
    return r;
}
