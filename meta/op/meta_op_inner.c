/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that open and close sessions, and the master's own requests that create the root, reserve inode ids and
 * purge orphans.
 */
#include <errno.h>

#include "meta/lease/meta_catalog.h"
#include "meta/step/meta_quota.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"

#define PURGE_ROWS  1000u
#define PURGE_PAGE  64u
#define PURGE_NAMES 250u

/* --- sessions ---------------------------------------------------------------------------------------------------- */

int op_session_open(struct run *u)
{
    const struct msg_session_open *msg = &u->q->message.session_open;
    struct msg_session_open_response *a = &u->q->response.session_open;
    if (msg->host.n > META_NAME_MAX || msg->program.n > META_NAME_MAX || msg->mount_point.n > META_NAME_MAX)
        return -EINVAL;
    if (!u->m->has_root)
        return -CV_NOT_FORMATTED;
    if (u->dry)
        return 0;
    int r = ids_left(u, 1);
    if (r == 0)
        r = put_reserve(u, 1, SESSION_ROW_MAX + 16);
    if (r < 0)
        return r;
    uint32_t slots = msg->slots ? min(msg->slots, u->m->options.slots) : u->m->options.slots;
    const struct meta_session_row row = {.slots = slots,
                                         .pid = msg->pid,
                                         .opened_ns = date_of(u),
                                         .host = msg->host,
                                         .program = msg->program,
                                         .mount_point = msg->mount_point,
                                         .caches = msg->caches != 0,
                                         .holder = u->q->rights.holder};
    uint64_t id = id_take(u);
    put_session(u, id, &row);
    put_op(u, REDO_session_open, id, 0, 0);
    /* A new mount references no directory yet, so it counts as having answered all queries about directories. */
    session_find(&u->m->sessions, id)->held_stamp = u->m->forgetting.mounted.stamp;
    a->session = id;
    a->slots = slots;
    a->lease_ms = u->m->options.lease_ms;
    return 0;
}

/* Remove the rows of the session and of its slots. Its handles close when that is committed. */
int end_session(struct run *u, uint64_t id)
{
    struct meta *m = u->m;
    uint8_t key[META_KEY_MAX];
    struct session *s = session_find(&m->sessions, id);
    if (s)
        depend_on_batch(u, s->batch);
    if (!s || !s->now_open)
        return id && id < max(m->next_id, m->id_limit) ? -CV_SESSION_ENDED : -CV_SESSION_UNKNOWN;
    if (u->dry)
        return 0;
    uint32_t slots = s->slot_count + SESSION_EXTRA_SLOTS;
    int r = put_reserve(u, slots + 1, (slots + 1) * 16ull);
    if (r < 0)
        return r;
    for (uint32_t i = 0; i < slots; i++)
        if (s->slots[i])
            put_no_row(u, META_TABLE_slot, key_of(key, meta_key_slot(id, i, key)));
    put_no_row(u, META_TABLE_session, key_of(key, meta_key_id(META_TABLE_session, id, key)));
    put_op(u, REDO_session_close, id, 0, 0);
    return 0;
}

int op_session_close(struct run *u)
{
    return end_session(u, u->q->message.session_close.session);
}

int op_evict(struct run *u)
{
    const uint64_t session = u->q->message.evict.session;
    int r = !is_root(&u->q->caller) ? -EPERM : session == u->q->caller.session ? -EINVAL : end_session(u, session);
    /* Return -ENOENT for a missing session, so that the caller does not take the error to be about its own session. */
    return r == -CV_SESSION_ENDED || r == -CV_SESSION_UNKNOWN ? -ENOENT : r;
}

int inner_end_session(struct run *u)
{
    return end_session(u, u->q->arg);
}

/* --- formatting, restores and ids -------------------------------------------------------------------------------- */

int inner_format(struct run *u)
{
    struct meta *m = u->m;
    if (m->has_root)
        return -EEXIST;
    if (u->dry)
        return 0;
    int r = record_reserve(u, 3, PUT_INODE_BYTES);
    if (r < 0)
        return r;
    if (m->options.notes_birth)
        record_write(u, RECORD_REPLICAS, TEXT(DEFAULT_KEY), TEXT(""));
    struct meta_inode root = {.id = META_ROOT, .mode = S_IFDIR | 0755, .nlink = 2, .parent = META_ROOT, .change = 1};
    root.mtime_ns = root.atime_ns = root.ctime_ns = root.btime_ns = (int64_t)date_of(u);
    put_inode(u, &root);
    tree_set_complete(&m->tree, META_ROOT, true);
    put_op(u, REDO_format, META_ROOT, u->q->arg, 0);
    /* Start above the ids of earlier incarnations, which may have had a namespace that this log knows nothing of. */
    m->next_id = m->id_requested = max(max(m->id_requested, m->next_id), incarnation_base((uint32_t)u->q->arg));
    put_grant(u);
    m->now = (struct totals){.inodes = 1, .directories = 1};
    m->incarnation = (uint32_t)u->q->arg;
    m->level = m->options.level_max;
    m->has_root = true;
    return 0;
}

