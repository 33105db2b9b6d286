/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles MSG changes, with which a mount sends the log of changes that it made in its delegated directories
 * (meta_delegation.h). The leader executes the log, grants a newly requested delegation, and returns the ids and
 * workers that the mount may use next.
 *
 * Each change runs as an ordinary operation. The message stops at a change that lacks a row or memory, and the client
 * resends the rest. A failed change, or a gap in the numbers, ends the session. So the namespace always has a prefix of
 * the log.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/error.h"
#include "meta/lease/meta_catalog.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_early.h"
#include "meta/op/meta_op.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_provisional.h"
#include "meta/meta_replica.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"

#define WORKERS_BYTES  (META_REPLICAS_MAX * sizeof(uint64_t))
#define RESPONSE_BYTES (WORKERS_BYTES + (DELEGATION_QUOTAS_MAX + 1ul) * DELEGATION_HEADROOM_BYTES)

struct changes_run {
    struct run *u;
    struct msg_changes msg; /* a copy, since each change overwrites q->message */
    struct session *session;
    struct meta_slot_row log;
    struct msg_changes_response response;
    bool hidden[DELEGATION_QUOTAS_MAX]; /* for each of msg.quotas: the quota lies outside the key's subtree */
};

/* --- one change --- */

static int give_back(struct changes_run *t, struct run *u)
{
    struct meta_inode root;
    struct msg_give_back msg;
    int r = msg_give_back_decode(u->logged->body.p, u->logged->body.n, &msg);
    if (r == 0)
        r = read_inode(u, msg.inode, &root);
    if (r < 0 || u->dry || root.delegation_root != root.id || root.delegation_session != t->msg.session)
        return r == -ENOENT ? 0 : r;
    r = put_reserve(u, 1, PUT_INODE_BYTES);
    if (r < 0)
        return r;
    root.delegation_root = 0;
    put_inode(t->u, &root); /* notify the mount too, since it may have older attributes under a lease */
    t->log.delegation_count--;
    t->session->gave_back_ns = u->now_ns;
    return 0;
}

/* Runs one change of a delegation's log as an ordinary operation. */
static int run_as_request(struct changes_run *t, struct run *u)
{
    const struct rec_change *c = u->logged;
    const struct early_sender sender = {EARLY_DELEGATED, &t->msg.head, t->msg.session};
    const struct early_kind *kind = early_kind_of(sender.log, c->type);
    const bool has_next_id = c->inode == t->log.ids_from && c->inode < t->log.ids_to;
    if (!kind || (kind->how == EARLY_MAKES_INODE ? !has_next_id || !early_block_shift_fits(c->block_shift) : c->inode))
        return -CV_BAD_MESSAGE;
    const int r = early_admit(u, &sender, kind, c->body) ?: kind->run(u);
    t->log.ids_from += r == 0 && kind->how == EARLY_MAKES_INODE;
    /* Ignore a change to a file that is gone: a new leader may purge a nameless file before its last changes arrive. */
    return r == -ESTALE && kind->how == EARLY_BY_INODE ? 0 : r;
}

static int run_change(struct changes_run *t, const struct rec_change *c)
{
    struct run u = {.m = t->u->m, .q = t->u->q, .dry = t->u->dry, .now_ns = t->u->now_ns + 1, .logged = c};
    texts_release(&u, 0);
    if (c->number != t->log.sequence + 1)
        return -CV_SLOT_BAD;
    int r = c->type == MSG_give_back ? give_back(t, &u) : run_as_request(t, &u);
    if (r < 0)
        return r;
    t->u->now_ns = u.now_ns;
    t->log.sequence = c->number;
    return 0;
}

/* Collects the missing rows of the later changes, after the first change has needed the database. Otherwise each would
 * take another message. The changes may depend on each other, so their errors are ignored. */
static int find_later_needs(struct changes_run *t, uint64_t first, int result)
{
    rec_for_each (change, c, &t->msg.changes) {
        if (t->u->q->need_count >= META_NEEDS_MAX / 2)
            break;
        t->log.sequence = c.number - 1;
        if (c.number > first && run_change(t, &c) == -CV_NOT_PREPARED)
            result = -CV_NOT_PREPARED;
    }
    return result;
}

static int run_changes(struct changes_run *t)
{
    rec_for_each (change, c, &t->msg.changes) {
        if (c.number <= t->log.sequence)
            continue;
        int r = run_change(t, &c);
        if (t->u->dry && t->u->q->need_count && (r == 0 || r == -CV_NOT_PREPARED))
            return find_later_needs(t, c.number, r);
        if (r < 0 || t->u->dry)
            return r;
    }
    return 0;
}

