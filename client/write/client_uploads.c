/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles a write that finds no free space. It waits while the master says that uploads will free some, and its
 * deadline counts from their last progress. The write keeps retrying during that wait (client_piece.c); the tick polls
 * the master.
 *
 * If only the upload of this file can free space, writing pauses and the file is uploaded, so that its blocks can be
 * evicted. The code says that the file *spills* (meta/writeback/task/writeback_space.c):
 *
 *      stop sending --> commit --> give up the grants --> poll until the upload is done --> send under new grants
 *
 * If another worker has space, the same steps move the block there (meta/step/meta_move.h).
 */
#include <stdlib.h>

#include "base/clock.h"
#include "client/write/client_writer.h"
#include "wire/writeback_flags.h"

#define REQUEST_INTERVAL_NS (200 * NS_PER_MS)
#define REQUEST_NS          (10 * NS_PER_S)
#define GRACE_NS            (5 * NS_PER_S) /* the longest time from the end of an upload until all workers know of it */
/* The usual time until workers learn that an upload has ended, and can evict its blocks. A writer waits this long after
 * the uploads of other files, before it has its own file uploaded to free space. */
#define SETTLE_NS     (2500 * NS_PER_MS)
#define NONE_NS       NS_PER_S /* the response that no uploads will free space applies to all files for this long */
#define MOVE_NS       (10 * NS_PER_S) /* a move that takes longer has failed */
#define MOVE_AGAIN_NS (30 * NS_PER_S)
/* After this many moves without a write in between, moving pauses for MOVE_AGAIN_NS. A worker may have space for a
 * block, but not for its growth. */
#define MOVES_IN_VAIN 3
/* The longest wait for other files' uploads, which may never free space on our worker. */
#define PATIENCE_NS (60 * NS_PER_S)

struct space_query {
    struct client_master_call call;
    struct client_inode *in;
    bool idle;
    bool premature; /* the master may not know yet that the file is large enough to be uploaded for space */
};

static void resume_writing(struct client_inode *in)
{
    struct client_full *f = &in->writer->full;
    f->spilling = f->committing = f->moving = false;
    f->since_ns = f->since_ns ? clock_ns() : 0;
    in->layout.generation++; /* fetch the layout again, since the blocks may be uploaded by now */
    client_layout_expire(in);
    client_pieces_send(in);
}

static void take_outlook(struct client_inode *in, const struct msg_writeback_room_response *a, uint64_t now)
{
    struct client_full *f = &in->writer->full;
    struct client_space *space = &in->cv->content->space;
    if (a->outlook == OUTLOOK_NONE) {
        space->no_uploads_until_ns = now + NONE_NS;
        return;
    }
    if (a->outlook == OUTLOOK_MOVED) {
        const bool is_progress = ++f->moves < MOVES_IN_VAIN;
        f->worker = 0;
        f->move_ns = is_progress ? 0 : now;
        if (is_progress)
            client_writes_extend(in, now);
    }
    if (a->outlook >= OUTLOOK_MOVE) {
        f->hope_ns = now + GRACE_NS;
        return;
    }
    bool comes = a->outlook != OUTLOOK_PAST;
    if (a->progress != space->progress)
        space->progress_ns = now;
    space->progress = a->progress;
    f->hope_ns = max(f->spilled ? f->hope_ns : 0, comes                ? now + GRACE_NS
                                                  : space->progress_ns ? space->progress_ns + GRACE_NS
                                                                       : 0);
    if (a->outlook ==
        OUTLOOK_SPILLED) { /* our upload will free the space, but a dead reader may keep it until its session ends */
        const uint64_t released_ns = now + in->cv->session_timeout_ms * NS_PER_MS + GRACE_NS;
        f->hope_ns = released_ns + in->cv->options.timeout_ms * NS_PER_MS;
        client_writes_extend(in, released_ns);
    }
    if (a->outlook == OUTLOOK_OTHERS || (f->responded_ns < f->since_ns && a->progress != f->progress))
        f->settled_ns = now + SETTLE_NS;
    if (comes && a->progress != f->progress)
        client_writes_extend(in, now);
    f->progress = a->progress;
    f->spilled |= a->outlook == OUTLOOK_SPILLED;
}

static bool may_upload_for_space(const struct client_full *f)
{
    return f->may_spill && !f->spilled;
}

