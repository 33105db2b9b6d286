/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the threads that retry a call after ESTALE, keeps the files that they find open, and gives the results for
 * removed inodes: see cvfs_retry.h. */
#include <errno.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/hash.h"
#include "client/client_open_file.h"
#include "fuse/cvfs_internal.h"

/* How long a thread counts as retrying. A retry may wait for the locks of several changes, and each of those for an
 * entry to expire. */
#define RETRY_NS (10 * NS_PER_S)
#define PINS_MAX 1024u

struct cvfs_pin {
    struct list link;
    uint64_t inode, until_ns;
    uint32_t tid, target_bytes;
    struct curvine_request release; /* the RELEASE that will close the file, which stays open for the retried call */
    char target[];
};

/* ---- pins ---- */

static void on_released(struct curvine_request *q)
{
    struct cvfs_retries *t = q->user;
    free(container_of(q, struct cvfs_pin, release));
    t->closing--; /* this comes last, because t may be freed afterwards */
}

/* Drops a file or symlink that was kept for a retry, and closes the file. Call this function and the next two under
 * retries.lock. */
static void unpin(struct cvfs *fs, struct cvfs_pin *p)
{
    list_remove(&p->link);
    fs->retries.pin_count--;
    if (!p->release.file)
        return free(p);
    fs->retries.closing++;
    curvine_submit(fs->client, &p->release);
}

/* Drops the files kept for retries that have expired, and those beyond PINS_MAX. Returns when the next one expires. */
static uint64_t unpin_expired(struct cvfs *fs, uint64_t now_ns)
{
    list_for_each_safe (e, &fs->retries.pins) {
        struct cvfs_pin *p = list_entry(e, struct cvfs_pin, link);
        if (now_ns < p->until_ns && fs->retries.pin_count <= PINS_MAX)
            return p->until_ns;
        unpin(fs, p);
    }
    return UINT64_MAX;
}

static void renew_pin(struct cvfs_retries *t, struct cvfs_pin *p)
{
    p->until_ns = clock_ns() + RETRY_NS;
    list_remove(&p->link);
    list_push_back(&t->pins, &p->link);
}

static void *run_expirer(void *arg)
{
    struct cvfs *fs = arg;
    for (uint64_t until_ns = UINT64_MAX; thread_rest(&fs->retries.expirer, until_ns);) {
        pthread_mutex_lock(&fs->retries.lock);
        until_ns = unpin_expired(fs, clock_ns());
        pthread_mutex_unlock(&fs->retries.lock);
    }
    return NULL;
}

/* ---- threads that retry ---- */

static struct cvfs_retry *row_of(const struct cvfs_request *r)
{
    return &r->fs->retries.rows[r->in->pid % CVFS_RETRIES];
}

static bool is_used(const struct cvfs_request *r)
{
    return r->start_ns < row_of(r)->until_ns;
}

bool cvfs_retry_is_active(const struct cvfs_request *r)
{
    if (!is_used(r))
        return false;
    pthread_mutex_lock(&r->fs->retries.lock);
    const uint32_t tid = row_of(r)->tid;
    pthread_mutex_unlock(&r->fs->retries.lock);
    return !tid || tid == r->in->pid;
}

static void begin_retry(const struct cvfs_request *r)
{
    struct cvfs_retry *row = row_of(r);
    pthread_mutex_lock(&r->fs->retries.lock);
    row->tid = is_used(r) && row->tid != r->in->pid ? 0 : r->in->pid;
    row->file_name = 0;
    row->until_ns = clock_ns() + RETRY_NS;
    pthread_mutex_unlock(&r->fs->retries.lock);
}

static void end_retry(const struct cvfs_request *r)
{
    struct cvfs_retries *t = &r->fs->retries;
    pthread_mutex_lock(&t->lock);
    if (row_of(r)->tid == r->in->pid)
        row_of(r)->until_ns = 0;
    list_for_each_safe (e, &t->pins)
        if (list_entry(e, struct cvfs_pin, link)->tid == r->in->pid)
            unpin(r->fs, list_entry(e, struct cvfs_pin, link));
    pthread_mutex_unlock(&t->lock);
}

enum step { STEP_OTHER, STEP_OF_PATH, STEP_LAST };