/* --- claims and terms --- */

static bool is_plain_and_empty(const struct meta_inode *d)
{
    return S_ISDIR(d->mode) && d->nlink && !d->entries && !d->delegation_session && !d->xattr_count && !d->acl.n &&
           !d->default_acl.n && !(d->flags & ~(uint32_t)ATTR_OF_CONTENT);
}

static bool may_claim(const struct changes_run *t, const struct meta_inode *d)
{
    const struct run *u = t->u;
    const struct meta *m = u->m;
    return !m->full && !u->q->rights.squash /* a mount does not squash ids */ && u->now_ns >= m->no_claims_until_ns &&
           t->log.ids_to && is_plain_and_empty(d) && attachment_allows_early(u, d->attachment) &&
           !writeback_is_at_cutoff(u, d->attachment) && !eviction_limit(m, d->attachment) &&
           (!u->q->one_user || d->uid == t->msg.head.uid) && !handle_any(&m->sessions, d->id) &&
           !notice_others_know(u, d->id) && !catalog_has(u, d);
}

/* Grants the requested delegation, if possible. A retry gets the same response, unless the delegation was returned. */
static void claim(struct changes_run *t)
{
    struct run *u = t->u;
    struct meta_inode d;
    if (!t->msg.claim || u->q->restarts < t->session->restarts || read_inode(u, t->msg.claim, &d) < 0)
        return;
    if (d.delegation_root != d.id || d.delegation_session != t->msg.session) {
        if (!may_claim(t, &d) || put_reserve(u, 1, PUT_INODE_BYTES) < 0)
            return;
        d.delegation_session = t->msg.session;
        d.delegation_root = d.id;
        /* Queue the directory, so that write-back does not count as finished before the delegation is returned. */
        writeback_attributes(u, &d, 0);
        put_inode_without_notice(u, &d);
        t->log.delegation_count++;
    }
    attr_fill(u, &t->response.claimed, &d);
    t->response.attachment = d.attachment;
    t->response.quota = quota_within(u, &d);
    t->response.has_store = has_ufs(u, d.attachment);
    t->response.key_space = writeback_key_space(u, &d);
    t->response.replicas = (uint8_t)replicas_written(u->m, &d);
}

static void give_ids(struct changes_run *t)
{
    struct meta *m = t->u->m;
    if (t->log.ids_from < t->log.ids_to || m->next_id >= m->id_limit)
        return;
    t->log.ids_from = m->next_id;
    t->log.ids_to = m->next_id += min(bound(meta_own_ids), m->id_limit - m->next_id);
}

/* Chooses the workers for the mount's next blocks. The choice depends on the log's position, so each response names
 * other workers. */
static struct text choose_workers(const struct changes_run *t)
{
    const struct meta *m = t->u->m;
    struct buf *data = &t->u->q->data;
    struct meta_spread s = {.inode = t->log.ids_from, .block = (uint32_t)t->log.sequence, .wanted = REPLICAS_MAX};
    if (m->place)
        s.count = m->place(m->place_arg, s.inode, s.block, t->msg.near, m->options.replicas, s.workers);
    if (s.count && m->replicas.spread)
        m->replicas.spread(m->replicas.arg, &s);
    for (uint32_t k = 0; k < s.count; k++)
        if (meta_worker_duty(m, s.workers[k]) != WORKER_SERVING)
            return TEXT("");
    return workers_pack(s.workers, s.count, data->p);
}

static struct rec_delegation_terms terms(const struct changes_run *t)
{
    const struct run *u = t->u;
    return (struct rec_delegation_terms){
        .lease_ms = u->m->options.lease_ms,
        .time_ns = date_of(u),
        .ids_from = t->log.ids_from,
        .ids_to = t->log.ids_to,
        .epoch = next_epoch(u, &(struct meta_inode){}),
        .block_shift = (uint8_t)u->m->options.block_shift,
        .replicas = choose_workers(t),
        .any_user = !u->q->one_user,
        .full = u->m->full,
    };
}

/* --- budgets --- */

static int read_quotas(struct changes_run *t)
{
    for (uint32_t k = 0; t->u->q->rights.subtree && k < t->msg.quotas.n / sizeof(uint64_t); k++) {
        const struct quota *q = quota_find(t->u->m, get_le64(t->msg.quotas.p + k * sizeof(uint64_t)));
        int r = q ? subtree_meets(t->u, q->now.directory) : 1;
        if (r < 0)
            return r;
        t->hidden[k] = !r;
    }
    return 0;
}

