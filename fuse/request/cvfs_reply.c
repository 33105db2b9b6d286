/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends responses to the kernel, and converts attributes to its form. A response is one writev to the descriptor, after
 * which the operation drops its reference. If the kernel no longer wants a response (ENOENT: aborted; ENODEV:
 * unmounted), that is not an error.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "fuse/cvfs_internal.h"
#include "wire/meta_flags.h"

/* ---- counting --------------------------------------------------------------------------------------------------- */

static enum cvfs_op_number number_of(const struct cvfs_request *r)
{
    static const uint8_t numbers[] = {
#define CVFS_OP(name, argument, names, run) [FUSE_##name] = CVFS_OP_##name,
#include "fuse/cvfs_ops.def"
    };
    return r->op && r->in->opcode < array_size(numbers) ? numbers[r->in->opcode] : CVFS_OP_OTHER;
}

static void note_program(struct cvfs_request *r)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/%u/comm", r->in->pid);
    int fd cleanup(closep) = r->program[0] ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? 0 : read(fd, r->program, sizeof(r->program));
    if (n > 0)
        r->program[n - 1] = '\0'; /* removes the final newline */
}

static bool names_a_file(const struct cvfs_request *r)
{
    const uint32_t opcode = r->in->opcode;
    return r->op->names && opcode != FUSE_GETXATTR && opcode != FUSE_SETXATTR && opcode != FUSE_REMOVEXATTR;
}

static void log_slow(struct cvfs_request *r, int error)
{
    if (r->op && r->in->opcode != FUSE_SETLKW) { /* SETLKW is meant to wait */
        struct slow_subject s = {.inode = cvfs_inode_of(r->fs, r->in->nodeid),
                                 .user = (r->in->uid == CVFS_NO_ID ? r->caller.uid : r->in->uid) + 1ull};
        note_program(r);
        memcpy(s.program, r->program, sizeof(s.program));
        if (names_a_file(r))
            snprintf(s.name, sizeof(s.name), TEXT_FMT, TEXT_ARG(r->a));
        if (r->hops.ns[HOP_data] > r->hops.ns[HOP_master])
            s.worker = client_waited_for(r->fs->client, r->q.inode, r->start_ns, &s.queried_store);
        slow_log(r->op->name, error, &r->hops, &s, "inode=%llu uid=%u pid=%u", (unsigned long long)r->q.inode,
                 r->in->uid, r->in->pid);
    }
    r->program[0] = '\0';
}

static void finish(struct cvfs_request *r, int error)
{
    struct cvfs_metrics *m = cvfs_count(r->fs);
    uint64_t took_ns = clock_ns() - r->start_ns;
    if (slow_is(took_ns))
        log_slow(r, error);
    if (m) {
        histogram_add(&m->op_ns[number_of(r)], took_ns);
        if (error && error != -ENOENT && error != -ENODATA && error != -ENOTTY &&
            !(error == -EAGAIN && r->q.op == CURVINE_LOCK))
            counter_add(&m->errors, 1);
        if (error == -EINTR)
            counter_add(&m->interrupted, 1);
        if (error == -ETIMEDOUT)
            counter_add(&m->deadlines_missed, 1);
    }
    cvfs_request_end(r);
}

/* ---- sending ---------------------------------------------------------------------------------------------------- */

/* Writes a response to the kernel. An error says why the kernel did not take it. The kernel has ended the request
 * anyway, with EIO for the application, or the request was aborted before (ENOENT, ENODEV). So no other response may
 * follow. */
