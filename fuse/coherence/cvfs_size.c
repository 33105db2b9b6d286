/* SPDX-License-Identifier: Apache-2.0 */
/* Lowers the kernel's size of files that another host has truncated. It has the threads that run probes, and decides
 * when a READ may return fewer bytes than requested. cvfs_size.h has the design. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/os/kernel.h"
#include "base/log.h"
#include "base/random.h"
#include "fuse/cvfs_internal.h"
#include "fuse/cvfs_mount.h"

#define FOR_READS 0 /* the thread that serves only READs, since the other threads' probes may wait for a READ's pages */
#define TRIES     8 /* the most probes for one file; each further change can make the kernel ignore a probe's size */
#define POLL_NS   (5 * NS_PER_MS)
#define WAIT_NS   NS_PER_S            /* the longest wait for a probe; well within a lease */
#define HOLD_NS   (2 * CVFS_STALL_NS) /* the longest wait of a READ; other hosts' changes of its file wait too */
#define PAUSE_NS  (50 * NS_PER_MS)    /* the longest pause before a held READ checks the kernel's size again */

/* Without probes, a file bypasses the page cache if it has at most this size, or has changed within this time. */
#define DIRECT_BYTES (128u << 10)
#define DIRECT_NS    (60 * NS_PER_S)

struct job {
    struct list link;
    uint64_t inode;
    bool *done;                   /* the flag of a thread that waits for the job, or NULL */
    struct cvfs_request *request; /* the request that waits for this job; may be NULL */
    bool is_urgent;               /* a READ is held until the size is lower */
};

/* Returns the inode of the probe with this name, or 0. The name is then used up. */
static uint64_t take_name(struct cvfs_sizes *s, const char *name, enum cvfs_probe_kind *ret_kind)
{
    uint64_t inode = 0;
    pthread_mutex_lock(&s->lock);
    for (struct cvfs_size_thread *t = s->threads; t < s->threads + CVFS_PROBES; t++)
        if (strcmp(t->question.name, name) == 0) {
            inode = t->inode;
            *ret_kind = t->kind;
            t->question.name[0] = '\0';
        }
    pthread_mutex_unlock(&s->lock);
    return inode;
}

/* Resolves a probe's random name to its inode, and invalidates that inode. The kernel then ignores this lookup's
 * attributes, and all that it has requested before. A probe that lowers the size by its lookup invalidates nothing. */
uint64_t cvfs_size_look_up(struct cvfs *fs, const char *name, uint32_t tid)
{
    enum cvfs_probe_kind kind = CVFS_PROBE_FINDS;
    const uint64_t inode = take_name(&fs->sizes, name, &kind);
    const struct {
        struct fuse_out_header head;
        struct fuse_notify_inval_inode_out what;
    } out = {{.len = sizeof(out), .error = FUSE_NOTIFY_INVAL_INODE}, {.ino = inode, .off = -1}};
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, inode);
    /* If the probe is late, a short READ may already be lowering the kernel's size of the file, and an invalidation
     * would disturb that. Then the probe's lookup fails. */
    const bool is_lowering = e && cvfs_eof_is_lowering(e, clock_ns());
    if (e && kind == CVFS_PROBE_REFRESHES)
        e->prober_tid = tid;
    if (e && !is_lowering && kind != CVFS_PROBE_REFRESHES_UNLOCKED) {
        cvfs_eof_invalidated(e, clock_ns());
        (void)!write(fs->config.fd, &out, sizeof(out));
    }
    cvfs_node_unlock(&fs->nodes, inode);
    return is_lowering ? 0 : inode;
}

static bool waits_for(struct cvfs_probe *probes, uint64_t inode)
{
    for (size_t i = 0; i < CVFS_PROBES; i++)
        if (probes[i].inode == inode && cvfs_probe_is_busy(&probes[i]))
            return true;
    return false;
}

/* Returns whether this thread may start a probe now. Call under sizes.lock. */
static bool may_probe(const struct cvfs_size_thread *t)
{
    const struct cvfs_sizes *s = &t->fs->sizes;
    return s->probing == CVFS_PROBE_ALL || (s->probing == CVFS_PROBE_FOR_READS && t == &s->threads[FOR_READS]);
}

