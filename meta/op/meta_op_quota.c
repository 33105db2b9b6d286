/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that set and read quotas, and the background walk that assigns each inode to the quota of its directory
 * (meta_quota.h). */
#include "base/bound.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_step.h"
#include "wire/objects.h"

#define WALK_NAMES_MAX 256u

/* --- setting --- */

static int check_set(const struct run *u, const struct msg_quota_set *msg)
{
    const uint32_t limits = QUOTA_BYTES | QUOTA_FILES;
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (msg->inode == u->q->rights.subtree) /* only a key above the subtree may set its limit */
        return -CV_OUTSIDE_SUBTREE;
    if (msg->flags & ~limits && msg->flags != QUOTA_REMOVE && msg->flags != QUOTA_RECOUNT)
        return -EINVAL;
    return max(msg->bytes_limit, msg->files_limit) > QUOTA_LIMIT_MAX ? -ERANGE : 0;
}

static void set_limits(const struct msg_quota_set *msg, struct meta_quota_row *row)
{
    if (msg->flags & QUOTA_BYTES)
        row->bytes_limit = msg->bytes_limit;
    if (msg->flags & QUOTA_FILES)
        row->files_limit = msg->files_limit;
}

/* Creates a quota for the directory. For a recount, the new quota takes the old one's limits, and the inodes count
 * nowhere until the background walk visits them. */
static void replace_quota(struct run *u, const struct msg_quota_set *msg, struct meta_inode *dir, struct quota *old)
{
    struct meta_quota_row row = {.directory = dir->id,
                                 .parent = quota_id(quota_find(u->m, old ? old->now.parent : dir->quota))};
    if (old) {
        row.bytes_limit = old->now.bytes_limit;
        row.files_limit = old->now.files_limit;
        quota_remove(u->m, old);
    }
    set_limits(msg, &row);
    uint64_t quota = msg->flags == QUOTA_REMOVE ? row.parent : quota_id(quota_add(u->m, id_take(u), &row));
    if (quota)
        quota_assign(u->m, dir, quota);
    put_inode_without_notice(u, dir);
}

int op_quota_set(struct run *u)
{
    const struct msg_quota_set *msg = &u->q->message.quota_set;
    struct meta_inode dir;
    int r = check_set(u, msg);
    if (r == 0)
        r = read_directory(u, msg->inode, &dir);
    if (r != 0)
        return r;
    struct quota *q = quota_on(u->m, &dir);
    const bool starts_over = msg->flags & (QUOTA_REMOVE | QUOTA_RECOUNT);
    if (!dir.nlink)
        return -ENOENT;
    if (!q && read_only(u, dir.attachment))
        return -CV_READ_ONLY_MOUNT;
    if (!q && starts_over)
        return -CV_NO_QUOTA;
    if (msg->flags == QUOTA_REMOVE && eviction_limit(u->m, dir.attachment) &&
        registry_find(&u->m->attachments, dir.attachment)->attachment.inode == dir.id)
        return -EBUSY; /* refuse the removal, since eviction needs this directory's quota */
    if (!q && u->m->quotas.all.count >= subtree_share(u, bound(meta_quotas)))
        return -CV_TABLE_FULL;
    if (u->dry || (r = ids_left(u, 1)) < 0 || (r = put_reserve(u, 1, PUT_INODE_BYTES)) < 0)
        return r;
    if (q && !starts_over) {
        set_limits(msg, &q->now);
        quota_changed(u->m, q);
    } else {
        replace_quota(u, msg, &dir, q);
    }
    put_op(u, REDO_quota, dir.id, dir.quota, msg->flags);
    quota_put_changed(u);
    return 0;
}

/* --- reading quotas --- */

static struct rec_quota describe_quota(struct run *u, const struct quota *q, const struct meta_inode *dir)
{
    const struct meta_quota_row *row = &q->now;
    depend_on_batch(u, q->batch);
    return (struct rec_quota){.id = quota_id(q),
                              .directory = dir->id,
                              .above = dir->parent,
                              .bytes_limit = row->bytes_limit,
                              .files_limit = row->files_limit,
                              .bytes_used = row->bytes,
                              .files_used = quota_files_used(q),
                              .directories = row->directories,
                              .sizes = row->sizes,
                              .space = row->space,
                              .counting = row->pending > 0};
}

/* Does an attachment in mode cache lie above the directory, or below it? Returns 1 or 0. */
static int meets_cache(struct run *u, const struct meta_inode *dir)
{
    const struct registry *k = &u->m->attachments;
    struct meta_inode top;
    if (dir->attachment)
        return is_cached(u, dir->attachment);
    for (uint32_t n = 0, mark = texts_mark(u); n < k->count; n++) {
        if (!is_cached(u, (uint32_t)k->rows[n]->id))
            continue;
        int r = read_inode(u, k->rows[n]->attachment.inode, &top);
        if (r == 0)
            r = is_above(u, dir->id, &top);
        texts_release(u, mark);
        if (r != 0 && r != -ENOENT)
            return r;
    }
    return 0;
}