int cvfs_send_vector(struct cvfs_request *r, int error, const struct iovec *v, unsigned count)
{
    struct iovec iov[1 + CLIENT_VECTOR_MAX];
    size_t n = 0;
    assert(count <= CLIENT_VECTOR_MAX);
    cvfs_retry_note_reply(r, error);
    if (r->hops.last_ns > r->start_ns && slow_is(r->hops.last_ns - r->start_ns))
        note_program(r); /* the caller may exit as soon as it has the response */
    for (unsigned i = 0; i < count; i++) {
        iov[1 + i] = v[i];
        n += v[i].iov_len;
    }
    struct fuse_out_header head = {.len = (uint32_t)(sizeof(head) + n), .error = error, .unique = r->in->unique};
    iov[0] = (struct iovec){&head, sizeof(head)};
    ssize_t sent;
    do
        sent = writev(r->fs->config.fd, iov, (int)count + 1);
    while (sent < 0 && errno == EINTR);
    if (sent >= 0)
        return 0;
    int failed = -errno;
    return failed == -ENOENT || failed == -ENODEV
               ? failed
               : log_warn(failed, "answer %s with %zu bytes", r->op ? r->op->name : "a request", n);
}

static int send_response(struct cvfs_request *r, int error, const void *p, size_t n)
{
    return cvfs_send_vector(r, error, &(struct iovec){(void *)(uintptr_t)p, n}, n > 0);
}

/* The errno for the application. */
static int errno_of(const struct cvfs_request *r, int code)
{
    if (code == -CV_CANCELLED || code == -ECANCELED)
        return atomic_load(&r->interrupted) ? EINTR : ETIMEDOUT;
    int e = cv_error_errno(code);
    return e > 0 && e < 512 ? e : EIO; /* the kernel accepts no other error numbers */
}

/* Logs the real cause of an error, at most once a second. The application sees only EIO, or "no route to host". */
static void log_cause(const struct cvfs_request *r, int code)
{
    static _Atomic uint64_t said_ns;
    uint64_t last = atomic_load(&said_ns), now = clock_ns();
    if (now - last >= NS_PER_S && atomic_compare_exchange_strong(&said_ns, &last, now))
        log_warn(code, "%s of inode %llu", r->op ? r->op->name : "a request", (unsigned long long)r->q.inode);
}

void cvfs_reply_error(struct cvfs_request *r, int code)
{
    int error = code < 0 ? -errno_of(r, code) : 0;
    if (error == -EIO || code == -CV_NO_WORKER)
        log_cause(r, code);
    send_response(r, error, NULL, 0);
    finish(r, error);
}

void cvfs_reply_data(struct cvfs_request *r, const void *p, size_t n)
{
    cvfs_reply_vector(r, &(struct iovec){(void *)(uintptr_t)p, n}, n > 0);
}

void cvfs_reply_vector(struct cvfs_request *r, const struct iovec *v, unsigned count)
{
    int failed = cvfs_send_vector(r, 0, v, count);
    finish(r, failed == -ENOENT ? 0 : failed);
}

static void read_again(struct cvfs_request *r)
{
    atomic_fetch_add(&r->refs, 1); /* hold the READ while this thread runs it */
    r->read_again(r);
    cvfs_request_unref(r);
}

/* Responds to a short READ, reads again, or refuses it (cvfs_eof.h). The kernel repeats a refused read-ahead by itself.
 * Any other refusal reaches the program, so it comes only when waiting has not helped. */
static void reply_short(struct cvfs_request *r, bool may_wait)
{
    const uint64_t inode = cvfs_inode_of(r->fs, r->in->nodeid);
    const uint32_t n = (uint32_t)r->scratch;
    struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, inode);
    const int refusal = e ? cvfs_size_admit_read(r, e) : 0;
    if (refusal && r->fs->sizes.is_leaving)
        return cvfs_node_unlock(&r->fs->nodes, inode);
    if (refusal && may_wait && cvfs_size_holds_read(r, e)) {
        cvfs_node_unlock(&r->fs->nodes, inode);
        return read_again(r);
    }
    int failed = send_response(r, refusal, r->slot + CVFS_DATA_AT, refusal ? 0 : n);
    cvfs_node_unlock(&r->fs->nodes, inode);
    if (refusal)
        cvfs_size_lower_soon(r->fs, inode);
    finish(r, failed == -ENOENT ? 0 : failed);
}

