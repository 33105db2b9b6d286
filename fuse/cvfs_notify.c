/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/thread.h"
#include "fuse/cvfs_internal.h"

#define ATTRIBUTES_ONLY (-1) /* as an offset */
#define LATE_MS         3000 /* a commit comes after its ctime, and clocks differ */

struct work {
    struct list link;
    uint64_t inode, offset;
    struct cvfs_request *request; /* waits for it; may be NULL */
    uint32_t name_bytes;          /* 0: pages */
    char name[];
};

/* Returns 0 or a negative errno. */
static int relay(int fd, const struct iovec *iov, size_t count)
{
    const struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)iov, .msg_iovlen = count};
    int32_t result = -ENOTCONN;
    if (TEMP_FAILURE_RETRY(sendmsg(fd, &message, MSG_NOSIGNAL)) > 0)
        (void)TEMP_FAILURE_RETRY(recv(fd, &result, sizeof(result), 0));
    return result;
}

/* ENOENT: the kernel does not have it. */
static void tell_kernel(const struct cvfs *fs, int code, void *what, size_t n, char *name, size_t name_bytes,
                        bool may_block)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof(head) + n + name_bytes), .error = code};
    const struct iovec iov[] = {{&head, sizeof(head)}, {what, n}, {name, name_bytes}};
    int r = 0;
    if (may_block && fs->config.relay_fd)
        r = relay(fs->config.relay_fd, iov, array_size(iov));
    else if (writev(fs->config.fd, iov, array_size(iov)) < 0)
        r = -errno;
    if (r < 0 && r != -ENOENT && !fs->channel.over)
        log_debug("the kernel refused a notification: %s", strerror(-r));
}

static void forget_inode(struct cvfs *fs, uint64_t inode, int64_t offset)
{
    struct fuse_notify_inval_inode_out out = {.ino = cvfs_node_of(fs, inode, false), .off = offset};
    tell_kernel(fs, FUSE_NOTIFY_INVAL_INODE, &out, sizeof(out), NULL, 0, offset != ATTRIBUTES_ONLY);
}

static void do_work(struct cvfs *fs, struct work *w)
{
    struct fuse_notify_inval_entry_out out = {.parent = cvfs_node_of(fs, w->inode, false), .namelen = w->name_bytes};
    if (w->name_bytes)
        tell_kernel(fs, FUSE_NOTIFY_INVAL_ENTRY, &out, sizeof(out), w->name, w->name_bytes + 1, true);
    else
        forget_inode(fs, w->inode, (int64_t)w->offset);
    if (w->request)
        w->request->then(w->request);
}

static void *thread_main(void *arg)
{
    struct cvfs *fs = arg;
    struct cvfs_notify *s = &fs->notify;
    for (;;) {
        pthread_mutex_lock(&s->lock);
        while (list_empty(&s->queue) && !s->stopping)
            pthread_cond_wait(&s->changed, &s->lock);
        struct list *e = list_pop_front(&s->queue);
        pthread_mutex_unlock(&s->lock);
        if (!e)
            return NULL;
        struct work *w = list_entry(e, struct work, link);
        do_work(fs, w);
        free(w);
        s->listener.finished++;
    }
}

/* Returns its number, or 0 when it is not done. Only names are left out for the bound: they run out by themselves. */
static uint64_t queue(struct cvfs_notify *s, const struct work *what, struct text name)
{
    pthread_mutex_lock(&s->lock);
    bool full = name.n && s->queued - s->listener.finished >= bound(cvfs_notices);
    struct work *w = full || s->stopping ? NULL : calloc(1, sizeof(*w) + name.n + 1);
    uint64_t number = w ? ++s->queued : 0;
    if (w) {
        *w = *what;
        w->name_bytes = name.n;
        memcpy(w->name, name.p, name.n);
        list_push_back(&s->queue, &w->link);
        pthread_cond_signal(&s->changed);
    }
    pthread_mutex_unlock(&s->lock);
    return number;
}

void cvfs_notify_drop(struct cvfs_request *r, uint64_t offset, void (*then)(struct cvfs_request *r))
{
    r->then = then;
    if (!queue(&r->fs->notify, &(struct work){.inode = r->q.inode, .offset = offset, .request = r}, TEXT("")))
        then(r);
}

void cvfs_notify_missed(struct cvfs *fs, uint64_t inode)
{
    forget_inode(fs, inode, ATTRIBUTES_ONLY);
    queue(&fs->notify, &(struct work){.inode = inode}, TEXT(""));
}

void cvfs_notify_opened(struct cvfs *fs, const struct curvine_attr *attr)
{
    uint64_t recently_ns = (fs->options->attr_timeout_ms + LATE_MS) * NS_PER_MS;
    if (!(attr->flags & CURVINE_READ_ONLY) && attr->ctime_ns + recently_ns > clock_wall_ns())
        forget_inode(fs, attr->inode, ATTRIBUTES_ONLY);
}

static _Atomic uint32_t *shown_until(struct cvfs *fs, uint64_t directory, const char *name, uint32_t n)
{
    return &fs->notify.shown[hash_bytes(directory, name, n) % CVFS_SHOWN];
}

void cvfs_notify_shown(struct cvfs *fs, uint64_t directory, struct curvine_text name)
{
    uint64_t until_ms = clock_ms() + fs->options->entry_timeout_ms;
    *shown_until(fs, directory, name.p, name.n) = (uint32_t)(until_ms / 1000 + 2);
}

static bool may_be_shown(struct cvfs *fs, uint64_t directory, struct text name)
{
    uint64_t now_ms = clock_ms();
    return now_ms / 1000 < *shown_until(fs, directory, name.p, name.n) || now_ms < fs->notify.all_shown_until_ms;
}

static uint64_t on_changed(struct client_listener *l, const struct rec_notice *n)
{
    struct cvfs *fs = container_of(l, struct cvfs, notify.listener);
    const struct work w = {.inode = n->inode};
    if (n->kind == NOTICE_ALL) /* what the kernel has runs out by itself */
        return 0;
    cvfs_add(fs, notices, 1);
    cvfs_touch(fs, n->inode);
    if (n->kind == NOTICE_NAME)
        return may_be_shown(fs, n->inode, n->name) ? queue(&fs->notify, &w, n->name) : 0;
    cvfs_plain_set(&fs->plain, n->inode, 0);
    forget_inode(fs, n->inode, ATTRIBUTES_ONLY);
    return cvfs_node_changed(&fs->nodes, n->inode, n->version) ? queue(&fs->notify, &w, TEXT("")) : 0;
}

int cvfs_notify_start(struct cvfs *fs)
{
    struct cvfs_notify *s = &fs->notify;
    s->listener.changed = on_changed;
    s->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    s->changed = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    list_init(&s->queue);
    int r = thread_spawn("notify", 0, thread_main, fs, &s->thread);
    if (r < 0)
        return r;
    s->started = true;
    client_listen(fs->client, &s->listener);
    return 0;
}

void cvfs_notify_stop(struct cvfs *fs)
{
    struct cvfs_notify *s = &fs->notify;
    if (!s->started)
        return;
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    pthread_join(s->thread, NULL);
    client_listen(fs->client, NULL);
    s->started = false;
}

void cvfs_notify_fini(struct cvfs *fs)
{
    cvfs_notify_stop(fs);
}
