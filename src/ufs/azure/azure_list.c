/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the query of Azure's List Blobs, and parses its response. */
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/azure/azure.h"

/* Builds the query of List Blobs, with its parameters in ascending order for signing. It includes the metadata, which
 * alone distinguishes a folder from an empty blob. */
void azure_list_query(const struct bucket_job *j, struct buf *query)
{
    ufs_print(query, "comp=list");
    ufs_print_field(query, "delimiter", j->recursive ? NULL : "/");
    ufs_print_field(query, "include", "metadata");
    ufs_print_field(query, "marker", j->token);
    ufs_print(query, "&maxresults=%u", bucket_page_keys(j));
    ufs_print_field(query, "prefix", j->key);
    ufs_print_field(query, "restype", "container");
    struct buf start cleanup(buf_fini) = {};
    /* When resuming after the key "a/", start at "a". Azure may store that directory as the folder "a", and "a.txt"
     * sorts between the two. */
    if (j->after && !j->token)
        ufs_print(&start, "%.*s", (int)strlen(j->after) - (j->after[strlen(j->after) - 1] == '/'), j->after);
    ufs_print_field(query, "startFrom", ufs_string(&start));
}

uint64_t azure_time_ns(const char *date)
{
    struct tm tm = {};
    return strptime(date, "%a, %d %b %Y %H:%M:%S", &tm) ? (uint64_t)max(timegm(&tm), (time_t)0) * NS_PER_S : 0;
}

struct reader {
    struct bucket_page *page;
    const struct bucket_job *job;
    struct ufs_entry entry;
    struct bucket_growth growth;
    struct buf name;
    struct bucket_headers metadata;
    bool recursive, versions, folder, hierarchical, any_folder;
};

static void take_property(struct reader *rd, const char *name, const struct xml_end *e)
{
    if (strcmp(name, "Name") == 0) {
        ufs_print(&rd->name, "%.*s", (int)(e->encoded ? url_decode(e->value, strlen(e->value)) : strlen(e->value)),
                  e->value);
    } else if (strcmp(name, "Properties/Last-Modified") == 0) {
        rd->entry.identity.mtime_ns = azure_time_ns(e->value);
    } else if (strcmp(name, "Properties/Content-Length") == 0) {
        rd->entry.identity.size = strtoull(e->value, NULL, 10);
    } else if (strcmp(name, "Properties/Etag") == 0) {
        bucket_page_set_etag(&rd->entry, e->value);
    } else if (strcmp(name, "Properties/BlobType") == 0) {
        rd->growth.appendable = strcmp(e->value, "AppendBlob") == 0;
    } else if (strcmp(name, "Properties/Creation-Time") == 0) {
        rd->growth.created_ns = azure_time_ns(e->value);
    } else if (strcmp(name, "VersionId") == 0 && strlen(e->value) < sizeof(rd->growth.version)) {
        snprintf(rd->growth.version, sizeof(rd->growth.version), "%s", e->value);
    } else if (strcmp(name, "Properties/AccessTier") == 0) {
        snprintf(rd->entry.storage_class, sizeof(rd->entry.storage_class), "%s", e->value);
    } else if (strcmp(name, "Properties/ResourceType") == 0) {
        rd->hierarchical = true;
        rd->folder |= strcmp(e->value, "directory") == 0;
    } else if (strcasecmp(name, "Metadata/" AZURE_FOLDER) == 0) {
        rd->folder |= strcasecmp(e->value, "true") == 0;
    } else if (ufs_begins(name, "Metadata/")) {
        bucket_meta_note_entry(&rd->metadata, text_of(name + strlen("Metadata/")), text_of(e->value));
    }
}

/* Adds a blob or prefix to the page. A folder "a" is listed like the directory marker "a/". */
static int take_entry(struct reader *rd, bool prefix)
{
    if (!rd->name.n)
        return -CV_BAD_MESSAGE;
    const bool folder = rd->folder && !rd->entry.identity.size && rd->name.p[rd->name.n - 1] != '/';
    rd->any_folder |= folder;
    if (folder)
        ufs_print(&rd->name, "/");
    rd->entry.type = UFS_FILE;
    if (!rd->versions)
        bucket_note_growth(rd->job, &rd->growth, &rd->entry);
    if (prefix || (folder && !rd->recursive))
        rd->entry = (struct ufs_entry){.type = UFS_DIRECTORY};
    int r = bucket_page_add(rd->page, ufs_string(&rd->name), &rd->entry);
    if (r == 0 && rd->entry.type == UFS_FILE)
        bucket_page_describe(rd->page, &rd->metadata);
    bucket_headers_clear(&rd->metadata);
    rd->entry = (struct ufs_entry){};
    rd->growth = (struct bucket_growth){};
    rd->name.n = 0;
    rd->folder = false;
    return r;
}

static int take_element(void *arg, const struct xml_end *e)
{
    struct reader *rd = arg;
    if (rd->versions && strcmp(e->path, "Blobs/Blob/VersionId") == 0)
        return bucket_page_set_version(&rd->entry, e->value);
    if (ufs_begins(e->path, "Blobs/Blob/") || ufs_begins(e->path, "Blobs/BlobPrefix/"))
        take_property(rd, strchr(e->path + strlen("Blobs/"), '/') + 1, e);
    else if (strcmp(e->path, "Blobs/Blob") == 0 || strcmp(e->path, "Blobs/BlobPrefix") == 0)
        return take_entry(rd, strcmp(e->path, "Blobs/Blob") != 0);
    else if (strcmp(e->path, "NextMarker") == 0)
        ufs_print(&rd->page->token, "%s", e->value);
    return 0;
}

/* Drops the duplicates from a sorted page. Azure lists a folder with content twice, as a blob and as a prefix. */
static void drop_folders(struct bucket_page *p)
{
    size_t n = 0;
    for (size_t i = 0; i < p->count; i++) {
        const struct text key = p->entries[i].entry.key;
        if (n && text_equal(key, p->entries[n - 1].entry.key))
            bucket_page_entry_fini(&p->entries[i]);
        else
            p->entries[n++] = p->entries[i];
    }
    p->count = n;
}

int azure_read_page(struct bucket_job *j, struct text document, struct bucket_page *p)
{
    struct azure *a = azure_of(j);
    struct reader rd = {p, j, .recursive = j->recursive, .versions = j->op->as_of_ns};
    const bool in_order = j->kind == BUCKET_LIST && !j->level;
    int r = xml_walk(document, "EnumerationResults", take_element, &rd);
    a->bucket.found_folders |= rd.any_folder;
    p->more = p->token.n;
    bucket_page_sort(p);
    drop_folders(p);
    buf_fini(&rd.metadata.lines);
    buf_fini(&rd.name);
    const bool partial = p->more || j->after;
    if (rd.hierarchical && !a->bucket.has_folders) {
        a->bucket.has_folders = a->knows_folders = true;
        if (in_order && partial) {
            snprintf(j->op->message, sizeof(j->op->message),
                     "%.200s has a hierarchical namespace: give directories=folders", j->op->ufs->uri);
            return -CV_UNREACHABLE;
        }
    }
    if (a->bucket.has_folders)
        p->unordered = partial;
    return r;
}
