/* SPDX-License-Identifier: Apache-2.0 */
/* Invalidates the kernel's cached names, attributes and pages, through queues and threads of its own: see
 * cvfs_forget.h. */
#include <errno.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/log.h"
#include "fuse/coherence/cvfs_notification.h"
#include "fuse/cvfs_internal.h"

#define ATTRIBUTES_ONLY (-1) /* the offset that invalidates attributes and no pages */
/* Several threads invalidate names, because a directory stays locked while a lookup in it waits for its store. */
#define NAME_THREADS    8
#define PARTIAL_THREADS 3
/* How often to check for an invalidation that a locked page holds up. It is frequent, because two hosts that write
 * one file may wait for each other's invalidations. */
#define POLL_NS (5 * NS_PER_MS)
/* The pause before an invalidation that skips locked pages is retried. It may have met a page that was locked just
 * then. */
#define RETRY_NS (200 * NS_PER_MS)
/* After waiting this long, an invalidation is urgent, and skips the pages that running READs keep locked. The time is
 * much shorter than a lease. */
#define READS_NS NS_PER_S

/* For how many responses a directory's attributes stay uncached. The kernel does not say when it has applied a
 * response. But it has applied at least one of this many, unless as many callers wait at once. */
#define UNCACHED_RESPONSES 256

/* The notification that makes the kernel drop an inode if it only caches it. Linux has it from 6.18 on. */
#define NOTIFY_PRUNE 9
struct cvfs_prune {
    uint32_t count, padding;
    uint64_t spare, node;
};

struct work {
    struct list link;
    uint64_t inode, offset, number;
    /* When the work was queued, and when an invalidation that skips locked pages may begin. */
    uint64_t queued_ns, partial_ns;
    uint64_t expires_ns; /* when the name's entry expires. Without a name, the request only waits until then */
    bool begun;
    bool follows_access; /* the work updates the read-only flag (cvfs_access.h), and invalidates nothing */
    bool only_waits;     /* the work only waits until the file's writes are no longer held back (cvfs_eof.h) */
    bool lowers;         /* the work lowers the kernel's size after it has invalidated the pages */
    bool passed;         /* no old page is readable any more, since an invalidation has skipped the locked ones */
    struct cvfs_request *request; /* the request that waits for this work; may be NULL */
    uint32_t name_bytes;          /* the length of the name; 0: the work is about pages */
    char name[];
};

/* Has the supervisor write a notification to the kernel. Returns 0 or a negative errno. */
static int relay(int fd, const struct iovec *iov, size_t count)
{
    const struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)iov, .msg_iovlen = count};
    int32_t result = -ENOTCONN;
    if (TEMP_FAILURE_RETRY(sendmsg(fd, &message, MSG_NOSIGNAL)) > 0)
        (void)TEMP_FAILURE_RETRY(recv(fd, &result, sizeof(result), 0));
    return result;
}

/* Sends the kernel a notification. Errors: -ENOENT the kernel has not cached the inode or name. */
static int notify_kernel(const struct cvfs *fs, int code, void *what, size_t n, char *name, size_t name_bytes,
                         int relay_fd)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof(head) + n + name_bytes), .error = code};
    const struct iovec iov[] = {{&head, sizeof(head)}, {what, n}, {name, name_bytes}};
    int r = 0;
    if (relay_fd)
        r = relay(relay_fd, iov, array_size(iov));
    else if (writev(fs->config.fd, iov, array_size(iov)) < 0)
        r = -errno;
    if (r < 0 && r != -ENOENT && !fs->channel.over)
        log_debug("the kernel refused a notification: %s", strerror(-r));
    return r;
}

/* Invalidates a node's attributes and pages; length 0: to the end. The node id of a file is its inode. For a directory,
 * cvfs_node_of() takes the node's lock. */
