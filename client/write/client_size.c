/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the size of a file that is being written. Workers acknowledge the parts of writes in any order, and a reader
 * takes a gap below the size for a hole. So a write raises the size only up to its first unfinished part, and a commit
 * leaves out the writes that were submitted after the first unfinished one.
 */
#include "client/write/client_writer.h"

void client_size_grow(struct client_io *io, uint64_t end)
{
    struct client_inode *in = io->inode;
    for (struct list *e = &io->order; e != &in->pending.writes; e = e->next) {
        struct client_io *later = list_entry(e, struct client_io, order);
        later->ordered_size = max(later->ordered_size, end);
    }
    if (end <= in->layout.size)
        return;
    pthread_rwlock_wrlock(&in->lock);
    in->layout.size = end;
    pthread_rwlock_unlock(&in->lock);
}

/* Returns whether an unfinished write may leave a gap below later writes. Buffered writes never do: they take effect
 * in order, and later writes wait for them. */
static bool may_leave_gap(const struct client_io *io)
{
    return io->grows && !io->gathered && io->outstanding && io->end > io->ordered_size;
}

uint64_t client_size_to_commit(const struct client_inode *in)
{
    /* If the file is uploaded to free cache space, the object replaces its blocks. So the committed size must cover
     * every write that has returned. */
    if (in->writer->full.spilling)
        return in->layout.size;
    list_for_each (e, &in->pending.writes) {
        const struct client_io *io = list_entry(e, struct client_io, order);
        if (may_leave_gap(io))
            return min(io->ordered_size, (uint64_t)in->layout.size);
    }
    return in->layout.size;
}

void client_size_rewind(struct client_inode *in)
{
    list_for_each (e, &in->pending.writes) {
        struct client_io *io = list_entry(e, struct client_io, order);
        if (!may_leave_gap(io) || io->reached <= in->layout.size)
            continue;
        io->position = min(io->position, max(io->end - io->request->value.n, (uint64_t)in->layout.size));
        io->reached = 0;
    }
}
