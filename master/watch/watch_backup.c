/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Schedules the leader's backups (`cv backup --scheduled`). It tests them with `cv restore --drill` after the first
 * backup and then daily. The two never run at the same time, because a backup deletes older ones.
 */
#include "base/hash.h"
#include "master/watch/watch_internal.h"

#define HOUR_NS        (3600ull * NS_PER_S)
#define GRACE_NS       (60 * NS_PER_S)
#define DRILL_EVERY_NS (24 * HOUR_NS)

static const struct watch_command backup_command = {"backup", "--scheduled", "backup", 6 * HOUR_NS, 300 * NS_PER_S};
static const struct watch_command drill_command = {"restore", "--drill", "drill", HOUR_NS, HOUR_NS};

struct schedule {
    uint64_t revision, every_ns; /* the revision of the schedule's record (0: none), and the backups' interval */
    uint64_t stamp;              /* changes when a key is revoked, which needs a new backup without that key at once */
    bool in_directory;           /* backups go to a local directory, so each leader finds only its own */
    struct rec_backup_made last, drill;
};

static void read_made(struct master_core *core, struct text key, struct rec_backup_made *ret)
{
    struct rec_record r;
    if (meta_record_newest(core->meta, RECORD_BACKUP, key, &r))
        (void)rec_backup_made_decode(r.value.p, r.value.n, ret);
}

static struct schedule schedule_of(struct master_core *core)
{
    struct schedule s = {};
    struct rec_backup_plan plan;
    struct rec_record r;
    master_core_read_lock(core);
    if (meta_record_find(core->meta, RECORD_BACKUP, TEXT(BACKUP_PLAN_KEY), &r) &&
        rec_backup_plan_decode(r.value.p, r.value.n, &plan) == 0) {
        s = (struct schedule){r.revision, plan.every_ms * NS_PER_MS, r.revision + master_core_access(core),
                              plan.place.n && plan.place.p[0] == '/'};
        read_made(core, TEXT(BACKUP_MADE_KEY), &s.last);
        read_made(core, TEXT(BACKUP_DRILL_KEY), &s.drill);
        for (r.key.n = 0; meta_record_next(core->meta, RECORD_KEY, r.key, &r);)
            s.stamp = hash_u64(s.stamp) + r.revision;
    }
    master_core_unlock(core);
    if (s.drill.plan_revision != s.revision) /* ignore a test restore that used another place, or other credentials */
        s.drill.began_ns = 0;
    return s;
}

void watch_backup_cancel(struct master_watch *w)
{
    watch_run_stop(&w->backup.backup);
    watch_run_stop(&w->backup.drill);
    w->backup = (struct backup_runs){};
}

static void note_success(struct master_watch *w)
{
    struct buf value cleanup(buf_fini) = {};
    w->backup.made_here = true;
    if (rec_backup_made_encode(&w->backup.made, &value) == 0)
        (void)master_records_put(&w->records,
                                 &(struct msg_record_put){.kind = RECORD_BACKUP,
                                                          .key = TEXT(BACKUP_MADE_KEY),
                                                          .value = {(const char *)value.p, (uint32_t)value.n}},
                                 NULL, NULL);
}

static void watch_backups(struct master_watch *w, const struct schedule *s, struct findings *f)
{
    struct backup_runs *b = &w->backup;
    struct watch_run *run = &b->backup;
    const bool ran = run->pid;
    if (ran && watch_run_follow(run, &backup_command))
        note_success(w);
    /* Use our own time of a backup that has just succeeded, because its record is committed a moment later. */
    const uint64_t good_ns = (run->pid || run->failures ? 0 : b->made.began_ns) ?: s->last.began_ns;
    const uint64_t now_ns = master_clock_wall_ns(&w->o.core->clock),
                   age_ns = now_ns - min(good_ns ?: s->revision, now_ns);
    if (s->stamp != s->last.stamp)
        watch_run_stop(&b->drill);
    if (!ran && !b->drill.pid && clock_ns() >= run->again_ns &&
        (s->stamp != s->last.stamp || age_ns >= s->every_ns || s->last.began_ns > now_ns)) {
        b->made = (struct rec_backup_made){now_ns, s->stamp, s->revision};
        watch_run_start(run, &backup_command, w->o.socket);
    }
    f->backup_age_seconds = good_ns ? (int64_t)(age_ns / NS_PER_S) + 1 : 0;
    f->backup_overdue = run->failures || age_ns > 2 * s->every_ns + GRACE_NS;
    const char *state = run->failures ? "failed" : s->last.plan_revision == s->revision ? "good" : "running";
    findings_add(f, &(struct rec_node_info){
                        .node = s->revision, .role = TEXT("backup"), .state = text_of(state), .started_ns = good_ns});
    if (run->failures)
        findings_problem(f, "BACKUP_OVERDUE", TEXT("the last attempt failed"),
                         "%s; mend that, and the leader tries again", run->failure);
    else if (f->backup_overdue)
        findings_problem(f, "BACKUP_OVERDUE", TEXT("it is still running"),
                         "look at its destination, which cv backup --status shows");
}

/* Runs the test restores, and reports their failures. cv itself records a success, so an administrator's cv restore
 * --drill ends the problem too. */
static void watch_drills(struct master_watch *w, const struct schedule *s, struct findings *f)
{
    struct backup_runs *b = &w->backup;
    struct watch_run *run = &b->drill;
    const uint64_t good_ns = s->drill.began_ns, now_ns = master_clock_wall_ns(&w->o.core->clock),
                   age_ns = now_ns - min(good_ns, now_ns);
    const bool ran = run->pid, has_backup = s->stamp == s->last.stamp && (b->made_here || !s->in_directory);
    if (ran)
        (void)watch_run_follow(run, &drill_command);
    if (good_ns != b->drill_seen_ns)
        run->failures = 0;
    if (!ran && !b->backup.pid && has_backup && clock_ns() >= run->again_ns &&
        (age_ns >= DRILL_EVERY_NS || good_ns > now_ns + HOUR_NS)) {
        b->drill_seen_ns = good_ns;
        watch_run_start(run, &drill_command, w->o.socket);
    }
    f->drill_age_seconds = good_ns ? (int64_t)(age_ns / NS_PER_S) + 1 : 0;
    f->drill_failed = run->failures > 0;
    findings_add(f, &(struct rec_node_info){.node = s->revision, .role = TEXT("drill"), .started_ns = good_ns});
    if (run->failures)
        findings_problem(f, "DRILL_FAILED", TEXT("the newest one"),
                         "%s; mend that, or make a new one with cv backup --scheduled; then: cv restore --drill",
                         run->failure);
}

void watch_backup(struct master_watch *w, struct findings *f)
{
    const struct schedule s = schedule_of(w->o.core);
    if (w->backup.plan_revision != s.revision)
        watch_backup_cancel(w);
    w->backup.plan_revision = s.revision;
    if (!s.revision)
        return;
    watch_backups(w, &s, f);
    watch_drills(w, &s, f);
}