static bool is_paused(struct cvfs_size_thread *t)
{
    pthread_mutex_lock(&t->fs->sizes.lock);
    const bool paused = !may_probe(t);
    pthread_mutex_unlock(&t->fs->sizes.lock);
    return paused;
}

static int64_t probe_size(struct cvfs_size_thread *t, struct cvfs_probe *probes, enum cvfs_probe_kind kind)
{
    struct cvfs_probe_question q = {.refreshes = kind == CVFS_PROBE_REFRESHES};
    int64_t size = -EBUSY;
    /* A second probe would wait for the same lock, and other files need the process. */
    if (q.refreshes && waits_for(probes, t->inode))
        return size;
    for (size_t i = 0; i < CVFS_PROBES && (size == -EBUSY || size == -ECHILD); i++) {
        snprintf(q.name, sizeof(q.name), "%-*s%016llx%016llx", CVFS_PROBE_NAME - 32, CVFS_PROBE_PROGRAM,
                 (unsigned long long)random_u64(), (unsigned long long)random_u64());
        pthread_mutex_lock(&t->fs->sizes.lock);
        t->question = q;
        t->kind = kind;
        pthread_mutex_unlock(&t->fs->sizes.lock);
        if (is_paused(t))
            break;
        size = cvfs_probe_query(&probes[i], t->fs->state->point, &q);
        if (size == -ETIMEDOUT)
            probes[i].inode = t->inode;
    }
    return take_name(&t->fs->sizes, q.name, &kind) && size >= 0 ? -EXDEV : size;
}

static bool has_path(const struct cvfs *fs)
{
    return fs->state->point[0] && cvfs_mount_given_fd(fs->state->point) < 0;
}

bool cvfs_size_is_unreachable(const struct cvfs *fs)
{
    return fs->sizes.has_failed || !has_path(fs);
}

/* Returns whether the mount was detached or covered. A probe would find that out only at the first truncation. */
static bool is_gone(struct cvfs *fs)
{
    struct pollfd change = {.fd = fs->sizes.mounts_fd, .events = POLLPRI};
    if (poll(&change, 1, 0) > 0)
        fs->sizes.is_gone = !cvfs_mount_is_at(fs->state->point);
    return fs->sizes.is_gone;
}

bool cvfs_size_reads_directly(struct cvfs *fs, const struct curvine_attr *attr, uint32_t flags)
{
    /* An older kernel would refuse a shared mapping of such a file. */
    if (!(fs->features & CVFS_DIRECT_IO_ALLOW_MMAP) || fs->sizes.is_old_kernel)
        return false;
    return (flags & O_ACCMODE) == O_RDONLY && !(attr->flags & CURVINE_READ_ONLY) &&
           (attr->size <= DIRECT_BYTES || attr->ctime_ns + DIRECT_NS > clock_wall_ns()) &&
           (cvfs_size_is_unreachable(fs) || is_gone(fs));
}

/* Does the caller of this request hold the lock of the file, or that of the root? */
static bool caller_holds_lock(const struct fuse_in_header *in, uint64_t inode)
{
    switch (in->opcode) {
    case FUSE_OPEN: return in->nodeid == inode && ((const struct fuse_open_in *)(in + 1))->flags & O_TRUNC;
    case FUSE_RENAME:
    case FUSE_RENAME2:
        return in->nodeid == CVFS_ROOT_NODE || ((const struct fuse_rename_in *)(in + 1))->newdir == CVFS_ROOT_NODE;
    case FUSE_WRITE:
    case FUSE_FALLOCATE:
    case FUSE_FSYNC:
    case FUSE_FSYNCDIR:
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR: return in->nodeid == inode || in->nodeid == CVFS_ROOT_NODE;
    default: return false;
    }
}

