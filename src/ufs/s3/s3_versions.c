/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists a versioned S3 bucket as it was at op->as_of_ns: for each key, takes the newest version of that time from
 * ListObjectVersions.
 *
 * A key's versions come newest first, and may continue in the next page. There they are skipped, since their key is the
 * last entry of the previous page. For that to work, a deleted key gets an entry too, without a type.
 */
#include <stdio.h>

#include "base/error.h"
#include "ufs/s3/s3.h"

/* Builds the query of ListObjectVersions, with its parameters in ascending order for signing. j->token has the
 * version-id-marker, a newline, and the key-marker. */
void s3_versions_query(const struct bucket_job *j, struct buf *query)
{
    if (j->kind == BUCKET_VERSIONING)
        return ufs_print(query, "versioning=");
    const char *newline = j->token ? strchr(j->token, '\n') : NULL;
    struct buf version cleanup(buf_fini) = {};
    if (newline)
        ufs_print(&version, "%.*s", (int)(newline - j->token), j->token);
    ufs_print_field(query, "delimiter", j->recursive ? NULL : "/");
    ufs_print_field(query, "encoding-type", "url");
    ufs_print_field(query, "key-marker", newline ? newline + 1 : j->after);
    ufs_print(query, "&max-keys=%u&prefix=", bucket_page_keys(j));
    ufs_print_encoded(query, j->key, false);
    ufs_print_field(query, "version-id-marker", ufs_string(&version));
    ufs_print(query, "&versions=");
}

struct reader {
    struct bucket_page *page;
    struct ufs_op *op;
    struct ufs_entry entry;
    struct buf key, next_version;
    bool latest, indirect, url_encoded;
};

static int take_property(struct reader *rd, const char *name, const char *value)
{
    if (strcmp(name, "Key") == 0 || strcmp(name, "Prefix") == 0)
        ufs_print(&rd->key, "%s", value);
    else if (strcmp(name, "VersionId") == 0)
        return bucket_page_set_version(&rd->entry, value);
    else if (strcmp(name, "IsLatest") == 0)
        rd->latest = strcmp(value, "true") == 0;
    else
        s3_take_property(&rd->entry, &rd->indirect, name, value);
    return 0;
}

static int take_entry(struct reader *rd, enum ufs_type type)
{
    struct bucket_page *p = rd->page;
    const bool counts = rd->entry.identity.mtime_ns < rd->op->as_of_ns;
    rd->op->newest_ns = max(rd->op->newest_ns, rd->entry.identity.mtime_ns);
    rd->entry.type = type;
    const int r = !rd->key.n ? -CV_BAD_MESSAGE : counts ? bucket_page_add(p, ufs_string(&rd->key), &rd->entry) : 0;
    if (r == 0 && counts) {
        struct bucket_page_entry *e = &p->entries[p->count - 1];
        e->latest = rd->latest;
        e->indirect = rd->indirect;
        e->unproved = type == UFS_DIRECTORY;
    }
    rd->entry = (struct ufs_entry){};
    rd->latest = rd->indirect = false;
    rd->key.n = 0;
    return r;
}

static int take_element(void *arg, const struct xml_end *e)
{
    struct reader *rd = arg;
    if (ufs_begins(e->path, "Version/") || ufs_begins(e->path, "DeleteMarker/") ||
        ufs_begins(e->path, "CommonPrefixes/"))
        return take_property(rd, strchr(e->path, '/') + 1, e->value);
    if (strcmp(e->path, "Version") == 0)
        return take_entry(rd, UFS_FILE);
    if (strcmp(e->path, "DeleteMarker") == 0)
        return take_entry(rd, 0);
    if (strcmp(e->path, "CommonPrefixes") == 0)
        return take_entry(rd, UFS_DIRECTORY);
    if (strcmp(e->path, "NextKeyMarker") == 0)
        ufs_print(&rd->page->marker, "%s", e->value);
    else if (strcmp(e->path, "NextVersionIdMarker") == 0)
        ufs_print(&rd->next_version, "%.*s", (int)url_decode(e->value, strlen(e->value)), e->value);
    else if (strcmp(e->path, "IsTruncated") == 0)
        rd->page->more = strcmp(e->value, "true") == 0;
    else if (strcmp(e->path, "EncodingType") == 0)
        rd->url_encoded = strcmp(e->value, "url") == 0;
    return 0;
}

/* Returns whether an entry further down a listing of versions is newer than the first entry of the same key. That can
 * happen because some services list all delete markers before or after all versions. */
static bool replaces(const struct bucket_page_entry *later, const struct bucket_page_entry *first)
{
    return later->entry.type != first->entry.type && !first->latest &&
           (later->latest || later->entry.identity.mtime_ns > first->entry.identity.mtime_ns);
}

static void keep_newest(struct bucket_page *p)
{
    size_t n = 0;
    for (size_t i = 0; i < p->count; i++) {
        struct bucket_page_entry e = p->entries[i], *kept = n ? &p->entries[n - 1] : NULL;
        if (!kept || !text_equal(e.entry.key, kept->entry.key)) {
            p->entries[n++] = e;
        } else if (replaces(&e, kept)) {
            bucket_page_entry_fini(kept);
            *kept = e;
        } else {
            bucket_page_entry_fini(&e);
        }
    }
    p->count = n;
}

/* Succeeds only if the bucket's versioning is enabled. With suspended versioning, an overwrite would destroy the
 * version "null". */
static int read_versioning(struct text document)
{
    char status[16];
    xml_element(document, "Status", status, sizeof(status));
    return strcmp(status, "Enabled") == 0 ? 0 : -EOPNOTSUPP;
}

int s3_read_versions(struct bucket_job *j, struct text document, struct bucket_page *p)
{
    if (j->kind == BUCKET_VERSIONING)
        return read_versioning(document);
    struct reader rd = {p, j->op};
    const int r = xml_walk(document, "ListVersionsResult", take_element, &rd);
    if (rd.url_encoded)
        s3_decode_keys(p);
    if (p->more && p->marker.n)
        ufs_print(&p->token, "%s\n" TEXT_FMT, ufs_string(&rd.next_version), TEXT_ARG(ufs_text(&p->marker)));
    buf_fini(&rd.key);
    buf_fini(&rd.next_version);
    bucket_page_sort(p);
    keep_newest(p);
    p->unordered = false;
    p->needs_order = true;
    return r;
}
