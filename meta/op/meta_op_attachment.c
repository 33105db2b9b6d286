/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that add, remove, change and list attachments, and that put the rows of workers. A detached directory
 * becomes an orphan, whose tree is purged in steps. Other operations query attachments through meta_attachment.c.
 */
#include <errno.h>

#include "base/bound.h"
#include "meta/attachment/meta_freeze.h"
#include "meta/access/meta_subtree.h"
#include "meta/access/meta_restriction.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_quota.h"
#include "meta/step/meta_step.h"
#include "attachment/attachment_replicas.h"
#include "meta/step/meta_trash.h"
#include "meta/op/meta_op_access.h"
#include "meta/writeback/writeback.h"
#include "attachment/hidden_url.h"
#include "wire/meta_flags.h"
#include "attachment/attachment_prefetch.h"
#include "attachment/attachment_staleness.h"
#include "attachment/tier.h"
#include "attachment/store_usage.h"

/* --- attaching --------------------------------------------------------------------------------------------------- */

/* Reads the directory at which a store is to be attached. That directory must be empty, or not exist: then *exists is
 * false. */
static int read_attachment_root(struct run *u, const struct msg_attachment_add *msg, struct meta_inode *parent,
                                struct meta_inode *dir, bool *exists)
{
    int r = read_directory(u, msg->parent, parent);
    if (r == 0 && !is_root(&u->q->caller))
        r = -EPERM;
    if (r == 0 && parent->attachment)
        r = -EBUSY;
    if (r < 0)
        return r;
    r = read_old_name(u, parent, msg->name, dir);
    *exists = r == 0;
    if (r == -ENOENT)
        return msg->name.n && parent->nlink ? 0 : r;
    if (r < 0)
        return r;
    if (dir->attachment)
        return -EBUSY;
    if (!S_ISDIR(dir->mode))
        return -EEXIST;
    return dir->entries ? -ENOTEMPTY : 0;
}

static int check_attachment(const struct run *u, const struct msg_attachment_add *msg)
{
    if (msg->mode < ATTACHMENT_CACHE || msg->mode > ATTACHMENT_SCRATCH ||
        msg->flags & ~(uint32_t)(ATTACHMENT_WRITABLE | ATTACHMENT_CHECK | ATTACHMENT_WRITEBACK))
        return -EINVAL;
    if (msg->flags & ATTACHMENT_WRITEBACK && msg->mode != ATTACHMENT_FS &&
        !(msg->mode == ATTACHMENT_CACHE && msg->flags & ATTACHMENT_WRITABLE))
        return -EINVAL;
    if (msg->path.n > META_PATH_MAX || msg->uri.n > META_PATH_MAX || msg->params.count > META_PARAMS_MAX)
        return -E2BIG;
    if ((msg->mode == ATTACHMENT_SCRATCH) != (msg->uri.n == 0))
        return -EINVAL;
    if (msg->ack_mode > ATTACHMENT_ACK_APPLIED)
        return -EINVAL;
    return u->m->attachments.count >= subtree_share(u, META_ATTACHMENTS_MAX) ? -ENOSPC : 0;
}