static int forget_inode(struct cvfs *fs, uint64_t node, int64_t offset, uint64_t length, int relay_fd)
{
    struct fuse_notify_inval_inode_out out = {.ino = node, .off = offset, .len = (int64_t)length};
    return notify_kernel(fs, FUSE_NOTIFY_INVAL_INODE, &out, sizeof(out), NULL, 0, relay_fd);
}

static void notify_size(const struct cvfs *fs, uint64_t inode, uint64_t size, int relay_fd)
{
    struct {
        struct fuse_out_header head;
        struct fuse_notify_store_out store;
    } out = {{.len = sizeof(out) + 1, .error = FUSE_NOTIFY_STORE}, {.nodeid = inode, .offset = size - 1, .size = 1}};
    int r = relay_fd ? relay(relay_fd, &(struct iovec){&out, sizeof(out)}, 1)
                     : cvfs_notification_write(fs->config.fd, &out, sizeof(out));
    if (r < 0 && r != -ENOENT && !fs->channel.over)
        log_debug("the kernel refused a size: %s", strerror(-r));
}

/* As cvfs_node_lock(), but first waits until is_so() is false for the file, or the thread is stopped. */
static struct cvfs_eof *lock_node_when_not(struct cvfs_forget_thread *t, uint64_t inode,
                                           bool (*is_so)(const struct cvfs_eof *e, uint64_t now_ns))
{
    for (bool waits = true;; waits = thread_sleep(&t->thread, clock_ns() + NS_PER_MS)) {
        struct cvfs_eof *e = cvfs_node_lock(&t->fs->nodes, inode);
        if (!e || !waits || !is_so(e, clock_ns()))
            return e;
        cvfs_node_unlock(&t->fs->nodes, inode);
    }
}

/* Raises the kernel's size of the file if that is due, and returns whether it did. The caller must then drop the
 * pages: raising leaves an empty page, whose READ the kernel would not retry. */
static bool raise_size(struct cvfs_forget_thread *t, uint64_t inode)
{
    struct cvfs *fs = t->fs;
    struct cvfs_eof *e = lock_node_when_not(t, inode, cvfs_eof_is_lowering);
    const uint64_t size = e ? cvfs_eof_raise_begin(e, clock_ns()) : 0;
    cvfs_node_unlock(&fs->nodes, inode);
    if (!size)
        return false;
    notify_size(fs, inode, size, *t->relay_fd);
    cvfs_node_raise_end(&fs->nodes, inode);
    return true;
}

/* Invalidates the file's pages from this offset on. Returns whether a READ got a short response during that. */
static bool drop_pages(struct cvfs_forget_thread *t, uint64_t inode, uint64_t offset)
{
    struct cvfs *fs = t->fs;
    struct cvfs_eof *e = lock_node_when_not(t, inode, cvfs_eof_is_lowering);
    if (e)
        offset = cvfs_eof_drop_begin(e, offset, clock_ns());
    cvfs_node_unlock(&fs->nodes, inode);

    forget_inode(fs, inode, (int64_t)offset, 0, *t->relay_fd);

    e = cvfs_node_lock(&fs->nodes, inode);
    bool padded = e && e->padded != CVFS_EOF_NONE;
    if (e)
        cvfs_eof_drop_end(e);
    cvfs_node_unlock(&fs->nodes, inode);
    return padded;
}

/* Returns whether a request waits for work on this inode. That request's caller may keep the inode locked. */
static bool has_waiting_request(struct cvfs *fs, uint64_t inode)
{
    struct cvfs_forget_queue *q = &fs->notify.queues[LISTEN_PAGES];
    bool found = false;
    pthread_mutex_lock(&q->lock);
    list_for_each (e, &q->work) {
        const struct work *w = list_entry(e, struct work, link);
        found |= w->inode == inode && w->request;
    }
    pthread_mutex_unlock(&q->lock);
    return found;
}

