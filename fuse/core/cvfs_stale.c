/* SPDX-License-Identifier: Apache-2.0 */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"
#include "fuse/core/cvfs_internal.h"

/* ---- which calls the kernel repeats ---- */

/* open(2) strips both flags, and fanotify does not. The second is __FMODE_NONOTIFY, which newer kernels do not send. */
#define OF_FANOTIFY (O_CLOEXEC | 0x4000000)

static uint64_t hash_of(const struct cvfs_request *r, uint64_t node, struct curvine_text name)
{
    return hash_bytes(cvfs_inode_of(r->fs, node), name.p, name.n);
}

/* What the end of the call's path leads to. 0: the call changes nothing, or the kernel would not repeat it. */
static uint64_t subject_of(const struct cvfs_request *r)
{
    const uint64_t node = r->in->nodeid;
    const uint32_t *word = r->arg; /* the flags, the valid bits or the mode */
    switch (r->in->opcode) {
    case FUSE_OPEN: /* the kernel opens for reading in many calls, such as ioctls */
        return *word & (O_ACCMODE | O_TRUNC) && !(*word & OF_FANOTIFY) ? node : 0;
    case FUSE_OPENDIR: /* `rm -r` goes on from the descriptor. The kernel's own opens have none of these flags */
        return *word & (O_DIRECTORY | O_NONBLOCK | O_NOFOLLOW) && !(*word & OF_FANOTIFY) ? node : 0;
    case FUSE_SETATTR: return *word & CVFS_FATTR_FH ? 0 : node;
    case FUSE_REMOVEXATTR: return strcmp(r->a.p, "security.capability") ? node : 0; /* that precedes other changes */
    case FUSE_SETXATTR:
    case FUSE_TMPFILE: return node;
    case FUSE_MKNOD: return S_ISSOCK(*word) ? 0 : hash_of(r, node, r->a); /* bind(2) */
    case FUSE_CREATE:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR: return hash_of(r, node, r->a);
    case FUSE_RENAME:
    case FUSE_RENAME2: return hash_of(r, ((const struct fuse_rename_in *)r->arg)->newdir, r->b);
    default: return 0;
    }
}

/* fchmod(2) and its like send no handle. Only ftruncate(2) does. */
static bool may_use_descriptor(const struct cvfs_request *r)
{
    const uint32_t opcode = r->in->opcode, *word = r->arg;
    const uint64_t inode = cvfs_inode_of(r->fs, r->in->nodeid);
    if (opcode == FUSE_SETATTR ? *word & FATTR_SIZE : opcode != FUSE_SETXATTR && opcode != FUSE_REMOVEXATTR)
        return false;
    return r->fs->state->shown_specials[inode % CVFS_SPECIALS] || cvfs_row_exists(r->fs, inode);
}

/* Such as those of the NFS server. They have no memory of their own. /proc may hide them from us. */
static bool may_be_kernel_thread(uint32_t tid)
{
    char path[32];
    struct buf status cleanup(buf_fini) = {0};
    snprintf(path, sizeof(path), "/proc/%u/status", tid);
    return file_read_whole(path, 1 << 20, &status) < 0 || !strstr((const char *)status.p, "\nVmSize:");
}

/* ---- old names ---- */

/* An old name runs out, but a call that has used it may still wait for a lock. */
static uint64_t old_until_ns(const struct cvfs *fs, uint64_t now)
{
    return now + (fs->options->entry_timeout_ms + fs->options->deadline_ms) * NS_PER_MS;
}

#define SLOW_REPLY_NS (2 * NS_PER_S) /* the kernel counts a timeout from when it handles the reply */

void cvfs_stale_init(struct cvfs_stale *s)
{
    pthread_mutex_init(&s->lock, NULL);
    for (size_t i = 0; i < CVFS_STALE_LOCKS; i++)
        pthread_mutex_init(&s->name_locks[i], NULL);
}