/* Validate the parameters, and encode them for the row into at most `capacity` bytes at p. */
static int pack_params(const struct wire_list *params, uint8_t *p, uint32_t capacity, struct meta_attachment_row *row)
{
    uint8_t *at = p;
    struct attachment_owner row_owner = {};
    row->param_count = 0;
    rec_for_each (attachment_param, e, params) {
        if (!e.name.n || e.name.n > META_NAME_MAX)
            return -EINVAL;
        if (e.value.n > META_PATH_MAX || (size_t)(at - p) + e.name.n + e.value.n + 16 > capacity)
            return -E2BIG;
        uint64_t ms;
        if (text_equal(e.name, TEXT(ATTACHMENT_STALENESS)) && parse_staleness_ms(e.value, &ms) < 0)
            return -EINVAL;
        if (attachment_owner_set(&row_owner, e.name, e.value) < 0 || attachment_prefetch_is_bad(e.name, e.value) ||
            attachment_replicas_set(&(struct attachment_replicas){}, e.name, e.value) < 0 ||
            store_prices_set(&(struct store_prices){}, e.name, e.value) < 0)
            return -EINVAL;
        if (attachment_cache_set(&(struct attachment_cache){}, e.name, e.value, NULL) < 0 ||
            (text_equal(e.name, TEXT(ATTACHMENT_EVICT)) && row->mode != ATTACHMENT_SCRATCH))
            return -EINVAL;
        const int r = attachment_writeback_set(&(struct attachment_writeback){}, e.name, e.value, NULL);
        if (r < 0 || (r > 0 && !(row->flags & ATTACHMENT_WRITEBACK) && !text_equal(e.name, TEXT("attributes"))))
            return -EINVAL;
        at = meta_param_put(at, e.name, e.value);
        row->param_count++;
    }
    row->params = key_of(p, (uint32_t)(at - p));
    return meta_attachment_bytes(row) > META_ATTACHMENT_MAX ? -E2BIG : 0;
}

/* Apply the parameters for owner and mode to the top directory too. Returns whether it has changed. */
static bool take_owner(const struct meta_attachment_row *row, struct meta_inode *dir)
{
    struct text left = row->params, name, value;
    struct attachment_owner o = {};
    const struct meta_inode old = *dir;
    while (meta_param_next(&left, &name, &value))
        attachment_owner_set(&o, name, value);
    dir->uid = o.has_uid ? o.uid : dir->uid;
    dir->gid = o.has_gid ? o.gid : dir->gid;
    if (o.has_umask || o.dir_mode)
        dir->mode = S_IFDIR | attachment_owner_mode(&o, 0, true);
    return dir->uid != old.uid || dir->gid != old.gid || dir->mode != old.mode;
}

/* Scratch space with a TTL, a limit or a memory tier gets no trash, since nobody wants its files back. */
static bool begins_with_trash(const struct meta_attachment_row *row)
{
    struct text left = row->params, name, value;
    struct attachment_cache cache = {};
    while (meta_param_next(&left, &name, &value))
        (void)attachment_cache_set(&cache, name, value, NULL);
    return row->mode == ATTACHMENT_FS ||
           (row->mode == ATTACHMENT_SCRATCH && !cache.ttl_ms && !cache.evict_bytes && !(cache.tiers >> TIER_MEM & 1));
}

static void attachment_add_put(struct run *u, struct meta_inode *parent, struct meta_inode *dir, bool exists,
                               struct meta_attachment_row *row)
{
    uint8_t key[8], value[16];
    if (!exists) {
        const struct new_node n = {.name = row->name, .mode = S_IFDIR | 0755};
        put_new_node(u, parent, &n, dir);
        /* Any user who runs the masters acts as root here. So the directory gets its parent's owner, not the caller. */
        dir->uid = parent->uid;
        dir->gid = parent->gid;
    }
    take_owner(row, dir);
    row->attachment = u->m->attachment_next;
    row->inode = dir->id;
    row->created_ns = date_of(u);
    if (begins_with_trash(row))
        row->trash_ms = u->m->options.trash_ms;
    if (row->trash_ms && row->flags & ATTACHMENT_WRITEBACK)
        row->flags |= ATTACHMENT_TRASH_IN_CACHE;
    dir->attachment = row->attachment;
    dir->ctime_ns = (int64_t)date_of(u);
    if (row->mode != ATTACHMENT_SCRATCH)
        dir->flags |= INODE_LISTING_UNKNOWN;
    for (struct text left = row->params, name, given; meta_param_next(&left, &name, &given);)
        dir->ufs_flags |= text_equal(name, TEXT(ATTACHMENT_COMMIT)) ? UFS_FLAG_FINAL : 0;
    put_inode(u, dir);
    put_attachment(u, row);
    writeback_attached(u, row->attachment);
    put_row(u, META_TABLE_grant, key_of(key, meta_key_grant(1, key)),
            key_of(value, meta_limit_encode(row->attachment + 1ull, value)));
    put_op(u, REDO_attachment_add, dir->id, row->attachment, 0);
}

