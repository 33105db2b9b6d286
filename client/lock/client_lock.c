/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs requests for file locks, each as a state machine. Requests for one file run one at a time, so our copy of the
 * locks changes in the same order as the leader's table.
 *
 *      BEHIND --> PUBLISHING --> UNREPORTED --> REQUESTING --> the end
 *         ^       commits our    until the round    |
 *         |       writes         is reported        |
 *         +------------- SLEEPING <-----------------+  refused; other requests may run
 *
 * A close releases locks here first and then continues as an operation on content.
 *
 * A refused call costs several requests. A mount that holds locks sends two requests a second. Its first lock after 10
 * s without any also writes to the journal.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/client_open_file.h"
#include "client/lock/client_locks.h"
#include "lock/lock_sqlite.h"

/* A waiting request retries after this time even without a wake-up, since the waiter before it may have died. */
#define PATIENCE_MS 3000
#define LATER_MS    50   /* the longest pause after LOCK_LATER */
#define CONFIRM_MS  5000 /* if a lock's holder does not confirm it within this time, the lock counts as held */
#define INDEX_MS    2000 /* how long SQLite waits for a database in WAL mode that another mount uses */

enum request_state { BEHIND, PUBLISHING, UNREPORTED, REQUESTING, SLEEPING };

struct request {
    struct client_locks *locks;
    struct curvine_request *q; /* NULL: the request was cancelled, and only cleans up */
    struct list link;
    struct link by_waiter_id, by_inode;
    struct list line; /* the circular queue of requests for this file */
    enum request_state state;
    struct msg_lock message;
    bool queued, woken, cancelled;
    uint32_t pause_ms;
    uint64_t timeout_ns, deadline_ns;
    struct loop_timer timer;
    struct client_master_call call; /* call.q also carries the commit of our writes, in state PUBLISHING */
};

/* A lock request on its way to the loop. It lives in curvine_request.reserved. */
struct submission {
    struct loop_job job;
    struct curvine_request *q;
};

static void send_request(struct request *r);

static bool closes(const struct request *r)
{
    return r->q && r->q->op != CURVINE_LOCK;
}

static void resume_at(struct request *r, uint64_t ns)
{
    if (r->locks->cv->state != CLIENT_CLOSING)
        loop_timer_start(r->locks->cv->loop, &r->timer, ns);
}

static struct lock_holder *holder_of(const struct request *r)
{
    return lock_table_find(&r->locks->copy.table, &r->locks->self->account, &r->message.lock);
}

/* ---- the end ---- */

static void queue_leave(struct request *r)
{
    link_table_remove(&r->locks->queue_heads, &r->by_inode);
    if (list_empty(&r->line))
        return;
    struct request *next = list_entry(r->line.next, struct request, line);
    list_remove(&r->line);
    link_table_add(&r->locks->queue_heads, &next->by_inode, r->by_inode.key);
    resume_at(next, 0);
}

static void respond(struct curvine_request *q, int result)
{
    if (q->op != CURVINE_LOCK)
        return client_io_start(q->file->cv, q);
    q->result = result;
    client_request_end(q);
}

static void finish(struct request *r, int result)
{
    struct client_locks *k = r->locks;
    if (k->self->waiter_count) {
        r->message.action = LOCK_LEAVE;
        (void)locks_request(&k->copy, k->self, &r->message, &(struct msg_lock_response){});
    }
    queue_leave(r);
    loop_timer_stop(k->cv->loop, &r->timer);
    link_table_remove(&k->by_waiter_id, &r->by_waiter_id);
    list_remove(&r->link);
    k->queued -= r->queued;
    k->used_ns = clock_ns();
    if (r->q)
        respond(r->q, result);
    free(r);
}

/* ---- responses ---- */

