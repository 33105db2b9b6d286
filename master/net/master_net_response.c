/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes the responses of a network loop, and decides when they may leave. A response from memory waits until it is
 * certain that this master still led when it was computed. It also waits until its batches are as safe as its ack mode
 * requires. A query for the leader waits briefly, in case this master is elected.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "master/apply/master_applier.h"
#include "master/attachments/master_attachments.h"
#include "master/core/master_ack.h"
#include "master/import/master_import_names.h"
#include "master/net/master_keys.h"
#include "master/net/master_membership.h"
#include "master/net/master_net.h"
#include "master/repair/master_repair.h"
#include "master/workers/master_workers.h"
#include "master/writeback/master_describe.h"
#include "master/writeback/master_writeback.h"
#include "wire/catalog.h"
#include "wire/rename.h"

#define LEADER_WAIT_MS 100 /* the longest delay of the response to a query for the leader */
#define CALLS_MS       10  /* interval between checks of the responses that wait for lease holders */
#define SPARE_BYTES    (128u << 10)

/* ---- requests ------------------------------------------------------------------------------------------------- */

struct net_request *net_request_new(struct master_net *n)
{
    struct list *e = list_pop_front(&n->spare);
    if (e) {
        n->spare_count--;
        struct net_request *q = list_entry(e, struct net_request, link);
        meta_request_reset(&q->base.meta);
        return q;
    }
    struct net_request *q = calloc(1, sizeof(*q));
    if (!q)
        return NULL;
    meta_request_init(&q->base.meta);
    list_init(&q->link);
    q->net = n;
    q->base.home = &n->home;
    return q;
}

/* Returns a request to the pool, or frees it if a long listing has enlarged it. */
void net_request_drop(struct net_request *q)
{
    struct master_net *n = q->net;
    const struct meta_request *m = &q->base.meta;
    meta_changes_fini(&q->changes);
    q->describe = master_describe_free(q->describe);
    q->check = master_ufs_check_free(q->check);
    buf_fini(&q->encrypted);
    buf_fini(&q->id_map);
    q->encrypted = q->id_map = (struct buf){};
    bool large = m->store.capacity + m->data.capacity + m->need_capacity * sizeof(*m->needs) > SPARE_BYTES;
    if (n->spare_count >= bound(master_net_requests) || large) {
        meta_request_fini(&q->base.meta);
        free(q);
        return;
    }
    list_push_front(&n->spare, &q->link);
    n->spare_count++;
}

void net_schedule(struct net_request *q)
{
    list_push_back(&q->net->arrived, &q->link);
    loop_at_iteration_end(q->net->loop, &q->net->iteration_hook);
}

/* ---- responding ------------------------------------------------------------------------------------------------- */

void master_net_count(struct master_net *n, enum master_op op, uint64_t received_ns, int error, uint64_t now)
{
    struct master_metrics *m = n->metrics;
    const bool goes_on = error == -CV_STORE_FIRST || error == -CV_STORE_WORKS || error == -RENAME_SYNC_FIRST;
    if (!m || goes_on)
        return;
    histogram_add(&m->op_ns[op], now - received_ns);
    if (error)
        counter_add(&m->op_errors, 1);
    switch (-error) {
    case CV_BUSY: counter_add(&m->refused_busy, 1); break;
    case CV_NOT_LEADER: counter_add(&m->refused_not_leader, 1); break;
    case CV_DEADLINE: counter_add(&m->deadlines_missed, 1); break;
    case CV_CANCELLED: counter_add(&m->cancelled, 1); break;
    default: break;
    }
}

void net_count_response(struct net_request *q, int error, uint64_t now)
{
    if (slow_is(now - q->received_ns))
        master_trail_slow(q, error);
    if (q->op != MASTER_OP_session_renew)
        COUNT(q->net, rows_read, q->base.meta.rows_read);
    master_net_count(q->net, (enum master_op)q->op, q->received_ns, error, now);
}

