/* SPDX-License-Identifier: Apache-2.0 */
/* What users ask of the mirror: its counts, the inodes that differ, one inode now, and cv sync pause, resume and retry. */
#include "meta/op/meta_op.h"
#include "meta/mirror/mirror_item.h"

#include "base/bound.h"

#define PAGE_MAX 128u

static bool is_callers(const struct mirror_item *t)
{
    return is_root(&t->u->q->caller) || t->u->q->caller.uid == t->inode.uid;
}

static void depend_on_tally(struct run *u, uint32_t mount)
{
    const struct kept_row *k = kept_find(&u->m->tallies, mount);
    if (k)
        see_depend(u, k->batch);
}

static int hurry(struct mirror_item *t, uint32_t marks)
{
    int r = t->u->dry ? 0 : mirror_item_reserve(t->u, 0);
    if (r < 0 || t->u->dry)
        return r;
    t->inode.mirror_flags |= marks;
    mirror_item_hurry(t);
    return 0;
}

int op_mirror_wait(struct run *u)
{
    const struct msg_mirror_wait *msg = &u->q->message.mirror_wait;
    struct msg_mirror_wait_answer *a = &u->q->answer.mirror_wait;
    struct mirror_item t;
    int r = see_inode(u, msg->inode, &t.inode);
    a->done = r == -ENOENT;
    if (r < 0)
        return a->done ? 0 : r;
    if (!mirror_is_on(u, t.inode.mount))
        return -ENODATA;
    const struct meta_mirror_tally tally = mirror_tally(u, t.inode.mount);
    u->q->hold_ms = 0;
    a->progress = tally.uploaded + tally.copied + tally.deleted + tally.sent_bytes;
    a->done = !t.inode.mirror_due_ns || t.inode.mirror_flags & MARK_SAVED;
    if (a->done)
        return 0;
    r = mirror_item_see(&t, u, msg->inode);
    if (r < 0)
        return r;
    a->progress += t.row.done_bytes;
    if (msg->flags & MIRROR_HURRY)
        return hurry(&t, MARK_URGENT);
    a->error = mirror_paused(u, &tally) ? CV_SYNC_PAUSED : t.row.error;
    u->q->hold_ms = a->error ? 0 : META_HOLD_MS;
    r = t.row.error && t.row.message.n && is_callers(&t) ? buf_append(&u->q->data, t.row.message.p, t.row.message.n)
                                                         : 0;
    a->message = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    return r;
}

int op_mirror_status(struct run *u)
{
    struct msg_mirror_status_answer *a = &u->q->answer.mirror_status;
    uint32_t count = 0;
    int r = 0;
    for (uint32_t n = 0; n < u->m->mounts.count && r == 0; n++) {
        const struct kept_row *k = u->m->mounts.rows[n];
        if (!mirror_is_on(u, (uint32_t)k->id))
            continue;
        const struct meta_mirror_tally t = mirror_tally(u, k->mount.mount);
        const struct rec_mirror_mount m = {
            .mount = k->mount.mount,
            .path = k->mount.path,
            .uri = k->mount.uri,
            .paused = mirror_paused(u, &t),
            .pending = t.pending,
            .pending_bytes = t.pending_bytes,
            .blocked = t.blocked,
            .uploaded = t.uploaded,
            .uploaded_bytes = t.uploaded_bytes,
            .sent_bytes = t.sent_bytes,
            .copied = t.copied,
            .deleted = t.deleted,
            .spared = t.spared,
            .max_dirty_bytes = k->mirror.max_dirty_bytes,
            .max_dirty_age_ms = k->mirror.max_dirty_age_ms,
        };
        depend_on_tally(u, m.mount);
        r = rec_mirror_mount_append(&u->q->data, &m);
        count++;
    }
    a->mounts = wire_list_of(&u->q->data, count);
    a->now_ns = u->m->time_ns;
    return r;
}

