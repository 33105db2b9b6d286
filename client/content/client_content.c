/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dispatches operations on open files to the read and write paths, applies notices to them, and runs the tick. An
 * operation may begin on any thread. The loop carries it out, and it ends with its result or at its deadline.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/cache/client_stamp.h"
#include "client/content/client_content.h"
#include "client/rpc/client_query.h"

#define DEFAULT_MEMORY (128ull << 20)
#define TICK_INODES    10000u /* every this many open inodes lengthen the pause between ticks by CLIENT_TICK_MS */
/* Once workers have fetched this much for us, the next close of a file is reported to them at once. */
#define REPORT_BYTES    (1u << 20)
#define TICK_PAUSES_MAX UINT64_C(6) /* the longest pause, in units of CLIENT_TICK_MS; leases must be renewed in time */

/* Fails the operation. Its calls in flight are cancelled, and it ends when the last of them has. */
static void io_give_up(struct client_io *io, int error)
{
    if (!io->error)
        io->error = error;
    list_for_each_safe (e, &io->subs)
        client_fetch_cancel(list_entry(e, struct client_fetch, link));
    if (!list_empty(&io->link)) {
        list_remove(&io->link);
        io->resume(io);
    } else if (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE)
        client_pieces_cancel(io);
    else if (io->request->op == CURVINE_SEEK)
        client_seek_cancel(io);
    else if (io->request->op != CURVINE_ADVISE) /* the call of an ADVISE ends soon by itself */
        client_flush_leave(io);
}

static void on_io_deadline(struct loop_timer *timer)
{
    struct client_io *io = container_of(timer, struct client_io, timer);
    io->expired = true;
    io_give_up(io, -CV_DEADLINE);
}

void client_io_cancel(struct client_io *io)
{
    if (io->light_fetch)
        io->light_fetch->cancelled = true;
    else
        io_give_up(io, -CV_CANCELLED);
}

/* Returns whether the request writes or syncs a file whose lock has ended with the session, or may have. Another
 * host may hold that lock now. */
static bool writes_without_lock(const struct curvine_request *q)
{
    const struct curvine_file *f = q->file;
    return f->locked && (q->op == CURVINE_WRITE || q->op == CURVINE_ALLOCATE || q->op == CURVINE_FSYNC) &&
           (f->lock_lost || clock_ns() > client_locks_until_ns(f->cv));
}

/* Returns whether the request may change existing bytes, which an append-only file forbids. The master has required
 * O_APPEND at the open, but fcntl(2), mmap(2) and fallocate(2) get around that. */
static bool overwrites(const struct curvine_request *q)
{
    return (q->op == CURVINE_WRITE && q->flags == CURVINE_WRITE_AT_OFFSET) ||
           (q->op == CURVINE_ALLOCATE && q->flags & ~(uint32_t)CURVINE_KEEP_SIZE);
}

static bool uses_content(const struct curvine_request *q)
{
    return q->op == CURVINE_READ || q->op == CURVINE_WRITE || q->op == CURVINE_ALLOCATE || q->op == CURVINE_SEEK;
}

/* Runs a READ or SEEK. If it may reach buffered writes, it first waits until the workers have them. */
static void read_or_seek(struct client_io *io)
{
    const struct curvine_request *q = io->request;
    bool reaches = q->op == CURVINE_SEEK || q->offset + q->length > io->inode->layout.size;
    if (reaches && client_writer_holds_reader(io, read_or_seek))
        return;
    if (q->op == CURVINE_READ)
        client_read(io);
    else
        client_seek(io);
}

static void advise(struct client_io *io)
{
    switch (io->request->flags) {
    case CLIENT_ADVISE_WHOLE: return client_whole(io);
    case CLIENT_ADVISE_DIRECT: return client_direct(io);
    default: return client_advise(io);
    }
}

/* Serves a request on a light file. Returns false if the file became an ordinary open file instead. */
static bool ends_light(struct client_io *io)
{
    if (!io->error && client_light_serve(io))
        return true;
    io->request->result = client_light_promote(io->request->file);
    return io->request->result < 0;
}