static _Atomic uint64_t *file_old_until(struct cvfs *fs, uint64_t inode)
{
    return &fs->stale.file_old_until_ns[hash_u64(inode) % CVFS_STALE_NAMES];
}

void cvfs_stale_shown(struct cvfs *fs, uint64_t directory, struct curvine_text name, const struct curvine_attr *attr,
                      uint64_t asked_ns)
{
    struct cvfs_stale *s = &fs->stale;
    const uint64_t hash = hash_bytes(directory, name.p, name.n), now = clock_ns();
    const uint64_t until_ns = now + fs->options->entry_timeout_ms * NS_PER_MS + SLOW_REPLY_NS;
    const bool is_file = attr && attr->mode && !S_ISDIR(attr->mode) && !S_ISLNK(attr->mode);
    struct cvfs_stale_name *n = &s->names[hash % CVFS_STALE_NAMES];
    pthread_mutex_lock(&s->name_locks[hash % CVFS_STALE_LOCKS]);
    if (is_file) {
        if (n->hash != hash)
            n->others_until_ns = n->until_ns;
        else if (n->inode != attr->inode && now < n->until_ns) /* its notice may follow */
            *file_old_until(fs, n->inode) = old_until_ns(fs, now);
        n->hash = hash;
        n->inode = attr->inode;
        n->until_ns = until_ns;
    } else {
        n->paths_until_ns = until_ns;
    }
    if (n->changed_ns >= asked_ns)
        *(is_file ? file_old_until(fs, attr->inode) : &s->paths_old_until_ns) = old_until_ns(fs, now);
    pthread_mutex_unlock(&s->name_locks[hash % CVFS_STALE_LOCKS]);
}

void cvfs_stale_changed(struct cvfs *fs, uint64_t directory, struct curvine_text name)
{
    struct cvfs_stale *s = &fs->stale;
    const uint64_t hash = hash_bytes(directory, name.p, name.n), now = clock_ns();
    struct cvfs_stale_name *n = &s->names[hash % CVFS_STALE_NAMES];
    pthread_mutex_lock(&s->name_locks[hash % CVFS_STALE_LOCKS]);
    n->changed_ns = now;
    if (now < n->paths_until_ns || now / NS_PER_MS < fs->notify.all_shown_until_ms)
        s->paths_old_until_ns = old_until_ns(fs, now);
    if (now < n->others_until_ns)
        s->files_old_until_ns = old_until_ns(fs, now);
    if (now < n->until_ns && n->hash == hash)
        *file_old_until(fs, n->inode) = old_until_ns(fs, now);
    pthread_mutex_unlock(&s->name_locks[hash % CVFS_STALE_LOCKS]);
}

static bool may_be_old_file(const struct cvfs_request *r, uint64_t node)
{
    return r->start_ns < r->fs->stale.files_old_until_ns ||
           r->start_ns < *file_old_until(r->fs, cvfs_inode_of(r->fs, node));
}

static bool may_use_old_name(const struct cvfs_request *r)
{
    if (r->start_ns < r->fs->stale.paths_old_until_ns)
        return true;
    switch (r->in->opcode) {
    case FUSE_OPEN:
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR: return may_be_old_file(r, r->in->nodeid);
    case FUSE_LINK: return may_be_old_file(r, ((const struct fuse_link_in *)r->arg)->oldnodeid);
    default: return false; /* it sends the node of a directory, and the master looks up the names in it */
    }
}

/* ---- threads ---- */

/* Locked. Its entry, or else the one that is needed least. */
static struct cvfs_stale_thread *place_of(struct cvfs_stale *s, uint32_t tid)
{
    struct cvfs_stale_thread *set = s->threads[tid % CVFS_STALE_SETS], *least = set;
    for (struct cvfs_stale_thread *t = set; t < set + CVFS_STALE_WAYS; t++) {
        if (t->tid == tid)
            return t;
        if (t->repeats == least->repeats ? t->refused_ns < least->refused_ns : least->repeats)
            least = t;
    }
    return least;
}

