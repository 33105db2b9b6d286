/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reserves space in a block store, and evicts cached data for it.
 *
 * Writes and fills evict in the order of their arrival. A write waits up to 5 s for clean data that is being read or
 * fetched, and fails at once if only written or pinned data is left. Two kinds of data go last: the unchanged chunks of
 * a written block, and files that local clients have open. Such a file is unlinked as a whole, and counts until they
 * close it.
 */
#include "worker/block/space/block_reserve.h"

#include "worker/block/space/block_hand.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"

#define RESERVE_TRIES 8

struct waiter {
    struct list link;
    pthread_cond_t first;
};

static void wait_in_queue(struct block_store *s, struct waiter *w)
{
    pthread_cond_init(&w->first, NULL);
    pthread_mutex_lock(&s->lock);
    list_push_back(&s->space_queue, &w->link);
    while (s->space_queue.next != &w->link)
        pthread_cond_wait(&w->first, &s->lock);
    pthread_mutex_unlock(&s->lock);
}

static void leave_queue(struct block_store *s, struct waiter *w)
{
    pthread_mutex_lock(&s->lock);
    assert(s->space_queue.next == &w->link);
    list_remove(&w->link);
    if (!list_empty(&s->space_queue))
        pthread_cond_signal(&list_entry(s->space_queue.next, struct waiter, link)->first);
    pthread_mutex_unlock(&s->lock);
    pthread_cond_destroy(&w->first);
}

/* Evict until the bytes can be reserved. Other threads may take the freed space first, so this tries several times. */
static int evict_and_reserve(struct block_store *s, uint64_t bytes, enum block_space_for what)
{
    for (int tries = 0; tries < RESERVE_TRIES; tries++) {
        int r = block_space_missing(s, bytes) ? block_hand_make_space(s, bytes) : 0;
        if (r < 0 && (r != -CV_BUSY || tries || what == BLOCK_SPACE_CLEAN))
            return r;
        r = block_space_try_reserve(s, bytes, what, true);
        if (r != -EAGAIN)
            return r;
    }
    return -CV_BUSY;
}

/* Evict so that `bytes` of clean data fit without using the space that must stay free in the file system
 * (options.reserve_percent or reserve_bytes). Returns whether they fit now. */
static bool fits_beside_reserve(struct block_store *s, uint64_t bytes)
{
    struct waiter w;
    uint64_t freed;
    wait_in_queue(s, &w);
    pthread_mutex_lock(&s->lock);
    const bool hopeless = s->limit_stuck || s->filling + bytes > s->limit / 2;
    const uint64_t margin = min(s->limit / 64, (uint64_t)s->options.segment_bytes);
    pthread_mutex_unlock(&s->lock);
    const uint64_t over = block_space_in_reserve(s, bytes);
    if (over && !hopeless && block_hand_evict(s, min(over, bytes) + margin, false, &freed) < 0) {
        pthread_mutex_lock(&s->lock);
        s->limit_stuck = true;
        pthread_mutex_unlock(&s->lock);
    }
    leave_queue(s, &w);
    return !block_space_in_reserve(s, bytes);
}

int block_reserve_space(struct block_store *s, uint64_t bytes, enum block_space_for what)
{
    if (what == BLOCK_SPACE_CLEAN && block_space_in_reserve(s, bytes) && !fits_beside_reserve(s, bytes))
        return -CV_NO_SPACE;
    int r = block_space_try_reserve(s, bytes, what, false);
    if (r != -EAGAIN)
        return r;
    struct waiter w;
    wait_in_queue(s, &w);
    r = evict_and_reserve(s, bytes, what);
    leave_queue(s, &w);
    return r == -CV_BUSY && what == BLOCK_SPACE_CLEAN ? -CV_NO_SPACE : r;
}

int block_store_make_space(struct block_store *s, uint64_t bytes)
{
    int r = block_store_check(s);
    if (r == 0)
        r = block_reserve_space(s, bytes, BLOCK_SPACE_WRITTEN);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_space_unreserve(s, bytes, BLOCK_SPACE_WRITTEN);
    pthread_mutex_unlock(&s->lock);
    return 0;
}
