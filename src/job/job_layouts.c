/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the layouts of a load job's files from the leader in bulk, one page of consecutive inode numbers at a time.
 * That saves a request for each file. A read-only file's layout never changes, so it needs no lease. */
#include "client/rpc/client_query.h"
#include "job/job_pass.h"
#include "wire/catalog.h"
#include "wire/meta_flags.h"

#define PAGE_MISSES 32u /* a page is fetched after so many misses, which cost the leader about as much as the page */
#define PAGES_KEPT  8u

struct layouts {
    uint64_t page;
    uint32_t uses, misses;
    struct job_layout files[CATALOG_PAGE_INODES];
};

/* Fetches a page of layouts. After an error, each file requests its own layout. */
static void layouts_fetch(struct layouts *l, struct curvine *cv, uint64_t inode)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_catalog_page request = {.head = client_thread_head(), .inode = inode};
    struct msg_catalog_page_response a;
    if (client_query(cv, MSG_catalog_page, msg_catalog_page_desc(), &request, 0, &body) < 0 ||
        msg_catalog_page_response_decode(body.p, body.n, &a) < 0)
        return;
    rec_for_each (catalog_entry, e, &a.entries)
        if (e.attr.inode / CATALOG_PAGE_INODES == l->page && e.layout_flags & LAYOUT_READ_ONLY)
            l->files[e.attr.inode % CATALOG_PAGE_INODES] =
                (struct job_layout){e.attr.size, e.base_version, a.attachment, e.block_shift};
}

/* Returns a file's layout from the cached pages of layouts, each of which covers a range of inode numbers. Fetches the
 * file's page after PAGE_MISSES misses, and again whenever the misses have doubled, because a page gains files as their
 * directories are listed. If the preceding page was used often, fetches this one at its first use. */
static struct job_layout layouts_find(struct layouts *all, struct curvine *cv, uint64_t inode)
{
    const uint64_t page = inode / CATALOG_PAGE_INODES;
    struct layouts *l = &all[page % PAGES_KEPT];
    const struct layouts *before = &all[(page - 1) % PAGES_KEPT];
    const struct job_layout *file = &l->files[inode % CATALOG_PAGE_INODES];
    if (l->page != page)
        *l = (struct layouts){.page = page};
    const bool follows = !l->uses++ && before->page + 1 == page && before->uses > 2 * PAGE_MISSES;
    if (follows || (!file->base_version && ++l->misses >= PAGE_MISSES && !(l->misses & (l->misses - 1))))
        layouts_fetch(l, cv, inode);
    return *file;
}

struct job_layout job_layouts_find(struct job_pass *p, const struct job_item *item)
{
    struct job_layout found = {};
    pthread_mutex_lock(&p->layouts_mutex);
    if (item->in_catalog && (p->layouts = p->layouts ?: calloc(PAGES_KEPT, sizeof(*p->layouts))))
        found = layouts_find(p->layouts, p->cv, item->inode);
    pthread_mutex_unlock(&p->layouts_mutex);
    return found;
}
