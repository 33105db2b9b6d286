/* SPDX-License-Identifier: Apache-2.0 */
/* Samples the objects of a bucket for Curvine's metadata (master_sample.h). */
#include "master/attachments/master_sample.h"

#include <errno.h>

#include "base/clock.h"

#define PAGE_KEYS 100u
#define SAMPLE_NS (10 * NS_PER_S)

/* The places in sample.keys. Our objects may lie among many others, so the sample has the likely ones: the newest, the
 * smallest, which may be a symlink, and directories, for which we write objects. The last directories fill the rest. */
enum { FIRST, NEWEST, SMALLEST, FIRST_DIRECTORY, LAST_DIRECTORIES };

static struct text key_at(const struct master_sample *s, unsigned place)
{
    return (struct text){(const char *)s->keys[place].p, (uint32_t)s->keys[place].n};
}

static int choose(struct master_sample *s, unsigned place, struct text key)
{
    s->keys[place].n = 0;
    return buf_append(&s->keys[place], key.p, key.n);
}

static int consider(struct ufs_op *op, const struct ufs_entry *e)
{
    struct master_sample *s = &container_of(op, struct master_ufs_check, op)->sample;
    if (e->key.n && e->key.p[e->key.n - 1] == '/') {
        const unsigned last = LAST_DIRECTORIES + s->directories % (SAMPLE_KEYS - LAST_DIRECTORIES);
        return choose(s, s->directories++ ? last : FIRST_DIRECTORY, e->key);
    }
    int r = s->keys[FIRST].n ? 0 : choose(s, FIRST, e->key);
    if (r == 0 && e->identity.mtime_ns > s->newest_ns) {
        s->newest_ns = e->identity.mtime_ns;
        r = choose(s, NEWEST, e->key);
    }
    if (r == 0 && e->identity.size && (!s->smallest_bytes || e->identity.size < s->smallest_bytes)) {
        s->smallest_bytes = e->identity.size;
        r = choose(s, SMALLEST, e->key);
    }
    return r;
}

static void end_sample(struct master_ufs_check *c, int result)
{
    const bool counts = result == -ECANCELED || result == -ENOMEM;
    for (unsigned place = 0; place < SAMPLE_KEYS; place++)
        buf_fini(&c->sample.keys[place]);
    c->sample.done(c, counts ? result : 0);
}

static bool is_new_key(const struct master_sample *s, unsigned place)
{
    for (unsigned earlier = 0; earlier < place; earlier++)
        if (text_equal(key_at(s, earlier), key_at(s, place)))
            return false;
    return s->keys[place].n;
}

static void on_stat(struct ufs_op *op);

static void stat_next(struct master_ufs_check *c)
{
    struct master_sample *s = &c->sample;
    while (s->next < SAMPLE_KEYS && !is_new_key(s, s->next))
        s->next++;
    if (s->next == SAMPLE_KEYS)
        return end_sample(c, 0);
    c->op = (struct ufs_op){.deadline_ns = c->op.deadline_ns, .seek = UFS_SEEK_OBJECT};
    ufs_stat(c->ufs, &c->op, key_at(s, s->next++), on_stat);
}

static void on_stat(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    c->sample.is_ours = op->result == 0 && op->entry.tag && op->entry.metadata.mode;
    c->sample.is_unknown |= op->result < 0 && op->transient;
    if (c->sample.is_ours || op->result == -ECANCELED || op->transient)
        return end_sample(c, op->result);
    stat_next(c);
}

static void on_top_listed(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    c->sample.is_unknown |= op->result < 0;
    if (op->result == -ECANCELED || op->result == -ENOMEM)
        return end_sample(c, op->result);
    stat_next(c);
}

static void list_page(struct master_ufs_check *c, bool recursive, void (*done)(struct ufs_op *))
{
    c->op = (struct ufs_op){.deadline_ns = c->op.deadline_ns, .one_page = true, .plain = true};
    ufs_list(c->ufs, &c->op, TEXT(""), TEXT(""), PAGE_KEYS, recursive, consider, done);
}

/* The first keys of a large bucket may all lie in one directory, so its top directory is listed too. */
static void on_first_keys(struct ufs_op *op)
{
    if (op->result == 0 && op->more)
        list_page(container_of(op, struct master_ufs_check, op), false, on_top_listed);
    else
        on_top_listed(op);
}

void master_sample_query(struct master_ufs_check *c, void (*done)(struct master_ufs_check *c, int result))
{
    c->sample = (struct master_sample){.done = done};
    c->op.deadline_ns = clock_ns() + SAMPLE_NS;
    list_page(c, true, on_first_keys);
}