static int mask_attachments(const struct net_request *q, struct msg_attachment_list_response *a, struct buf *texts)
{
    struct wire_list masked;
    int r = master_attachments_mask(q->net->o->ufs, &a->attachments, texts, &masked);
    a->attachments = masked;
    return r;
}

/* Fills in the fields that the core leaves to the daemon. Strings are stored in texts. */
static int complete_response(struct net_request *q, struct buf *texts)
{
    union meta_response *a = &q->base.meta.response;
    const struct master_server_options *o = q->net->o;
    struct master_workers_stats w;
    uint32_t copies;
    switch (q->op) {
    case MASTER_OP_session_open:
        master_peer_opened(rpc_peer_user(q->rpc->peer), a->session_open.session);
        a->session_open.timeout_ms = (uint32_t)o->options->session_timeout_ms;
        a->session_open.incarnation = q->net->core->incarnation;
        a->session_open.sends_notices = 1;
        a->session_open.heeds_kernel = !q->base.meta.one_user && !q->base.meta.rights.squash;
        a->session_open.own_dir_ms = (uint32_t)master_own_dir_ms(o->options);
        a->session_open.acks_early = q->net->core->acks_early;
        a->session_open.generation = q->net->core->generation;
        return 0;
    case MASTER_OP_session_resume:
        master_peer_resumed(rpc_peer_user(q->rpc->peer), &q->base.meta.message.session_resume);
        return 0;
    case MASTER_OP_sync:
        a->sync.generation = q->net->core->generation;
        a->sync.early = q->net->core->acks_early;
        return 0;
    case MASTER_OP_statfs:
        if (a->statfs.total_bytes) /* a quota or a store has supplied the size */
            return 0;
        master_workers_get_stats(o->workers, clock_ns(), &w);
        a->statfs.total_bytes = w.free_space + w.awaited_bytes + w.dirty;
        a->statfs.free_bytes = w.free_space + w.awaited_bytes; /* a change of leader must not look like a full disk */
        copies = master_repair_copies(o->repair);
        a->statfs.total_bytes /= copies;
        a->statfs.free_bytes /= copies;
        return 0;
    case MASTER_OP_writeback_take:
        for (uint32_t n = 0; n < q->base.meta.to_list_count; n++)
            master_import_list(o->import, q->base.meta.to_list[n], q->base.term);
        return 0;
    case MASTER_OP_writeback_report:
        master_writeback_note(o->writeback, &q->base.meta.message.writeback_report);
        return 0;
    case MASTER_OP_capability: return master_keys_end_capability(q->net, &q->base.meta, texts);
    case MASTER_OP_attachment_list: return mask_attachments(q, &a->attachment_list, texts);
    case MASTER_OP_writeback_strays:
        if (q->base.meta.message.writeback_strays.command == ORPHAN_KEYS_DELETE)
            master_writeback_recount(o->writeback);
        return 0;
    case MASTER_OP_attachment_add:
        master_writeback_recount(o->writeback);
        a->attachment_add.reason = text_of(q->check ? q->check->message : "");
        return 0;
    case MASTER_OP_attachment_update:
        a->attachment_update.reason = text_of(q->check ? q->check->message : "");
        return 0;
    default: return 0;
    }
}

/* Refines the error of a grant. The core knows only that no worker accepts data, but a worker that has yet to register
 * with this leader may have space. */
static int grant_error(const struct net_request *q)
{
    struct master_workers_stats w;
    master_workers_get_stats(q->net->o->workers, clock_ns(), &w);
    /* Report CV_NO_SPACE only if the workers are full. If there is free space now, the worker that has it was
     * unavailable when the core tried to place the block. */
    return w.capacity && !w.awaited_bytes && w.dirty >= w.capacity - w.capacity / 16 ? -CV_NO_SPACE : -CV_NO_WORKER;
}