int op_attachment_add(struct run *u)
{
    const struct msg_attachment_add *msg = &u->q->message.attachment_add;
    struct msg_attachment_add_response *a = &u->q->response.attachment_add;
    struct meta_inode parent, dir;
    bool exists = false;
    uint8_t params[META_ATTACHMENT_MAX];
    struct meta_attachment_row row = {
        .mode = msg->mode, .flags = msg->flags, .name = msg->name, .path = msg->path, .uri = msg->uri};
    meta_attachment_set_ack(&row, msg->ack_mode & 3);
    int r = read_attachment_root(u, msg, &parent, &dir, &exists);
    if (r == 0)
        r = check_attachment(u, msg);
    if (r == 0)
        r = pack_params(&msg->params, params, sizeof(params), &row);
    const bool evicts = r == 0 && eviction_limit_of(&row);
    if (evicts && u->m->quotas.all.count >= subtree_share(u, bound(meta_quotas)))
        r = -CV_TABLE_FULL;
    if (r < 0 || u->dry || msg->flags & ATTACHMENT_CHECK)
        return r;
    r = ids_left(u, !exists + evicts);
    if (r == 0)
        r = put_reserve(u, NEW_NODE_ROWS + 2 + evicts,
                        (3ull + evicts) * PUT_INODE_BYTES + PUT_NAME_BYTES + META_ATTACHMENT_MAX + 64);
    if (r < 0)
        return r;
    attachment_add_put(u, &parent, &dir, exists, &row);
    if (evicts) {
        eviction_attach(u, dir.id);
        quota_put_changed(u);
    }
    u->result.inode = dir.id;
    u->result.other = row.attachment;
    a->attachment = row.attachment;
    attr_fill(u, &a->attr, &dir);
    return 0;
}

/* --- detaching --------------------------------------------------------------------------------------------------- */

/* Leaves an empty directory with the rights of the attachment's top. The next attachment at this path takes it over. */
static void leave_top(struct run *u, struct meta_inode *parent, struct text name, const struct meta_inode *top)
{
    struct meta_inode dir;
    put_new_node(u, parent, &(struct new_node){.name = name, .mode = top->mode}, &dir);
    dir.mode = top->mode;
    dir.uid = top->uid;
    dir.gid = top->gid;
    dir.acl = top->acl;
    dir.default_acl = top->default_acl;
    put_inode(u, &dir);
    put_op(u, REDO_mkdir, dir.id, parent->id, 0);
}

