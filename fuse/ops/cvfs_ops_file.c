/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers that open, write and close files. A WRITE goes to the library from the slot, where the kernel put it. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "attachment/special_name.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/io_order.h"
#include "base/log.h"
#include "client/client_open_file.h"
#include "client/session/client_report.h"
#include "fuse/ops/cvfs_ops.h"
#include "wire/meta_flags.h"

#define CHECKED_BYTES (256u << 10)
#define CHECKED_NS    (300 * NS_PER_S)

static void begin(struct cvfs_request *r, enum curvine_op op)
{
    r->q.op = op;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
}

static void respond_with_error(struct cvfs_request *r)
{
    /* After the cluster has refused writes, the file is shorter than the kernel believes, so lower the kernel's size.
     * Do not try that after other errors: without a leader, the probe that lowers it (cvfs_probe.h) would only keep the
     * mount busy. */
    if (r->q.result == -CV_STALE_EPOCH)
        cvfs_size_lower_soon(r->fs, r->q.inode);
    cvfs_reply_error(r, r->q.result);
}

/* ---- opening ---------------------------------------------------------------------------------------------------- */

static bool writes(uint32_t flags)
{
    return (flags & O_ACCMODE) != O_RDONLY;
}

/* Returns whether the handle's appends bypass the page cache. In that cache the kernel would split an append at a
 * page's end, and another host's append could land in between. It would also keep the bytes where it believes the
 * end to be. Before Linux 6.6, such a descriptor has no shared mappings. */
static bool appends_directly(uint32_t flags)
{
    return flags & O_APPEND && writes(flags);
}

/* Returns whether a new file comes from mkstemp() or the like, and is to be renamed. Such a file is opened for reading
 * too, but is seldom read. It may be mapped, though. */
static bool is_temporary(const struct cvfs_request *r, uint32_t flags)
{
    return r->in->opcode == FUSE_CREATE && flags & O_EXCL && writes(flags) &&
           r->fs->features & CVFS_DIRECT_IO_ALLOW_MMAP &&
           special_name_is(SPECIAL_TEMPORARY, (struct text){r->a.p, r->a.n});
}

/* Returns whether the handle bypasses the page cache because the file is empty and only written; the next open would
 * drop its pages anyway. Set-id bits and capabilities need the kernel's usual path, which removes them. */
static bool fills_directly(const struct cvfs_request *r, uint32_t flags)
{
    const struct curvine_attr *attr = &r->q.attr;
    return ((flags & O_ACCMODE) == O_WRONLY || is_temporary(r, flags)) && !(flags & O_DIRECT) && attr->size == 0 &&
           !(attr->mode & (S_ISUID | S_ISGID)) && !(attr->flags & CURVINE_HAS_XATTR);
}

/* Returns how the kernel may use its page cache. O_DIRECT bypasses it both ways, so that reads do not fill it. */
static uint32_t open_flags(const struct cvfs *fs, const struct cvfs_handle *h, bool keep)
{
    uint32_t flags = h->flags;
    /* With O_DIRECT, passthrough would read the disk unchecked, so those reads come to us. So do the reads of a file
     * whose attachment has become writable since its first open. */
    if (h->backing)
        return CVFS_FOPEN_PASSTHROUGH | CVFS_FOPEN_NOFLUSH |
               (flags & O_DIRECT || !h->read_only ? CVFS_FOPEN_DIRECT_IO : 0);
    uint32_t out = keep ? CVFS_FOPEN_KEEP_CACHE : 0;
    if (!writes(flags))
        out |= CVFS_FOPEN_NOFLUSH;
    if ((flags & O_DIRECT && fs->features & CVFS_DIRECT_IO_ALLOW_MMAP) || h->around_pages)
        out |= CVFS_FOPEN_DIRECT_IO;
    if (out & CVFS_FOPEN_DIRECT_IO && writes(flags) &&
        !h->around_pages) /* writes that extend the file still go one by one */
        out |= CVFS_FOPEN_PARALLEL_DIRECT_WRITES;
    return out;
}

/* Decides when the handle updates the access time. Reads from pages that the kernel has kept never reach us, so a
 * read-only open of such a file counts as a read. */
static void note_access(struct cvfs_request *r, struct cvfs_handle *h, bool keep)
{
    struct cvfs_atimes *a = &r->fs->atimes;
    bool moves = a->files && !(h->flags & O_NOATIME) && cvfs_atime_moves(a, &r->q.attr, clock_wall_ns());
    if (moves && keep && !writes(h->flags) && r->q.attr.size) {
        cvfs_atime_note(a, h->inode);
        moves = a->strict;
    }
    atomic_store_explicit(&h->moves_atime, moves, memory_order_relaxed);
}

