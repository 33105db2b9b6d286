/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that remove names: unlink and rmdir for one, and remove_below for some hundred of a tree at a time. */
#include <dirent.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/access/meta_subtree.h"
#include "meta/access/meta_reserved.h"
#include "meta/step/meta_trash.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/writeback.h"
#include "wire/objects.h"

/* Has the directory a quota, or is it a key's subtree? Its removal would lose that setting. */
static bool is_managed(struct run *u, const struct meta_inode *dir)
{
    return quota_on(u->m, dir) || subtree_begins_at(u->m, dir->id);
}

/* Puts the rows of a removal. only_here: the store has no object to delete. is_last: the directory has no other visible
 * name. */
static int put_removal(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i, bool only_here,
                       bool is_last)
{
    const bool is_dir = S_ISDIR(i->mode);
    int r = put_reserve(u, 2 + DROP_LINK_ROWS + TRASH_ROWS, TRASH_BYTES + 2 * PUT_INODE_BYTES + 2 * PUT_NAME_BYTES);
    if (r < 0)
        return r;
    directory_changed(u, dir, -1, -is_dir);
    put_name(u, dir->id, name, 0, 0);
    notice_name_removed(u, dir->id, name, i->id);
    if (is_last && (!(u->q->message.head.flags & OP_AS_OBJECT) || !writeback_is_implied(u, dir) || is_managed(u, dir)))
        writeback_emptied(u, dir);
    put_inode(u, dir);
    if (!only_here)
        writeback_left(u, i, TEXT(""));
    else if (!text_equal(i->ufs_etag, TEXT(TAG_IMPLICIT)))
        /* Have the parent listed again: the bucket may have an object for the directory after all. */
        fresh_forget(&u->m->listed, dir->id);
    const bool is_implied = is_dir && u->q->message.head.flags & OP_IF_IMPLICIT;
    notify_removal(u, i, (struct meta_removal){is_implied ? META_IMPLIED : META_REMOVED, dir->id, .name = name});
    int left = trash_drop_link(u, i, dir->id, name);
    put_op(u, is_dir ? REDO_rmdir : REDO_unlink, i->id, dir->id, (uint64_t)left);
    return 0;
}

/* --- one name --- */

static int check_same(struct run *u, const struct meta_inode *i, const struct msg_unlink_same *same)
{
    if (writeback_goes_first(u, i->attachment) && S_ISDIR(i->mode))
        return -EOPNOTSUPP;
    return i->id == same->if_inode && i->change == same->if_version ? 0 : -CV_CONFLICT;
}

static int check_implicit(struct run *u, const struct meta_inode *i)
{
    char bytes[META_ETAG_MAX];
    struct text tag = {};
    int r = read_object_tag(u, i, bytes, &tag);
    const bool is_going = writeback_is_kept_parent(u, i) && writeback_has_intent(i);
    const bool implicit = tag.n ? text_equal(tag, TEXT(TAG_IMPLICIT)) : is_going || writeback_is_implied(u, i);
    if (r < 0 || !implicit || is_managed(u, i))
        return r < 0 ? r : -CV_CONFLICT;
    r = writeback_first_fills(u, i);
    return r > 0 ? -ENOTEMPTY : r;
}

/* Returns -CV_CONFLICT if an automatic removal must spare the inode: an open file, or a directory with a quota or a
 * key's subtree at or below it. */
static int check_tidying(struct run *u, const struct meta_inode *i)
{
    int r = S_ISDIR(i->mode) ? reserved_check(u, i) : handle_any(&u->m->sessions, i->id);
    return r > 0 ? -CV_CONFLICT : r;
}

static int read_name_to_remove(struct run *u, uint64_t parent, struct text name, struct meta_inode *dir,
                               struct meta_inode *i)
{
    int r = read_directory(u, parent, dir);
    if (r == 0 && read_only(u, dir->attachment))
        r = -CV_READ_ONLY_MOUNT;
    if (r == 0)
        r = read_old_name(u, dir, name, i);
    return r == 0 && i->attachment != dir->attachment ? -EBUSY : r; /* the name is the top of an attachment */
}

