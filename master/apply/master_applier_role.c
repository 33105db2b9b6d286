/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the master's changes of role. It takes the leadership, undoes executed requests when the leadership is lost,
 * and has a majority confirm the leadership for the responses that need that.
 *
 * When the lead is lost, proposals with a log index may still be committed and stay; the others are void. When the link
 * to the journal is lost, everything not known to be committed is undone, and comes back as an entry if the log has it.
 * A waiting request gets "outcome unknown", or "not the leader" when surely nothing happened. A retry with the same
 * slot gets the outcome.
 *
 * A follower with over 4,096 entries left to apply lets the others stand for election first. When a client queries who
 * leads, a follower holds the request for up to 100 ms, in case it learns of a leader. A master exits at a log entry
 * that it cannot apply. It refuses the journal of another cluster, or of an earlier incarnation.
 *
 * A master may respond only if it was still the leader when it computed the response. For a change, the commit proves
 * that. For any other request, the master relies on Raft's leader lease, or waits until a majority confirms that it
 * leads.
 *
 * A file that was removed before a failover may still be open in a client. So the new leader keeps that inode until
 * every session has reported its open files, or has timed out.
 */
#include <errno.h>

#include "base/random.h"
#include "master/apply/master_applier_internal.h"
#include "master/attachments/master_ufs.h"
#include "meta/meta_record.h"
#include "rpc/rpc_incarnation.h"

#define CONFIRM_AGAIN_MS 10

/* ---- confirming the leadership ---------------------------------------------------------------------------------- */

/* Schedules another attempt to confirm the leadership. An attempt fails during a change of role, or when the journal
 * has too many pending. */
static void confirm_later(struct master_applier *s)
{
    atomic_store(&s->confirm_wanted, true);
    loop_timer_start(s->loop, &s->confirm_again, clock_ns() + CONFIRM_AGAIN_MS * NS_PER_MS);
}

/* Requests a confirmation of the leadership. The journal responds once a majority has followed it after our request.
 * That proves that all earlier reads were current. A leader ignores the index in the response, because its memory is
 * ahead of the commits. */
static void confirm(struct master_applier *s)
{
    if (s->confirming || applier_state(s) != APPLIER_LEADING || !atomic_exchange(&s->confirm_wanted, false))
        return;
    s->core->requested_ns = s->confirm_requested_ns = clock_ns();
    s->confirming = master_link_read(s->link, ++s->confirm_context) == 0;
    if (s->confirming)
        COUNT(s, confirmations, 1);
    else
        confirm_later(s);
}

void applier_on_read_index(void *arg, const struct msg_link_read_index *m)
{
    struct master_applier *s = arg;
    if (!s->confirming || m->context != s->confirm_context)
        return;
    s->confirming = false;
    if (m->error) {
        confirm_later(s);
        return;
    }
    s->core->confirmed_ns = s->confirm_requested_ns;
    confirm(s);
    applier_post(s, true);
}

static void confirm_run(struct loop_job *job)
{
    struct master_applier *s = container_of(job, struct master_applier, confirm);
    atomic_store(&s->confirm_posted, false);
    confirm(s);
}

static void confirm_again_fired(struct loop_timer *timer)
{
    confirm(container_of(timer, struct master_applier, confirm_again));
}

void master_applier_confirm(struct master_applier *s)
{
    atomic_store(&s->confirm_wanted, true);
    if (!atomic_exchange(&s->confirm_posted, true))
        loop_post(s->loop, &s->confirm);
}

/* ---- a later incarnation ---------------------------------------------------------------------------------------- */

void applier_report_incarnation(struct master_applier *s)
{
    const struct msg_link_later m = {.incarnation = s->core->later};
    if (rpc_incarnation_is_later(m.incarnation, s->core->incarnation))
        master_link_send(s->link, MSG_link_later, &m);
}

static void leave_run(struct loop_job *job)
{
    struct master_applier *s = container_of(job, struct master_applier, leave);
    atomic_store(&s->leave_posted, false);
    applier_report_incarnation(s);
}

void master_applier_leave(struct master_applier *s)
{
    if (!atomic_exchange(&s->leave_posted, true))
        loop_post(s->loop, &s->leave);
}

