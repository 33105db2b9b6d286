/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Acquires and yields the write lease, which lets one session at a time write a file (meta/op/meta_op_write_lease.c).
 * Writes are numbered, and our lease covers those below lease.end.
 *
 *      ours --another session wants it--> ending: earlier writes finish and are committed --write_turn--> not ours
 *       ^                                                                                                    |
 *       +---------------- granted: fetch the layout, which has the true size <-- a write waits --------------+
 *
 * A sole writer has the lease from its open on and sends nothing.
 *
 * Before we yield to a block copy, we sync. If a worker has lost our writes in a power cut, the master can still find
 * whether another replica has them. After the copy it cannot, and a later fsync would have to fail.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/write/client_writer.h"

/* How long we wait at most for the sync of our writes before we give up the write lease for a copy of a block to
 * another worker. It is less than the time for which that copy keeps writers out. */
#define SYNC_WAIT_MS 1500

void client_write_lease_end(struct client_inode *in)
{
    if (in->cv->notices.offered)
        in->writer->lease.end = min(in->writer->lease.end, in->writer->sequence);
}

static void take_write_lease(struct client_inode *in, bool wanted)
{
    struct client_write_lease *lease = &in->writer->lease;
    lease->due |= wanted;
    lease->end = lease->due ? in->writer->sequence : UINT64_MAX;
    /* Request new grants, since a block may have been copied while we lacked the lease. */
    for (uint32_t i = 0; i < in->layout.extent_count; i++)
        in->layout.extents[i].granted &= !in->layout.marks;
    in->pending.size_next = 0;
    in->writer->reopen_tries = 0;
    in->layout.generation++;
    client_layout_expire(in);
    client_io_wake(&lease->waiting);
}

static void on_lease_response(struct client_master_call *m, int result)
{
    struct client_inode *in = m->user;
    struct msg_write_turn_response a = {};
    if (result == 0)
        result = msg_write_turn_response_decode(m->response.p, m->response.n, &a);
    client_master_call_fini(m);
    free(m);
    in->writer->lease.requesting = false;
    /* An open in flight may have lost the lease too. Record that outside the inode, which may be freed before the
     * open's response. */
    if (!a.granted)
        *client_noticed_ns(in->cv, in->inode) = clock_ns();
    if (a.granted)
        take_write_lease(in, a.wanted);
    else if (result == -EBADF ? !client_reopen_bad(in, in->writer->grant_handle) : result < 0)
        client_io_wake_error(&in->writer->lease.waiting, result);
    client_write_lease_advance(in);
    client_inode_unref(in);
}

void client_write_lease_advance(struct client_inode *in)
{
    struct client_write_lease *lease = &in->writer->lease;
    if (!lease->due || lease->requesting || in->pending.reopening || !client_write_idle(in, lease->end) ||
        in->cv->state == CLIENT_CLOSING)
        return;
    if (client_inode_dirty(in))
        return client_commit_start(in, 0);
    if (lease->sync_due && !in->writer->sync) {
        lease->sync_due = false;
        in->ops->sync(in);
        /* Start over, since the sync may have ended and called this function already. */
        return client_write_lease_advance(in);
    }
    if (in->writer->sync && clock_ns() < lease->sync_until_ns)
        return; /* the sync's end or a tick calls us again */
    struct client_master_call *m = in->pending.grant_call ? NULL : calloc(1, sizeof(*m));
    if (!m)
        return; /* the next tick retries */
    struct msg_write_turn q = {
        .head = {.uid = geteuid(), .gid = getegid()}, .inode = in->inode, .want = !list_empty(&lease->waiting)};
    client_inode_ref(in);
    m->user = in;
    in->overwrites.ours = OVERWRITE_NO;
    lease->requesting = true;
    lease->due = lease->sync_due = false;
    lease->sync_until_ns = 0;
    client_master_call(in->cv, m, MSG_write_turn, false, false, msg_write_turn_desc(), &q, UINT64_MAX,
                       on_lease_response);
}

void client_write_lease_called(struct client_inode *in, bool by_copy)
{
    if (by_copy && in->layout.replicated && !in->writer->lease.sync_until_ns) {
        in->writer->lease.sync_due = true;
        in->writer->lease.sync_until_ns = clock_ns() + SYNC_WAIT_MS * NS_PER_MS;
    }
    in->writer->lease.end = min(in->writer->lease.end, in->writer->sequence);
    in->writer->lease.due = true;
    client_gather_push(in);
    client_write_lease_advance(in);
}

void client_write_lease_tick(struct client_inode *in)
{
    struct client_write_lease *lease = &in->writer->lease;
    lease->due |= !list_empty(&lease->waiting) && !lease->requesting;
    client_write_lease_advance(in);
}

bool client_write_lease_waits(struct client_io *io)
{
    struct client_write_lease *lease = &io->inode->writer->lease;
    if (io->sequence < lease->end)
        return false;
    lease->due |= list_empty(&lease->waiting);
    client_io_wait(io, &lease->waiting, io->go);
    client_write_lease_advance(io->inode);
    return true;
}
