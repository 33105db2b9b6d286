/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Registers the worker with the leading master, sends heartbeats, and carries out the removals in their responses.
 * Besides removals, truncations and fences, the response to a heartbeat brings the version of the attachments, and may
 * say "register again".
 *
 * Every fourth heartbeat, the worker queries which sessions have ended. It queries which of its blocks belong to no
 * file at its start, 200 heartbeats after the last sweep, and when the master's queue of removals has overflowed. The
 * leader sets the pace (wire/sweep.h). While the worker is nearly full, it keeps querying which written blocks are
 * uploaded.
 *
 * After a recovery, a worker may hold blocks that were granted in the lost part of the log. It must never serve those
 * as an older version:
 * - Epochs and versions of the new incarnation begin 2^36 above the old ones.
 * - Written data that is newer than the master knows is *given up*. It stays on disk for inspection, and gives
 *   -CV_DATA_DAMAGED until its file is removed or replaced. So does a block that was truncated in the lost part, when a
 *   grant expects more of it.
 * - The leader grants an old block again only when all its workers that are not out have compared their blocks.
 *   Otherwise the new row would hide which bytes are newer.
 */
#include "worker/core/worker_master.h"

#include <errno.h>

#include "base/os/boot_id.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "wire/written_copy.h"
#include "worker/conf/worker_clone.h"
#include "worker/core/worker_report.h"

#define BUSY_PAUSE_MS   20
#define PAUSE_MIN_MS    50
#define PAUSE_MAX_MS    1000
#define REGISTER_MS     3000
#define BEAT_DEFAULT_MS 3000
#define DROPS_MAX       65536 /* removals taken from one response; the master resends the others */

enum state { SEEKING, KNOWN, STOPPING };

struct drops {
    uint64_t done; /* removals up to this sequence number are done */
    uint32_t count;
    struct rec_worker_drop all[];
};

struct worker_master {
    struct worker_master_options o;
    struct loop *loop;
    struct rpc_leader *leader;
    bool open;
    /* The worker is a copy of another worker; its disks last served on another host; this process has tried to record
     * its host's name on disk. */
    bool cloned, foreign, host_noted;
    enum state state;
    uint32_t pause_ms;       /* pause before the next attempt to register with the leader */
    int last_error;          /* the error that was logged last */
    struct loop_timer timer; /* the next attempt, or the next heartbeat */
    struct rpc_call own;     /* the running registration or heartbeat */
    uint32_t heartbeat_ms;
    uint64_t attachments_version, started_ns;
    struct rpc_leader_calls calls;
    char host[65], boot[UUID_STRING];
    struct reporter reporter;
    _Atomic uint32_t latest_incarnation; /* the incarnation to be stored on disk; a file thread reads it */

    /* Carries out removals, one batch at a time. */
    struct io_op drop_op;
    struct drops *drops;
    uint64_t dropped;
    /* `lot` counts the registrations with a leader, and drop_lot is its value when the running batch of removals began.
     * If they differ, the batch came from an earlier leader and does not count. */
    uint32_t drop_lot, lot;

    void (*stopped)(void *arg);
    void *stopped_arg;
};

static void seek(struct worker_master *m);
static void call_go(struct rpc_leader_call *call);
static void call_ended(struct rpc_leader_call *c, int result, const struct rpc_frame *f);

/* ---- leaders come and go ---------------------------------------------------------------------------------------- */

static struct rpc_client *leader(const struct worker_master *m)
{
    return rpc_leader_client(m->leader);
}

static void complain(struct worker_master *m, int error, const char *address)
{
    if (error == m->last_error)
        return;
    m->last_error = error;
    log_warn(error, "%s: cannot register with a master, retrying", address);
}

/* Forget the registration, because that master is gone or no longer leads. */
static void forget(struct worker_master *m, int error)
{
    if (m->state == KNOWN)
        log_info("lost the master: %s", cv_error_text(error));
    m->state = SEEKING;
    m->pause_ms = PAUSE_MIN_MS;
    m->o.core->registered = 0;
    m->o.core->expires = false; /* stop deleting expired files: the TTLs may change while the worker has no leader */
    loop_timer_stop(m->loop, &m->timer);
}

