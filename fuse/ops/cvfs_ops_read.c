/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handler of READ. It responds at once when the library has the content locally: in memory, or in a file of a
 * worker on this host. Otherwise the library reads it into the request's slot or its own cache, and a data loop
 * responds from there.
 *
 * A file is read into the slot first, and the response is written from there. It could be written from a mapping, but a
 * page of that may turn out to be unreadable (a bad sector, a file that was truncated), and by then the kernel has
 * taken the response and ended the request: the application gets EIO though a good copy may exist. Reads of the usual
 * sizes avoid the copy by a pipe: cvfs_splice.h. Only they touch the file's mapping, to look for holes.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/io_order.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "fuse/ops/cvfs_copy.h"
#include "fuse/ops/cvfs_ops.h"
#include "fuse/ops/cvfs_splice.h"

#define PIECES_MAX CLIENT_VECTOR_MAX
#define REPEAT_NS  (200 * NS_PER_MS)

/* Returns whether the READ fills the page cache of a file that can change. A read that bypasses the page cache names a
 * lock owner. */
static bool fills_changing_pages(const struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    return !(in->read_flags & FUSE_READ_LOCKOWNER) && !r->handle->read_only;
}

/* Returns whether the response is short, so that the kernel fills the page with zeros that a later change of the
 * size could expose. */
static bool is_padded(const struct cvfs_request *r, uint64_t got)
{
    const struct fuse_read_in *in = r->arg;
    return got < in->size && fills_changing_pages(r);
}

static void respond(struct cvfs_request *r, uint32_t got)
{
    if (is_padded(r, got))
        cvfs_reply_short_read(r, got);
    else
        cvfs_reply_data(r, r->slot + CVFS_DATA_AT, got);
}

static void respond_from(struct cvfs_request *r, const struct iovec *v, unsigned count, uint32_t got)
{
    if (!is_padded(r, got))
        return cvfs_reply_vector(r, v, count);
    uint8_t *to = r->slot + CVFS_DATA_AT;
    for (unsigned i = 0; i < count; to += v[i++].iov_len)
        if (v[i].iov_base != to)
            memcpy(to, v[i].iov_base, v[i].iov_len);
    respond(r, got);
}

static void on_delivered(struct curvine_request *q, const struct iovec *v, unsigned count)
{
    struct cvfs_request *r = container_of(q, struct cvfs_request, q);
    cvfs_add(r->fs, read_bytes, (uint64_t)q->result);
    respond_from(r, v, count, (uint32_t)q->result);
}

static void read_by_library(struct cvfs_request *r);

/* Remembers the range of a read that has timed out. The kernel repeats a failed read at once, and up to twice. Those
 * repeats must not wait for a deadline each. */
static void note_given_up(struct cvfs_request *r, int error)
{
    const struct fuse_read_in *in = r->arg;
    const uint64_t now = clock_ns();
    typeof(r->handle->given_up) *g = &r->handle->given_up;
    if ((error != -CV_DEADLINE && error != -CV_UNREACHABLE) || now < r->start_ns + NS_PER_S)
        return;
    const bool joins = now < g->at_ns + REPEAT_NS;
    g->from = joins ? min((uint64_t)g->from, (uint64_t)in->offset) : in->offset;
    g->end = max(joins ? (uint64_t)g->end : 0, (uint64_t)in->offset + in->size);
    g->error = error;
    g->at_ns = now;
}

static bool repeats_given_up(const struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    const typeof(r->handle->given_up) *g = &r->handle->given_up;
    return r->start_ns < g->at_ns + REPEAT_NS && in->offset >= g->from && in->offset < g->end;
}

static void read_done(struct cvfs_request *r)
{
    const int result = r->q.result;
    const bool is_outdated = cvfs_locked_end(r) && result >= 0;
    r->q.result = is_outdated ? -ESTALE : result;
    if (result < 0)
        note_given_up(r, result);
    client_read_deliver(r->fs->client, &r->q, on_delivered);
    if (is_outdated)
        read_by_library(r);
    else if (result < 0)
        cvfs_reply_error(r, result);
}

static void read_by_library(struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    r->q.op = CURVINE_READ;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    r->q.file = r->handle->file;
    r->q.flags = CLIENT_READ_IN_PLACE;
    r->q.offset = in->offset;
    r->q.length = in->size;
    r->q.buffer = r->slot + CVFS_DATA_AT;
    if (fills_changing_pages(r))
        cvfs_locked_begin(r, in->offset, in->offset + in->size, true);
    cvfs_submit(r, read_done);
}