static bool has_slow_request(struct cvfs *fs, uint64_t inode)
{
    const uint64_t time_ns = clock_ns() - POLL_NS;
    bool found = false;
    for (uint32_t i = 0; !found && i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        const uint64_t unique = r->unique;
        if (!unique || !cvfs_request_ref_unique(r, unique))
            continue;
        found = r->start_ns <= time_ns && caller_holds_lock(r->in, inode);
        cvfs_request_unref(r);
    }
    return found;
}

/* Returns the kernel's size of the file, or an error, and notes whether probes reach the mount. A timeout of a
 * refreshing probe proves nothing, since it may only have waited for the file's lock. */
static int64_t probe(struct cvfs_size_thread *t, struct cvfs_probe *probes, enum cvfs_probe_kind kind)
{
    struct cvfs_sizes *s = &t->fs->sizes;
    const int64_t size = has_path(t->fs) ? probe_size(t, probes, kind) : -EXDEV;
    const bool is_late = size == -ETIMEDOUT || size == -EBUSY || size == -EINTR;
    if (!is_late || kind == CVFS_PROBE_FINDS)
        s->has_failed = size < 0;
    if (size < 0 && !is_late && !atomic_exchange(&s->has_warned, true))
        log_info("cv-fuse cannot reach its own mount point, so the first read of a file's end after a truncation can "
                 "take a second");
    else if (size < 0)
        log_debug("no probe reached inode %llu: %s", (unsigned long long)t->inode, strerror((int)-size));
    return size;
}

/* Lowers the kernel's size of the thread's file by a probe (cvfs_probe.h). Returns whether the kernel has ignored the
 * new size. is_urgent: do without the file's lock if a slow call has that. */
static bool lower_size(struct cvfs_size_thread *t, struct cvfs_probe *probes, bool is_urgent)
{
    struct cvfs_nodes *nodes = &t->fs->nodes;
    struct cvfs_eof *e = cvfs_node_lock(nodes, t->inode);
    if (e)
        cvfs_eof_probe_begin(e);
    cvfs_node_unlock(nodes, t->inode);
    if (!e)
        return false;

    const int64_t size =
        is_urgent && has_slow_request(t->fs, t->inode) ? -EBUSY : probe(t, probes, CVFS_PROBE_REFRESHES);
    if (is_urgent && (size == -ETIMEDOUT || size == -EBUSY))
        probe(t, probes, CVFS_PROBE_REFRESHES_UNLOCKED);

    e = cvfs_node_lock(nodes, t->inode);
    if (e && size < 0)
        e->probing = false;
    const bool is_large = e && size >= 0 && !cvfs_eof_probe_end(e, (uint64_t)size, clock_ns());
    cvfs_node_unlock(nodes, t->inode);
    return is_large;
}

/* ---- short READs ---- */

static struct cvfs_call call_of(const struct cvfs_request *r)
{
    return (struct cvfs_call){r->in->pid, r->in->unique};
}

static uint64_t end_of(const struct cvfs_request *r)
{
    return ((const struct fuse_read_in *)r->arg)->offset + r->scratch;
}

/* Returns whether this short READ itself must lower the kernel's size of the file, since no probe reaches the mount. It
 * need not if it ends below the file's present size, because it is then merely outdated. It need not during a
 * truncation, which sets the size by itself. It must not during an invalidation, which may be waiting for this READ
 * while another host's change waits for the invalidation. */
static bool must_lower(const struct cvfs_request *r, const struct cvfs_eof *e)
{
    return cvfs_size_is_unreachable(r->fs) && end_of(r) < e->size_max && !e->truncating && !e->dropping &&
           !e->raising && end_of(r) >= curvine_file_size(r->handle->file);
}

/* Returns whether the kernel may not have applied our last truncation, because its caller has not woken up. Where
 * probes work, only a probe ends that doubt. Elsewhere it ends after CVFS_STALL_NS. */
static bool awaits_truncation(const struct cvfs_request *r)
{
    const uint64_t by_ns = cvfs_node_truncated_by_ns(&r->fs->nodes, r->handle->inode);
    return by_ns && (!r->fs->sizes.has_failed || clock_ns() < by_ns);
}

/* Returns whether delaying this READ would block a truncation. Its caller drops the pages behind the new end, and would
 * wait for a READ of them. The kernel does not repeat that READ. */