static void on_io(struct loop_job *job)
{
    struct client_io *io = container_of(job, struct client_io, job);
    struct curvine_file *f = io->request->file;
    if (f->is_light && ends_light(io))
        return client_io_end(io);
    io->inode = f->inode;
    /* Requeue, so that the file's read-ahead job runs first. */
    if (io->request->op == CURVINE_RELEASE && f->ahead_posted) {
        loop_post(io->cv->loop, job);
        return;
    }
    client_inode_ref(f->inode);
    loop_timer_start(io->cv->loop, &io->timer, io->deadline_ns);
    if (f->append_only && overwrites(io->request))
        return client_io_finish(io, -EPERM);
    if ((f->is_being_linked || f->is_linked) &&
        (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE))
        return client_io_finish(io, -EMLINK);
    if (f->writes_lost && uses_content(io->request))
        return client_io_finish(io, -CV_DAEMON_CRASHED);
    if (writes_without_lock(io->request))
        return client_io_finish(io, -CV_LOCK_LOST);
    if (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE)
        client_finalize_change(f, true);
    if (client_saves_note(&f->saves, io->request))
        io->error = client_save_after(io->cv, io->request, f->inode->inode);
    io->sequence = client_writer_sequence(f->inode);
    switch (io->request->op) {
    case CURVINE_READ:
    case CURVINE_SEEK: read_or_seek(io); break;
    case CURVINE_WRITE: client_write(io); break;
    case CURVINE_ALLOCATE: client_allocate(io); break;
    case CURVINE_ADVISE: advise(io); break;
    default: client_flush(io); break;
    }
}

static struct client_io *prepare(struct curvine *cv, struct curvine_request *q, bool caller_copies)
{
    struct client_io *io = io_of(q);
    uint32_t timeout_ms = q->timeout_ms ? q->timeout_ms : cv->options.timeout_ms;
    *io = (struct client_io){.cv = cv,
                             .request = q,
                             .inode = q->file->is_light ? NULL : q->file->inode,
                             .job.run = on_io,
                             .caller_copies = caller_copies};
    io->began_ns = clock_ns();
    io->deadline_ns = io->began_ns + timeout_ms * NS_PER_MS;
    loop_timer_init(&io->timer, on_io_deadline);
    list_init(&io->link);
    list_init(&io->order);
    list_init(&io->subs);
    q->entries = NULL;
    q->entry_count = 0;
    q->result = 0;
    return io;
}

static bool reads_in_place(const struct curvine_request *q)
{
    return q->op == CURVINE_READ && q->flags == CLIENT_READ_IN_PLACE;
}

static void post(struct client_io *io)
{
    client_io_begin(io);
    loop_post(io->cv->loop, &io->job);
}

void client_io_start(struct curvine *cv, struct curvine_request *q)
{
    post(prepare(cv, q, reads_in_place(q)));
}

void client_io_start_waiting(struct curvine *cv, struct curvine_request *q)
{
    post(prepare(cv, q, true));
}

enum client_light_way client_io_start_light(struct curvine *cv, struct curvine_request *q)
{
    if (!q->file->is_light)
        return LIGHT_DECLINED;
    struct client_io *io = prepare(cv, q, reads_in_place(q));
    return client_light_serve(io) ? LIGHT_ENDED : client_light_read(io) ? LIGHT_STARTED : LIGHT_DECLINED;
}

void client_io_collect(struct curvine_request *q)
{
    client_delivery_collect(io_of(q));
    client_gather_collect(io_of(q));
}

/* Tells the workers at once which of their files we have closed, if they have fetched much for us. A worker cannot free
 * a file's space before that report. If a fast reader left it to the periodic tick, its fetches would displace
 * frequently read data instead. */
static void report_closed_files(struct curvine *cv)
{
    if (cv->content->fetched_bytes < REPORT_BYTES || cv->state == CLIENT_CLOSING)
        return;
    cv->content->fetched_bytes = 0;
    client_backings_sweep(cv);
}

