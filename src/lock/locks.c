/* SPDX-License-Identifier: Apache-2.0 */
/* Grants, refuses and queues requests for file locks, wakes the waiting ones, and detects deadlocks (locks.h). */
#include "lock/locks.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "lock/lock_sqlite.h"

#define RIVALS_MAX 16 /* the most woken requests that a waiting one is checked against; with more, too many may wake */

/* Returns a holder that keeps the session from taking l, and its lock in *ret. Returns NULL if there is none. */
static const struct lock_holder *blocker_of(const struct locks *t, const struct locker *k, const struct rec_lock *l,
                                            struct rec_lock *ret)
{
    return lock_sqlite_blocker(&t->table, &k->account, l, ret) ?: lock_table_blocker(&t->table, &k->account, l, ret);
}

/* ---- waiting ---- */

struct lock_queue *lock_queue_find(const struct locks *t, uint64_t inode)
{
    struct link *l = link_table_find(&t->queues, inode);
    return l ? container_of(l, struct lock_queue, link) : NULL;
}

static struct lock_waiter *waiter_find(const struct locks *t, const struct locker *k, const struct msg_lock *msg)
{
    for (struct link *l = link_table_find(&t->waiters, msg->lock.owner); l; l = link_table_next(l)) {
        struct lock_waiter *w = container_of(l, struct lock_waiter, by_owner);
        if (w->locker == k && w->waiter_id == msg->waiter_id && w->lock.inode == msg->lock.inode)
            return w;
    }
    return NULL;
}

static bool is_full(const struct locks *t)
{
    return t->table.ranges + t->waiters.count >= bound(lock_total);
}

static int waiter_add(struct locks *t, struct locker *k, const struct msg_lock *msg)
{
    if (k->waiter_count >= bound(lock_ranges) || is_full(t))
        return -ENOLCK;
    struct lock_queue *queue = lock_queue_find(t, msg->lock.inode);
    if (!queue) {
        queue = malloc(sizeof(*queue));
        if (!queue)
            return -ENOMEM;
        list_init(&queue->waiters);
        link_table_add(&t->queues, &queue->link, msg->lock.inode);
    }
    struct lock_waiter *w = malloc(sizeof(*w));
    if (!w)
        return -ENOMEM;
    *w = (struct lock_waiter){.locker = k, .lock = msg->lock, .waiter_id = msg->waiter_id};
    link_table_add(&t->waiters, &w->by_owner, w->lock.owner);
    list_push_back(&queue->waiters, &w->of_queue);
    list_push_back(&k->waiters, &w->of_locker);
    k->waiter_count++;
    return 0;
}

/* Removes a waiting request. The caller must call queue_advance() afterwards. */
static void waiter_remove(struct locks *t, struct lock_waiter *w)
{
    link_table_remove(&t->waiters, &w->by_owner);
    list_remove(&w->of_queue);
    list_remove(&w->of_locker);
    w->locker->waiter_count--;
    free(w);
}

/* The waiting lock requests of one file whose clients were told to retry, and have not done so yet. */
struct rivals {
    struct lock_waiter *waiters[RIVALS_MAX];
    uint32_t count;
};

static void rivals_add(struct rivals *r, struct lock_waiter *w)
{
    if (w->woken && r->count < RIVALS_MAX)
        r->waiters[r->count++] = w;
}

static struct rivals rivals_of(const struct lock_queue *queue)
{
    struct rivals r = {};
    if (queue)
        list_for_each (e, &queue->waiters)
            rivals_add(&r, list_entry(e, struct lock_waiter, of_queue));
    return r;
}

static struct lock_waiter *rivals_find(const struct rivals *r, const struct rec_lock *l)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (lock_excludes(&r->waiters[i]->lock, l))
            return r->waiters[i];
    return NULL;
}

