/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs a request: checks its session, detects a retry by its slot, calls the operation, and stores the result.
 *
 * Exactly once: a slot stores its highest sequence and that request's result. A retry with the same sequence gets its
 * response from that result, with the current attributes. If the first execution is uncommitted, the retry waits for
 * the same batch. A lower sequence is refused.
 *
 * A request that changed nothing (an error, an open) puts no slot row, so only this leader remembers it. A new leader
 * executes its retry anew. That is sound: nothing happened the first time, and the client never saw the response. But
 * the client must close its connection to the old leader before it retries. No slot stores a "not now" response,
 * because the client retries after receiving one.
 */
#include "meta/lease/meta_delegation.h"

#include "meta/lease/meta_pause.h"
#include "meta/step/meta_provisional.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"
#include "wire/rename.h"

#define INSTALLS_EVERY 64

static int read_attr_or_gone(struct run *u, uint64_t id, struct rec_attr *ret)
{
    struct meta_inode i;
    uint32_t mark = texts_mark(u);
    int r = id ? read_inode(u, id, &i) : 0;
    texts_release(u, mark);
    if (!id)
        return 0;
    if (r == 0)
        attr_fill(u, ret, &i);
    else if (r == -ENOENT)
        ret->inode = id; /* the inode was deleted since, so the response has only its id */
    return r == -ENOENT ? 0 : r;
}

/* Read the current layout, if the file still exists. */
static int read_layout_or_gone(struct run *u, uint64_t id, struct rec_layout *ret)
{
    struct meta_inode i;
    int r = read_inode(u, id, &i);
    if (r == 0)
        r = layout_read(u, &i, 0, EXTENTS_OPEN, true, ret);
    return r == -ENOENT ? 0 : r;
}

/* Build the response to a retry from the slot's result. */
static int repeat_response(struct run *u)
{
    const struct meta_slot_row *s = &u->result;
    const union meta_message *msg = &u->q->message;
    union meta_response *a = &u->q->response;
    struct rec_attr *attr = NULL, *parent = NULL, *replaced = NULL, *new_parent = NULL;
    struct rec_layout *layout = NULL;
    uint64_t parent_id = s->other;
    switch (s->type) {
    case MSG_mkdir: attr = &a->mkdir.attr, parent = &a->mkdir.parent; break;
    case MSG_mknod: attr = &a->mknod.attr, parent = &a->mknod.parent; break;
    case MSG_symlink: attr = &a->symlink.attr, parent = &a->symlink.parent; break;
    case MSG_link: attr = &a->link.attr, parent = &a->link.parent; break;
    case MSG_publish: attr = &a->publish.attr, parent = &a->publish.parent; break;
    case MSG_unlink: attr = &a->unlink.attr, parent = &a->unlink.parent; break;
    case MSG_unlink_same: attr = &a->unlink_same.attr, parent = &a->unlink_same.parent; break;
    case MSG_rmdir: attr = &a->rmdir.attr, parent = &a->rmdir.parent; break;
    case MSG_setattr: attr = &a->setattr.attr, layout = &a->setattr.layout; break;
    case MSG_attachment_add:
        attr = &a->attachment_add.attr;
        a->attachment_add.attachment = (uint32_t)s->other;
        break;
    case MSG_rename:
        attr = &a->rename.attr, replaced = &a->rename.replaced;
        parent = &a->rename.parent, new_parent = &a->rename.new_parent;
        parent_id = msg->rename.parent;
        break;
    case MSG_job_put: a->job_put.id = s->other; break;
    case MSG_record_put: a->record_put.revision = s->other; break;
    case MSG_write_grant: return write_grant_again(u);
    case MSG_write_commit:
        attr = &a->write_commit.attr;
        a->write_commit.lease_ms = u->m->options.lease_ms;
        a->write_commit.size_limit = u->m->quotas.all.count > 0; /* a limit of 1 makes the writer query its quota */
        write_commit_again(u);
        break;
    case MSG_create:
        attr = &a->create.attr, parent = &a->create.parent;
        a->create.handle = s->handle;
        a->create.created = s->flags & 1;
        layout = &a->create.layout; /* lease_ms stays 0: the file may have lost its name since */
        break;
    case MSG_open:
        attr = &a->open.attr;
        a->open.handle = s->handle;
        layout = &a->open.layout;
        a->open.lease_ms = u->m->options.lease_ms;
        break;
    default: break;
    }
    int r = attr ? read_attr_or_gone(u, s->inode, attr) : 0, e;
    if (layout && (e = read_layout_or_gone(u, s->inode, layout)) < 0)
        r = e;
    if (parent && (e = read_attr_or_gone(u, parent_id, parent)) < 0)
        r = e;
    if (replaced && (e = read_attr_or_gone(u, s->other, replaced)) < 0)
        r = e;
    if (new_parent && (e = read_attr_or_gone(u, msg->rename.new_parent, new_parent)) < 0)
        r = e;
    if (r == 0 && s->handle && attr && attr->mode)
        r = open_again(u, s->type == MSG_create ? msg->create.flags : msg->open.flags);
    return r;
}