static void release(struct client_inode *in)
{
    client_layout_set_missed(in, false);
    client_chunks_free(in);
    client_blocks_free(in);
    client_writer_free(in);
    report_closed_files(in->cv);
}

static const struct client_inode_ops inode_ops = {.init = client_writer_new,
                                                  .adopt = client_lights_adopt,
                                                  .advance = client_writer_advance,
                                                  .reopened = client_writer_reopened,
                                                  .marked = client_pieces_send,
                                                  .sync = client_sync_ahead,
                                                  .lost = client_error,
                                                  .release = release};

static void missed_notices(struct curvine *cv)
{
    client_lights_all_changed(cv);
    client_inode_for_each (in, cv) {
        client_layout_set_missed(in, cv->notices.listener != NULL);
        client_layout_expire(in);
        client_overwrites_noticed(in);
        /* Tell the master again before our next overwrite. If the leader could not reach us, it may have let a
         * CURVINE_ONE_STATE reader open the file without waiting until we gave up the write lease. */
        in->overwrites.ours = OVERWRITE_NO;
        if (in->layout.missed)
            client_layout_want(in, 0, UINT64_MAX);
        client_write_lease_end(in);
        if (!(in->layout.flags & LAYOUT_READ_ONLY)) /* a recall may be among the missed notices */
            client_reopen_recalled(in);
    }
}

void client_content_notice(struct curvine *cv, const struct rec_notice *n)
{
    if (n->kind == NOTICE_ALL)
        missed_notices(cv);
    if (n->kind != NOTICE_INODE && n->kind != NOTICE_WRITE_LEASE)
        return;
    uint64_t now = *client_noticed_ns(cv, n->inode) = clock_ns();
    client_lights_changed(cv, n->inode);
    struct client_inode *in = client_inode_find(cv, n->inode);
    if (n->kind == NOTICE_INODE && in) {
        in->layout.noticed_ns = now;
        client_overwrites_noticed(in);
        /* Check the file's version again after the layout request in flight has ended. Its response may be older than
         * this notice, so reads with that layout could put old data into the kernel's page cache. */
        if (in->layout.call && cv->notices.listener)
            client_layout_set_missed(in, true);
        client_layout_expire(in);
    } else if (n->kind == NOTICE_WRITE_LEASE &&
               (in = client_inode_get(cv, n->inode))) { /* an open that is still in flight needs the notice too */
        client_write_lease_called(in, n->version == 1);
        client_inode_unref(in);
    }
}

/* Invalidates what we and the kernel have cached of a writable file, once our lease has ended. From then on, other
 * clients' changes no longer wait until we have dropped our caches. */
static void forget_unleased(struct client_inode *in, uint64_t now)
{
    struct client_notices *s = &in->cv->notices;
    if (!s->offered || now < s->leased_until_ns || in->layout.noticed_ns >= s->leased_until_ns ||
        in->layout.flags & LAYOUT_READ_ONLY)
        return;
    const struct rec_notice n = {.kind = NOTICE_INODE, .inode = in->inode};
    client_content_notice(in->cv, &n);
    if (s->listener)
        s->listener->changed(s->listener, &n);
}

/* Returns whether we should close this file's blocks, because a writer may need their disk space. That includes an idle
 * file of a writable attachment whose layout has expired, since only a current layout would tell us that the space is
 * needed. */
static bool writer_may_need_space(const struct client_inode *in, uint64_t now)
{
    const bool idle = now >= in->layout.until_ns && !in->layout.used && !in->layout.call;
    return in->layout.flags & LAYOUT_SPILLS ||
           (idle && in->layout.attachment && !(in->layout.flags & LAYOUT_READ_ONLY));
}

static void tick_inode(struct client_inode *in, uint64_t now)
{
    forget_unleased(in, now);
    client_writer_tick(in, now);
    if (writer_may_need_space(in, now))
        client_blocks_let_go_of(in);
    client_reopen_tick(in, now);
    if (in->layout.missed || !list_empty(&in->layout.waiting))
        client_layout_want(in, 0, UINT64_MAX);
    if (atomic_load_explicit(&in->layout.used, memory_order_relaxed)) {
        in->layout.used = false;
        if (now + in->layout.lease_ms * NS_PER_MS * 3 / 4 >= in->layout.until_ns && in->layout.until_ns)
            client_layout_want(in, 0, UINT64_MAX);
    }
}