int op_attachment_remove(struct run *u)
{
    const struct msg_attachment_remove *msg = &u->q->message.attachment_remove;
    struct meta_inode parent, dir;
    uint8_t key[META_KEY_MAX];
    const struct registry_row *k = registry_find(&u->m->attachments, msg->attachment);
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (msg->flags & ~(uint32_t)ATTACHMENT_FORCE)
        return -EINVAL;
    if (k)
        depend_on_batch(u, k->batch);
    if (!k || !k->now)
        return -ENOENT;
    bool unsaved =
        writeback_is_on(u, msg->attachment) ? writeback_has_pending(u, msg->attachment) : k->attachment.written;
    if (unsaved && !(msg->flags & ATTACHMENT_FORCE))
        return -CV_DIRTY;
    if ((writeback_has_fences(u, msg->attachment) || writeback_may_keep_copies(u, msg->attachment)) &&
        !(msg->flags & ATTACHMENT_FORCE))
        /* Do not detach yet: requests may still reach the store, or copies remain at staging keys. A later attachment
         * of this store would know of neither. */
        return -CV_STORE_WORKS;
    int r = writeback_is_on(u, msg->attachment) && !(msg->flags & ATTACHMENT_FORCE)
                ? trash_has_entries(u, msg->attachment)
                : 0;
    if (r != 0) /* refuse while the trash has files, or the bucket would keep their objects for ever */
        return r < 0 ? r : -ENOTEMPTY;
    r = read_inode(u, k->attachment.inode, &dir);
    if (r == 0)
        r = read_inode(u, dir.parent, &parent);
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_FORMAT : r;
    if (u->dry)
        return 0;
    const bool leaves = k->attachment.mode != ATTACHMENT_SCRATCH && restriction_is_on_top(u, &dir);
    r = ids_left(u, leaves)
            ?: put_reserve(u, 4 + DROP_LINK_ROWS + NEW_NODE_ROWS, 5 * PUT_INODE_BYTES + 4 * PUT_NAME_BYTES);
    if (r < 0)
        return r;
    put_op(u, REDO_attachment_remove, dir.id, msg->attachment, 0);
    directory_changed(u, &parent, -1, -1);
    put_name(u, parent.id, k->attachment.name, 0, 0);
    notice_name_removed(u, parent.id, k->attachment.name, dir.id);
    put_inode(u, &parent);
    int left = drop_link(u, &dir);
    put_op(u, REDO_rmdir, dir.id, parent.id, (uint64_t)left);
    if (leaves)
        leave_top(u, &parent, k->attachment.name, &dir);
    writeback_detached(u, msg->attachment);
    put_no_row(u, META_TABLE_attachment, key_of(key, meta_key_attachment(msg->attachment, key))); /* This frees k. */
    u->result.inode = dir.id;
    return 0;
}

/* --- changing ---------------------------------------------------------------------------------------------------- */

int op_attachment_set(struct run *u)
{
    const struct msg_attachment_set *msg = &u->q->message.attachment_set;
    const struct registry_row *k = registry_find(&u->m->attachments, msg->attachment);
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (k)
        depend_on_batch(u, k->batch);
    if (!k || !k->now)
        return -ENOENT;
    int r = msg->ack_mode > ATTACHMENT_ACK_APPLIED ? -EINVAL : 0;
    if (r < 0 || u->dry || meta_attachment_ack(&k->attachment) == msg->ack_mode)
        return r;
    r = put_reserve(u, 1, META_ATTACHMENT_MAX + 16);
    if (r < 0)
        return r;
    /* A shallow copy is safe: its strings are read before the row is replaced. */
    struct meta_attachment_row row = k->attachment;
    meta_attachment_set_ack(&row, msg->ack_mode);
    put_op(u, REDO_attachment_set, row.inode, row.attachment, msg->ack_mode);
    put_attachment(u, &row);
    return 0;
}

static bool are_for_scratch(const struct wire_list *params)
{
    rec_for_each (attachment_param, p, params)
        if (!attachment_is_scratch_param(p.name))
            return false;
    return params->count;
}

static int update_params(struct run *u, const struct msg_attachment_update *msg, uint8_t *p, uint32_t capacity,
                         struct meta_attachment_row *row)
{
    struct buf texts cleanup(buf_fini) = {};
    struct wire_list all;
    if (msg->flags & ~(uint32_t)(ATTACHMENT_CHECK | ATTACHMENT_WRITABLE | ATTACHMENT_WRITEBACK) ||
        (row->mode == ATTACHMENT_SCRATCH && !are_for_scratch(&msg->params)))
        return -EINVAL;
    int r = access_change(u, msg, row) ?: meta_params_merge(row, &msg->params, &texts, &all);
    if (r == 0 && all.count > META_PARAMS_MAX)
        r = -E2BIG;
    return r < 0 ? r : pack_params(&all, p, capacity, row);
}

/* Are the parameters and flags equal? The order of parameters does not matter. */
static bool same_params(const struct meta_attachment_row *a, const struct meta_attachment_row *b)
{
    struct rec_attachment_param p, q;
    uint32_t common = 0;
    for (struct text of_a = a->params; meta_param_next(&of_a, &p.name, &p.value);)
        for (struct text of_b = b->params; meta_param_next(&of_b, &q.name, &q.value);)
            common += text_equal(p.name, q.name) && text_equal(p.value, q.value);
    return common == a->param_count && common == b->param_count && a->flags == b->flags;
}

