/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads blocks from a worker of this host by descriptor. Tracks the descriptors of its files, which chunks of them may
 * be read, and how missing ones are fetched.
 *
 *      need chunks --block_open--> there? ----------------------------------------> wake
 *                                   no: --block_fill--> filled --block_open--> wake
 *
 * After every fill the block is opened again: the file may have been replaced meanwhile (evicted and fetched again),
 * and only the response of block_open says which chunks of our descriptor may be read. A descriptor stays valid for its
 * version and epoch. When the worker cannot serve us this way, the block is read like one of another host for a second.
 *
 * A worker may reuse the files of an ended session. So a client without contact to a master for session_timeout_ms
 * reads by message. On tmpfs, touching a mapped hole allocates a page of zeros, which hides damage. So we read in place
 * only if the kernel says that all pages are there.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/log.h"
#include "base/data/search.h"
#include "client/client_open_file.h"
#include "client/read/client_read.h"
#include "wire/meta_flags.h"

#define REMOTE_MS   1000
#define RELEASE_MS  10000
#define CALL_MIN_NS NS_PER_S

static void open_block(struct client_block *b);

/* ---- descriptors and mappings ----------------------------------------------------------------------------------- */

static void notify_worker(struct client_worker *w);

static void on_report_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_worker *w = container_of(call, struct client_worker, release);
    client_holds_release_done(&w->holds, result);
    if (result == 0)
        notify_worker(w); /* after an error, the next client_backings_sweep() reports again */
}

/* Tells a worker which of its files we have closed. Until then, the worker cannot free the space of those that it has
 * evicted. */
static void notify_worker(struct client_worker *w)
{
    struct msg_block_release m;
    struct rpc_client *conn = client_holds_unreported(&w->holds) ? client_worker_conn(w, true) : NULL;
    if (!conn || rpc_call_busy(&w->release) || !client_holds_next_release(&w->holds, &m))
        return;
    w->release.done = on_report_done;
    rpc_client_call(conn, &w->release, MSG_block_release, msg_block_release_desc(), &m,
                    clock_ns() + RELEASE_MS * NS_PER_MS);
}

bool client_backings_sweep(struct curvine *cv)
{
    bool some = false;
    for (unsigned i = 0; i < cv->content->worker_count; i++) {
        struct client_worker *w = cv->content->workers[i];
        client_holds_sweep(&w->holds);
        notify_worker(w);
        some |= w->holds.open_count || client_holds_unreported(&w->holds);
    }
    return some;
}

/* Maps up to the block's end, which may lie beyond the file's end, so readers must check file_end. A file that cannot
 * be mapped is read by its descriptor. */
static struct client_map *map_new(struct client_backing *backing, uint64_t fd_offset, uint32_t n)
{
    struct client_map *m = calloc(1, sizeof(*m));
    if (!m)
        return NULL;
    atomic_fetch_add(&backing->refs, 1);
    *m = (struct client_map){.refs = 1, .backing = backing, .fd_offset = fd_offset};
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE), skew = fd_offset % page;
    m->n = n + skew;
    void *start = mmap(NULL, m->n, PROT_READ, MAP_SHARED, backing->fd, (off_t)(fd_offset - skew));
    if (start == MAP_FAILED)
        return m;
    m->start = start;
    m->p = (uint8_t *)start + skew;
    return m;
}

static void unmap_block(struct client_block *b)
{
    pthread_rwlock_wrlock(&b->inode->lock);
    struct client_map *m = take(b->map);
    b->readable = 0;
    b->open = false;
    pthread_rwlock_unlock(&b->inode->lock);
    client_map_unref(m);
}

/* At the limit, this closes about a quarter of the allowed descriptors at once, because each sweep has to visit every
 * file. */
bool client_backings_make_space(struct curvine *cv)
{
    descriptors_refresh();
    if (descriptors_left(DESCRIPTORS_PASSED_FILES) > 0)
        return true;
    client_backings_sweep(cv);
    int64_t missing = descriptors_share(DESCRIPTORS_PASSED_FILES) / 4 + 1 - descriptors_left(DESCRIPTORS_PASSED_FILES);
    list_for_each (e, &cv->content->blocks) {
        struct client_block *b = list_entry(e, struct client_block, lru);
        if (missing <= 0)
            break;
        if (!b->map || b->busy || b->ahead_calls)
            continue;
        const struct client_backing *backing = b->map->backing;
        unmap_block(b);
        missing -= backing->refs == 1;
    }
    client_backings_sweep(cv);
    return descriptors_left(DESCRIPTORS_PASSED_FILES) > 0;
}

