/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, restores and frees an inode's write state (struct client_writer). It also runs the writer's periodic
 * work, and resumes operations that wait for it. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "attachment/early_upload.h"
#include "base/error.h"
#include "client/write/client_writer.h"
#include "wire/delegation.h"

#define COMMIT_AFTER_MS 1000

int client_writer_new(struct client_inode *in)
{
    struct client_writer *w = in->writer = calloc(1, sizeof(*w));
    if (!w)
        return -ENOMEM;
    w->inode = in;
    w->lease.end = UINT64_MAX;
    struct list *lists[] = {&w->lease.waiting, &w->quota.waiting, &w->pieces,         &w->gather.buffers, &w->waiter,
                            &w->write_waiting, &w->drain_waiting, &w->commit_waiting, &w->sync_waiting,   &w->barriers};
    for (size_t i = 0; i < array_size(lists); i++)
        list_init(lists[i]);
    return 0;
}

void client_writer_free(struct client_inode *in)
{
    list_remove(&in->writer->waiter);
    free(in->writer->touched);
    free(take(in->writer));
}

static bool has_writer(const struct client_inode *in)
{
    list_for_each (e, &in->open_files) {
        const struct curvine_file *f = list_entry(e, struct curvine_file, link);
        if ((f->flags & O_ACCMODE) != O_RDONLY && !f->released)
            return true;
    }
    return false;
}

/* Returns whether a file is opened for writing while it has uncommitted writes whose base version the leader has yet to
 * check. That is so if the leader may have issued the new handle without knowing an earlier one that kept other hosts
 * from writing. */
static bool finds_unguarded_writes(const struct client_inode *in, const struct curvine_request *q)
{
    if ((q->flags & O_ACCMODE) == O_RDONLY || !client_writer_has_base(in) || is_delegation_handle(q->handle, in->inode))
        return false;
    if (in->cv->state != CLIENT_OPEN) /* a new leader does not know our handles yet */
        return true;
    list_for_each (e, &in->open_files) {
        const struct curvine_file *f = list_entry(e, struct curvine_file, link);
        if ((f->flags & O_ACCMODE) != O_RDONLY && !f->closing)
            return false;
    }
    return true;
}

void client_writer_open(struct client_inode *in, struct curvine_file *f, struct curvine_request *q,
                        const struct rec_layout *layout, bool overtaken)
{
    client_touch_earlier(in, layout);
    if ((q->flags & O_ACCMODE) != O_RDONLY && !has_writer(in)) {
        client_extents_end_grants(in); /* the master drops grants when the last writer closes */
        in->writer->committed_size = in->layout.size;
        in->writer->preallocated = false;
        in->writer->patched &= client_writer_has_base(in);
    }
    if (finds_unguarded_writes(in, q)) {
        in->writer->base_unreported = true;
        in->writer->base_handle = 0;
        in->writer->grant_handle = q->handle;
    }
    if (overtaken || layout->flags & LAYOUT_SHARED)
        client_write_lease_end(in);
    /* The write lease of this handle ends when the session is taken over. */
    if (in->cv->resume.takes_over || call_of(q)->repeats_open)
        in->writer->lease.end = min(in->writer->lease.end, in->writer->sequence);
    if (in->writer->closed_handle == q->handle) /* files under a delegation reuse their handle numbers */
        in->writer->closed_handle = 0;
    f->errors_reported = f->errors_closed =
        in->writer->error_count - (in->writer->error_count && !in->writer->error_reported);
}

/* Sets up the write state of a file inherited from the previous daemon. Such a file has an expired layout and no
 * write lease, and any worker may have unsynced data. */
