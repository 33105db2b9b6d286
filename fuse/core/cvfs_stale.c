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

static uint64_t hash_of(uint64_t node, struct curvine_text name)
{
    return hash_bytes(node, name.p, name.n);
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
    case FUSE_MKNOD: return S_ISSOCK(*word) ? 0 : hash_of(node, r->a); /* bind(2) */
    case FUSE_CREATE:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR: return hash_of(node, r->a);
    case FUSE_RENAME:
    case FUSE_RENAME2: return hash_of(((const struct fuse_rename_in *)r->arg)->newdir, r->b);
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

/* Locked. Returns the new end. The old names run out, but a call that has used one may still wait for a lock. */
static uint64_t watch(struct cvfs *fs)
{
    struct cvfs_stale *s = &fs->stale;
    const uint64_t now = clock_ns();
    const uint64_t until_ns = now + (fs->options->entry_timeout_ms + fs->options->deadline_ms) * NS_PER_MS;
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
    if (!t->refused && subject == t->node && t->looked_ns < r->fs->stale.begun_ns &&
        t->looked_ns <= cvfs_touched_ns(r->fs, cvfs_inode_of(r->fs, subject)))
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
    bool is_safe = !subject || r->start_ns >= s->refuses_until_ns;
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
    const uint64_t name = hash_of(r->in->nodeid, r->a);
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
    const struct cvfs_stale_thread t = {
        .tid = r->in->pid, .repeats = true, .refused_ns = r->start_ns, .refused = subject_of(r)};
    const uint32_t opcode = r->in->opcode;
    const bool walks =
        opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR || opcode == FUSE_READLINK;
    if (!t.tid || !(t.refused || walks))
        return;
    pthread_mutex_lock(&s->lock);
    watch(r->fs);
    *place_of(s, t.tid) = t;
    pthread_mutex_unlock(&s->lock);
}
