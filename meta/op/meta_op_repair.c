/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs the damage that cv fsck has found, one finding for each MSG fsck_repair. A repair first checks whether the
 * damage is still there, or whether the inode is still as cv counted it, so a stale or repeated request changes
 * nothing. It writes ordinary rows under ordinary redo kinds, and so works at every feature level. No repair changes an
 * under file system.
 */
#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>

#include "meta/step/meta_fsck.h"
#include "meta/step/meta_quota.h"
#include "meta/meta_replica.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback_fsck.h"

#define LEFTOVER_ROWS_MAX 4000u /* one request removes at most this many rows of a table */
#define DEPTH_MAX         2048u
#define REPAIR_ROWS       (4 + DROP_LINK_ROWS)

struct repair {
    struct run *u;
    const struct rec_fsck_row *requested;
    struct rec_fsck_row now;         /* the requested row, as it is now */
    struct meta_inode inode, parent; /* mode 0: no such inode */
};

/* Reserve the rows of a repair. Returns 1 if they may be put, and 0 in a dry run. */
static int reserve_repair(struct run *u)
{
    if (u->dry)
        return 0;
    int r = put_reserve(u, REPAIR_ROWS, 3ull * (PUT_INODE_BYTES + PUT_NAME_BYTES));
    return r < 0 ? r : 1;
}

static void put_changed(struct run *u, struct meta_inode *i)
{
    i->change += S_ISDIR(i->mode);
    i->ctime_ns = (int64_t)date_of(u);
    put_inode(u, i);
    put_op(u, REDO_setattr, i->id, 0, 0);
}

static struct text orphan_key(uint64_t id, uint8_t key[META_KEY_MAX])
{
    return key_of(key, meta_key_id(META_TABLE_orphan, id, key));
}

/* Is the inode only a cached copy, which its read-only store can restore? */
static bool is_copy(const struct run *u, const struct meta_inode *i)
{
    return has_ufs(u, i->attachment) && read_only(u, i->attachment) && !(i->flags & INODE_DIRTY);
}

/* --- single rows ------------------------------------------------------------------------------------------------- */

static void forget_in_tree(struct tree *t, uint64_t id)
{
    char copy[META_NAME_MAX];
    const struct node *d;
    const struct name *n;
    while ((d = tree_node(t, id)) && d->object.kind == TREE_DIRECTORY && (n = tree_first(t, d))) {
        struct text name = {memcpy(copy, n->text, n->object.length), n->object.length};
        tree_forget_name(t, id, name, (uint32_t)hash_bytes(id, name.p, name.n));
    }
    tree_forget_node(t, id);
}

/* Deletes the inode. The commit notifies the workers to drop its blocks. */
static void purge(struct repair *p)
{
    put_no_inode(p->u, &p->inode);
    put_op(p->u, REDO_purge, p->inode.id, 1, 0);
}

/* Recreate a missing directory. The next pass counts its names. Its mode is unknown, so only the owner gets access. */
static void make_directory(struct repair *p)
{
    struct meta_inode *i = &p->inode;
    *i = (struct meta_inode){.id = i->id,
                             .mode = S_IFDIR | 0700,
                             .nlink = 2,
                             .uid = p->parent.uid,
                             .gid = p->parent.gid,
                             .parent = p->parent.mode ? p->parent.id : META_ROOT,
                             .attachment = p->parent.attachment,
                             .quota = quota_within(p->u, &p->parent)};
    i->mtime_ns = i->atime_ns = i->btime_ns = (int64_t)date_of(p->u);
    if (has_ufs(p->u, i->attachment))
        i->ufs_at = p->requested->name;
    if (is_copy(p->u, i))
        i->flags = INODE_LISTING_PARTIAL;
    forget_in_tree(&p->u->m->tree, i->id);
    put_changed(p->u, i);
}

