/* SPDX-License-Identifier: Apache-2.0 */
/* Collects and sorts the entries of one page of a listing (bucket_page.h). */
#include "ufs/bucket/bucket_page.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/error.h"
#include "ufs/bucket/bucket_meta.h"

#define ENTRIES_MAX 16384 /* the most entries of a page; services give 1000 */

void bucket_page_entry_fini(struct bucket_page_entry *e)
{
    free(e->key);
    buf_fini(&e->extra);
}

void bucket_page_fini(struct bucket_page *p)
{
    for (size_t i = 0; i < p->count; i++)
        bucket_page_entry_fini(&p->entries[i]);
    free(p->entries);
    buf_fini(&p->token);
    buf_fini(&p->marker);
    *p = (struct bucket_page){};
}

int bucket_page_add(struct bucket_page *p, const char *key, const struct ufs_entry *entry)
{
    if (p->count == ENTRIES_MAX)
        return -CV_BAD_MESSAGE;
    if (array_reserve(&p->entries, &p->capacity, p->count + 1, 16) < 0)
        return -ENOMEM;
    char *copy = strdup(key);
    if (!copy)
        return -ENOMEM;
    p->entries[p->count] =
        (struct bucket_page_entry){.key = copy, .key_n = strlen(key), .entry = *entry, .number = (uint32_t)p->count};
    p->count++;
    return 0;
}

/* Gives the page's last entry its metadata from the listing. A symlink is left without, because its target needs a
 * separate request anyway. */
void bucket_page_describe(struct bucket_page *p, const struct bucket_headers *seen)
{
    struct bucket_page_entry *e = &p->entries[p->count - 1];
    struct ufs_entry found;
    bucket_meta_read(seen, &found);
    e->described = !seen->incomplete && !S_ISLNK(found.metadata.mode);
    if (!e->described)
        return;
    e->entry.metadata = found.metadata;
    bucket_meta_read_xattrs(seen, &e->extra);
}

static int by_key(const void *a, const void *b)
{
    const struct bucket_page_entry *x = a, *y = b;
    return text_compare((struct text){x->key, (uint32_t)x->key_n}, (struct text){y->key, (uint32_t)y->key_n})
               ?: (int)x->number - (int)y->number;
}

void bucket_page_sort(struct bucket_page *p)
{
    const struct bucket_page_entry *previous[2] = {};
    size_t runs[2] = {};
    for (size_t i = 0; i < p->count; i++) {
        struct bucket_page_entry *e = &p->entries[i];
        const bool kind = e->entry.type == UFS_DIRECTORY, back = previous[kind] && by_key(previous[kind], e) > 0;
        e->entry.key = (struct text){e->key, (uint32_t)e->key_n};
        previous[kind] = e;
        runs[kind] = back ? 1 : runs[kind] + 1;
        p->unordered |= back;
        p->longest_run = max(p->longest_run, runs[kind]);
    }
    if (p->longest_run < p->count)
        qsort(p->entries, p->count, sizeof(*p->entries), by_key);
}

int bucket_page_set_version(struct ufs_entry *e, const char *version)
{
    return snprintf(e->version, sizeof(e->version), "%s", version) < (int)sizeof(e->version) ? 0 : -CV_BAD_MESSAGE;
}

void bucket_page_set_etag(struct ufs_entry *e, const char *etag)
{
    const size_t n = strlen(etag);
    const bool quoted = n >= 2 && etag[0] == '"' && etag[n - 1] == '"';
    snprintf(e->identity.etag, sizeof(e->identity.etag), "%.*s", (int)n - 2 * quoted, etag + quoted);
}