static void drop_name(struct cvfs_forget_thread *t, struct work *w)
{
    struct cvfs *fs = t->fs;
    struct fuse_notify_inval_entry_out out = {.parent = cvfs_node_of(fs, w->inode, false), .namelen = w->name_bytes};
    notify_kernel(fs, FUSE_NOTIFY_INVAL_ENTRY, &out, sizeof(out), w->name, w->name_bytes + 1, *t->relay_fd);
    cvfs_entries_dropped(&fs->entries, w->inode, w->queued_ns, clock_ns());
}

static void do_work(struct cvfs_forget_thread *t, struct work *w)
{
    struct cvfs *fs = t->fs;
    if (w->name_bytes)
        return drop_name(t, w);
    if (w->follows_access)
        return cvfs_access_follow(fs);
    if (w->expires_ns) {
        thread_sleep(&t->thread, w->expires_ns);
        return w->request->then(w->request);
    }
    if (w->only_waits) {
        struct cvfs_eof *e = lock_node_when_not(t, w->inode, cvfs_eof_is_paused);
        if (e)
            cvfs_eof_updated(e, (struct cvfs_call){}, clock_ns());
        cvfs_node_unlock(&fs->nodes, w->inode);
        return w->request->then(w->request);
    }
    if (drop_pages(t, w->inode, w->offset))
        /* A READ returned fewer bytes than requested during the invalidation, so drop the pages again. The kernel has
         * filled that READ's page with zeros, perhaps at the file's old end. We cannot raise the size beyond those
         * zeros while they are cached. */
        drop_pages(t, w->inode, w->offset);
    if (raise_size(t, w->inode))
        drop_pages(t, w->inode, 0);
    if (w->lowers)
        cvfs_size_lower(fs, w->inode, has_waiting_request);
    if (w->request)
        w->request->then(w->request);
}

/* Returns the thread that works on the inode; with inode 0, the first idle thread. Call under the queue's lock. */
static struct cvfs_forget_thread *thread_of(const struct cvfs_forget_queue *q, uint64_t inode)
{
    for (unsigned i = 0; i < q->thread_count; i++)
        if (q->threads[i].inode == inode)
            return &q->threads[i];
    return NULL;
}

/* Under the queue's lock. Returns the first work whose inode no thread is working on. */
static struct work *first_free(const struct cvfs_forget_queue *q)
{
    list_for_each (e, &q->work) {
        struct work *w = list_entry(e, struct work, link);
        if (!w->begun && !thread_of(q, w->inode))
            return w;
    }
    return NULL;
}

/* Wakes an idle thread if there is work for it. Call under the queue's lock. */
static void wake_idle_thread(const struct cvfs_forget_queue *q)
{
    struct cvfs_forget_thread *idle = thread_of(q, 0);
    if (idle && first_free(q))
        thread_wake(&idle->thread);
}

/* Returns whether this unfinished invalidation can count as done: its name has expired in the kernel, or no old page of
 * its file is readable any more. */
static bool is_harmless(const struct work *w, uint64_t now)
{
    return w->name_bytes ? now >= w->expires_ns : w->passed;
}

/* Publishes up to which number the queue's work is finished or harmless. Call under the queue's lock. */
static void report_progress(struct cvfs_notify *s, const struct cvfs_forget_queue *q)
{
    const struct list *e = q->work.next;
    const uint64_t now = clock_ns();
    while (e != &q->work && is_harmless(list_entry(e, struct work, link), now))
        e = e->next;
    s->listener.finished[q - s->queues] = e == &q->work ? q->queued : list_entry(e, struct work, link)->number - 1;
}

