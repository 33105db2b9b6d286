/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes written data to a worker of this host through shared memory. A write puts its content into a slot there, and
 * only a message goes through the socket. The worker gives the memory (MSG block_memory), one for each connection. The
 * content follows the message through the socket instead until the memory has arrived, if a short write finds all slots
 * taken, or if the worker gives none.
 *
 * A slot may be used again only when the worker has responded, otherwise the worker could write somebody else's bytes.
 * So after a write that ended without a response (deadline, cancelled, connection lost) the whole memory is abandoned:
 * nothing in it changes any more, it is freed with its last slot, and the next write requests another.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/transport/client_transport.h"

#define SLOT_BYTES CLIENT_IO_MAX
#define SLOTS      64          /* the most slots that a worker gives */
#define SMALL      (16u << 10) /* a smaller write is not worth a slot */
#define AGAIN_MS   10000       /* the pause after a worker gave no memory */
#define IDLE_MS    1000        /* after this idle time, the slots' pages are released */

struct client_shared {
    struct client_worker *worker; /* the worker that gave the memory; valid until `left` is set */
    uint8_t *p;
    uint32_t bytes;
    uint32_t count;                   /* usable slots */
    uint32_t free[SLOTS], free_count; /* a stack of free slots, so that few slots ever get pages */
    uint32_t warm;                    /* slots [0, warm) may have pages */
    uint64_t used_ns;
    bool left; /* the memory is abandoned: no slot is taken any more */
};

static void free_when_unused(struct client_shared *m)
{
    if (!m->left || m->free_count < m->count)
        return;
    munmap(m->p, m->bytes);
    free(m);
}

static void abandon(struct client_shared *m)
{
    m->left = true;
    free_when_unused(m);
}

void client_shared_leave(struct client_worker *w)
{
    if (w->shared)
        abandon(take(w->shared));
}

static int map(const struct rpc_frame *f, uint64_t bytes_max, struct client_shared **ret)
{
    struct msg_block_memory_response a;
    int r = msg_block_memory_response_decode(f->body, f->header.body_len, &a);
    if (r < 0)
        return r;
    if (!f->fd_count || a.bytes < SLOT_BYTES)
        return f->fd_count ? -CV_BAD_MESSAGE : -EMFILE;
    struct client_shared *m = calloc(1, sizeof(*m));
    void *p = m ? mmap(NULL, a.bytes, PROT_READ | PROT_WRITE, MAP_SHARED, f->fds[0], 0) : MAP_FAILED;
    if (p == MAP_FAILED) {
        free(m);
        return -ENOMEM;
    }
    m->p = p;
    m->bytes = a.bytes;
    m->count = (uint32_t)min(bound(client_shared_slots), min(bytes_max, (uint64_t)a.bytes) / SLOT_BYTES);
    for (uint32_t i = 0; i < m->count; i++)
        m->free[i] = m->count - 1 - i;
    m->free_count = m->count;
    *ret = m;
    return 0;
}

static void on_memory(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_worker *w = container_of(call, struct client_worker, memory_call);
    if (result == 0)
        result = map(f, atomic_load(&w->cv->content->write_bytes_max), &w->shared);
    if (result == 0) {
        w->shared->worker = w;
        return;
    }
    w->memory_again_ns = clock_ns() + AGAIN_MS * NS_PER_MS;
    if (!client_worker_error(result))
        log_warn(result, "memory shared with worker %016llx: content goes through the socket",
                 (unsigned long long)w->id);
}

static void request_memory(struct client_worker *w, struct rpc_client *conn)
{
    if (rpc_call_busy(&w->memory_call) || clock_ns() < w->memory_again_ns)
        return;
    const uint64_t slots = min(max(w->cv->options.memory_bytes / 12 / SLOT_BYTES, UINT64_C(24)), (uint64_t)SLOTS);
    struct msg_block_memory m = {.bytes = (uint32_t)slots * SLOT_BYTES};
    w->memory_call.done = on_memory;
    rpc_client_call(conn, &w->memory_call, MSG_block_memory, msg_block_memory_desc(), &m, UINT64_MAX);
}

bool client_shared_take(struct client_worker *w, struct rpc_client *conn, uint32_t n, struct client_shared_slot *ret)
{
    if (conn != w->unix_socket || n < SMALL || n > SLOT_BYTES || !rpc_client_connected(conn))
        return false;
    struct client_shared *m = w->shared;
    if (!m)
        request_memory(w, conn);
    if (!m || !m->free_count)
        return false;
    *ret = (struct client_shared_slot){.memory = m, .number = m->free[--m->free_count]};
    m->warm = max(m->warm, ret->number + 1);
    return true;
}

bool client_shared_is_full(const struct client_worker *w)
{
    return w && w->shared && !w->shared->free_count;
}

uint8_t *client_shared_bytes(const struct client_shared_slot *slot)
{
    return slot->memory->p + (size_t)slot->number * SLOT_BYTES;
}

bool client_shared_shows(const struct client_worker *w, const struct rpc_client *conn,
                         const struct client_shared_slot *slot, const uint8_t *data, uint32_t *ret_offset)
{
    if (!slot || slot->memory != w->shared || conn != w->unix_socket || !rpc_client_connected(conn))
        return false;
    *ret_offset = (uint32_t)(data - slot->memory->p);
    return true;
}

void client_shared_give_back(struct client_shared_slot *slot, bool responded)
{
    struct client_shared *m = take(slot->memory);
    if (!m)
        return;
    m->free[m->free_count++] = slot->number;
    m->used_ns = clock_ns();
    if (!responded && !m->left)
        m->worker->shared = NULL;
    m->left |= !responded;
    free_when_unused(m);
}

/* Returns the pages of the used slots to the system. */
static void release_pages(struct client_shared *m)
{
    if (madvise(m->p, (size_t)m->warm * SLOT_BYTES, MADV_REMOVE) == 0)
        m->warm = 0;
    else
        m->used_ns = clock_ns(); /* the release is retried later */
}

bool client_shared_tick(struct curvine *cv)
{
    bool warm = false;
    for (unsigned i = 0; i < cv->content->worker_count; i++) {
        struct client_shared *m = cv->content->workers[i]->shared;
        if (!m || !m->warm)
            continue;
        if (m->free_count == m->count && clock_ns() >= m->used_ns + IDLE_MS * NS_PER_MS)
            release_pages(m);
        warm |= m->warm > 0;
    }
    return warm;
}
