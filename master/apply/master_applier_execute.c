/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Executes requests in small groups under the write lock, and closes, proposes and commits the batches that they fill.
 * Proposing needs no lock.
 */
#include <assert.h>

#include "base/hash.h"
#include "master/apply/master_applier_internal.h"

#define GROUP_MAX 64 /* requests executed under one lock: bounds how long readers wait */

/* ---- batches -------------------------------------------------------------------------------------------------- */

void applier_commit_some(struct master_applier *s)
{
    uint64_t now = clock_ns();
    for (const struct master_batch_entry *e; (e = master_batches_committed(&s->batches, s->commit_index));) {
        if (e->type == LINK_BATCH)
            meta_batch_committed(s->core->meta, e->number, e->index);
        else
            meta_skip(s->core->meta, e->index);
        s->applied = e->index;
        s->stalled = false;
        master_digests_note(&s->digests, e->index, meta_digest(s->core->meta));
        OBSERVE(s, commit_ns, now - e->proposed_ns);
        master_batches_drop(&s->batches);
    }
}

/* Periodically proposes the digest of the last commit, so that the followers can compare their state with the
 * leader's. */
static void propose_digest(struct master_applier *s)
{
    if (++s->since_digest < s->options->digest_entries || !master_batches_may_close(&s->batches, MASTER_DIGEST_SIZE))
        return;
    uint8_t payload[MASTER_DIGEST_SIZE];
    master_digest_encode(s->applied, meta_digest(s->core->meta), payload);
    master_batches_add(&s->batches, LINK_DIGEST, payload, sizeof(payload))->opened_ns = loop_now(s->loop);
    s->since_digest = 0;
}

static void close_batch(struct master_applier *s)
{
    struct meta_payload *p = meta_batch_close(s->core->meta);
    assert(p);
    OBSERVE(s, batch_ops, p->op_count);
    OBSERVE(s, batch_bytes, p->n);
    COUNT(s, batches, 1);
    struct master_batch_entry *e = master_batches_close(&s->batches, p);
    e->opened_ns = s->opened_ns ? s->opened_ns : loop_now(s->loop);
    s->opened_ns = 0;
    s->filling_since_ns = 0;
    s->window_over = false;
    s->unhurried_ops = 0;
    propose_digest(s);
}

static bool is_unhurried(const struct master_applier *s)
{
    struct meta_open_batch now = meta_batch_now(s->core->meta);
    const struct master_batch_waits *w = &s->batches.filling;
    return now.op_count == s->unhurried_ops && !w->strict.n && !w->mode.n && s->wanted < now.number && !s->stopping &&
           !s->stalled && list_empty(&s->admins);
}

uint64_t applier_window_ns(const struct master_applier *s)
{
    return is_unhurried(s) ? applier_unhurried_ns(s) : s->options->batch_window_ms * NS_PER_MS;
}

static bool is_worth_waiting(const struct master_applier *s)
{
    return !s->window_over && (is_unhurried(s) || (s->batches.count && s->options->batch_window_ms));
}

/* Closes the open batch if it is full, or if waiting gains nothing. Returns false if the batch is full but cannot be
 * closed, which stops execution. */
bool applier_close_if_due(struct master_applier *s, bool end_of_iteration)
{
    struct meta_open_batch now = meta_batch_now(s->core->meta);
    if (now.op_count == 0)
        return true;
    bool full = now.op_count >= s->options->batch_ops || now.bytes >= s->options->batch_bytes;
    if (!full && (!end_of_iteration || is_worth_waiting(s)))
        return true;
    if (!master_batches_may_close(&s->batches, now.bytes))
        return !full;
    close_batch(s);
    return true;
}

void applier_propose_some(struct master_applier *s)
{
    for (struct master_batch_entry *e; (e = master_batches_next(&s->batches));) {
        const struct meta_payload *batch = e->payload;
        struct master_proposal p = {
            .term = s->term,
            .sequence = s->sequence + 1,
            .type = e->type,
            .op_count = e->op_count,
            .bytes = batch ? batch->bytes : e->small,
            .n = e->bytes,
            .payload = e->payload,
        };
        p.crc = e->crc = crc32c(0, p.bytes, p.n);
        int r = master_link_propose(s->link, &p);
        if (r < 0) {
            /* The link is closing, and on_lost() will undo the batch. */
            log_debug("batch %llu cannot be proposed: %s", (unsigned long long)e->number, cv_error_name(r));
            return;
        }
        master_batches_proposed(&s->batches, e, s->term, ++s->sequence, clock_ns());
    }
}

/* ---- requests ------------------------------------------------------------------------------------------------- */

static bool may_execute(struct master_applier *s)
{
    return applier_state(s) == APPLIER_LEADING && s->core->leading && !s->stalled &&
           meta_delta_load(s->core->meta).bytes < APPLIER_DELTA_STALL * s->options->flush_bytes &&
           applier_close_if_due(s, false);
}