/* Returns the thread's next work. Frees `done`, which may be NULL. */
static struct work *next_work(struct cvfs_forget_thread *t, struct work *done)
{
    struct cvfs_forget_queue *q = t->queue;
    pthread_mutex_lock(&q->lock);
    if (done) {
        list_remove(&done->link);
        q->ended++;
    }
    t->inode = 0;
    struct work *w = first_free(q);
    if (w) {
        w->begun = true;
        t->inode = w->inode;
        /* If this thread stays with the same inode, no queued work has become available to other threads. So do not
         * search the queue, which may be long. */
        if (!done || done->inode != w->inode)
            wake_idle_thread(q);
    }
    report_progress(&t->fs->notify, q);
    pthread_mutex_unlock(&q->lock);
    free(done);
    return w;
}

static void *run(void *arg)
{
    struct cvfs_forget_thread *t = arg;
    for (bool last = false; !last;) {
        last = !thread_rest(&t->thread, UINT64_MAX);
        for (struct work *w = NULL; (w = next_work(t, w));)
            do_work(t, w);
    }
    return NULL;
}

/* ---- when an invalidation waits for a locked page ---- */

/* Invalidates the pages between the locked ones. Returns whether it has dropped all of those. */
static bool drop_partially(struct cvfs_forget_thread *t, uint64_t inode, bool is_urgent)
{
    struct cvfs *fs = t->fs;
    struct buf locked cleanup(buf_fini) = {};
    if (cvfs_locked_skip(fs, inode, is_urgent, &locked) < 0 || (!locked.n && !is_urgent))
        return false;
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, inode);
    const bool is_lowering = e && cvfs_eof_is_lowering(e, clock_ns());
    if (e && !is_lowering) {
        e->size_is_late = e->size_due || e->raising;
        cvfs_eof_invalidated(e, clock_ns());
    }
    cvfs_node_unlock(&fs->nodes, inode);
    if (is_lowering)
        return false;

    uint64_t offset = 0;
    for (size_t at = 0; at < locked.n; at += sizeof(struct cvfs_range)) {
        struct cvfs_range range;
        memcpy(&range, locked.p + at, sizeof(range));
        if (offset < range.offset)
            forget_inode(fs, inode, (int64_t)offset, range.offset - offset, *t->relay_fd);
        offset = max(offset, range.end);
    }
    forget_inode(fs, inode, (int64_t)offset, 0, *t->relay_fd);
    return true;
}

/* Records a partial invalidation in all work for the inode. Call under the queue's lock. */
static void note_partial(struct cvfs_forget_queue *q, uint64_t inode, uint64_t passed, uint64_t next_ns)
{
    list_for_each (e, &q->work) {
        struct work *w = list_entry(e, struct work, link);
        if (w->inode != inode)
            continue;
        w->passed |= w->number <= passed;
        w->partial_ns = next_ns;
    }
}

/* Returns the first work that a locked page may hold up, and that is due for a partial invalidation. Call under the
 * queue's lock. */
static const struct work *first_slow(const struct cvfs_forget_queue *q, uint64_t now)
{
    list_for_each (e, &q->work) {
        const struct work *w = list_entry(e, struct work, link);
        const bool may_be_locked = thread_of(q, w->inode) || now >= w->queued_ns + READS_NS;
        if (!w->passed && now >= w->partial_ns && may_be_locked)
            return w;
    }
    return NULL;
}

/* The main function of a thread for invalidations that skip locked pages. The first such thread polls often. The
 * others poll seldom, and take over while it is blocked. */
static void *run_partial(void *arg)
{
    struct cvfs_forget_thread *t = arg;
    struct cvfs_forget_queue *q = t->queue;
    const uint64_t rest_ns = t == q->threads + q->thread_count ? POLL_NS : RETRY_NS;
    for (uint64_t until_ns = 0; thread_rest(&t->thread, until_ns);) {
        const uint64_t now = clock_ns();
        pthread_mutex_lock(&q->lock);
        for (const struct work *w; (w = first_slow(q, now));) {
            const uint64_t inode = w->inode, queued = q->queued;
            const bool is_urgent = now >= w->queued_ns + READS_NS;
            note_partial(q, inode, 0, clock_ns() + RETRY_NS);
            pthread_mutex_unlock(&q->lock);
            const bool passed = drop_partially(t, inode, is_urgent);
            pthread_mutex_lock(&q->lock);
            note_partial(q, inode, passed ? queued : 0, now + POLL_NS);
            report_progress(&t->fs->notify, q);
        }
        t->is_parked = list_empty(&q->work) && until_ns != UINT64_MAX;
        until_ns = t->is_parked ? UINT64_MAX : now + rest_ns;
        pthread_mutex_unlock(&q->lock);
    }
    return NULL;
}

