/* SPDX-License-Identifier: Apache-2.0 */
/* MSG capability: what a client of a worker may do with the content of files. The request runs with that client's rights. */
#include "meta/access/meta_acl.h"
#include "meta/format/meta_job.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_own.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"

#define ALL_RIGHTS (FILE_LOOK | FILE_READ | FILE_WRITE)
#define NO_ID      UINT32_MAX

/* Its files in own directories have blocks before they have rows. */
static bool is_untold(struct run *u, uint64_t inode)
{
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (!s || !s->now_open)
        return false;
    const struct meta_slot_row log = own_log_of(u, s);
    return inode >= log.ids_from && inode < log.ids_to;
}

/* What the client gets when it tries to act as this user and group of the cluster. A local user stays himself. */
static struct meta_caller acting_as(const struct run *u, uint32_t uid, uint32_t gid)
{
    const struct meta_rights *rights = &u->q->rights;
    struct meta_caller c = {.uid = uid, .gid = gid};
    if (!holder_is_key(rights->holder))
        return u->q->caller;
    if (rights->squash == SQUASH_UNMAPPED) {
        c.uid = c.gid = NO_ID;
        (void)id_map_to_client(rights->id_map, ID_USER, uid, &c.uid);
        (void)id_map_to_client(rights->id_map, ID_GROUP, gid, &c.gid);
    }
    meta_caller_squash(&c, rights);
    return c;
}

/* The owner could change the mode. */
static uint8_t rights_as(const struct run *u, const struct meta_inode *i, uint32_t uid, uint32_t gid)
{
    const struct meta_caller c = acting_as(u, uid, gid);
    if (c.uid == i->uid || may(&c, i, MAY_READ | MAY_WRITE) == 0)
        return ALL_RIGHTS;
    return FILE_LOOK | (may(&c, i, MAY_READ) == 0 || may(&c, i, MAY_EXEC) == 0 ? FILE_READ : 0);
}

/* An open file stays usable when its mode changes. A key has the rights of everybody for whom it can speak. */
static uint8_t rights_to(const struct run *u, const struct meta_inode *i)
{
    const struct session_table *t = &u->m->sessions;
    uint64_t session = u->q->caller.session;
    uint8_t rights = rights_as(u, i, i->uid, i->gid);
    enum id_kind kind;
    uint32_t id;
    if (rights == ALL_RIGHTS || handle_of(t, i->id, session, true))
        return ALL_RIGHTS;
    rights |= rights_as(u, i, 0, 0) | rights_as(u, i, NO_ID, NO_ID);
    int named;
    for (uint32_t k = 0; (named = acl_named(i, k, &kind, &id)) >= 0; k++)
        if (named)
            rights |= rights_as(u, i, kind == ID_USER ? id : NO_ID, kind == ID_GROUP ? id : NO_ID);
    return rights | (handle_of(t, i->id, session, false) ? FILE_READ : 0);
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

/* An epoch reads all files of a catalog, so one answer covers many. That needs no rows: no inode leaves its attachment. */
static int add_span(struct run *u, uint64_t inode)
{
    const struct meta_rights *rights = &u->q->rights;
    const bool acts_as_anybody = holder_is_key(rights->holder) && !rights->squash;
    uint8_t bits[CAPABILITY_SPAN / 8];
    struct meta_inode i;
    int r = see_inode(u, inode, &i);
    if (r < 0 || !catalog_covers(u, i.attachment))
        return r == -ENOENT ? 0 : r;
    r = subtree_holds(u, registry_find(&u->m->attachments, i.attachment)->attachment.inode);
    return r > 0 && catalog_span(u, &i, !acts_as_anybody, bits) ? buf_append(&u->q->data, bits, sizeof(bits))
                                                                : min(r, 0);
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
    const uint32_t count = (uint32_t)u->q->data.n;
    if (!missing && count == 1)
        missing = add_span(u, get_le64(msg->inodes.p));
    a->rights = key_of(u->q->data.p, count);
    if (u->q->data.n > count)
        a->readable = key_of(u->q->data.p + count, CAPABILITY_SPAN / 8);
    a->owns_job = owns_job(u, msg->job);
    return missing;
}
