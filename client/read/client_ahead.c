/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the parts of an open file that its reader will probably need next. While a reader continues where it
 * stopped, a window of data ahead of it is fetched. The window grows to four times what was read in sequence, at first
 * up to 128 MiB from a worker on this host (which keeps the data on its disk) and 32 MiB from another one, or more with
 * much memory. Data from another host goes into our memory, which all such readers share. The part of a window that
 * exceeds the reader's share is only fetched into the cache of the worker that owns it. Any other read closes the
 * window: then only the requested bytes are fetched. A reader that keeps several large reads in flight has no share,
 * so that it receives the data straight into its own buffers.
 *
 *      began      next                  ahead
 *        | was read | readable, on its way |   not requested yet
 *                   |<------- window ---------->|
 *
 * A worker gets a block_fill with BLOCK_AHEAD. Each call becomes one range request to the under file system, of a
 * sixteenth of the window and 1 to 4 MiB, or 8 MiB in the widest windows. So a reader has at least 16 ranges in flight
 * from its first MiB on, because one connection to an object store is slow. While 32 ranges of all readers are in
 * flight, the next ones are a quarter of their window.
 *
 * The limit of a file's windows and speculative prefetches (*guesses*) follows the store and the readers. If a reader
 * has waited while a range was fetched, the limit grows by that range, as in TCP's slow start. A range that took over
 * 2 s has mostly queued, and lowers the limit. The worker's queue decides how many of the ranges run at once, as it
 * does for cv load.
 *
 * A model is read in jumps, but leaves no gaps in the end; a scan of some columns does. All readers of a file count
 * together here, because each rank may read only its part of a tensor. Once they have closed a gap, a reader that jumps
 * gets the *rest* of the file:
 *
 *      32 times all that was read   if the longest stretch without a gap is a quarter of that, and a 256th of the file
 *      8 times that stretch         otherwise, if the stretch is a 64th of the file
 *
 * Readers that begin at the footer get only the second, because they pick parts by an index (Parquet, ORC, zip). In the
 * first case the file is being *loaded*, so its rest is gathered in this host's page cache: from the local disk, and as
 * host copies from other workers. A loader's threads take turns on one open file, so from then on a jump does not close
 * the window, but moves a small one there.
 *
 * A scan of some columns repeats its jumps in each row group. It gets the next ranges of that pattern, at most as much
 * as it has read.
 *
 * Both speculative prefetches, of the rest and of a pattern, need a file of 16 MiB or more. A pattern is followed up to
 * 32 ranges ahead.
 *
 * The kernel splits a long read into requests of one size. After the first has ended, it sends the second and reads a
 * third ahead. So if the last jump with a read of that size was continued, the chunks of all three are fetched at once.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/data/bits.h"
#include "base/bound.h"
#include "base/clock.h"
#include "client/read/client_read.h"
#include "attachment/attachment_prefetch.h"
#include "wire/meta_flags.h"

#define AHEAD_FIRST  (512u << 10)
#define AHEAD_RATIO  4
#define RANGES       16 /* ranges in a window */
#define CROWD_CALLS  32u
#define CROWD_RANGES 4
#define RANGE_BYTES  (4u << 20)
#define RANGE_WIDE   (8u << 20)
#define WIDE_BYTES   (512u << 20) /* a window of this size has wide ranges */
#define EXTRA_RATIO  7u           /* a file's limit of read-ahead may grow by this many times its initial value */
#define CACHE_PART   8u           /* growth stops when a window takes this fraction of the worker's cache */
#define QUEUED_NS    (2 * NS_PER_S)
#define JUMP_BYTES   (4u << 20)
#define FOOTER_BYTES (64u << 10)
#define REST_JUMPS   2u
#define REST_PART    64u
#define REST_RATIO   8u
#define DENSE_PART   256u
#define DENSE_RATIO  32u
#define LOAD_WINDOW  (2u << 20)
#define GUESS_CALLS  48u /* speculative prefetch calls in flight, while extra_bytes is 0 */
/* The smallest read that the kernel may have split; that size depends on its version and settings. */
#define SPLIT_LEAST  (128u << 10)
#define SPLIT_MOST   (1u << 20)
#define SPLIT_NONE   1u
#define SPLIT_READS  3u
#define STRIDE_BYTES (32u << 10) /* smaller reads are ignored when detecting a pattern of jumps */
#define FILL_MS      30000
#define OPEN_MS      5000
/* A reader whose share of the memory cache is full does not read ahead after each read. It waits until this many bytes
 * of the share are free, or a quarter of it if that is less. */