/* A process that takes a lock must see what others wrote before, so outdated caches are dropped. */
static void drop_outdated_caches(struct curvine_request *q, uint64_t version)
{
    struct client_inode *in = q->file->inode;
    q->created = version > in->coherent_version;
    if (!q->created)
        return;
    in->coherent_version = version;
    in->layout.generation++;
    client_layout_expire(in);
    client_chunks_drop(in, 0, 0, UINT32_MAX);
}

static void granted(struct request *r, const struct msg_lock_response *a)
{
    struct client_locks *k = r->locks;
    int result = r->q ? client_locks_set(k, &r->message.lock, r->q->file) : -CV_CANCELLED;
    if (result == 0)
        drop_outdated_caches(r->q, a->attr.version);
    else
        client_locks_doubt(k);
    client_locks_listen(k);
    finish(r, result);
}

static void tested(struct request *r, const struct msg_lock_response *a)
{
    struct curvine_request *q = r->q;
    q->mode = a->outcome == LOCK_REFUSED ? a->other.type : LOCK_NONE;
    if (a->outcome == LOCK_REFUSED) {
        q->offset = a->other.first;
        q->size = a->other.last == LOCK_END ? 0 : a->other.last - a->other.first + 1;
        q->max = a->session == r->locks->cv->session ? a->other.pid : 0;
    }
    finish(r, 0);
}

static void sleep_for(struct request *r, uint64_t ms)
{
    queue_leave(r);
    r->state = SLEEPING;
    resume_at(r, r->woken || !r->q ? 0 : clock_ns() + ms * NS_PER_MS);
}

/* Returns whether SQLite has tested for other users of a database's index, and another mount is one. */
static bool is_index_elsewhere(const struct request *r, const struct msg_lock_response *a)
{
    return r->message.action == LOCK_TEST && a->outcome == LOCK_REFUSED && a->session != r->locks->cv->session &&
           lock_sqlite_joins_index(&r->locks->self->account, &r->message.lock);
}

/* Repeats such a test for a moment, so that short connections take turns. Then it fails, and SQLite reports a disk I/O
 * error at once. After a mere refusal, SQLite would retry for ten seconds in each statement. */
static void await_index(struct request *r)
{
    if (clock_ns() < r->deadline_ns - r->timeout_ns + INDEX_MS * NS_PER_MS)
        return sleep_for(r, LATER_MS);
    log_warn(0,
             "process %u cannot use an SQLite database in WAL mode while another mount has it open; "
             "see: cv fs locks DATABASE-shm; to share it: pragma journal_mode=delete",
             r->message.lock.pid);
    finish(r, -ENOLCK);
}

static void apply_outcome(struct request *r, const struct msg_lock_response *a)
{
    uint8_t action = r->message.action;
    bool in_time = action == LOCK_QUEUE || clock_ns() + 2 * NS_PER_MS * LATER_MS < r->deadline_ns;
    if (closes(r)) {
        send_request(r);
    } else if (action == LOCK_LEAVE || r->message.lock.type == LOCK_NONE) {
        finish(r, 0);
    } else if (a->outcome == LOCK_DONE && action != LOCK_TEST) {
        granted(r, a);
    } else if (a->outcome == LOCK_REFUSED && action == LOCK_QUEUE) {
        r->locks->queued += !r->queued;
        r->queued = true;
        client_locks_listen(r->locks);
        sleep_for(r, PATIENCE_MS);
    } else if (in_time && a->outcome == LOCK_LATER) {
        r->message.question = a->question;
        r->pause_ms = min(r->pause_ms + r->pause_ms / 2 + 1, (uint32_t)LATER_MS);
        sleep_for(r, r->pause_ms);
    } else if (is_index_elsewhere(r, a)) {
        await_index(r);
    } else if (action == LOCK_TEST && a->outcome != LOCK_LATER && r->q) {
        tested(r, a);
    } else {
        finish(r, -EAGAIN);
    }
}

