/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MSG replay: executes provisional changes again that were acknowledged and then undone (meta_provisional.h).
 *
 * Each change runs as an ordinary operation, with its caller's rights and with what the leader chose the first time.
 * The message stops at one that lacks a row or memory, and the client sends the rest again. One that fails is lost, and
 * the others go on.
 *
 * These rules make a replay safe:
 * - A committed row names each session that may have provisional changes, so a new leader knows whom to wait for. It
 *   holds back other changes for up to master.lease_ms, and lookups for up to 0.5 s.
 * - A new leader serves a session only after its replay, or a commit would find no file. It gives out a new range of
 *   ids, so none is used twice.
 * - Only a new file's first epoch is granted provisionally, and its row marks that as used. So no writer finds the
 *   bytes of a lost grant.
 * - A provisional change depends only on committed changes and on its own session's, so its replay needs no other
 *   client.
 * - A replay removes an inode or sets its attributes only if the ctime is not later. So it undoes no change of another
 *   host.
 * - A replay stores its slot, so a mount's next daemon does not execute the request again.
 * - Workers keep the blocks of ids that may still be replayed.
 */
#include <errno.h>

#include "base/error.h"
#include "meta/step/meta_provisional.h"
#include "meta/meta_replica.h"
#include "meta/op/meta_early.h"
#include "meta/op/meta_op.h"
#include "wire/meta_flags.h"

struct replay {
    struct run *u;
    struct msg_replay msg; /* a copy, since each change overwrites q->message */
    struct session *session;
    struct meta_slot_row state;
};

/* Unlike a delegation's change, a replayed one may have to wait for a listing, or for the return of a delegation. */
static bool is_passing(int r)
{
    return early_is_passing(r) || r == -CV_NOT_LISTED || r == -CV_OWNED;
}

static bool may_create(const struct replay *t, const struct rec_provision *p)
{
    const struct handle *h = handle_find(&t->u->m->sessions, p->handle);
    return p->inode >= t->state.ids_from && p->inode < t->state.ids_to && early_block_shift_fits(p->block_shift) &&
           (!h || h->session == t->session);
}

static bool has_workers(const struct meta *m, struct text packed)
{
    uint64_t workers[META_REPLICAS_MAX];
    uint32_t count = workers_unpack(packed, workers);
    for (uint32_t k = 0; k < count; k++)
        if (meta_worker_duty(m, workers[k]) == WORKER_REMOVED)
            return false;
    return count > 0;
}

/* Will the change have the same effect as the first time? Errors: -CV_CONFLICT; those of read_inode(). */
static int check_same(const struct replay *t, struct run *u, uint16_t type)
{
    const struct rec_provision *p = u->replayed;
    uint64_t inode;
    int r = provisional_fits(u, type, &inode);
    if (r <= 0)
        return r ? r : -CV_CONFLICT;
    bool same = type == MSG_create ? may_create(t, p) : inode == p->inode;
    return same && (type != MSG_write_grant || has_workers(u->m, p->replicas)) ? 0 : -CV_CONFLICT;
}

/* Stores a replayed change's result in its slot, so that it does not execute twice. If a mount's daemon died before it
 * responded to the kernel, its successor sends the request again under that slot. */
static void store_in_slot(struct run *u, struct slot *slot, uint16_t type)
{
    const struct rec_op_head *h = &u->q->message.head;
    uint8_t key[META_KEY_MAX], value[META_SLOT_MAX];
    if (h->sequence <= slot->now.sequence)
        return;
    u->result.sequence = h->sequence;
    u->result.type = type;
    put_row(u, META_TABLE_slot, key_of(key, meta_key_slot(u->q->caller.session, h->slot, key)),
            key_of(value, meta_slot_encode(&u->result, value)));
}

static int run_as_request(struct replay *t, struct run *u, const struct rec_provisional *c)
{
    const struct early_sender sender = {EARLY_PROVISIONAL, &t->msg.head, t->msg.session};
    const struct early_kind *kind = early_kind_of(sender.log, c->type);
    const struct rec_op_head *h = &u->q->message.head;
    struct slot *slot = NULL;
    u->new_id = c->type == MSG_create ? c->provision.inode : 0;
    int r = kind ? early_admit(u, &sender, kind, c->body) : -CV_BAD_MESSAGE;
    if (r == 0)
        r = h->slot < t->session->slot_count ? check_same(t, u, c->type) : -CV_BAD_MESSAGE;
    if (r == 0 && !u->dry)
        r = session_slot(t->session, h->slot, &slot);
    if (r == 0)
        r = kind->run(u);
    if (r == 0 && slot)
        store_in_slot(u, slot, c->type);
    return r;
}

/* Replays one change. Returns 0, or why the message stops here. */
static int run_change(struct replay *t, const struct rec_provisional *c)
{
    struct run u = {.m = t->u->m,
                    .q = t->u->q,
                    .dry = t->u->dry,
                    .now_ns = t->u->now_ns + 1,
                    .first_id = t->u->first_id,
                    .may_provide = true,
                    .replayed = &c->provision};
    texts_release(&u, 0);
    int r = u.dry ? 0 : put_reserve(&u, 0, 0);
    if (r == 0 && !u.dry)
        r = put_reserve_ops(&u, 4);
    if (r == 0)
        r = run_as_request(t, &u, c);
    if (is_passing(r) || u.dry)
        return is_passing(r) ? r : 0;
    t->u->now_ns = u.now_ns;
    t->state.sequence = c->number;
    if (r < 0)
        t->state.inode = c->number;
    if (u.new_id >= t->state.ids_from && u.new_id < t->state.ids_to)
        t->state.ids_from = u.new_id + 1;
    provisional_put_state(&u, t->session, &t->state);
    put_op(&u, REDO_changes, 0, t->msg.session, c->number);
    u.m->replays.batch = u.m->open.number;
    return 0;
}

/* Replays the message's new changes in order. A dry run checks only the first, since the others depend on it. */
static int run_changes(struct replay *t)
{
    bool reports = false;
    rec_for_each (provisional, c, &t->msg.changes) {
        bool is_new = c.number > t->state.sequence;
        int r = is_new ? run_change(t, &c) : 0;
        if (r < 0 || (is_new && t->u->dry))
            return t->u->q->changed ? 0 : r;
        reports |= c.number <= t->state.inode;
    }
    if (!t->u->dry && !reports)
        session_set_replays(&t->u->m->sessions, t->session, false);
    return 0;
}

int op_replay(struct run *u)
{
    struct meta_request *q = u->q;
    struct replay t = {.u = u, .msg = q->message.replay};
    const struct meta_caller sender = q->caller;
    if (t.msg.changes.count > CHANGES_MAX || sender.session)
        return -EINVAL;
    t.session = session_find(&u->m->sessions, t.msg.session);
    if (t.session)
        depend_on_batch(u, t.session->batch);
    if (t.session)
        t.state = provisional_state(u, t.session);
    q->response.replay.ended = !t.session || !t.session->now_open;
    if (!t.state.ids_to)
        return t.msg.changes.count && !q->response.replay.ended ? -EINVAL : 0;
    if (q->one_user && t.state.uid != sender.uid)
        return -EPERM;
    q->barrier.refused = true;
    int r = run_changes(&t);
    q->caller = sender;
    q->message.replay = t.msg;
    q->response.replay = (struct msg_replay_response){.done = t.state.sequence, .lost = t.state.inode};
    q->barrier.deadline_ns = 0; /* wait for no lease holder: they got their notices the first time */
    return r;
}