/* Passes a finished read to the applier, which caches its fetched rows for later requests. */
static bool cache_fetched_rows(struct net_request *q)
{
    struct master_chain one = {};
    q->base.install = true;
    COUNT(q->net, installs, 1);
    master_chain_add(&one, &q->base);
    return master_applier_push(q->net->applier, &one) == 0;
}

/* Sends the response. It appends the lease (struct lease_mark) if all its content is leased, and the state of
 * provisional changes. */
static void send_response(struct net_request *q, int error, uint64_t index)
{
    const struct lease_barrier *barrier = &q->base.meta.barrier;
    const struct rec_provision *provision = &q->base.meta.provision;
    struct buf *out = &q->net->out;
    bool leased = barrier->last_key && !barrier->refused, provides = !error && (provision->number || provision->done);
    uint32_t body_n = (uint32_t)out->n;
    uint8_t mark[LEASE_MARK_SIZE];
    lease_mark_encode(leased ? barrier->mark : (struct lease_mark){}, mark);
    if (!provides)
        return rpc_respond_body_data(q->rpc, error, index, out->p, body_n, mark, leased ? sizeof(mark) : 0);
    if (buf_append(out, mark, sizeof(mark)) < 0 || wire_encode(rec_provision_desc(), provision, out) < 0)
        return master_core_refuse(q->net->core, q->rpc, -CV_UNKNOWN_OUTCOME); /* the retry will wait for the commit */
    rpc_respond_body_data(q->rpc, 0, index, out->p, body_n, out->p + body_n, (uint32_t)out->n - body_n);
}

static bool reimport_origin(struct net_request *q);

/* Returns whether write-back has replaced the object that a worker cannot find. */
static bool is_moved_by_us(const struct net_request *q)
{
    const struct msg_origin_response *a = &q->base.meta.response.origin;
    struct msg_origin_changed m;
    return msg_origin_changed_decode(q->rpc->body, q->rpc->header.body_len, &m) == 0 && m.key.n &&
           (a->moving || !text_equal(m.key, a->key) || !text_equal(m.etag, a->etag) || m.mtime_ns != a->mtime_ns ||
            !text_equal(m.object_version, a->object_version));
}

static void idle_ended(struct loop_timer *timer)
{
    struct net_request *q = container_of(timer, struct net_request, idle_timer);
    loop_timer_stop(q->net->loop, timer);
    list_remove(&q->link);
    q->net->held_count--;
    q->base.meta.hold_ms = 0;
    q->received_ns = clock_ns(); /* a deliberate wait does not count as latency */
    net_respond(q, 0, q->received_ns);
}

/* Delays an empty response to a long poll, because its sender would poll again at once. Returns false if there have
 * been events since the request arrived. */
static bool hold_response(struct net_request *q, uint64_t now)
{
    struct master_net *n = q->net;
    const struct meta_request *m = &q->base.meta;
    const uint32_t slot = m->awaits_counters ? m->message.writeback_take.attachment % MASTER_NEWS_SLOTS : 0;
    if (m->awaits_counters ? q->slot_news != n->core->slot_news[slot] : q->news != n->core->writeback_news)
        return false;
    rpc_request_park(q->rpc);
    list_push_back(m->awaits_counters ? &n->idle_polls[slot].requests : &n->idle.requests, &q->link);
    n->held_count++;
    loop_timer_init(&q->idle_timer, idle_ended);
    loop_timer_start(n->loop, &q->idle_timer, now + m->hold_ms * NS_PER_MS);
    return true;
}

static void release_held(struct held_responses *held, uint64_t news)
{
    while (news != held->news && !list_empty(&held->requests))
        idle_ended(&list_entry(held->requests.next, struct net_request, link)->idle_timer);
    held->news = news;
}

static void release_idle(struct master_net *n)
{
    const uint64_t counter_news = n->core->counter_news;
    release_held(&n->idle, n->core->writeback_news);
    for (uint32_t slot = 0; counter_news != n->counter_news && slot < MASTER_NEWS_SLOTS; slot++)
        release_held(&n->idle_polls[slot], n->core->slot_news[slot]);
    n->counter_news = counter_news;
}