static void on_response(struct client_master_call *m, int result)
{
    struct request *r = container_of(m, struct request, call);
    struct client_locks *k = r->locks;
    struct msg_lock_response a = {};
    if (result == 0)
        result = msg_lock_response_decode(m->response.p, m->response.n, &a);
    client_master_call_fini(m);
    /* Resend the request if we have since reported all our locks to the leader. That report has replaced the leader's
     * list of our locks, and so has undone the request. */
    if (r->message.round != k->round)
        return send_request(r);
    if (result == 0 && a.outcome != LOCK_UNREPORTED)
        return apply_outcome(r, &a);
    if (result != -EDEADLK && result != -ENOLCK)
        client_locks_doubt(k);
    if (result == 0 || closes(r))
        send_request(r);
    else
        finish(r, r->message.lock.type == LOCK_NONE ? 0 : result);
}

/* ---- requesting ---- */

/* Returns the holder whose locks a close releases. FLUSH ends the fcntl locks of its owner; RELEASE all that were taken
 * through its file. */
static struct lock_holder *closed_holder(const struct client_locks *k, const struct curvine_request *q)
{
    struct lock_holder *h = lock_table_first(&k->copy.table, q->file->inode->inode);
    while (h && (q->op == CURVINE_RELEASE ? h->user != q->file : h->flock || !q->inode2 || h->owner != q->inode2))
        h = lock_table_next(h);
    return h;
}

/* Releases the locks of a close in our copy of the lock table only. The next report of all locks informs the leader. */
static void close_here(struct client_locks *k, const struct curvine_request *q)
{
    for (struct lock_holder *h; (h = closed_holder(k, q));)
        client_locks_drop(k, h);
}

/* Removes from our copy of the lock table what the request releases. */
static int forget_released(struct request *r)
{
    struct client_locks *k = r->locks;
    struct lock_holder *h = holder_of(r);
    if (!h || r->message.action == LOCK_TEST || r->message.action == LOCK_LEAVE)
        return 0;
    if (lock_holder_covers(h, &r->message.lock))
        return client_locks_set(k, &r->message.lock, NULL);
    if (h->flock)
        client_locks_drop(k, h);
    return 0;
}

static void give_up(struct request *r)
{
    bool releases = r->message.lock.type == LOCK_NONE;
    int result = releases ? forget_released(r) : -CV_DEADLINE;
    if (closes(r))
        close_here(r->locks, r->q);
    if (releases || r->queued)
        client_locks_doubt(r->locks);
    finish(r, result);
}

/* Fills in the message. False: there is nothing to send. */
static bool compose(struct request *r)
{
    struct rec_lock *l = &r->message.lock;
    if (!r->q) {
        r->message.action = LOCK_LEAVE;
        return r->queued;
    }
    if (!closes(r))
        return l->type != LOCK_NONE || holder_of(r);
    const struct lock_holder *h = closed_holder(r->locks, r->q);
    if (h)
        *l = (struct rec_lock){l->inode, h->owner, 0, LOCK_END, 0, LOCK_NONE, h->flock};
    return h != NULL;
}

static uint64_t question_of(const struct request *r)
{
    const uint64_t began_ns = r->deadline_ns - r->timeout_ns;
    if (clock_ns() >= began_ns + min(r->timeout_ns / 2, (uint64_t)(CONFIRM_MS * NS_PER_MS)))
        return 0;
    return r->message.round == r->locks->round ? r->message.question : LOCK_NEW_QUESTION;
}

static void send_request(struct request *r)
{
    struct client_locks *k = r->locks;
    if (!compose(r) || k->cv->state == CLIENT_CLOSING)
        return finish(r, 0);
    if (r->q && r->q->file->lock_lost && r->message.lock.type != LOCK_NONE)
        return finish(r, -CV_LOCK_LOST);
    if (clock_ns() >= r->deadline_ns)
        return give_up(r);
    if (!k->reported) {
        r->state = UNREPORTED;
        resume_at(r, r->deadline_ns);
        return client_locks_report(k);
    }
    r->state = REQUESTING;
    r->woken = false;
    r->message.question = question_of(r);
    r->message.round = k->round;
    int result = forget_released(r);
    if (result < 0)
        return finish(r, result);
    r->call = (struct client_master_call){};
    client_master_call(k->cv, &r->call, MSG_lock, false, false, msg_lock_desc(), &r->message, r->deadline_ns,
                       on_response);
}

