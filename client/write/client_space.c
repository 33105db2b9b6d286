/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the workers' free space, and decides whether a write that found none should wait. Files that we just deleted
 * may still release space, and we ask the master to purge the trash. Uploads may free space, too: client_uploads.c.
 */
#include <stdlib.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/write/client_writer.h"

#define BELIEVED_NS      (10 * NS_PER_S)
#define DELETED_MS       3000 /* the time until workers have freed a deleted file's space; they poll every second */
#define REQUEST_AGAIN_MS 1500
#define FIRST_BYTES      (16ull << 20)
/* Each purge of the trash grows by this factor: the oldest entries may lie on other workers than the full one. */
#define GROWTH     4
#define MOST_BYTES (1ull << 50)

static void on_response(struct client_master_call *m, int result)
{
    struct curvine *cv = m->user;
    struct client_space *space = &cv->content->space;
    struct msg_trash_room_response a;
    space->requesting = false;
    space->responded_ns = clock_ns();
    if (result == 0 && msg_trash_room_response_decode(m->response.p, m->response.n, &a) == 0 && a.comes)
        cv->deleted_ns = space->responded_ns;
    else
        space->bytes = 0;
    client_master_call_fini(m);
    free(m);
}

static void request_trash_purge(struct curvine *cv, bool again)
{
    struct client_space *space = &cv->content->space;
    struct client_master_call *m = cv->state == CLIENT_CLOSING ? NULL : calloc(1, sizeof(*m));
    if (!m)
        return;
    space->requesting = true;
    space->bytes = again && space->bytes ? min(space->bytes * GROWTH, MOST_BYTES) : FIRST_BYTES;
    const struct msg_trash_room q = {{.uid = geteuid(), .gid = getegid()}, space->bytes};
    m->user = cv;
    client_master_call(cv, m, MSG_trash_room, false, false, msg_trash_room_desc(), &q, UINT64_MAX, on_response);
}

bool client_space_comes(struct curvine *cv)
{
    const struct client_space *space = &cv->content->space;
    uint64_t now = clock_ns(), since_ms = (now - space->responded_ns) / NS_PER_MS;
    if (!space->requesting && since_ms >= REQUEST_AGAIN_MS)
        request_trash_purge(cv, since_ms < DELETED_MS);
    return space->requesting || (cv->deleted_ns && now - cv->deleted_ns < DELETED_MS * NS_PER_MS);
}

bool client_space_awaits_uploads(struct client_inode *in, uint64_t refused_ns, bool may_spill)
{
    struct client_full *f = &in->writer->full;
    uint64_t now = clock_ns();
    if (now < in->cv->content->space.no_uploads_until_ns && !f->worker)
        return false;
    f->since_ns = f->since_ns ?: now;
    f->may_spill = may_spill;
    return f->responded_ns < refused_ns || f->requesting || f->spilling || now < f->hope_ns;
}

void client_space_update(struct curvine *cv, uint64_t bytes)
{
    struct client_space *space = &cv->content->space;
    *(bytes >= 2 * client_gather_window(cv) ? &space->ample_until_ns : &space->tight_until_ns) =
        loop_now(cv->loop) + BELIEVED_NS;
}

bool client_space_is_ample(const struct curvine *cv)
{
    const struct client_space *space = &cv->content->space;
    return space->tight_until_ns <= loop_now(cv->loop) && loop_now(cv->loop) < space->ample_until_ns;
}
