/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the sums of quotas in step with the inode rows (meta_usage.h). */
#include "meta/meta_usage.h"

#include "base/log.h"
#include "meta/meta_core.h"

#define STAT_BLOCK 512u

/* --- the table --- */

int quotas_init(struct quotas *t)
{
    list_init(&t->changed);
    return link_table_init(&t->all);
}

void quotas_fini(struct quotas *t)
{
    for (uint32_t k = 0; t->all.buckets && k <= t->all.mask; k++)
        for (struct link *l = t->all.buckets[k], *next; l; l = next) {
            next = l->next;
            free(container_of(l, struct quota, link));
        }
    link_table_fini(&t->all);
    buf_fini(&t->queued);
}

static struct quota *entry_find(const struct meta *m, uint64_t id)
{
    struct link *l = id ? link_table_find(&m->quotas.all, id) : NULL;
    return l ? container_of(l, struct quota, link) : NULL;
}

static struct quota *entry_get(struct meta *m, uint64_t id)
{
    struct quota *q = entry_find(m, id);
    if (q)
        return q;
    if (!(q = calloc(1, sizeof(*q))))
        log_fatal(-ENOMEM, "keep a quota");
    list_init(&q->changed);
    link_table_add(&m->quotas.all, &q->link, id);
    return q;
}

void quota_settle(struct meta *m, struct quota *q)
{
    if (q->now.directory || q->committed.directory)
        return;
    link_table_remove(&m->quotas.all, &q->link);
    free(q);
}

struct quota *quota_find(const struct meta *m, uint64_t id)
{
    struct quota *q = entry_find(m, id);
    return q && q->now.directory ? q : NULL;
}

struct quota *quota_on(const struct meta *m, const struct meta_inode *dir)
{
    struct quota *q = quota_find(m, dir->quota);
    return q && q->now.directory == dir->id ? q : NULL;
}

static struct meta_quota_row decoded(const struct row *r)
{
    struct meta_quota_row row;
    return !r->deleted && meta_quota_decode(row_value(r), &row) == 0 ? row : (struct meta_quota_row){};
}

void quota_row_now(struct meta *m, const struct row *r, const struct row *top)
{
    struct quota *q = entry_get(m, get_be64(r->key + 1));
    q->now = top ? decoded(top) : q->committed;
    q->batch = top ? top->batch : 0;
    quota_settle(m, q);
}

void quota_row_committed(struct meta *m, const struct row *r)
{
    struct quota *q = entry_get(m, get_be64(r->key + 1));
    q->committed = decoded(r);
    quota_settle(m, q);
}

/* --- sums --- */

static uint64_t left_of(uint64_t limit, uint64_t used)
{
    return limit ? limit - min(limit, used) : QUOTA_ENDLESS;
}

struct quota_headroom quota_local_headroom(const struct quota *q)
{
    return (struct quota_headroom){left_of(q->now.bytes_limit, q->now.bytes),
                                   left_of(q->now.files_limit, quota_files_used(q))};
}

struct quota_headroom quota_headroom(const struct meta *m, uint64_t quota)
{
    struct quota_headroom headroom = {QUOTA_ENDLESS, QUOTA_ENDLESS};
    quota_for_each_up (q, m, quota) {
        const struct quota_headroom own = quota_local_headroom(q);
        headroom = (struct quota_headroom){min(headroom.bytes, own.bytes), min(headroom.files, own.files)};
    }
    return headroom;
}

void quota_changed(struct meta *m, struct quota *q)
{
    if (list_empty(&q->changed))
        list_push_back(&m->quotas.changed, &q->changed);
}

/* Add sums to a quota and to all quotas above it. sign: 1 or -1. */
static void add_up(struct meta *m, uint64_t id, const struct meta_quota_row *sums, int sign)
{
    const uint64_t times = (uint64_t)sign;
    quota_for_each_up (q, m, id) {
        q->now.bytes += times * sums->bytes;
        q->now.inodes += times * sums->inodes;
        q->now.directories += times * sums->directories;
        q->now.sizes += times * sums->sizes;
        q->now.space += times * sums->space;
        q->now.unlisted += times * sums->unlisted;
        q->now.pending += times * sums->pending;
        quota_changed(m, q);
    }
}

struct quota *quota_add(struct meta *m, uint64_t id, const struct meta_quota_row *row)
{
    struct quota *q = entry_get(m, id);
    q->now = *row;
    quota_changed(m, q);
    return q;
}

static void set_parent(struct meta *m, struct quota *q, uint64_t parent)
{
    add_up(m, q->now.parent, &q->now, -1);
    q->now.parent = parent;
    add_up(m, parent, &q->now, 1);
    quota_changed(m, q);
}