static void close_backing(const struct cvfs *fs, int32_t id)
{
    if (id && ioctl(fs->config.fd, CVFS_IOC_BACKING_CLOSE, &id) < 0)
        log_warn(-errno, "close backing file %d", id);
}

/* Registers a file for the kernel's passthrough. Returns its backing id; 0: the kernel refuses the file. */
static int32_t open_backing(struct cvfs *fs, int fd)
{
    int id = ioctl(fs->config.fd, CVFS_IOC_BACKING_OPEN, &(struct cvfs_backing_map){.fd = fd});
    if (id < 0 && (errno == EPERM || errno == ELOOP) && !atomic_exchange(&fs->passes_nothing, true))
        log_info("no passthrough: %s",
                 errno == EPERM ? "it needs CAP_SYS_ADMIN" : "the worker's directory is on a stacked file system");
    return max(id, 0);
}

/* Decides whether the handle uses passthrough. whole_fd: a file with the whole content, or -1. A writer is refused:
 * through a backing file it would change the worker's file, whatever its mode. */
static int choose_backing(struct cvfs *fs, struct cvfs_handle *h, int whole_fd)
{
    int32_t offered = whole_fd < 0 ? 0 : open_backing(fs, whole_fd);
    h->backing = cvfs_node_choose(&fs->nodes, h->inode, offered, false);
    if (h->backing != offered)
        close_backing(fs, offered);
    if (!h->backing || !writes(h->flags))
        return 0;
    close_backing(fs, cvfs_node_close(&fs->nodes, h->inode, h->flags));
    return -ETXTBSY;
}

static uint32_t truncator_of_open(const struct cvfs_request *r)
{
    return (uint32_t)r->in->unique | CVFS_CALLER_OPENS;
}

/* Makes a handle for the file that r->q has opened. */
static int handle_for(struct cvfs_request *r, uint32_t flags, int whole_fd, struct fuse_open_out *out)
{
    struct cvfs *fs = r->fs;
    struct cvfs_handle *h;
    bool keep = false;
    int error = cvfs_handle_new(&fs->handles, &out->fh, &h);
    if (error < 0)
        return error;
    h->inode = r->q.attr.inode;
    h->flags = flags;
    h->truncator = flags & O_TRUNC && r->in->opcode == FUSE_OPEN ? truncator_of_open(r) : 0;
    h->closer = (struct cvfs_closer){.opener = r->in->pid,
                                     .follows_writers = r->q.attr.flags & ATTR_CLOSE_SAVES,
                                     .truncated = r->q.created || flags & O_TRUNC};
    h->read_only = r->q.attr.flags & CURVINE_READ_ONLY;
    error = cvfs_node_open(&fs->nodes, &r->q.attr, flags, &keep);
    if (error == 0 && fs->features & CVFS_PASSTHROUGH)
        error = choose_backing(fs, h, whole_fd);
    if (error < 0) {
        cvfs_handle_release(&fs->handles, out->fh);
        return error;
    }
    cvfs_note_plain(fs, &r->q.attr, r->start_ns, r->q.lease_ms);
    h->around_pages = appends_directly(flags) || fills_directly(r, flags) ||
                      (fs->options->direct_io && !h->read_only) || cvfs_size_reads_directly(fs, &r->q.attr, flags);
    h->is_unread = is_temporary(r, flags);
    h->file = r->q.file;
    if (h->file && !h->read_only && cvfs_touched_ns(fs, h->inode) >= r->start_ns) {
        struct cvfs_eof *e = cvfs_node_lock(&fs->nodes, h->inode);
        if (e) /* a write may have ended since the library took the size, when no reader existed to note it */
            cvfs_eof_may_reach(e, curvine_file_size(h->file));
        cvfs_node_unlock(&fs->nodes, h->inode);
    }
    h->opening = keep ? 0 : r->q.attr.version;
    note_access(r, h, keep || h->backing);
    cvfs_row_open(r, out->fh, h, r->q.attr.mode);
    out->open_flags = open_flags(fs, h, keep);
    /* We need the FLUSH, since closing any descriptor of a file ends the fcntl locks on it. */
    if (h->file && client_file_had_locks(h->file))
        out->open_flags &= ~CVFS_FOPEN_NOFLUSH;
    memcpy((char *)(out + 1) - sizeof(h->backing), &h->backing, sizeof(h->backing));
    if (h->backing)
        cvfs_add(fs, opens_passed, 1);
    else if (keep)
        cvfs_add(fs, opens_kept, 1);
    else
        cvfs_add(fs, opens_fresh, 1);
    return 0;
}