static void on_size_checked(struct cvfs_request *r)
{
    reply_short(r, true);
}

void cvfs_reply_short_read(struct cvfs_request *r, uint32_t n)
{
    const uint64_t inode = r->handle->inode;
    r->scratch = n;
    r->requested_ns = r->requested_ns ?: clock_ns();
    struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, inode);
    const bool waits = e && cvfs_size_delays_read(r, e);
    cvfs_node_unlock(&r->fs->nodes, inode);
    if (!waits || !cvfs_size_check_read(r, on_size_checked))
        reply_short(r, !waits);
}

void cvfs_reply_none(struct cvfs_request *r)
{
    finish(r, 0);
}

/* ---- attributes ------------------------------------------------------------------------------------------------- */

/* Returns the link count to show. Tree walkers take 2 for a directory without subdirectories, and 1 for "unknown". In a
 * read-only attachment the count must not depend on what has been listed. */
static uint32_t links_of(const struct curvine_attr *attr)
{
    return S_ISDIR(attr->mode) && attr->flags & (ATTR_INCOMPLETE | CURVINE_READ_ONLY) ? min(attr->nlink, 1u)
                                                                                      : attr->nlink;
}

void cvfs_fill_attr(struct cvfs *fs, const struct curvine_attr *attr, struct fuse_attr *out)
{
    struct timespec atime = ns_to_timespec(cvfs_atime_of(&fs->atimes, attr)), mtime = ns_to_timespec(attr->mtime_ns),
                    ctime = ns_to_timespec(attr->ctime_ns);
    *out = (struct fuse_attr){
        .ino = attr->inode,
        .size = cvfs_forget_padding(fs, attr),
        .blocks = attr->blocks,
        .atime = (uint64_t)atime.tv_sec,
        .mtime = (uint64_t)mtime.tv_sec,
        .ctime = (uint64_t)ctime.tv_sec,
        .atimensec = (uint32_t)atime.tv_nsec,
        .mtimensec = (uint32_t)mtime.tv_nsec,
        .ctimensec = (uint32_t)ctime.tv_nsec,
        .mode = attr->mode,
        .nlink = links_of(attr),
        .uid = attr->uid,
        .gid = attr->gid,
        .rdev = (uint32_t)attr->rdev,
        .blksize = 4096,
    };
}

static struct statx_timestamp statx_time(uint64_t ns)
{
    struct timespec t = ns_to_timespec(ns);
    return (struct statx_timestamp){.tv_sec = t.tv_sec, .tv_nsec = (uint32_t)t.tv_nsec};
}

static void fill_statx(struct cvfs *fs, const struct curvine_attr *attr, struct statx *out)
{
    *out = (struct statx){
        .stx_mask = STATX_BASIC_STATS | STATX_BTIME,
        .stx_blksize = 4096,
        .stx_nlink = links_of(attr),
        .stx_uid = attr->uid,
        .stx_gid = attr->gid,
        .stx_mode = (uint16_t)attr->mode,
        .stx_ino = attr->inode,
        .stx_size = cvfs_forget_padding(fs, attr),
        .stx_blocks = attr->blocks,
        .stx_atime = statx_time(cvfs_atime_of(&fs->atimes, attr)),
        .stx_btime = statx_time(attr->btime_ns),
        .stx_ctime = statx_time(attr->ctime_ns),
        .stx_mtime = statx_time(attr->mtime_ns),
        .stx_rdev_major = major(attr->rdev),
        .stx_rdev_minor = minor(attr->rdev),
    };
}

/* Sets how long the kernel may cache the result: never longer than the lease of the response. */
static void set_valid(uint64_t most_ms, uint32_t lease_ms, uint64_t *seconds, uint32_t *ns)
{
    uint64_t ms = min(most_ms, (uint64_t)lease_ms);
    *seconds = ms / 1000;
    *ns = (uint32_t)(ms % 1000 * NS_PER_MS);
}

