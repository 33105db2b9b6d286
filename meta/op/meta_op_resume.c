/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MSG session_resume: a new daemon of a mount continues the session of its predecessor (docs/internals/client.md).
 *
 * It changes no row. A new leader has neither the handles nor the connections of the predecessor, and the daemon sends
 * it the number of restarts again.
 */
#include <errno.h>

#include "base/error.h"
#include "meta/lease/meta_delegation.h"
#include "meta/op/meta_op.h"

/* Hands the session's handles to the mount's new daemon, without their grants and write leases. The next write then
 * gets a new epoch, and workers refuse the predecessor's writes in flight. */
static void take_over_handles(struct run *u, struct session *s, uint32_t shown_ms)
{
    list_for_each (e, &s->handles) {
        struct handle *h = list_entry(e, struct handle, of_session);
        h->unclaimed = h->yielded = true;
        h->made = false;
        h->granted = h->write_queue_position = 0;
    }
    notice_missed(u, s->link.key, min(shown_ms, u->m->options.lease_ms));
}

/* May the caller resume the session? A caller that is limited to one user must be the session's user, which only the
 * slot row of the delegation log records. */
static bool may_resume(struct run *u, const struct session *s)
{
    const struct meta_slot_row log = delegation_log_state(u, s);
    return !u->q->one_user || (log.ids_to && log.uid == u->q->caller.uid);
}

int op_session_resume(struct run *u)
{
    const struct msg_session_resume *msg = &u->q->message.session_resume;
    struct session *s = session_find(&u->m->sessions, msg->session);
    if (u->q->caller.session)
        return -EINVAL;
    if (s)
        depend_on_batch(u, s->batch);
    if (!s || !s->now_open || msg->restarts < s->restarts)
        return msg->session ? -CV_SESSION_ENDED : -ESRCH;
    if (!may_resume(u, s))
        return -EPERM;
    if (u->dry)
        return 0;
    s->restarts = msg->restarts;
    if (msg->takes_over)
        take_over_handles(u, s, msg->shown_ms);
    return 0;
}