int op_attachment_update(struct run *u)
{
    const struct msg_attachment_update *msg = &u->q->message.attachment_update;
    const struct registry_row *k = registry_find(&u->m->attachments, msg->attachment);
    uint8_t params[META_ATTACHMENT_MAX];
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (k)
        depend_on_batch(u, k->batch);
    if (!k || !k->now)
        return -ENOENT;
    if (msg->freezes)
        return freeze_step(u, &k->attachment);
    /* A shallow copy is safe: its strings are read before the row is replaced. */
    struct meta_attachment_row row = k->attachment;
    struct meta_inode dir;
    int r = update_params(u, msg, params, sizeof(params), &row);
    /* Refuse to turn eviction on later, since the attachment's existing files were meant to stay. */
    if (r == 0 && eviction_limit_of(&row) && !eviction_limit_of(&k->attachment))
        r = -EINVAL;
    if (r == 0)
        r = read_inode(u, row.inode, &dir);
    u->q->response.attachment_update.same = r == 0 && same_params(&row, &k->attachment);
    if (r < 0 || u->dry || msg->flags & ATTACHMENT_CHECK || u->q->response.attachment_update.same)
        return r;
    r = put_reserve(u, 3, META_ATTACHMENT_MAX + PUT_INODE_BYTES + META_COUNTERS_MAX + 32);
    if (r < 0)
        return r;
    if (take_owner(&row, &dir)) {
        dir.ctime_ns = (int64_t)date_of(u);
        put_inode(u, &dir);
    }
    put_op(u, REDO_attachment_set, row.inode, row.attachment, meta_attachment_ack(&row));
    const bool had_writeback = writeback_is_on(u, row.attachment);
    put_attachment(u, &row);
    if (!had_writeback)
        writeback_attached(u, row.attachment);
    return 0;
}

/* --- listing ----------------------------------------------------------------------------------------------------- */

static int list_attachment(struct buf *to, struct buf *params, const struct meta_attachment_row *row)
{
    struct text left = row->params;
    struct rec_attachment_param p;
    struct rec_attachment rec = {.attachment = row->attachment,
                                 .inode = row->inode,
                                 .path = row->path,
                                 .uri = row->uri,
                                 .mode = row->mode,
                                 .flags = row->flags & (ATTACHMENT_WRITABLE | ATTACHMENT_CHECK | ATTACHMENT_FORCE |
                                                        ATTACHMENT_WRITEBACK | ATTACHMENT_TRASH_IN_CACHE),
                                 .created_ns = row->created_ns,
                                 .freeze = meta_freeze_of(row),
                                 .ack_mode = meta_attachment_ack(row)};
    int r = 0;
    params->n = 0;
    while (r == 0 && meta_param_next(&left, &p.name, &p.value))
        r = rec_attachment_param_append(params, &p);
    rec.params = wire_list_of(params, row->param_count);
    return r < 0 ? r : rec_attachment_append(to, &rec);
}

static int list_shown(struct run *u, struct buf *params, const struct meta_attachment_row *row)
{
    struct meta_attachment_row shown = *row;
    struct buf uri cleanup(buf_fini) = {};
    if (row->freeze_state && !(u->q->message.head.flags & OP_KNOWS_FROZEN)) {
        if (buf_printf(&uri, FROZEN_SCHEME_PREFIX TEXT_FMT, TEXT_ARG(row->uri)) < 0)
            return -ENOMEM;
        shown.uri = key_of(uri.p, (uint32_t)uri.n);
    }
    return list_attachment(&u->q->data, params, &shown);
}