/* Returns whether pending notices must be sent before this response. A client must get the notices of a listing before
 * it learns that the directory is fresh. */
static bool follows_notices(const struct net_request *q)
{
    return q->base.meta.changed || q->op == MASTER_OP_catalog_page || q->op == MASTER_OP_catalog_renew ||
           (q->op == MASTER_OP_walk && q->base.meta.message.head.flags & OP_FOR_TICKET);
}

void net_respond(struct net_request *q, int error, uint64_t now)
{
    struct master_net *n = q->net;
    if (!error && q->base.meta.hold_ms && hold_response(q, now))
        return;
    if (!error && q->base.meta.provision.number && q->view != n->core->view)
        error = -CV_UNKNOWN_OUTCOME; /* the change may have been undone while it waited for the holders of leases */
    if (q->op == MASTER_OP_origin_changed && !error && is_moved_by_us(q))
        error = -EAGAIN;
    if (q->op == MASTER_OP_origin_changed && !error && reimport_origin(q))
        return;
    uint64_t index = atomic_load_explicit(&n->core->released_index, memory_order_relaxed);
    struct buf texts = {};
    n->out.n = 0;
    if (!error)
        error = complete_response(q, &texts);
    else if (error == -CV_NO_SPACE && q->op == MASTER_OP_write_grant)
        error = grant_error(q);
    if (!error && q->op != MASTER_OP_origin_changed)
        error = meta_response_encode(&q->base.meta, &n->out);
    else if (error == -ENOENT && q->op == MASTER_OP_lookup && q->base.meta.error == error)
        (void)meta_response_encode(&q->base.meta, &n->out);
    buf_fini(&texts);
    net_count_response(q, error, now);
    if (follows_notices(q))
        lease_post_send(&n->post);
    if (error && !n->out.n)
        master_core_refuse(n->core, q->rpc, error);
    else
        send_response(q, error, index);
    if (!q->fetched || q->base.meta.op_class != META_READ || q->base.meta.skips_install || !cache_fetched_rows(q))
        net_request_drop(q);
}

void net_respond_locally(struct net_request *q, uint64_t now)
{
    struct master_net *n = q->net;
    if (q->outcome == 0 && q->op == MASTER_OP_session_renew) {
        struct msg_session_renew m;
        msg_session_renew_decode(q->rpc->body, q->rpc->header.body_len, &m);
        const struct meta_rights *rights = master_peer_rights(rpc_peer_user(q->rpc->peer));
        struct msg_session_renew_response a = {(uint32_t)n->o->options->lease_ms,
                                               m.lease_epoch,
                                               master_workers_version(n->o->workers, now),
                                               n->core->acks_early,
                                               n->core->generation,
                                               q->holder,
                                               .catalogs = 1,
                                               .squash = (uint8_t)rights->squash,
                                               .uid = rights->uid,
                                               .gid = rights->gid,
                                               .held_stamp = q->held_stamp};
        lease_post_send(&n->post);
        net_count_response(q, 0, now);
        rpc_respond(q->rpc, 0, n->core->released_index, msg_session_renew_response_desc(), &a);
    } else {
        net_count_response(q, q->outcome, now);
        master_core_refuse(n->core, q->rpc, q->outcome);
    }
    net_request_drop(q);
}

static void on_origin_reimported(struct loop_job *job)
{
    struct net_request *q = container_of(container_of(job, struct master_import_wait, job), struct net_request, wait);
    hops_note(&q->hops, HOP_bucket, loop_now(q->net->loop));
    buf_fini(&q->name);
    q->name = (struct buf){};
    net_respond(q, q->wait.result == -ENOENT ? 0 : q->wait.result, clock_ns());
}

/* A worker has found another object than the one we named, so this imports that name again, once. Returns whether the
 * import has started. */
