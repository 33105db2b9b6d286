/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pipelines a stream of buffered writes (client_gather.c). The buffers behind the first may be sent early, within the
 * same block. But only the first buffer's message (its piece) changes any state. An early piece is ARRIVED when all
 * replicas have it, and takes effect when it has become the first. So lengths, commits and syncs never cover a gap. Any
 * failure, or a worker's reboot, restarts the stream (a new *round*): the first piece continues alone, and all early
 * ones are sent again.
 *
 * A stream has up to eight pieces in flight within a block.
 */
#include "client/write/client_piece.h"

bool client_stream_follows(const struct client_piece *p)
{
    return p->io && p->io->gathered && p->in->pending.writes.next != &p->io->order;
}

bool client_stream_is_given_up(const struct client_piece *p)
{
    return p->io && p->io->gathered && p->io->error;
}

bool client_stream_is_current(const struct client_piece *p)
{
    return p->stream_round == p->in->writer->gather.round;
}

/* Returns the first buffer's write if the stream fills a hole below the file's size; else NULL. */
static const struct client_io *first_in_hole(const struct client_inode *in)
{
    if (!in->writer->gather.count)
        return NULL;
    const struct client_io *io = list_entry(in->pending.writes.next, struct client_io, order);
    return io->gathered && io->in_place ? io : NULL;
}

uint64_t client_stream_unsent_from(const struct client_inode *in)
{
    const struct client_io *io = first_in_hole(in);
    return io ? max(in->writer->gather.start, io->reached) : in->layout.size;
}

bool client_stream_is_overtaken(const struct client_inode *in, const struct msg_write_grant_response *a)
{
    if (!first_in_hole(in))
        return in->writer->gather.count && a->attr.size > in->layout.size;
    rec_for_each (extent, e, &a->layout.extents)
        if (e.valid_length && ((uint64_t)e.block << in->layout.shift) + e.valid_length > client_stream_unsent_from(in))
            return true;
    return a->attr.size != in->layout.size;
}

void client_stream_begin_round(struct client_inode *in)
{
    in->writer->gather.round++;
    in->writer->gather.cautious = true;
}

/* Restarts the stream if the worker's boot id has changed, since it may have lost the pieces that were sent early. */
void client_stream_watch_boot(const struct piece_send *s)
{
    const struct client_touched *t = client_touched_find(s->piece->in, s->replica);
    if (t && t->last_boot && t->last_boot != s->boot)
        client_stream_begin_round(s->piece->in);
}

/* Returns whether a piece may be sent before the previous piece has ended. Such pieces are sent in order and start at a
 * chunk boundary, because a worker can track any number of missing chunks in a block, but only a few smaller gaps. */
bool client_stream_lets_go(const struct client_piece *p, const struct client_extent *x)
{
    const struct client_writer *w = p->in->writer;
    if (w->gather.cautious || p->link.prev == &w->pieces || p->offset % CLIENT_FILL_BYTES || !x || !x->granted)
        return false;
    const struct client_piece *before = list_entry(p->link.prev, struct client_piece, link);
    return (before->state == PIECE_SENT || before->state == PIECE_ARRIVED) && client_stream_is_current(before) &&
           before->epoch == x->epoch && before->block == p->block && before->offset + before->n == p->offset;
}