static int list_hidden(struct buf *to, struct buf *params, const struct meta_attachment_row *row)
{
    struct buf uri cleanup(buf_fini) = {}, account cleanup(buf_fini) = {};
    struct text left = row->params, name, value;
    int r = url_hide(row->uri, &uri);
    while (r == 0 && meta_param_next(&left, &name, &value))
        if (text_equal(name, TEXT("account")))
            r = url_hide(value, &account);
    params->n = 0;
    if (r == 0 && account.n)
        r = rec_attachment_param_append(
            params, &(struct rec_attachment_param){TEXT("account"), key_of(account.p, (uint32_t)account.n)});
    const struct rec_attachment rec = {.uri = key_of(uri.p, (uint32_t)uri.n),
                                       .mode = ATTACHMENT_FS,
                                       .flags = ATTACHMENT_WRITEBACK,
                                       .params = wire_list_of(params, account.n > 0)};
    return r < 0 ? r : rec_attachment_append(to, &rec);
}

int op_attachment_list(struct run *u)
{
    struct msg_attachment_list_response *a = &u->q->response.attachment_list;
    struct buf params cleanup(buf_fini) = {};
    const struct registry *k = &u->m->attachments;
    uint32_t n = 0;
    int r = 0;
    for (uint32_t i = 0; i < k->count && r == 0; i++) {
        depend_on_batch(u, k->rows[i]->batch);
        int shown = k->rows[i]->now ? subtree_meets(u, k->rows[i]->attachment.inode) : 0;
        r = min(shown, 0);
        const struct meta_attachment_row *row = &k->rows[i]->attachment;
        const bool hidden = !shown && k->rows[i]->now && u->q->message.head.flags & OP_WITH_HIDDEN &&
                            row->mode == ATTACHMENT_FS && row->flags & ATTACHMENT_WRITEBACK;
        if (shown < 1 && !hidden)
            continue;
        r = hidden ? list_hidden(&u->q->data, &params, row) : list_shown(u, &params, row);
        n++;
    }
    a->attachments = wire_list_of(&u->q->data, n);
    return r;
}

/* --- workers ----------------------------------------------------------------------------------------------------- */

/*
 * Removes a worker's row. A temporary worker that has gone leaves no row, so any number of them may come and go. If it
 * returns, it is new.
 */
static int forget_worker(struct run *u, const struct registry_row *k, uint64_t worker)
{
    uint8_t key[META_KEY_MAX];
    if (!k || !k->now)
        return 0;
    depend_on_batch(u, k->batch);
    int r = u->dry ? 0 : put_reserve(u, 1, META_WORKER_MAX + 16);
    if (r < 0 || u->dry)
        return r;
    put_no_row(u, META_TABLE_worker, key_of(key, meta_key_id(META_TABLE_worker, worker, key)));
    put_op(u, REDO_worker, worker, WORKER_REMOVED, 0);
    return 0;
}

int inner_worker(struct run *u)
{
    const struct meta_worker_row *w = u->q->worker;
    uint8_t key[META_KEY_MAX], value[META_WORKER_MAX];
    if (!w || !w->worker || w->address.n > META_NAME_MAX || w->socket.n > META_NAME_MAX || w->host.n > META_NAME_MAX ||
        w->boot.n > META_NAME_MAX)
        return -EINVAL;
    const struct registry_row *k = registry_find(&u->m->workers, w->worker);
    if (w->duty == WORKER_REMOVED)
        return forget_worker(u, k, w->worker);
    if (!k && u->m->workers.count >= META_WORKERS_MAX)
        return -ENOSPC;
    struct meta_worker_row row = *w;
    row.duty = meta_worker_duty(u->m, w->worker); /* only an administrator changes a worker's duty */
    uint32_t n = meta_worker_encode(&row, value);
    if (k)
        depend_on_batch(u, k->batch);
    if (u->dry || (k && k->now && k->now_n == n && memcmp(k->now, value, n) == 0))
        return 0;
    int r = put_reserve(u, 1, META_WORKER_MAX + 16);
    if (r < 0)
        return r;
    put_row(u, META_TABLE_worker, key_of(key, meta_key_id(META_TABLE_worker, w->worker, key)), key_of(value, n));
    put_op(u, REDO_worker, w->worker, row.duty, w->in);
    return 0;
}
