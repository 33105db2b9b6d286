/* SPDX-License-Identifier: Apache-2.0 */
/* Detects lookups in listing order, and serves them from a prefetched page: see cvfs_ahead.h. */
#include "fuse/directory/cvfs_ahead.h"

#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"

#define ROW       3  /* after this many lookups in order, prefetching a page pays */
#define NAMES_MIN 32 /* the names in the first page; later pages grow */

void cvfs_ahead_init(struct cvfs_ahead *a)
{
    for (uint32_t i = 0; i < CVFS_AHEAD_SLOTS; i++)
        pthread_mutex_init(&a->slots[i].lock, NULL);
}

void cvfs_ahead_fini(struct cvfs_ahead *a)
{
    for (uint32_t i = 0; i < CVFS_AHEAD_SLOTS; i++) {
        cvfs_page_fini(&a->slots[i].page);
        pthread_mutex_destroy(&a->slots[i].lock);
    }
}

static struct cvfs_ahead_slot *lock_slot(struct cvfs_ahead *a, uint64_t directory, uint32_t thread)
{
    struct cvfs_ahead_slot *s = &a->slots[hash_u64(directory + thread) % CVFS_AHEAD_SLOTS];
    pthread_mutex_lock(&s->lock);
    return s;
}

static void begin(struct cvfs_ahead_slot *s, uint64_t directory, uint32_t thread)
{
    cvfs_page_fini(&s->page);
    s->directory = directory;
    s->thread = thread;
    s->row = 0;
    s->used = s->last_n = 0;
    s->names = NAMES_MIN;
}

/* Drops a page that is used up or too old, and adapts the next one to how much of it was used. */
static void drop_page(struct cvfs_ahead_slot *s)
{
    uint32_t count = s->page.count;
    if (!count)
        return;
    if (s->used * 4 < count)
        s->row = -(int32_t)count;
    else if (s->used * 2 >= count)
        s->names = (uint32_t)min((uint64_t)s->names * 4, bound(cvfs_ahead_names));
    s->page.count = s->used = 0;
}

enum cvfs_ahead_how cvfs_ahead_lookup(struct cvfs_ahead *a, uint64_t directory, uint32_t thread, struct text name,
                                      uint64_t changed_ns, struct cvfs_ahead_response *ret)
{
    struct cvfs_ahead_slot *s = lock_slot(a, directory, thread);
    enum cvfs_ahead_how how = CVFS_AHEAD_ALONE;
    if (s->directory != directory || s->thread != thread)
        begin(s, directory, thread);
    bool young =
        s->page.requested_ns > changed_ns && (clock_ns() - s->page.requested_ns) / NS_PER_MS < s->page.lease_ms;
    const struct cvfs_page_entry *e = young ? cvfs_page_find(&s->page, name) : NULL;
    bool after = text_compare(name, (struct text){s->last, s->last_n}) > 0;
    s->last_n = name.n;
    memcpy(s->last, name.p, name.n);
    if (e && e->attr.inode) {
        s->used++;
        *ret = (struct cvfs_ahead_response){
            .attr = e->attr, .requested_ns = s->page.requested_ns, .lease_ms = s->page.lease_ms};
        how = CVFS_AHEAD_HIT;
    } else {
        drop_page(s);
        s->row = after ? s->row + 1 : min(s->row, 0);
        if (s->row >= ROW) {
            *ret = (struct cvfs_ahead_response){.names = (uint32_t)min(s->names, bound(cvfs_ahead_names))};
            how = CVFS_AHEAD_PAGE;
        }
    }
    pthread_mutex_unlock(&s->lock);
    return how;
}

void cvfs_ahead_take(struct cvfs_ahead *a, uint64_t directory, uint32_t thread, const struct curvine_request *q,
                     uint64_t requested_ns)
{
    struct cvfs_ahead_slot *s = lock_slot(a, directory, thread);
    if (s->directory == directory && s->thread == thread && cvfs_page_take(&s->page, q, requested_ns) < 0)
        cvfs_page_fini(&s->page);
    s->used = 0;
    pthread_mutex_unlock(&s->lock);
}

uint32_t cvfs_ahead_from(struct text name, char *out)
{
    uint32_t n = name.n - 1;
    uint8_t last = (uint8_t)name.p[n];
    memcpy(out, name.p, n);
    if (last <= 1)
        return n;
    out[n] = (char)(last - 1 == '/' ? '.' : last - 1); /* names have no '/' */
    memset(out + n + 1, 0xff, CVFS_NAME_MAX - n - 1);
    return CVFS_NAME_MAX;
}