/* Returns whether this request can be part of resolving a path, can complete a call by path, or neither. */
static enum step step_of(const struct cvfs_request *r)
{
    switch (r->op ? r->in->opcode : 0) {
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case FUSE_STATX:
    case FUSE_READLINK:
    case FUSE_GETXATTR:
    /* REMOVEXATTR too, since the kernel removes capabilities before a chown. */
    case FUSE_REMOVEXATTR: return STEP_OF_PATH;
    case FUSE_OPEN:
    case FUSE_OPENDIR:
    case FUSE_CREATE:
    case FUSE_TMPFILE:
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_MKDIR:
    case FUSE_MKNOD:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2: return STEP_LAST;
    default: return STEP_OTHER;
    }
}

void cvfs_retry_note_reply(const struct cvfs_request *r, int error)
{
    const enum step step = step_of(r);
    if (step != STEP_OTHER && error == -ESTALE)
        begin_retry(r);
    else if (step == STEP_LAST && r->in->pid && is_used(r))
        end_retry(r);
}

/* ---- the files that retried lookups keep open ---- */

/* Returns whether a lookup must keep its file open, so that it is not deleted under a system call that the kernel
 * retries. A path ends in one file, so a retry keeps files of one name only, which the kernel may look up several
 * times. A read-only file need not be kept, since no call removes it. */
bool cvfs_retry_needs_pin(const struct cvfs_request *r)
{
    const struct curvine_attr *attr = &r->q.attr;
    struct cvfs_retries *t = &r->fs->retries;
    struct cvfs_retry *row = row_of(r);
    if ((!S_ISREG(attr->mode) && !S_ISLNK(attr->mode)) || attr->flags & CURVINE_READ_ONLY || !cvfs_retry_is_active(r))
        return false;
    const uint64_t name = hash_bytes(r->in->nodeid, r->a.p, r->a.n);
    pthread_mutex_lock(&t->lock);
    if (S_ISREG(attr->mode) && !row->file_name)
        row->file_name = name;
    bool needs = S_ISLNK(attr->mode) || !row->tid || row->file_name == name;
    for (struct list *e = t->pins.next; needs && e != &t->pins; e = e->next) {
        struct cvfs_pin *p = list_entry(e, struct cvfs_pin, link);
        needs = p->inode != attr->inode || p->tid != r->in->pid;
        if (!needs)
            renew_pin(t, p);
    }
    pthread_mutex_unlock(&t->lock);
    return needs;
}

int cvfs_retry_pin(struct cvfs_request *r)
{
    struct cvfs_retries *t = &r->fs->retries;
    const struct curvine_text target = r->q.op == CURVINE_READLINK ? r->q.data : (struct curvine_text){"", 0};
    struct cvfs_pin *p = malloc(sizeof(*p) + target.n);
    if (!p)
        return -ENOMEM;
    *p = (struct cvfs_pin){.inode = r->q.inode, .tid = r->in->pid, .target_bytes = target.n};
    p->release = (struct curvine_request){.op = CURVINE_RELEASE,
                                          .inode = p->inode,
                                          .file = take(r->q.file),
                                          .flags = CLIENT_RELEASE_UNAWAITED,
                                          .timeout_ms = (uint32_t)r->fs->options->deadline_ms,
                                          .done = on_released,
                                          .user = t};
    memcpy(p->target, target.p, target.n);
    list_init(&p->link);
    pthread_mutex_lock(&t->lock);
    renew_pin(t, p);
    if (++t->pin_count == 1 || t->pin_count > PINS_MAX)
        thread_wake(&t->expirer);
    pthread_mutex_unlock(&t->lock);
    return 0;
}

/* ---- results for removed inodes ---- */

static int read_pinned_target(struct cvfs_request *r)
{
    struct cvfs_retries *t = &r->fs->retries;
    char *target = (char *)r->slot + CVFS_DATA_AT;
    int result = -ESTALE;
    pthread_mutex_lock(&t->lock);
    list_for_each (e, &t->pins) {
        const struct cvfs_pin *p = list_entry(e, struct cvfs_pin, link);
        if (p->inode != r->q.inode)
            continue;
        r->q.data = (struct curvine_text){memcpy(target, p->target, p->target_bytes), p->target_bytes};
        result = 0;
    }
    pthread_mutex_unlock(&t->lock);
    return result;
}

