/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetched chunks that wait in memory for a file thread to write them. So a disk that hangs does not stop the loop.
 *
 * No source can be paused. When the disks fall behind, the loop waits for them, and the sources wait for the loop. It does not wait for
 * long: beside a disk that hangs, the backlog grows until the ranges under way have arrived. Their runs keep their slots and threads, so
 * no more ranges come.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "worker/fill/worker_flight.h"

#define WAIT_MS  500  /* for the disks */
#define HURRY_MS 5000 /* after a wait in vain: no more waits */
#define POLL_US  200

static uint32_t count_of(uint64_t chunks)
{
    return (uint32_t)__builtin_popcountll(chunks);
}

uint32_t run_chunk_length(const struct run *r, uint32_t chunk)
{
    uint32_t start = chunk * BLOCK_CHUNK_BYTES;
    return start < r->bytes ? min(r->bytes - start, BLOCK_CHUNK_BYTES) : 0;
}

int backlog_add(struct run *r, uint32_t at, const char *p, uint32_t n)
{
    struct worker_fill *f = r->flight->fill;
    for (uint32_t step; n; at += step, p += step, n -= step) {
        const uint32_t chunk = at / BLOCK_CHUNK_BYTES, within = at % BLOCK_CHUNK_BYTES;
        if (!r->chunks[chunk])
            r->chunks[chunk] = f->spare_count ? f->spare[--f->spare_count] : malloc(BLOCK_CHUNK_BYTES);
        if (!r->chunks[chunk])
            return -ENOMEM;
        step = min(n, BLOCK_CHUNK_BYTES - within);
        memcpy(r->chunks[chunk] + within, p, step);
        if (within + step == run_chunk_length(r, chunk)) {
            r->whole |= 1ull << chunk;
            f->backlog++;
        }
    }
    return 0;
}

void backlog_forget(struct run *r)
{
    struct worker_fill *f = r->flight->fill;
    assert(f->backlog >= count_of(r->whole));
    f->backlog -= count_of(r->whole);
    r->whole = 0;
}

void backlog_release(struct run *r, uint64_t chunks)
{
    struct worker_fill *f = r->flight->fill;
    f->backlog -= count_of(r->whole & chunks);
    r->whole &= ~chunks;
    for (; chunks; chunks &= chunks - 1) {
        char *p = take(r->chunks[__builtin_ctzll(chunks)]);
        if (p && f->spare_count < array_size(f->spare))
            f->spare[f->spare_count++] = p;
        else
            free(p);
    }
}

/* Only these get written while the loop waits. */
static uint32_t count_on_threads(const struct worker_fill *f)
{
    uint32_t sum = 0;
    list_for_each (e, &f->started)
        sum += count_of(list_entry(e, struct run, link)->unwritten);
    return sum;
}

/* Two are written for one that has come, so the backlog shrinks. */
void backlog_wait(struct worker_fill *f)
{
    if (f->backlog < f->backlog_max || clock_ns() < f->hurry_until_ns)
        return;
    const uint32_t before = count_on_threads(f), aim = before - min(before, 2u);
    const uint64_t until_ns = clock_ns() + WAIT_MS * NS_PER_MS;
    while (count_on_threads(f) > aim) {
        if (clock_ns() > until_ns) {
            f->hurry_until_ns = clock_ns() + HURRY_MS * NS_PER_MS;
            return;
        }
        usleep(POLL_US);
    }
}