int op_quota_get(struct run *u)
{
    struct msg_quota_get_response *a = &u->q->response.quota_get;
    struct meta_inode dir;
    int r = read_inode(u, u->q->message.quota_get.inode, &dir); /* unlike read_target(), this recalls no delegation */
    if (r < 0)
        return r == -ENOENT ? -ESTALE : r;
    const struct quota *q = quota_on(u->m, &dir);
    if (!q)
        return S_ISDIR(dir.mode) ? -CV_NO_QUOTA : -ENOTDIR;
    if ((r = meets_cache(u, &dir)) < 0)
        return r;
    a->quota = describe_quota(u, q, &dir);
    if (u->q->message.head.flags & OP_IF_UNUSED) /* the request comes from the worker that evicts scratch files */
        a->quota.bytes_used = eviction_counted(u->m, dir.attachment, a->quota.bytes_used);
    a->settled = !u->m->quotas.walking && !q->now.pending;
    a->wanted = eviction_wanted(u->m, dir.attachment);
    a->whole = a->settled && !r && !q->now.unlisted;
    return 0;
}

static int list_one(struct run *u, uint64_t id, uint32_t *count)
{
    const struct quota *q = quota_find(u->m, id);
    struct meta_inode dir;
    int r = q ? read_inode(u, q->now.directory, &dir) : -ENOENT;
    if (r == 0)
        r = is_above(u, u->q->message.quota_list.inode, &dir);
    texts_release(u, 0);
    if (r <= 0)
        return r == -ENOENT ? 0 : r;
    const struct rec_quota rec = describe_quota(u, q, &dir);
    ++*count;
    return rec_quota_append(&u->q->data, &rec);
}

int op_quota_list(struct run *u)
{
    struct msg_quota_list_response *a = &u->q->response.quota_list;
    const uint32_t page = (uint32_t)bound(meta_quota_page);
    uint8_t from[META_KEY_MAX];
    struct scan s;
    struct text key, value;
    uint32_t count = 0;
    int missing = 0;
    int r =
        scan_init(&s, u, META_TABLE_quota,
                  key_of(from, meta_key_id(META_TABLE_quota, u->q->message.quota_list.from, from)), 1, page + 1, true);
    for (uint32_t seen = 0; r == 0 && (r = scan_next(&s, &key, &value)) == 0; seen++) {
        if (seen == page) {
            a->next = get_be64(key.p + 1);
            break;
        }
        r = list_one(u, get_be64(key.p + 1), &count);
        missing = r == -CV_NOT_PREPARED ? r : missing;
        r = r == -CV_NOT_PREPARED ? 0 : r;
    }
    scan_fini(&s);
    a->quotas = wire_list_of(&u->q->data, count);
    return r < 0 && r != -ENODATA ? r : missing;
}

int op_quota_grow(struct run *u)
{
    const struct msg_quota_grow *msg = &u->q->message.quota_grow;
    struct meta_inode i;
    int r = read_target(u, msg->inode, &i);
    if (r == 0)
        r = quota_check_size(u, &i, msg->size);
    if (r == 0)
        u->q->response.quota_grow.size_limit = content_size_limit(u->m, &i);
    return r;
}

/* --- the walk --- */

struct walk {
    struct run *u;
    struct meta_inode dir;   /* mode 0: the directory is gone */
    struct meta_inode above; /* the parent of `dir`; read only if `dir` has a quota of its own */
    char after[META_NAME_MAX];
    uint32_t after_n, count;
    bool end;
    uint64_t children[WALK_NAMES_MAX];
};

/* Reads the next directory whose children must be assigned to its quota. -ENODATA: there is none from walk_from on. */
static int read_next(struct walk *w, uint64_t *ret)
{
    uint8_t from[META_KEY_MAX];
    struct scan s;
    struct text key, value;
    struct meta_quota_walk_row row;
    int r = scan_init(&s, w->u, META_TABLE_quota_walk,
                      key_of(from, meta_key_id(META_TABLE_quota_walk, w->u->m->quotas.walk_from, from)), 1,
                      WALK_NAMES_MAX, false);
    if (r == 0)
        r = scan_next(&s, &key, &value);
    if (r == 0 && (r = meta_quota_walk_decode(value, &row)) == 0) {
        *ret = get_be64(key.p + 1);
        w->after_n = row.after.n;
        memcpy(w->after, row.after.p, row.after.n);
    }
    scan_fini(&s);
    return r;
}