static enum mirror_state state_of(const struct mirror_item *t)
{
    if (t->row.error)
        return MIRROR_BLOCKED;
    if (t->row.running)
        return MIRROR_ACTIVE;
    return t->inode.nlink && mirror_has_writers(t->u, &t->inode) ? MIRROR_OPEN : MIRROR_WAITING;
}

/* Returns how many entries it appended: 1 or 0. */
static int list_one(struct run *u, uint64_t inode)
{
    struct mirror_item t;
    see_release(u, 0);
    int r = mirror_item_see(&t, u, inode);
    if (r < 0 || t.inode.mirror_flags & MARK_SAVED)
        return r;
    struct rec_mirror_entry e = {
        .inode = inode,
        .state = state_of(&t),
        .removed = !t.inode.nlink && !t.row.intent,
        .bytes = t.inode.mirror_bytes,
        .done_bytes = min(t.row.done_bytes, t.inode.mirror_bytes),
        .since_ns = t.inode.mirror_since_ns,
        .due_ns = t.inode.mirror_due_ns,
        .attempts = t.row.attempts,
        .error = t.row.error,
        .worker = t.row.worker,
        .parts = t.row.parts,
        .parts_done = t.row.parts_done,
    };
    if (is_callers(&t)) {
        const struct text names[] = {t.path, t.wanted, t.at.key, t.row.spare_key, t.row.key, t.inode.mirror_name};
        for (size_t n = 0; n < array_size(names) && !e.key.n; n++)
            e.key = names[n];
        e.message = t.row.message;
        e.upload_id = t.row.upload_id;
    }
    r = rec_mirror_entry_append(&u->q->data, &e);
    return r < 0 ? r : 1;
}

int op_mirror_list(struct run *u)
{
    const struct msg_mirror_list *msg = &u->q->message.mirror_list;
    struct msg_mirror_list_answer *a = &u->q->answer.mirror_list;
    struct mirror_place page[PAGE_MAX];
    uint32_t most = (uint32_t)min(bound(mirror_page), (uint64_t)PAGE_MAX), listed = 0;
    if (!mirror_is_on(u, msg->mount))
        return -ENOENT;
    int count = mirror_lane_see(u, msg->mount, LANE_ITEM, (struct mirror_place){0, msg->from}, most, page);
    int missing = min(count, 0);
    for (int n = 0; n < count; n++) {
        int r = list_one(u, page[n].b);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
        listed += r > 0;
    }
    a->entries = wire_list_of(&u->q->data, listed);
    a->next = count == (int)most ? page[count - 1].b + 1 : 0;
    return missing;
}

static int retry(struct run *u, const struct msg_mirror_control *msg)
{
    struct mirror_item t;
    int r = mirror_item_see(&t, u, msg->inode);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (!is_callers(&t))
        return -EPERM;
    return hurry(&t, msg->command == MIRROR_RETRY_OVERWRITE && t.row.conflict ? MARK_OVERWRITE : 0);
}

int op_mirror_control(struct run *u)
{
    const struct msg_mirror_control *msg = &u->q->message.mirror_control;
    struct meta_mirror_tally tally = mirror_tally(u, msg->mount);
    if (!mirror_is_on(u, msg->mount))
        return -ENOENT;
    switch (msg->command) {
    case MIRROR_RETRY:
    case MIRROR_RETRY_OVERWRITE: return retry(u, msg);
    case MIRROR_PAUSE: tally.paused = true; break;
    case MIRROR_RESUME: tally.paused = false, tally.incarnation = u->m->incarnation; break;
    case MIRROR_SAVE_OPEN: tally.save_open_ns = u->now_ns; break;
    default: return -EINVAL;
    }
    int r = !is_root(&u->q->caller) ? -EPERM : u->dry ? 0 : put_reserve(u, 1, META_TALLY_MAX);
    if (r < 0 || u->dry)
        return r;
    mirror_tally_put(u, msg->mount, &tally);
    put_op(u, REDO_mirror, 0, 0, true);
    return 0;
}