static void fail_after_release(struct cvfs_request *r)
{
    cvfs_reply_error(r, -(int)r->scratch);
}

/* Releases a file that the library has opened, and fails the request with `error`. */
static void release_and_fail(struct cvfs_request *r, int error)
{
    r->scratch = (uint64_t)-error;
    r->q.op = CURVINE_RELEASE;
    r->q.inode = r->q.attr.inode;
    cvfs_submit(r, fail_after_release);
}

static void send_opened(struct cvfs_request *r)
{
    cvfs_reply_data(r, &r->opened, sizeof(r->opened));
}

/* Responds to an open after its check of the kernel's size of the file. If no probe reaches the mount, the first READ
 * will lower that size. If nobody else has the file open, we first drop its pages, so that this READ need not wait for
 * earlier invalidations (cvfs_eof.h). */
static void size_checked(struct cvfs_request *r)
{
    cvfs_node_lock(&r->fs->nodes, r->q.inode);
    const bool is_alone = cvfs_node_opens(&r->fs->nodes, r->q.inode) == 1;
    cvfs_node_unlock(&r->fs->nodes, r->q.inode);
    if (is_alone && cvfs_size_is_unreachable(r->fs))
        cvfs_forget_pages(r, 0, send_opened);
    else
        send_opened(r);
}

/* May the kernel's size be larger than that of the file? */
static bool kernel_size_may_be_too_large(struct cvfs_request *r)
{
    const uint64_t size = max(r->q.attr.size, r->q.file ? curvine_file_size(r->q.file) : 0);
    const struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, r->q.inode);
    const bool doubts = e && e->size_max > size;
    cvfs_node_unlock(&r->fs->nodes, r->q.inode);
    return doubts;
}

/* Responds to an OPEN or CREATE. If the kernel does not take the response, because its caller was killed, it still
 * sends a RELEASE by itself. */
static void reply_opened(struct cvfs_request *r)
{
    struct fuse_open_out out = {};
    bool has_changed = false;
    int whole_fd = r->q.op == CURVINE_ADVISE && clock_ns() < r->mlock.until_ns ? r->mlock.fd : -1;
    int error = handle_for(r, (uint32_t)r->scratch, whole_fd, &out);
    if (r->q.op == CURVINE_GETATTR)
        close_backing(r->fs, cvfs_node_close(&r->fs->nodes, r->q.inode, O_RDONLY));
    if (error == 0 && r->q.op == CURVINE_READ && r->q.result > 0 && !(r->scratch & O_DIRECT))
        cvfs_node_set_checked(&r->fs->nodes, r->q.attr.inode, r->start_ns);
    if (r->scratch & O_TRUNC)
        cvfs_touch(r->fs, r->q.attr.inode);
    else if (!(out.open_flags & CVFS_FOPEN_KEEP_CACHE) && !is_delegation_handle(r->q.handle, r->q.inode))
        has_changed = cvfs_notify_opened(r->fs, &r->q.attr);
    const bool reads =
        (r->scratch & O_ACCMODE) != O_WRONLY && !(r->scratch & O_TRUNC) && !(r->q.attr.flags & CURVINE_READ_ONLY);
    r->opened = out;
    if (error < 0)
        release_and_fail(r, error);
    else if (reads && (kernel_size_may_be_too_large(r) || (has_changed && r->fs->sizes.is_old_kernel)))
        cvfs_size_check(r, r->q.inode, size_checked);
    else
        send_opened(r);
}

static void on_second_lookup(struct cvfs_request *r)
{
    if (r->q.result >= 0)
        return reply_opened(r);
    close_backing(r->fs, cvfs_node_close(&r->fs->nodes, r->q.inode, O_RDONLY));
    release_and_fail(r, r->q.result);
}

/* Responds to an open. The notice of another host's change may have arrived while the open was in flight. The file had
 * no reader here then, so we dropped no pages and did not raise the kernel's size. In that case we request the
 * attributes again, and count the file as open for reading until they come. */
static void respond_to_open(struct cvfs_request *r)
{
    bool keep;
    if (r->q.attr.flags & CURVINE_READ_ONLY || r->scratch & O_TRUNC)
        return reply_opened(r);
    /* Treat the kernel's size as unknown after a recent notice. That may have made the kernel ignore the attributes
     * that it requested for this open. */
    if (cvfs_notify_received_since(r->fs, r->q.inode, r->start_ns - CVFS_STALL_NS) && r->q.file &&
        !client_file_only_grew(r->q.file))
        cvfs_node_doubt_size(&r->fs->nodes, r->q.inode);
    if ((r->scratch & O_ACCMODE) == O_WRONLY || !cvfs_notify_received_since(r->fs, r->q.inode, r->start_ns))
        return reply_opened(r);
    if (cvfs_node_open(&r->fs->nodes, &r->q.attr, O_RDONLY, &keep) < 0)
        return release_and_fail(r, -ENOMEM);
    r->q.op = CURVINE_GETATTR;
    r->q.flags = 0;
    cvfs_submit(r, on_second_lookup);
}