/* Continues after our writes are committed. An error of the commit stays with the file, for its next fsync or close. */
static void on_published(struct curvine_request *q)
{
    struct request *r = container_of(q, struct request, call.q);
    if (r->cancelled)
        respond(take(r->q), -CV_CANCELLED);
    send_request(r);
}

/* Commits our writes, and then sends the request. Before an unlock, that lets the next holder see them. Before a
 * lock, it lets us adopt the master's file size. */
static void commit_before_request(struct request *r)
{
    struct client_inode *in = r->q && r->message.action != LOCK_TEST && compose(r) ? r->q->file->inode : NULL;
    if (!in || (!client_inode_dirty(in) && list_empty(&in->pending.writes)))
        return send_request(r);
    r->state = PUBLISHING;
    r->call.q = (struct curvine_request){
        .op = CURVINE_LOCK, .file = r->q->file, .timeout_ms = r->q->timeout_ms, .done = on_published};
    client_io_start(r->locks->cv, &r->call.q);
}

static void queue_join(struct request *r)
{
    struct link *first = link_table_find(&r->locks->queue_heads, r->message.lock.inode);
    if (!r->deadline_ns || r->message.action == LOCK_QUEUE)
        r->deadline_ns = clock_ns() + r->timeout_ns;
    r->state = BEHIND;
    if (first)
        return list_push_back(&container_of(first, struct request, by_inode)->line, &r->line);
    link_table_add(&r->locks->queue_heads, &r->by_inode, r->message.lock.inode);
    commit_before_request(r);
}

static void on_timer(struct loop_timer *timer)
{
    struct request *r = container_of(timer, struct request, timer);
    if (r->state == SLEEPING)
        queue_join(r);
    else
        commit_before_request(r);
}

static void wake_one(struct request *r)
{
    r->woken = true;
    if (r->state == SLEEPING || r->state == UNREPORTED)
        resume_at(r, 0);
}

static void wake(struct client_locks *k, uint64_t waiter_id)
{
    struct link *l = link_table_find(&k->by_waiter_id, waiter_id);
    if (l)
        wake_one(container_of(l, struct request, by_waiter_id));
    else if (!waiter_id)
        list_for_each (e, &k->requests)
            wake_one(list_entry(e, struct request, link));
}

/* ---- the beginning ---- */

static int message_of(const struct curvine_request *q, struct msg_lock *ret)
{
    const uint32_t known = CURVINE_LOCK_WAIT | CURVINE_LOCK_TEST | CURVINE_LOCK_FLOCK;
    uint64_t inode = q->file->inode->inode;
    *ret = (struct msg_lock){.head = client_locks_head(), .lock = {.inode = inode, .type = LOCK_NONE}};
    if (q->op != CURVINE_LOCK)
        return 0;
    bool flock = q->flags & CURVINE_LOCK_FLOCK;
    uint64_t last = q->size ? q->offset + q->size - 1 : LOCK_END;
    ret->lock = (struct rec_lock){inode, q->inode2, q->offset, last, q->max, (uint8_t)q->mode, flock};
    ret->action = q->flags & CURVINE_LOCK_TEST ? LOCK_TEST : q->flags & CURVINE_LOCK_WAIT ? LOCK_QUEUE : LOCK_TRY;
    bool valid = !(q->flags & ~known) && q->mode <= LOCK_NONE && !(flock && (q->offset || q->size));
    return valid && lock_is_valid(&ret->lock) ? 0 : -EINVAL;
}