static bool reimport_origin(struct net_request *q)
{
    const struct msg_origin_response *a = &q->base.meta.response.origin;
    struct msg_origin_changed m;
    const char *slash = a->key.n ? memrchr(a->key.p, '/', a->key.n) : NULL;
    uint32_t before = slash ? (uint32_t)(slash + 1 - a->key.p) : 0;
    if (q->requested++ || msg_origin_changed_decode(q->rpc->body, q->rpc->header.body_len, &m) < 0 ||
        m.version != a->version)
        return false;
    if (import_name_of((struct text){a->key.p + before, a->key.n - before}, false, &q->name) < 0)
        return false;
    COUNT(q->net, origins_changed, 1);
    q->wait = (struct master_import_wait){
        .directory = a->parent,
        .prefix = {a->key.p, before},
        .name = {(const char *)q->name.p, (uint32_t)q->name.n},
        .oldest_ns = q->received_ns,
        .known = true, /* a name that the store has lost is removed */
        .deadline_ns = q->rpc->deadline_ns,
        .cancelled = &q->rpc->cancelled,
        .loop = q->net->loop,
        .job.run = on_origin_reimported,
    };
    master_import_want(q->net->o->import, &q->wait);
    return true;
}

/* ---- responses that wait for the holders of leases -------------------------------------------------------------- */

static void respond_after_holders(struct net_request *q, uint64_t now)
{
    struct master_net *n = q->net;
    struct meta_request *m = &q->base.meta;
    if ((m->error && !m->changed) || lease_post_settled(&n->post, &m->barrier, now))
        return net_respond(q, m->error, now);
    COUNT(n, lease_waits, 1);
    rpc_request_park(q->rpc);
    list_push_back(&n->calling, &q->link);
    if (!loop_timer_running(&n->calls_timer))
        loop_timer_start(n->loop, &n->calls_timer, now + CALLS_MS * NS_PER_MS);
}

/* Sends the responses whose lease holders have acknowledged. A stopping master does not wait for the holders: the
 * client retries at the next leader, which does wait. */
static void respond_to_settled(struct master_net *n)
{
    uint64_t now = clock_ns();
    list_for_each_safe (e, &n->calling) {
        struct net_request *q = list_entry(e, struct net_request, link);
        bool settled = lease_post_settled(&n->post, &q->base.meta.barrier, now);
        if (!settled && !n->stopped)
            continue;
        hops_note(&q->hops, HOP_leases, now);
        COUNT(n, leases_run_out, settled && q->base.meta.barrier.called.n);
        list_remove(&q->link);
        net_respond(q, settled ? q->base.meta.error : -CV_UNKNOWN_OUTCOME, now);
    }
    if (!list_empty(&n->calling))
        return loop_timer_start(n->loop, &n->calls_timer, now + CALLS_MS * NS_PER_MS);
    loop_timer_stop(n->loop, &n->calls_timer);
    lease_post_rest(&n->post);
}

void net_calls_run(struct loop_job *job)
{
    struct master_net *n = container_of(job, struct master_net, post.wake);
    lease_post_woken(&n->post);
    respond_to_settled(n);
}

void net_calls_fired(struct loop_timer *timer)
{
    respond_to_settled(container_of(timer, struct master_net, calls_timer));
}

/* ---- responses that wait for a confirmed leadership or a safe batch --------------------------------------------- */

static bool is_read(const struct net_request *q)
{
    return q->op != MASTER_OP_session_renew && q->base.meta.op_class == META_READ;
}

static void wait_in(struct list *waiting, struct net_request *q)
{
    COUNT(q->net, waits, 1);
    master_applier_hurry(q->net->applier, q->base.meta.depends);
    struct list *before = waiting->prev; /* the new batch is usually the highest */
    while (before != waiting && list_entry(before, struct net_request, link)->base.meta.depends > q->base.meta.depends)
        before = before->prev;
    list_insert_after(before, &q->link);
}

