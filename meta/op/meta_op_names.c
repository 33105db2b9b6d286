/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that look up and create names: lookup, parent, walk, mkdir, mknod, symlink and link. */
#include <dirent.h>

#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_link_copies.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/writeback.h"
#include "wire/objects.h"
#include "wire/catalog.h"

/* Returns the time until the listing is so old that it should be renewed (meta_fresh.c). */
static uint32_t until_renewal_ms(struct fresh_verdict v)
{
    return (uint32_t)min((v.left_ns - min(v.margin_ns, v.left_ns)) / 1000000, (uint64_t)LEASE_TERM_MS);
}

/* Returns how long a client may cache a name of a read-only attachment. The client gets a notice when a listing changes
 * the name, so only max_staleness limits the lease. For a directory whose times follow its names, the age of its own
 * listing limits it too. */
static uint32_t read_only_name_ms(const struct run *u, const struct meta_inode *dir, const struct meta_inode *i)
{
    const uint64_t allowed_ns = max_staleness_ns(u, i->attachment), now = u->q->as_of_ns;
    if (!(S_ISREG(i->mode) || S_ISDIR(i->mode)) || dir->attachment != i->attachment || !read_only(u, i->attachment) ||
        allowed_ns == UINT64_MAX || !now || u->lease_reduction_ms || u->q->barrier.refused || !u->q->barrier.mark.stamp)
        return 0;
    const uint32_t name_ms = until_renewal_ms(judge_names(u, i->parent, i->id, allowed_ns));
    return is_dated(u, i) ? min(name_ms, until_renewal_ms(judge_names(u, i->id, 0, allowed_ns))) : name_ms;
}

/* Returns how long the client may cache a path component above its key's subtree. Such a directory gets no ordinary
 * lease, but all the key's paths pass through it. */
static uint32_t passable_ms(struct run *u, const struct meta_inode *dir, const struct meta_inode *i)
{
    if (!u->q->message.lookup.single || !u->q->rights.subtree || !u->q->barrier.refused || !S_ISDIR(i->mode) ||
        delegation_may_exist(u, dir) || delegation_may_exist(u, i) || !catalog_grant_step(u, dir, i))
        return 0;
    return max_staleness_in(u, dir) == UINT64_MAX ? LEASE_TERM_MS : lease_ms(u);
}

int op_lookup(struct run *u)
{
    const struct msg_lookup *msg = &u->q->message.lookup;
    struct msg_lookup_response *a = &u->q->response.lookup;
    struct meta_inode dir, i;
    int r = read_directory(u, msg->parent, &dir);
    if (r == 0 && msg->head.flags & OP_QUERY_STORE && may(&u->q->caller, &dir, MAY_EXEC) == 0 &&
        check_name(msg->name) == 0)
        r = read_fresh_name(u, &dir, msg->name);
    if (r < 0)
        return r;
    r = read_old_name(u, &dir, msg->name, &i);
    if (r == 0)
        r = require_times(u, &i) ?: require_date(u, &i);
    if (r == 0 || r == -ENOENT)
        lease_cover(u, &dir);
    a->parent = msg->parent;
    a->lease_ms = lease_ms(u);
    if (r < 0)
        return r;
    a->parent_change = dir.change;
    attr_fill(u, &a->attr, &i);
    a->lease_ms = max(a->lease_ms, read_only_name_ms(u, &dir, &i));
    a->passable_ms = passable_ms(u, &dir, &i);
    return catalog_append_single(u, &i, msg->single, &a->single);
}

/* Find a directory's parent, for exported file handles. It needs no permission to search. */
int op_parent(struct run *u)
{
    struct meta_inode dir, above;
    int r = read_target(u, u->q->message.parent.inode, &dir);
    if (r < 0)
        return r;
    if (!S_ISDIR(dir.mode))
        return -ENOTDIR;
    if (dir.id == META_ROOT || !dir.nlink || dir.flags & INODE_ORPHAN)
        return -ESTALE;
    /* Grant no lease above the subtree, since its notices would reveal names there. */
    u->q->barrier.refused |= dir.id == u->q->rights.subtree;
    r = read_target(u, dir.parent, &above);
    if (r == 0)
        attr_fill(u, &u->q->response.parent.attr, &above);
    return r;
}