static uint8_t *headroom_put(uint8_t *p, uint64_t quota, struct quota_headroom headroom)
{
    put_le64(p, quota);
    put_le64(p + 8, headroom.bytes);
    put_le64(p + 16, headroom.files);
    return p + DELEGATION_HEADROOM_BYTES;
}

/* Encodes the free space and inodes of each quota. In the request's data buffer, they follow the list of workers. */
static struct text headrooms(const struct changes_run *t)
{
    uint8_t *first = t->u->q->data.p + WORKERS_BYTES, *p = first;
    for (uint32_t k = 0; k < t->msg.quotas.n / sizeof(uint64_t); k++) {
        const uint64_t quota = get_le64(t->msg.quotas.p + k * sizeof(uint64_t));
        p = headroom_put(p, quota, t->hidden[k] ? (struct quota_headroom){} : quota_headroom(t->u->m, quota));
    }
    if (t->response.quota)
        p = headroom_put(p, t->response.quota, quota_headroom(t->u->m, t->response.quota));
    return key_of(first, (uint32_t)(p - first));
}

/* --- the message --- */

/* Writes the state of the delegation's log into its slot row. Every put_reserve() includes a slot row. */
static void put_log(struct changes_run *t, const struct meta_slot_row *before)
{
    uint8_t key[META_KEY_MAX], value[META_SLOT_MAX];
    if (!t->u->q->changed && t->log.sequence == before->sequence && t->log.ids_to == before->ids_to)
        return;
    t->log.type = MSG_changes;
    t->log.uid = t->msg.head.uid;
    put_row(t->u, META_TABLE_slot, key_of(key, meta_key_slot(t->msg.session, t->session->slot_count, key)),
            key_of(value, meta_slot_encode(&t->log, value)));
    put_op(t->u, REDO_changes, t->response.claimed.inode, t->msg.session, t->log.sequence);
}

static int execute_logged_changes(struct changes_run *t)
{
    struct run *u = t->u;
    struct meta_inode claimed;
    struct slot *slot;
    const struct meta_slot_row before = t->log = delegation_log_state(u, t->session);
    if (u->q->one_user && (before.ids_to ? before.uid != t->msg.head.uid : u->q->opened_session != t->msg.session))
        return -EPERM;
    int r = t->msg.claim ? read_inode(u, t->msg.claim, &claimed) : 0;
    if (early_is_passing(r) || (r = read_quotas(t)) < 0 || (r = buf_reserve(&u->q->data, RESPONSE_BYTES)) < 0)
        return r;
    if (!u->dry &&
        ((r = put_reserve(u, 0, 0)) < 0 || (r = session_slot(t->session, t->session->slot_count, &slot)) < 0))
        return r;
    /* Wait for free inode ids, since the log's row needs a range of them. */
    if (!u->dry && !before.ids_to && ids_left(u, 1) < 0)
        return -CV_BUSY;
    r = run_changes(t);
    if (u->dry || (early_is_passing(r) && t->log.sequence == before.sequence))
        return r;
    t->session->awaited = false;
    give_ids(t);
    claim(t);
    put_log(t, &before);
    t->response.done = t->log.sequence;
    t->response.terms = terms(t);
    t->response.headrooms = headrooms(t);
    if (!early_is_passing(r) && (r < 0 || t->msg.last) && end_session(u, t->msg.session) == 0)
        t->response.ended = r < 0 ? (uint32_t)-r : CV_SESSION_ENDED;
    return 0;
}

int op_changes(struct run *u)
{
    struct meta_request *q = u->q;
    struct changes_run t = {.u = u, .msg = q->message.changes};
    const struct meta_caller sender = q->caller;
    if (t.msg.changes.count > CHANGES_MAX || t.msg.quotas.n > DELEGATION_QUOTAS_MAX * sizeof(uint64_t) ||
        sender.session)
        return -EINVAL;
    t.session = session_find(&u->m->sessions, t.msg.session);
    if (t.session)
        depend_on_batch(u, t.session->batch);
    if (!t.session || !t.session->now_open) {
        q->response.changes.ended = CV_SESSION_ENDED;
        return 0;
    }
    q->barrier.refused = true;
    q->as_of_ns = 0; /* accept metadata of any age, so that no store is queried */
    q->caller.session = t.msg.session;
    int r = execute_logged_changes(&t);
    q->caller = sender;
    q->message.changes = t.msg;
    q->response.changes = t.response;
    q->barrier.deadline_ns = 0; /* wait for no notices: nobody else has a lease on what the log has changed */
    return r;
}