/* Remove one name. same: the condition of unlink_same, or NULL. */
static int remove_one_name(struct run *u, uint64_t parent, struct text name, bool is_dir,
                           const struct msg_unlink_same *same, struct rec_attr *attr, struct rec_attr *parent_attr)
{
    struct meta_inode dir, i;
    char key[META_ORIGIN_KEY_MAX];
    bool is_last = false;
    int r = read_name_to_remove(u, parent, name, &dir, &i);
    if (r == 0 && same) /* the caller has named the inode, so it knows its type */
        is_dir = S_ISDIR(i.mode);
    if (r == 0)
        r = may_delete(&u->q->caller, &dir, &i, is_dir);
    if (r == 0 && same)
        r = check_same(u, &i, same);
    if (r == 0 && is_dir && (r = vacant_check_empty(u, &i)) == -ENOTEMPTY)
        r = writeback_first_not_empty(u, &i);
    if (r == 0 && u->q->message.head.flags & (OP_IF_IMPLICIT | OP_IF_UNUSED))
        r = check_tidying(u, &i);
    if (r == 0 && is_dir && u->q->message.head.flags & OP_IF_IMPLICIT)
        r = check_implicit(u, &i);
    if (r == 0 && is_dir) /* list the directory first, since the store may have names in it */
        r = require_listing(u, &i, true) ?: vacant_drop_names(u, &i);
    if (r == 0)
        r = vacant_revive(u, &dir) ?: vacant_is_last(u, &dir, &i, &is_last);
    const uint32_t flags = u->q->message.head.flags;
    const bool only_here =
        r == 0 && is_dir && flags & OP_IF_IMPLICIT && writeback_is_implied(u, &i) && !writeback_is_kept_parent(u, &i);
    if (r == 0)
        r = writeback_read_leaving(u, &i, key);
    if (r == 0 && !only_here && writeback_goes_first(u, dir.attachment))
        r = writeback_first_remove(u, &i, same ? KEY_SAME : flags & OP_AS_OBJECT && !is_dir ? KEY_ANY : KEY_AS_KNOWN);
    if (r < 0 || u->dry)
        return r;
    r = put_removal(u, &dir, name, &i, only_here, is_last);
    if (r < 0)
        return r;
    if (flags & OP_IF_UNUSED)
        eviction_deleted(u, dir.attachment);
    u->result.inode = i.id;
    u->result.other = dir.id;
    attr_fill(u, attr, &i);
    attr_fill(u, parent_attr, &dir);
    return 0;
}

int op_unlink(struct run *u)
{
    const struct msg_unlink *msg = &u->q->message.unlink;
    struct msg_unlink_response *a = &u->q->response.unlink;
    return remove_one_name(u, msg->parent, msg->name, false, NULL, &a->attr, &a->parent);
}

int op_unlink_same(struct run *u)
{
    const struct msg_unlink_same *msg = &u->q->message.unlink_same;
    struct msg_unlink_same_response *a = &u->q->response.unlink_same;
    return remove_one_name(u, msg->parent, msg->name, false, msg, &a->attr, &a->parent);
}

int op_rmdir(struct run *u)
{
    const struct msg_rmdir *msg = &u->q->message.rmdir;
    struct msg_rmdir_response *a = &u->q->response.rmdir;
    return remove_one_name(u, msg->parent, msg->name, true, NULL, &a->attr, &a->parent);
}

int op_remove_check(struct run *u)
{
    const struct msg_remove_check *msg = &u->q->message.remove_check;
    struct meta_inode dir, i;
    int r = read_name_to_remove(u, msg->parent, msg->name, &dir, &i);
    if (r == 0)
        r = may_delete(&u->q->caller, &dir, &i, S_ISDIR(i.mode));
    /*
     * List the directory now if the master's disk is full, since the readdir that follows could not import its names.
     */
    if (r == 0 && S_ISDIR(i.mode) && u->m->full)
        r = require_listing(u, &i, false);
    if (r == 0 && i.entries)
        r = may(&u->q->caller, &i, MAY_WRITE | MAY_EXEC);
    if (r == 0 && i.entries && !i.attachment) /* refuse a parent of an attachment, whose removal would empty a bucket */
        r = is_above_attachment(u, i.id);
    if (r == 0)
        attr_fill(u, &u->q->response.remove_check.attr, &i);
    return r > 0 ? -EBUSY : r;
}