/* Continues with a response for which the leadership is proven. A change has already waited for its batch on the
 * applier. */
static void settle_certain(struct net_request *q, uint64_t now)
{
    const struct master_core *c = q->net->core;
    struct meta_request *m = &q->base.meta;
    if (q->op == MASTER_OP_session_renew)
        return net_respond_locally(q, now);
    if (!is_read(q))
        return respond_after_holders(q, now);
    if (q->op == MASTER_OP_sync)
        m->depends = max(m->depends, atomic_load(&c->early));
    enum ack_mode mode = master_ack_mode(m, q->net->o->options->ack_mode, now >= c->attachment_acks_ns);
    if (m->depends > atomic_load(&c->safe[ACK_QUORUM]) && m->depends > atomic_load(&c->safe[mode]))
        wait_in(&q->net->waiting[mode], q);
    else
        respond_after_holders(q, now); /* among reads, only a refresh from the store has lease holders to wait for */
}

/* Continues with a computed response. Returns false if it has to wait for a majority to confirm the leadership. */
static bool settle_now(struct net_request *q, uint64_t now)
{
    struct master_request *b = &q->base;
    int r = b->certain ? 0 : master_core_certain(q->net->core, b->term, b->executed_ns, now);
    if (r == -CV_BUSY)
        return false;
    if (r == 0) {
        settle_certain(q, now);
    } else if (q->op == MASTER_OP_session_renew) {
        q->outcome = r;
        net_respond_locally(q, now);
    } else {
        net_respond(q, r, now);
    }
    return true;
}

void net_settle(struct net_request *q, uint64_t now)
{
    if (settle_now(q, now))
        return;
    COUNT(q->net, confirmations_wanted, 1);
    list_push_back(&q->net->uncertain, &q->link);
    master_applier_confirm(q->net->applier);
}

static void confirm_some(struct master_net *n, uint64_t now)
{
    struct list list = LIST_INIT(list);
    list_append_all(&list, &n->uncertain);
    for (struct list *e; (e = list_pop_front(&list));) {
        struct net_request *q = list_entry(e, struct net_request, link);
        hops_note(&q->hops, HOP_journal, now);
        if (!settle_now(q, now))
            list_push_back(&n->uncertain, &q->link);
    }
    /* Request a confirmation of the leadership, unless one was requested after the last response was computed. One
     * suffices for all. */
    if (!list_empty(&n->uncertain) &&
        list_entry(n->uncertain.prev, struct net_request, link)->base.executed_ns > n->core->requested_ns)
        master_applier_confirm(n->applier);
}

/* Sends the responses that are safe, and reruns the reads whose batches were undone. */
static void release_some(const struct list *waiting, uint64_t released, uint64_t view, uint64_t now)
{
    list_for_each_safe (e, waiting) {
        struct net_request *q = list_entry(e, struct net_request, link);
        bool safe = q->base.meta.depends <= released;
        if (!safe && q->view == view)
            return;
        list_remove(&q->link);
        hops_note(&q->hops, HOP_journal, now);
        if (safe)
            respond_after_holders(q, now);
        else
            net_schedule(q);
    }
}

/* All the values that a waiting response can depend on. */
struct release_state {
    uint64_t leading, lease_until_ns, confirmed_ns, safe[ACK_MODES], view, news;
};

static struct release_state release_state_of(const struct master_core *c)
{
    struct release_state s = {.leading = c->leading,
                              .lease_until_ns = c->lease_until_ns,
                              .confirmed_ns = c->confirmed_ns,
                              .view = c->view,
                              .news = c->writeback_news + c->counter_news};
    for (int mode = 0; mode < ACK_MODES; mode++)
        s.safe[mode] = max((uint64_t)c->safe[mode], (uint64_t)c->safe[ACK_QUORUM]);
    return s;
}