#define REFILL_BYTES (4u << 20)

/* ---- the pattern: any thread ------------------------------------------------------------------------------------ */

static uint64_t get(const _Atomic uint64_t *p)
{
    return atomic_load_explicit(p, memory_order_relaxed);
}

static void set(_Atomic uint64_t *p, uint64_t value)
{
    atomic_store_explicit(p, value, memory_order_relaxed);
}

static uint64_t range_bytes(uint64_t window)
{
    return window >= WIDE_BYTES ? RANGE_WIDE
                                : min(max(window / RANGES, (uint64_t)CLIENT_FILL_BYTES), (uint64_t)RANGE_BYTES);
}

static bool is_loaded(const struct client_inode *in)
{
    const struct client_ahead *a = &in->ahead;
    return !a->footer_first && a->coverage.bytes >= max(in->layout.size / DENSE_PART, a->coverage.total / 4);
}

/* Returns how many bytes of the rest of the file this reader may prefetch. */
static uint64_t rest_earned(const struct curvine_file *f)
{
    const struct client_ahead *a = &f->inode->ahead;
    const uint64_t size = f->inode->layout.size, stretch = a->coverage.bytes, total = a->coverage.total;
    if (!a->coverage.closed_gap || get(&f->jumps) < REST_JUMPS || f->random || stretch < JUMP_BYTES)
        return 0;
    if (is_loaded(f->inode))
        return min(total * DENSE_RATIO, size);
    return stretch >= size / REST_PART ? min(stretch * REST_RATIO, size) : 0;
}

static bool may_guess(const struct client_inode *in)
{
    const uint32_t flags = in->layout.flags;
    return flags & LAYOUT_PREFETCH || (flags & LAYOUT_GATHER && is_loaded(in)) ||
           (flags & LAYOUT_FINISHED && !in->layout.base_bytes);
}

/* Returns whether a read of this size is probably the kernel's read-ahead for one of a loader's threads. */
static bool is_part_of_load(const struct curvine_file *f, uint64_t bytes)
{
    const struct client_inode *in = f->inode;
    return bytes >= SPLIT_LEAST && bytes <= SPLIT_MOST && in->ahead.coverage.total < in->layout.size &&
           rest_earned(f) && is_loaded(in) && may_guess(in);
}

static void note_coverage(struct curvine_file *f, uint64_t offset, uint64_t end, bool jumps)
{
    struct client_ahead *a = &f->inode->ahead;
    const uint64_t size = f->inode->layout.size;
    if (size < PREFETCH_REST_BYTES)
        return;
    if (jumps && get(&f->jumps) < REST_JUMPS)
        f->jumps++;
    if (end + FOOTER_BYTES > size && a->coverage.bytes < JUMP_BYTES)
        a->footer_first = true;
    if (coverage_add(&a->coverage, size, offset, end) && rest_earned(f))
        client_ahead_post(f);
    if (end - offset < STRIDE_BYTES || !(f->inode->layout.flags & LAYOUT_PREFETCH) || f->random)
        return;
    if (strides_add(&f->strides, offset, end) || (f->strides.predicted && get(&f->earned) < JUMP_BYTES))
        client_ahead_post(f);
}

/* Records the size of the first read after a jump. Also learns from the previous jump whether the kernel splits longer
 * reads at that size: it probably does if the first read was continued. Reads that reached the file's end teach
 * nothing. */
static void note_split(struct curvine_file *f, uint64_t bytes)
{
    const uint64_t first = get(&f->first_bytes);
    if (first >= max(get(&f->split_bytes), (uint64_t)SPLIT_LEAST) && first <= SPLIT_MOST &&
        get(&f->next) < f->inode->layout.size)
        set(&f->split_bytes, get(&f->earned) > first + first / 2 ? first : SPLIT_NONE);
    set(&f->first_bytes, bytes);
}

/* Several threads may read one file, so `began` and `next` may come from different threads. The window therefore grows
 * with the bytes that were really read, not with the distance between those two offsets. */