/* --- session and slot -------------------------------------------------------------------------------------------- */

static int read_session(struct run *u, uint64_t id, struct session **ret)
{
    struct meta *m = u->m;
    struct session *s = session_find(&m->sessions, id);
    if (s) {
        depend_on_batch(u, s->batch);
        *ret = s;
        return s->now_open && u->q->restarts >= s->restarts ? 0 : -CV_SESSION_ENDED;
    }
    return id && id < max(m->next_id, m->id_limit) ? -CV_SESSION_ENDED : -CV_SESSION_UNKNOWN;
}

/* Returns 0 for a new request, and 1 for a retry, whose first result is then in u->result. Errors: -CV_SLOT_BAD; the
 * error of the first execution. */
static int slot_check(struct run *u, const struct session *s, const struct rec_op_head *h)
{
    if (h->slot >= s->slot_count)
        return -CV_SLOT_BAD;
    const struct slot *slot = session_slot_peek(s, h->slot);
    if (!slot || h->sequence > slot->now.sequence)
        return 0;
    if (h->sequence < slot->now.sequence || slot->now.type != u->q->type)
        return -CV_SLOT_BAD;
    depend_on_batch(u, slot->batch);
    u->result = slot->now;
    u->q->replayed = true;
    return slot->error ? slot->error : 1;
}

static void slot_remember(struct run *u, struct slot *slot, const struct rec_op_head *h, int error)
{
    uint8_t key[META_KEY_MAX], value[META_SLOT_MAX];
    u->result.sequence = h->sequence;
    u->result.type = u->q->type;
    if (u->q->changed && !error) {
        uint32_t n = meta_slot_encode(&u->result, value);
        put_row(u, META_TABLE_slot, key_of(key, meta_key_slot(u->q->caller.session, h->slot, key)), key_of(value, n));
        return;
    }
    slot->now = u->result;
    slot->error = error;
    slot->batch = u->q->depends ? (uint32_t)u->q->depends : (uint32_t)u->m->batch_committed;
}

/* Must the daemon fetch a row, query a store or await a recall, and then run the request again? */
static bool must_run_again(int r)
{
    return r == -CV_NOT_PREPARED || r == -CV_NOT_LISTED || r == -CV_OWNED;
}

static bool waits_for_store(int r)
{
    return r == -CV_STORE_FIRST || r == -CV_STORE_WORKS;
}

/* Is the result final, so that the slot stores it? After "not now", the client retries with the same sequence. That
 * includes CV_NO_SPACE, when no worker takes data: clients get CV_NO_WORKER, and retry until one does. */
static bool is_outcome(int r)
{
    return !must_run_again(r) && r != -CV_BUSY && r != -CV_NO_SPACE && r != -CV_TOO_MUCH_UNSAVED && r != -ENOMEM &&
           r != -RENAME_SYNC_FIRST && r != -ETXTBSY && !waits_for_store(r);
}

static bool grows_namespace(const struct meta_request *q)
{
    switch (q->type) {
    case MSG_mkdir:
    case MSG_mknod:
    case MSG_symlink:
    case MSG_publish:
    case MSG_link:
    case MSG_create:
    case MSG_setxattr:
    case MSG_write_grant:
    case MSG_attachment_add: return true;
    default: return false;
    }
}

static int run_once(struct run *u, struct session *s)
{
    const struct rec_op_head *h = &u->q->message.head;
    struct slot *slot;
    int r = slot_check(u, s, h);
    if (r == 1)
        return repeat_response(u);
    if (r < 0)
        return r;
    if (!u->dry && ((r = session_slot(s, h->slot, &slot)) < 0 || (r = provisional_begin(u, s)) < 0))
        return r;
    r = u->m->full && grows_namespace(u->q) ? -ENOSPC : u->q->op->run(u);
    if (!u->dry && r == 0)
        provisional_end(u, s);
    if (!u->dry && is_outcome(r))
        slot_remember(u, slot, h, r);
    if (!u->dry && (is_outcome(r) || u->paused))
        pause_follow_request(u, slot);
    return r;
}

static int run_request(struct run *u)
{
    struct meta_request *q = u->q;
    struct session *s = NULL;
    int refused = q->rights.confined ? subtree_check_sessions(u) : 0;
    if (refused < 0 || (refused = subtree_check_message(u, q->type)) < 0)
        return refused;
    if (!q->op->has_head)
        return q->op->run(u);
    if (!u->m->has_root)
        return -CV_NOT_FORMATTED;
    if ((refused = provisional_admit(u, session_find(&u->m->sessions, q->caller.session))) < 0)
        return refused;
    if (delegation_must_wait_for_all(u))
        return -CV_OWNED;
    if (q->op->once == META_ONCE_ADMIN && !q->caller.session)
        return q->op->run(u);
    if (q->caller.session || q->op_class == META_APPLIER) {
        int r = read_session(u, q->caller.session, &s);
        if (r < 0)
            return r;
    }
    if (q->op->once == META_ONCE || q->op->once == META_ONCE_ADMIN ||
        (q->op->once == META_ONCE_MAYBE && q->message.head.sequence))
        return q->message.head.sequence ? run_once(u, s) : -CV_SLOT_BAD;
    return q->op->run(u);
}