/* Begin a new incarnation, after a restore. The backup lacks later changes, so skip all ids that they may have used.
 * next_epoch() does the same for epochs. */
int inner_incarnation(struct run *u)
{
    struct meta *m = u->m;
    uint8_t key[4], value[16];
    if (u->dry || u->q->arg <= m->incarnation)
        return 0;
    int r = put_reserve(u, 2, 64);
    if (r < 0)
        return r;
    uint64_t steps = u->q->arg - m->incarnation;
    m->incarnation = (uint32_t)u->q->arg;
    m->next_id = max(m->id_requested, m->next_id) + steps * INCARNATION_STEP;
    put_grant(u);
    put_row(u, META_TABLE_grant, key_of(key, meta_key_grant(1, key)),
            key_of(value, meta_limit_encode(m->attachment_next + (steps << 16), value)));
    return 0;
}

int inner_grant(struct run *u)
{
    struct meta *m = u->m;
    if (u->dry || !m->leading || m->id_requested - m->next_id >= m->options.id_grant / 2)
        return 0;
    int r = put_reserve(u, 1, 64);
    if (r == 0)
        put_grant(u);
    return r;
}

/* --- orphans ----------------------------------------------------------------------------------------------------- */

/* Find orphans nobody holds open, a page at a time. */
static int purge_walk(struct run *u)
{
    struct meta *m = u->m;
    struct scan s;
    struct text k, value;
    uint8_t key[META_KEY_MAX];
    uint64_t last = 0;
    uint32_t found = 0;
    int r = scan_init(&s, u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, m->purge_cursor, key)), 1,
                      PURGE_PAGE, true);
    while (r == 0 && found < PURGE_PAGE && (r = scan_next(&s, &k, &value)) == 0) {
        last = get_be64(k.p + 1);
        found++;
        if (!u->dry && !handle_any(&m->sessions, last))
            purge_wanted(m, last);
    }
    scan_fini(&s);
    if (r == -CV_NOT_PREPARED && found)
        r = 0;
    if (r < 0 && r != -ENODATA)
        return r;
    if (!u->dry) {
        m->purge_scan = r != -ENODATA;
        m->purge_cursor = m->purge_scan ? last + 1 : 0;
    }
    return 0;
}

/* Count, or with `remove` remove, up to *left rows with this prefix. Each one is subtracted from *left. */
static int purge_rows(struct run *u, enum meta_table table, struct text prefix, bool remove, uint32_t *left)
{
    struct scan s;
    struct text k, value;
    int r = scan_init(&s, u, table, prefix, prefix.n, PURGE_ROWS, true);
    while (r == 0 && *left && (r = scan_next(&s, &k, &value)) == 0) {
        uint8_t key[META_KEY_MAX];
        memcpy(key, k.p, k.n);
        if (remove)
            put_no_row(u, table, key_of(key, k.n));
        --*left;
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

static int purge_content(struct run *u, const struct meta_inode *i, bool remove, uint32_t *left)
{
    uint8_t key[META_KEY_MAX];
    int r = 0;
    *left = PURGE_ROWS;
    if (i->flags & INODE_HAS_EXTENTS)
        r = purge_rows(u, META_TABLE_extent, key_of(key, meta_key_inode(i->id, key)), remove, left);
    if (r == 0 && i->xattr_count)
        r = purge_rows(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, (struct text){}, key)), remove, left);
    uint32_t prefix_n = writeback_leftovers(u, i, key);
    if (r == 0 && prefix_n)
        r = purge_rows(u, META_TABLE_writeback, key_of(key, prefix_n), remove, left);
    return r;
}

static void purge_inode(struct run *u, const struct meta_inode *i)
{
    struct meta *m = u->m;
    uint8_t key[META_KEY_MAX];
    if (i->flags & INODE_HAS_INLINE)
        put_no_row(u, META_TABLE_inline, key_of(key, meta_key_id(META_TABLE_inline, i->id, key)));
    put_no_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)));
    put_no_inode(u, i);
    m->now.inodes--;
    m->now.directories -= S_ISDIR(i->mode);
    m->now.bytes -= i->size;
    m->now.orphans--;
}

/* --- detached directories that still have names ------------------------------------------------------------------ */

