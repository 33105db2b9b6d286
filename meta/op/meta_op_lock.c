/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests for file locks (fcntl and flock). Only MSG locks_tell writes to the log. src/lock has the rules.
 */
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_step.h"

#define LISTED_MAX 1000u /* the most entries in a response */

int op_lock(struct run *u)
{
    const struct msg_lock *msg = &u->q->message.lock;
    struct msg_lock_response *a = &u->q->response.lock;
    if (!lock_is_valid(&msg->lock) || msg->action > LOCK_LEAVE)
        return -EINVAL;
    if (msg->lock.type != LOCK_NONE && msg->action != LOCK_LEAVE) {
        struct meta_inode i;
        int r = read_inode(u, msg->lock.inode, &i);
        if (r == 0)
            attr_fill(u, &a->attr, &i);
        else if (r != -ENOENT) /* an open file can be locked even if its inode is gone */
            return r;
    }
    if (u->dry)
        return 0;
    struct locker *k = locker_find(&u->m->locks, u->q->caller.session);
    if (k && k->round && k->round == msg->round)
        return locks_request(&u->m->locks, k, msg, a);
    a->outcome = LOCK_UNREPORTED;
    return 0;
}

/* Records in the session's row whether it uses locks, so that the next leader knows whether to wait for it. */
static void put_uses_locks(struct run *u, bool uses)
{
    uint64_t session = u->q->caller.session;
    struct meta_session_row row = session_row(session_find(&u->m->sessions, session));
    row.uses_locks = uses;
    put_session(u, session, &row);
    put_op(u, REDO_locks_tell, session, 0, uses);
}

static int check_reported(const struct run *u, const struct msg_locks_tell *msg)
{
    const struct locker *k = locker_find(&u->m->locks, u->q->caller.session);
    if (!msg->round || (msg->idle && msg->locks.count))
        return -EINVAL;
    rec_for_each (lock, l, &msg->locks)
        if (!lock_is_valid(&l))
            return -EINVAL;
    return k && k->round > msg->round ? -ESTALE : 0;
}

int op_locks_tell(struct run *u)
{
    const struct msg_locks_tell *msg = &u->q->message.locks_tell;
    struct locks *t = &u->m->locks;
    int r = check_reported(u, msg);
    rec_for_each (lock, l, &msg->locks)
        if (r == 0 && (r = subtree_check_inode(u, l.inode)) == -ESTALE)
            r = 0; /* a lock outside the subtree is refused below */
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, 1, SESSION_ROW_MAX + META_KEY_MAX);
    if (r == 0)
        r = buf_reserve(&u->q->data, msg->locks.bytes);
    if (r < 0)
        return r;
    struct locker *k = locker_get(t, u->q->caller.session);
    if (!k)
        return -ENOMEM;
    /* Ignore a repeated report. It may arrive after lock requests of the same round, and must not undo them. */
    bool repeated = k->round == msg->round;
    if (!repeated)
        locker_reset(t, k, msg->round);
    k->confirms = msg->confirms;
    uint32_t refused = 0;
    rec_for_each (lock, l, &msg->locks) {
        struct rec_lock other;
        if (!repeated && subtree_check_inode(u, l.inode) == 0 &&
            !lock_table_blocker(&t->table, &k->account, &l, &other))
            (void)lock_table_set(&t->table, &k->account, &l);
        if (!lock_holder_covers(lock_table_find(&t->table, &k->account, &l), &l))
            refused += rec_lock_append(&u->q->data, &l) == 0;
    }
    u->q->response.locks_tell.refused = wire_list_of(&u->q->data, refused);
    put_uses_locks(u, !msg->idle);
    return 0;
}

int op_locks_confirm(struct run *u)
{
    const struct msg_locks_confirm *msg = &u->q->message.locks_confirm;
    struct locker *k = u->dry ? NULL : locker_find(&u->m->locks, u->q->caller.session);
    if (k && k->round == msg->round && msg->question <= k->requested)
        k->confirmed = max(k->confirmed, msg->question);
    return 0;
}

/* ---- listing holders and waiters ---- */

static void list_one(struct run *u, const struct locker *k, struct rec_lock l, bool waits)
{
    struct msg_locks_list_response *a = &u->q->response.locks_list;
    const struct meta_session_row row = session_row(session_find(&u->m->sessions, k->link.key));
    const struct rec_lock_entry e = {l, waits, k->link.key, row.host, row.mount_point};
    if (a->entries.count < LISTED_MAX && rec_lock_entry_append(&u->q->data, &e) == 0)
        a->entries = wire_list_of(&u->q->data, a->entries.count + 1);
    else
        a->more++;
}

int op_locks_list(struct run *u)
{
    const struct locks *t = &u->m->locks;
    uint64_t inode = u->q->message.locks_list.inode;
    for (const struct lock_holder *h = lock_table_first(&t->table, inode); h; h = lock_table_next(h))
        for (uint32_t i = 0; i < h->count; i++)
            list_one(u, locker_of(h), lock_holder_get(h, i), false);
    const struct lock_queue *queue = lock_queue_find(t, inode);
    if (queue)
        list_for_each (e, &queue->waiters) {
            const struct lock_waiter *w = list_entry(e, struct lock_waiter, of_queue);
            list_one(u, w->locker, w->lock, true);
        }
    u->q->response.locks_list.unreported = t->unreported;
    return 0;
}

/* ---- for the daemon ---- */

void meta_on_lock_wake(struct meta *m, void (*wake)(void *arg, uint64_t session, uint64_t waiter_id), void *arg)
{
    m->locks.wake = wake;
    m->locks.wake_arg = arg;
}

uint64_t meta_locks_question(const struct meta *m, uint64_t session)
{
    const struct locker *k = locker_find(&m->locks, session);
    return k ? k->requested : 0;
}

int meta_locks_woken(const struct meta *m, uint64_t session, uint64_t *seen, struct buf *waiter_ids)
{
    const struct locker *k = locker_find(&m->locks, session);
    if (!k || k->wakes == *seen)
        return 0;
    list_for_each (e, &k->waiters) {
        const struct lock_waiter *w = list_entry(e, struct lock_waiter, of_locker);
        uint8_t waiter_id[sizeof(uint64_t)];
        put_le64(waiter_id, w->waiter_id);
        if (w->woken > *seen && buf_append(waiter_ids, waiter_id, sizeof(waiter_id)) < 0)
            return -ENOMEM;
    }
    *seen = k->wakes;
    return 0;
}
