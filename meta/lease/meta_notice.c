/* SPDX-License-Identifier: Apache-2.0 */
/* Connects operations to the table of leases: responses get leases, and changes send notices to their holders. */
#include <stdio.h>
#include <sys/stat.h>

#include "meta/access/meta_acl.h"
#include "meta/lease/meta_catalog.h"

void meta_on_leases(struct meta *m, const struct meta_lease_lock *lock)
{
    m->leases = *lock;
}

/* Lock the table of leases. NULL: there is none. */
static struct leases *lock(const struct run *u, uint64_t *ret_now_ns)
{
    const struct meta_lease_lock *l = &u->m->leases;
    return l->lock ? l->lock(l->arg, ret_now_ns) : NULL;
}

static void unlock(const struct run *u)
{
    u->m->leases.unlock(u->m->leases.arg);
}

static uint64_t lease_key(const struct meta_inode *i)
{
    return S_ISDIR(i->mode) ? lease_on_names(i->id) : lease_on_files(i->parent);
}

void notice_shown(const struct run *u, const struct meta_inode *i)
{
    struct lease_barrier *barrier = &u->q->barrier;
    uint64_t now;
    struct leases *t = barrier->refused || barrier->last_key == lease_key(i) ? NULL : lock(u, &now);
    if (!t)
        return;
    leases_grant(t, barrier, u->q->caller.session, lease_key(i), now);
    unlock(u);
}

static void show_name(const struct run *u, uint64_t directory, struct text name, enum name_use use, uint32_t *lease_ms)
{
    uint64_t now;
    struct leases *t = name.n && (!lease_ms || *lease_ms) ? lock(u, &now) : NULL;
    if (!t)
        return;
    if (!leases_grant_name(t, u->q->caller.session, directory, name, use, now) && lease_ms)
        *lease_ms = 0;
    unlock(u);
}

/*
 * Leases a name that a request has found. No call removes a file of a read-only attachment, so its lease matters only
 * if the attachment becomes writable.
 */
static void show_found(const struct run *u, uint64_t directory, struct text name, const struct rec_attr *a,
                       enum name_use use, uint32_t *lease_ms)
{
    if (a->flags & ATTR_READ_ONLY && S_ISREG(a->mode))
        show_name(u, directory, name, NAME_IN_BULK, NULL);
    else if (a->inode)
        show_name(u, directory, name, use, lease_ms);
}

void notice_names_shown(const struct run *u)
{
    const union meta_message *m = &u->q->message;
    union meta_response *a = &u->q->response;
    const struct session *s = u->q->barrier.refused ? session_find(&u->m->sessions, u->q->caller.session) : NULL;
    if (!s || !s->takes_leases)
        return;
    switch (u->q->type) {
    case MSG_lookup:
        return show_found(u, m->lookup.parent, m->lookup.name, &a->lookup.attr, NAME_FOUND, &a->lookup.lease_ms);
    case MSG_mkdir: return show_name(u, m->mkdir.parent, m->mkdir.name, NAME_CREATED, &a->mkdir.lease_ms);
    case MSG_mknod: return show_name(u, m->mknod.parent, m->mknod.name, NAME_CREATED, &a->mknod.lease_ms);
    case MSG_symlink: return show_name(u, m->symlink.parent, m->symlink.name, NAME_CREATED, &a->symlink.lease_ms);
    case MSG_link: return show_name(u, m->link.parent, m->link.name, NAME_CREATED, &a->link.lease_ms);
    case MSG_create:
        return show_name(u, m->create.parent, m->create.name, a->create.created ? NAME_CREATED : NAME_FOUND,
                         &a->create.lease_ms);
    case MSG_rename:
        if (m->rename.flags & RENAME_EXCHANGE)
            show_name(u, m->rename.parent, m->rename.name, NAME_MOVED, NULL);
        return show_name(u, m->rename.new_parent, m->rename.new_name, NAME_MOVED, NULL);
    case MSG_readdir:
        rec_for_each (dir_entry, e, &a->readdir.entries)
            show_found(u, m->readdir.inode, e.name, &e.attr, NAME_IN_BULK, &a->readdir.lease_ms);
        return;
    default: return;
    }
}

static struct leases *change_begin(const struct run *u, struct lease_change *c, uint64_t key)
{
    c->barrier = &u->q->barrier;
    /* Treat the caller of remove_below like any other holder, since it needs the notices too. */
    c->session = u->q->type == MSG_remove_below ? 0 : u->q->caller.session;
    struct leases *t = lock(u, &c->now_ns);
    if (t)
        leases_changed(t, c, key);
    return t;
}

static void notify_one(const struct run *u, struct lease_change *c, uint64_t session)
{
    struct leases *t = change_begin(u, c, 0);
    if (!t)
        return;
    leases_notify(t, c, session);
    unlock(u);
}

static bool changes_permissions(const struct meta_request *q)
{
    if (q->type == MSG_setattr)
        return q->message.setattr.valid & (SETATTR_MODE | SETATTR_UID | SETATTR_GID);
    return (q->type == MSG_setxattr && acl_kind_of(q->message.setxattr.name)) ||
           (q->type == MSG_removexattr && acl_kind_of(q->message.removexattr.name));
}