/* Wakes the parked threads for partial invalidations. Call under the queue's lock. */
static void wake_partial_threads(const struct cvfs_forget_queue *q)
{
    for (unsigned i = q->thread_count; i < q->thread_count + PARTIAL_THREADS; i++) {
        if (q->threads[i].is_parked)
            thread_wake(&q->threads[i].thread);
        q->threads[i].is_parked = false;
    }
}

/* ---- callers ---- */

/* Queues work. Returns its number, or 0 if it is not queued. Only names are left out when the queue is full, since they
 * expire by themselves. */
static uint64_t queue(struct cvfs *fs, const struct work *what, struct text name)
{
    struct cvfs_forget_queue *q = &fs->notify.queues[name.n ? LISTEN_NAMES : LISTEN_PAGES];
    pthread_mutex_lock(&q->lock);
    bool full = name.n && q->queued - q->ended >= bound(cvfs_notices);
    struct work *w = full || q->stopping ? NULL : calloc(1, sizeof(*w) + name.n + 1);
    uint64_t number = w ? ++q->queued : 0;
    if (w) {
        *w = *what;
        w->number = number;
        w->name_bytes = name.n;
        memcpy(w->name, name.p, name.n);
        w->queued_ns = clock_ns();
        w->partial_ns = w->queued_ns + POLL_NS;
        list_push_back(&q->work, &w->link);
        if (!thread_of(q, w->inode))
            wake_idle_thread(q);
        if (!name.n)
            wake_partial_threads(q);
    } else {
        q->left_out_ns = max(q->left_out_ns, what->expires_ns);
    }
    pthread_mutex_unlock(&q->lock);
    return number;
}

uint64_t cvfs_forget_name(struct cvfs *fs, uint64_t directory, struct text name, uint64_t expires_ns)
{
    if (clock_ns() >= expires_ns)
        return 0;
    return queue(fs, &(struct work){.inode = directory, .expires_ns = expires_ns}, name) ?: UINT64_MAX;
}

uint64_t cvfs_forget_access(struct cvfs *fs)
{
    return queue(fs, &(struct work){.inode = CURVINE_ROOT, .follows_access = true}, TEXT(""));
}

uint64_t cvfs_forget_outdated_until_ns(struct cvfs *fs, uint64_t directory, struct text name)
{
    struct cvfs_forget_queue *q = &fs->notify.queues[LISTEN_NAMES];
    pthread_mutex_lock(&q->lock);
    uint64_t until_ns =
        max(q->left_out_ns, cvfs_entries_doubtful_until_ns(&fs->entries, (struct cvfs_name){directory, name}));
    list_for_each (e, &q->work) {
        const struct work *w = list_entry(e, struct work, link);
        if (w->inode == directory && text_equal((struct text){w->name, w->name_bytes}, name))
            until_ns = max(until_ns, w->expires_ns);
    }
    pthread_mutex_unlock(&q->lock);
    return until_ns;
}

/* Runs then(r) at until_ns. It uses a thread for pages, since those for names may all be waiting for this request.
 * The work is queued for the root, which has no pages, so all such waits share one thread. */
void cvfs_forget_await(struct cvfs_request *r, uint64_t until_ns, void (*then)(struct cvfs_request *r))
{
    const struct work w = {.inode = CURVINE_ROOT, .expires_ns = until_ns, .passed = true, .request = r};
    r->then = then;
    if (clock_ns() >= until_ns || !queue(r->fs, &w, TEXT("")))
        then(r);
}