/* ---- the table of an inode -------------------------------------------------------------------------------------- */

static uint32_t block_place(const struct client_inode *in, uint32_t index)
{
    return search_first(i, in->block_count, in->blocks[i]->index >= index);
}

struct client_block *client_block_find(const struct client_inode *in, uint32_t index)
{
    uint32_t i = block_place(in, index);
    return i < in->block_count && in->blocks[i]->index == index ? in->blocks[i] : NULL;
}

static void block_free(struct client_block *b)
{
    struct client_inode *in = b->inode;
    struct client_map *m = b->map;
    uint32_t i = block_place(in, b->index);
    assert(i < in->block_count && in->blocks[i] == b);
    assert(!b->busy && !b->ahead_calls && list_empty(&b->waiting));
    pthread_rwlock_wrlock(&in->lock);
    memmove(&in->blocks[i], &in->blocks[i + 1], (in->block_count - i - 1) * sizeof(struct client_block *));
    in->block_count--;
    pthread_rwlock_unlock(&in->lock);
    client_map_unref(m);
    list_remove(&b->lru);
    in->cv->content->block_count--;
    free(b);
}

static void blocks_trim(struct curvine *cv)
{
    struct client_content *c = cv->content;
    list_for_each_safe (e, &c->blocks) {
        struct client_block *b = list_entry(e, struct client_block, lru);
        if (c->block_count <= bound(client_blocks))
            return;
        if (!b->busy && !b->ahead_calls && list_empty(&b->waiting))
            block_free(b);
    }
}

struct client_block *client_block_get(struct client_inode *in, uint32_t index)
{
    struct client_block *b = client_block_find(in, index);
    if (b)
        return b;
    blocks_trim(in->cv);
    b = calloc(1, sizeof(*b));
    if (!b)
        return NULL;
    if (in->block_count == in->block_capacity) {
        pthread_rwlock_wrlock(&in->lock);
        int r = array_reserve(&in->blocks, &in->block_capacity, in->block_count + 1, 4);
        pthread_rwlock_unlock(&in->lock);
        if (r < 0) {
            free(b);
            return NULL;
        }
    }
    b->inode = in;
    b->index = index;
    list_init(&b->waiting);
    uint32_t i = block_place(in, index);
    pthread_rwlock_wrlock(&in->lock);
    memmove(&in->blocks[i + 1], &in->blocks[i], (in->block_count - i) * sizeof(struct client_block *));
    in->blocks[i] = b;
    in->block_count++;
    pthread_rwlock_unlock(&in->lock);
    list_push_back(&in->cv->content->blocks, &b->lru);
    in->cv->content->block_count++;
    return b;
}

void client_blocks_free(struct client_inode *in)
{
    while (in->block_count)
        block_free(in->blocks[in->block_count - 1]);
    free(in->blocks);
}

uint64_t client_block_copy_version(const struct client_inode *in, uint32_t index)
{
    const struct client_extent *e = client_extent_find(in, index);
    return e ? e->copy_version : in->layout.base_version;
}

struct client_worker *client_block_home(const struct client_block *b, enum block_keep least)
{
    bool keeps = b && b->copy.verdict >= least && b->copy.version == client_block_copy_version(b->inode, b->index);
    return keeps && client_worker_is_local(b->copy.worker) ? b->copy.worker : NULL;
}

struct client_worker *client_block_local(struct client_inode *in, uint32_t index)
{
    uint64_t owners[CLIENT_OWNERS_MAX];
    const struct client_block *b = client_block_find(in, index);
    struct client_worker *w = client_block_home(b, KEEP_NOW);
    if (in->layout.flags & LAYOUT_SPILLS)
        return NULL;
    if (!w && client_block_owners(in, index, owners))
        w = client_worker_find(in->cv, owners[0]);
    return !w || !client_worker_is_local(w) || (b && clock_ns() < b->remote_until_ns) ? NULL : w;
}

void client_block_desc_at(struct client_inode *in, uint32_t index, const struct client_worker *w, struct rec_block *ret)
{
    const struct client_extent *e = client_extent_find(in, index);
    uint64_t owners[CLIENT_OWNERS_MAX];
    client_block_desc(in, index, ret);
    if (!e || client_extent_has(e, w->id) || !e->copy_version)
        return;
    ret->copy_version = e->copy_version;
    ret->holder = client_block_owners(in, index, owners) ? owners[0] : e->replicas[0];
}

