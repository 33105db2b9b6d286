/* SPDX-License-Identifier: Apache-2.0 */
/* Revives, reuses and drops vacant directories (meta_vacant.h). */
#include "meta/step/meta_vacant.h"

#include "meta/step/meta_date.h"
#include "meta/step/meta_forget.h"
#include "meta/writeback/writeback_item.h"
#include "wire/objects.h"

static bool has_files(const struct meta_inode *dir)
{
    return dir->entries != dir->nlink - 2ull;
}

/* May the vacant directory be dropped? Not if it has a file, which a program has written before the directory's names
 * were removed. */
static bool is_droppable(const struct meta_inode *i)
{
    return is_vacant(i) && !has_files(i) && !i->writeback_due_ns;
}

static int retry(struct run *u)
{
    u->has_met_vacant = true;
    return -CV_STORE_WORKS;
}

/* --- reviving --- */

/* Read the highest vacant directory at or above `id`, and its parent. */
static int read_highest(struct run *u, uint64_t id, struct meta_inode *ret, struct meta_inode *ret_parent)
{
    for (const uint32_t mark = texts_mark(u);; id = ret_parent->id) {
        texts_release(u, mark);
        const int r = read_directory(u, id, ret) ?: read_directory(u, ret->parent, ret_parent);
        if (r < 0 || !is_vacant(ret_parent) || !ret_parent->nlink)
            return r;
    }
}

/* Records that the store lacks the directory. In a bucket, the keys below it will imply it. Other stores need a real
 * one. */
static void put_missing(struct run *u, struct meta_inode *dir, struct text name, bool has_key)
{
    if (has_key && writeback_attr_flags(u, dir->attachment) & ATTR_IN_BUCKET) {
        dir->ufs_etag = TEXT(TAG_IMPLICIT);
        return;
    }
    writeback_forget_object(dir);
    writeback_made(u, dir, name);
}

/* Revives the highest vacant directory at or above `id`. Returns 1 if `id` is still vacant. */
static int revive_highest(struct run *u, uint64_t id, uint64_t seen_ns, bool is_in_store)
{
    char key[META_ORIGIN_KEY_MAX];
    struct meta_inode dir, parent;
    int r = read_highest(u, id, &dir, &parent);
    if (r < 0 || !parent.nlink)
        return r ?: -ESTALE; /* the directory was dropped, and waits for the purge */
    r = origin_key(u, &dir, key, &(struct text){});
    const bool has_key = r == 0;
    if (r == -CV_NOT_PREPARED || u->dry)
        return r == -CV_NOT_PREPARED ? r : 0;
    if ((r = put_reserve(u, 2, 2 * PUT_INODE_BYTES) ?: put_reserve_ops(u, 1)) < 0)
        return r;
    const struct text name = writeback_name_of(&dir);
    dir.ufs_flags &= ~UFS_FLAG_VACANT;
    dir.ufs_mtime_ns = 0;
    if (is_in_store)
        /* Mark the listing as partial, since mode fs imports names only until a listing is complete. */
        forget_listing(u, &dir);
    else if (!has_files(&dir) && !dir.writeback_due_ns)
        put_missing(u, &dir, name, has_key);
    put_inode(u, &dir);
    /* Mark the directory as confirmed, so that an older listing of the parent does not hide it again. */
    fresh_note(&u->m->looked_up, dir.id, seen_ns);
    date_restart(u, &parent);
    parent.change++;
    put_inode(u, &parent);
    notice_name(u, parent.id, name);
    put_op(u, REDO_import, parent.id, 0, 1);
    return dir.id != id;
}

static int revive_path(struct run *u, uint64_t id, uint64_t seen_ns, bool is_in_store)
{
    int r = 1;
    for (const uint32_t mark = texts_mark(u); r > 0; texts_release(u, mark))
        r = revive_highest(u, id, seen_ns, is_in_store);
    return r;
}

