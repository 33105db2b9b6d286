/* SPDX-License-Identifier: Apache-2.0 */
#include "client/api/client_small.h"

#include <errno.h>

#include "base/cleanup.h"
#include "client/content/client_content.h"
#include "client/curvine_reread.h"

#define SMALL_BYTES (64u << 10)
#define RECENT      8191u

struct state {
    uint64_t size, version, ctime_ns, overwrites;
};

struct small_file {
    struct link link; /* key: the inode */
    struct list by_use;
    struct state state;
    uint8_t content[];
};

struct client_small {
    struct link_table files;
    struct list by_use;
    uint64_t bytes;
    uint64_t recent[RECENT]; /* inodes that were read once */
};

/* The master counts our own overwrites only afterwards, and an older master counts none. */
static bool find_state(const struct curvine_file *f, const struct curvine_request *q, struct state *ret)
{
    const struct client_inode *in = f->inode;
    *ret = (struct state){q->attr.size, q->attr.version, q->attr.ctime_ns, f->state.told};
    return q->flags & CURVINE_KEEP_SMALL && ret->size <= SMALL_BYTES && !in->layout.inline_data &&
           (f->state.checked || in->layout.flags & LAYOUT_READ_ONLY) && in->layout.version == ret->version &&
           client_size(in) == ret->size && !in->overwrites.here && !in->pending.dirty_generation &&
           list_empty(&in->pending.writes);
}

static struct small_file *find(const struct client_small *s, uint64_t inode)
{
    struct link *l = s ? link_table_find(&s->files, inode) : NULL;
    return l ? container_of(l, struct small_file, link) : NULL;
}

static void drop(struct client_small *s, struct small_file *file)
{
    s->bytes -= sizeof(*file) + file->state.size;
    link_table_remove(&s->files, &file->link);
    list_remove(&file->by_use);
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

int client_small_read(const struct curvine_file *f, const struct curvine_request *q)
{
    struct client_small *s = f->cv->small;
    struct small_file *file = find(s, q->attr.inode);
    struct state state;
    if (!file || !find_state(f, q, &state) || memcmp(&state, &file->state, sizeof(state)) != 0 ||
        q->offset >= state.size || !q->length)
        return -ENOENT;
    const uint64_t n = min((uint64_t)q->length, state.size - q->offset);
    memcpy(q->buffer, file->content + q->offset, n);
    list_remove(&file->by_use);
    list_push_back(&s->by_use, &file->by_use);
    client_report_read(f->cv, q->attr.inode, n);
    return (int)n;
}

/* NULL: no memory. */
static struct client_small *small_of(struct curvine *cv)
{
    if (cv->small)
        return cv->small;
    struct client_small *s cleanup(freep) = calloc(1, sizeof(*s));
    if (!s || link_table_init(&s->files) < 0)
        return NULL;
    list_init(&s->by_use);
    return cv->small = take(s);
}

void client_small_keep(const struct curvine_file *f, const struct curvine_request *q, uint32_t n)
{
    const uint64_t inode = q->attr.inode;
    struct state state;
    struct client_small *s = find_state(f, q, &state) && !q->offset && n == state.size ? small_of(f->cv) : NULL;
    if (!s)
        return;
    struct small_file *old = find(s, inode);
    if (old)
        drop(s, old);
    struct small_file *file = s->recent[inode % RECENT] == inode ? malloc(sizeof(*file) + n) : NULL;
    s->recent[inode % RECENT] = inode;
    if (!file)
        return;
    *file = (struct small_file){.state = state};
    memcpy(file->content, q->buffer, n);
    link_table_add(&s->files, &file->link, inode);
    list_push_back(&s->by_use, &file->by_use);
    s->bytes += sizeof(*file) + n;
    shrink(s, f->cv->options.memory_bytes / 2);
}

void client_small_fini(struct curvine *cv)
{
    if (!cv->small)
        return;
    shrink(cv->small, 0);
    link_table_fini(&cv->small->files);
    free(take(cv->small));
}
