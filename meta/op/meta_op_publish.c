/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MSG publish: atomically gives a complete file its name. A condition may demand that the name is free, or still has a
 * known file. Until then the file is a *draft*: open without a name, or staged. With --rw, the bucket gets the file
 * first and checks the condition, so the operation is retried until the bucket has responded (meta/writeback/rw/).
 * Otherwise the master decides alone.
 */
#include <dirent.h>

#include "attachment/special_name.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/step/meta_trash.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_link_copies.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/writeback_xattr.h"

#define XATTRS_PAGE    64u
#define XATTRS_BYTES   (4 * META_XATTR_MAX)
#define CONTENT_XATTRS "user.object." /* the Rust object store's attributes, which describe the old content */

struct publishing {
    struct run *u;
    const struct msg_publish *msg;
    struct writeback_xattr_change xattr_changes; /* the write-back changes that come with the copied attributes */
    struct meta_inode draft, staging, source, replaced; /* id 0 means no such inode */
    struct link_copies copies;                          /* for a link: the earlier copies of `source` */
    struct meta_inode dir;                              /* the deepest existing directory of the path */
    struct text rest;                                   /* the rest of the path, below `dir` */
    uint32_t missing;                                   /* directories of `rest` to create */
    /* In mode fs. inherits_later: the upload inherits the old object's headers. owes_headers: it must send the new
     * file's own headers. */
    bool inherits_later, owes_headers;
    char replaced_at[META_ORIGIN_KEY_MAX], key[META_UFS_AT_MAX];
};

static struct text take_name(struct text *path)
{
    const char *slash = memchr(path->p, '/', path->n);
    const struct text name = {path->p, slash ? (uint32_t)(slash - path->p) : path->n};
    *path = slash ? (struct text){slash + 1, path->n - name.n - 1} : TEXT("");
    return name;
}

static bool take_prefix(struct text *t, struct text prefix)
{
    if (t->n < prefix.n || memcmp(t->p, prefix.p, prefix.n) != 0)
        return false;
    *t = (struct text){t->p + prefix.n, t->n - prefix.n};
    return true;
}

/* Returns the key component for a name, and "/" for an empty component. No name is unescaped to "." or "..", which a
 * server might resolve. */
static struct text component_of(const struct publishing *p, struct text name)
{
    struct text rest = name;
    if (!(p->msg->head.flags & OP_AS_OBJECT) || !origin_is_bucket(p->u, p->dir.attachment))
        return name;
    if (text_equal(name, TEXT("%~")))
        return TEXT("/");
    const bool escaped = take_prefix(&rest, TEXT("%~%")) && rest.n > 1 && memcmp(rest.p, "%~", 2) == 0;
    return escaped ? rest : name;
}

/* --- reading and checking --- */

static int read_draft(struct publishing *p)
{
    struct run *u = p->u;
    const struct meta_inode *i = &p->draft;
    struct meta_dentry d;
    int r = read_target(u, p->msg->inode, &p->draft);
    if (r < 0 || !S_ISREG(i->mode) || is_protected(i))
        return r < 0 ? r : -EPERM;
    if (!i->nlink)
        return i->trashed_ns || !handle_may_link(&u->m->sessions, i->id, u->q->caller.session) ? -ENOENT : 0;
    if (!p->msg->old_name.n)
        return 0;
    if (!(i->flags & INODE_STAGED) || i->nlink > 1 || check_name(p->msg->old_name) < 0)
        return -EINVAL;
    if ((r = read_directory(u, i->parent, &p->staging)) < 0 || (r = read_name(u, i->parent, p->msg->old_name, &d)) < 0)
        return r;
    return d.child == i->id ? may_delete(&u->q->caller, &p->staging, i, false) : -ENOENT;
}

static int check_path(const struct publishing *p)
{
    uint32_t depth = 0;
    const struct text path = p->msg->name;
    if (!path.n || path.p[path.n - 1] == '/' || path.n >= META_UFS_AT_MAX)
        return path.n >= META_UFS_AT_MAX ? -ENAMETOOLONG : path.n ? -EINVAL : -ENOENT;
    for (struct text rest = path; rest.n; depth++) {
        const struct text name = take_name(&rest);
        /*
         * Only root may use an empty component: some servers take "a//b" for "a/b", which may have other permissions.
         */
        int r = text_equal(component_of(p, name), TEXT("/")) && !is_root(&p->u->q->caller) ? -EACCES : check_name(name);
        if (r < 0 || (rest.n ? text_equal(name, TEXT(STAGING_NAME)) : text_equal(component_of(p, name), TEXT("/"))))
            return r < 0 ? r : -EINVAL;
    }
    const bool makes = writeback_attr_flags(p->u, p->dir.attachment) & ATTR_IN_BUCKET;
    return depth > (makes ? 1 + PUBLISH_DEPTH_MAX : 1) ? -EINVAL : 0;
}

