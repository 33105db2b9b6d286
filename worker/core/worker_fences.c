/* SPDX-License-Identifier: Apache-2.0 */
/* The table of write fences: epochs whose writes the worker refuses, because the writer's session has ended. */
#include "worker/core/worker_fences.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/data/link_table.h"
#include "base/list.h"
#include "base/random.h"

struct fence {
    struct link link;
    struct list by_age;
    uint64_t from, to;
};

struct worker_fences {
    uint64_t clock_start;
    pthread_mutex_t lock;
    struct link_table by_inode;
    struct list by_age;
    _Atomic uint32_t counts[4096]; /* fences per hash of the inode, so that most writes need no lock */
};

static _Atomic uint32_t *count_of(struct worker_fences *t, uint64_t inode)
{
    return &t->counts[inode % array_size(t->counts)];
}

static void forget_oldest(struct worker_fences *t)
{
    struct fence *f = list_entry(list_pop_front(&t->by_age), struct fence, by_age);
    --*count_of(t, f->link.key);
    link_table_remove(&t->by_inode, &f->link);
    free(f);
}

int worker_fences_new(struct worker_fences **ret)
{
    struct worker_fences *t cleanup(freep) = calloc(1, sizeof(*t));
    if (!t || link_table_init(&t->by_inode) < 0)
        return -ENOMEM;
    pthread_mutex_init(&t->lock, NULL);
    list_init(&t->by_age);
    t->clock_start = random_u64();
    *ret = take(t);
    return 0;
}

struct worker_fences *worker_fences_free(struct worker_fences *t)
{
    if (!t)
        return NULL;
    while (t->by_inode.count)
        forget_oldest(t);
    link_table_fini(&t->by_inode);
    pthread_mutex_destroy(&t->lock);
    free(t);
    return NULL;
}

int worker_fences_add(struct worker_fences *t, uint64_t inode, uint64_t from, uint64_t to)
{
    if (worker_fences_has(t, inode, to)) /* the master repeats a fence until we confirm it */
        return 0;
    struct fence *f = malloc(sizeof(*f));
    if (!f)
        return -ENOMEM;
    *f = (struct fence){.from = from, .to = to};
    pthread_mutex_lock(&t->lock);
    if (t->by_inode.count >= bound(worker_fences))
        forget_oldest(t);
    link_table_add(&t->by_inode, &f->link, inode);
    list_push_back(&t->by_age, &f->by_age);
    ++*count_of(t, inode);
    pthread_mutex_unlock(&t->lock);
    return 0;
}

bool worker_fences_has(struct worker_fences *t, uint64_t inode, uint64_t epoch)
{
    bool has = false;
    if (!*count_of(t, inode))
        return false;
    pthread_mutex_lock(&t->lock);
    for (const struct link *l = link_table_find(&t->by_inode, inode); l && !has; l = link_table_next(l)) {
        const struct fence *f = container_of(l, struct fence, link);
        has = f->from <= epoch && epoch <= f->to;
    }
    pthread_mutex_unlock(&t->lock);
    return has;
}

uint64_t worker_fences_clock(const struct worker_fences *t)
{
    return t->clock_start + clock_ns();
}
