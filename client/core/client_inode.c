/* SPDX-License-Identifier: Apache-2.0 */
/* The table of inodes that are open here, and their references. An inode calls upper folders only through its ops. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "client/core/client_files.h"

#define SHIFT_DEFAULT 26

struct client_inode *client_inode_find(struct curvine *cv, uint64_t inode)
{
    struct link *l = link_table_find(&cv->content->inodes, inode);
    return l ? container_of(l, struct client_inode, link) : NULL;
}

void client_rwlock_init(pthread_rwlock_t *lock)
{
    pthread_rwlockattr_t a;
    pthread_rwlockattr_init(&a);
    pthread_rwlockattr_setkind_np(&a, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(lock, &a);
    pthread_rwlockattr_destroy(&a);
}

bool client_inode_exists(struct curvine *cv, uint64_t inode)
{
    pthread_rwlock_rdlock(&cv->content->inodes_lock);
    const bool exists = client_inode_find(cv, inode);
    pthread_rwlock_unlock(&cv->content->inodes_lock);
    return exists;
}

struct client_inode *client_inode_next(struct curvine *cv, struct client_inode *held)
{
    const struct list *all = &cv->content->all_inodes;
    struct list *e = held ? held->of_all.next : all->next;
    struct client_inode *next = e == all ? NULL : list_entry(e, struct client_inode, of_all);
    if (next)
        client_inode_ref(next);
    if (held)
        client_inode_unref(held);
    return next;
}

struct client_inode *client_inode_get(struct curvine *cv, uint64_t inode)
{
    struct client_inode *in = client_inode_find(cv, inode);
    if (in) {
        client_inode_ref(in);
        return in;
    }
    in = calloc(1, sizeof(*in));
    if (!in)
        return NULL;
    in->cv = cv;
    in->ops = cv->content->ops;
    in->refs = 1;
    in->inode = inode;
    in->layout.shift = SHIFT_DEFAULT;
    if (in->ops->init(in) < 0) {
        free(in);
        return NULL;
    }
    pthread_rwlock_init(&in->lock, NULL);
    struct list *lists[] = {&in->open_files, &in->pending.writes, &in->layout.waiting, &in->chunks};
    for (size_t i = 0; i < array_size(lists); i++)
        list_init(lists[i]);
    pthread_rwlock_wrlock(&cv->content->inodes_lock);
    link_table_add(&cv->content->inodes, &in->link, inode);
    pthread_rwlock_unlock(&cv->content->inodes_lock);
    list_push_back(&cv->content->all_inodes, &in->of_all);
    in->ops->adopt(in);
    client_tick_start(cv);
    return in;
}

void client_head(struct client_inode *in, struct rec_op_head *ret)
{
    *ret = (struct rec_op_head){.uid = in->uid, .gid = in->gid, .flags = OP_FINALIZES, .pid = in->cv->pid};
}

void client_inode_unref(struct client_inode *in)
{
    assert(in->refs);
    if (--in->refs)
        return;
    pthread_rwlock_wrlock(&in->cv->content->inodes_lock);
    link_table_remove(&in->cv->content->inodes, &in->link);
    pthread_rwlock_unlock(&in->cv->content->inodes_lock);
    list_remove(&in->of_all);
    in->ops->release(in);
    client_bytes_unref(in->layout.inline_data);
    pthread_rwlock_destroy(&in->lock);
    free(in->layout.extents);
    free(in);
}

void client_tick_start(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (!loop_timer_running(&c->tick))
        loop_timer_start(cv->loop, &c->tick, clock_ns() + CLIENT_TICK_MS * NS_PER_MS);
}