static bool holds_truncation_up(const struct cvfs_request *r)
{
    return r->scratch == 0 && cvfs_size_is_unreachable(r->fs) && !r->fs->sizes.is_old_kernel &&
           clock_ns() < cvfs_node_truncated_by_ns(&r->fs->nodes, r->handle->inode);
}

/* Waiting helps if a probe or this host's truncation will lower the kernel's size, or if the file has grown again. */
bool cvfs_size_holds_read(struct cvfs_request *r, const struct cvfs_eof *e)
{
    const bool may_be_repeated = ((const struct fuse_read_in *)r->arg)->size > (uint32_t)getpagesize();
    if (may_be_repeated || end_of(r) >= e->size_max)
        return false;
    return clock_ns() < r->requested_ns + HOLD_NS &&
           (!cvfs_size_is_unreachable(r->fs) || e->truncating || end_of(r) < curvine_file_size(r->handle->file));
}

bool cvfs_size_delays_read(struct cvfs_request *r, struct cvfs_eof *e)
{
    /* A READ that is newer than the last truncation shows that its thread's earlier call has returned. That does not
     * hold while a reader is lowering the size, since a thread does not wait for its read-ahead. */
    if (r->in->unique > e->truncation && !cvfs_eof_is_lowering(e, clock_ns()))
        cvfs_node_returned_locked(&r->fs->nodes, r->handle->inode, r->in->pid);
    if (holds_truncation_up(r))
        return false;
    return awaits_truncation(r) || e->size_max == CVFS_EOF_UNKNOWN || cvfs_eof_is_lowering(e, clock_ns()) ||
           must_lower(r, e) || cvfs_size_holds_read(r, e);
}

/* Reads the kernel's size of the file by a probe. Unlike lower_size(), this does not wait for the file's lock, whose
 * holder may wait for the READ's pages. */
static void find_size(struct cvfs_size_thread *t, struct cvfs_probe *probes)
{
    struct cvfs_nodes *nodes = &t->fs->nodes;
    struct cvfs_eof *e = cvfs_node_lock(nodes, t->inode);
    const uint64_t truncated_by_ns = cvfs_node_truncated_by_ns(nodes, t->inode);
    if (e)
        cvfs_eof_find_begin(e, clock_ns());
    cvfs_node_unlock(nodes, t->inode);

    const int64_t size = probe(t, probes, CVFS_PROBE_FINDS);

    e = cvfs_node_lock(nodes, t->inode);
    const bool is_current = e && size >= 0 && truncated_by_ns == cvfs_node_truncated_by_ns(nodes, t->inode);
    if (is_current && (!truncated_by_ns || (uint64_t)size <= e->size_sent || clock_ns() >= truncated_by_ns)) {
        cvfs_eof_found(e, (uint64_t)size, clock_ns());
        cvfs_node_truncation_followed(nodes, t->inode);
    }
    cvfs_node_unlock(nodes, t->inode);
}

/* Returns whether the READ has to keep waiting. */
static bool read_must_wait(struct cvfs_request *r)
{
    struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, r->handle->inode);
    const uint64_t now = clock_ns();
    const bool holds = e && (awaits_truncation(r) || cvfs_eof_is_lowering(e, now) ||
                             (must_lower(r, e) && now < cvfs_eof_pause(e, call_of(r), now)));
    cvfs_node_unlock(&r->fs->nodes, r->handle->inode);
    return holds;
}

static struct job *queue(struct cvfs_sizes *s, const struct job *what);

/* Has another thread lower the size for a held READ, and gives it some time. The pauses grow, since the next check of
 * the size makes the kernel ignore the attributes of a probe that is still under way. */
static void lower_for_read(struct cvfs_size_thread *t, struct cvfs_request *r)
{
    const struct cvfs_eof *e = cvfs_node_lock(&t->fs->nodes, t->inode);
    const bool is_held = e && cvfs_size_holds_read(r, e);
    cvfs_node_unlock(&t->fs->nodes, t->inode);
    if (!is_held)
        return;
    if (!cvfs_size_is_unreachable(t->fs))
        queue(&t->fs->sizes, &(struct job){.inode = t->inode, .is_urgent = true});
    const uint64_t now = clock_ns();
    thread_sleep(&t->thread, now + min(NS_PER_MS + (now - r->requested_ns) / 2, (uint64_t)PAUSE_NS));
}