/* A change whose program already has its result (was_acknowledged()) does not revive the directory, because a revival
 * makes the request retry, and such a change cannot. The next listing of the parent revives the directory instead. */
int vacant_revive(struct run *u, const struct meta_inode *i)
{
    if (!is_vacant(i) || !i->nlink || read_only(u, i->attachment) || was_acknowledged(u))
        return 0;
    u->has_met_vacant = true; /* set first, since the revival may stop halfway */
    u->provisional = false;
    return revive_path(u, i->id, u->q->as_of_ns, false) ?: retry(u);
}

int vacant_revive_listed(struct run *u, struct meta_inode *dir, uint64_t requested_ns)
{
    if (!is_vacant(dir) || read_only(u, dir->attachment))
        return 0;
    return revive_path(u, dir->id, requested_ns, true) ?: read_inode(u, dir->id, dir);
}

/* --- a name that a vacant directory has --- */

/* Reads the vacant directory that has the name. ret->id is 0 if there is none. */
static int read_holder(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *ret)
{
    ret->id = 0;
    const int r = vacant_revive(u, dir);
    return r ?: min(read_vacant(u, dir, name, ret), 0);
}

static int drop_holder(struct run *u, uint64_t directory, struct text name, struct meta_inode *holder)
{
    struct meta_inode dir;
    if (!is_droppable(holder))
        return vacant_revive(u, holder);
    int r = read_inode(u, directory, &dir);
    if (r == 0 && !u->dry)
        r = put_reserve(u, 2 + DROP_LINK_ROWS, 2 * PUT_INODE_BYTES + 2 * PUT_NAME_BYTES);
    if (r < 0 || u->dry)
        return r ?: retry(u);
    drop_imported(u, &dir, name, holder);
    put_inode(u, &dir);
    return retry(u);
}

int vacant_clear_name(struct run *u, const struct meta_inode *dir, struct text name)
{
    struct meta_inode holder;
    const int r = read_holder(u, dir, name, &holder);
    return r < 0 || !holder.id ? r : drop_holder(u, dir->id, name, &holder);
}

/* A vacant directory with extended attributes is dropped and not reused, since a new directory must not have them. */
int vacant_read_reusable(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *ret)
{
    const int r = read_holder(u, dir, name, ret);
    return r < 0 || !ret->id || (is_droppable(ret) && !ret->xattr_count) ? r : drop_holder(u, dir->id, name, ret);
}

/*
 * Queues the upload of a directory object for a reused directory. The directory keeps its key if it can, so that the
 * vacant directories below it need no objects.
 */
static void queue_marker(struct run *u, struct meta_inode *dir, struct text name)
{
    char key[META_ORIGIN_KEY_MAX];
    put_missing(u, dir, name, origin_key(u, dir, key, &(struct text){}) == 0);
    if (!dir->ufs_at.n)
        return;
    dir->flags |= INODE_LOCAL_ATTRS;
    writeback_emptied(u, dir);
    writeback_attributes(u, dir, WRITEBACK_SET_MODE | WRITEBACK_SET_UID | WRITEBACK_SET_GID | WRITEBACK_SET_TIME);
}

void vacant_reuse(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *vacant,
                  const struct meta_inode *model)
{
    vacant->mode = model->mode;
    vacant->uid = model->uid;
    vacant->gid = model->gid;
    vacant->acl = model->acl;
    vacant->default_acl = model->default_acl;
    vacant->flags = model->flags & INODE_LOCAL_ATTRS;
    set_all_times(vacant, model->mtime_ns);
    vacant->change++;
    vacant->ufs_length = model->ufs_length;
    vacant->ufs_mtime_ns = model->ufs_mtime_ns;
    vacant->ufs_flags &= UFS_FLAG_HAD_VACANT;
    if (model->ufs_at.n) {
        vacant->ufs_at = model->ufs_at;
        vacant->ufs_etag = model->ufs_etag;
    } else {
        queue_marker(u, vacant, name);
    }
    put_inode(u, vacant);
    fresh_note(&u->m->looked_up, vacant->id, u->q->as_of_ns);
    directory_changed(u, dir, 0, 0);
    put_inode(u, dir);
    notice_name(u, dir->id, name);
    u->result.inode = vacant->id;
    u->result.other = dir->id;
}