static void force_kernel_lookup(struct cvfs_request *r)
{
    release_and_fail(r, -ESTALE);
}

/* Continues an open after its trial read. If the object behind the name was replaced or removed, ESTALE makes the
 * kernel look the name up again, and open the new one. It does so only once. So we first query the leader, whose
 * response follows its notice of the change. Other errors are left for the program's reads. */
static void on_first_read(struct cvfs_request *r)
{
    if (r->q.result != -CV_STALE_IDENTITY)
        return respond_to_open(r);
    r->q.op = CURVINE_GETATTR;
    r->q.flags = 0;
    cvfs_submit(r, force_kernel_lookup);
}

static bool was_read_lately(const struct cvfs_request *r)
{
    const uint64_t checked_ns = r->scratch & O_DIRECT ? 0 : cvfs_node_checked_ns(&r->fs->nodes, r->q.attr.inode);
    return checked_ns && r->start_ns < checked_ns + CHECKED_NS;
}

/* Returns whether an open may skip the read that checks whether its object was replaced. It may for a small
 * read-only file that was checked lately. The kernel or a worker still has that, so the check would cost more than
 * reading it. */
static bool was_checked(const struct cvfs_request *r)
{
    return r->q.attr.flags & CURVINE_READ_ONLY && r->q.attr.size <= CHECKED_BYTES && was_read_lately(r);
}

static void open_ordinarily(struct cvfs_request *r)
{
    r->q.op = CURVINE_OPEN;
    r->q.flags = 0;
    if (writes((uint32_t)r->scratch) || !r->q.file || !client_file_needs_store(r->q.file) || was_checked(r)) {
        respond_to_open(r);
        return;
    }
    r->q.op = CURVINE_READ;
    /* Do not fetch all of a large file that was read lately, since the kernel may have its data. */
    r->q.flags = r->q.attr.size > CHECKED_BYTES && was_read_lately(r) ? 0 : CLIENT_READ_FIRST;
    r->q.offset = 0;
    r->q.length = 1;
    r->q.buffer = &r->first;
    cvfs_submit(r, on_first_read);
}

static void on_whole_confirmed(struct cvfs_request *r)
{
    if (r->q.result < 0 || !r->mlock.until_ns)
        open_ordinarily(r);
    else
        respond_to_open(r);
}

/* Continues an open after the attempt to lock its file. We ask the worker again, because it may have read a page from
 * the disk before the lock. That also takes us back to the library's thread. We will not see the reads, so a newly
 * locked file counts as read once, as if the kernel had filled its page cache. */
static void on_mlocked(struct cvfs_mlock_call *call, int result)
{
    struct cvfs_request *r = container_of(call, struct cvfs_request, mlock);
    if (result < 0 && result != -ENODATA && !atomic_exchange(&r->fs->mlock.has_logged, true))
        log_info("no passthrough for inode %llu, which cannot be locked in memory: %s",
                 (unsigned long long)call->order.inode,
                 result == -ENOSPC                       ? "half of the memory would be locked"
                 : result == -EACCES                     ? "/proc does not show the program's mappings"
                 : result == -ENOMEM || result == -EPERM ? "that needs CAP_IPC_LOCK"
                                                         : cv_error_text(result));
    if (result < 0)
        call->until_ns = 0;
    if (result == 1)
        client_report_read(r->fs->client, call->order.inode, call->order.bytes);
    cvfs_add(r->fs, opens_unlocked, result < 0);
    cvfs_submit(r, on_whole_confirmed);
}

static void on_whole_found(struct cvfs_request *r)
{
    if (r->q.result < 0)
        return open_ordinarily(r);
    r->mlock = (struct cvfs_mlock_call){{r->q.attr.inode, r->q.attr.size, r->in->pid, r->fs->device, r->q.size},
                                        client_file_whole(r->q.file),
                                        on_mlocked};
    cvfs_mlock_call(&r->fs->mlock, &r->mlock);
}

/* Returns whether the file may use passthrough. That cannot be revoked, so it is only for files that never change. For
 * an inode that is already open, the choice is made. */
