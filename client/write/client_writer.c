/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks what this client wrote to an inode: inline content, uncommitted changes, the workers that have unsynced data,
 * and unreported errors.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/client_open_file.h"
#include "client/write/client_writer.h"

void client_dirty(struct client_inode *in)
{
    if (!client_inode_dirty(in))
        in->writer->dirty_since_ns = clock_ns();
    if (!client_inode_dirty(in) && client_view_of(in->cv))
        client_view_written(client_view_of(in->cv), in->inode);
    in->pending.dirty_generation++;
    if (!in->writer->noted_dirty)
        client_files_note(in);
}

void client_writer_check(const struct client_inode *in)
{
    const struct client_writer *w = in->writer;
    uint64_t sequence = 0;
    unsigned gathered = 0;
    assert(in->pending.committed_generation <= in->pending.dirty_generation &&
           w->commit_generation <= in->pending.dirty_generation);
    list_for_each (e, &in->pending.writes) {
        const struct client_io *io = list_entry(e, struct client_io, order);
        assert(sequence <= io->sequence && io->sequence < w->sequence);
        assert(!io->started || (io->position <= io->end && io->reached <= io->end));
        /* Of the file's write buffers, only the first may have bytes that the workers have acknowledged. */
        assert(!io->gathered || (io->outstanding <= 1 && (!gathered || !io->reached)));
        sequence = io->sequence;
        gathered += io->gathered;
    }
    assert(gathered == w->gather.count);
}

bool client_write_idle(const struct client_inode *in, uint64_t before)
{
    if (in->pending.converting)
        return false;
    return list_empty(&in->pending.writes) ||
           list_entry(in->pending.writes.next, struct client_io, order)->sequence >= before;
}

void client_error(struct client_inode *in, int error)
{
    in->writer->error = error;
    in->writer->error_count++;
    in->writer->error_reported = false;
    client_files_note(in);
}

void client_note_written(struct client_inode *in, uint64_t from, uint64_t to, int result)
{
    struct client_writer *w = in->writer;
    bool has_failed = w->failure == COMMIT_FAILED;
    if (result == 0 && has_failed && from <= w->failed_from && w->failed_from < to) {
        w->failed_from = to;
        if (to < w->failed_to)
            return;
        w->failure = COMMIT_MENDED;
        client_dirty(in);
    }
    /* No failure is recorded if the writer cancelled the write, or another writer has taken the file. */
    if (result == 0 || result == -CV_CANCELLED || cv_error_errno(result) == ESTALE || !in->layout.attachment)
        return;
    w->failed_from = has_failed ? min(w->failed_from, from) : from;
    w->failed_to = has_failed ? max(w->failed_to, to) : to;
    w->failure = COMMIT_FAILED;
    client_dirty(in);
}

/* Notes that a request has reported the write error. On a mount, exec(2), exit(2) and dup2(2) close descriptors too,
 * and drop the result. So a close leaves the error for the next fsync. The close of a process that has only inherited
 * the descriptor leaves it for the next close as well. */
void client_error_reported(const struct curvine_request *q)
{
    struct curvine_file *f = q->file;
    struct client_writer *w = f->inode->writer;
    const uint32_t closer = q->op == CURVINE_FLUSH ? q->flags : 0;
    if (closer == CLIENT_FLUSH_BY_OTHER)
        return;
    w->error_reported |= f->errors_closed != w->error_count;
    f->errors_closed = w->error_count;
    if (closer != CLIENT_FLUSH_BY_OPENER && closer != CLIENT_FLUSH_BY_WRITER && closer != CLIENT_FLUSH_OF_LAST)
        f->errors_reported = w->error_count;
}

struct client_touched *client_touched_find(struct client_inode *in, uint64_t worker)
{
    for (unsigned i = 0; i < in->writer->touched_count; i++)
        if (in->writer->touched[i].worker == worker)
            return &in->writer->touched[i];
    return NULL;
}

int client_touch(struct client_inode *in, uint64_t worker, uint64_t boot, enum client_unsynced why)
{
    struct client_touched *t = client_touched_find(in, worker);
    if (!t) {
        struct client_touched *more = reallocarray(in->writer->touched, in->writer->touched_count + 1, sizeof(*more));
        if (!more)
            return -ENOMEM;
        in->writer->touched = more;
        t = &more[in->writer->touched_count++];
        *t = (struct client_touched){.worker = worker};
    }
    if (!t->unsynced || !t->boot)
        t->boot = boot;
    t->last_boot = boot ?: t->last_boot;
    t->unsynced = max(t->unsynced, why);
    return 0;
}

void client_touch_earlier(struct client_inode *in, const struct rec_layout *l)
{
    in->writer->touched_unknown |= l->next_block != 0;
    rec_for_each (extent, e, &l->extents)
        for (uint32_t at = 0; e.valid_length && at + 8 <= e.replicas.n; at += 8)
            in->writer->touched_unknown |= client_touch(in, get_le64(e.replicas.p + at), 0, UNSYNCED_EARLIER) < 0;
}

bool client_fits_inline(const struct client_inode *in, uint64_t end)
{
    return end <= INLINE_MAX && in->layout.size <= INLINE_MAX && !in->layout.extent_count && !in->layout.base_bytes &&
           !in->layout.next_known && list_empty(&in->writer->pieces);
}

int client_write_inline(struct client_io *io, uint64_t at, const void *data, uint32_t n)
{
    struct client_inode *in = io->inode;
    struct client_bytes *old = in->layout.inline_data;
    struct client_bytes *b = client_bytes_new((uint32_t)max(at + n, (uint64_t)(old ? old->n : 0)));
    if (!b)
        return -ENOMEM;
    in->overwrites.here += at < in->layout.size;
    in->overwrites.inlined = at < in->layout.size || (in->overwrites.inlined && in->pending.inline_dirty);
    if (old)
        memcpy(b->p, old->p, old->n);
    if (data)
        memcpy(b->p + at, data, n);
    else
        memset(b->p + at, 0, n);
    pthread_rwlock_wrlock(&in->lock);
    in->layout.inline_data = b;
    in->layout.size = max((uint64_t)in->layout.size, at + n);
    pthread_rwlock_unlock(&in->lock);
    client_bytes_unref(old);
    in->pending.inline_dirty = true;
    if (!io->gathered)
        client_times_written(io);
    client_dirty(in);
    return 0;
}

void client_extents_end_grants(struct client_inode *in)
{
    for (uint32_t i = 0; i < in->layout.extent_count; i++)
        in->layout.extents[i].granted = false;
    in->writer->grant_next = 0;
    in->overwrites.ours = OVERWRITE_NO;
}