void notice_inode(const struct run *u, const struct meta_inode *i)
{
    struct lease_change c = {.notice = {.kind = NOTICE_INODE, .inode = i->id, .version = i->change, .size = i->size}};
    if (i->id >= u->first_id || i->id == u->new_id || u->logged)
        return;
    if (u->q->type == MSG_accessed) /* notify only the caller: a thousand readers would all notify each other */
        return notify_one(u, &c, u->q->caller.session);
    if (S_ISDIR(i->mode) && changes_permissions(u->q))
        c.notice.name = TEXT("."); /* the mount must make the kernel reload permissions: cvfs_notify.h */
    struct leases *t = change_begin(u, &c, lease_key(i));
    if (!t)
        return;
    for (struct link *l = link_table_find(&u->m->sessions.inodes, i->id); l; l = link_table_next(l)) {
        uint64_t opener = container_of(l, struct handle, by_inode)->session->link.key;
        if (opener != c.session)
            leases_notify(t, &c, opener);
    }
    catalog_inode_changed(u, t, &c, i);
    unlock(u);
}

void notice_name(const struct run *u, uint64_t directory, struct text name)
{
    struct lease_change c = {.notice = {.kind = NOTICE_NAME, .inode = directory, .name = name}};
    if (!u->logged && change_begin(u, &c, lease_on_names(directory)))
        unlock(u);
}

void notice_name_removed(const struct run *u, uint64_t directory, struct text name, uint64_t inode)
{
    struct lease_change c = {.notice = {.kind = NOTICE_NAME, .inode = directory, .name = name}};
    u->q->barrier.removes_inherited |= inode < u->m->inherited_ids;
    struct leases *t = u->logged ? NULL : change_begin(u, &c, 0);
    if (!t)
        return;
    leases_name_removed(t, &c);
    unlock(u);
}

/*
 * Builds the NOTICE_ALL for a request. It names the attachment, so that catalogs keep the entries of other attachments.
 */
static struct rec_notice notice_of_all(const struct meta_request *q)
{
    const uint32_t attachment = q->type == MSG_attachment_update   ? q->message.attachment_update.attachment
                                : q->type == MSG_attachment_remove ? q->message.attachment_remove.attachment
                                                                   : 0;
    return (struct rec_notice){.kind = NOTICE_ALL, .version = q->type == MSG_attachment_add, .attachment = attachment};
}

void notice_all(const struct run *u)
{
    struct leases *t = change_begin(u, &(struct lease_change){.notice = notice_of_all(u->q)}, 0);
    if (!t)
        return;
    catalog_all_changed(t, u->q->type == MSG_fsck_repair);
    unlock(u);
}

static bool may_remove_name(uint16_t type)
{
    return type == MSG_unlink || type == MSG_unlink_same || type == MSG_rmdir || type == MSG_remove_below ||
           type == MSG_rename || type == MSG_publish || type == MSG_attachment_remove || type == MSG_compare;
}

void notice_repeated(const struct run *u)
{
    struct lease_change c = {};
    u->q->barrier.removes = u->q->barrier.removes_inherited = may_remove_name(u->q->type);
    struct leases *t = change_begin(u, &c, 0);
    if (!t)
        return;
    leases_wait_for_all(t, &c);
    unlock(u);
}

void notice_write_lease(const struct run *u, uint64_t inode, uint64_t session, bool for_copy)
{
    notify_one(u, &(struct lease_change){.notice = {.kind = NOTICE_WRITE_LEASE, .inode = inode, .version = for_copy}},
               session);
}

void notice_give_back(const struct run *u, uint64_t root, uint64_t session)
{
    notify_one(u, &(struct lease_change){.notice = {.kind = NOTICE_GIVE_BACK, .inode = root}}, session);
}

void notice_shown_by(const struct run *u, const struct meta_inode *i, uint64_t session)
{
    uint64_t now;
    struct leases *t = lock(u, &now);
    if (!t)
        return;
    struct lease_barrier barrier = {};
    leases_grant(t, &barrier, session, lease_key(i), now);
    if (barrier.refused && S_ISDIR(i->mode))
        leases_grant_name(t, session, i->id, TEXT(""), NAME_MOVED, now);
    unlock(u);
}

bool notice_others_know(const struct run *u, uint64_t directory)
{
    uint64_t now;
    struct leases *t = lock(u, &now);
    if (!t)
        return false;
    bool known = leases_held_by_others(t, lease_on_names(directory), u->q->caller.session, now);
    unlock(u);
    return known;
}

void notice_missed(const struct run *u, uint64_t session, uint32_t shown_ms)
{
    uint64_t now;
    struct leases *t = lock(u, &now);
    if (!t)
        return;
    leases_missed(t, session, shown_ms, now);
    unlock(u);
}

void notice_came_back(const struct run *u)
{
    uint64_t now;
    struct leases *t = lock(u, &now);
    if (!t)
        return;
    leases_came_back(t, u->q->caller.session);
    unlock(u);
}

bool notice_inheriting(const struct run *u)
{
    uint64_t now;
    const struct leases *t = u->m->sessions.unreported ? lock(u, &now) : NULL;
    if (!t)
        return false;
    bool inheriting = leases_inheriting(t, now);
    unlock(u);
    return inheriting;
}

enum reachability notice_reachability(const struct run *u, uint64_t session)
{
    uint64_t now;
    const struct leases *t = lock(u, &now);
    if (!t)
        return REACHABLE_NEVER;
    const struct lease_holder *h = leases_holder(t, session);
    enum reachability reachability = !h || !h->number    ? REACHABLE_NEVER
                                     : now < h->until_ns ? REACHABLE_NOW
                                                         : REACHABLE_NO_MORE;
    unlock(u);
    return reachability;
}