static bool may_use_passthrough(struct cvfs_request *r)
{
    const struct curvine_attr *attr = &r->q.attr;
    return r->fs->features & CVFS_PASSTHROUGH && !atomic_load(&r->fs->passes_nothing) && r->q.file &&
           !writes((uint32_t)r->scratch) && !(r->scratch & O_DIRECT) && attr->flags & CURVINE_READ_ONLY &&
           attr->size >= CLIENT_WHOLE_BYTES_MIN && !cvfs_node_mode(&r->fs->nodes, attr->inode);
}

static void opened(struct cvfs_request *r)
{
    if (r->scratch & O_TRUNC)
        cvfs_node_truncated(&r->fs->nodes, r->q.inode, truncator_of_open(r), r->q.result < 0 ? NULL : &r->q.attr);
    if (r->q.result < 0)
        return cvfs_reply_error(r, r->q.result);
    if (!may_use_passthrough(r))
        return open_ordinarily(r);
    r->q.op = CURVINE_ADVISE;
    r->q.flags = CLIENT_ADVISE_WHOLE;
    cvfs_submit(r, on_whole_found);
}

/* Refuses to open a passthrough file for writing. The leader usually does that itself, with EROFS. */
static void refuse_writer(struct cvfs_request *r)
{
    if (r->q.result < 0)
        cvfs_reply_error(r, r->q.result);
    else
        release_and_fail(r, -ETXTBSY);
}

void cvfs_op_open(struct cvfs_request *r)
{
    const struct fuse_open_in *in = r->arg;
    begin(r, CURVINE_OPEN);
    if (r->fs->features & CVFS_PASSTHROUGH && (writes(in->flags) || in->flags & O_TRUNC) &&
        cvfs_node_is_passed(&r->fs->nodes, r->q.inode)) {
        r->q.flags = O_WRONLY; /* O_TRUNC must not take effect */
        return cvfs_submit(r, refuse_writer);
    }
    r->q.flags = in->flags & ~(uint32_t)(O_CREAT | O_EXCL | O_NOCTTY);
    r->scratch = in->flags;
    if (in->flags & O_TRUNC)
        cvfs_node_truncating(&r->fs->nodes, r->q.inode, r->in->unique);
    cvfs_submit(r, opened);
}

/* Responds to a CREATE. The kernel creates a name that it believes free. If another host has made a symlink, fifo or
 * device there since, we have nothing to open. ESTALE makes the kernel look the name up again, and handle that kind of
 * file itself. */
static void created(struct cvfs_request *r)
{
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out = {};
    int error = r->q.result;
    if (error < 0) {
        cvfs_reply_error(r, error == -ELOOP ? -ESTALE : error);
        return;
    }
    error = S_ISREG(r->q.attr.mode) ? handle_for(r, (uint32_t)r->scratch, -1, &out.open) : -ESTALE;
    cvfs_touch(r->fs, r->q.attr.inode);
    if (error < 0) {
        release_and_fail(r, error);
        return;
    }
    cvfs_fill_entry(r, r->q.name, &r->q.attr, r->start_ns, r->q.lease_ms, &out.entry);
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_op_create(struct cvfs_request *r)
{
    const struct fuse_create_in *in = r->arg;
    begin(r, CURVINE_CREATE);
    cvfs_entries_own_change(&r->fs->entries, r->q.inode, r->start_ns);
    r->q.name = r->a;
    r->q.mode = in->mode;
    r->q.umask = in->umask;
    r->q.flags = in->flags;
    r->scratch = in->flags;
    cvfs_submit(r, created);
}

void cvfs_op_tmpfile(struct cvfs_request *r)
{
    const struct fuse_create_in *in = r->arg;
    begin(r, CURVINE_CREATE);
    r->q.mode = in->mode;
    r->q.umask = in->umask;
    r->scratch = r->q.flags = (in->flags & ~(uint32_t)O_TMPFILE) | OPEN_UNNAMED;
    cvfs_submit(r, created);
}

/* ---- closing ---------------------------------------------------------------------------------------------------- */

struct cvfs_handle *cvfs_file_handle(struct cvfs_request *r, uint64_t number)
{
    struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, number);
    if (!h || !h->file) {
        cvfs_reply_error(r, -EBADF);
        return NULL;
    }
    if (h->truncator)
        cvfs_node_returned(&r->fs->nodes, h->inode, atomic_exchange(&h->truncator, 0));
    const uint64_t version = h->opening;
    if (version) {
        h->opening = 0;
        cvfs_node_opened(&r->fs->nodes, h->inode, version);
    }
    r->handle = h;
    return h;
}

