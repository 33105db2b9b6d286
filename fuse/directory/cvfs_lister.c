/* SPDX-License-Identifier: Apache-2.0 */
/* Prefetches the pages of a long listing: see cvfs_lister.h. */
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "fuse/cvfs_internal.h"
#include "fuse/directory/cvfs_lister.h"

#define AHEAD_MAX  32u /* a listing stops prefetching while more than this many of its pages are unread */
#define TIMEOUT_MS 500 /* the timeout is short, since a request that waits for the page cannot be interrupted */
#define FRESH_NS   NS_PER_S

struct page {
    struct list link;
    struct curvine_request q;
    struct cvfs_page names;
};

struct cvfs_lister {
    struct cvfs *fs;
    struct curvine_caller caller;
    uint32_t groups[CVFS_GROUPS_MAX];
    uint64_t inode, page_bytes;
    uint32_t page_names, flags;

    pthread_mutex_t lock; /* guards the fields below */
    struct list pages;
    uint32_t count, taken;
    bool requesting, ended, freed;
    struct cvfs_request *waiting;
    uint32_t after_n;
    char after[CVFS_NAME_MAX];
};

static void page_free(struct cvfs *fs, struct page *p)
{
    cvfs_page_fini(&p->names);
    free(p);
    fs->pages_ahead--; /* this comes last, because fs may be freed afterwards */
}

static void free_now(struct cvfs_lister *l)
{
    for (struct list *e; (e = list_pop_front(&l->pages));)
        page_free(l->fs, list_entry(e, struct page, link));
    pthread_mutex_destroy(&l->lock);
    free(l);
}

static void note_last_name(struct cvfs_lister *l, const struct curvine_request *q)
{
    l->ended = q->result < 0 || q->end || !q->entry_count || q->entries[q->entry_count - 1].name.n > CVFS_NAME_MAX;
    if (l->ended)
        return;
    l->after_n = q->entries[q->entry_count - 1].name.n;
    memcpy(l->after, q->entries[q->entry_count - 1].name.p, l->after_n);
}

static void on_page(struct curvine_request *q);

/* Requests the next page if it is due. Releases the lock. */
static void request_page_and_unlock(struct cvfs_lister *l)
{
    bool due = !l->requesting && !l->ended && l->count <= min(l->taken, AHEAD_MAX) &&
               l->fs->pages_ahead < bound(cvfs_pages_ahead);
    struct page *p = due ? calloc(1, sizeof(*p)) : NULL;
    l->requesting |= p != NULL;
    pthread_mutex_unlock(&l->lock);
    if (!p)
        return;
    l->fs->pages_ahead++;
    p->names.requested_ns = clock_ns();
    p->q = (struct curvine_request){
        .op = CURVINE_READDIR,
        .inode = l->inode,
        .name = {l->after, l->after_n},
        .max = l->page_names,
        .size = l->page_bytes,
        .flags = l->flags,
        .caller = &l->caller,
        .timeout_ms = TIMEOUT_MS,
        .done = on_page,
        .user = l,
    };
    curvine_submit(l->fs->client, &p->q);
}

static void on_page(struct curvine_request *q)
{
    struct cvfs_lister *l = q->user;
    struct page *p = container_of(q, struct page, q);
    if (q->result == 0)
        q->result = cvfs_page_take(&p->names, q, p->names.requested_ns);
    pthread_mutex_lock(&l->lock);
    struct cvfs_request *r = take(l->waiting);
    list_push_back(&l->pages, &p->link);
    l->count++;
    l->requesting = false;
    if (l->freed) {
        pthread_mutex_unlock(&l->lock);
        return free_now(l);
    }
    note_last_name(l, q);
    request_page_and_unlock(l);
    if (r)
        r->then(r);
}

struct cvfs_lister *cvfs_lister_new(const struct cvfs_request *r)
{
    struct cvfs_lister *l = malloc(sizeof(*l));
    if (!l)
        return NULL;
    *l = (struct cvfs_lister){.fs = r->fs,
                              .caller = r->caller,
                              .inode = r->q.inode,
                              .page_bytes = r->q.size,
                              .page_names = r->q.max,
                              .flags = r->q.flags};
    l->caller.groups = memcpy(l->groups, r->groups, sizeof(l->groups));
    list_init(&l->pages);
    note_last_name(l, &r->q);
    pthread_mutex_init(&l->lock, NULL);
    pthread_mutex_lock(&l->lock);
    request_page_and_unlock(l);
    return l;
}

struct cvfs_lister *cvfs_lister_free(struct cvfs_lister *l)
{
    if (!l)
        return NULL;
    pthread_mutex_lock(&l->lock);
    bool requesting = l->freed = l->requesting;
    pthread_mutex_unlock(&l->lock);
    if (!requesting)
        free_now(l);
    return NULL;
}

bool cvfs_lister_waits(struct cvfs_lister *l, struct cvfs_request *r, void (*again)(struct cvfs_request *r))
{
    pthread_mutex_lock(&l->lock);
    bool waits = !l->count && l->requesting;
    r->then = again;
    l->waiting = waits ? r : NULL;
    pthread_mutex_unlock(&l->lock);
    return waits;
}

bool cvfs_lister_take(struct cvfs_lister *l, uint32_t flags, struct cvfs_page *ret, bool *ret_end)
{
    pthread_mutex_lock(&l->lock);
    struct page *p = l->count ? list_entry(l->pages.next, struct page, link) : NULL;
    if (!p || p->q.result < 0 || flags != l->flags || clock_ns() - p->names.requested_ns > FRESH_NS) {
        pthread_mutex_unlock(&l->lock);
        return false;
    }
    const struct cvfs_page old = *ret;
    *ret = p->names;
    *ret_end = p->q.end;
    p->names = old;
    list_remove(&p->link);
    page_free(l->fs, p);
    l->count--;
    l->taken++;
    request_page_and_unlock(l);
    return true;
}

void cvfs_listers_wait(const struct cvfs *fs)
{
    while (fs->pages_ahead)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}