/* --- removing a tree --- */

#define DEPTH_MAX        128
#define STEP_BYTES       (256u << 10) /* a remove_below request ends when the open batch has more bytes than this */
#define STEP_NEEDS       2048 /* with more missing rows than this, a request fetches only those of its first name */
#define UNREAD_DIR_NAMES 8    /* the assumed number of names in a directory whose row is not fetched yet */
#define STEP_FULL        (-EAGAIN)

/* One remove_below request. Its dry run walks the same tree, and continues after a missing row, so that all are fetched
 * at once. Each removal is atomic. An error ends the step, and the removals so far stay. */
struct step {
    struct run *u;
    uint64_t names; /* The names removed. A dry run counts those that would be, with an estimate for missing rows. */
    bool missing;
    struct bookmark at; /* the path of the current name, as far as it fits; each component ends with '/' */
};

static int note_missing(struct step *s, uint64_t names)
{
    const bool enough = s->u->q->need_count > STEP_NEEDS;
    if (!s->u->dry || (enough && s->names && !s->missing))
        return -CV_NOT_PREPARED;
    s->missing = true;
    s->names += names;
    return enough ? -CV_NOT_PREPARED : 0;
}

static bool is_full(const struct step *s)
{
    return s->names >= bound(meta_remove_names) ||
           (s->names && !s->u->dry && meta_batch_now(s->u->m).bytes > STEP_BYTES);
}

/* Removes a vacant directory. It bypasses write-back and the trash: the store has nothing to delete, and the trash must
 * not keep it. */
static int put_vacant_removal(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i)
{
    const int r = put_reserve(u, 2 + DROP_LINK_ROWS, 2 * PUT_INODE_BYTES + 2 * PUT_NAME_BYTES);
    if (r < 0)
        return r;
    drop_imported(u, dir, name, i);
    if (!dir->entries && !is_vacant(dir))
        writeback_emptied(u, dir);
    put_inode(u, dir);
    return 0;
}

/* Remove one name. The names below it are gone already, unless the run is dry. */
static int remove_child(struct step *s, uint64_t parent, struct text name, uint64_t child)
{
    struct run *u = s->u;
    struct meta_inode dir, i;
    char key[META_ORIGIN_KEY_MAX];
    texts_release(u, 0);
    int r = read_inode(u, parent, &dir);
    if (r == 0)
        r = read_inode(u, child, &i);
    if (r == 0)
        r = delegation_check(u, &i) ?: catalog_recall(u, &i);
    if (r == 0 && !is_vacant(&i))
        r = may_delete(&u->q->caller, &dir, &i, S_ISDIR(i.mode));
    if (r == 0 && i.entries && !u->dry)
        r = -ENOTEMPTY;
    if (r == 0)
        r = writeback_read_leaving(u, &i, key);
    if (r == 0 && !u->dry) {
        u->now_ns++; /* give each removal its own time, since write-back orders them by time */
        r = is_vacant(&i) && !i.writeback_due_ns
                ? put_vacant_removal(u, &dir, name, &i)
                : put_removal(u, &dir, name, &i, false, dir.entries == 1 && !is_vacant(&dir));
    }
    s->names += r == 0;
    return r == -CV_NOT_PREPARED ? note_missing(s, 1) : r;
}

/* Checks that the caller may empty the directory, and returns how many names it has. With `resumed`, an earlier request
 * has already listed it in the store. */
static int64_t read_removable_names(struct run *u, uint64_t id, uint32_t attachment, bool resumed)
{
    struct meta_inode dir;
    texts_release(u, 0);
    int r = read_inode(u, id, &dir);
    if (r == 0 && dir.attachment != attachment)
        r = -EBUSY; /* the directory is the top of an attachment */
    if (r == 0)
        r = delegation_check(u, &dir) ?: catalog_recall(u, &dir);
    if (r == 0)
        r = may(&u->q->caller, &dir, MAY_READ);
    if (r == 0)
        r = require_listing(u, &dir, !resumed);
    if (r == 0 && dir.entries)
        r = may(&u->q->caller, &dir, MAY_EXEC);
    return r < 0 ? r : (int64_t)dir.entries;
}