static void released(struct cvfs_request *r)
{
    cvfs_touch(r->fs, r->q.inode);
    cvfs_row_close(r->fs, ((const struct fuse_release_in *)r->arg)->fh);
    cvfs_reply_error(r, r->q.result);
}

static void release_handle(struct cvfs_request *r)
{
    const struct fuse_release_in *in = r->arg;
    struct cvfs_handle *h = r->handle;
    begin(r, CURVINE_RELEASE);
    cvfs_node_returned(&r->fs->nodes, h->inode, (uint32_t)in->fh | CVFS_CALLER_HANDLE);
    r->q.flags = CLIENT_RELEASE_UNAWAITED;
    r->q.file = atomic_exchange(&h->file, NULL);
    cvfs_row_forget_backing(r->fs, in->fh);
    close_backing(r->fs, cvfs_node_close(&r->fs->nodes, h->inode, h->flags));
    cvfs_submit(r, released);
}

/* Returns whether h is the last handle of a model that programs have loaded into the mount's page cache. */
static bool ends_load(struct cvfs *fs, const struct cvfs_handle *h)
{
    if (!h->file || writes(h->flags) || h->flags & O_DIRECT || h->around_pages || h->backing ||
        !client_file_was_loaded(h->file))
        return false;
    cvfs_node_lock(&fs->nodes, h->inode);
    const bool is_last = cvfs_node_opens(&fs->nodes, h->inode) == 1;
    cvfs_node_unlock(&fs->nodes, h->inode);
    return is_last;
}

static void on_load_ended(struct cvfs_request *r)
{
    if (r->q.flags == CLIENT_ADVISE_GATHERED && r->q.result == 0)
        cvfs_forget_pages(r, 0, release_handle);
    else
        release_handle(r);
}

/* After the load of a model, the page cache keeps the copy that the next open will read. That is the worker's if the
 * file can be passed through, and otherwise the mount's. */
void cvfs_op_release(struct cvfs_request *r)
{
    const struct fuse_release_in *in = r->arg;
    struct cvfs *fs = r->fs;
    const struct cvfs_handle *h = cvfs_file_handle(r, in->fh);
    if (!h)
        return;
    IO_RECEIVED(); /* tells ThreadSanitizer that the kernel sends RELEASE after the last response to a READ */
    if (!ends_load(fs, h))
        return release_handle(r);
    const bool passes = h->read_only && fs->features & CVFS_PASSTHROUGH && !fs->passes_nothing && !fs->mlock.has_logged;
    begin(r, CURVINE_ADVISE);
    r->q.file = h->file;
    r->q.flags = passes ? CLIENT_ADVISE_GATHERED : CLIENT_ADVISE_DELIVERED;
    cvfs_submit(r, on_load_ended);
}

void cvfs_op_flush(struct cvfs_request *r)
{
    struct cvfs_handle *h = cvfs_file_handle(r, ((const struct fuse_flush_in *)r->arg)->fh);
    if (!h)
        return;
    if (!writes(h->flags) && !client_file_had_locks(h->file)) {
        cvfs_reply_error(r, 0);
        return;
    }
    begin(r, CURVINE_FLUSH);
    cvfs_node_returned(&r->fs->nodes, h->inode, r->in->pid);
    r->q.flags = cvfs_closer_flush(&h->closer, r->in->pid, h->inode);
    r->q.inode2 = ((const struct fuse_flush_in *)r->arg)->lock_owner;
    r->q.file = h->file;
    cvfs_submit(r, respond_with_error);
}

void cvfs_op_fsync(struct cvfs_request *r)
{
    const struct fuse_fsync_in *in = r->arg;
    struct cvfs_handle *h = cvfs_file_handle(r, in->fh);
    if (!h)
        return;
    begin(r, CURVINE_FSYNC);
    r->q.file = h->file;
    r->q.flags = cvfs_closer_sync(&h->closer, r->in->pid) ?: (in->fsync_flags & FUSE_FSYNC_FDATASYNC ? 1 : 0);
    cvfs_submit(r, respond_with_error);
}

/* ---- writing ---------------------------------------------------------------------------------------------------- */

/* Fails a WRITE. The kernel splits a long write into several requests, and turns the error of a later one into a
 * short count (fuse_direct_io). The program then appends the rest again. If those bytes may be in the file already,
 * we store the error, so that this next append fails with it. */
