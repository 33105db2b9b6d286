/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests provisional responses, which come before the commit, and logs those changes until a majority of masters has
 * them. client_replay.c resends them after a failover.
 *
 * The first change of a session waits for the journal, and so does the first after a failover. In `cv fs put` the
 * commit is provisional too, and the rename that names the file waits. A shell's `>` closes a copy of the descriptor
 * first, so it waits twice. Overwriting with O_TRUNC waits three times, because a late replay of the truncation or the
 * grant would destroy another host's data.
 */
#include <fcntl.h>

#include "base/bound.h"
#include "base/error.h"
#include "client/core/client_internal.h"
#include "wire/meta_flags.h"

#define BODY_MAX     (8u << 10)
#define RECORD_BYTES 192u /* the most bytes that a log record needs beside the body */
/* After this long without a new change, the client asks the leader whether a majority has the logged changes. */
#define QUIET_NS (200 * NS_PER_MS)

static bool may_be_provisional(const struct client_provisional *p, uint16_t type)
{
    return p->use != PROVISIONAL_NONE &&
           (type == MSG_create || type == MSG_unlink || type == MSG_setattr || type == MSG_setxattr ||
            type == MSG_write_grant || (type == MSG_write_commit && p->use == PROVISIONAL_COPIES));
}

static uint64_t record_bytes(const struct client_call *call)
{
    return call->lead.body.n + RECORD_BYTES;
}

/* Returns whether the log of provisional changes has space for the call. If not, the call is sent as an ordinary
 * change, which waits for the journal. Its response confirms the logged changes, and so empties the log. */
static bool has_space(const struct client_provisional *p, const struct client_call *call)
{
    return call->lead.body.n <= BODY_MAX && p->newest - p->done + p->requesting < bound(client_provisional) &&
           change_log_used(p->log) + p->requesting_bytes + record_bytes(call) <= p->log->capacity;
}

void client_provisional_prepare(struct client_call *call)
{
    struct client_provisional *p = &call->cv->provisional;
    if (!p->log)
        return;
    if (!call->provisional && call->once && may_be_provisional(p, call->lead.type) && has_space(p, call)) {
        call->provisional = true;
        p->requesting++;
        p->requesting_bytes += record_bytes(call);
    }
    if (call->provisional)
        p->log->session = call->cv->session;
    if (p->log->session == call->cv->session)
        client_head_add_flags(&call->lead.body, OP_KEEPS | (call->provisional ? OP_PROVISIONAL : 0));
}

void client_provisional_ended(struct client_call *call)
{
    struct client_provisional *p = &call->cv->provisional;
    if (!call->provisional)
        return;
    call->provisional = false;
    p->requesting--;
    p->requesting_bytes -= record_bytes(call);
}

void client_provisional_confirm(struct curvine *cv, uint64_t done)
{
    struct client_provisional *p = &cv->provisional;
    p->done = max(p->done, done);
    p->newest = max(p->newest, p->done);
    change_log_drop(p->log, p->done);
}

static void log_change(struct client_call *call, const struct rec_provision *provision)
{
    struct curvine *cv = call->cv;
    struct client_provisional *p = &cv->provisional;
    const struct rec_provisional change = {
        provision->number, call->lead.type, {(const char *)call->lead.body.p, (uint32_t)call->lead.body.n}, *provision};
    p->record.n = 0;
    int r = rec_provisional_append(&p->record, &change);
    assert(r == 0 && p->record.n <= record_bytes(call)); /* client_provisional_reserve() has made the space */
    change_log_add(p->log, &p->record);
    p->newest = max(p->newest, provision->number);
    if (call->lead.type != MSG_unlink)
        p->newest_of[provision->inode % array_size(p->newest_of)] = p->newest;
    loop_timer_start(cv->loop, &p->quiet, clock_ns() + QUIET_NS);
}

void client_provisional_on_response(struct client_call *call, const struct rpc_frame *f)
{
    struct curvine *cv = call->cv;
    const struct client_provisional *p = &cv->provisional;
    struct rec_provision provision;
    if (!p->log || f->header.data_len <= LEASE_MARK_SIZE || call->lead.body.n < 12 ||
        get_le64(call->lead.body.p + 4) != p->log->session ||
        wire_decode(rec_provision_desc(), (const uint8_t *)f->data + LEASE_MARK_SIZE,
                    f->header.data_len - LEASE_MARK_SIZE, &provision) < 0)
        return;
    client_provisional_confirm(cv, provision.done);
    if (call->provisional && provision.number > p->done && provision.replicas.n <= RECORD_BYTES / 3)
        log_change(call, &provision);
}

int client_provisional_reserve(struct client_provisional *p)
{
    return buf_reserve(&p->record, BODY_MAX + RECORD_BYTES);
}

bool client_provisional_holds_close(const struct curvine *cv, uint64_t inode)
{
    const struct client_provisional *p = &cv->provisional;
    return p->use == PROVISIONAL_FILES && p->newest_of[inode % array_size(p->newest_of)] > p->done;
}