void cvfs_forget_await_unpaused(struct cvfs_request *r, uint32_t tid, void (*then)(struct cvfs_request *r))
{
    struct cvfs *fs = r->fs;
    const struct work w = {.inode = r->q.inode, .only_waits = true, .passed = true, .request = r};
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, w.inode);
    const uint64_t now = e ? clock_ns() : 0;
    const bool is_paused = e && cvfs_eof_is_paused(e, now);
    if (e && !is_paused)
        cvfs_eof_updated(e, (struct cvfs_call){tid, r->in->unique}, now);
    cvfs_node_unlock(&fs->nodes, w.inode);
    r->then = then;
    if (!is_paused || !queue(fs, &w, TEXT("")))
        then(r);
}

/* Invalidates a file's attributes, under the node's lock. Returns false if a short READ holds invalidations back
 * (cvfs_eof.h). */
static bool invalidate_attributes(struct cvfs *fs, uint64_t node, struct cvfs_eof *e)
{
    if (e && cvfs_eof_is_paused(e, clock_ns()))
        return false;
    if (e)
        cvfs_eof_invalidated(e, clock_ns());
    forget_inode(fs, node, ATTRIBUTES_ONLY, 0, 0);
    return true;
}

uint64_t cvfs_forget_attributes(struct cvfs *fs, uint64_t inode)
{
    const uint64_t node = cvfs_node_of(fs, inode, false);
    const bool is_done = invalidate_attributes(fs, node, cvfs_node_lock(&fs->nodes, inode));
    cvfs_node_unlock(&fs->nodes, inode);
    return is_done ? 0 : queue(fs, &(struct work){.inode = inode}, TEXT(""));
}

bool cvfs_forget_kernel_holds(struct cvfs *fs, uint64_t inode)
{
    struct cvfs_prune prune = {.count = 1, .node = cvfs_node_of(fs, inode, false)};
    if (!fs->notify.held.cannot_prune)
        fs->notify.held.cannot_prune = notify_kernel(fs, NOTIFY_PRUNE, &prune, sizeof(prune), NULL, 0, 0) == -EINVAL;
    return forget_inode(fs, prune.node, ATTRIBUTES_ONLY, 0, 0) != -ENOENT;
}

void cvfs_forget_permissions(struct cvfs *fs, uint64_t directory)
{
    cvfs_node_set_uncached(&fs->nodes, directory, UNCACHED_RESPONSES);
    if (forget_inode(fs, cvfs_node_of(fs, directory, false), ATTRIBUTES_ONLY, 0, 0) < 0)
        /* The kernel lacks the directory, so no FORGET would free our entry. */
        cvfs_node_set_uncached(&fs->nodes, directory, 0);
}

uint64_t cvfs_forget_content(struct cvfs *fs, uint64_t inode, uint64_t size)
{
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, inode);
    invalidate_attributes(fs, inode, e); /* do not wait for the queued invalidation of pages, which drops them too */
    const bool lowers = e && size < e->size_max;
    cvfs_node_unlock(&fs->nodes, inode);
    return queue(fs, &(struct work){.inode = inode, .lowers = lowers}, TEXT(""));
}

void cvfs_forget_pages(struct cvfs_request *r, uint64_t offset, void (*then)(struct cvfs_request *r))
{
    r->then = then;
    if (!queue(r->fs, &(struct work){.inode = r->q.inode, .offset = offset, .request = r}, TEXT("")))
        then(r);
}

/* Raises the kernel's size of a file that is being opened. Without another descriptor no request holds a page, so this
 * thread can do that itself. */