static void lose(struct worker_master *m, int error)
{
    if (m->state != KNOWN)
        return;
    forget(m, error);
    rpc_leader_lost(m->leader, error);
}

static void on_found(struct rpc_client *c, void *user)
{
    struct worker_master *m = user;
    if (m->state == SEEKING)
        seek(m);
}

static void on_lost(int error, void *user)
{
    struct worker_master *m = user;
    if (m->state != STOPPING)
        forget(m, error);
}

static void on_missed(const char *address, int error, const char *reason, void *user)
{
    struct worker_master *m = user;
    if (error != -CV_NOT_LEADER)
        complain(m, error, address);
}

static int save_incarnation(void *arg)
{
    const struct worker_master *m = arg;
    char home[WORKER_PATH_MAX];
    worker_volumes_home(m->o.core->volumes, home);
    return rpc_incarnation_write(home, &(struct rpc_incarnation){m->o.core->cluster, m->latest_incarnation});
}

/* Store the masters' incarnation beside the data, so that a restarted worker refuses the masters that a recovery has
 * replaced. It has to be on the disk before we register, so the loop waits for the write. If the disk hangs, the wait
 * ends when that volume leaves service. */
static void on_incarnation(const struct rpc_incarnation *latest, void *user)
{
    struct worker_master *m = user;
    char home[WORKER_PATH_MAX];
    worker_volumes_home(m->o.core->volumes, home);
    m->latest_incarnation = latest->incarnation;
    int r = worker_volumes_work_at_home(m->o.core->volumes, save_incarnation, m);
    if (r < 0)
        log_warn(r, "note in '%s' that the cluster continues as incarnation %u", home, latest->incarnation);
}

struct dir_list {
    struct buf *texts;
    uint32_t count;
};

/* Describe one volume for the leader. A leaving volume offers no free space. */
static void add_dir(void *arg, const struct rec_volume *v)
{
    struct dir_list *l = arg;
    const bool leaves = text_equal(v->state, TEXT(VOLUME_STATE_LEAVING));
    const struct rec_worker_dir dir = {
        .id = v->id,
        .kind = v->tier,
        .path = v->path,
        .capacity = leaves ? v->used : v->store_capacity,
        .size = leaves ? v->used : v->size,
        .usable = leaves ? v->used : v->capacity,
        .writable = leaves ? v->used : v->writable,
        .used = v->used,
        .failed = v->reason,
        .dirty = v->dirty,
    };
    l->count += rec_worker_dir_append(l->texts, &dir) == 0;
}

/* Returns the list of volumes for the leader. It borrows from *texts, which must be empty. */
static struct wire_list describe_dirs(const struct worker_master *m, struct buf *texts)
{
    struct dir_list l = {texts};
    worker_volumes_describe(m->o.core->volumes, add_dir, &l);
    return wire_list_of(texts, l.count);
}

static void beat(struct worker_master *m);

static void on_timer(struct loop_timer *timer)
{
    struct worker_master *m = container_of(timer, struct worker_master, timer);
    if (m->state == SEEKING)
        seek(m);
    else if (m->state == KNOWN && worker_volumes_stalled(m->o.core->volumes)) /* no heartbeat: clients go elsewhere */
        loop_timer_start(m->loop, timer, loop_now(m->loop) + m->heartbeat_ms * NS_PER_MS);
    else if (m->state == KNOWN)
        beat(m);
}

static void note_attachments_version(struct worker_master *m, uint64_t version, bool always)
{
    if (version == m->attachments_version && !always)
        return;
    m->attachments_version = version;
    if (m->o.attachments_changed)
        m->o.attachments_changed(m->o.arg, version);
}

static void explain_refusal(const struct worker_master *m)
{
    log_error(0,
              "this worker stays out of the cluster: %s. If it is a copy, wait until the original runs, then stop this "
              "one and run "
              "'cv-worker rejoin', which empties it and gives it its own id. If it is the original, stop it and any "
              "copy, and run 'cv-worker adopt' here",
              m->cloned ? "another one has its id" : "its disks last served on a host with another name");
}