int op_walk(struct run *u)
{
    const struct msg_walk *msg = &u->q->message.walk;
    struct msg_walk_response *a = &u->q->response.walk;
    struct text path = msg->path, name;
    struct meta_inode i, next;
    struct catalog_path passed; /* The struct is not cleared, to save time: most walks record no path. */
    passed.refused = !(msg->head.flags & OP_FOR_TICKET);
    passed.count = 0;
    if (path.n > 4096)
        return -ENAMETOOLONG;
    int r = read_target(u, msg->start, &i);
    while (r == 0 && next_component(&path, &name)) {
        if (S_ISLNK(i.mode)) { /* a symlink within the path: the client resolves it and continues */
            path = (struct text){name.p, path.n + (uint32_t)(path.p - name.p)};
            break;
        }
        if (!S_ISDIR(i.mode))
            return -ENOTDIR;
        if (!passed.refused)
            catalog_path_add(u, &passed, &i, max_staleness_in(u, &i));
        texts_release(u, 0);
        u->q->acks = 0; /* only the ack modes of the last directory and its child count */
        r = subtree_check_step(u, i.id, name);
        if (r == 0)
            r = read_old_name(u, &i, name, &next);
        if (r == -ENOENT && msg->head.flags & OP_QUERY_STORE && !(i.flags & INODE_STAGED))
            r = read_fresh_name(u, &i, name) ?: r;
        if (r == 0) {
            a->parent = i.id;
            i = next;
        }
    }
    if (r < 0 || (r = require_date(u, &i)) < 0)
        return r;
    attr_fill(u, &a->attr, &i);
    a->rest = path;
    a->target = !passed.refused && S_ISREG(i.mode) ? catalog_grant_path(u, &passed, &i) : i.target;
    a->lease_ms = lease_ms(u);
    return 0;
}

/* --- creating names ---------------------------------------------------------------------------------------------- */

static int make_here(struct run *u, struct meta_inode *dir, const struct new_node *n, struct meta_inode *ret)
{
    if (u->dry)
        return 0;
    int r = ids_left(u, 1);
    if (r == 0)
        r = put_reserve(u, NEW_NODE_ROWS, 2 * PUT_INODE_BYTES + PUT_NAME_BYTES);
    if (r < 0 || !n->vacant)
        return r ?: put_new_node(u, dir, n, ret);
    const struct meta_inode model = new_node_inode(u, dir, n);
    vacant_reuse(u, dir, n->name, n->vacant, &model);
    *ret = *n->vacant;
    return 0;
}

static int make_node(struct run *u, uint64_t parent, const struct new_node *n, enum redo_kind kind,
                     struct rec_attr *attr, struct rec_attr *parent_attr)
{
    struct meta_inode dir, i, vacant = {};
    int r = read_new_name(u, parent, n->name, &dir);
    if (r == 0 && S_ISDIR(n->mode) && dir.nlink >= META_NLINK_MAX)
        r = -EMLINK;
    if (r == 0)
        r = quota_check_new(u, &dir);
    if (r < 0)
        return r;
    const bool staged = new_node_is_staged(u, &dir, n);
    if (!staged && (r = writeback_check_name(u, &dir, n->name, n->mode)) < 0)
        return r;
    r = S_ISDIR(n->mode) && !staged ? vacant_read_reusable(u, &dir, n->name, &vacant)
                                    : vacant_clear_name(u, &dir, n->name);
    if (r < 0)
        return r;
    struct new_node node = *n;
    node.vacant = vacant.id ? &vacant : NULL;
    if (kind == REDO_mkdir && u->q->message.head.flags & OP_AS_OBJECT && !staged && writeback_may_imply(u, &dir))
        node.prefix = n->name;
    if (kind != REDO_mknod && writeback_goes_first(u, dir.attachment) && !staged && !node.prefix.n)
        r = writeback_first_make(u, &dir, &node, &i);
    else if (staged || (r = writeback_first_admit_name(u, &dir, n->name)) == 0)
        r = make_here(u, &dir, &node, &i);
    if (r < 0 || u->dry)
        return r;
    put_op(u, kind, i.id, dir.id, 0);
    attr_fill(u, attr, &i);
    attr_fill(u, parent_attr, &dir);
    return 0;
}

int op_mkdir(struct run *u)
{
    const struct msg_mkdir *msg = &u->q->message.mkdir;
    struct msg_mkdir_response *a = &u->q->response.mkdir;
    const struct new_node n = {
        .name = msg->name, .mode = S_IFDIR | (msg->mode & ~msg->umask & 01777), .masked = msg->mode & msg->umask};
    a->lease_ms = u->m->options.lease_ms;
    return make_node(u, msg->parent, &n, REDO_mkdir, &a->attr, &a->parent);
}