static int read_place(struct publishing *p)
{
    int r = read_directory(p->u, p->msg->parent, &p->dir);
    if (r < 0 || (r = check_path(p)) < 0)
        return r;
    for (struct text rest = p->msg->name;;) {
        struct meta_inode found;
        p->rest = rest;
        r = read_old_name(p->u, &p->dir, take_name(&rest), &found);
        if (r == 0 && !rest.n)
            p->replaced = found;
        if (r < 0 || !rest.n) {
            for (; rest.n; take_name(&rest))
                p->missing++;
            return r == -ENOENT ? 0 : r;
        }
        if (!S_ISDIR(found.mode))
            return -ENOTDIR;
        p->dir = found;
    }
}

static bool condition_holds(const struct publishing *p)
{
    if (p->msg->condition == KEY_SAME)
        return p->replaced.id && p->replaced.id == p->msg->if_inode && p->replaced.change == p->msg->if_version;
    return p->msg->condition == KEY_ANY || !p->replaced.id;
}

/* Returns whether the draft is a copy that stands for a hard link to `source`. */
static bool is_link(const struct publishing *p)
{
    return p->msg->flags & PUBLISH_LIKE && p->source.nlink && p->msg->inode;
}

static bool goes_first(const struct publishing *p)
{
    return writeback_goes_first(p->u, p->dir.attachment) && !(p->dir.flags & INODE_STAGED);
}

static int check_place(struct publishing *p)
{
    struct run *u = p->u;
    const struct meta_inode *i = p->draft.id ? &p->draft : &p->source, *replaced = p->replaced.id ? &p->replaced : NULL;
    const bool is_staged = i->flags & INODE_STAGED && !p->staging.id;
    if (!p->dir.nlink || read_only(u, p->dir.attachment))
        return p->dir.nlink ? -CV_READ_ONLY_MOUNT : -ENOENT;
    int r = replaced ? may_delete(&u->q->caller, &p->dir, replaced, false)
                     : may(&u->q->caller, &p->dir, MAY_WRITE | MAY_EXEC);
    if (!condition_holds(p) && (!goes_first(p) || (replaced && r < 0)))
        return key_condition_error(p->msg->condition);
    if (r < 0 || i->attachment != p->dir.attachment || is_staged != !!(p->dir.flags & INODE_STAGED))
        return r < 0 ? r : -EXDEV;
    if (p->missing && (r = quota_check_new(u, &p->dir)) < 0)
        return r;
    if (!p->draft.id)
        r = quota_check_copy(u, &p->source, &p->dir, replaced);
    else if (p->staging.id)
        r = quota_check_move(u, i, &p->staging, &p->dir, replaced);
    else if ((r = quota_check_link(u, i, &p->dir)) == 0)
        r = quota_check_credit(u, i, replaced);
    /* Ignore the quota, since the bucket may have the file already. */
    if (r == -EDQUOT && writeback_has_intent(&p->draft))
        r = 0;
    return r < 0 ? r : writeback_read_doomed(u, &p->dir);
}

/* --- attributes that the draft inherits --- */

/* Returns the file whose owner, mode and attributes the new file takes, or NULL. That is safe if the caller may write
 * that file, and so could have changed it in place. */
static const struct meta_inode *model_of(const struct publishing *p)
{
    const struct meta_caller *c = &p->u->q->caller;
    const struct meta_inode *i = p->msg->flags & PUBLISH_LIKE ? &p->source : &p->replaced;
    const bool wanted = p->msg->flags && S_ISREG(i->mode) && !writeback_has_intent(&p->draft);
    return wanted && (c->uid == i->uid || may(c, i, MAY_WRITE) == 0) ? i : NULL;
}

/* Does the new file take the extended attributes of `model`? It does not if it has an object record or attributes of
 * its own. */
static bool takes_xattrs(const struct publishing *p, const struct meta_inode *model)
{
    return model && model->xattr_count && !p->draft.xattr_count && p->msg->inode;
}