static void remove_name(struct repair *p)
{
    put_name(p->u, p->requested->parent, p->requested->name, 0, 0);
    put_op(p->u, REDO_unlink, p->inode.id, p->requested->parent, LINK_LEFT);
    if (!S_ISDIR(p->parent.mode))
        return;
    p->parent.entries -= p->parent.entries > 0;
    p->parent.nlink -= S_ISDIR(p->inode.mode) && p->parent.nlink > 2;
    if (is_copy(p->u, &p->parent))
        /* Mark the listing as partial, so that the store brings the name back. */
        p->parent.flags |= INODE_LISTING_PARTIAL;
    put_changed(p->u, &p->parent);
}

static void drop_inode(struct repair *p)
{
    int left = drop_link(p->u, &p->inode);
    put_op(p->u, S_ISDIR(p->inode.mode) ? REDO_rmdir : REDO_unlink, p->inode.id, p->parent.id, (uint64_t)left);
}

static void delete_file(struct repair *p)
{
    remove_name(p);
    drop_inode(p);
}

static void set_type(struct repair *p)
{
    put_name(p->u, p->parent.id, p->requested->name, p->inode.id, (uint8_t)IFTODT(p->inode.mode));
    put_changed(p->u, &p->parent);
}

/* Set the counts and the parent that cv has found. */
static void set_counts(struct repair *p)
{
    uint8_t key[META_KEY_MAX];
    p->inode.nlink = p->requested->inode.nlink;
    p->inode.entries = p->requested->inode.entries;
    p->inode.parent = p->requested->inode.parent;
    if (p->inode.flags & INODE_ORPHAN) { /* the inode has a name after all */
        p->inode.flags &= ~(uint32_t)INODE_ORPHAN;
        p->inode.trashed_ns = 0;
        p->u->m->now.orphans -= p->u->m->now.orphans > 0;
        put_no_row(p->u, META_TABLE_orphan, orphan_key(p->inode.id, key));
    }
    put_changed(p->u, &p->inode);
}

static void list_orphan(struct repair *p)
{
    struct meta *m = p->u->m;
    uint8_t key[META_KEY_MAX], value[16];
    p->inode.trashed_ns = 0;
    put_row(p->u, META_TABLE_orphan, orphan_key(p->inode.id, key), key_of(value, meta_u64_encode(p->u->now_ns, value)));
    put_changed(p->u, &p->inode);
    m->now.orphans = max(m->now.orphans, (uint64_t)1); /* keep the count above zero, since the purge subtracts one */
    if (handle_any(&m->sessions, p->inode.id))
        handle_set_orphan(&m->sessions, p->inode.id);
    else
        purge_wanted(m, p->inode.id);
}

/* --- rows of an inode that is gone ------------------------------------------------------------------------------- */