/* Responds with pieces that lie in our own memory. False: some pieces lie elsewhere. */
static bool send_from_memory(struct cvfs_request *r, const struct curvine_piece *pieces, unsigned n)
{
    struct iovec v[PIECES_MAX];
    for (unsigned i = 0; i < n; i++) {
        if (pieces[i].fd >= 0 || !pieces[i].p)
            return false;
        v[i] = (struct iovec){(void *)(uintptr_t)pieces[i].p, pieces[i].n};
    }
    (void)cvfs_send_vector(r, 0, v, n);
    return true;
}

/* Reads into the slot, or straight to the kernel (*ret_sent). Returns the bytes, or -EAGAIN: submit the READ. */
static int64_t read_at_once(struct cvfs_request *r, struct curvine_file *file, uint64_t offset, uint32_t length,
                            bool *ret_sent)
{
    struct curvine_piece pieces[PIECES_MAX];
    struct client_stamp stamps[PIECES_MAX];
    unsigned n = 0;
    void *pin = NULL;
    int64_t got = client_read_pieces(file, offset, length, pieces, stamps, PIECES_MAX, &n, &pin);
    if (got < 0)
        return -EAGAIN;
    if (n > 1 || (n && (pieces->fd >= 0 || pieces->n > CVFS_DATA_AT)))
        cvfs_readers_call(&r->fs->channel.readers, r->start_ns);
    /* Use a short result only at the end of the file, since that is what it means to the kernel. */
    bool good = got == length || offset + (uint64_t)got >= curvine_file_size(file);
    bool splices = good && n == 1 && !is_padded(r, (uint64_t)got) && cvfs_splice_fits(pieces);
    if (splices)
        IO_SENDING();
    *ret_sent = splices && cvfs_splice_respond(r->fs->config.fd, r->in->unique, pieces, stamps[0]);
    if (splices)
        client_piece_touched(r->fs->client, pin, pieces);
    else if (good && n && !is_padded(r, (uint64_t)got))
        *ret_sent = send_from_memory(r, pieces, n);
    uint8_t *to = r->slot + CVFS_DATA_AT;
    for (unsigned i = 0; good && !*ret_sent && i < n; to += pieces[i++].n)
        good = cvfs_copy(to, &pieces[i]) == 0 && client_stamp_holds(stamps[i]);
    curvine_pieces_done(file, pin); /* this does not touch `file`, which may be closed once the response is sent */
    return good ? got : -EAGAIN;
}

static bool waits_for_write(struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    const bool locks = fills_changing_pages(r);
    if (locks)
        cvfs_locked_begin(r, in->offset, in->offset + in->size, false);
    if (cvfs_node_read_waits(&r->fs->nodes, r->handle->inode, in->offset, in->offset + in->size, &r->link))
        return true;
    if (locks)
        cvfs_locked_end(r);
    return false;
}

void cvfs_op_read(struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    struct cvfs_handle *h = cvfs_file_handle(r, in->fh);
    if (!h)
        return;
    if (in->size > r->fs->write_max) {
        cvfs_reply_error(r, -EINVAL);
        return;
    }
    if (h->is_unread)
        h->is_unread = false;
    if (atomic_load_explicit(&h->moves_atime, memory_order_relaxed)) {
        atomic_store_explicit(&h->moves_atime, r->fs->atimes.strict, memory_order_relaxed);
        cvfs_atime_note(&r->fs->atimes, h->inode);
    }
    /* A direct read may be asynchronous, and its end then updates the kernel's attributes (fuse_aio_complete). */
    if (in->flags & O_DIRECT && !h->read_only)
        cvfs_node_updated(&r->fs->nodes, h->inode);
    r->response_bytes = in->size;
    r->then = r->read_again = read_by_library;
    r->requested_ns = 0;
    if (repeats_given_up(r))
        return cvfs_reply_error(r, h->given_up.error);
    if (waits_for_write(r))
        return;
    bool sent = false;
    int64_t got = read_at_once(r, h->file, in->offset, in->size, &sent);
    r->response_bytes = sent ? 0 : in->size;
    if (got >= 0) {
        cvfs_add(r->fs, read_bytes, (uint64_t)got);
        cvfs_add(r->fs, read_mapped_bytes, (uint64_t)got);
        if (sent)
            cvfs_reply_none(r);
        else
            respond(r, (uint32_t)got);
        return;
    }
    read_by_library(r);
}