static uint64_t attr_timeout_ms(struct cvfs *fs, const struct curvine_attr *attr, uint64_t requested_ns)
{
    return cvfs_notify_may_cache(fs, attr, requested_ns) ? fs->options->attr_timeout_ms : 0;
}

static uint64_t entry_timeout_ms(struct cvfs *fs, struct cvfs_name n, const struct curvine_attr *attr,
                                 uint64_t requested_ns, uint64_t lease_ms)
{
    const bool is_writable = !(attr->flags & CURVINE_READ_ONLY);
    uint64_t ms = min(fs->options->entry_timeout_ms, lease_ms);
    if (!n.name.n || client_key_changes_users(fs->client))
        return 0;    /* no caching, or the kernel would give the name to callers whom the master refuses */
    if (is_writable) /* limit the timeout, since another host's change may have to wait until the entry expires */
        ms = min(ms, fs->options->deadline_ms / 2);
    return cvfs_entries_give(&fs->entries, n, is_writable, ms, requested_ns, clock_ns());
}

void cvfs_fill_entry(struct cvfs_request *r, struct curvine_text name, const struct curvine_attr *attr,
                     uint64_t requested_ns, uint32_t lease_ms, struct fuse_entry_out *out)
{
    struct cvfs *fs = r->fs;
    const struct cvfs_name n = {cvfs_inode_of(fs, r->in->nodeid), {name.p, name.n}};
    *out = (struct fuse_entry_out){.nodeid = cvfs_node_of(fs, attr->inode, true)};
    set_valid(entry_timeout_ms(fs, n, attr, requested_ns, lease_ms), lease_ms, &out->entry_valid,
              &out->entry_valid_nsec);
    set_valid(attr_timeout_ms(fs, attr, requested_ns), lease_ms, &out->attr_valid, &out->attr_valid_nsec);
    cvfs_fill_attr(fs, attr, &out->attr);
    cvfs_last_attrs_put(&fs->last_attrs, attr);
}

void cvfs_note_plain(struct cvfs *fs, const struct curvine_attr *attr, uint64_t requested_ns, uint32_t lease_ms)
{
    uint64_t ms = min(fs->options->attr_timeout_ms, (uint64_t)lease_ms);
    if (cvfs_touched_ns(fs, attr->inode) < requested_ns)
        cvfs_plain_note(&fs->plain, attr->inode, attr->flags, requested_ns + ms * NS_PER_MS);
}

void cvfs_reply_entry(struct cvfs_request *r, const struct curvine_attr *attr)
{
    cvfs_note_plain(r->fs, attr, r->start_ns, r->q.lease_ms);
    struct fuse_entry_out out;
    cvfs_fill_entry(r, r->a, attr, r->start_ns, r->q.lease_ms, &out);
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_reply_attr(struct cvfs_request *r, const struct curvine_attr *attr)
{
    cvfs_note_plain(r->fs, attr, r->start_ns, r->q.lease_ms);
    struct fuse_attr_out out = {};
    set_valid(attr_timeout_ms(r->fs, attr, r->start_ns), r->q.lease_ms, &out.attr_valid, &out.attr_valid_nsec);
    cvfs_fill_attr(r->fs, attr, &out.attr);
    cvfs_last_attrs_put(&r->fs->last_attrs, attr);
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_reply_statx(struct cvfs_request *r, const struct curvine_attr *attr)
{
    cvfs_note_plain(r->fs, attr, r->start_ns, r->q.lease_ms);
    struct cvfs_statx_out out = {};
    set_valid(attr_timeout_ms(r->fs, attr, r->start_ns), r->q.lease_ms, &out.attr_valid, &out.attr_valid_nsec);
    fill_statx(r->fs, attr, &out.stat);
    cvfs_last_attrs_put(&r->fs->last_attrs, attr);
    cvfs_reply_data(r, &out, sizeof(out));
}