static void delay_read(struct cvfs_size_thread *t, struct cvfs_probe *probes, struct cvfs_request *r)
{
    const uint64_t until_ns = r->start_ns + HOLD_NS;
    lower_for_read(t, r);
    find_size(t, probes);
    while (read_must_wait(r) && clock_ns() < until_ns && !is_paused(t) &&
           thread_sleep(&t->thread, clock_ns() + NS_PER_MS))
        if (!t->fs->sizes.has_failed)
            find_size(t, probes);
}

static int admit_read(struct cvfs_request *r, struct cvfs_eof *e)
{
    const struct fuse_read_in *in = r->arg;
    const uint64_t now = clock_ns();
    if (awaits_truncation(r) || cvfs_eof_is_lowering(e, now))
        return -EINTR;
    if (!must_lower(r, e))
        return cvfs_eof_short_read(e, in->offset, in->size, (uint32_t)r->scratch, now);
    /* An old kernel lowers its size only from attributes. EINTR makes the program repeat its read, which may request
     * them. ESTALE follows after a while, so that it does not spin for ever. */
    if (r->fs->sizes.is_old_kernel && e->size_sent > end_of(r))
        return now < cvfs_touched_ns(r->fs, r->handle->inode) + CVFS_STALL_NS ? -EINTR : -ESTALE;
    if (r->start_ns <
        max(cvfs_eof_pause(e, call_of(r), now), cvfs_node_truncated_by_ns(&r->fs->nodes, r->handle->inode)))
        return -EINTR;
    const bool is_behind_end = end_of(r) > curvine_file_size(r->handle->file) && !r->fs->sizes.is_old_kernel;
    if (is_behind_end && !cvfs_eof_is_repeated(e, in->offset, in->size))
        return -EINTR;
    /* No READ that is under way can lower the size further. After a repeated one, its thread's next READ can. */
    if (is_behind_end)
        cvfs_eof_updated(e, call_of(r), now);
    else
        cvfs_eof_invalidated(e, now);
    const bool is_read_ahead = in->size > (uint32_t)getpagesize();
    cvfs_eof_lower(e, end_of(r), r->in->pid, is_read_ahead ? 0 : (uint32_t)in->fh | CVFS_CALLER_HANDLE, now);
    return 0;
}

int cvfs_size_admit_read(struct cvfs_request *r, struct cvfs_eof *e)
{
    const struct fuse_read_in *in = r->arg;
    const int refusal = admit_read(r, e);
    if (refusal)
        cvfs_eof_refused(e, in->offset, in->size);
    return refusal;
}

/* ---- threads ---- */

/* Delays an OPEN until an earlier probe of its file has ended, since no new one starts before that. Without a new
 * probe, the program's read would get EINTR. The OPEN does not wait while a slow request holds the lock that the probe
 * needs. */
static void wait_for_late_probe(struct cvfs_size_thread *t, struct cvfs_probe *probes, const struct cvfs_request *r)
{
    while (waits_for(probes, t->inode) && clock_ns() < r->start_ns + WAIT_NS && !has_slow_request(t->fs, t->inode) &&
           !is_paused(t) && thread_sleep(&t->thread, clock_ns() + POLL_NS))
        ;
}

static void do_job(struct cvfs_size_thread *t, struct cvfs_probe *probes, const struct job *j)
{
    if (t == &t->fs->sizes.threads[FOR_READS])
        return delay_read(t, probes, j->request);
    if (j->request)
        wait_for_late_probe(t, probes, j->request);
    for (int i = 0; i < TRIES && lower_size(t, probes, j->is_urgent); i++)
        ;
}