/* Count, or with `put` copy, the model's user attributes. Returns the number of rows. */
static int copy_xattrs(struct publishing *p, const struct meta_inode *model, uint64_t *bytes, bool put)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    int count = 0;
    if (!takes_xattrs(p, model))
        return 0;
    const uint32_t name_at = meta_key_xattr(model->id, TEXT(""), key),
                   n = meta_key_xattr(model->id, TEXT("user."), key);
    int r = scan_init(&s, p->u, META_TABLE_xattr, key_of(key, n), n, XATTRS_PAGE, false);
    for (; r == 0 && *bytes < XATTRS_BYTES && (r = scan_next(&s, &k, &value)) == 0; count++) {
        const struct text name = {k.p + name_at, k.n - name_at};
        *bytes += PUT_NAME_BYTES + value.n;
        if (!put || take_prefix(&(struct text){name.p, name.n}, TEXT(CONTENT_XATTRS)))
            continue;
        put_row(p->u, META_TABLE_xattr, key_of(key, meta_key_xattr(p->draft.id, name, key)), value);
        p->draft.xattr_count++;
        p->draft.xattr_name_bytes += name.n + 1;
    }
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : count;
}

static void take_rights(struct publishing *p, const struct meta_inode *model)
{
    struct meta_inode *i = &p->draft;
    i->mode = mode_after_write(&p->u->q->caller, model);
    i->uid = model->uid;
    i->gid = model->gid;
    i->acl = model->acl;
    if (model == &p->source) {
        i->mtime_ns = model->mtime_ns;
        i->atime_ns = model->atime_ns;
    }
    copy_xattrs(p, model, &(uint64_t){0}, true);
    writeback_xattr_change_put(p->u, i, &p->xattr_changes);
}

/* --- writing rows --- */

/* Creates the unnamed inode for a copy. It has no bytes until the store has made the copy, and nobody can open it
 * before that. */
static void put_copy(struct publishing *p)
{
    struct meta_inode *i = &p->draft;
    put_new_node(p->u, &p->dir,
                 &(struct new_node){.mode = S_IFREG | (0666 & ~p->msg->umask), .masked = 0666 & p->msg->umask}, i);
    if (p->msg->record.n)
        object_record_put(p->u, i, p->msg->record, false);
    p->u->m->now.bytes += i->size = p->source.size;
    i->flags |= INODE_DIRTY;
    i->nlink = 0;
    put_orphan(p->u, i, false);
    put_op(p->u, REDO_create, i->id, p->dir.id, 0);
}

/* Gives the file that is being published its final attributes. */
static void complete_draft(struct publishing *p)
{
    const struct meta_inode *model = model_of(p);
    if (!p->draft.id)
        put_copy(p);
    if (model)
        take_rights(p, model);
    if (p->msg->head.flags & OP_AS_OBJECT)
        p->draft.mtime_ns = inode_time(p->u);
    put_inode(p->u, &p->draft);
    put_op(p->u, REDO_setattr, p->draft.id, SETATTR_MODE, 0);
}

static struct new_node missing_directory(const struct publishing *p, struct text name)
{
    const bool implied = goes_first(p) || writeback_may_imply(p->u, &p->dir);
    return (struct new_node){.name = name,
                             .mode = S_IFDIR | (0777 & ~p->msg->umask),
                             .masked = 0777 & p->msg->umask,
                             .prefix = implied ? component_of(p, name) : TEXT("")};
}

static void put_directories(struct publishing *p)
{
    struct run *u = p->u;
    for (; p->missing; p->missing--) {
        const struct new_node n = missing_directory(p, take_name(&p->rest));
        struct meta_inode made;
        put_reserve_surely(u, NEW_NODE_ROWS + 2, 3 * PUT_INODE_BYTES + 3 * PUT_NAME_BYTES);
        put_new_node(u, &p->dir, &n, &made);
        if (!n.prefix.n) {
            made.writeback_name = component_of(p, n.name);
            object_record_put(u, &made, TEXT(TAG_IMPLICIT "\n"), false);
            put_inode(u, &made);
        }
        put_op(u, REDO_mkdir, made.id, p->dir.id, 0);
        p->dir = made;
    }
}

static void leave_staging(struct publishing *p)
{
    notice_inode(p->u, &p->draft);
    directory_changed(p->u, &p->staging, -1, 0);
    put_name(p->u, p->staging.id, p->msg->old_name, 0, 0);
    notice_name_removed(p->u, p->staging.id, p->msg->old_name, p->draft.id);
    put_inode(p->u, &p->staging);
    writeback_note_staged(p->u, &p->draft, false);
    p->draft.flags &= ~(uint32_t)INODE_STAGED;
    p->draft.parent = p->dir.id;
    quota_follow(p->u, &p->draft, &p->dir);
}