/* Returns the pause between ticks. It grows with the number of open files: a tick visits them all, and must leave
 * the loop time for requests. */
static uint64_t tick_pause_ns(const struct client_content *c)
{
    return min(1 + (uint64_t)c->inodes.count / TICK_INODES, TICK_PAUSES_MAX) * CLIENT_TICK_MS * NS_PER_MS;
}

static void on_tick(struct loop_timer *timer)
{
    struct client_content *c = container_of(timer, struct client_content, tick);
    struct curvine *cv = c->cv;
    uint64_t now = clock_ns();
    if (cv->state == CLIENT_CLOSING)
        return;
    const bool has_lights = client_lights_tick(cv, now);
    client_inode_for_each (in, cv)
        tick_inode(in, now);
    bool holds = client_backings_sweep(cv);
    if (cv->session && now >= client_session_until_ns(cv))
        client_blocks_let_go(cv);
    client_workers_probe(cv);
    client_workers_retest(cv);
    bool warm = client_shared_tick(cv);
    warm |= client_bytes_tick(cv, now);
    if (c->inodes.count || has_lights || holds || warm)
        loop_timer_start(cv->loop, &c->tick, clock_ns() + tick_pause_ns(c));
}

void client_workers_let_go(struct curvine *cv)
{
    struct client_content *c = cv->content;
    client_blocks_let_go(cv);
    for (unsigned i = 0; i < c->worker_count; i++) {
        struct client_worker *w = c->workers[i];
        client_holds_forget(&w->holds);
        client_shared_leave(w);
        if (w->unix_socket)
            rpc_client_close(take(w->unix_socket), NULL, NULL);
    }
}

void client_content_report_closed(struct curvine *cv)
{
    client_backings_sweep(cv);
}

void client_allow_help(struct curvine *cv)
{
    cv->content->tasks.loops_help = true;
}

void client_limit_memory(struct curvine *cv, uint64_t write_bytes, uint64_t mapped_bytes)
{
    cv->content->write_bytes_max = write_bytes;
    client_pages_limit(&cv->content->pages, mapped_bytes);
}

int client_content_init(struct curvine *cv)
{
    struct client_content *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    cv->content = c;
    c->cv = cv;
    c->ops = &inode_ops;
    loop_timer_init(&c->tick, on_tick);
    c->write_bytes_max = UINT64_MAX;
    client_pages_init(&c->pages);
    client_rwlock_init(&c->endings);
    client_rwlock_init(&c->inodes_lock);
    client_routes_init(&c->routes);
    int r = client_tasks_init(cv);
    if (!cv->options.memory_bytes)
        cv->options.memory_bytes = DEFAULT_MEMORY;
    c->memory_bytes = cv->options.memory_bytes;
    struct list *lists[] = {&c->all_inodes, &c->blocks, &c->chunks, &c->write_waiters, &c->finalize_order.held};
    for (size_t i = 0; i < array_size(lists); i++)
        list_init(lists[i]);
    return r ?: link_table_init(&c->inodes) ?: client_workers_init(cv) ?: client_lights_init(cv);
}

/* Frees the content state after the loop has ended, when nothing is in flight. Files that were not closed are freed
 * too. */
void client_content_fini(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (!c)
        return;
    client_tasks_fini(cv);
    client_lights_fini(cv);
    client_routes_fini(&c->routes);
    client_inode_for_each (in, cv) {
        while (!list_empty(&in->open_files))
            client_file_free(list_entry(in->open_files.next, struct curvine_file, link));
        client_sync_forget(in);
        client_chunks_forget(in);
    }
    link_table_fini(&c->inodes);
    client_workers_fini(cv);
    (void)client_bytes_tick(cv, UINT64_MAX);
    pthread_rwlock_destroy(&c->endings);
    pthread_rwlock_destroy(&c->inodes_lock);
    free(c);
    cv->content = NULL;
}