void client_block_requests(struct client_local_call *c, const struct rec_block *block)
{
    c->version = block->copy_version ?: block->version;
    c->epoch = block->copy_version ? CLIENT_COPY_EPOCH : block->epoch;
    c->valid = block->valid_length;
}

/* Returns whether w may be asked for the block. A worker that is asked for a replica that it lacks reports a loss, and
 * the layout may have changed since we chose w for its host copy. */
static bool may_serve(const struct client_block *b, const struct client_worker *w)
{
    const struct client_extent *e = client_extent_find(b->inode, b->index);
    return !e || e->copy_version || client_extent_has(e, w->id);
}

/* ---- opening and filling ---------------------------------------------------------------------------------------- */

static void call_ended(struct client_block *b, int error)
{
    struct client_inode *in = b->inode;
    client_report_waited(in->cv, in->inode, b->call.worker->id, clock_ns() - b->began_ns, b->filled);
    b->busy = false;
    b->need = b->filled = 0;
    if (error < 0)
        list_for_each (e, &b->waiting)
            list_entry(e, struct client_io, link)->error = error;
    client_io_wake(&b->waiting);
    client_inode_unref(in);
}

/* Handles a failed call to the local worker: the block is read like one of another host for a while. */
static void call_failed(struct client_block *b, int result)
{
    if (result == -CV_STALE_EPOCH)
        client_layout_expire(b->inode);
    else
        b->remote_until_ns = clock_ns() + REMOTE_MS * NS_PER_MS;
    call_ended(b, 0);
}

static uint64_t attempt_deadline(uint64_t deadline_ns)
{
    uint64_t now = clock_ns(), left = deadline_ns > now ? deadline_ns - now : 0;
    return min(deadline_ns, now + max(left / 2, CALL_MIN_NS));
}

/* Returns an open file of that worker that may hold the block, so that its descriptor need not be sent again. */
static struct client_backing *likely_file(const struct client_block *b, const struct client_worker *w)
{
    const struct client_inode *in = b->inode;
    if (b->map)
        return b->map->backing->holds == &w->holds ? b->map->backing : NULL;
    for (uint32_t i = 0; i < in->block_count; i++)
        if (in->blocks[i]->map && in->blocks[i]->map->backing->holds == &w->holds)
            return in->blocks[i]->map->backing;
    return NULL;
}

int client_block_open(struct client_block *b, struct client_local_call *c, uint64_t deadline_ns)
{
    struct rpc_client *conn = may_serve(b, c->worker) ? client_worker_conn(c->worker, true) : NULL;
    if (!conn)
        return -CV_NO_WORKER;
    struct client_backing *have = likely_file(b, c->worker);
    if (!have && !client_backings_make_space(b->inode->cv))
        return -EMFILE;
    int r = client_opening_begin(&c->worker->holds, &c->opening, have);
    if (r < 0)
        return r;
    struct msg_block_open m = {.have = have ? have->file : 0, .order = c->opening.order};
    client_block_desc_at(b->inode, b->index, c->worker, &m.block);
    client_trust_request(b, c->worker, &m);
    client_block_requests(c, &m.block);
    rpc_client_call(conn, &c->rpc, MSG_block_open, msg_block_open_desc(), &m, deadline_ns);
    return 0;
}

/* Applies the response of block_open to b. */
static int take_response(struct client_block *b, const struct client_local_call *c,
                         const struct msg_block_open_response *a, struct client_backing *backing, int generations_fd)
{
    struct client_inode *in = b->inode;
    bool same = b->map && b->map->backing == backing && b->fd_offset == a->fd_offset && b->length >= a->length;
    uint32_t n = a->flags & BLOCK_SEGMENT ? a->length : client_block_bytes(in);
    struct client_map *map = same ? b->map : map_new(backing, a->fd_offset, max(n, 1u));
    if (!map)
        return -ENOMEM;
    struct stat st = {};
    uint64_t end = fstat(backing->fd, &st) == 0 ? (uint64_t)st.st_size : 0;
    int r = client_trust_meet(c->worker, generations_fd, map, &st);
    if (r < 0) {
        client_map_unref(same ? NULL : map);
        return r;
    }
    if (a->flags & BLOCK_SEGMENT)
        end = min(end, a->fd_offset + a->length);
    struct client_map *old = same ? NULL : b->map;
    pthread_rwlock_wrlock(&in->lock);
    b->map = map;
    b->fd_offset = a->fd_offset;
    b->length = n;
    b->readable = a->flags & BLOCK_WHOLE ? UINT64_MAX : a->readable;
    b->file_end = end;
    b->version = c->version;
    b->epoch = c->epoch;
    b->worker = c->worker->id;
    b->valid = c->valid;
    b->open = true;
    client_trust_take(b, c->worker, a);
    pthread_rwlock_unlock(&in->lock);
    client_map_unref(old);
    return 0;
}

