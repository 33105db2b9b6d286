/* SPDX-License-Identifier: Apache-2.0 */
/* Serves requests on names in delegated directories, in the leader's place: lookup, listing, creation, removal and
 * rename. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "attachment/attachment_key.h"
#include "client/delegation/delegation_internal.h"
#include "wire/objects.h"
#include "wire/rename.h"

#define PAGE_ENTRIES   1024u
#define PAGE_BYTES     (256u << 10)
#define PAGE_BYTES_MIN 512u

static bool is_name(struct text name)
{
    return name.n && name.n <= NAME_MAX && !text_equal(name, TEXT(".")) && !text_equal(name, TEXT("..")) &&
           !memchr(name.p, '/', name.n) && !memchr(name.p, 0, name.n);
}

/* Returns 0 with the name's entry, -ENOENT, or DELEGATION_CANNOT. */
static int find_name(const struct delegation_run *u, const struct delegation_node *dir, struct text name, uint32_t mask,
                     struct delegation_name **ret)
{
    *ret = NULL;
    if (!dir || dir->tree != u->node->tree || !S_ISDIR(dir->attr.mode) || !delegation_may_access(u, dir, mask | X_OK) ||
        !is_name(name))
        return DELEGATION_CANNOT;
    *ret = delegation_names_find(dir->names, name);
    return *ret ? 0 : -ENOENT;
}

static int check_free(const struct delegation_run *u, const struct delegation_node *dir, struct text name)
{
    struct delegation_name *e;
    int r = find_name(u, dir, name, W_OK, &e);
    return r == 0 ? -EEXIST : r == -ENOENT ? 0 : r;
}

/* Returns the length of a directory's path below the tree's root, with a '/' before each name. */
static uint32_t path_bytes(const struct delegation_node *dir)
{
    uint32_t bytes = 0;
    for (; dir->parent; dir = dir->parent)
        bytes += 1 + dir->name_bytes;
    return bytes;
}

/* Returns whether the store can surely hold this name in `dir` as a key; otherwise the leader has to decide. It also
 * updates longest_path. moved: the existing node that gets the name, or NULL. */
static bool admit_key(const struct delegation_node *dir, struct text name, const struct delegation_node *moved)
{
    struct delegation_tree *tree = dir->tree;
    if (!tree->key_space)
        return true;
    const uint32_t bytes = path_bytes(dir) + 1 + name.n;
    const uint32_t below = moved && moved->names ? tree->longest_path - path_bytes(moved) : 0;
    if (bytes + below >= tree->key_space || !attachment_name_is_portable(name))
        return false;
    tree->longest_path = max(tree->longest_path, bytes + below);
    return true;
}

/* ---- reading ---- */

int delegation_op_lookup(struct delegation_run *u, const struct msg_lookup *m)
{
    struct delegation_name *e;
    int r = find_name(u, u->node, m->name, 0, &e);
    if (r == -ENOENT) /* a miss gets no lease, so the kernel does not cache it */
        (void)DELEGATION_RESPOND(u, lookup, .parent = m->parent);
    return r ? r : DELEGATION_RESPOND(u, lookup, e->node->attr, u->lease_ms, m->parent, u->node->attr.version);
}

int delegation_op_readdir(struct delegation_run *u, const struct msg_readdir *m)
{
    const struct delegation_node *dir = u->node;
    struct buf *list = &u->o->list;
    uint32_t count = 0, most = m->max_entries ? m->max_entries : PAGE_ENTRIES;
    uint32_t max_bytes = m->max_bytes ? min(m->max_bytes, PAGE_BYTES) : PAGE_BYTES;
    if (!S_ISDIR(dir->attr.mode) || !delegation_may_access(u, dir, R_OK) || max_bytes < PAGE_BYTES_MIN)
        return DELEGATION_CANNOT;
    list->n = 0;
    const struct delegation_name *e = delegation_names_after(dir->names, m->after);
    for (; e && count < most && list->n + PAGE_BYTES_MIN <= max_bytes;
         e = delegation_names_after(dir->names, delegation_name_text(e)), count++) {
        struct rec_dir_entry entry = {e->node->attr.inode, (uint8_t)IFTODT(e->node->attr.mode),
                                      delegation_name_text(e)};
        if (m->flags & READDIR_ATTR)
            entry.attr = e->node->attr;
        int r = rec_dir_entry_append(list, &entry);
        if (r < 0)
            return r;
    }
    return DELEGATION_RESPOND(u, readdir, .entries = wire_list_of(list, count), .end = !e, .change = dir->attr.version,
                              .lease_ms = u->lease_ms, .directory = dir->attr);
}

int delegation_op_readlink(struct delegation_run *u, const struct msg_readlink *m)
{
    return S_ISLNK(u->node->attr.mode) ? DELEGATION_RESPOND(u, readlink, {u->node->data, u->node->data_bytes})
                                       : -EINVAL;
}

/* ---- making ---- */

static void directory_changed(const struct delegation_run *u, struct delegation_node *dir)
{
    dir->attr.version++;
    dir->attr.mtime_ns = dir->attr.ctime_ns = u->time_ns;
}