static void set_attributes(struct curvine_request *q)
{
    struct curvine_attr *a = &q->attr;
    a->ctime_ns = clock_wall_ns();
    if (q->valid & CURVINE_SET_MODE)
        a->mode = (a->mode & S_IFMT) | (q->mode & 07777);
    if (q->valid & CURVINE_SET_UID)
        a->uid = q->uid;
    if (q->valid & CURVINE_SET_GID)
        a->gid = q->gid;
    if (q->valid & CURVINE_SET_ATIME)
        a->atime_ns = q->valid & CURVINE_SET_ATIME_NOW ? a->ctime_ns : q->atime_ns;
    if (q->valid & CURVINE_SET_MTIME)
        a->mtime_ns = q->valid & CURVINE_SET_MTIME_NOW ? a->ctime_ns : q->mtime_ns;
}

/* Serves a request for a removed inode from its last attributes. The root is excepted: a mount whose top directory is
 * removed must look broken. */
static int run_on_last_attributes(struct cvfs_request *r)
{
    struct curvine_request *q = &r->q;
    if (q->inode == r->fs->root || !cvfs_last_attrs_get(&r->fs->last_attrs, q->inode, &q->attr) ||
        (q->op != CURVINE_GETATTR && !S_ISDIR(q->attr.mode) && !cvfs_retry_is_active(r)))
        return -ESTALE;
    q->attr.nlink = q->attr.flags = 0;
    q->data = (struct curvine_text){"", 0};
    if (q->op == CURVINE_SETATTR)
        set_attributes(q);
    return q->op == CURVINE_GETXATTR || q->op == CURVINE_REMOVEXATTR ? -ENODATA : 0;
}

static int result_for_removed(struct cvfs_request *r)
{
    /* Leave ESTALE to a LOOKUP that runs another operation: it opens its file, prefetches a page, or resolves an NFS
     * file handle. */
    if (r->in->opcode == FUSE_LOOKUP && r->q.op != CURVINE_LOOKUP)
        return -ESTALE;
    switch (r->q.op) {
    case CURVINE_LOOKUP: return -ENOENT;
    case CURVINE_CREATE:
    case CURVINE_MKDIR:
    case CURVINE_MKNOD:
    case CURVINE_SYMLINK:
    case CURVINE_LINK:
    case CURVINE_UNLINK:
    case CURVINE_RMDIR:
    case CURVINE_RENAME: return cvfs_retry_is_active(r) ? -ENOENT : -ESTALE;
    /* libc treats ENOENT from readdir as the end of the listing. */
    case CURVINE_READDIR: return r->q.inode == r->fs->root ? -ESTALE : -ENOENT;
    case CURVINE_READLINK: return read_pinned_target(r);
    case CURVINE_GETATTR:
    case CURVINE_SETATTR:
    case CURVINE_GETXATTR:
    case CURVINE_LISTXATTR:
    case CURVINE_SETXATTR:
    case CURVINE_REMOVEXATTR: return run_on_last_attributes(r);
    default: return -ESTALE;
    }
}

void cvfs_retry_replace_stale(struct cvfs_request *r)
{
    r->q.result = result_for_removed(r);
    r->q.lease_ms = 0;
}

/* ---- start and stop ---- */

void cvfs_retries_init(struct cvfs_retries *t)
{
    pthread_mutex_init(&t->lock, NULL);
    list_init(&t->pins);
}

void cvfs_retries_fini(struct cvfs_retries *t)
{
    thread_join(&t->expirer);
    pthread_mutex_destroy(&t->lock);
}

int cvfs_retries_start(struct cvfs *fs)
{
    return thread_start(&fs->retries.expirer, "unpin", run_expirer, fs);
}

void cvfs_retries_stop(struct cvfs *fs)
{
    thread_join(&fs->retries.expirer);
    pthread_mutex_lock(&fs->retries.lock);
    unpin_expired(fs, UINT64_MAX);
    pthread_mutex_unlock(&fs->retries.lock);
    while (fs->retries.closing)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}