/* Read the rows with this prefix, or with `remove` remove them. */
static int leftover_rows(struct run *u, enum meta_table table, struct text prefix, bool remove)
{
    struct scan s;
    struct text k, value;
    uint8_t key[META_KEY_MAX];
    int r = scan_init(&s, u, table, prefix, prefix.n, LEFTOVER_ROWS_MAX, true);
    for (uint32_t n = 0; r == 0 && n < LEFTOVER_ROWS_MAX && (r = scan_next(&s, &k, &value)) == 0; n++)
        if (remove)
            put_no_row(u, table, key_of(memcpy(key, k.p, k.n), k.n));
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

static int leftover_content(struct repair *p, bool remove)
{
    uint8_t key[META_KEY_MAX];
    int r = leftover_rows(p->u, META_TABLE_extent, key_of(key, meta_key_inode(p->inode.id, key)), remove);
    return r < 0
               ? r
               : leftover_rows(p->u, META_TABLE_xattr, key_of(key, meta_key_xattr(p->inode.id, TEXT(""), key)), remove);
}

static int remove_rows(struct repair *p)
{
    const uint32_t rows = 2 * LEFTOVER_ROWS_MAX + 2;
    uint8_t key[META_KEY_MAX];
    if (!fsck_is_leftover(META_TABLE_orphan, &p->now))
        return -ESTALE;
    int r = p->inode.mode ? 0 : leftover_content(p, false);
    if (r < 0 || p->u->dry || (r = put_reserve(p->u, rows, (uint64_t)rows * META_KEY_MAX)) < 0)
        return r;
    if (!p->inode.mode) {
        (void)leftover_content(p, true); /* without memory, some rows stay for the next pass */
        inline_drop(p->u, &p->inode);
    }
    put_no_row(p->u, META_TABLE_orphan, orphan_key(p->inode.id, key));
    put_op(p->u, REDO_setattr, p->inode.id, 0, 0);
    return 0;
}

/* Repair a row of the trash, of write-back or of a job. The name in the request is its key. */
static int repair_keyed(struct run *u, const struct fsck_keyed *keyed, struct text key)
{
    struct text value;
    uint64_t inode = 0;
    if (!meta_key_fits(keyed->table, key))
        return -EINVAL;
    int r = read_row(u, keyed->table, key, &value);
    r = r < 0 ? r : keyed->is_damaged(u, key, value, &inode);
    if (r <= 0)
        return r == 0 || r == -ENOENT ? -ESTALE : r;
    if ((r = reserve_repair(u)) <= 0)
        return r;
    if (keyed->damage != DAMAGE_SYNC_COUNT)
        put_no_row(u, keyed->table, key);
    else if ((r = writeback_fsck_recount(u, key)) < 0)
        return r;
    put_op(u, REDO_setattr, inode, 0, 0);
    return 0;
}

/* --- inodes without a name --------------------------------------------------------------------------------------- */

/* Do the directories above the inode still lead to the root? 1 or 0. */
static int has_home(struct repair *p)
{
    struct rec_fsck_row above;
    uint64_t id = p->inode.parent;
    for (uint32_t depth = 0; id != META_ROOT; depth++, id = above.inode.parent) {
        int r = fsck_read_inode(p->u, id, &above);
        if (r < 0 || depth == DEPTH_MAX || id == p->inode.id || !S_ISDIR(above.inode.mode) ||
            above.inode.flags & FSCK_DELETED)
            return r;
    }
    return 1;
}

static int adopt(struct repair *p)
{
    struct run *u = p->u;
    struct meta_inode *i = &p->inode;
    struct meta_dentry taken;
    char text[40];
    struct text name = {text, (uint32_t)snprintf(text, sizeof(text), "lost+found.%" PRIu64, i->id)};
    const struct registry_row *attachment = i->attachment ? registry_find(&u->m->attachments, i->attachment) : NULL;
    bool is_top = attachment && attachment->now && attachment->attachment.inode == i->id;
    uint64_t top = attachment && attachment->now && !is_top ? attachment->attachment.inode : META_ROOT;
    int home = has_home(p), r = home < 0 ? home : read_directory(u, home ? i->parent : top, &p->parent);
    if (r < 0)
        return r;
    if (is_top && home)
        name = attachment->attachment.name;
    if ((r = read_name(u, p->parent.id, name, &taken)) != -ENOENT)
        return r < 0 ? r : -EEXIST;
    if ((r = reserve_repair(u)) <= 0)
        return r;
    i->nlink = S_ISDIR(i->mode) ? max(i->nlink, 2u) : 1;
    if (is_copy(u, i) && !is_top) { /* the store brings the file back under its own name */
        drop_inode(p);
        p->parent.flags |= INODE_LISTING_PARTIAL;
    } else {
        i->parent = p->parent.id;
        quota_follow(u, i, &p->parent);
        /* An inode that cannot return to its directory becomes private: that directory may have kept others out. */
        i->mode &= home ? ~0u : ~(uint32_t)(S_IRWXG | S_IRWXO);
        put_changed(u, i);
        put_name(u, i->parent, name, i->id, (uint8_t)IFTODT(i->mode));
        put_op(u, REDO_link, i->id, i->parent, 0);
        p->parent.entries++;
        p->parent.nlink += S_ISDIR(i->mode);
    }
    put_changed(u, &p->parent);
    return 0;
}

/* --- the request ------------------------------------------------------------------------------------------------- */

static int read_named(struct repair *p)
{
    uint8_t key[META_KEY_MAX];
    struct rec_fsck_row parent;
    struct text value;
    int r = fsck_read_inode(p->u, p->requested->parent, &parent);
    if (r == 0 && parent.inode.mode)
        r = read_inode(p->u, p->requested->parent, &p->parent);
    if (r == 0)
        r = read_row(p->u, META_TABLE_dentry,
                     key_of(key, meta_key_dentry(p->requested->parent, p->requested->name, key)), &value);
    if (r == 0)
        r = fsck_judge_name(p->u, value, &p->now);
    if (r == 0 && !parent.damage && !S_ISDIR(parent.inode.mode))
        p->now.damage = DAMAGE_NAME_DANGLING;
    return r;
}

static int read_all(struct repair *p)
{
    int r = p->requested->name.n ? read_named(p) : fsck_read_inode(p->u, p->requested->inode.inode, &p->now);
    p->inode.id = p->now.inode.inode;
    if (r == 0 && p->now.inode.mode)
        r = read_inode(p->u, p->inode.id, &p->inode);
    if (r == 0 && (p->inode.id != p->requested->inode.inode || p->now.damage == DAMAGE_MEMORY_DIFFERS))
        return -ESTALE;
    return r == -ENOENT ? -ESTALE : r;
}

static int put_if(struct repair *p, bool holds, void (*put)(struct repair *p))
{
    int r = holds ? reserve_repair(p->u) : -ESTALE;
    if (r > 0)
        put(p);
    return min(r, 0);
}

static int repair(struct repair *p)
{
    bool there = p->now.damage == p->requested->damage, named = S_ISDIR(p->parent.mode);
    bool same = p->inode.mode && p->now.inode.stamp == p->requested->inode.stamp;
    bool absent = !p->inode.mode && !p->now.damage && p->inode.id && p->inode.id < p->u->m->next_id;
    switch (p->requested->damage) {
    case DAMAGE_INODE_UNREADABLE: return put_if(p, there, purge);
    case DAMAGE_BLOCKS_STRAY: return put_if(p, absent, purge);
    case DAMAGE_DIRECTORY_MISSING: return put_if(p, there || absent, make_directory);
    case DAMAGE_NAME_DANGLING: return put_if(p, there, remove_name);
    case DAMAGE_NAME_TYPE: return put_if(p, there && named, set_type);
    case DAMAGE_NAME_EXTRA: return put_if(p, same && named && S_ISDIR(p->inode.mode), remove_name);
    case DAMAGE_ENTRY_COUNT:
    case DAMAGE_LINK_COUNT:
    case DAMAGE_PARENT_WRONG: return put_if(p, same && p->requested->inode.nlink, set_counts);
    case DAMAGE_ORPHAN_FORGOTTEN: return put_if(p, there && !named, list_orphan);
    case DAMAGE_ROWS_STRAY: return remove_rows(p);
    case DAMAGE_SYNC_FORGOTTEN: return there ? writeback_fsck_requeue(p->u, &p->inode) : -ESTALE;
    case DAMAGE_INODE_NAMELESS:
        return same && p->inode.id != META_ROOT && !(p->inode.flags & INODE_ORPHAN) ? adopt(p) : -ESTALE;
    case DAMAGE_DATA_CORRUPT:
    case DAMAGE_DATA_MISSING:
        return put_if(p,
                      same && named && S_ISREG(p->inode.mode) && p->inode.nlink &&
                          !has_ufs(p->u, p->inode.attachment) && !replicas_may_be_found(p->u->m),
                      delete_file);
    default: return -EINVAL;
    }
}

int op_fsck_repair(struct run *u)
{
    struct repair p = {.u = u, .requested = &u->q->message.fsck_repair.row};
    if (!is_root(&u->q->caller))
        return -EPERM;
    const struct fsck_keyed *keyed = fsck_keyed_by_damage(p.requested->damage);
    if (keyed)
        return repair_keyed(u, keyed, p.requested->name);
    if (p.requested->name.n > META_NAME_MAX || p.requested->inode.inode >= META_ID_LIMIT ||
        p.requested->parent >= META_ID_LIMIT)
        return -EINVAL;
    if (p.requested->damage == DAMAGE_MEMORY_DIFFERS) {
        if (!u->dry)
            forget_in_tree(&u->m->tree, p.requested->inode.inode);
        return 0;
    }
    int r = read_all(&p);
    return r < 0 ? r : repair(&p);
}