void applier_role_init(struct master_applier *s)
{
    s->leave.run = leave_run;
    s->confirm.run = confirm_run;
    loop_timer_init(&s->confirm_again, confirm_again_fired);
}

/* ---- leading ---------------------------------------------------------------------------------------------------- */

/* Begins to serve clients as the leader once three things hold: the root directory exists, the namespace has recorded
 * the last recovery of the masters (its incarnation), and the migration of the feature level is committed. */
void applier_serve_if_formatted(struct master_applier *s)
{
    if (s->core->leading || applier_state(s) != APPLIER_LEADING || !meta_is_formatted(s->core->meta) ||
        meta_incarnation(s->core->meta) < s->core->incarnation || !meta_is_migrated(s->core->meta))
        return;
    atomic_store_explicit(&s->core->leading, s->term, memory_order_release);
    s->serves_anew = true;
    applier_schedule(s);
    uint64_t took_ns = clock_ns() - s->elected_ns;
    OBSERVE(s, promotion_ns, took_ns);
    log_info("leading in term %llu, log index %llu, %llu.%llu ms after the journal said so (%llu entries behind then)",
             (unsigned long long)s->term, (unsigned long long)s->applied, (unsigned long long)(took_ns / NS_PER_MS),
             (unsigned long long)(took_ns / (NS_PER_MS / 10) % 10), (unsigned long long)s->elected_behind);
}

static bool note_session(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    *(bool *)arg = true;
    return false;
}

static bool has_sessions(const struct meta *m)
{
    bool any = false;
    meta_sessions(m, note_session, &any);
    return any;
}

static bool load_worker(void *arg, const struct meta_worker_row *row)
{
    struct master_applier *s = arg;
    int r = master_workers_known(s->o.workers, row, clock_ns());
    if (r < 0)
        log_warn(r, "worker " TEXT_FMT " is not known until it registers", TEXT_ARG(row->address));
    return true;
}

/* [R] Loads the stored workers into the table of workers. */
static void load_workers(struct master_applier *s)
{
    if (!s->o.workers)
        return;
    master_workers_lead(s->o.workers, s->term);
    meta_workers(s->core->meta, load_worker, s);
}

void applier_count_lost(struct master_applier *s)
{
    COUNT(s, lost_acked_ops, s->acks.lost - s->lost_counted);
    s->lost_counted = s->acks.lost;
}

void applier_lead(struct master_applier *s)
{
    struct meta *m = s->core->meta;
    s->state = APPLIER_LEADING;
    if (s->o.sessions)
        master_sessions_reset(s->o.sessions);
    s->core->led_since_ns = clock_ns();
    s->purge_allowed = s->inner_failed = s->stalled = false;
    s->confirming = false;
    s->confirm_wanted = false;
    s->core->requested_ns = 0;
    s->core->confirmed_ns = 0;
    s->expired_count = 0;
    s->last_expiry_ns = 0;
    COUNT(s, leaderships, 1);
    master_ack_settle(&s->acks);
    applier_count_lost(s);
    s->core->early = 0;
    s->core->generation = random_u64();
    master_core_write_lock(s->core);
    master_core_adopt_access(s->core);
    meta_lead(m, (uint32_t)s->term);
    struct rec_record jumps;
    const bool has_jumps = meta_record_find(m, RECORD_CLOCK, CLOCK_RECORD_KEY, &jumps);
    master_clock_lead(&s->core->clock, meta_time_ns(m), has_jumps ? &jumps : NULL, clock_wall_ns(), clock_ns());
    meta_set_clock(m, master_clock_state(&s->core->clock, clock_ns()));
    meta_await_replays(m, clock_ns());
    master_leases_lead(&s->core->leases, m);
    applier_check_ack_modes(s, false); /* older sessions keep querying the ack mode until this leader sends it */
    load_workers(s);
    if (s->o.ufs)
        master_ufs_attachments_changed(s->o.ufs);
    if (!s->o.sessions || !has_sessions(m)) { /* without sessions, no removed file can be open, so purging may begin */
        meta_allow_purge(m);
        s->purge_allowed = true;
    }
    applier_serve_if_formatted(s);
    master_core_unlock(s->core);
    applier_schedule(s);
}

