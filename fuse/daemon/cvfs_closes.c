/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out when all closes up to some moment have been served. The last close(2) of a file queues a RELEASE and does
 * not wait for it (fuse_file_release() in Linux). A pass follows the path of such a request, and so cannot miss it:
 *
 *      the kernel      its queue is empty. It holds more back only while it has max_background requests under way
 *      the threads     each has dispatched what it was reading then
 *      the slots       the requests for files with locks have their responses
 *
 * While read-ahead or a mapping's write uses the file, the kernel queues the RELEASE only with our response to that. So
 * it takes two passes. All runs on the library's thread.
 */
#include <poll.h>

#include "base/clock.h"
#include "fuse/daemon/cvfs_daemon.h"

#define PASSES 2

static bool may_be_background(const struct cvfs_request *r)
{
    const uint32_t opcode = r->in->opcode;
    return opcode == FUSE_READ || opcode == FUSE_WRITE || opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR;
}

static bool may_delay_unlock(const struct cvfs_request *r)
{
    return may_be_background(r) && r->start_ns <= r->fs->closes.dispatched_ns &&
           client_may_hold_lock(r->fs->client, cvfs_inode_of(r->fs, r->in->nodeid));
}

static uint32_t count_requests(struct cvfs_channel *c, bool (*counts)(const struct cvfs_request *r))
{
    uint32_t n = 0;
    for (struct cvfs_request *r = c->requests; r < c->requests + c->request_count; r++) {
        const uint64_t unique = r->unique;
        if (!unique || !cvfs_request_ref_unique(r, unique))
            continue;
        n += counts(r);
        cvfs_request_unref(r);
    }
    return n;
}

/* Returns whether the kernel's queue of requests is empty. This function and the next also compute s->background, an
 * upper bound of the background requests that were under way at the poll. */
static bool kernel_is_empty(struct cvfs *fs)
{
    struct cvfs_closes *s = &fs->closes;
    struct cvfs_channel *c = &fs->channel;
    for (uint32_t i = 0; i < c->thread_count; i++)
        s->served[i] = c->threads[i].served;
    s->background = count_requests(c, may_be_background);
    s->background += fs->waiters.writes;
    if (poll(&(struct pollfd){.fd = fs->config.fd, .events = POLLIN}, 1, 0) != 0)
        return false;
    for (uint32_t i = 0; i < c->thread_count; i++) {
        const uint32_t before = s->served[i];
        s->dispatch_seqs[i] = c->threads[i].dispatch_seq;
        s->served[i] = c->threads[i].served;
        s->background += s->served[i] - before;
    }
    return true;
}

static bool threads_have_dispatched(struct cvfs *fs)
{
    struct cvfs_closes *s = &fs->closes;
    const struct cvfs_channel *c = &fs->channel;
    bool all = true;
    for (uint32_t i = 0; i < c->thread_count; i++)
        if (s->dispatch_seqs[i] % 2 && s->dispatch_seqs[i] == c->threads[i].dispatch_seq) {
            cvfs_channel_kick(&c->threads[i]);
            all = false;
        }
    for (uint32_t i = 0; all && i < c->thread_count; i++)
        s->background += s->dispatch_seqs[i] % 2 && s->served[i] != c->threads[i].served;
    return all;
}

/* Continues the search for pending closes through the kernel, the threads and the slots. Returns whether this pass has
 * ended. */
static bool continue_pass(struct cvfs *fs)
{
    struct cvfs_closes *s = &fs->closes;
    if (s->place == CLOSES_IN_KERNEL && kernel_is_empty(fs))
        s->place = CLOSES_IN_THREADS;
    if (s->place == CLOSES_IN_THREADS && threads_have_dispatched(fs)) {
        s->place = s->background < cvfs_background_max(fs->options, fs->write_max) ? CLOSES_IN_SLOTS : CLOSES_IN_KERNEL;
        s->dispatched_ns = clock_ns();
    }
    return s->place == CLOSES_IN_SLOTS && !count_requests(&fs->channel, may_delay_unlock);
}

static bool are_served(struct client_closes *requested)
{
    struct cvfs *fs = container_of(requested, struct cvfs, closes.requested);
    struct cvfs_closes *s = &fs->closes;
    for (; s->passes < PASSES && fs->channel.serving && continue_pass(fs); s->passes++)
        s->place = CLOSES_IN_KERNEL;
    return s->passes == PASSES;
}

static void begin(struct client_closes *requested)
{
    struct cvfs_closes *s = container_of(requested, struct cvfs_closes, requested);
    s->place = CLOSES_IN_KERNEL;
    s->passes = 0;
}

void cvfs_closes_start(struct cvfs *fs)
{
    fs->closes.requested = (struct client_closes){begin, are_served};
    client_closes_set(fs->client, &fs->closes.requested);
}

void cvfs_closes_stop(struct cvfs *fs)
{
    if (fs->closes.requested.begin)
        client_closes_set(fs->client, NULL);
    fs->closes.requested = (struct client_closes){};
}
