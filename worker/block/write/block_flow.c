/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paces the writeback of streams to the disk, so that they do not delay small syncs. A stream is a file with long
 * sequential writes.
 *
 * A writer that never syncs still waits for small syncs outside delegated directories: the journal's, for grants and
 * the commit. These must not queue behind its data. So one thread gives the disk STEP_BYTES at a time and waits for
 * each step. The periodic sync leaves a stream to that thread while the disk is behind.
 *
 * Even so, a small sync takes tenths of a second on a disk that is busy to its limit. So a stream's writeback begins
 * only when its writer pauses for a second, after BURST_SYNCS seconds, or beyond BURST_BYTES. It begins at once if a
 * stream got an fsync in the last 30 s: its own fsync will then find little left to wait for. While the disk is 32 MiB
 * or more behind, the periodic sync skips the file, for 30 s at most.
 */
#include "worker/block/write/block_flow.h"

#include "base/clock.h"
#include "worker/block/state/block_file.h"

#define STREAM_BYTES (8u << 20)
#define STEP_BYTES   (4u << 20)
#define BEHIND_BYTES (32u << 20)
#define BURST_BYTES  (256u << 20)
#define DEFERRED_MAX 30 /* one-second syncs that may skip a file: as long as the kernel leaves a page dirty */
#define BURST_SYNCS  5
#define EAGER_NS     (30 * NS_PER_S)

static void enqueue(struct block_store *s, struct block_file *f)
{
    if (f->flow_bytes < STREAM_BYTES || !list_empty(&f->flowing))
        return;
    list_push_back(&s->flowing, &f->flowing);
    f->refs++;
    pthread_cond_signal(&s->flow_wanted);
}

void block_flow_note(struct block_store *s, struct block_file *f, uint64_t from, uint32_t n)
{
    bool goes_on =
        from + STREAM_BYTES >= f->flow_from && from <= f->flow_to + STREAM_BYTES; /* writes may arrive out of order */
    f->flow_from = goes_on ? min(f->flow_from, from) : from;
    f->flow_to = goes_on ? max(f->flow_to, from + n) : from + n;
    f->flow_bytes = goes_on ? min(f->flow_bytes + n, f->flow_to - f->flow_from) : n;
    if (f->flow_bytes < STREAM_BYTES)
        return;
    f->grew = true;
    f->flows = f->flows || f->flow_bytes > BURST_BYTES || clock_ns() < s->flow_eager_until_ns;
    if (f->flows)
        enqueue(s, f);
}

bool block_flow_defers(struct block_store *s, struct block_file *f)
{
    if (f->flow_bytes < BEHIND_BYTES || f->deferred == DEFERRED_MAX)
        return false;
    f->deferred++;
    f->flows = f->flows || !f->grew || f->deferred >= BURST_SYNCS;
    f->grew = false;
    if (f->flows)
        enqueue(s, f);
    return true;
}

void block_flow_syncing(struct block_store *s, struct block_file *f, bool for_writer)
{
    if (for_writer && (f->flows || f->flow_bytes >= STREAM_BYTES))
        s->flow_eager_until_ns = clock_ns() + EAGER_NS;
    f->flow_from = f->flow_to;
    f->flow_bytes = 0;
    f->deferred = 0;
}

bool block_store_flow(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    while (list_empty(&s->flowing) && !s->flow_ended)
        pthread_cond_wait(&s->flow_wanted, &s->lock);
    struct list *e = s->flow_ended ? NULL : list_pop_front(&s->flowing);
    struct block_file *f = e ? list_entry(e, struct block_file, flowing) : NULL;
    uint64_t from = f ? f->flow_from : 0, n = f && !f->retired ? min(f->flow_to - from, (uint64_t)STEP_BYTES) : 0;
    if (n) {
        f->flow_from += n;
        f->flow_bytes = min(f->flow_bytes, f->flow_to - f->flow_from);
        enqueue(s, f);
    }
    pthread_mutex_unlock(&s->lock);
    if (!f)
        return false;
    if (n && block_file_use(s, f) == 0) {
        (void)block_io_flow_wait(f->fd, from, n); /* the fdatasync reports what fails */
        block_file_unuse(s, f);
    }
    block_file_unhold(s, f);
    return true;
}

void block_store_flow_end(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    s->flow_ended = true;
    pthread_cond_broadcast(&s->flow_wanted);
    pthread_mutex_unlock(&s->lock);
}