void client_writer_restore(struct client_inode *in, struct curvine_file *f, const struct resume_file *row)
{
    struct client_writer *w = in->writer;
    if (list_empty(&in->open_files)) {
        w->lease.end = 0;
        w->error_count = 1;
        w->error_reported = true;
        w->touched_unknown = w->patched = true;
        in->coherent_version = 1;
    }
    if (!in->uid || (row->flags & O_ACCMODE) != O_RDONLY) {
        in->uid = row->uid;
        in->gid = row->gid;
    }
    for (unsigned i = 0; i < RESUME_UNSYNCED; i++)
        if (row->unsynced[i].worker) {
            (void)client_touch(in, row->unsynced[i].worker, row->unsynced[i].boot, UNSYNCED_OURS);
            w->inherited = true;
        }
    if ((row->flags & O_ACCMODE) != O_RDONLY) {
        w->grant_handle = row->handle;
        w->unsynced = true;
        w->loss_unreported |= row->writes_lost || row->dirty;
    }
    int error = row->dirty ? -CV_DAEMON_CRASHED : row->error;
    f->errors_reported = f->errors_closed = in->writer->error_count - (error != 0);
    if (error) {
        in->writer->error = error;
        in->writer->error_reported &= (row->flags & O_ACCMODE) == O_RDONLY;
    }
}

/* Returns whether the file has grown by a part of an upload. A worker can upload only the committed parts of an open
 * file. */
static bool has_new_part(const struct client_inode *in)
{
    return in->layout.size >= in->writer->committed_size + early_upload_start(0) && client_writes_to_bucket(in);
}

/* The first parts are committed without waiting for the tick, since an upload needs three round trips to begin. */
static bool starts_upload(const struct client_inode *in)
{
    return in->writer->committed_size < bound(writeback_early_bytes) && has_new_part(in) && client_inode_dirty(in) &&
           !in->writer->full.spilling;
}

void client_writer_advance(struct client_inode *in)
{
    client_writer_check(in);
    client_pieces_check(in);
    client_inode_ref(in);
    if (in->writer->noted_dirty && !client_inode_uncommitted(in))
        client_files_note(in);
    client_io_wake(&in->writer->drain_waiting);
    if (!list_empty(&in->writer->commit_waiting) || starts_upload(in))
        client_commit_start(in, 0);
    client_barriers_next(in);
    client_write_lease_advance(in);
    client_quota_advance(in);
    if (!in->writer->barrier_call && list_empty(&in->writer->barriers) && !in->pending.converting)
        client_io_wake(&in->writer->write_waiting);
    client_inode_unref(in);
}

void client_writer_reopened(struct client_inode *in)
{
    client_inode_ref(in);
    client_overwrites_noticed(in); /* assume a missed notice, since the leader sends none for handles that it lacks */
    in->overwrites.ours = OVERWRITE_NO;
    client_pieces_send(in);
    client_writer_advance(in);
    client_inode_unref(in);
}

void client_writer_tick(struct client_inode *in, uint64_t now)
{
    client_gather_tick(in, now);
    client_write_lease_tick(in);
    client_quota_advance(in);
    client_uploads_tick(in, now);
    if (in->writer->loss_unreported && (in->writer->loss_unreported = client_finalize_next(in) != NULL))
        client_commit_start(in, 0);
    if (client_inode_dirty(in) && !in->writer->full.spilling &&
        (now >= in->writer->dirty_since_ns + COMMIT_AFTER_MS * NS_PER_MS || has_new_part(in))) {
        client_commit_start(in, 0);
        if (!in->writer->dirty_since_ns)
            in->writer->dirty_since_ns = now;
    }
}

void client_writer_push(struct client_inode *in)
{
    client_inode_ref(in);
    if (!in->writer->gather.failed)
        client_gather_push(in);
    if (!in->writer->gather.count && !in->writer->full.spilling)
        client_commit_start(in, 0);
    client_inode_unref(in);
}

bool client_writer_holds_reader(struct client_io *io, void (*resume)(struct client_io *))
{
    return client_gather_waits(io, &io->inode->writer->drain_waiting, resume);
}

uint64_t client_writer_sequence(const struct client_inode *in)
{
    return in->writer->sequence;
}

int client_writer_error(const struct client_inode *in)
{
    return in->writer->error_count ? in->writer->error : 0;
}