/* Does the error mean a damaged name or inode? The walk skips those, so that it ends, and leaves them to cv fsck. */
static bool is_damage(int r)
{
    return r == -ENOENT || r == -CV_BAD_FORMAT || r == -CV_FORMAT_TOO_NEW;
}

static int read_names(struct walk *w)
{
    const uint32_t page = (uint32_t)min(bound(meta_quota_page), (uint64_t)WALK_NAMES_MAX);
    uint8_t from[META_KEY_MAX];
    struct scan s;
    struct text key, value;
    struct meta_dentry d;
    uint32_t n = meta_key_dentry(w->dir.id, (struct text){w->after, w->after_n}, from);
    if (w->after_n)
        from[n++] = 0;
    int r = scan_init(&s, w->u, META_TABLE_dentry, key_of(from, n), 8, page + 1, false);
    while (r == 0 && w->count < page && (r = scan_next(&s, &key, &value)) == 0) {
        w->after_n = key.n - 8;
        memcpy(w->after, key.p + 8, w->after_n);
        w->children[w->count++] = meta_dentry_decode(value, &d) == 0 ? d.child : 0;
    }
    scan_fini(&s);
    w->end = r == -ENODATA;
    return w->end ? 0 : r;
}

/* Reads the inodes of the page, or with `put` assigns them to the quota. Writing may evict some of them from memory,
 * and the page is then repeated. */
static int visit_inodes(struct walk *w, bool put)
{
    struct run *u = w->u;
    struct meta_inode i;
    int missing = 0;
    for (uint32_t k = 0, mark = texts_mark(u); k < w->count; k++, texts_release(u, mark)) {
        int r = read_inode(u, w->children[k], &i);
        if (r == 0 && put && (r = put_reserve(u, 2, 2 * PUT_INODE_BYTES + PUT_NAME_BYTES)) == 0 &&
            quota_follow(u, &i, &w->dir)) {
            put_inode_without_notice(u, &i);
            if (i.delegation_root == i.id) /* recall the delegation, whose mount has no allowance in this quota */
                notice_give_back(u, i.id, i.delegation_session);
        }
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && !is_damage(r))
            return r;
    }
    return missing;
}

static void put_progress(struct walk *w, uint64_t id)
{
    uint8_t key[META_KEY_MAX], value[META_QUOTA_WALK_MAX];
    const struct text k = key_of(key, meta_key_id(META_TABLE_quota_walk, id, key));
    const struct meta_quota_walk_row row = {.after = {w->after, w->after_n}};
    if (!w->end)
        return put_row(w->u, META_TABLE_quota_walk, k, key_of(value, meta_quota_walk_encode(&row, value)));
    put_no_row(w->u, META_TABLE_quota_walk, k);
    w->dir.quota_flags &= (uint8_t)~QUOTA_PENDING;
    if (w->dir.mode)
        put_inode_without_notice(w->u, &w->dir);
}

int inner_quota_walk(struct run *u)
{
    struct quotas *t = &u->m->quotas;
    struct walk w = {.u = u, .end = true};
    uint64_t id = 0;
    int r = read_next(&w, &id);
    if (r == -ENODATA && !u->dry) {
        t->walking = t->walk_from != 0;
        t->walk_from = 0;
    }
    if (r < 0)
        return r == -ENODATA ? 0 : r;
    r = read_inode(u, id, &w.dir);
    if (is_damage(r))
        w.dir = (struct meta_inode){};
    else if (r < 0)
        return r;
    r = quota_on(u->m, &w.dir) && id != META_ROOT ? read_inode(u, w.dir.parent, &w.above) : -ENOENT;
    const bool has_above = r == 0;
    if (r == 0 || is_damage(r))
        r = w.dir.entries && !read_only(u, w.dir.attachment) ? read_names(&w) : 0;
    if (r == 0)
        r = visit_inodes(&w, false);
    if (r < 0 || u->dry || (r = put_reserve(u, 2, PUT_INODE_BYTES + 2 * PUT_NAME_BYTES)) < 0)
        return r;
    if (has_above)
        (void)quota_follow(u, &w.dir, &w.above);
    r = visit_inodes(&w, true);
    if (r < 0 && !u->q->changed && list_empty(&t->changed))
        return r;
    put_reserve_surely(u, 2, PUT_INODE_BYTES + 2 * PUT_NAME_BYTES);
    if (r == 0)
        put_progress(&w, id);
    t->walk_from = id + (r == 0 && w.end);
    put_op(u, REDO_quota, id, w.dir.quota, 0);
    return 0;
}
