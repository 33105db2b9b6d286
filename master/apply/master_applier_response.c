/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when responses may leave the applier, and returns them to their network loop. The batches that a response
 * depends on must be as safe as its ack mode requires: applied here, durable here, or committed.
 */
#include "master/apply/master_applier_internal.h"
#include "wire/meta_flags.h"

#define MODE_DRIFT 10 /* a client's clock may run a tenth slower than ours */

/* ---- returning requests ----------------------------------------------------------------------------------------- */

void applier_give_back(struct master_applier *s, struct master_request *q)
{
    master_chain_add(&s->outs[q->home->number], q);
}

void applier_give_back_all(struct master_applier *s, struct master_chain *chain, int error)
{
    for (struct master_request *q; (q = master_chain_take(chain));) {
        if (error)
            q->meta.error = error;
        applier_give_back(s, q);
    }
}

/* Wakes a network loop whose read responses wait for a batch to become safe, unless it is awake already. */
static void wake_home(struct master_home *h)
{
    int waits = HOME_WAITS;
    if (atomic_compare_exchange_strong(&h->state, &waits, HOME_WOKEN))
        loop_post(h->loop, &h->wake);
}

void applier_post(struct master_applier *s, bool released)
{
    for (uint32_t i = 0; i < s->home_count; i++) {
        struct master_chain *out = &s->outs[i];
        if (released)
            wake_home(s->homes[i]);
        if (!out->first)
            continue;
        struct master_request *first = out->first;
        *out = (struct master_chain){};
        first->job.run = s->homes[i]->take_back;
        loop_post(s->homes[i]->loop, &first->job);
    }
}

struct master_request *applier_take_waiting(struct master_applier *s)
{
    struct master_request *q = master_chain_take(&s->waiting);
    if (q)
        atomic_fetch_sub_explicit(&s->queued, 1, memory_order_relaxed);
    return q;
}

void applier_refuse_waiting(struct master_applier *s, int error)
{
    for (struct master_request *q; (q = applier_take_waiting(s));) {
        q->meta.error = error;
        applier_give_back(s, q);
    }
}

/* ---- when responses may leave ----------------------------------------------------------------------------------- */

/* Records that responses of this ack mode may leave for all batches up to `batch`. Returns whether that limit rose.
 * Readers check their own mode's limit first. */
static bool safe_up_to(struct master_core *c, enum ack_mode mode, uint64_t batch)
{
    if (batch <= c->safe[mode])
        return false;
    atomic_store(&c->safe[mode], batch);
    return true;
}

/* Releases the responses whose batches are safe. A response that could not leave early in mode "applied" waits for the
 * commit, as in mode "quorum". */
bool applier_release(struct master_applier *s)
{
    struct master_core *c = s->core;
    bool local = s->modes & 1u << ACK_LOCAL;
    uint64_t safe = local ? max(s->commit_index, s->durable_index) : s->commit_index, committed;
    struct master_chain chain = {};
    uint64_t last = master_batches_release(&s->batches, safe, s->commit_index, &chain, &committed);
    if (last > committed) /* record the early acknowledgement before the responses leave */
        atomic_store(&c->early, max(c->early, last));
    if (last)
        atomic_store(&c->released_index,
                     max(c->released_index, s->options->ack_mode == ACK_LOCAL ? safe : s->commit_index));
    bool waited = chain.n > 0, durable = safe_up_to(c, ACK_LOCAL, last),
         replicated = safe_up_to(c, ACK_QUORUM, committed);
    applier_give_back_all(s, &chain, 0);
    return waited || durable || replicated;
}

/* Returns whether a response in mode "applied" may leave before its change is replicated. It may not if an older batch
 * has waited too long. This master may then have lost its followers, and an acknowledged change would be lost. */
static bool may_respond_early(const struct master_applier *s, uint64_t now)
{
    if (!(s->modes & 1u << ACK_APPLIED) || now >= s->core->lease_until_ns)
        return false;
    uint64_t oldest = s->batches.count ? master_batches_at(&s->batches, 0)->opened_ns : s->opened_ns;
    return !oldest || now - min(oldest, now) <= s->options->max_unreplicated_ms * NS_PER_MS;
}

/* [W] Lets reads see executed changes at once. */
void applier_release_early(struct master_applier *s)
{
    if (applier_state(s) != APPLIER_LEADING || !may_respond_early(s, loop_now(s->loop)))
        return;
    struct meta_open_batch now = meta_batch_now(s->core->meta);
    safe_up_to(s->core, ACK_APPLIED, now.number - (now.op_count == 0));
}

void applier_check_ack_modes(struct master_applier *s, bool changed)
{
    uint32_t attachments = meta_acks(s->core->meta);
    s->modes = 1u << s->options->ack_mode;
    for (unsigned i = ATTACHMENT_ACK_QUORUM; i <= ATTACHMENT_ACK_APPLIED; i++)
        if (attachments & 1u << i)
            s->modes |= 1u << (ACK_QUORUM + i - ATTACHMENT_ACK_QUORUM);
    atomic_store(&s->core->acks_early, (s->modes & ~(1u << ACK_QUORUM)) != 0);
    if (changed)
        atomic_store(&s->core->attachment_acks_ns,
                     clock_ns() + s->options->lease_ms * NS_PER_MS / MODE_DRIFT * (MODE_DRIFT + 1));
}

/* Decides for each request separately whether its response may leave, because a change may join an open batch from
 * which other responses have left early. */
void applier_respond_or_wait(struct master_applier *s, struct master_request *q)
{
    struct master_core *c = s->core;
    uint64_t now = loop_now(s->loop), depends = q->meta.depends;
    enum ack_mode mode = master_ack_mode(&q->meta, s->options->ack_mode, now >= c->attachment_acks_ns);
    bool changed = q->meta.changed;
    if (changed && !s->opened_ns)
        s->opened_ns = now;
    struct master_batch_waits *w = master_batches_waits(&s->batches, depends);
    struct rec_provision *provision = &q->meta.provision;
    if (provision->number && clock_ns() >= c->lease_until_ns) /* another master may lead, so wait for the commit */
        *provision = (struct rec_provision){.done = provision->number};
    if (mode != ACK_QUORUM)
        provision->done = 0;
    if (provision->number) {
        s->provisional_ns = now;
        COUNT(s, provisional, 1);
        applier_give_back(s, q);
    } else if (depends <= c->safe[ACK_QUORUM] || (!changed && depends <= c->safe[mode])) {
        applier_give_back(s, q);
    } else if (mode == ACK_LOCAL) {
        master_chain_add(&w->mode, q);
    } else if (mode == ACK_QUORUM || !may_respond_early(s, now)) {
        master_chain_add(&w->strict, q);
    } else {
        if (changed) {
            master_ack_note(&w->acked, &q->meta);
            atomic_store(&c->early, max(c->early, depends));
            COUNT(s, acked_early, 1);
        }
        applier_give_back(s, q);
    }
}