void cvfs_write_fail(struct cvfs_request *r, int code)
{
    const struct fuse_write_in *in = r->arg;
    const int error = cv_error_errno(code);
    const bool was_refused = r->q.op == CURVINE_WRITE && (error == ENOSPC || error == EDQUOT || error == EFBIG ||
                                                          error == EPERM || error == ESTALE);
    struct cvfs_handle *h = cvfs_is_append(r) && !was_refused ? cvfs_handle_get(&r->fs->handles, in->fh) : NULL;
    if (h && error != ECANCELED) /* with ECANCELED the caller is dead */
        (void)cvfs_row_swap_append_error(r->fs, in->fh, code);
    cvfs_reply_error(r, code);
}

static bool is_through_pages(const struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    return !r->handle->around_pages && !(in->flags & O_DIRECT) && !(in->write_flags & CVFS_WRITE_CACHE);
}

/* Returns the thread that waits for the write, or 0. A write that bypasses the page cache may be asynchronous. */
static uint32_t waiting_writer(const struct cvfs_request *r)
{
    return r->slot && is_through_pages(r) ? r->in->pid : 0;
}

static void reply_written(struct cvfs_request *r)
{
    const struct fuse_write_out out = {.size = (uint32_t)r->scratch};
    struct cvfs_waiters *waiters = r->slot ? NULL : &r->fs->waiters;
    cvfs_node_wrote(&r->fs->nodes, r->q.inode, r->q.offset + r->scratch,
                    (struct cvfs_call){waiting_writer(r), r->in->unique});
    cvfs_waiter_reply(r, 0, &out, sizeof(out));
    if (waiters)
        waiters->writes--;
}

static bool extension_exposes_zeros(struct cvfs_request *r, uint64_t end)
{
    struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, r->q.inode);
    const bool uncovers = e && cvfs_eof_extend(e, end);
    cvfs_node_unlock(&r->fs->nodes, r->q.inode);
    return uncovers;
}

/* Responds to a write after its old pages were dropped. It drops them once more if a reader has found a shorter end
 * since, because another host truncated the file after the write. */
static void on_pages_dropped(struct cvfs_request *r)
{
    if (extension_exposes_zeros(r, r->q.offset + r->scratch))
        cvfs_forget_pages(r, r->q.offset, reply_written);
    else
        reply_written(r);
}

void cvfs_write_drop_pages(struct cvfs_request *w)
{
    const union cvfs_waiter_arg *arg = w->arg;
    w->fs->waiters.writes++;
    w->q.inode = cvfs_inode_of(w->fs, w->in->nodeid);
    w->q.offset = arg->written.offset;
    w->scratch = arg->written.bytes;
    cvfs_forget_pages(w, arg->written.offset, on_pages_dropped);
}

/* Invalidates the pages of a write of r->scratch bytes that bypassed the page cache. A reader on this host may have old
 * pages, or zeros where the new bytes are. */
static void drop_old_pages(struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    bool is_read = r->handle->around_pages && !(in->write_flags & CVFS_WRITE_CACHE) && r->scratch &&
                   cvfs_node_appended(&r->fs->nodes, r->q.inode, r->handle->is_unread);
    if (r->q.result < 0) {
        if (is_read)
            cvfs_forget_content(r->fs, r->q.inode, CVFS_EOF_NONE);
        return cvfs_write_fail(r, r->q.result);
    }
    cvfs_add(r->fs, write_bytes, r->scratch);
    if (!is_read)
        return reply_written(r);
    struct cvfs_request *w =
        cvfs_waiter_new(r, &(union cvfs_waiter_arg){.written = {r->q.offset, (uint32_t)r->scratch}});
    if (!w)
        return cvfs_forget_pages(r, r->q.offset, on_pages_dropped);
    cvfs_write_drop_pages(w);
    cvfs_request_end(r);
}

static void respond_to_write(struct cvfs_request *r)
{
    cvfs_forget_await_unpaused(r, waiting_writer(r), drop_old_pages);
}

/*
 * Do we have to sync this write before we respond? O_SYNC, O_DSYNC, RWF_DSYNC and RWF_SYNC come with every WRITE; the
 * mount option "sync" does not. After a write through the page cache the kernel sends an FSYNC. It sends none after a
 * write that bypasses the cache: not when the file was opened with FOPEN_DIRECT_IO, and, on any file, not for
 * asynchronous writes (io_uring, io_submit).
 */
static bool syncs_itself(const struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    bool direct = (in->flags | r->handle->flags) & O_DIRECT || r->handle->around_pages;
    return (in->flags & O_DSYNC || r->fs->sync) && direct && !(in->write_flags & CVFS_WRITE_CACHE);
}