int op_mknod(struct run *u)
{
    const struct msg_mknod *msg = &u->q->message.mknod;
    struct msg_mknod_response *a = &u->q->response.mknod;
    uint32_t type = msg->mode & S_IFMT ? msg->mode & S_IFMT : S_IFREG;
    bool device = type == S_IFCHR || type == S_IFBLK;
    if (type == S_IFDIR)
        return -EPERM;
    bool whiteout = type == S_IFCHR && !msg->rdev; /* any user may make a whiteout of overlayfs */
    struct meta_inode dir;
    if (device && !whiteout && !is_privileged(&u->q->caller)) {
        int r = read_new_name(u, msg->parent, msg->name, &dir);
        return r < 0 ? r : -EPERM;
    }
    if (whiteout) { /* refuse a whiteout with --rw, where no flush would report that the store lacks it */
        int r = read_new_name(u, msg->parent, msg->name, &dir);
        if (r < 0 || writeback_goes_first(u, dir.attachment))
            return r < 0 ? r : -EOPNOTSUPP;
    }
    if (!device && type != S_IFREG && type != S_IFIFO && type != S_IFSOCK)
        return -EINVAL;
    const struct new_node n = {.name = msg->name,
                               .mode = type | (msg->mode & ~msg->umask & 07777),
                               .masked = msg->mode & msg->umask,
                               .rdev = device ? msg->rdev : 0};
    a->lease_ms = u->m->options.lease_ms;
    return make_node(u, msg->parent, &n, REDO_mknod, &a->attr, &a->parent);
}

int op_symlink(struct run *u)
{
    const struct msg_symlink *msg = &u->q->message.symlink;
    struct msg_symlink_response *a = &u->q->response.symlink;
    if (msg->target.n == 0 || memchr(msg->target.p, 0, msg->target.n))
        return msg->target.n ? -EINVAL : -ENOENT;
    if (msg->target.n > META_TARGET_MAX)
        return -ENAMETOOLONG;
    const struct new_node n = {.name = msg->name, .mode = S_IFLNK | 0777, .target = msg->target};
    a->lease_ms = u->m->options.lease_ms;
    return make_node(u, msg->parent, &n, REDO_symlink, &a->attr, &a->parent);
}

int op_link(struct run *u)
{
    const struct msg_link *msg = &u->q->message.link;
    struct msg_link_response *a = &u->q->response.link;
    struct meta_inode i, dir;
    char key[META_ORIGIN_KEY_MAX];
    int r = read_target(u, msg->inode, &i);
    if (r == 0 && !i.nlink && S_ISREG(i.mode) && !(i.flags & INODE_STAGED) && writeback_goes_first(u, i.attachment) &&
        check_name(msg->name) == 0) {
        const struct msg_publish same = {msg->head, msg->inode, msg->parent, msg->name, KEY_NOT_FOUND};
        a->lease_ms = u->m->options.lease_ms;
        return publish(u, &same, &a->attr, &a->parent);
    }
    int e = read_new_name(u, msg->parent, msg->name, &dir);
    if (r < 0 || e < 0)
        return r < 0 ? r : e;
    if (S_ISDIR(i.mode) || is_protected(&i))
        return -EPERM;
    if (i.attachment != dir.attachment || (i.flags ^ dir.flags) & INODE_STAGED)
        return -EXDEV;
    if (i.nlink == 0 && (i.trashed_ns || !handle_may_link(&u->m->sessions, i.id, u->q->caller.session)))
        return -ENOENT;
    /* Refuse a hard link, since an object has one key. The client publishes a copy instead. */
    if (i.nlink && writeback_is_on(u, i.attachment))
        return link_copies_check_source(u, &i, &dir, msg->name) ?: -EPERM;
    if (i.nlink >= META_NLINK_MAX)
        return -EMLINK;
    if ((r = quota_check_link(u, &i, &dir)) < 0 || (r = quota_check_credit(u, &i, NULL)) < 0)
        return r;
    if ((r = writeback_check_name(u, &dir, msg->name, i.mode)) < 0)
        return r;
    if ((r = writeback_first_admit_name(u, &dir, msg->name)) < 0 || writeback_has_intent(&i))
        return r < 0 ? r : -CV_STORE_FIRST;
    subtree_reached(u, dir.id, &i);
    r = origin_pin(u, &i, key); /* store the full key, since the file's first name and its directory may be removed */
    if (r == 0)
        r = vacant_clear_name(u, &dir, msg->name);
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, 4, 2 * PUT_INODE_BYTES + 2 * PUT_NAME_BYTES);
    if (r < 0)
        return r;
    if (i.nlink == 0)
        orphan_adopt(u, &i, &dir);
    else if (u->m->quotas.walking) /* set the quota now, since the background walk may have passed the new name */
        quota_follow(u, &i, &dir);
    i.nlink++;
    writeback_made(u, &i, msg->name);
    writeback_finalize(u, &i, FINALIZER_PUBLISH, 0);
    i.ctime_ns = inode_time(u);
    directory_changed(u, &dir, 1, 0);
    put_inode(u, &i);
    put_inode(u, &dir);
    put_name(u, dir.id, msg->name, i.id, (uint8_t)IFTODT(i.mode));
    put_op(u, REDO_link, i.id, dir.id, 0);
    u->result.inode = i.id;
    u->result.other = dir.id;
    attr_fill(u, &a->attr, &i);
    attr_fill(u, &a->parent, &dir);
    a->lease_ms = u->m->options.lease_ms;
    return 0;
}
