/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the requests that the master makes itself: creating the root of a new namespace, granting ids, purging orphans
 * and ending sessions. At most one runs in each iteration of the loop, so that clients go first.
 */
#include <errno.h>

#include "master/apply/master_applier_internal.h"
#include "rpc/rpc_hello.h"
#include "wire/space.h"

#define OLD_DAEMONS_GONE_MS 3000 /* a daemon that searches for its leader connects about once a second */

static void inner_fetched(struct io_op *op, int result)
{
    struct master_applier *s = container_of(op, struct master_applier, inner_fetch);
    s->inner_fetching = false;
    if (result < 0 && result != -CV_STOPPING)
        log_warn(result, "read rows for the master's own request, retrying later");
    if (result == -EIO || result == -CV_BAD_CHECKSUM)
        (void)master_core_damaged(s->core, result);
    s->inner_failed |= result < 0;
    if (result < 0 || applier_state(s) != APPLIER_LEADING)
        s->inner_busy = false;
    applier_schedule(s);
}

static int inner_work(void *arg)
{
    struct master_applier *s = arg;
    return meta_fetch(&s->core->base, &s->inner, false);
}

static bool every_session(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    struct master_applier *s = arg;
    s->expired[s->expired_count++] = session;
    return s->expired_count < APPLIER_EXPIRE_MAX;
}

/* Returns whether the cluster's migration to a higher feature level may begin. The release that has stored the
 * cluster may not start on a migrated one. So the old level stays as long as a refused daemon runs, and the
 * administrator can still go back. */
static bool may_migrate(struct master_applier *s)
{
    const uint64_t met_ns = rpc_hello_old_daemon_ns(), led_ns = s->core->led_since_ns;
    const uint32_t level = meta_level(s->core->meta);
    if (level >= META_LEVEL_MIN)
        return true;
    if (clock_ns() >= max(met_ns, led_ns) + OLD_DAEMONS_GONE_MS * NS_PER_MS) {
        log_info("migrating the cluster from feature level %u to %u", level, META_LEVEL_MIN);
        return true;
    }
    if (met_ns > led_ns && s->old_daemons_logged_ns < led_ns) {
        s->old_daemons_logged_ns = met_ns;
        log_warn(-CV_DAEMON_TOO_OLD, "not serving yet: the cluster stays at feature level %u while such a daemon runs",
                 level);
    }
    return false;
}

/* Prepares the next internal request that is due. */
static bool inner_next(struct master_applier *s)
{
    struct meta *m = s->core->meta;
    if (s->inner_failed || s->stopping)
        return false;
    meta_request_reset(&s->inner);
    if (!meta_is_formatted(m)) {
        meta_request_inner(&s->inner, META_OP_format, s->core->incarnation);
    } else if (!s->core->leading && meta_needs_migration(m)) {
        meta_request_inner(&s->inner, META_OP_migrate, 0);
        return may_migrate(s);
    } else if (meta_incarnation(m) < s->core->incarnation && !s->expired_count) {
        /* After a recovery of the masters (a new incarnation), end the older sessions first. They may use request slots
         * and file handles that the recovered log lacks. */
        meta_sessions(m, every_session, s);
        if (s->expired_count)
            meta_request_inner(&s->inner, META_OP_end_session, s->expired[--s->expired_count]);
        else
            meta_request_inner(&s->inner, META_OP_incarnation, s->core->incarnation);
    } else if (s->expired_count) {
        meta_request_inner(&s->inner, META_OP_end_session, s->expired[--s->expired_count]);
        COUNT(s, sessions_expired, 1);
    } else if (atomic_exchange(&s->checks_silence, false) && meta_silence_is_due(m)) {
        s->checks_silence = true; /* more sessions may have changed their state */
        meta_request_inner(&s->inner, META_OP_silence, 0);
    } else if (s->o.workers && master_workers_next_row(s->o.workers, &s->inner_worker)) {
        meta_request_worker(&s->inner, &s->inner_worker.row);
    } else {
        return meta_next_inner(m, &s->inner);
    }
    return true;
}

void applier_inner_run(struct master_applier *s)
{
    struct meta *m = s->core->meta;
    if (applier_state(s) != APPLIER_LEADING || s->inner_fetching || !applier_close_if_due(s, false))
        return;
    if (!s->inner_busy && !(s->inner_busy = inner_next(s)))
        return;
    int r = meta_prepare(m, &s->inner);
    if (r == -CV_NOT_PREPARED) {
        s->inner_fetching = true;
        return; /* the caller starts the disk read after it has released the lock */
    }
    uint32_t ops_before = meta_batch_now(m).op_count;
    r = meta_execute(m, &s->inner, master_clock_steady_ns(&s->core->clock));
    if (meta_request_is_purge(&s->inner) && loop_now(s->loop) < s->provisional_ns + applier_unhurried_ns(s))
        s->unhurried_ops += meta_batch_now(m).op_count - ops_before;
    if (r == -CV_NOT_PREPARED || (r == -CV_BUSY && s->batches.count))
        return; /* retry in the next iteration of the loop */
    s->inner_busy = false;
    if (r == 0)
        r = s->inner.error;
    if (r < 0)
        s->inner_failed = true;
    else
        applier_schedule(s); /* another internal request may be due */
}

static void poked_run(struct loop_job *job)
{
    struct master_applier *s = container_of(job, struct master_applier, poke);
    atomic_store(&s->poked, false);
    applier_schedule(s);
}