static void attach(const struct delegation_run *u, struct delegation_node *dir, struct delegation_name *e,
                   struct delegation_node *n)
{
    e->node = n;
    delegation_names_add(&dir->names, e);
    if (S_ISDIR(n->attr.mode)) {
        dir->attr.nlink++;
        n->parent = dir;
        n->name_bytes = (uint8_t)delegation_name_text(e).n;
    }
    n->attr.ctime_ns = u->time_ns;
    directory_changed(u, dir);
}

static struct rec_attr new_attr(const struct delegation_run *u, uint32_t mode, uint64_t size)
{
    const struct rec_attr *dir = &u->node->attr;
    return (struct rec_attr){
        .inode = u->o->next_id,
        .mode = mode | (S_ISDIR(mode) ? dir->mode & S_ISGID : 0),
        .nlink = S_ISDIR(mode) ? 2 : 1,
        .uid = u->head->uid,
        .gid = dir->mode & S_ISGID ? dir->gid : u->head->gid,
        .size = size,
        .atime_ns = u->time_ns,
        .mtime_ns = u->time_ns,
        .btime_ns = u->time_ns,
        .version = 1,
        .flags = dir->flags & ATTR_IN_BUCKET,
    };
}

/* Creates an inode under a new name. No delegated file has a set-id bit, so none of the rules for those is needed
 * here. */
static int make_inode(struct delegation_run *u, struct text name, uint32_t mode, struct text target,
                      struct delegation_node **ret)
{
    struct delegations *o = u->o;
    int r = mode & (S_ISUID | S_ISGID) ? DELEGATION_CANNOT : check_free(u, u->node, name);
    if (r == 0 && !admit_key(u->node, name, NULL))
        r = DELEGATION_CANNOT;
    if (r || (r = delegation_budget_check(u, (struct quota_headroom){1, 1})))
        return r;
    if (o->next_id == o->terms.ids_to)
        return DELEGATION_LATER;
    const struct rec_attr attr = new_attr(u, mode, target.n);
    struct delegation_node *n = *ret = delegation_node_new(o, u->node->tree, &attr);
    struct delegation_name *e = n && delegation_node_set_data(o, n, target) ? delegation_name_new(o, name) : NULL;
    if (!e) {
        if (n)
            delegation_node_free(o, n);
        return -ENOMEM;
    }
    delegation_log_request(u, (struct rec_change){.inode = o->next_id++, .block_shift = n->block_shift});
    delegation_budget_spend(u, (struct quota_headroom){0, 1});
    attach(u, u->node, e, n);
    return 0;
}

int delegation_op_create(struct delegation_run *u, const struct msg_create *m)
{
    struct delegation_node *n;
    int r = m->flags & OPEN_UNNAMED ? DELEGATION_CANNOT
                                    : make_inode(u, m->name, S_IFREG | (m->mode & ~m->umask & 07777), TEXT(""), &n);
    if (r)
        return r == -EEXIST && !(m->flags & O_EXCL) ? DELEGATION_CANNOT : r;
    n->open = n->reported = 1;
    n->writing = (m->flags & O_ACCMODE) != O_RDONLY;
    return DELEGATION_RESPOND(u, create, .attr = n->attr, .parent = u->node->attr, .created = 1,
                              .handle = delegation_handle(n->attr.inode, 0), .lease_ms = u->lease_ms,
                              .layout = {.block_shift = n->block_shift,
                                         .attachment = n->tree->attachment,
                                         .size_limit = delegation_size_limit(u, 0)});
}

int delegation_op_mkdir(struct delegation_run *u, const struct msg_mkdir *m)
{
    struct delegation_node *n;
    int r = make_inode(u, m->name, S_IFDIR | (m->mode & ~m->umask & 01777), TEXT(""), &n);
    return r ? r : DELEGATION_RESPOND(u, mkdir, n->attr, u->node->attr, u->lease_ms);
}

int delegation_op_mknod(struct delegation_run *u, const struct msg_mknod *m)
{
    struct delegation_node *n;
    if (!S_ISREG(m->mode) && !S_ISFIFO(m->mode) && !S_ISSOCK(m->mode))
        return DELEGATION_CANNOT;
    int r = make_inode(u, m->name, (m->mode & S_IFMT) | (m->mode & ~m->umask & 07777), TEXT(""), &n);
    return r ? r : DELEGATION_RESPOND(u, mknod, n->attr, u->node->attr, u->lease_ms);
}

int delegation_op_symlink(struct delegation_run *u, const struct msg_symlink *m)
{
    struct delegation_node *n;
    if (!m->target.n || m->target.n >= PATH_MAX || memchr(m->target.p, 0, m->target.n))
        return DELEGATION_CANNOT;
    int r = make_inode(u, m->name, S_IFLNK | 0777, m->target, &n);
    return r ? r : DELEGATION_RESPOND(u, symlink, n->attr, u->node->attr, u->lease_ms);
}