bool client_ahead_note(struct curvine_file *f, uint64_t offset, uint64_t end)
{
    uint64_t next = get(&f->next), window = get(&f->window), began = get(&f->began);
    bool sequential = offset == next || (window && offset < next + window && offset + window > next);
    client_report_served(f, offset, end);
    note_coverage(f, offset, end, !sequential || offset + JUMP_BYTES < next);
    const bool continues = offset != next && is_part_of_load(f, end - offset);
    if (!sequential || continues || atomic_load_explicit(&f->random, memory_order_relaxed)) {
        note_split(f, end - offset);
        set(&f->began, offset);
        set(&f->earned, end - offset);
        set(&f->next, end);
        set(&f->ahead, end);
        set(&f->ahead_of_owners, end);
        set(&f->ahead_due, 0);
        set(&f->window, continues ? LOAD_WINDOW : 0);
        return continues;
    }
    uint64_t skipped = (offset - min(offset, next)) / CLIENT_FILL_BYTES * CLIENT_FILL_BYTES / 2,
             earned = get(&f->earned);
    next = max(end, next);
    uint64_t read = min(earned - min(earned, skipped) + (end - offset), next - min(next, began));
    set(&f->earned, read);
    uint64_t most = min(max(read * AHEAD_RATIO, (uint64_t)AHEAD_FIRST),
                        bound(client_ahead_local) + get(&f->inode->ahead.extra_bytes));
    window = min(max(window * 2, (uint64_t)AHEAD_FIRST), most);
    set(&f->next, next);
    set(&f->window, window);
    uint64_t ahead = get(&f->ahead);
    return ahead < f->inode->layout.size && end >= get(&f->ahead_due) && end + window >= ahead + range_bytes(window);
}

void client_ahead_post(struct curvine_file *f)
{
    if (!atomic_exchange(&f->ahead_posted, true))
        loop_post(f->cv->loop, &f->ahead_job);
}

/* ---- blocks of this host ---------------------------------------------------------------------------------------- */

struct ahead_call {
    struct client_local_call call;
    struct client_block *block;
    uint64_t chunks, began_ns;
    uint32_t misses; /* the inode's count of reads that had to wait, when the call began */
    bool guess;
};

static void fetch_rest(struct client_inode *in);

static void call_end(struct ahead_call *a)
{
    struct client_block *b = a->block;
    struct client_inode *in = b->inode;
    b->ahead_chunks &= ~a->chunks;
    b->ahead_calls--;
    in->cv->content->ahead_calls--;
    in->ahead.guess_calls -= a->guess;
    if (a->guess)
        fetch_rest(in);
    free(a);
    client_inode_unref(in);
}

static bool is_requested(const struct ahead_call *a)
{
    const struct client_block *b = a->block;
    return client_plan_is_current(b) && b->version == a->call.version && b->epoch == a->call.epoch;
}

static void on_opened(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct ahead_call *a = container_of(call, struct ahead_call, call.rpc);
    struct client_block *b = a->block;
    (void)client_block_opened(b, &a->call, result, f, !b->busy && is_requested(a));
    call_end(a);
}

/* Adapts the file's limit of read-ahead (extra_bytes) after a fill. An error or a slow fill lowers it, and a reader
 * that had to wait raises it. The worker's weight is the size of its cache in GiB. */
static void adapt_limit(const struct ahead_call *a, int result, const struct rpc_frame *f)
{
    struct client_ahead *ahead = &a->block->inode->ahead;
    struct msg_block_fill_response response;
    const uint64_t first = bound(client_ahead_local), part = ((uint64_t)a->call.worker->weight << 30) / CACHE_PART;
    uint64_t extra = get(&ahead->extra_bytes);
    if (result < 0 || msg_block_fill_response_decode(f->body, f->header.body_len, &response) < 0)
        extra /= 2;
    else if (clock_ns() > a->began_ns + QUEUED_NS)
        extra -= min(extra, response.filled);
    else if (ahead->misses != a->misses)
        extra += response.filled;
    set(&ahead->extra_bytes, min(extra, min(first * EXTRA_RATIO, part - min(part, first))));
}