static void on_response(struct client_master_call *m, int result)
{
    struct space_query *x = m->user;
    struct client_inode *in = x->in;
    struct client_full *f = &in->writer->full;
    struct msg_writeback_room_response a = {};
    uint64_t now = clock_ns();
    if (result == 0)
        result = msg_writeback_room_response_decode(m->response.p, m->response.n, &a);
    f->requesting = false;
    take_outlook(in, &a, now);
    if (x->premature && a.outlook == OUTLOOK_PAST)
        f->hope_ns = now + GRACE_NS;
    f->responded_ns = f->requested_ns;
    bool impatient = a.outlook == OUTLOOK_OTHERS && now > f->since_ns + PATIENCE_NS;
    if (!x->idle && a.outlook == OUTLOOK_MOVE) {
        f->spilling = f->moving = f->since_ns;
        f->move_ns = f->moving ? now : 0;
    } else if (!x->idle) {
        f->spilling = f->since_ns && may_upload_for_space(f) &&
                      ((a.outlook == OUTLOOK_THIS_FILE && now >= f->settled_ns) || impatient);
    } else if (a.outlook != OUTLOOK_THIS_FILE && a.outlook != OUTLOOK_MOVE) {
        resume_writing(in);
    }
    client_master_call_fini(m);
    free(x);
    client_inode_unref(in);
}

static bool may_move(const struct client_full *f, uint64_t now)
{
    return f->spilling ? f->moving && now < f->move_ns + MOVE_NS : !f->move_ns || now > f->move_ns + MOVE_AGAIN_NS;
}

static void request_outlook(struct client_inode *in, enum writeback_requester requester, uint64_t now)
{
    struct space_query *x = now >= in->writer->full.requested_ns + REQUEST_INTERVAL_NS ? calloc(1, sizeof(*x)) : NULL;
    if (!x)
        return;
    struct msg_writeback_room q = {
        .inode = in->inode, .handle = in->writer->grant_handle, .requester = (uint8_t)requester};
    q.worker = may_move(&in->writer->full, now) ? in->writer->full.worker : 0;
    q.block = in->writer->full.block;
    client_head(in, &q.head);
    x->call.user = x;
    x->in = in;
    x->idle = requester >= REQUESTER_IDLE;
    x->premature = requester == REQUESTER_WILLING && in->layout.fresh_bytes && in->layout.size >= WRITEBACK_LARGE_BYTES;
    in->writer->full.requesting = true;
    in->writer->full.requested_ns = now;
    client_inode_ref(in);
    client_master_call(in->cv, &x->call, MSG_writeback_room, false, false, msg_writeback_room_desc(), &q,
                       now + REQUEST_NS, on_response);
}

static void advance_upload_or_move(struct client_inode *in, uint64_t now)
{
    struct client_writer *w = in->writer;
    if (client_pieces_under_way(in) || in->pending.grant_call)
        return;
    if (!w->full.committing)
        w->full.generation = in->pending.dirty_generation;
    w->full.committing = true;
    if (in->pending.committed_generation < w->full.generation)
        return client_commit_start(in, 0);
    if (in->pending.commit_call || w->counting || in->pending.reopening)
        return;
    client_extents_end_grants(in);
    if (w->full.moving)
        return request_outlook(in, REQUESTER_MOVES, now);
    client_size_rewind(in);      /* the upload ends at the file's size, so bytes beyond it must be sent again */
    client_blocks_let_go_of(in); /* close the local blocks, since a worker frees nothing of a file that is open here */
    request_outlook(in, REQUESTER_IDLE, now);
}

/* Extends the writes' deadlines when their grant's deadline has moved. A grant waits for an upload that reads its
 * block, and its deadline moves while that upload makes progress. */
static void follow_grant_deadline(struct client_inode *in, uint64_t now)
{
    const uint64_t deadline_ns = in->pending.grant_call ? call_of(&in->pending.grant_call->q)->lead.deadline_ns : 0;
    if (deadline_ns <= in->writer->grant_deadline_ns)
        return;
    in->writer->grant_deadline_ns = deadline_ns;
    client_writes_extend(in, now);
}

void client_uploads_tick(struct client_inode *in, uint64_t now)
{
    struct client_full *f = &in->writer->full;
    follow_grant_deadline(in, now);
    if (f->requesting)
        return;
    if (f->spilling && list_empty(&in->writer->pieces))
        resume_writing(in);
    else if (f->spilling)
        advance_upload_or_move(in, now);
    else if (list_empty(&in->writer->pieces))
        f->since_ns = 0;
    else if (f->since_ns)
        request_outlook(in, may_upload_for_space(f) ? REQUESTER_WILLING : REQUESTER_WAITS, now);
}