bool net_anybody_waits(const struct master_net *n)
{
    for (int mode = 0; mode < ACK_MODES; mode++)
        if (!list_empty(&n->waiting[mode]))
            return true;
    return !list_empty(&n->uncertain) || !list_empty(&n->leader_waiters) || n->held_count;
}

/* ---- queries for the leader ------------------------------------------------------------------------------------- */

void master_net_name_leader(struct master_net *n, const struct rpc_request *rpc, char address[MASTER_ADDRESS_SIZE],
                            struct msg_leader_response *ret)
{
    uint64_t led_since_ns = n->core->led_since_ns; /* read this first: a stale value only costs another query */
    master_core_leader(n->core, address, ret);
    if (!ret->serving)
        return;
    master_peer_note_leadership(rpc_peer_user(rpc->peer), led_since_ns);
    if (clock_ns() >= n->core->lease_until_ns) /* an idle master must notice a frozen journal, too */
        master_applier_confirm(n->applier);
}

void master_net_respond_to_leader_waiters(struct master_net *n, uint64_t before_ns)
{
    while (!list_empty(&n->leader_waiters)) {
        struct master_leader_waiter *a = list_entry(n->leader_waiters.next, struct master_leader_waiter, link);
        char address[MASTER_ADDRESS_SIZE];
        struct msg_leader_response m;
        if (a->received_ns >= before_ns) {
            loop_timer_start(n->loop, &n->leader_waiters_timer, a->received_ns + LEADER_WAIT_MS * NS_PER_MS);
            return;
        }
        list_remove(&a->link);
        master_net_name_leader(n, a->rpc, address, &m);
        master_net_count(n, MASTER_OP_leader, a->received_ns, 0, clock_ns());
        rpc_respond(a->rpc, 0, n->core->released_index, msg_leader_response_desc(), &m);
        free(a);
    }
    loop_timer_stop(n->loop, &n->leader_waiters_timer);
}

void net_leader_waiters_fired(struct loop_timer *timer)
{
    struct master_net *n = container_of(timer, struct master_net, leader_waiters_timer);
    master_net_respond_to_leader_waiters(n, clock_ns() - LEADER_WAIT_MS * NS_PER_MS + 1);
}

int master_net_wait_for_leader(struct master_net *n, struct rpc_request *rpc)
{
    struct master_leader_waiter *a = n->stopped ? NULL : malloc(sizeof(*a));
    if (!a)
        return n->stopped ? -CV_STOPPING : -ENOMEM;
    *a = (struct master_leader_waiter){.rpc = rpc, .received_ns = clock_ns()};
    list_init(&a->link);
    list_push_back(&n->leader_waiters, &a->link);
    if (!loop_timer_running(&n->leader_waiters_timer))
        loop_timer_start(n->loop, &n->leader_waiters_timer, a->received_ns + LEADER_WAIT_MS * NS_PER_MS);
    net_release_waiting(n, a->received_ns); /* we may serve by now; otherwise this arranges the wake-up */
    return 0;
}

void net_release_waiting(struct master_net *n, uint64_t now)
{
    struct release_state is, before;
    do {
        before = release_state_of(n->core);
        if (before.leading)
            master_net_respond_to_leader_waiters(n, UINT64_MAX);
        confirm_some(n, now);
        release_idle(n);
        for (int mode = 0; mode < ACK_MODES; mode++)
            release_some(&n->waiting[mode], before.safe[mode], before.view, now);
        if (!net_anybody_waits(n))
            return;
        /* Request a wake-up, then check once more: see struct master_home. */
        int content = HOME_CONTENT;
        atomic_compare_exchange_strong(&n->home.state, &content, HOME_WAITS);
        is = release_state_of(n->core);
    } while (memcmp(&is, &before, sizeof(is)) != 0);
}

void net_wake_run(struct loop_job *job)
{
    struct master_net *n = container_of(job, struct master_net, home.wake);
    atomic_store(&n->home.state, HOME_CONTENT);
    net_release_waiting(n, clock_ns());
}