static void put_published(struct publishing *p)
{
    struct run *u = p->u;
    struct meta_inode *i = &p->draft;
    put_directories(p);
    if (is_link(p)) {
        put_reserve_surely(u, LINK_COPIES_ROWS, LINK_COPIES_BYTES);
        link_copies_put(u, &p->source, &p->copies, i);
    }
    put_reserve_surely(u, 11 + DROP_LINK_ROWS + TRASH_ROWS,
                       TRASH_BYTES + 3 * META_WRITEBACK_MAX + 5 * PUT_INODE_BYTES + 4 * PUT_NAME_BYTES);
    const struct meta_inode replaced = p->replaced; /* a copy from before the changes below */
    if (p->replaced.id) {
        writeback_left(u, &p->replaced, TEXT(""));
        writeback_name_taken(&p->replaced);
        notify_removal(u, &p->replaced, (struct meta_removal){META_REPLACED, p->dir.id, .name = p->rest});
        const int left = trash_drop_replaced(u, &p->replaced, p->dir.id, p->rest);
        put_op(u, REDO_unlink, p->replaced.id, p->dir.id, (uint64_t)left);
    }
    p->staging.id ? leave_staging(p) : orphan_adopt(u, i, &p->dir);
    i->nlink = 1;
    i->ctime_ns = inode_time(u);
    writeback_made(u, i, component_of(p, p->rest));
    writeback_finalize(u, i, FINALIZER_PUBLISH, 0);
    if (replaced.id)
        writeback_replaces(i, &replaced);
    if (p->owes_headers)
        writeback_record_owe(u, i);
    if (p->inherits_later)
        writeback_overwrite_put(u, &p->replaced, i);
    directory_changed(u, &p->dir, !p->replaced.id, 0);
    put_inode(u, i);
    put_inode(u, &p->dir);
    put_name(u, p->dir.id, p->rest, i->id, DT_REG);
    if (replaced.id)
        notice_name_removed(u, p->dir.id, p->rest, replaced.id);
    put_op(u, REDO_link, i->id, p->dir.id, 0);
}

/* --- the operation --- */

static struct text key_below(struct publishing *p)
{
    char *end = p->key;
    for (struct text rest = p->rest; rest.n;) {
        const struct text component = component_of(p, take_name(&rest));
        end = text_equal(component, TEXT("/")) ? end : mempcpy(end, component.p, component.n);
        end = rest.n ? mempcpy(end, "/", 1) : end;
    }
    return (struct text){p->key, (uint32_t)(end - p->key)};
}

static int check_source(struct publishing *p)
{
    const struct meta_inode *i = &p->source;
    if (!goes_first(p) || !origin_is_bucket(p->u, p->dir.attachment) || p->msg->condition != KEY_ANY)
        return -EXDEV;
    int r = i->nlink && i->change == p->msg->source_version ? writeback_is_saved(p->u, i) : 0;
    return r < 0 ? r : r ? may(&p->u->q->caller, i, MAY_READ) : -CV_SOURCE_CHANGED;
}

/*
 * Refuses to emulate a hard link by a copy where programs check the inode. A local git clone fails if its link turns
 * out to be another inode. If the link is refused, git copies the file.
 */
static int check_link(struct publishing *p)
{
    struct writeback_item dir;
    if (!(p->msg->flags & PUBLISH_LIKE) || !p->source.id || p->source.parent == p->dir.id ||
        !writeback_is_on(p->u, p->dir.attachment))
        return 0;
    int r = writeback_item_read_any(&dir, p->u, p->dir.id);
    return r == 0 && special_name_is(SPECIAL_NO_LINKS, dir.path) ? -EPERM : r;
}

/* Refuses a link whose source has changed during the copy. Once the bucket may have the copy, it is too late. */
static int check_copy(const struct publishing *p)
{
    const bool has_changed =
        p->source.size > p->draft.size || handle_shared(&p->u->m->sessions, p->source.id, p->u->q->caller.session);
    return has_changed && !writeback_has_intent(&p->draft) ? -CV_FILE_CHANGED : 0;
}

static int read_all(struct publishing *p)
{
    struct run *u = p->u;
    const struct msg_publish *msg = p->msg;
    int r = msg->inode ? read_draft(p) : 0;
    if (r == 0 && msg->source && (r = read_target(u, msg->source, &p->source)) == -ESTALE) {
        p->source = (struct meta_inode){};
        r = 0;
    }
    if (r < 0 || (r = read_place(p)) < 0 || (r = check_link(p)) < 0)
        return r;
    if (is_link(p) && (r = check_copy(p) ?: link_copies_read(u, &p->source, &p->copies)) < 0)
        return r;
    if (!p->replaced.id && (r = writeback_check_name(u, &p->dir, key_below(p), S_IFREG)) < 0)
        return r;
    if (!msg->inode && goes_first(p))
        r = writeback_first_read_copy(u, &p->dir, key_below(p), &p->draft);
    if (r == 0 && !p->draft.id)
        r = check_source(p);
    return r < 0 || !p->replaced.id ? r : writeback_read_leaving(u, &p->replaced, p->replaced_at);
}