/* Returns the thread that works on the inode; with inode 0, the first idle thread. Call under sizes.lock. */
static struct cvfs_size_thread *thread_of(struct cvfs_sizes *s, uint64_t inode)
{
    for (size_t i = FOR_READS + 1; i < CVFS_PROBES; i++)
        if (s->threads[i].inode == inode)
            return &s->threads[i];
    return NULL;
}

/* Returns the first job whose inode no thread is working on. Call under sizes.lock. */
static struct job *first_free(struct cvfs_sizes *s)
{
    list_for_each (e, &s->jobs)
        if (!thread_of(s, list_entry(e, struct job, link)->inode))
            return list_entry(e, struct job, link);
    return NULL;
}

static void *run(void *arg);

/* Under sizes.lock. Starts the thread on first use, since most mounts never need it. */
static bool is_started(struct cvfs_size_thread *t)
{
    return t->thread.running || thread_start(&t->thread, "probe", run, t) == 0;
}

/* Wakes an idle thread if there is a job for it. Call under sizes.lock. */
static void wake_idle_thread(struct cvfs_sizes *s)
{
    struct cvfs_size_thread *t = thread_of(s, 0);
    if (t && first_free(s) && is_started(t))
        thread_wake(&t->thread);
}

/* Returns the thread's next job. Ends `done`, which may be NULL. */
static struct job *next_job(struct cvfs_size_thread *t, struct job *done)
{
    struct cvfs_sizes *s = &t->fs->sizes;
    if (done && done->request)
        done->request->then(done->request);
    pthread_mutex_lock(&s->lock);
    if (done && done->done)
        *done->done = true;
    s->requests -= done && done->request;
    s->unfinished -= done != NULL;
    pthread_cond_broadcast(&s->finished);
    t->inode = 0;
    struct job *j = NULL;
    if (t != &s->threads[FOR_READS])
        j = first_free(s);
    else if (!list_empty(&s->reads))
        j = list_entry(s->reads.next, struct job, link);
    if (j) {
        list_remove(&j->link);
        t->inode = j->inode;
        wake_idle_thread(s);
    }
    pthread_mutex_unlock(&s->lock);
    free(done);
    return j;
}

static void *run(void *arg)
{
    struct cvfs_size_thread *t = arg;
    struct cvfs_probe probes[CVFS_PROBES];
    for (size_t i = 0; i < CVFS_PROBES; i++)
        probes[i] = (struct cvfs_probe){.relay_fd = t->fs->config.relay_fds[CVFS_RELAYS], .fd = -1};
    while (thread_rest(&t->thread, UINT64_MAX))
        for (struct job *j = NULL; (j = next_job(t, j));)
            do_job(t, probes, j);
    for (size_t i = 0; i < CVFS_PROBES; i++)
        close_fd(probes[i].fd);
    return NULL;
}

/* ---- callers ---- */

/* Joins a queued job for the same file, under sizes.lock. A job that has not begun also serves later changes of its
 * file. So a slow probe cannot make the queue grow. */
static struct job *join_queued_job(struct cvfs_sizes *s, const struct job *what)
{
    list_for_each (e, &s->jobs) {
        struct job *j = list_entry(e, struct job, link);
        if (j->inode == what->inode && !j->request && !(j->done && what->done)) {
            j->done = j->done ?: what->done;
            j->is_urgent |= what->is_urgent;
            return j;
        }
    }
    return NULL;
}

static struct job *queue(struct cvfs_sizes *s, const struct job *what)
{
    const struct cvfs_request *r = what->request;
    const bool is_read = r && r->in->opcode == FUSE_READ;
    struct cvfs_size_thread *first = &s->threads[is_read ? FOR_READS : FOR_READS + 1];
    pthread_mutex_lock(&s->lock);
    /* At most half of the slots may wait here, so that the probes' own requests find one. */
    const bool is_full = r && s->requests >= r->fs->channel.request_count / 2;
    struct job *j = r ? NULL : join_queued_job(s, what);
    if (!j && may_probe(first) && !is_full && is_started(first) && (j = malloc(sizeof(*j)))) {
        *j = *what;
        s->requests += r != NULL;
        s->unfinished++;
        list_push_back(is_read ? &s->reads : &s->jobs, &j->link);
        if (is_read)
            thread_wake(&first->thread);
        wake_idle_thread(s);
    }
    pthread_mutex_unlock(&s->lock);
    return j;
}