void master_applier_poke(struct master_applier *s)
{
    if (!atomic_exchange(&s->poked, true))
        loop_post(s->loop, &s->poke);
}

void master_applier_end_silence(struct master_applier *s)
{
    s->checks_silence = true;
    master_applier_poke(s);
}

void master_applier_hurry(struct master_applier *s, uint64_t batch)
{
    for (uint64_t was = s->wanted; was < batch;)
        if (atomic_compare_exchange_weak(&s->wanted, &was, batch))
            return master_applier_poke(s);
}

void applier_inner_init(struct master_applier *s)
{
    meta_request_init(&s->inner);
    s->poke.run = poked_run;
}

void applier_inner_fetch(struct master_applier *s)
{
    if (s->inner_fetching && !io_op_busy(&s->inner_fetch))
        io_work(s->loop, &s->inner_fetch, inner_work, s, inner_fetched);
}

/* ---- sessions that did not renew -------------------------------------------------------------------------------- */

struct expiry {
    struct master_applier *s;
    uint64_t now_ns;
};

/* Returns how long the session may be silent. A suspended host may have delegated changes that it has not sent yet. So
 * a session with delegations lasts a day, unless another client waits for one of them. */
static uint64_t timeout_ms_of(const struct master_applier *s, uint64_t session)
{
    enum { DAY_MS = 24 * 3600 * 1000 };
    switch (meta_session_delegations(s->core->meta, session)) {
    case META_DELEGATIONS_HELD: return DAY_MS;
    case META_DELEGATIONS_RECALLED: return master_own_dir_ms(s->options);
    default: return s->options->session_timeout_ms;
    }
}

static bool check_session(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    struct expiry *e = arg;
    struct master_applier *s = e->s;
    uint64_t last_contact_ns = max(master_sessions_last(s->o.sessions, session), (uint64_t)s->core->led_since_ns);
    if (last_contact_ns + timeout_ms_of(s, session) * NS_PER_MS < e->now_ns ||
        meta_holder_is_revoked(s->core->meta, row->holder))
        s->expired[s->expired_count++] = session;
    return s->expired_count < APPLIER_EXPIRE_MAX;
}

/* Tells the namespace how much space to free by purging the trash: enough that writers need not wait, that workers
 * evict no data in use, and enough for missing replicas. Replicas count only if disks are full, because no purge helps
 * while a worker is down. */
static void trash_tick(struct master_applier *s, uint64_t now)
{
    enum { FREE_SHARE = 10 };
    struct master_workers_stats w = {};
    if (s->o.workers)
        master_workers_get_stats(s->o.workers, now, &w);
    uint64_t wanted = w.awaited_bytes ? 0 : w.disk_capacity / FREE_SHARE;
    uint64_t for_repair = w.disks_full ? s->core->repair_wants_bytes : 0;
    uint64_t for_cache = min(w.wanted_bytes, space_trash_excess(&w.space));
    master_core_write_lock(s->core);
    const struct meta_trash_bytes trash = meta_trash_bytes(s->core->meta);
    meta_set_clock(s->core->meta, master_clock_state(&s->core->clock, now));
    meta_catalog_tick(s->core->meta, master_clock_steady_ns(&s->core->clock));
    meta_forget_tick(s->core->meta, now, s->core->names_max, s->options->forget_after_ms * NS_PER_MS);
    meta_trash_tick(s->core->meta, master_clock_steady_ns(&s->core->clock),
                    max(wanted - min(wanted, w.disk_free_space), max(for_repair, for_cache)));
    if (now > s->core->led_since_ns + 2 * s->options->lease_ms * NS_PER_MS)
        meta_trash_stop_waiting(s->core->meta);
    master_core_unlock(s->core);
    if (s->o.workers)
        master_workers_set_trash(s->o.workers, trash.scratch, trash.upload);
}

void applier_inner_tick(struct master_applier *s)
{
    s->inner_failed = false;
    uint64_t now = clock_ns(), timeout_ns = s->options->session_timeout_ms * NS_PER_MS;
    if (s->o.workers) {
        struct master_workers_stats all;
        master_workers_version(s->o.workers, now); /* refreshes the workers' states: one may be out by now */
        master_workers_get_stats(s->o.workers, now, &all);
        meta_set_cache_bytes(s->core->meta, all.capacity + all.awaited_bytes);
    }
    s->core->clock.leads = applier_state(s) == APPLIER_LEADING;
    if (applier_state(s) != APPLIER_LEADING || s->stopping)
        return;
    master_clock_tick(&s->core->clock, clock_wall_ns(), clock_ns());
    trash_tick(s, now);
    s->checks_silence = true;
    bool late = now - s->core->led_since_ns > timeout_ns;
    if (!s->purge_allowed && (late || meta_all_reported(s->core->meta))) {
        s->purge_allowed = true;
        master_core_write_lock(s->core);
        meta_allow_purge(s->core->meta);
        master_core_unlock(s->core);
    }
    uint64_t shortest_ns = min(timeout_ns, master_own_dir_ms(s->options) * NS_PER_MS);
    if (!s->o.sessions || s->expired_count || now - s->last_expiry_ns < shortest_ns / 20)
        return;
    s->last_expiry_ns = now;
    struct expiry e = {s, now};
    master_core_read_lock(s->core);
    meta_sessions(s->core->meta, check_session, &e);
    master_core_unlock(s->core);
}