static void run_begin(struct run *u)
{
    struct meta_request *q = u->q;
    need_check(u->m, q);
    q->error = 0;
    q->depends = 0;
    q->changed = q->replayed = false;
    q->texts_used = 0;
    q->acks = 0;
    q->attachment = 0;
    q->data.n = 0;
    q->provision = (struct rec_provision){};
    q->barrier = (struct lease_barrier){.called = {q->barrier.called.p, 0, q->barrier.called.capacity}};
    memset(&q->response, 0, sizeof(q->response));
}

/* Returns the error to send. CV_BUSY replaces the temporary errors that a client may not know, since all clients retry
 * after it. */
static int error_for_client(const struct meta_request *q, int r)
{
    return r == -CV_REPLAYS_AWAITED || (waits_for_store(r) && !(q->message.head.flags & OP_PATIENT)) ? -CV_BUSY : r;
}

/* Has the request needed a row that the tree caches: an inode or a name? */
static bool needs_rows_of_tree(const struct meta_request *q)
{
    for (uint32_t i = 0; i < q->need_count; i++)
        if (q->needs[i].table == META_TABLE_inode || q->needs[i].table == META_TABLE_dentry)
            return true;
    return false;
}

/* Is the request typical of a bulk read? Training epochs and scans read each of millions of files once in a while. */
static bool is_part_of_bulk_read(const struct meta_request *q)
{
    switch (q->type) {
    case MSG_lookup: return q->message.lookup.single;
    case MSG_open:
    case MSG_catalog_page:
    case MSG_catalog_renew:
    case MSG_capability:
    case MSG_origin:
    case MSG_blocks_check: return true;
    default: return false;
    }
}

/* Should the request's fetched rows stay out of the master's cache? In a full cache, the rows of bulk reads would only
 * replace each other, and occupy the apply thread for each sample. A few such requests still cache theirs, so that
 * directories and hot files get into memory. */
static bool skips_install(const struct meta *m, const struct meta_request *q)
{
    return !needs_rows_of_tree(q) ||
           (is_part_of_bulk_read(q) && tree_is_full(&m->tree) && hash_u64(q->as_of_ns) % INSTALLS_EVERY);
}

/* --- entry points ------------------------------------------------------------------------------------------------ */

int meta_read(const struct meta *m, struct meta_request *q)
{
    assert(q->op_class == META_READ);
    struct run u = {.m = (struct meta *)(uintptr_t)m, .q = q, .dry = true};
    run_begin(&u);
    int r = run_request(&u);
    if (must_run_again(r))
        return r;
    if (q->type == MSG_open && !q->response.open.single.count) {
        q->op_class = META_APPLIER; /* this run has already prepared the request for the apply thread */
        return 0;
    }
    q->error = r == -CV_REPLAYS_AWAITED ? -CV_BUSY : r;
    q->skips_install = skips_install(m, q);
    if (r == 0)
        notice_names_shown(&u);
    provisional_read(&u);
    return 0;
}

int meta_prepare(const struct meta *m, struct meta_request *q)
{
    assert(q->op_class == META_APPLIER);
    struct run u = {.m = (struct meta *)(uintptr_t)m, .q = q, .dry = true};
    run_begin(&u);
    int r = run_request(&u);
    return must_run_again(r) ? r : 0; /* the apply thread reports any other error */
}

int meta_check_subtree(const struct meta *m, struct meta_request *q)
{
    struct run u = {.m = (struct meta *)(uintptr_t)m, .q = q, .dry = true};
    run_begin(&u);
    return subtree_check_message(&u, q->type);
}

int meta_execute(struct meta *m, struct meta_request *q, uint64_t wall_ns)
{
    assert(q->op_class == META_APPLIER);
    struct run u = {.m = m, .q = q, .now_ns = max(wall_ns, m->time_ns + 1), .first_id = m->next_id};
    run_begin(&u);
    if (q->need_count)
        meta_install(m, q);
    int r = run_request(&u);
    quota_put_changed(&u);
    if (r == -CV_NOT_PREPARED) {
        q->prepares++;
        m->prepare_again++;
    }
    if (must_run_again(r) || r == -CV_BUSY)
        return r;
    assert(r == 0 || !q->changed || q->op->type == 0 || u.has_met_vacant || writeback_goes_first(&u, q->attachment));
    q->error = error_for_client(q, r);
    if (r == 0)
        notice_names_shown(&u);
    if (q->replayed)
        notice_repeated(&u);
    if (q->changed) {
        m->time_ns = u.now_ns;
        if (q->type == MSG_attachment_update || q->type == MSG_attachment_remove ||
            q->type == MSG_fsck_repair) /* notify all clients, since these requests affect more than their rows */
            notice_all(&u);
        if (q->type == MSG_attachment_add && q->message.attachment_add.mode == ATTACHMENT_FS)
            notice_all(&u); /* jobs that read the attachment's URLs must stop using the store */
        if (m->leading && m->id_requested - m->next_id < m->options.id_grant / 2)
            put_grant(&u);
    }
    return 0;
}