void cvfs_size_lower_soon(struct cvfs *fs, uint64_t inode)
{
    if (cvfs_node_lock(&fs->nodes, inode))
        queue(&fs->sizes, &(struct job){.inode = inode});
    cvfs_node_unlock(&fs->nodes, inode);
}

bool cvfs_size_check_read(struct cvfs_request *r, void (*then)(struct cvfs_request *r))
{
    r->then = then;
    return queue(&r->fs->sizes, &(struct job){.inode = r->handle->inode, .request = r});
}

void cvfs_size_check(struct cvfs_request *r, uint64_t inode, void (*then)(struct cvfs_request *r))
{
    r->then = then;
    if (queue(&r->fs->sizes, &(struct job){.inode = inode, .request = r}))
        return;
    cvfs_size_lower_soon(r->fs, inode);
    then(r);
}

/* Lowers the kernel's size of a file. It does not wait while a change by this host keeps the inode locked. That change
 * may wait for another host, whose probe waits for a change that waits for us. */
void cvfs_size_lower(struct cvfs *fs, uint64_t inode, bool (*is_awaited)(struct cvfs *fs, uint64_t inode))
{
    struct cvfs_sizes *s = &fs->sizes;
    const uint64_t until_ns = clock_ns() + WAIT_NS;
    bool done = false;
    struct job *j = queue(s, &(struct job){.inode = inode, .done = &done});
    pthread_mutex_lock(&s->lock);
    for (bool waits = j; waits && !done;) {
        thread_cond_wait(&s->finished, &s->lock, clock_ns() + POLL_NS);
        if (done)
            break;
        pthread_mutex_unlock(&s->lock);
        waits = clock_ns() < until_ns && !is_awaited(fs, inode) && !has_slow_request(fs, inode);
        pthread_mutex_lock(&s->lock);
    }
    if (j && !done)
        j->done = NULL;
    pthread_mutex_unlock(&s->lock);
}

void cvfs_sizes_init(struct cvfs *fs)
{
    fs->sizes = (struct cvfs_sizes){.is_old_kernel = !kernel_is_at_least(5, 16),
                                    .mounts_fd = open("/proc/self/mounts", O_RDONLY | O_CLOEXEC),
                                    .lock = PTHREAD_MUTEX_INITIALIZER,
                                    .finished = PTHREAD_COND_INITIALIZER};
    list_init(&fs->sizes.jobs);
    list_init(&fs->sizes.reads);
    for (size_t i = 0; i < CVFS_PROBES; i++)
        fs->sizes.threads[i].fs = fs;
}

/* Returns whether a pause must still wait: a probe job is queued or running, and s->probing now forbids its kind.
 * Call under sizes.lock. */
static bool is_probing(const struct cvfs_sizes *s)
{
    uint32_t for_reads = s->threads[FOR_READS].inode != 0;
    list_for_each (e, &s->reads)
        for_reads++;
    return s->probing != CVFS_PROBE_ALL && s->unfinished > (s->probing == CVFS_PROBE_FOR_READS ? for_reads : 0);
}

void cvfs_sizes_pause(struct cvfs *fs, enum cvfs_probing probing)
{
    struct cvfs_sizes *s = &fs->sizes;
    pthread_mutex_lock(&s->lock);
    s->probing = probing;
    while (is_probing(s))
        thread_cond_wait(&s->finished, &s->lock, UINT64_MAX);
    pthread_mutex_unlock(&s->lock);
}

void cvfs_sizes_stop(struct cvfs *fs)
{
    cvfs_sizes_pause(fs, CVFS_PROBE_NONE);
    for (size_t i = 0; i < CVFS_PROBES; i++)
        thread_join(&fs->sizes.threads[i].thread);
}

void cvfs_sizes_fini(struct cvfs *fs)
{
    close_fd(take_fd(fs->sizes.mounts_fd));
}