/* A block that is already open is opened again after the fill, so that its reader continues without a request. */
static void on_filled(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct ahead_call *a = container_of(call, struct ahead_call, call.rpc);
    struct client_block *b = a->block;
    client_report_filled(b->inode->cv, b->inode->inode, b->inode->layout.attachment, f);
    b->inode->ahead.guess_refused |= a->guess && result < 0;
    adapt_limit(a, result, f);
    a->call.rpc.done = on_opened;
    if (result < 0 || b->busy || !is_requested(a) ||
        client_block_open(b, &a->call, clock_ns() + OPEN_MS * NS_PER_MS) < 0)
        call_end(a); /* the next open of the block finds the new chunks */
}

/* Requests that the worker fetch chunks of a block. Returns false if that is not possible now. */
static bool request_chunks(struct client_inode *in, struct client_worker *w, uint32_t index, uint32_t first,
                           uint32_t count, bool guess)
{
    struct client_block *b = client_block_get(in, index);
    struct rpc_client *conn = b ? client_worker_conn(w, w->local) : NULL;
    if (!conn)
        return false;
    uint64_t there = b->ahead_chunks | (client_plan_is_current(b) && client_trust_holds(b) ? b->readable : 0),
             chunks = bits_run(first, count);
    if (!(chunks & ~there))
        return true;
    struct ahead_call *a = b->ahead_calls < bound(client_ahead_calls) ? calloc(1, sizeof(*a)) : NULL;
    if (!a)
        return false;
    *a = (struct ahead_call){.call.worker = w,
                             .block = b,
                             .chunks = chunks & ~there,
                             .began_ns = clock_ns(),
                             .misses = in->ahead.misses,
                             .guess = guess};
    uint32_t from = (uint32_t)__builtin_ctzll(a->chunks), to = 64 - (uint32_t)__builtin_clzll(a->chunks);
    struct msg_block_fill m = {.first = from,
                               .count = to - from,
                               .flags = BLOCK_AHEAD | (guess ? BLOCK_GUESS : 0) |
                                        (w == client_block_home(b, KEEP_NOW) ? BLOCK_HOST_COPY : 0)};
    client_block_desc_at(in, index, w, &m.block);
    client_block_requests(&a->call, &m.block);
    b->ahead_chunks |= a->chunks;
    b->ahead_calls++;
    in->cv->content->ahead_calls++;
    in->ahead.guess_calls += guess;
    client_inode_ref(in);
    a->call.rpc.done = on_filled;
    rpc_client_call(conn, &a->call.rpc, MSG_block_fill, msg_block_fill_desc(), &m, clock_ns() + FILL_MS * NS_PER_MS);
    return true;
}

/* ---- sharing the chunk cache ---- */

static uint64_t remote_window(const struct curvine *cv)
{
    return min(max(cv->options.memory_bytes / 8, UINT64_C(32) << 20), bound(client_ahead_remote));
}

void client_ahead_leave(struct curvine_file *f)
{
    struct client_readers *r = &f->cv->content->readers;
    if (f->reader_second && f->reader_second + 1 >= r->second)
        r->counts[f->reader_second % 2]--;
    f->reader_second = 0;
}

/* Returns how many bytes this reader may read ahead. The files that were read in the current or the previous second
 * share half of the memory cache. Only half, since the oldest chunks are dropped first, even unread ones. */
uint64_t client_ahead_share(struct curvine_file *f)
{
    struct client_content *c = f->cv->content;
    struct client_readers *r = &c->readers;
    if (loop_now(f->cv->loop) < f->parallel_until_ns)
        return 0;
    uint64_t second = loop_now(f->cv->loop) / NS_PER_S + 1;
    for (unsigned i = 1; i <= 2 && r->second + i <= second; i++)
        r->counts[(r->second + i) % 2] = 0;
    r->second = max(r->second, second);
    client_ahead_leave(f);
    f->reader_second = r->second;
    r->counts[r->second % 2]++;
    uint64_t bytes = (f->cv->options.memory_bytes - c->gather_bytes) / 2 / (r->counts[0] + r->counts[1]);
    return min(bytes / CLIENT_CHUNK_BYTES * CLIENT_CHUNK_BYTES, remote_window(f->cv));
}

/* ---- the window, on the loop ------------------------------------------------------------------------------------ */