static void note_host(struct worker_master *m)
{
    char home[WORKER_PATH_MAX], text[WORKER_HOST_SIZE];
    worker_volumes_home(m->o.core->volumes, home);
    worker_host_describe(m->o.core->options, home, text);
    int r = worker_volumes_write_home(m->o.core->volumes, WORKER_HOST_FILE, text, strlen(text));
    if (r < 0)
        log_warn(r, "write '%s/" WORKER_HOST_FILE "'", home);
    m->host_noted = true;
    m->foreign = false;
}

static void note_clone(struct worker_master *m)
{
    char home[WORKER_PATH_MAX];
    worker_volumes_home(m->o.core->volumes, home);
    int r = worker_volumes_write_home(m->o.core->volumes, WORKER_CLONE_FILE, "\n", 1);
    if (r < 0)
        log_warn(r, "write '%s/" WORKER_CLONE_FILE "'", home);
    m->cloned = true;
    explain_refusal(m);
}

/* Handle a refusal. If the master no longer leads, search for the leader. If it leads, retry later. */
static void refused(struct worker_master *m, int error)
{
    if (error == -CV_NOT_LEADER || error == -CV_DEADLINE || error == -CV_STOPPING) {
        rpc_leader_lost(m->leader, error);
        return;
    }
    if (error == -CV_WORKER_CLONED && !m->cloned)
        note_clone(m);
    complain(m, error, rpc_client_address(leader(m)));
    loop_timer_start(m->loop, &m->timer, loop_now(m->loop) + m->pause_ms * NS_PER_MS);
    m->pause_ms = min(m->pause_ms * 2, (uint32_t)PAUSE_MAX_MS);
}

static void on_registered(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct worker_master *m = container_of(call, struct worker_master, own);
    struct msg_worker_register_response a;
    if (m->state == STOPPING)
        return;
    if (rpc_call_client(call) != leader(m)) { /* the response is from a former leader */
        if (leader(m))
            seek(m);
        return;
    }
    if (result == 0)
        result = msg_worker_register_response_decode(f->body, f->header.body_len, &a);
    if (result < 0) {
        refused(m, result);
        return;
    }
    if (!m->host_noted)
        note_host(m);
    m->state = KNOWN;
    m->pause_ms = PAUSE_MIN_MS;
    m->last_error = 0;
    m->heartbeat_ms = a.heartbeat_ms ? a.heartbeat_ms : BEAT_DEFAULT_MS;
    m->dropped = 0; /* each leader has its own sequence numbers of removals */
    m->lot++;
    m->o.core->registered = 1;
    m->o.core->incarnation = a.incarnation;
    WORKER_COUNT(m->o.metrics, registrations, 1);
    log_info("registered with the master at %s", rpc_client_address(leader(m)));
    loop_timer_start(m->loop, &m->timer, loop_now(m->loop) + m->heartbeat_ms * NS_PER_MS);
    note_attachments_version(m, a.attachments_version, true);
    rpc_leader_calls_go(&m->calls);
    if (m->o.registered)
        m->o.registered(m->o.arg, a.map_version);
}

/* Register with the leader, as soon as one is known. */
static void seek(struct worker_master *m)
{
    if (rpc_call_busy(&m->own) || !leader(m))
        return;
    struct buf dirs = {};
    struct msg_worker_register r = {
        .worker = m->o.core->worker,
        .address = text_of(m->o.advertise),
        .socket = text_of(m->o.socket),
        .host = text_of(m->o.core->options->host[0] ? m->o.core->options->host : m->host),
        .rack = text_of(m->o.core->options->rack),
        .repairs = 1,
        .cloned = m->cloned,
        .foreign = m->foreign,
        .temporary = m->o.core->options->temporary,
        .boot = text_of(m->boot),
        .version = text_of(CV_VERSION),
        .started_ns = m->started_ns,
        .checked = m->o.core->checked,
        .dirs = describe_dirs(m, &dirs),
    };
    r.counted = worker_volumes_dirty(m->o.core->volumes, &r.dirty_bytes);
    m->own.done = on_registered;
    rpc_client_call(leader(m), &m->own, MSG_worker_register, msg_worker_register_desc(), &r,
                    clock_ns() + REGISTER_MS * NS_PER_MS);
    buf_fini(&dirs);
}

