/* SPDX-License-Identifier: Apache-2.0 */
/* MSG capability: what a client of a worker may do with the content of files. The request runs with that client's rights. */
#include "meta/meta_job.h"
#include "meta/meta_own.h"
#include "meta/meta_subtree.h"
#include "meta/op/meta_op.h"

#define ALL_RIGHTS (FILE_LOOK | FILE_READ | FILE_WRITE)

/* Its files in own directories have blocks before they have rows. */
static bool is_untold(struct run *u, uint64_t inode)
{
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (!s || !s->now_open)
        return false;
    const struct meta_slot_row log = own_log_of(u, s);
    return inode >= log.ids_from && inode < log.ids_to;
}

/* A key that only squashes root may speak for the owner and the group, unless they are root's. */
static struct meta_caller best_caller(const struct run *u, const struct meta_inode *i)
{
    struct meta_caller c = u->q->caller;
    if (holder_is_key(u->q->rights.holder)) {
        c = (struct meta_caller){.uid = i->uid, .gid = i->gid};
        meta_caller_squash(&c, &u->q->rights);
    }
    return c;
}

/* An open file stays usable when its mode changes, and the owner could change the mode. */
static uint8_t rights_to(const struct run *u, const struct meta_inode *i)
{
    const struct session_table *t = &u->m->sessions;
    const struct meta_caller c = best_caller(u, i);
    uint64_t session = u->q->caller.session;
    if (c.uid == i->uid || handle_of(t, i->id, session, true) || may(&c, i, MAY_READ | MAY_WRITE) == 0)
        return ALL_RIGHTS;
    bool reads = handle_of(t, i->id, session, false) || may(&c, i, MAY_READ) == 0 || may(&c, i, MAY_EXEC) == 0;
    return FILE_LOOK | (reads ? FILE_READ : 0);
}

static int see_rights(struct run *u, uint64_t inode, uint8_t *ret)
{
    struct meta_inode i;
    see_release(u, 0);
    int r = subtree_check_inode(u, inode);
    if (r == 0)
        r = see_inode(u, inode, &i);
    *ret = r == 0 ? rights_to(u, &i) : r != -ENOENT ? 0 : is_untold(u, inode) ? ALL_RIGHTS : FILE_LOOK;
    return r == -ESTALE || r == -ENOENT ? 0 : r;
}

static bool owns_job(const struct run *u, uint64_t id)
{
    const struct meta_rights *rights = &u->q->rights;
    struct rec_job job;
    if (!id || !meta_job_next(u->m, id - 1, &job) || job.id != id)
        return true; /* there is nothing to drive */
    return !rights->confined ||
           (holder_is_key(rights->holder) ? job.holder == rights->holder : !job.holder && job.uid == u->q->caller.uid);
}

int op_capability(struct run *u)
{
    const struct msg_capability *msg = &u->q->message.capability;
    struct msg_capability_answer *a = &u->q->answer.capability;
    struct session *s = session_find(&u->m->sessions, msg->client_session);
    int missing = 0;
    if (msg->inodes.n % sizeof(uint64_t) || msg->inodes.n > CAPABILITY_INODES_MAX * sizeof(uint64_t))
        return -EINVAL;
    u->q->caller.session = s && session_is_of(s, &u->q->rights) ? msg->client_session : 0;
    for (uint32_t at = 0; at < msg->inodes.n; at += sizeof(uint64_t)) {
        uint8_t rights;
        int r = see_rights(u, get_le64(msg->inodes.p + at), &rights);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 || (r = buf_append(&u->q->data, &rights, 1)) < 0)
            return r;
    }
    a->rights = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    a->owns_job = owns_job(u, msg->job);
    return missing;
}
