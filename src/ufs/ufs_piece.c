/* SPDX-License-Identifier: Apache-2.0 */
/* Pools the buffers of downloads, and counts them for flow control (ufs_piece.h). */
#include "ufs/ufs_piece.h"

#include <assert.h>
#include <pthread.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/os/host.h"

/* Pools of free download buffers. New memory would cost more in page faults than the copy into it. */
static struct spares {
    pthread_mutex_t lock;
    struct list pieces;
    uint32_t count, in_use;
} large = {PTHREAD_MUTEX_INITIALIZER, LIST_INIT(large.pieces)},
  small = {PTHREAD_MUTEX_INITIALIZER, LIST_INIT(small.pieces)};

static _Thread_local struct ufs_piece *offered;

static struct spares *spares_of(uint32_t capacity)
{
    return capacity == UFS_PIECE_BYTES ? &large : capacity == UFS_SMALL_PIECE_BYTES ? &small : NULL;
}

static struct ufs_piece *take_spare(struct spares *s, size_t size)
{
    pthread_mutex_lock(&s->lock);
    struct list *e = list_pop_front(&s->pieces);
    struct ufs_piece *piece = e ? list_entry(e, struct ufs_piece, link) : malloc(size);
    s->count -= e != NULL;
    s->in_use += piece != NULL;
    pthread_mutex_unlock(&s->lock);
    return piece;
}

/* Returns a buffer to the pool, and frees the surplus. The pool may grow with the buffers in use, since their number
 * then varies more. A large host keeps more, because freeing takes time on the worker's single control loop. */
static void put_spare(struct spares *s, struct ufs_piece *piece)
{
    const uint64_t kept = bound(ufs_pieces) * max(host_defaults()->worker_store_loops / 8, 1u);
    struct list surplus = LIST_INIT(surplus);
    pthread_mutex_lock(&s->lock);
    list_push_front(&s->pieces, &piece->link);
    s->in_use--;
    for (s->count++; s->count > kept + s->in_use; s->count--)
        list_push_back(&surplus, list_pop_front(&s->pieces));
    pthread_mutex_unlock(&s->lock);
    list_for_each_safe (e, &surplus)
        free(list_entry(e, struct ufs_piece, link));
}

struct ufs_piece *ufs_piece_new(uint32_t capacity)
{
    struct spares *s = spares_of(capacity);
    const size_t size = sizeof(struct ufs_piece) + capacity;
    struct ufs_piece *piece = s ? take_spare(s, size) : malloc(size);
    if (piece)
        *piece = (struct ufs_piece){.p = piece->bytes, .capacity = capacity};
    return piece;
}

void ufs_piece_free(struct ufs_piece *piece)
{
    if (!piece)
        return;
    struct ufs_flow *flow = piece->flow;
    struct spares *s = spares_of(piece->capacity);
    if (flow) {
        list_remove(&piece->of_flow);
        flow->count--;
    }
    if (s)
        put_spare(s, piece);
    else
        free(piece);
    if (flow)
        flow->freed(flow);
}

void ufs_pieces_free(struct list *pieces)
{
    for (struct list *e; (e = list_pop_front(pieces));)
        ufs_piece_free(list_entry(e, struct ufs_piece, link));
}

struct ufs_piece *ufs_piece_keep(const void *p, size_t n)
{
    const bool is_offered = offered && (uintptr_t)p - (uintptr_t)offered->bytes < offered->n;
    struct ufs_piece *piece = is_offered ? take(offered) : ufs_piece_new((uint32_t)n);
    if (!piece)
        return NULL;
    piece->p = is_offered ? p : memcpy(piece->bytes, p, n);
    piece->n = (uint32_t)n;
    return piece;
}

void ufs_flow_init(struct ufs_flow *flow, void (*freed)(struct ufs_flow *flow))
{
    *flow = (struct ufs_flow){.freed = freed};
    list_init(&flow->kept);
}

void ufs_flow_fini(struct ufs_flow *flow)
{
    for (; flow->count; flow->count--)
        list_entry(list_pop_front(&flow->kept), struct ufs_piece, of_flow)->flow = NULL;
}

void ufs_flow_add(struct ufs_flow *flow, struct ufs_piece *piece)
{
    assert(!piece->flow);
    piece->flow = flow;
    list_push_back(&flow->kept, &piece->of_flow);
    flow->count++;
}

void ufs_flow_offer(struct ufs_flow *flow, struct ufs_piece *piece)
{
    assert(!offered);
    ufs_flow_add(flow, piece);
    offered = piece;
}

void ufs_flow_offer_end(void)
{
    ufs_piece_free(take(offered));
}