/* Serves a hard link within one tree. A tree is given back whole, so links and moves within it are safe. */
int delegation_op_link(struct delegation_run *u, const struct msg_link *m)
{
    struct delegation_node *n = u->node, *dir = delegation_node_find(u->o, m->parent);
    int r =
        S_ISDIR(n->attr.mode) || !n->attr.nlink || n->tree->has_store ? DELEGATION_CANNOT : check_free(u, dir, m->name);
    if (r)
        return r;
    struct delegation_name *e = delegation_name_new(u->o, m->name);
    if (!e)
        return -ENOMEM;
    delegation_log_request(u, (struct rec_change){});
    n->attr.nlink++;
    attach(u, dir, e, n);
    return DELEGATION_RESPOND(u, link, n->attr, dir->attr, u->lease_ms);
}

/* ---- removing, renaming ---- */

static void detach(struct delegations *o, struct delegation_node *dir, struct delegation_name *e)
{
    dir->attr.nlink -= S_ISDIR(e->node->attr.mode);
    delegation_names_remove(&dir->names, e);
    delegation_name_free(o, e);
}

/* Prepares the removal of a name. It logs the file's handles first: the leader keeps a file without a name only if it
 * knows a handle. */
static int prepare_removal(struct delegation_run *u, struct delegation_node *n, bool directory)
{
    if (S_ISDIR(n->attr.mode) != directory)
        return DELEGATION_CANNOT;
    return n->names ? -ENOTEMPTY : delegation_log_handles(u->o, n) ? 0 : DELEGATION_LATER;
}

/* Removes a name from its directory. Returns the inode's last attributes. */
static struct rec_attr drop_link(struct delegation_run *u, struct delegation_node *dir, struct delegation_name *e)
{
    struct delegation_node *n = e->node;
    detach(u->o, dir, e);
    n->attr.nlink = S_ISDIR(n->attr.mode) ? 0 : n->attr.nlink - 1;
    n->attr.ctime_ns = u->time_ns;
    const struct rec_attr attr = n->attr;
    delegation_node_free_unused(u->o, n);
    return attr;
}

/* Serves unlink and rmdir, whose responses have the same fields. */
static int remove_name(struct delegation_run *u, struct text name, bool directory)
{
    struct delegation_name *e;
    int r = find_name(u, u->node, name, W_OK, &e);
    if (r == 0)
        r = prepare_removal(u, e->node, directory);
    if (r)
        return r;
    delegation_log_request(u, (struct rec_change){});
    const struct rec_attr removed = drop_link(u, u->node, e);
    directory_changed(u, u->node);
    return DELEGATION_RESPOND(u, unlink, removed, u->node->attr);
}

int delegation_op_unlink(struct delegation_run *u, const struct msg_unlink *m)
{
    return remove_name(u, m->name, false);
}

/* Leaves a conditional unlink to the leader. The condition names a version of the file, and until the leader has our
 * logged changes, its versions may differ from ours. */
int delegation_op_unlink_same(struct delegation_run *u, const struct msg_unlink_same *m)
{
    return DELEGATION_CANNOT;
}

int delegation_op_rmdir(struct delegation_run *u, const struct msg_rmdir *m)
{
    return remove_name(u, m->name, true);
}

static bool may_move(const struct delegation_run *u, const struct delegation_node *moved,
                     const struct delegation_node *to)
{
    if (!S_ISDIR(moved->attr.mode) || moved->parent == to)
        return true;
    while (to && to != moved)
        to = to->parent;
    return !to && delegation_may_access(u, moved, W_OK);
}

int delegation_op_rename(struct delegation_run *u, const struct msg_rename *m)
{
    struct delegation_node *from = u->node, *to = delegation_node_find(u->o, m->new_parent);
    struct delegation_name *old, *other;
    if (m->flags & ~(uint32_t)RENAME_NOREPLACE || find_name(u, to, m->new_name, W_OK, &other) == DELEGATION_CANNOT)
        return DELEGATION_CANNOT;
    int r = find_name(u, from, m->name, W_OK, &old);
    if (r)
        return r;
    struct delegation_node *moved = old->node;
    if (other && m->flags)
        return -EEXIST;
    if (!may_move(u, moved, to) || (other && other->node == moved) || !admit_key(to, m->new_name, moved))
        return DELEGATION_CANNOT;
    if (other && m->head.flags & OP_UNSYNCED && (moved->block_count || moved->writing))
        return -RENAME_SYNC_FIRST;
    if (other && (r = prepare_removal(u, other->node, S_ISDIR(moved->attr.mode))))
        return r;
    struct delegation_name *e = delegation_name_new(u->o, m->new_name);
    if (!e)
        return -ENOMEM;
    delegation_log_request(u, (struct rec_change){});
    const struct rec_attr replaced = other ? drop_link(u, to, other) : (struct rec_attr){};
    detach(u->o, from, old);
    directory_changed(u, from);
    attach(u, to, e, moved);
    return DELEGATION_RESPOND(u, rename, moved->attr, replaced, from->attr, to->attr);
}