static void on_submitted(struct loop_job *job)
{
    struct curvine_request *q = container_of(job, struct submission, job)->q;
    struct client_locks *k = q->file->cv->locks;
    if (client_light_promote(q->file) < 0)
        return respond(q, -ENOMEM);
    q->file->inode->had_locks = true;
    (void)client_finalize_begin(q); /* if this is a mount's RELEASE, later changes wait for its finalization */
    struct request *r = calloc(1, sizeof(*r));
    int result = r ? message_of(q, &r->message) : -ENOMEM;
    if (result < 0) {
        free(r);
        if (q->op != CURVINE_LOCK) {
            close_here(k, q);
            client_locks_doubt(k);
        }
        return respond(q, result);
    }
    if (q->op == CURVINE_LOCK && q->mode == LOCK_NONE && q->file->lock_lost) {
        q->file->lock_lost = false;
        client_file_note(q->file);
    }
    q->created = 0;
    r->locks = k;
    r->q = q;
    r->timeout_ns = (q->timeout_ms ? q->timeout_ms : k->cv->options.timeout_ms) * NS_PER_MS;
    r->message.waiter_id = ++k->last_waiter_id;
    link_table_add(&k->by_waiter_id, &r->by_waiter_id, r->message.waiter_id);
    list_push_back(&k->requests, &r->link);
    list_init(&r->line);
    loop_timer_init(&r->timer, on_timer);
    queue_join(r);
}

bool client_file_had_locks(const struct curvine_file *f)
{
    return (f->light && f->light->had_locks) || (!f->is_light && f->inode->had_locks);
}

bool client_lock_submit(struct curvine *cv, struct curvine_request *q)
{
    const bool closes = q->op == CURVINE_FLUSH || q->op == CURVINE_RELEASE;
    if (q->op != CURVINE_LOCK && !(closes && client_file_had_locks(q->file)))
        return false;
    if (q->file->is_light)
        q->file->light->had_locks = true;
    else
        q->file->inode->had_locks = true;
    struct submission *s = (struct submission *)(void *)q->reserved;
    *s = (struct submission){.job.run = on_submitted, .q = q};
    loop_post(cv->loop, &s->job);
    return true;
}

/* Cancels a lock request. An unlock is never cancelled, since nobody would release the lock later. */
bool client_lock_cancel(struct curvine *cv, struct curvine_request *q)
{
    list_for_each (e, &cv->locks->requests) {
        struct request *r = list_entry(e, struct request, link);
        if (r->q != q)
            continue;
        r->cancelled = r->message.lock.type != LOCK_NONE;
        if (r->cancelled && r->state != PUBLISHING) {
            wake_one(r);
            respond(take(r->q), -CV_CANCELLED);
        }
        return true;
    }
    return q->op == CURVINE_LOCK;
}

int client_locks_init(struct curvine *cv)
{
    struct client_locks *k = cv->locks = malloc(sizeof(*k));
    if (!k)
        return -ENOMEM;
    *k = (struct client_locks){.cv = cv, .wake = wake};
    list_init(&k->requests);
    if (locks_init(&k->copy) < 0 || link_table_init(&k->by_waiter_id) < 0 || link_table_init(&k->queue_heads) < 0 ||
        !(k->self = locker_get(&k->copy, 0)))
        return -ENOMEM;
    locker_reset(&k->copy, k->self, 1);
    client_locks_start(k);
    return 0;
}

void client_locks_stop(struct curvine *cv)
{
    loop_timer_stop(cv->loop, &cv->locks->tick);
    loop_timer_stop(cv->loop, &cv->locks->confirm.timer);
    list_for_each (e, &cv->locks->requests)
        loop_timer_stop(cv->loop, &list_entry(e, struct request, link)->timer);
}

void client_locks_fini(struct curvine *cv)
{
    struct client_locks *k = take(cv->locks);
    if (!k)
        return;
    list_for_each_safe (e, &k->requests)
        free(list_entry(e, struct request, link));
    locks_fini(&k->copy);
    link_table_fini(&k->by_waiter_id);
    link_table_fini(&k->queue_heads);
    free(k);
}