/* Records the undone changes that were acknowledged early. They count as lost, unless the log may still have them. */
static void record_undone_acks(struct master_applier *s, uint32_t position, bool unknown)
{
    for (uint32_t i = position; i < s->batches.count; i++) {
        struct master_batch_entry *e = master_batches_at(&s->batches, i);
        if (unknown && e->sequence)
            master_ack_unknown(&s->acks, &e->waits.acked, e->term, e->crc, e->bytes);
        else
            master_ack_lost(&s->acks, &e->waits.acked);
    }
    master_ack_lost(&s->acks, &s->batches.filling.acked);
    applier_count_lost(s);
}

void applier_undo(struct master_applier *s, uint32_t position, int error, bool unknown)
{
    struct meta *m = s->core->meta;
    struct meta_open_batch now = meta_batch_now(m);
    uint32_t before = s->batches.count;
    struct master_chain chain = {};
    record_undone_acks(s, position, unknown);
    uint64_t first = master_batches_undo(&s->batches, position, &chain);
    COUNT(s, batches_undone, before - s->batches.count);
    if (first || now.op_count)
        meta_batch_undo(m, first ? first : now.number);
    if (s->core->early >= (first ? first : now.number)) { /* some acknowledged changes are gone */
        s->core->generation++;
        s->core->early = s->batches.count ? master_batches_at(&s->batches, s->batches.count - 1)->number : 0;
    }
    if (applier_state(s) == APPLIER_LEADING && (first || now.op_count) &&
        meta_undoes_provisional(m, first ? first : now.number)) {
        meta_await_replays(m, clock_ns());
        s->core->generation++;
    }
    applier_check_ack_modes(s, true);
    s->core->view++;
    s->unhurried_ops = 0;
    s->filling_since_ns = s->opened_ns = 0;
    if (s->o.workers)
        master_workers_store_again(s->o.workers);
    applier_give_back_all(s, &chain, error);
}

/* Fails the requests that wait for a commit, and returns the position from which batches must be undone. The journal
 * reports "proposed" before it reports the end of our role, so a batch without an index will never be in the log. After
 * a lost link, the outcome of every sent batch is unknown. */
static uint32_t give_up_waiting(struct master_applier *s, bool lost)
{
    uint32_t void_from = s->batches.count;
    for (uint32_t i = s->batches.count; i-- > 0;) {
        struct master_batch_entry *e = master_batches_at(&s->batches, i);
        bool is_void = lost ? e->sequence == 0 : e->index == 0;
        if (is_void)
            void_from = i;
        applier_give_back_all(s, &e->waits.mode, is_void ? -CV_NOT_LEADER : -CV_UNKNOWN_OUTCOME);
        applier_give_back_all(s, &e->waits.strict, is_void ? -CV_NOT_LEADER : -CV_UNKNOWN_OUTCOME);
    }
    return lost ? 0 : void_from;
}

/* Gives up the leadership. Proposed batches stay in flight because they may still commit, unless the link is lost. */
void applier_step_down(struct master_applier *s, bool lost)
{
    bool led = applier_state(s) == APPLIER_LEADING;
    s->state = lost ? APPLIER_DETACHED : APPLIER_FOLLOWING;
    if (!led && !s->batches.count)
        return;
    applier_release(s); /* release the responses of batches that were already reported as committed */
    master_core_write_lock(s->core);
    applier_commit_some(s);
    s->core->leading = 0;
    for (uint32_t slot = 0; slot < MASTER_NEWS_SLOTS; slot++) /* idle workers must poll the next leader */
        master_core_note_counters(s->core, slot);
    if (s->o.workers)
        master_workers_follow(s->o.workers);
    /* Fail the requests that wait for a commit. If a change still commits, the client's retry gets its stored response,
     * which the session and the request's slot and sequence number identify. */
    applier_undo(s, give_up_waiting(s, lost), -CV_NOT_LEADER, lost);
    if (led)
        meta_follow(s->core->meta);
    master_core_unlock(s->core);
    applier_refuse_waiting(s, -CV_NOT_LEADER);
    if (!s->inner_fetching)
        s->inner_busy = false;
    applier_post(s, true);
    applier_schedule(s);
}