/* Returns the size of the next range to prefetch. Small ranges only serve to keep many connections busy, and the store
 * bills each as a request. */
static uint64_t next_range_bytes(const struct curvine *cv, uint64_t window)
{
    const bool is_crowded = cv->content->ahead_calls >= CROWD_CALLS && window < RANGES * RANGE_BYTES;
    return range_bytes(is_crowded ? window * (RANGES / CROWD_RANGES) : window);
}

/* Asks worker w to prefetch the range s. Returns how many bytes are covered; 0: no request is possible now. */
static uint64_t ahead_at_worker(struct client_inode *in, struct client_worker *w, const struct client_seg *s,
                                bool guess)
{
    uint32_t first = s->offset / CLIENT_FILL_BYTES, last = (s->offset + s->n - 1) / CLIENT_FILL_BYTES;
    return request_chunks(in, w, s->block, first, last - first + 1, guess)
               ? min((uint64_t)(last + 1) * CLIENT_FILL_BYTES - s->offset, (uint64_t)s->n)
               : 0;
}

/* Fetches the range from another host into memory. */
static uint64_t ahead_in_memory(struct client_inode *in, const struct client_seg *s, uint64_t window)
{
    uint64_t deadline_ns = clock_ns() + in->cv->options.timeout_ms * NS_PER_MS;
    const struct client_chunk *c = client_chunk_get(in, s->block, s->offset, window, deadline_ns);
    return c ? min(s->n, c->offset + c->n - s->offset) : 0;
}

static uint64_t window_at_owners(const struct curvine_file *f)
{
    return min(get(&f->window), remote_window(f->cv) + get(&f->inode->ahead.extra_bytes));
}

/* Asks the workers that own [from, end) to fetch it into their caches. We have no memory for the range, but this still
 * hides the latency of the object store. */
static void ahead_at_owners(struct curvine_file *f, uint64_t from, uint64_t end)
{
    struct client_inode *in = f->inode;
    uint64_t size = in->layout.size, owners[CLIENT_OWNERS_MAX];
    uint64_t range = next_range_bytes(f->cv, window_at_owners(f));
    for (uint64_t at = max(from, get(&f->ahead_of_owners)); at < end && (at + range <= end || end == size);) {
        if (in->layout.next_known && (at >> in->layout.shift) >= in->layout.known_end)
            return;
        const struct client_seg s = client_plan(in, at, min(range, size - at));
        bool clean = s.kind == SEG_MISS && !client_extent_find(in, s.block);
        struct client_worker *w =
            clean && client_block_owners(in, s.block, owners) ? client_worker_find(in->cv, owners[0]) : NULL;
        uint64_t n = w && w->up && !w->local ? ahead_at_worker(in, w, &s, false) : s.n;
        if (n == 0)
            return;
        at += n;
        set(&f->ahead_of_owners, at);
    }
}

void client_ahead_run(struct curvine_file *f, uint64_t from)
{
    struct client_inode *in = f->inode;
    uint64_t window = get(&f->window), range = next_range_bytes(f->cv, window), size = in->layout.size,
             end = min(from + window, size);
    for (uint64_t at = max(from, get(&f->ahead)); at < end && client_map_ready(in->cv);) {
        if (in->layout.next_known && (at >> in->layout.shift) >= in->layout.known_end)
            return;
        struct client_seg s = client_plan(in, at, min(range, size - at));
        uint64_t n = s.n;
        if (s.kind == SEG_MISS) {
            struct client_worker *w = client_block_local(in, s.block);
            if (w && at + n > end && end < size)
                return; /* request only whole ranges */
            const uint64_t share = w ? 0 : client_ahead_share(f);
            if (!w && at >= from + share) {
                set(&f->ahead_due, at - share + min(share / 4, (uint64_t)REFILL_BYTES));
                return ahead_at_owners(f, at, min(end, from + window_at_owners(f)));
            }
            if (!w && client_copy_request(in, s.block, s.offset))
                return; /* a request for a copy on this host is pending; the next read resumes the read-ahead */
            n = w ? ahead_at_worker(in, w, &s, false) : ahead_in_memory(in, &s, min(window, share));
        }
        if (n == 0)
            return;
        at += n;
        set(&f->ahead, at);
    }
}