/* Wakes the requests for this file that can succeed now. Call this after any change of its locks or waiters. */
static void queue_advance(struct locks *t, uint64_t inode)
{
    struct lock_queue *queue = lock_queue_find(t, inode);
    if (!queue)
        return;
    struct rivals rivals = rivals_of(queue);
    struct rec_lock other;
    list_for_each (e, &queue->waiters) {
        struct lock_waiter *w = list_entry(e, struct lock_waiter, of_queue);
        if (w->woken || rivals_find(&rivals, &w->lock) || blocker_of(t, w->locker, &w->lock, &other))
            continue;
        w->woken = ++w->locker->wakes;
        rivals_add(&rivals, w);
        if (t->wake)
            t->wake(t->wake_arg, w->locker->link.key, w->waiter_id);
    }
    if (list_empty(&queue->waiters)) {
        link_table_remove(&t->queues, &queue->link);
        free(queue);
    }
}

/* ---- deadlocks ---- */

/* Extends the search for a deadlock: adds the requests with which the owner of the locks `h` is itself waiting, to be
 * visited right after `at`. */
static void search_from(struct locks *t, const struct lock_holder *h, struct lock_waiter *at)
{
    for (struct link *l = link_table_find(&t->waiters, h->owner); l; l = link_table_next(l)) {
        struct lock_waiter *w = container_of(l, struct lock_waiter, by_owner);
        if (w->locker != locker_of(h) || w->lock.flock || w->search == t->searches)
            continue;
        w->search = t->searches;
        w->unvisited = at->unvisited;
        at->unvisited = w;
    }
}

/* Returns whether the owner would wait for itself, through any number of others. As on Linux, flock(2) locks are
 * ignored. */
static bool would_deadlock(struct locks *t, struct locker *k, const struct rec_lock *l)
{
    struct lock_waiter start = {.locker = k, .lock = *l};
    struct rec_lock other;
    t->searches++;
    for (struct lock_waiter *w = l->flock ? NULL : &start; w; w = w->unvisited)
        for (struct lock_holder *h = lock_table_first(&t->table, w->lock.inode); h; h = lock_table_next(h)) {
            if (!lock_holder_blocks(h, &w->locker->account, &w->lock, &other))
                continue;
            if (locker_of(h) == k && h->owner == l->owner)
                return true;
            search_from(t, h, w);
        }
    return false;
}

/* ---- requests ---- */

/* Returns whether a conflicting lock may be stale, because its holder may have closed the file before this request was
 * first made. If so, asks the holder's mount to confirm its locks. *question is the number of that query. */
static bool needs_confirmation(struct locks *t, struct locker *holder, uint64_t *question)
{
    if (!*question || !holder->confirms)
        return false;
    if (*question > t->questions)
        *question = ++t->questions;
    if (holder->requested < *question) {
        holder->requested = t->questions;
        holder->wakes++;
        if (t->wake)
            t->wake(t->wake_arg, holder->link.key, 0);
    }
    assert(holder->confirmed <= holder->requested);
    return holder->confirmed < *question;
}

/* Grants, refuses or queues a lock request. `w` is the request's waiter if it has waited before, or NULL. */
static int acquire(struct locks *t, struct locker *k, const struct msg_lock *msg, struct lock_waiter *w,
                   struct msg_lock_response *ret)
{
    const struct rec_lock *l = &msg->lock;
    const struct lock_holder *blocker = blocker_of(t, k, l, &ret->other);
    ret->outcome = blocker ? LOCK_REFUSED : t->unreported ? LOCK_LATER : LOCK_DONE;
    ret->session = blocker ? locker_of(blocker)->link.key : 0;
    ret->question = msg->question;
    if (blocker && msg->action != LOCK_QUEUE && needs_confirmation(t, locker_of(blocker), &ret->question))
        ret->outcome = LOCK_LATER;
    if (ret->outcome == LOCK_DONE && msg->action == LOCK_QUEUE && !(w && w->woken)) {
        const struct rivals rivals = rivals_of(lock_queue_find(t, l->inode));
        struct lock_waiter *rival = rivals_find(&rivals, l);
        if (rival && w) /* a waiter retries on its own: the woken request's client may be dead, so drop that */
            waiter_remove(t, rival);
        else if (rival) /* let the woken request go first, or a program that locks in a loop starves other hosts */
            ret->outcome = LOCK_REFUSED;
    }
    if (ret->outcome == LOCK_DONE && msg->action != LOCK_TEST)
        return is_full(t) && !w ? -ENOLCK : lock_table_set(&t->table, &k->account, l);
    if (ret->outcome != LOCK_REFUSED || msg->action != LOCK_QUEUE)
        return 0;
    if (would_deadlock(t, k, l))
        return -EDEADLK;
    if (!w)
        return waiter_add(t, k, msg);
    w->woken = 0;
    return 0;
}