/* ---- removals --------------------------------------------------------------------------------------------------- */

/* Drop the host copies of a file that was deleted, truncated or uploaded. No reader will ask for those that stay, and
 * eviction takes them. */
static void drop_written_copies(struct worker_volumes *v, uint64_t inode)
{
    struct block_cursor copies = {.inode = inode | WRITTEN_COPY_INODE, .one_file = true};
    if (worker_volumes_list(v, &copies, &(struct block_info){}, 1) == 1)
        (void)worker_volumes_remove(v, inode | WRITTEN_COPY_INODE, BLOCK_REMOVE_CLEAN);
}

/* Carry out the removals in order, up to one whose block is in use. The next heartbeat repeats that one and all after
 * it. */
static int drop_all(struct worker_volumes *v, void *arg)
{
    struct drops *lot = arg;
    uint64_t done = 0;
    int r = 0;
    for (uint32_t i = 0; r >= 0 && i < lot->count; i++) {
        const struct rec_worker_drop *d = &lot->all[i];
        if (!d->fenced_to)
            drop_written_copies(v, d->inode);
        r = d->fenced_to             ? 0
            : d->saved               ? worker_volumes_outdate(v, d->inode, d->saved)
            : d->epoch == UINT64_MAX ? worker_volumes_remove(v, d->inode, BLOCK_REMOVE_DELETED)
                                     : worker_volumes_truncate(v, d->inode, d->size, d->epoch);
        done = r < 0 ? done : d->sequence;
    }
    int synced = worker_volumes_sync_index(v);
    if (synced < 0)
        return synced;
    lot->done = done;
    return r;
}

/* Carries out a batch of removals, on a file thread. */
static int drop_work(void *arg)
{
    struct worker_master *m = arg;
    return worker_volumes_work(m->o.core->volumes, drop_all, m->drops,
                               sizeof(*m->drops) + m->drops->count * sizeof(m->drops->all[0]));
}

static void drops_done(struct io_op *op, int result)
{
    struct worker_master *m = container_of(op, struct worker_master, drop_op);
    uint64_t before = m->dropped;
    if (m->lot == m->drop_lot)
        m->dropped = max(m->dropped, m->drops->done);
    WORKER_COUNT(m->o.metrics, drops, min(m->dropped - before, (uint64_t)m->drops->count));
    if (result < 0 && result != -CV_BUSY && result != -CV_STOPPING && result != -CV_NO_SPACE)
        log_warn(result, "remove the blocks of inode %llu, retrying", (unsigned long long)m->drops->all[0].inode);
    free(m->drops);
    m->drops = NULL;
    if (m->stopped && !m->open)
        m->stopped(m->stopped_arg);
}

static void take_drops(struct worker_master *m, const struct wire_list *list)
{
    rec_for_each (worker_drop, d, list) /* apply write fences at once, even while removals wait for the disks */
        if (d.fenced_to && worker_fences_add(m->o.core->fences, d.inode, d.fenced_from, d.fenced_to) < 0)
            return;
    if (m->drops || !list->count)
        return;
    uint32_t capacity = min(list->count, (uint32_t)DROPS_MAX);
    m->drops = calloc(1, sizeof(*m->drops) + capacity * sizeof(m->drops->all[0]));
    if (!m->drops)
        return;
    rec_for_each (worker_drop, d, list) {
        if (d.sequence > m->dropped && m->drops->count < capacity)
            m->drops->all[m->drops->count++] = d;
    }
    m->drop_lot = m->lot;
    io_work(m->loop, &m->drop_op, drop_work, m, drops_done);
}