int vacant_reuse_first(struct run *u, struct meta_inode *dir, const struct new_node *n, struct meta_inode *vacant)
{
    const int r = u->dry ? 0 : put_reserve(u, 2, 2 * PUT_INODE_BYTES);
    if (r < 0 || u->dry)
        return r ?: retry(u);
    const struct meta_inode model = new_node_inode(u, dir, n);
    vacant_reuse(u, dir, n->name, vacant, &model);
    put_op(u, REDO_mkdir, vacant->id, dir->id, 0);
    return retry(u);
}

/* --- a directory with only vacant names --- */

/* Checks that the first page of names has only vacant directories, or with `drops` removes them. The check continues
 * after a missing row, so that all rows are fetched at once. */
static int visit_page(struct run *u, struct meta_inode *dir, uint64_t except, bool drops)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    struct meta_inode i;
    const uint32_t mark = texts_mark(u);
    int missing = 0;
    int r = scan_init(&s, u, META_TABLE_dentry, key_of(key, meta_key_dentry(dir->id, TEXT(""), key)), 8,
                      VACANT_PAGE + 1, false);
    for (uint32_t n = 0; r == 0 && n < VACANT_PAGE && (r = scan_next(&s, &k, &value)) == 0; n++) {
        const struct text name = {memcpy(key, k.p + 8, k.n - 8), k.n - 8};
        r = meta_dentry_decode(value, &d) ?: read_inode(u, d.child, &i);
        if (r == -CV_NOT_PREPARED)
            missing = r, r = 0;
        else if (r == -ENOENT || (r == 0 && i.id != except && !is_droppable(&i)))
            r = -ENOTEMPTY;
        else if (r == 0 && drops)
            drop_imported(u, dir, name, &i);
        texts_release(u, mark);
    }
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : missing;
}

static int check_others(struct run *u, const struct meta_inode *dir, const struct meta_inode *except)
{
    struct meta_inode rest = *dir;
    rest.entries -= except != NULL;
    rest.nlink -= except && S_ISDIR(except->mode);
    if (!rest.entries)
        return 0;
    if (has_files(&rest) || !(dir->ufs_flags & UFS_FLAG_HAD_VACANT))
        return -ENOTEMPTY;
    return visit_page(u, &rest, except ? except->id : 0, false);
}

int vacant_check_empty(struct run *u, const struct meta_inode *dir)
{
    return check_others(u, dir, NULL);
}

int vacant_is_last(struct run *u, const struct meta_inode *dir, const struct meta_inode *i, bool *ret)
{
    const int r = check_others(u, dir, i);
    *ret = r == 0;
    return r == -ENOTEMPTY ? 0 : r;
}

int vacant_drop_names(struct run *u, const struct meta_inode *dir)
{
    struct meta_inode changed = *dir;
    if (!dir->entries || u->dry)
        return dir->entries ? retry(u) : 0;
    const uint32_t count = (uint32_t)min(dir->entries, (uint64_t)VACANT_PAGE);
    int r = put_reserve(u, count * (1 + DROP_LINK_ROWS) + 1, (count + 1ull) * (PUT_INODE_BYTES + 2 * PUT_NAME_BYTES));
    if (r < 0 || (r = put_reserve_ops(u, count)) < 0)
        return r;
    r = visit_page(u, &changed, 0, true);
    assert(r == 0);
    if (changed.entries == dir->entries)
        return -ENOTEMPTY; /* the directory's count of entries is damaged */
    put_inode(u, &changed);
    return retry(u);
}
