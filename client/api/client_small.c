/* SPDX-License-Identifier: Apache-2.0 */
/* Caches the content of small files that are read repeatedly, in an LRU table. client_small.h has the interface. */
#include "client/api/client_small.h"

#include <errno.h>

#include "base/cleanup.h"
#include "client/content/client_content.h"
#include "client/curvine_reread.h"

#define SMALL_BYTES (64u << 10)
#define RECENT      8191u

struct content_identity {
    uint64_t size, version, ctime_ns, overwrites;
};

struct small_file {
    struct link link; /* key: the inode */
    struct list by_use;
    struct content_identity state;
    struct client_bytes *content;
};

struct client_small {
    pthread_mutex_t lock; /* guards the table of files, their LRU list and their byte count */
    struct link_table files;
    struct list by_use;
    uint64_t bytes;
    _Atomic uint64_t recent[RECENT]; /* inodes that were read once; the second read caches them */
};

/* Fills *ret with what identifies the file's content, and returns whether the file may be cached. A file that we have
 * changed may not, since the master counts our overwrites only afterwards. Nor may a writable file if the master is too
 * old to count overwrites. */
static bool identify_content(const struct curvine_file *f, const struct curvine_request *q,
                             struct content_identity *ret)
{
    const struct client_object *o = client_object_of(f);
    *ret = (struct content_identity){q->attr.size, q->attr.version, q->attr.ctime_ns,
                                     o ? o->layout.overwrites : f->state.reported};
    if (!(q->flags & CURVINE_KEEP_SMALL) || ret->size > SMALL_BYTES)
        return false;
    if (o)
        return o->layout.base_bytes && (ret->overwrites || o->layout.flags & LAYOUT_READ_ONLY);
    const struct client_inode *in = f->inode;
    return !in->layout.inline_data && (f->state.checked || in->layout.flags & LAYOUT_READ_ONLY) &&
           in->layout.version == ret->version && client_size(in) == ret->size && !in->overwrites.here &&
           !in->pending.dirty_generation && list_empty(&in->pending.writes);
}

static struct small_file *find(const struct client_small *s, uint64_t inode)
{
    struct link *l = link_table_find(&s->files, inode);
    return l ? container_of(l, struct small_file, link) : NULL;
}

static void drop(struct client_small *s, struct small_file *file)
{
    s->bytes -= sizeof(*file) + file->state.size;
    link_table_remove(&s->files, &file->link);
    list_remove(&file->by_use);
    client_bytes_unref(file->content);
    free(file);
}

static void shrink(struct client_small *s, uint64_t bytes)
{
    list_for_each_safe (e, &s->by_use) {
        if (s->bytes <= bytes)
            break;
        drop(s, list_entry(e, struct small_file, by_use));
    }
}

/* Returns a reference to the cached content. NULL: the file is not cached in this state. */
static struct client_bytes *content_of(struct client_small *s, uint64_t inode, const struct content_identity *state)
{
    struct client_bytes *content = NULL;
    pthread_mutex_lock(&s->lock);
    struct small_file *file = find(s, inode);
    if (file && memcmp(state, &file->state, sizeof(*state)) == 0) {
        content = file->content;
        content->refs++;
        list_remove(&file->by_use);
        list_push_back(&s->by_use, &file->by_use);
    }
    pthread_mutex_unlock(&s->lock);
    return content;
}

int client_small_read(const struct curvine_file *f, const struct curvine_request *q)
{
    struct client_small *s = f->cv->small;
    struct content_identity state;
    const bool may_be_here = s && identify_content(f, q, &state) && q->offset < state.size && q->length;
    struct client_bytes *content = may_be_here ? content_of(s, q->attr.inode, &state) : NULL;
    if (!content)
        return -ENOENT;
    const uint64_t n = min((uint64_t)q->length, state.size - q->offset);
    memcpy(q->buffer, content->p + q->offset, n);
    client_bytes_unref(content);
    client_report_read(f->cv, q->attr.inode, n);
    return (int)n;
}

static void small_free(struct client_small *s)
{
    shrink(s, 0);
    link_table_fini(&s->files);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

/* Returns the handle's cache of small files, and creates it at the first use. NULL: no memory. */
static struct client_small *small_of(struct curvine *cv)
{
    struct client_small *other = cv->small, *s = other ? NULL : calloc(1, sizeof(*s));
    if (!s)
        return other;
    pthread_mutex_init(&s->lock, NULL);
    list_init(&s->by_use);
    if (link_table_init(&s->files) == 0 && atomic_compare_exchange_strong(&cv->small, &other, s))
        return s;
    small_free(s);
    return other;
}

void client_small_keep(const struct curvine_file *f, const struct curvine_request *q, uint32_t n)
{
    const uint64_t inode = q->attr.inode;
    struct content_identity state;
    struct client_small *s = identify_content(f, q, &state) && !q->offset && n == state.size ? small_of(f->cv) : NULL;
    if (!s || atomic_exchange(&s->recent[inode % RECENT], inode) != inode)
        return;
    struct small_file *file = malloc(sizeof(*file));
    struct client_bytes *content = file ? client_bytes_allocate(n) : NULL;
    if (!content)
        return free(file);
    memcpy(content->p, q->buffer, n);
    *file = (struct small_file){.state = state, .content = content};
    pthread_mutex_lock(&s->lock);
    struct small_file *old = find(s, inode);
    if (old)
        drop(s, old);
    link_table_add(&s->files, &file->link, inode);
    list_push_back(&s->by_use, &file->by_use);
    s->bytes += sizeof(*file) + n;
    shrink(s, f->cv->content->memory_bytes / 2);
    pthread_mutex_unlock(&s->lock);
}

void client_small_fini(struct curvine *cv)
{
    if (cv->small)
        small_free(atomic_exchange(&cv->small, NULL));
}