/* Publishes the file in the bucket first. Returns 0 once the bucket has the file. */
static int query_bucket(struct publishing *p)
{
    struct text rest = p->rest;
    struct writeback_draft d = {.inode = &p->draft,
                                .replaced = p->replaced.id ? &p->replaced : NULL,
                                .dir = &p->dir,
                                .name = take_name(&rest),
                                .key = key_below(p),
                                .source = p->msg->inode ? NULL : &p->source,
                                .condition = p->msg->condition,
                                .holds = condition_holds(p),
                                .inherits = p->msg->flags & PUBLISH_KEEPS};
    int r = writeback_first_publish(p->u, &d);
    if (r <= 0)
        return r;
    complete_draft(p);
    d.complete = true;
    r = writeback_first_publish(p->u, &d);
    assert(r < 0 && r != -CV_NOT_PREPARED);
    return r == -CV_BUSY ? -CV_STORE_FIRST : r;
}

/* Clears a vacant directory out of the way. One with the file's name is dropped. One on the path is reused as the
 * directory that put_directories() would create. */
static int clear_place(struct publishing *p)
{
    struct run *u = p->u;
    struct text rest = p->rest;
    struct meta_inode vacant;
    const struct new_node n = missing_directory(p, take_name(&rest));
    if (!p->missing)
        return vacant_clear_name(u, &p->dir, n.name);
    const int r = vacant_read_reusable(u, &p->dir, n.name, &vacant);
    return r < 0 || !vacant.id ? r : vacant_reuse_first(u, &p->dir, &n, &vacant);
}

static int name_draft(struct publishing *p)
{
    struct run *u = p->u;
    uint64_t bytes = 0;
    int r = check_place(p) ?: clear_place(p);
    if (r == 0 && p->msg->flags & PUBLISH_KEEPS)
        r = writeback_overwrite_read(u, &p->replaced, &p->draft);
    p->inherits_later = r > 0;
    r = r < 0 ? r : writeback_record_draft_read(u, &p->draft);
    p->owes_headers = r > 0;
    r = min(r, 0);
    const int xattrs = r < 0 ? r : copy_xattrs(p, model_of(p), &bytes, false);
    if (xattrs < 0)
        return xattrs;
    if (model_of(p) == &p->replaced && !p->draft.xattr_count && p->msg->inode &&
        (r = writeback_xattr_heir_read(u, &p->replaced, bytes < XATTRS_BYTES, &p->xattr_changes)) < 0)
        return r;
    bytes += PUT_NAME_BYTES + p->xattr_changes.row.n;
    if (!u->dry && ((r = ids_left(u, p->missing + 1)) < 0 || (r = put_reserve_ops(u, 4 * PUBLISH_DEPTH_MAX)) < 0 ||
                    (r = put_reserve(u, (uint32_t)xattrs + 32,
                                     bytes + 12 * PUT_INODE_BYTES + PUT_RECORD_BYTES(p->msg->record))) < 0))
        return r;
    if (goes_first(p))
        r = query_bucket(p);
    else if (!u->dry)
        complete_draft(p);
    if (r == 0 && !u->dry)
        put_published(p);
    return r;
}

int publish(struct run *u, const struct msg_publish *msg, struct rec_attr *ret, struct rec_attr *ret_parent)
{
    struct publishing p = {.u = u, .msg = msg};
    if (!msg->condition || msg->condition > KEY_NOT_FOUND || msg->flags > PUBLISH_LIKE ||
        msg->record.n > OBJECT_RECORD_MAX)
        return -EINVAL;
    int r = read_all(&p);
    if (r == 0 && (!p.draft.nlink || p.staging.id))
        r = name_draft(&p);
    else if (r == 0) /* the file has a name already, perhaps this one */
        r = p.replaced.id != p.draft.id ? -EMLINK : key_condition_error(msg->condition) == -EEXIST ? -EEXIST : 0;
    writeback_xattr_change_fini(&p.xattr_changes);
    if (r < 0 || u->dry)
        return r;
    u->result.inode = p.draft.id;
    u->result.other = p.dir.id;
    attr_fill(u, ret, &p.draft);
    attr_fill(u, ret_parent, &p.dir);
    return 0;
}

int op_publish(struct run *u)
{
    struct msg_publish_response *a = &u->q->response.publish;
    a->lease_ms = u->m->options.lease_ms;
    return publish(u, &u->q->message.publish, &a->attr, &a->parent);
}