int client_block_opened(struct client_block *b, struct client_local_call *c, int result, const struct rpc_frame *f,
                        bool wanted)
{
    struct client_holds *h = &c->worker->holds;
    struct msg_block_open_response a;
    int r = result < 0 ? result : msg_block_open_response_decode(f->body, f->header.body_len, &a);
    if (r < 0) {
        client_opening_end(h, &c->opening, result == 0 || (!f && result != -CV_UNREACHABLE && result != -CV_BUSY));
        return r;
    }
    if (h->open_count >= bound(client_backings))
        client_holds_sweep(h);
    int none = -1;
    struct client_backing *backing = client_opening_given(h, &c->opening, a.file, f->fd_count ? &f->fds[0] : &none);
    if (!backing)
        return f->header.flags & FRAME_FDS ? -EMFILE : -CV_BAD_MESSAGE;
    r = wanted ? take_response(b, c, &a, backing, f->fd_count > 1 ? f->fds[1] : -1) : 0;
    client_backing_unref(backing);
    return r;
}

void client_block_distrust(struct client_inode *in, uint32_t index)
{
    struct client_block *b = client_block_find(in, index);
    if (!b)
        return;
    if (b->map)
        unmap_block(b);
    b->remote_until_ns = b->verify_until_ns = clock_ns() + REMOTE_MS * NS_PER_MS;
}

/* Unmaps all idle blocks of a worker that has refused a fill for lack of space, because an evicted file frees its space
 * only when nobody has it open. The next read opens the blocks again. */
static void unmap_idle_blocks(struct curvine *cv, const struct client_worker *w, const struct client_block *refused)
{
    list_for_each (e, &cv->content->blocks) {
        struct client_block *b = list_entry(e, struct client_block, lru);
        if (!b->map || b->map->backing->holds != &w->holds || (b->busy && b != refused) || b->ahead_calls)
            continue;
        unmap_block(b);
    }
    client_backings_sweep(cv);
}

void client_blocks_let_go(struct curvine *cv)
{
    list_for_each (e, &cv->content->blocks) {
        struct client_block *b = list_entry(e, struct client_block, lru);
        if (b->map)
            unmap_block(b);
    }
    client_backings_sweep(cv);
}

void client_blocks_let_go_of(struct client_inode *in)
{
    for (uint32_t i = 0; i < in->block_count; i++)
        if (in->blocks[i]->map)
            unmap_block(in->blocks[i]);
}

/* Returns whether this is the read that an open makes to check that the store's object is unchanged, and the file is
 * large and may be prefetched. Such an open does not wait for the first chunk, because a large file is often read from
 * its end. */
static bool only_checks_object(const struct client_io *io)
{
    return io->request->flags == CLIENT_READ_FIRST && io->inode->layout.flags & LAYOUT_PREFETCH;
}

static void on_filled(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_block *b = container_of(call, struct client_block, call.rpc);
    client_report_filled(b->inode->cv, b->inode->inode, b->inode->layout.attachment, f);
    if (result == -EAGAIN) {
        list_for_each (e, &b->waiting) {
            struct client_io *io = list_entry(e, struct client_io, link);
            io->by_message = io->jumped;
        }
        return call_ended(b, 0);
    }
    if (result == -EINPROGRESS) {
        list_for_each (e, &b->waiting) {
            struct client_io *io = list_entry(e, struct client_io, link);
            io->position = only_checks_object(io) ? io->end : io->position;
        }
        return call_ended(b, 0);
    }
    if (result == -CV_STORE_WORKS) { /* the worker is still fetching; the readers continue by message */
        client_io_extend_all(&b->waiting, clock_ns());
        return call_failed(b, result);
    }
    if (result < 0 && (b->call.worker == client_block_home(b, KEEP_NOW) || b->call.epoch == CLIENT_COPY_EPOCH)) {
        b->copy.verdict = KEEP_NOT;
        return call_ended(b, 0);
    }
    if (result == -CV_NO_SPACE)
        unmap_idle_blocks(b->inode->cv, b->call.worker, b);
    if (result == 0)
        open_block(b);
    else if (client_worker_error(result) || result == -CV_NO_SPACE || result == -CV_STALE_EPOCH || result == -ESTALE ||
             b->inode->layout.replicated) /* another replica may have the block */
        call_failed(b, result);
    else
        call_ended(b, result);
}