static void put_waiting_back(struct master_applier *s, struct master_request *q)
{
    master_chain_put_first(&s->waiting, q);
    atomic_fetch_add_explicit(&s->queued, 1, memory_order_relaxed);
}

/* Takes a session off the list of expired ones, because its client made contact just in time. */
static void extend_session(struct master_applier *s, uint64_t session)
{
    for (uint32_t i = 0; i < s->expired_count; i++)
        if (s->expired[i] == session)
            s->expired[i] = s->expired[--s->expired_count];
}

static void note_changes(struct master_applier *s, const struct meta_request *q)
{
    const struct msg_changes_response *a = &q->response.changes;
    uint64_t session = q->message.changes.session;
    if (!a->ended && s->o.sessions) {
        master_sessions_note_contact(s->o.sessions, session, clock_ns());
        extend_session(s, session);
    } else if (a->ended && a->ended != CV_SESSION_ENDED) {
        log_error(-(int)a->ended, "ended session %llx: cannot execute change %llu of its log",
                  (unsigned long long)session, (unsigned long long)a->done + 1);
    }
}

/* Returns false if the request has to wait for a commit. */
static bool execute_one(struct master_applier *s, struct master_request *q, uint64_t wall_ns)
{
    uint32_t ops_before = meta_batch_now(s->core->meta).op_count;
    q->meta.quorum = s->options->ack_mode == ACK_QUORUM;
    int r = meta_execute(s->core->meta, &q->meta, wall_ns);
    if (r == -CV_BUSY) {
        s->stalled = s->batches.count > 0 || meta_batch_now(s->core->meta).op_count > 0;
        if (s->stalled || s->inner_busy)
            return false;
        q->meta.error = -CV_BUSY; /* no pending commit could unblock the request */
        applier_give_back(s, q);
        return true;
    }
    /* Return the request to its loop, where meta_prepare() finds what it lacks. */
    if (r == -CV_NOT_PREPARED || r == -CV_NOT_LISTED || r == -CV_OWNED) {
        COUNT(s, not_prepared, 1);
        q->again = true;
        applier_give_back(s, q);
        return true;
    }
    COUNT(s, executed, 1);
    for (; q->meta.branches; q->meta.branches &= q->meta.branches - 1)
        COUNT(s, writeback_branches[__builtin_ctzll(q->meta.branches)], 1);
    if (!q->meta.changed) { /* a change needs no check: its commit proves the leadership */
        q->term = s->term;
        q->executed_ns = clock_ns();
        q->certain = master_core_certain(s->core, q->term, q->executed_ns, q->executed_ns) == 0;
    }
    s->attachments_change |=
        q->meta.changed && (q->meta.type == MSG_attachment_add || q->meta.type == MSG_attachment_remove ||
                            q->meta.type == MSG_attachment_update);
    if (q->meta.changed && (q->meta.type == MSG_attachment_add || q->meta.type == MSG_attachment_set))
        applier_check_ack_modes(s, true);
    if (q->meta.type == MSG_session_open && !q->meta.error && s->o.sessions)
        master_sessions_note_contact(s->o.sessions, q->meta.response.session_open.session, clock_ns());
    if (q->meta.type == MSG_changes && !q->meta.error)
        note_changes(s, &q->meta);
    if (q->meta.provision.number)
        s->unhurried_ops += meta_batch_now(s->core->meta).op_count - ops_before;
    applier_respond_or_wait(s, q);
    return true;
}

/* Returns the error for a request that is late, is cancelled or has reached the wrong master, or 0. */
static int early_error(struct master_applier *s, const struct master_request *q, uint64_t now)
{
    if (applier_state(s) != APPLIER_LEADING)
        return -CV_NOT_LEADER;
    if (s->stopping)
        return -CV_STOPPING;
    if (q->cancelled && atomic_load_explicit(q->cancelled, memory_order_relaxed))
        return -CV_CANCELLED;
    return q->deadline_ns < now ? -CV_DEADLINE : 0;
}

/* Returns true if it stopped only to let readers take the lock. */
bool applier_execute_some(struct master_applier *s)
{
    uint64_t wall_ns = master_clock_steady_ns(&s->core->clock), now = loop_now(s->loop);
    for (int n = 0; n < GROUP_MAX && s->waiting.first; n++) {
        struct master_request *q = applier_take_waiting(s);
        if (q->install) {
            meta_install(s->core->meta, &q->meta);
            applier_give_back(s, q);
            continue;
        }
        q->taken_ns = now;
        q->meta.error = early_error(s, q, now);
        if (q->meta.error) {
            applier_give_back(s, q);
        } else if (!may_execute(s) || !execute_one(s, q, wall_ns)) {
            put_waiting_back(s, q);
            return false;
        }
    }
    return s->waiting.first != NULL;
}
