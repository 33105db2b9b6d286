/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records open files in the state that survives a crash of the daemon (client_resume.h). A file's record is marked
 * dirty before a write is acknowledged, and stays so until everything is committed. If the next daemon finds that mark,
 * it fails all use of a file that was open for writing. Otherwise the program would continue writing behind a hole.
 */
#include "base/error.h"
#include "client/session/client_resume.h"
#include "client/write/client_writer.h"

bool client_inode_uncommitted(const struct client_inode *in)
{
    return client_inode_dirty(in) || in->writer->gather.count;
}

/* Stores the workers with unsynced writes in the file's record. After a restart, their boot ids show the next fsync
 * whether a power cut lost our writes. For workers that do not fit into the record, fsync cannot detect that, just
 * as after an open. */
static void note_unsynced(const struct client_inode *in, struct resume_file *row)
{
    unsigned n = 0;
    for (unsigned i = 0; i < in->writer->touched_count && n < RESUME_UNSYNCED; i++) {
        const struct client_touched *t = &in->writer->touched[i];
        if (t->unsynced != UNSYNCED_OURS)
            continue;
        struct resume_unsynced *u = &row->unsynced[n++];
        if (u->worker != t->worker || u->boot != t->boot) {
            u->worker = 0;
            u->boot = t->boot;
            u->worker = t->worker;
        }
    }
    while (n < RESUME_UNSYNCED)
        atomic_store_explicit(&row->unsynced[n++].worker, 0, memory_order_relaxed);
}

void client_file_note(struct curvine_file *f)
{
    const struct client_inode *in = f->inode;
    struct resume_file *row = f->row;
    if (!row)
        return;
    row->handle = f->handle;
    row->error = f->errors_reported != in->writer->error_count ? in->writer->error
                 : in->writer->unsure                          ? -CV_ACK_LOST
                                                               : 0;
    row->gather_error = f->gather_error;
    row->writes_lost = f->writes_lost;
    row->lock_lost = f->lock_lost;
    /* Keep the saved list of workers with unsynced writes while a sync runs. That sync already counts its workers as
     * synced, but may still fail. */
    if (!in->writer->sync)
        note_unsynced(in, row);
    if (row->dirty != client_inode_uncommitted(in))
        row->dirty_changes++;
    atomic_store_explicit(&row->dirty, client_inode_uncommitted(in), memory_order_release);
}

void client_files_note(struct client_inode *in)
{
    if (!in->cv->resume.state)
        return;
    in->writer->noted_dirty = client_inode_uncommitted(in);
    list_for_each (e, &in->open_files)
        client_file_note(list_entry(e, struct curvine_file, link));
}

/* Fills the record of a light file, which the loop may be promoting at the same time. The loop stores the new handle
 * and then reads f->row. We store f->row and then read the handle, so one of us records it. */
static void track_light(struct curvine_file *f, const struct client_object *o, struct resume_file *row, uint64_t number)
{
    *row = (struct resume_file){.number = number,
                                .inode = o->attr.inode,
                                .flags = o->flags,
                                .attr_flags = o->attr.flags,
                                .uid = o->uid,
                                .gid = o->gid,
                                .dirty_changes = row->dirty_changes};
    f->row = row;
    const uint64_t handle = f->handle;
    if (handle)
        row->handle = handle;
}

void client_file_track(struct curvine_file *f, struct resume_file *row, uint64_t number)
{
    const struct client_object *o = client_object_of(f);
    if (o)
        return track_light(f, o, row, number);
    row->number = number;
    row->inode = f->inode->inode;
    row->flags = (uint32_t)f->flags;
    row->attr_flags = f->saves.flags;
    row->uid = f->inode->uid;
    row->gid = f->inode->gid;
    f->row = row;
    client_file_note(f);
}