/* Take the first component off a bookmark's path. */
static struct text first_name(struct text *path)
{
    const char *slash = memchr(path->p, '/', path->n);
    const struct text name = {path->p, slash ? (uint32_t)(slash - path->p) : 0};
    *path = slash ? (struct text){slash + 1, path->n - name.n - 1} : TEXT("");
    return name;
}

/* Appends a name to the path at which the removal will continue, and returns the old length. A name that does not fit
 * is left out, so the next request begins earlier. */
static uint32_t bookmark_push(struct bookmark *at, struct text name)
{
    const uint32_t before = at->n;
    if (before + META_NAME_MAX < BOOKMARK_PATH_MAX) {
        memcpy(at->path + before, name.p, name.n);
        at->n += name.n;
        at->path[at->n++] = '/';
    }
    return before;
}

/* Remove the names of a directory and all below them, from the path `from` on. */
static int remove_names(struct step *s, uint64_t id, uint32_t attachment, struct text from, unsigned depth)
{
    struct scan names;
    struct text k, value;
    struct meta_dentry d;
    uint8_t key[META_KEY_MAX];
    const struct text first = first_name(&from);
    const int64_t count = depth < DEPTH_MAX ? read_removable_names(s->u, id, attachment, first.n) : -ELOOP;
    if (count <= 0)
        return count == -CV_NOT_PREPARED ? note_missing(s, UNREAD_DIR_NAMES) : (int)count;
    int64_t met = 0;
    int e = 0, r = scan_init(&names, s->u, META_TABLE_dentry, key_of(key, meta_key_dentry(id, first, key)), 8,
                             (uint32_t)bound(meta_remove_names) + 1, false);
    for (; r == 0 && (e = scan_next(&names, &k, &value)) == 0; met++) {
        const struct text name = {memcpy(key, k.p + 8, k.n - 8), k.n - 8};
        const uint32_t before = bookmark_push(&s->at, name);
        r = is_full(s) ? STEP_FULL : meta_dentry_decode(value, &d);
        if (r == 0 && d.type == DT_DIR)
            r = remove_names(s, d.child, attachment, text_equal(name, first) ? from : TEXT(""), depth + 1);
        if (r == 0)
            r = remove_child(s, id, name, d.child);
        if (r == 0)
            s->at.n = before;
    }
    scan_fini(&names);
    return r ? r : e == -CV_NOT_PREPARED ? note_missing(s, (uint64_t)max(count - met, 1)) : e == -ENODATA ? 0 : e;
}

int op_remove_below(struct run *u)
{
    struct msg_remove_below_response *a = &u->q->response.remove_below;
    struct step s = {.u = u};
    struct meta_inode top;
    int r = read_directory(u, u->q->message.remove_below.inode, &top);
    if (r == 0 && read_only(u, top.attachment))
        r = -CV_READ_ONLY_MOUNT;
    if (r == 0 && writeback_attr_flags(u, top.attachment) & (ATTR_CLOSE_SAVES | ATTR_STORE_FIRST))
        r = -EOPNOTSUPP;
    if (r < 0)
        return r;
    const struct text from = bookmark_get(&u->m->bookmarks, top.id);
    r = remove_names(&s, top.id, top.attachment, from, 0);
    if (u->dry)
        return s.missing ? -CV_NOT_PREPARED : s.names ? 0 : r;
    if (r == 0 && (r = read_inode(u, top.id, &top)) == 0 && top.entries)
        r = -ENOTEMPTY;
    const bool passed_over = r == -ENOTEMPTY && from.n; /* new names have appeared before the saved position */
    if (r == 0 || r == -ENOTEMPTY || s.names)
        bookmark_set(&u->m->bookmarks, top.id, (struct text){s.at.path, r == -ENOTEMPTY ? 0 : s.at.n});
    a->removed = (uint32_t)s.names;
    a->end = r == 0;
    return s.names || passed_over ? 0 : r;
}