static void queue_for_walk(struct meta *m, uint64_t directory)
{
    if (buf_append(&m->quotas.queued, &directory, sizeof(directory)) < 0)
        log_fatal(-ENOMEM, "note a directory to be counted");
}

/* A quota that has moved out of q may still name q as its parent, which would form a cycle. So that quota is unlinked,
 * and the background walk finds its new parent. */
void quota_move(struct meta *m, struct quota *q, uint64_t parent)
{
    if (parent == quota_id(q)) {
        parent = 0;
        queue_for_walk(m, q->now.directory);
    }
    quota_for_each_up (above, m, parent)
        if (above->now.parent == quota_id(q)) {
            set_parent(m, above, 0);
            queue_for_walk(m, above->now.directory);
        }
    set_parent(m, q, parent);
}

void quota_remove(struct meta *m, struct quota *q)
{
    set_parent(m, q, 0);
    q->now = (struct meta_quota_row){};
}

void quota_assign(struct meta *m, struct meta_inode *i, uint64_t quota)
{
    i->quota = quota;
    if (!S_ISDIR(i->mode) || !i->entries)
        return;
    i->quota_flags |= QUOTA_PENDING;
    queue_for_walk(m, i->id);
}

/* --- inodes --- */

uint64_t usage_bytes(const struct meta_inode *i)
{
    return S_ISREG(i->mode) ? max(i->size, i->flags & INODE_COUNTED ? i->allocated : 0) : 0;
}

struct meta_charge usage_charge(const struct meta_inode *i)
{
    bool file = S_ISREG(i->mode);
    if (i->quota_flags & QUOTA_FREED)
        return (struct meta_charge){};
    return (struct meta_charge){
        .quota = i->quota,
        .bytes = usage_bytes(i),
        .size = file ? i->size : 0,
        .space = file ? (content_allocated(i) + STAT_BLOCK - 1) / STAT_BLOCK * STAT_BLOCK : 0,
        .directory = S_ISDIR(i->mode),
        .unlisted = i->flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN),
        .pending = i->quota_flags & QUOTA_PENDING || (!i->nlink && i->entries),
    };
}

static void book(struct meta *m, const struct meta_charge *c, int sign)
{
    const struct meta_quota_row sums = {.bytes = c->bytes,
                                        .inodes = 1,
                                        .directories = c->directory,
                                        .sizes = c->size,
                                        .space = c->space,
                                        .unlisted = c->unlisted,
                                        .pending = c->pending};
    add_up(m, c->quota, &sums, sign);
}

static bool is_same(const struct meta_charge *a, const struct meta_charge *b)
{
    return a->quota == b->quota && a->bytes == b->bytes && a->size == b->size && a->space == b->space &&
           a->unlisted == b->unlisted && a->pending == b->pending;
}

/*
 * Returns what the inode adds to its quota now. An operation may put an inode twice, so an uncommitted row overrides
 * i->charged.
 */
static struct meta_charge current_charge(const struct meta *m, const struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    struct meta_inode last;
    const struct row *r = row_table_find(&m->overlay, META_TABLE_inode, key_of(key, meta_key_inode(i->id, key)),
                                         (uint32_t)hash_u64(i->id));
    if (!r)
        return i->charged;
    return r->deleted || meta_inode_decode(i->id, row_value(r), &last) < 0 ? (struct meta_charge){}
                                                                           : usage_charge(&last);
}

/*
 * Updates the quotas for an inode that has lost its last name. A removal frees the space at once, also in the trash.
 * But an open file counts until it is closed.
 */
static void lose_name(struct meta *m, struct meta_inode *i)
{
    struct quota *own = quota_on(m, i);
    if (own)
        quota_remove(m, own);
    else if (i->trashed_ns && i->entries && quota_find(m, i->quota))
        quota_assign(m, i, 0);
    if (handle_any(&m->sessions, i->id))
        handle_set_orphan(&m->sessions, i->id);
    else if (!i->entries)
        i->quota_flags |= QUOTA_FREED;
}

void usage_book(struct meta *m, struct meta_inode *i, bool removed)
{
    const struct meta_charge before = current_charge(m, i);
    i->quota_flags &= (uint8_t)~QUOTA_FREED;
    if (removed || !i->nlink)
        lose_name(m, i);
    i->quota = quota_id(quota_find(m, i->quota));
    const struct meta_charge now = removed ? (struct meta_charge){} : usage_charge(i);
    if (is_same(&before, &now))
        return;
    book(m, &before, -1);
    book(m, &now, 1);
}
