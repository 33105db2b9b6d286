/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Allocates reference-counted buffers for file content. Freed buffers of the two usual sizes are kept for a second,
 * since new memory costs a page fault for each page. A new buffer frees spare ones of the other size, so all together
 * never exceed the peak that was in use.
 */
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "client/core/client_files.h"

#define IDLE_NS NS_PER_S

struct client_bytes *client_bytes_allocate(uint32_t n)
{
    struct client_bytes *b = malloc(sizeof(*b) + n);
    if (b) {
        b->refs = 1;
        b->n = n;
    }
    return b;
}

struct client_bytes *client_bytes_new(uint32_t n)
{
    struct client_bytes *b = client_bytes_allocate(n);
    if (b)
        memset(b->p, 0, n);
    return b;
}

void client_bytes_unref(struct client_bytes *b)
{
    if (b && atomic_fetch_sub(&b->refs, 1) == 1)
        free(b);
}

static struct buf *stack_of(struct client_spares *s, uint32_t n)
{
    return n == CLIENT_CHUNK_BYTES ? &s->stacks[0] : n == CLIENT_IO_MAX ? &s->stacks[1] : NULL;
}

static struct client_bytes *pop(struct buf *stack)
{
    void *b = NULL;
    if (stack && stack->n)
        memcpy(&b, stack->p + (stack->n -= sizeof(b)), sizeof(b));
    return b;
}

static void free_spares(struct client_spares *s, uint64_t bytes)
{
    for (struct client_bytes *b; bytes && (b = pop(&s->stacks[0]) ?: pop(&s->stacks[1])); free(b))
        bytes -= min(bytes, (uint64_t)b->n);
}

struct client_bytes *client_bytes_take(struct curvine *cv, uint32_t n)
{
    struct client_spares *s = &cv->content->spares;
    struct client_bytes *b = pop(stack_of(s, n));
    if (b)
        return b;
    free_spares(s, n);
    return client_bytes_allocate(n);
}

void client_bytes_give_back(struct curvine *cv, struct client_bytes *b)
{
    struct client_spares *s = &cv->content->spares;
    struct buf *stack = b && b->refs == 1 ? stack_of(s, b->n) : NULL;
    const void *kept = b;
    if (stack && stack->n / sizeof(kept) < bound(client_buffers) && buf_append(stack, &kept, sizeof(kept)) == 0)
        s->used_ns = loop_now(cv->loop);
    else
        client_bytes_unref(b);
}

bool client_bytes_tick(struct curvine *cv, uint64_t now_ns)
{
    struct client_spares *s = &cv->content->spares;
    if (now_ns < s->used_ns + IDLE_NS)
        return true;
    free_spares(s, UINT64_MAX);
    buf_fini(&s->stacks[0]);
    buf_fini(&s->stacks[1]);
    return false;
}