/* ---- speculative prefetching ---- */

/* Asks the worker that would serve a read of s to prefetch it. guess: the prefetch is speculative. Returns the bytes
 * covered; 0: no request is possible now. */
static uint64_t request_seg(struct client_inode *in, const struct client_seg *s, bool guess)
{
    uint64_t owners[CLIENT_OWNERS_MAX];
    const bool clean = s->kind == SEG_MISS && !client_extent_find(in, s->block);
    struct client_worker *w = clean ? client_block_local(in, s->block) : NULL;
    if (clean && !w && client_block_owners(in, s->block, owners))
        w = client_worker_find(in->cv, owners[0]);
    return w && w->up ? ahead_at_worker(in, w, s, guess) : s->n;
}

/* As request_seg(), but brings the range at `at` into this host's page cache if its worker agrees. */
static uint64_t gather_seg(struct client_inode *in, uint64_t at, struct client_seg s)
{
    if (s.kind == SEG_ZEROS || (s.kind == SEG_FILE && client_trust_stayed(&s, clock_ns())))
        return s.n;
    if (s.kind == SEG_FILE)
        client_trust_doubt(&s);
    s.block = (uint32_t)(at >> in->layout.shift);
    s.offset = (uint32_t)(at % client_block_bytes(in));
    struct client_worker *w = client_block_local(in, s.block);
    if (w)
        return ahead_at_worker(in, w, &s, true);
    return client_copy_request(in, s.block, s.offset) ? 0 : request_seg(in, &s, true);
}

static uint64_t request_range(struct client_inode *in, uint64_t at, uint64_t n, bool guess)
{
    if (in->layout.next_known || !client_map_ready(in->cv))
        return 0;
    const struct client_seg s = client_plan(in, at, n);
    return guess && in->ahead.gather ? gather_seg(in, at, s) : request_seg(in, &s, guess);
}

static uint64_t guess_range(struct client_inode *in, uint64_t at, uint64_t end)
{
    const uint64_t extra = get(&in->ahead.extra_bytes),
                   range = range_bytes((uint64_t)GUESS_CALLS * RANGE_BYTES + extra);
    if (in->ahead.guess_calls >= GUESS_CALLS + extra / RANGE_WIDE || in->ahead.guess_refused)
        return 0;
    return request_range(in, at, min(range, end - at), true);
}

/* Prefetches the rest of the file. Each call that ends starts the next ones, because the reader may be waiting
 * somewhere else. */
static void fetch_rest(struct client_inode *in)
{
    struct client_ahead *a = &in->ahead;
    const uint64_t size = in->layout.size;
    if (list_empty(&in->open_files) || in->cv->state == CLIENT_CLOSING)
        return;
    for (uint64_t n = 1; n && a->rest_bytes < min(a->rest_earned, size); a->rest_bytes += n)
        n = guess_range(in, (a->rest_first + a->rest_bytes) % size, size);
}

static void earn_rest(struct curvine_file *f)
{
    struct client_ahead *a = &f->inode->ahead;
    const uint64_t first = a->coverage.first;
    if (!may_guess(f->inode))
        return;
    if (!a->gather && rest_earned(f) && is_loaded(f->inode)) {
        a->gather = fetch_rest;
        a->rest_bytes = 0; /* earlier prefetches have reached only the owners */
    }
    /* Start the prefetch before the range that was read: in the file of an ML model, the other tensors of the same
     * layer lie on both sides of it. */
    if (!a->rest_bytes)
        a->rest_first = (first - min(first, a->coverage.bytes * REST_RATIO / 2)) / RANGE_BYTES * RANGE_BYTES;
    a->rest_earned = max(a->rest_earned, rest_earned(f));
    fetch_rest(f->inode);
}

/* Returns whether the read after the last jump is probably the first part of a longer one that the kernel has split.
 * Until we know the kernel's size for splitting, only a read of SPLIT_MOST counts. Its offset must not be a multiple of
 * that size, or the program has probably chosen the size itself. */
static bool is_split(const struct curvine_file *f)
{
    const uint64_t first = get(&f->first_bytes), split = get(&f->split_bytes);
    return split ? first == split && split != SPLIT_NONE : first == SPLIT_MOST && get(&f->began) % SPLIT_MOST;
}