struct purge_step {
    uint32_t names;
    uint64_t bytes; /* the size of the rows to put */
    char last[META_NAME_MAX];
    uint32_t last_n;
};

static void purge_name(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *child)
{
    put_name(u, dir->id, name, 0, 0);
    if (!child->id)
        return;
    int left = drop_link(u, child);
    put_op(u, S_ISDIR(child->mode) ? REDO_rmdir : REDO_unlink, child->id, dir->id, (uint64_t)left);
}

/* Read, or with `remove` remove, the next names of an orphan directory. Its subdirectories become orphans. */
static int purge_names(struct run *u, const struct meta_inode *dir, bool remove, struct purge_step *step)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    struct meta_inode child;
    int missing = 0;
    *step = (struct purge_step){};
    struct text from = bookmark_get(&u->m->bookmarks, dir->id);
    /* Cut the bookmark to one name, since remove_below may have left a whole path. */
    from.n = min(from.n, (uint32_t)META_NAME_MAX);
    const uint32_t from_n = meta_key_dentry(dir->id, from, key);
    int r = scan_init(&s, u, META_TABLE_dentry, key_of(key, from_n), 8, PURGE_NAMES + 1, false);
    while (r == 0 && step->names < PURGE_NAMES && (r = scan_next(&s, &k, &value)) == 0) {
        uint32_t mark = texts_mark(u);
        r = meta_dentry_decode(value, &d);
        step->last_n = k.n - 8;
        memcpy(step->last, k.p + 8, step->last_n);
        if (r == 0)
            r = read_inode(u, d.child, &child);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        if (r == -ENOENT)
            child = (struct meta_inode){}; /* a dangling name is damage, but has to be removed too */
        if (r == -CV_NOT_PREPARED || r == -ENOENT)
            r = 0;
        if (r == 0 && remove)
            purge_name(u, dir, (struct text){step->last, step->last_n}, &child);
        step->names++;
        step->bytes += 512ull + 2 * META_NAME_MAX + (missing ? 0 : inode_text_bytes(&child));
        texts_release(u, mark);
    }
    scan_fini(&s);
    if (r == -ENODATA)
        r = 0;
    return r < 0 ? r : missing;
}

static int purge_directory(struct run *u, struct meta_inode *dir)
{
    struct purge_step step;
    int r = purge_names(u, dir, false, &step);
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, step.names * (1 + DROP_LINK_ROWS) + 1, step.bytes + PUT_INODE_BYTES);
    if (r == 0)
        r = put_reserve_ops(u, step.names + 1);
    if (r < 0)
        return r;
    r = purge_names(u, dir, true, &step);
    assert(r == 0);
    const bool at_end = step.names < PURGE_NAMES,
               read_everything = at_end && !bookmark_get(&u->m->bookmarks, dir->id).n;
    dir->entries = read_everything ? 0 : dir->entries - min(dir->entries, (uint64_t)step.names);
    bookmark_set(&u->m->bookmarks, dir->id, (struct text){step.last, at_end || !dir->entries ? 0 : step.last_n});
    dir->change++;
    put_inode(u, dir);
    put_op(u, REDO_purge, dir->id, 0, 1);
    purge_wanted(u->m, dir->id);
    return 0;
}

int inner_purge(struct run *u)
{
    struct meta *m = u->m;
    struct meta_inode i;
    uint32_t left;
    if (!u->q->arg)
        return purge_walk(u);
    int r = read_inode(u, u->q->arg, &i);
    if (r == -ENOENT || (r == 0 && (!(i.flags & INODE_ORPHAN) || eviction_leaves_to_silent(m, &i))))
        return 0;
    if (r == 0 && i.trashed_ns)
        return quota_release(u, &i);
    if (r == 0 && S_ISDIR(i.mode) && i.entries)
        return purge_directory(u, &i);
    if (r == 0 && (catalog_keeps_orphan(u, &i) || (r = writeback_keeps_orphan(u, &i)) > 0))
        return quota_release(u, &i);
    if (r == 0)
        r = purge_content(u, &i, false, &left);
    if (r < 0 || u->dry)
        return r;
    if (handle_any(&m->sessions, i.id))
        return -EBUSY;
    r = put_reserve(u, PURGE_ROWS - left + 4, (PURGE_ROWS - left + 4ull) * META_KEY_MAX);
    if (r < 0)
        return r;
    r = purge_content(u, &i, true, &left);
    assert(r == 0);
    if (left)
        purge_inode(u, &i);
    else
        purge_wanted(m, i.id);
    put_op(u, REDO_purge, i.id, i.base_version || i.epoch, !left);
    return 0;
}