static void written(struct cvfs_request *r)
{
    cvfs_locked_end(r);
    if (r->q.result < 0)
        return cvfs_write_fail(r, r->q.result);
    cvfs_touch(r->fs, r->q.inode);
    if (r->fs->atimes.files && !(r->handle->flags & O_NOATIME))
        atomic_store_explicit(&r->handle->moves_atime, true, memory_order_relaxed);
    r->scratch = (uint64_t)r->q.result;
    if (!syncs_itself(r))
        return respond_to_write(r);
    r->q.op = CURVINE_FSYNC;
    r->q.flags = 0;
    cvfs_submit(r, respond_to_write);
}

static void written_through_pages(struct cvfs_request *r)
{
    cvfs_node_write_end(&r->fs->nodes, &r->write);
    for (struct list *e; (e = list_pop_front(&r->write.reads));) {
        struct cvfs_request *read = list_entry(e, struct cvfs_request, link);
        atomic_fetch_add(&read->refs, 1); /* hold the READ while this thread runs it */
        read->then(read);
        cvfs_request_unref(read);
    }
    written(r);
}

static void write_now(struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    r->q.op = CURVINE_WRITE;
    r->q.file = r->handle->file;
    r->q.offset = in->offset;
    r->q.value = (struct curvine_text){r->b.p, in->size};
    r->q.flags = cvfs_is_append(r) ? CURVINE_WRITE_AT_END : CURVINE_WRITE_AT_OFFSET;
    const uint64_t end = in->offset + in->size, page = (uint32_t)getpagesize();
    if (in->write_flags & CVFS_WRITE_CACHE)
        cvfs_locked_begin(r, in->offset, end, false);
    if (!is_through_pages(r))
        return cvfs_submit(r, written);
    if (end % page || in->size < page) /* only a partly filled last page stays locked: fuse_fill_write_pages() */
        cvfs_locked_begin(r, end - 1, end, false);
    r->write = (struct cvfs_page_write){.inode = r->q.inode, .offset = in->offset, .end = end};
    cvfs_node_write_begin(&r->fs->nodes, &r->write, r->in->pid);
    cvfs_submit(r, written_through_pages);
}

/* Continues a write after the file's set-id bits were cleared. */
static void bits_cleared(struct cvfs_request *r)
{
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    cvfs_node_note_mode(&r->fs->nodes, &r->q.attr);
    cvfs_forget_attributes(r->fs, r->q.inode); /* after a write, the kernel forgets only the size and the times */
    write_now(r);
}

/* Clears the set-id bits before a write. It uses the current mode, not that of the open: the owner may have removed
 * more than these bits since. */
static void clear_setid_and_write(struct cvfs_request *r)
{
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    uint32_t mode = r->q.attr.mode;
    cvfs_node_note_mode(&r->fs->nodes, &r->q.attr);
    if (mode == cvfs_without_setid(mode)) {
        write_now(r);
        return;
    }
    r->q.op = CURVINE_SETATTR;
    r->q.valid = CURVINE_SET_MODE;
    r->q.mode = cvfs_without_setid(mode) & 07777;
    cvfs_submit(r, bits_cleared);
}

static enum cvfs_write_kind write_kind(const struct cvfs_handle *h, const struct fuse_write_in *in)
{
    if (in->write_flags & CVFS_WRITE_CACHE)
        return CVFS_WRITES_MAPPING;
    const bool stretches = in->size == 1 && in->offset && (h->flags & (O_ACCMODE | O_APPEND)) == O_RDWR;
    return stretches ? CVFS_WRITES_STRETCH : CVFS_WRITES_DATA;
}

void cvfs_op_write(struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    struct cvfs_handle *h = cvfs_file_handle(r, in->fh);
    if (!h)
        return;
    if (in->size > r->b.n) {
        cvfs_reply_error(r, -EINVAL);
        return;
    }
    begin(r, CURVINE_WRITE);
    if (h->around_pages && !(in->flags & O_DIRECT) && !(in->write_flags & CVFS_WRITE_CACHE))
        cvfs_node_caller_has_lock(&r->fs->nodes, h->inode);
    cvfs_closer_write(&h->closer, r->in->pid, write_kind(h, in), in->offset + in->size);
    const int earlier = cvfs_is_append(r) ? cvfs_row_swap_append_error(r->fs, in->fh, 0) : 0;
    if (earlier)
        return cvfs_reply_error(r, earlier);
    uint32_t mode = in->write_flags & CVFS_WRITE_KILL_SUIDGID ? cvfs_node_mode(&r->fs->nodes, h->inode) : 0;
    if (mode == cvfs_without_setid(mode)) {
        write_now(r);
        return;
    }
    r->q.op = CURVINE_GETATTR;
    r->as_root = true;
    cvfs_submit(r, clear_setid_and_write);
}
