/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serializes the writers of a file with a write lease. Sessions that write one file get its write lease one at a time,
 * in the order of their requests (MSG write_turn). The holder first commits its data, and then yields. So each writer
 * knows the true end of the file, and no grant truncates another writer's uncommitted bytes.
 *
 * A write handle may have the lease from its open until its session yields. So a sole writer sends no request, and a
 * new leader needs no record (handle_returns). A session that stops renewing loses the lease, and the master refuses
 * its later commits. The leader takes the lease too (meta_pause.h).
 */
#include <errno.h>

#include "meta/lease/meta_pause.h"
#include "meta/op/meta_op.h"
#include "meta/writeback/writeback.h"

/* The writers that are ahead of the caller. */
struct queue {
    bool held;                  /* another session may be writing */
    const struct handle *first; /* the first waiting handle of another session */
    uint64_t position;          /* the caller's position among the waiting writers; UINT64_MAX: it is not queued */
};

static void note_other_writer(const struct run *u, struct handle *h, struct queue *queue)
{
    enum reachability reachability = notice_reachability(u, h->session->link.key);
    if (reachability == REACHABLE_NO_MORE)
        handle_lose_write_lease(h);
    if (reachability != REACHABLE_NOW)
        return;
    if (!h->yielded && u->q->message.write_turn.want)
        notice_write_lease(u, h->by_inode.key, h->session->link.key, false);
    queue->held |= !h->yielded;
    if (h->write_queue_position && (!queue->first || h->write_queue_position < queue->first->write_queue_position))
        queue->first = h;
}

int op_write_turn(struct run *u)
{
    const struct msg_write_turn *msg = &u->q->message.write_turn;
    struct msg_write_turn_response *a = &u->q->response.write_turn;
    if (u->dry)
        return 0;
    uint64_t session = u->q->caller.session;
    struct link *handles = link_table_find(&u->m->sessions.inodes, msg->inode);
    struct queue queue = {.position = UINT64_MAX};
    for (struct link *l = handles; l; l = link_table_next(l)) {
        struct handle *h = container_of(l, struct handle, by_inode);
        if (handle_writes(h) && h->session->link.key != session) {
            note_other_writer(u, h, &queue);
        } else if (handle_writes(h)) {
            handle_yield(h, !msg->want                ? 0
                            : h->write_queue_position ? h->write_queue_position
                                                      : ++u->m->write_queue_positions);
            queue.position = min(queue.position, h->write_queue_position);
        }
    }
    if (msg->want && queue.position == UINT64_MAX)
        return -EBADF;
    if (queue.held || notice_inheriting(u) || pause_is_on(u, msg->inode))
        return 0;
    if (queue.first && (!msg->want || queue.first->write_queue_position < queue.position)) {
        notice_write_lease(u, msg->inode, queue.first->session->link.key, false);
        return 0;
    }
    a->granted = msg->want && notice_reachability(u, session) == REACHABLE_NOW;
    a->wanted = queue.first != NULL;
    for (struct link *l = handles; l && a->granted; l = link_table_next(l)) {
        struct handle *h = container_of(l, struct handle, by_inode);
        if (h->session->link.key != session)
            continue;
        h->yielded = h->needs_write_lease = false;
        h->got_write_lease = handle_writes(h);
        h->write_queue_position = 0;
    }
    return 0;
}

static uint64_t last_granted(const struct run *u, uint64_t inode)
{
    uint64_t epoch = 0;
    handle_for_each (h, &u->m->sessions, inode)
        epoch = max(epoch, h->granted_to);
    return epoch;
}

/* Makes each writer's next grant take a new epoch, and makes overwriting writers give up their write lease. A writer
 * that only appends keeps its lease, so a restore keeps the part of a log file that the backup knows. */
static bool renew_grants(void *arg, struct session *s)
{
    struct run *u = arg;
    list_for_each (e, &s->handles) {
        struct handle *h = list_entry(e, struct handle, of_session);
        if (h->granted)
            h->granted = last_granted(u, h->by_inode.key) + 1;
        if (!h->overwrites || h->yielded)
            continue;
        notice_write_lease(u, h->by_inode.key, s->link.key, false);
        u->q->response.grants_renew.writers++;
    }
    return true;
}

int op_grants_renew(struct run *u)
{
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (!u->dry)
        session_each(&u->m->sessions, renew_grants, u);
    return 0;
}