void cvfs_forget_size(struct cvfs *fs, uint64_t inode, uint64_t size)
{
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, inode);
    /* Raise the kernel's size of the file only if it may be too low. Raising it invalidates the attributes, and after
     * an invalidation we have to refuse short READs for a while (cvfs_eof.h). */
    if (e && !e->size_due && (size > e->size_min || e->raising))
        e->size_due = size;
    if (e && e->size_due && !e->truncating && cvfs_node_opens(&fs->nodes, inode) == 1) {
        cvfs_eof_may_reach(e, e->size_due);
        notify_size(fs, inode, e->size_due, 0);
        e->size_min = e->size_due;
        e->size_due = 0;
    } else if (e && e->size_due) {
        e->size_is_late = true;
        queue(fs, &(struct work){.inode = inode}, TEXT(""));
    }
    if (!e || e->size_max <= size) /* if the kernel's size may be too large, the open checks it next instead */
        invalidate_attributes(fs, inode, e);
    cvfs_node_unlock(&fs->nodes, inode);
}

/* Returns the size to send with these attributes. If that size would expose the zeros after a short READ, we first
 * invalidate the attributes, since the kernel then ignores this response. While invalidations are held back
 * (cvfs_eof.h), we send the file's older size instead. */
uint64_t cvfs_forget_padding(struct cvfs *fs, const struct curvine_attr *attr)
{
    uint64_t size = attr->size;
    if (!S_ISREG(attr->mode) || attr->flags & CURVINE_READ_ONLY)
        return size;
    struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, attr->inode);
    if (!e) {
        cvfs_node_report_size(&fs->nodes, attr->inode, size);
    } else if (!cvfs_eof_report_size(e, size)) {
        if (!invalidate_attributes(fs, attr->inode, e)) {
            size = min(e->size_sent, min(e->padded, e->padded_before_drop));
            cvfs_eof_report_size(e, size);
        }
        if (!e->drop_queued && e->padded != CVFS_EOF_NONE)
            e->drop_queued = queue(fs, &(struct work){.inode = attr->inode, .offset = e->padded}, TEXT(""));
    }
    cvfs_node_unlock(&fs->nodes, attr->inode);
    return size;
}

int cvfs_forget_start(struct cvfs *fs)
{
    struct cvfs_notify *s = &fs->notify;
    int r = 0;
    s->queues[LISTEN_NAMES] = (struct cvfs_forget_queue){s->threads, NAME_THREADS, PTHREAD_MUTEX_INITIALIZER};
    s->queues[LISTEN_PAGES] = (struct cvfs_forget_queue){
        s->threads + NAME_THREADS, CVFS_RELAYS - NAME_THREADS - PARTIAL_THREADS, PTHREAD_MUTEX_INITIALIZER};
    for (size_t i = 0; i < LISTEN_QUEUES; i++)
        list_init(&s->queues[i].work);
    for (size_t i = 0; r == 0 && i < CVFS_RELAYS; i++) {
        struct cvfs_forget_thread *t = &s->threads[i];
        const bool for_pages = i >= NAME_THREADS;
        *t = (struct cvfs_forget_thread){.fs = fs,
                                         .queue = &s->queues[for_pages ? LISTEN_PAGES : LISTEN_NAMES],
                                         .relay_fd = &fs->config.relay_fds[i]};
        r = thread_start(&t->thread, for_pages ? "forget-pages" : "forget-names",
                         i < CVFS_RELAYS - PARTIAL_THREADS ? run : run_partial, t);
    }
    return r;
}

void cvfs_forget_stop(struct cvfs *fs)
{
    for (struct cvfs_forget_queue *q = fs->notify.queues; q < fs->notify.queues + LISTEN_QUEUES; q++) {
        pthread_mutex_lock(&q->lock);
        q->stopping = true;
        pthread_mutex_unlock(&q->lock);
    }
    for (size_t i = 0; i < CVFS_RELAYS; i++)
        thread_join(&fs->notify.threads[i].thread);
    cvfs_sizes_stop(fs);
}