bool client_ahead_miss(struct curvine_file *f)
{
    struct client_inode *in = f->inode;
    const uint64_t began = get(&f->began), first = get(&f->first_bytes);
    const uint64_t end = min(began + SPLIT_READS * first, (uint64_t)in->layout.size);
    in->ahead.misses++;
    if (get(&f->window) || !is_split(f) || f->random || !(in->layout.flags & LAYOUT_PREFETCH))
        return false;
    uint64_t at = (began + first + CLIENT_FILL_BYTES - 1) / CLIENT_FILL_BYTES * CLIENT_FILL_BYTES;
    for (uint64_t n = 1; n && at < end; at += n)
        n = request_range(in, at, end - at, false);
    return true;
}

static void fetch_strides(struct curvine_file *f)
{
    uint64_t at, end;
    for (uint32_t i = 1; i <= STRIDES_RANGES && strides_predict(&f->strides, i, &at, &end); i++) {
        end = min(end, (uint64_t)f->inode->layout.size);
        for (at = max(at, f->strides_end); at < end; at = f->strides_end) {
            const uint64_t n = f->strides_bytes + (end - at) <= f->strides.earned ? guess_range(f->inode, at, end) : 0;
            if (n == 0)
                return;
            f->strides_bytes += n;
            f->strides_end = at + n;
        }
    }
}

void client_ahead_job(struct loop_job *job)
{
    struct curvine_file *f = container_of(job, struct curvine_file, ahead_job);
    f->ahead_posted = false;
    if (f->cv->state == CLIENT_CLOSING)
        return;
    client_ahead_run(f, f->next);
    fetch_strides(f);
    earn_rest(f);
}

/* ---- advice ----------------------------------------------------------------------------------------------------- */

/* Prefetches the range of a CURVINE_ADVISE_WILLNEED. Parts that exceed the limits of read-ahead are not prefetched.
 * Returns a block whose block_keep the caller must wait for, or NULL. */
static struct client_block *fetch_range(struct client_inode *in, uint64_t from, uint64_t end)
{
    for (uint64_t at = from, n = 1; at < end && n && client_layout_ready(in, (uint32_t)(at >> in->layout.shift));
         at += n) {
        struct client_seg s = client_plan(in, at, min((uint64_t)RANGE_BYTES, end - at));
        struct client_worker *w = s.kind == SEG_MISS ? client_block_local(in, s.block) : NULL;
        struct client_block *requested = !w && s.kind == SEG_MISS ? client_copy_request(in, s.block, s.offset) : NULL;
        if (requested)
            return requested;
        n = s.n;
        if (w)
            n = ahead_at_worker(in, w, &s, false);
        else if (s.kind == SEG_MISS)
            n = at - from < remote_window(in->cv) ? ahead_in_memory(in, &s, end - at) : 0;
    }
    return NULL;
}

void client_advise(struct client_io *io)
{
    const struct curvine_request *q = io->request;
    struct client_inode *in = io->inode;
    if (q->flags == CURVINE_ADVISE_NORMAL || q->flags == CURVINE_ADVISE_RANDOM) {
        q->file->random = q->flags == CURVINE_ADVISE_RANDOM;
        return client_io_finish(io, 0);
    }
    if (q->flags != CURVINE_ADVISE_WILLNEED)
        return client_io_finish(io, -EINVAL);
    if (io->error || (q->file->flags & O_ACCMODE) == O_WRONLY)
        return client_io_finish(io, io->error ? io->error : -EBADF);
    if (!client_map_ready(io->cv))
        return client_io_wait(io, &io->cv->content->map_waiting, client_advise);
    uint64_t from = min(q->offset, (uint64_t)in->layout.size);
    uint32_t block = (uint32_t)(from >> in->layout.shift);
    if (!client_layout_ready(in, block)) {
        client_layout_want(in, block, io->deadline_ns);
        return client_io_wait(io, &in->layout.waiting, client_advise);
    }
    uint64_t n = min(in->layout.size - from, bound(client_ahead_local));
    struct client_block *requested = fetch_range(in, from, from + (q->size ? min(q->size, n) : n));
    if (requested)
        return client_io_wait(io, &requested->waiting, client_advise);
    client_io_finish(io, 0);
}