int locks_request(struct locks *t, struct locker *k, const struct msg_lock *msg, struct msg_lock_response *ret)
{
    const struct rec_lock *l = &msg->lock;
    struct lock_waiter *w = waiter_find(t, k, msg);
    struct lock_holder *own = lock_table_find(&t->table, &k->account, l);
    int r = 0;
    if (msg->action == LOCK_TEST)
        return acquire(t, k, msg, NULL, ret);
    if (msg->action == LOCK_LEAVE) {
        ret->outcome = LOCK_DONE;
    } else if (lock_holder_covers(own, l)) {
        r = lock_table_set(&t->table, &k->account, l);
    } else {
        if (own && l->flock) /* flock(2) releases a shared lock before it requests the exclusive one */
            lock_table_drop(&t->table, own);
        r = acquire(t, k, msg, w, ret);
    }
    if (w && (r < 0 || ret->outcome != LOCK_REFUSED))
        waiter_remove(t, w);
    queue_advance(t, l->inode);
    return r;
}

/* ---- sessions ---- */

struct locker *locker_find(const struct locks *t, uint64_t session)
{
    struct link *l = link_table_find(&t->lockers, session);
    return l ? container_of(l, struct locker, link) : NULL;
}

struct locker *locker_get(struct locks *t, uint64_t session)
{
    struct locker *k = locker_find(t, session);
    if (k || !(k = calloc(1, sizeof(*k))))
        return k;
    list_init(&k->account.holders);
    list_init(&k->waiters);
    link_table_add(&t->lockers, &k->link, session);
    t->unreported++;
    return k;
}

void locker_reset(struct locks *t, struct locker *k, uint64_t round)
{
    list_for_each_safe (e, &k->waiters) {
        struct lock_waiter *w = list_entry(e, struct lock_waiter, of_locker);
        uint64_t inode = w->lock.inode;
        waiter_remove(t, w);
        queue_advance(t, inode);
    }
    list_for_each_safe (e, &k->account.holders) {
        struct lock_holder *h = list_entry(e, struct lock_holder, of_account);
        uint64_t inode = h->link.key;
        lock_table_drop(&t->table, h);
        queue_advance(t, inode);
    }
    t->unreported -= !k->round;
    k->round = round;
    k->wakes = k->requested = k->confirmed = 0;
}

void locker_end(struct locks *t, uint64_t session)
{
    struct locker *k = locker_find(t, session);
    if (!k)
        return;
    locker_reset(t, k, UINT64_MAX);
    link_table_remove(&t->lockers, &k->link);
    free(k);
}

int locks_init(struct locks *t)
{
    *t = (struct locks){};
    bool failed = link_table_init(&t->table.holders) < 0 || link_table_init(&t->lockers) < 0 ||
                  link_table_init(&t->queues) < 0 || link_table_init(&t->waiters) < 0;
    return failed ? -ENOMEM : 0;
}

void locks_clear(struct locks *t)
{
    for (uint32_t i = 0; t->lockers.count; i++)
        while (t->lockers.buckets[i])
            locker_end(t, t->lockers.buckets[i]->key);
}

void locks_fini(struct locks *t)
{
    t->wake = NULL;
    locks_clear(t);
    link_table_fini(&t->table.holders);
    link_table_fini(&t->lockers);
    link_table_fini(&t->queues);
    link_table_fini(&t->waiters);
}
