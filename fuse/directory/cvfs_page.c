/* SPDX-License-Identifier: Apache-2.0 */
/* Copies and searches a page of a listing: see cvfs_page.h. */
#include "fuse/directory/cvfs_page.h"

#include <errno.h>
#include <stdlib.h>

#include "base/data/search.h"

static int take_entry(struct cvfs_page *p, const struct curvine_dirent *e)
{
    p->entries[p->count++] = (struct cvfs_page_entry){
        .inode = e->inode,
        .type = e->type,
        .name_at = (uint32_t)p->names.n,
        .name_bytes = e->name.n,
        .attr = e->attr,
    };
    return buf_append(&p->names, e->name.p, e->name.n);
}

static int page_reset(struct cvfs_page *p, uint32_t capacity, uint64_t requested_ns, uint32_t lease_ms)
{
    if (capacity > p->capacity) {
        struct cvfs_page_entry *entries = realloc(p->entries, capacity * sizeof(*entries));
        if (!entries)
            return -ENOMEM;
        p->entries = entries;
        p->capacity = capacity;
    }
    p->count = 0;
    p->names.n = 0;
    p->requested_ns = requested_ns;
    p->lease_ms = lease_ms;
    return 0;
}

int cvfs_page_take(struct cvfs_page *p, const struct curvine_request *q, uint64_t requested_ns)
{
    int r = page_reset(p, q->entry_count, requested_ns, q->lease_ms);
    for (uint32_t i = 0; r == 0 && i < q->entry_count; i++)
        r = take_entry(p, &q->entries[i]);
    return r;
}

int cvfs_page_copy(struct cvfs_page *p, const struct cvfs_page *from)
{
    const int r = page_reset(p, from->count, from->requested_ns, from->lease_ms)
                      ?: buf_append(&p->names, from->names.p, from->names.n);
    for (; r == 0 && p->count < from->count; p->count++)
        p->entries[p->count] = from->entries[p->count];
    return r;
}

void cvfs_page_subtract(struct cvfs_page *p, const struct cvfs_page *other)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < p->count; i++)
        if (!cvfs_page_find(other, cvfs_page_name(p, i)))
            p->entries[kept++] = p->entries[i];
    p->count = kept;
}

void cvfs_page_fini(struct cvfs_page *p)
{
    free(p->entries);
    buf_fini(&p->names);
    *p = (struct cvfs_page){};
}

struct text cvfs_page_name(const struct cvfs_page *p, uint32_t i)
{
    return (struct text){(const char *)p->names.p + p->entries[i].name_at, p->entries[i].name_bytes};
}

const struct cvfs_page_entry *cvfs_page_find(const struct cvfs_page *p, struct text name)
{
    uint32_t at = search_first(i, p->count, text_compare(cvfs_page_name(p, i), name) >= 0);
    return at < p->count && text_equal(cvfs_page_name(p, at), name) ? &p->entries[at] : NULL;
}