/* ---- heartbeats ------------------------------------------------------------------------------------------------- */

static void on_beat(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct worker_master *m = container_of(call, struct worker_master, own);
    struct msg_worker_heartbeat_response a;
    if (m->state == STOPPING)
        return;
    /* The leader was lost during the call. Ignore the response, and register if another leader is known. */
    if (m->state != KNOWN || rpc_call_client(call) != leader(m)) {
        if (m->state == SEEKING)
            seek(m);
        return;
    }
    if (result == 0)
        result = msg_worker_heartbeat_response_decode(f->body, f->header.body_len, &a);
    if (result < 0) {
        lose(m, result);
        return;
    }
    WORKER_COUNT(m->o.metrics, heartbeats, 1);
    m->o.core->sure_date_ns = a.time.wall_ns - min(a.time.wall_ns, a.time.doubt_ns);
    m->o.core->doubt_age_ns = a.time.doubt_age_ns;
    m->o.core->date_ns = a.time.wall_ns;
    m->o.core->expires = a.expires;
    m->o.core->forgets = a.forgets;
    if (a.register_again) {
        m->state = SEEKING;
        seek(m);
        return;
    }
    note_attachments_version(m, a.attachments_version, false);
    take_drops(m, &a.drops);
    if (a.forgot)
        m->o.core->drops_missed = true;
    if (m->o.beaten)
        m->o.beaten(m->o.arg, &a);
    loop_timer_start(m->loop, &m->timer, loop_now(m->loop) + m->heartbeat_ms * NS_PER_MS);
}

static void beat(struct worker_master *m)
{
    struct worker_core *c = m->o.core;
    struct block_store_status s;
    worker_volumes_status(c->volumes, &s);
    struct buf dirs = {}, lost cleanup(buf_fini) = {};
    struct msg_worker_heartbeat h = {
        .worker = c->worker,
        .dropped = m->dropped,
        .damaged_chunks = s.damaged_chunks,
        .lost_blocks = s.lost_blocks,
        .dirs = describe_dirs(m, &dirs),
        .filled_bytes = c->filled_bytes,
        .served_bytes = c->served_bytes,
        .written_bytes = c->written_bytes,
        .checked = c->checked,
        .wall_ns = clock_wall_ns(),
        .started_ns = m->started_ns,
        .misplaced_bytes = worker_volumes_misplaced_bytes(c->volumes),
        .fullest = worker_volumes_fullest(c->volumes),
        .report = worker_report_next(c, &s, &m->reporter),
        .lost = s.failed ? (struct wire_list){} : worker_lost_next(&c->lost, &lost), /* the disk may come back */
    };
    if (m->o.describe)
        m->o.describe(m->o.arg, &h);
    worker_volumes_describe_space(c->volumes, &h);
    h.counting = !worker_volumes_dirty(c->volumes, &h.dirty_bytes);
    m->own.done = on_beat;
    rpc_client_call(leader(m), &m->own, MSG_worker_heartbeat, msg_worker_heartbeat_desc(), &h,
                    clock_ns() + max(m->heartbeat_ms, (uint32_t)BEAT_DEFAULT_MS) * NS_PER_MS);
    buf_fini(&dirs);
}

/* ---- calls ------------------------------------------------------------------------------------------------------ */

static void call_go(struct rpc_leader_call *call)
{
    struct worker_master *m = container_of(call->calls, struct worker_master, calls);
    if (m->state == KNOWN)
        rpc_leader_call_send(call, 0);
    else
        rpc_leader_call_wait(call, &m->calls.waiting);
}

static void call_ended(struct rpc_leader_call *c, int result, const struct rpc_frame *f)
{
    struct worker_call *call = container_of(c, struct worker_call, call);
    struct worker_master *m = container_of(c->calls, struct worker_master, calls);
    if (m->state == STOPPING) {
        result = -CV_STOPPING;
        f = NULL;
    } else if (rpc_leader_call_missed(result) || result == -CV_UNKNOWN_OUTCOME) {
        if (rpc_leader_call_again(c, m->state == KNOWN))
            lose(m, result);
        return;
    } else if (result == -CV_BUSY && call->patient) {
        return rpc_leader_call_pause(c, &m->calls.waiting, BUSY_PAUSE_MS);
    }
    rpc_leader_call_leave(c);
    buf_fini(&c->body);
    call->done(call, result, f);
}