/* Locked. Returns the new end. */
static uint64_t watch(struct cvfs *fs)
{
    struct cvfs_stale *s = &fs->stale;
    const uint64_t now = clock_ns();
    const uint64_t until_ns = old_until_ns(fs, now);
    if (!cvfs_stale_watches(s, now))
        memset(s->threads, 0, sizeof(s->threads));
    s->watches_until_ns = max(until_ns, (uint64_t)s->watches_until_ns);
    return until_ns;
}

void cvfs_stale_begin(struct cvfs *fs, uint64_t work)
{
    pthread_mutex_lock(&fs->stale.lock);
    fs->stale.work = max(fs->stale.work, work);
    fs->stale.begun_ns = clock_ns();
    fs->stale.refuses_until_ns = watch(fs);
    pthread_mutex_unlock(&fs->stale.lock);
}

/* Locked. If the walk itself got ESTALE, the call may have been a stat(2), and its file may have lost the name since. */
static bool is_repetition(const struct cvfs_request *r, const struct cvfs_stale_thread *t, uint64_t subject)
{
    if (t->walked && subject == t->node && t->looked_ns < r->fs->stale.begun_ns &&
        t->looked_ns <= r->fs->stale.names[t->name % CVFS_STALE_NAMES].changed_ns)
        return false;
    return t->repeats && (subject == t->refused || subject == t->name || subject == t->node);
}

bool cvfs_stale_refuses(const struct cvfs_request *r)
{
    struct cvfs_stale *s = &r->fs->stale;
    const uint64_t subject = subject_of(r);
    if (!r->in->pid) /* we cannot tell the threads of another pid namespace apart */
        return false;
    if ((!subject && r->in->opcode != FUSE_OPEN) || r->fs->state->is_upper_layer)
        return false;
    pthread_mutex_lock(&s->lock);
    struct cvfs_stale_thread *t = place_of(s, r->in->pid);
    bool is_safe = !subject || r->start_ns >= s->refuses_until_ns || !may_use_old_name(r);
    if (t->tid == r->in->pid) {
        is_safe |= t->clean_work == s->work || is_repetition(r, t, subject);
        t->repeats = false;
        if (is_safe && r->fs->notify.listener.finished[LISTEN_NAMES] >= s->work)
            t->clean_work = s->work;
    }
    pthread_mutex_unlock(&s->lock);
    return !is_safe && !may_use_descriptor(r) && !may_be_kernel_thread(r->in->pid);
}

/* After a missing name, the repetition either creates that name, or ends without a request. */
void cvfs_stale_looked_up(const struct cvfs_request *r, const struct fuse_entry_out *entry)
{
    struct cvfs_stale *s = &r->fs->stale;
    const uint64_t name = hash_of(r, r->in->nodeid, r->a);
    pthread_mutex_lock(&s->lock);
    struct cvfs_stale_thread *t = place_of(s, r->in->pid);
    if (t->tid == r->in->pid && t->repeats) {
        t->repeats = !t->name || t->node || t->name == name;
        t->looked_ns = r->start_ns;
        t->name = name;
        t->node = entry ? entry->nodeid : 0;
        t->refused = t->node ? t->refused : 0;
    }
    pthread_mutex_unlock(&s->lock);
}

void cvfs_stale_refused(const struct cvfs_request *r)
{
    struct cvfs_stale *s = &r->fs->stale;
    const uint32_t opcode = r->in->opcode;
    const bool walks =
        opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR || opcode == FUSE_READLINK;
    const struct cvfs_stale_thread t = {
        .tid = r->in->pid, .repeats = true, .walked = walks, .refused_ns = r->start_ns, .refused = subject_of(r)};
    if (!t.tid || !(t.refused || walks))
        return;
    pthread_mutex_lock(&s->lock);
    watch(r->fs);
    *place_of(s, t.tid) = t;
    pthread_mutex_unlock(&s->lock);
}