static void fill_block(struct client_block *b, uint64_t missing)
{
    struct rpc_client *conn = may_serve(b, b->call.worker) ? client_worker_conn(b->call.worker, true) : NULL;
    if (!conn) {
        call_failed(b, 0);
        return;
    }
    /* Fill only the first stretch of adjacent needed chunks, since no reader needs the gaps. The readers of other
     * chunks wait for a later fill, or read by message. */
    missing &= ~(b->need + (missing & -missing));
    b->filled = missing;
    unsigned first = (unsigned)__builtin_ctzll(missing), last = 63u - (unsigned)__builtin_clzll(missing);
    struct msg_block_fill m = {.first = first,
                               .count = last - first + 1,
                               .flags = b->call.worker == client_block_home(b, KEEP_NOW) ? BLOCK_HOST_COPY : 0};
    m.flags |= BLOCK_PATIENT;
    const struct client_io *io = list_empty(&b->waiting) ? NULL : list_entry(b->waiting.next, struct client_io, link);
    if (io)
        m.flags |= io->jumped ? BLOCK_RANDOM : only_checks_object(io) ? BLOCK_CHECK_ONLY : 0;
    client_block_desc_at(b->inode, b->index, b->call.worker, &m.block);
    m.flags |= m.block.copy_version ? BLOCK_HOST_COPY : 0;
    b->call.rpc.done = on_filled;
    rpc_client_call(conn, &b->call.rpc, MSG_block_fill, msg_block_fill_desc(), &m, attempt_deadline(b->deadline_ns));
}

/* Returns whether all waiting reads are sequential. Read-ahead has requested their chunks, so they lose nothing if they
 * wait one after the other. */
static bool all_read_in_sequence(const struct client_block *b)
{
    list_for_each (e, &b->waiting)
        if (!list_entry(e, struct client_io, link)->request->file->window)
            return false;
    return true;
}

/* Wakes the waiting reads after the worker has fetched the chunks of only some of them. For the other reads this
 * attempt does not count, so that they do not use up their retries. */
static void wake_for_next_fill(struct client_block *b)
{
    list_for_each (e, &b->waiting) {
        struct client_io *io = list_entry(e, struct client_io, link);
        const uint64_t chunk = io->position % client_block_bytes(b->inode) / CLIENT_FILL_BYTES;
        io->attempts -= io->attempts && !(b->filled >> chunk & 1);
    }
    call_ended(b, 0);
}

static void on_opened(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_block *b = container_of(call, struct client_block, call.rpc);
    bool nothing = result == -ENODATA;
    result = client_block_opened(b, &b->call, result, f, true);
    uint64_t missing = nothing ? b->need : b->need & ~b->readable;
    if (nothing)
        result = 0;
    if (result < 0)
        call_failed(b, result);
    else if (!missing)
        call_ended(b, 0);
    else if (!b->filled)
        fill_block(b, missing);
    else if (!(missing & b->filled) && all_read_in_sequence(b))
        wake_for_next_fill(b);
    else /* the chunks were evicted again, since the disk is too small; or the readers are far apart */
        call_failed(b, 0);
}

static void open_block(struct client_block *b)
{
    b->call.rpc.done = on_opened;
    if (client_block_open(b, &b->call, attempt_deadline(b->deadline_ns)) < 0)
        call_failed(b, 0);
}

void client_block_need(struct client_block *b, struct client_worker *w, uint64_t chunks, struct client_io *io,
                       void (*resume)(struct client_io *))
{
    client_io_wait(io, &b->waiting, resume);
    b->need |= chunks;
    if (b->busy)
        return;
    b->busy = true;
    client_inode_ref(b->inode);
    b->call.worker = w;
    b->began_ns = clock_ns();
    b->deadline_ns = io->deadline_ns;
    open_block(b);
}
