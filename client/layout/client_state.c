/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects overwrites for readers that want one state of a file. A file that was opened with CURVINE_ONE_STATE delivers
 * bytes only if nobody has overwritten or truncated it since. The master counts such changes
 * (meta/lease/meta_overwrite.h), and lets them begin only after we have received its notice, or our lease has ended. So
 * under a lease the check after each read costs no message. Without one, the read waits for a layout that was requested
 * after the read.
 *
 * A writer pays one grant for the first overwrite under each write lease.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/layout/client_layout.h"

static_assert(CURVINE_ONE_STATE == OPEN_ONE_STATE, "the flag goes to the master as it is");

void client_state_open(struct curvine_file *f, const struct rec_layout *l)
{
    const bool wanted = f->flags & CURVINE_ONE_STATE && (f->flags & O_ACCMODE) == O_RDONLY;
    f->state = (struct client_opened){.checked = wanted && l->overwrites && !(l->flags & LAYOUT_READ_ONLY),
                                      .reported = l->overwrites,
                                      .here = f->inode->overwrites.here,
                                      .size = client_size(f->inode)};
}

int client_state_check(const struct curvine_file *f)
{
    if (f->is_light || !f->state.checked) /* a light file becomes an ordinary one before any change */
        return 0;
    const struct client_overwrites *o = &f->inode->overwrites;
    const uint64_t now = clock_ns();
    /* Read the lease before the count, since the loop stores them in the opposite order. */
    const bool leased = now < f->cv->notices.until_ns && now < o->until_ns;
    if (o->reported != f->state.reported || o->here != f->state.here)
        return -CV_FILE_CHANGED;
    return leased ? 0 : -EAGAIN;
}

static void confirm_unchanged(struct client_io *io)
{
    struct client_inode *in = io->inode;
    const int result = io->error ?: io->request->result, r = client_state_check(io->request->file);
    if (r == -CV_FILE_CHANGED)
        return client_io_finish(io, r);
    if (r == 0 || io->error || in->overwrites.requested_ns > io->read_ns)
        return client_io_finish(io, result);
    client_layout_want(in, 0, io->deadline_ns);
    client_io_wait(io, &in->layout.waiting, confirm_unchanged);
}

void client_state_finish(struct client_io *io, int result)
{
    if (!io->request->file->state.checked)
        return client_io_finish(io, result);
    io->request->result = result;
    io->read_ns = clock_ns();
    if (io->expired || result == -CV_CANCELLED)
        io->error = result < 0 ? result : -CV_DEADLINE;
    else
        io->error = 0; /* check even after a failed read, since a truncation may explain its error */
    confirm_unchanged(io);
}