void worker_master_call(struct worker_master *m, struct worker_call *call, uint16_t type, const struct wire_desc *desc,
                        const void *record, uint64_t deadline_ns)
{
    assert_on_loop(m->loop);
    struct rpc_leader_call *c = &call->call;
    *c = (struct rpc_leader_call){.type = type, .deadline_ns = deadline_ns};
    rpc_leader_call_init(c, &m->calls);
    if (wire_encode(desc, record, &c->body) < 0 || m->state == STOPPING) {
        c->deadline_ns = 0; /* done() runs later, never inside this call */
        rpc_leader_call_wait(c, &m->calls.waiting);
    } else {
        call_go(c);
    }
}

/* ---- starting and stopping ---- */

int worker_master_new(struct loop *loop, const struct worker_master_options *o, struct worker_master **ret)
{
    struct worker_master *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->loop = loop;
    m->o = *o;
    m->pause_ms = PAUSE_MIN_MS;
    m->started_ns = clock_wall_ns();
    m->calls = (struct rpc_leader_calls){.loop = loop, .go = call_go, .ended = call_ended};
    rpc_leader_calls_init(&m->calls);
    loop_timer_init(&m->timer, on_timer);
    boot_id_text(m->boot);
    reporter_init(&m->reporter, clock_ns());
    reporter_keep_log();
    gethostname(m->host, sizeof(m->host) - 1);
    char home[WORKER_PATH_MAX];
    worker_volumes_home(o->core->volumes, home);
    m->cloned = worker_is_clone(home);
    m->foreign = worker_host_compare(o->core->options, home) == WORKER_HOST_FOREIGN;
    if (m->cloned || m->foreign)
        explain_refusal(m);
    const struct option_list *masters = &o->cluster->masters;
    struct rpc_leader_options lo = {
        .default_port = MASTER_PORT,
        .self = {.role = RPC_WORKER, .node = o->core->worker, .program = "cv-worker " CV_VERSION},
        .watch = true, /* a new leader grants nothing here until we register with it */
        .found = on_found,
        .lost = on_lost,
        .missed = on_missed,
        .before = rpc_incarnation_read(home),
        .on_incarnation = on_incarnation,
        .user = m,
    };
    const char *bad;
    memcpy(lo.self.cluster, o->core->cluster.b, UUID_SIZE);
    int r = rpc_leader_new(loop, &lo, masters->items, masters->n, &m->leader, &bad);
    if (r < 0) {
        log_error(r, "read the address of a master, '%s'", bad);
        free(m);
        return r;
    }
    m->calls.leader = m->leader;
    *ret = m;
    return 0;
}

void worker_master_start(struct worker_master *m)
{
    assert_on_loop(m->loop);
    rpc_leader_find(m->leader);
}

static void leader_closed(void *arg)
{
    struct worker_master *m = arg;
    m->open = false;
    if (!m->drops)
        m->stopped(m->stopped_arg);
}

void worker_master_stop(struct worker_master *m, void (*stopped)(void *arg), void *arg)
{
    assert_on_loop(m->loop);
    m->state = STOPPING;
    m->stopped = stopped;
    m->stopped_arg = arg;
    m->o.core->registered = 0;
    loop_timer_stop(m->loop, &m->timer);
    while (!list_empty(&m->calls.waiting))
        call_ended(list_entry(m->calls.waiting.next, struct rpc_leader_call, link), -CV_STOPPING, NULL);
    m->open = true;
    rpc_leader_close(m->leader, leader_closed, m);
}

struct worker_master *worker_master_free(struct worker_master *m)
{
    if (m)
        reporter_fini(&m->reporter);
    free(m);
    return NULL;
}
