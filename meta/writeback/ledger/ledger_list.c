/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the unsaved changes of a ledger, for cv sync status and cv sync flush. A flush waits until the list has nothing
 * from before its start (rule G3). So the list has every key at which the store differs, with the time of the oldest
 * change that the store lacks there.
 */
#include "meta/access/meta_subtree.h"
#include "meta/writeback/ledger/ledger.h"
#include "meta/writeback/ledger/ledger_rows.h"

struct listing {
    struct ledger *l;
    bool reasons;
    uint32_t count;
};

/*
 * Returns 1 if the caller may see the inode's key, 0 if it may only know that the inode exists, or -ESTALE if the inode
 * is outside its subtree. A removed inode gives 0, since it may have been in that subtree.
 */
static int visibility(struct ledger *l, uint64_t inode, uint32_t uid)
{
    struct meta_inode i;
    const uint32_t mark = texts_mark(l->u);
    int r = subtree_check_inode(l->u, inode);
    if (r == 0)
        return is_root(&l->u->q->caller) || l->u->q->caller.uid == uid;
    r = r == -ESTALE ? read_inode(l->u, inode, &i) : r;
    texts_release(l->u, mark);
    return r != -ENOENT && ledger_ok(l, r) && i.nlink ? -ESTALE : 0;
}

static void append(struct listing *s, struct rec_writeback_entry shown, uint32_t uid, const struct ledger_entry *e)
{
    struct ledger *l = s->l;
    struct ledger_entry awaited;
    const int visible = visibility(l, shown.inode, uid);
    if (visible < 0)
        return;
    if (!visible)
        shown.key = shown.message = shown.upload_id = TEXT("");
    if (shown.state == WRITEBACK_WAITING && !shown.reason)
        shown.reason = e && e->row.reason != REASON_ENTRY && e->row.reason ? e->row.reason : REASON_QUEUED;
    if (shown.state == WRITEBACK_WAITING && s->reasons && e && ledger_waits(l, e, &awaited)) {
        shown.reason = REASON_ENTRY;
        shown.awaited = awaited.id.inode;
        shown.awaited_key = visibility(l, awaited.id.inode, awaited.row.uid) > 0 ? awaited.row.key : TEXT("");
    }
    ledger_ok(l, rec_writeback_entry_append(&l->u->q->data, &shown));
    s->count++;
}

static void list_entry_row(void *listing, struct ledger_entry *e)
{
    struct listing *s = listing;
    struct ledger_key k;
    struct rec_writeback_entry shown = {.inode = e->id.inode,
                                        .key = e->row.key,
                                        .state = e->row.error ? WRITEBACK_BLOCKED : WRITEBACK_WAITING,
                                        .since_ns = e->row.since_ns,
                                        .due_ns = e->row.due_ns,
                                        .attempts = e->row.attempts,
                                        .error = e->row.error,
                                        .message = e->row.message};
    if (ledger_is(e, KINDS_RENAME)) {
        shown.reason = REASON_RENAME;
        append(s, shown, e->row.uid, NULL);
        if (e->row.flags & ENTRY_TEMP_PREFIX)
            return;
        shown.key = e->row.data;
    } else if (ledger_key_peek(s->l, e->row.key, e->row.flags & ENTRY_DIRECTORY, &k) && k.row.task_id &&
               !e->row.error) {
        shown.state = WRITEBACK_ACTIVE;
        shown.worker = k.row.worker;
    } else if (!e->row.reason && e->row.generation == s->l->counters.generation && ledger_quiet_at(s->l)) {
        shown.reason = REASON_QUIET;
    }
    shown.removed = true;
    append(s, shown, e->row.uid, e);
}

static bool is_open(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_inode *i = &t->inode;
    if (i->unrecorded_ns)
        return false;
    if (e)
        return !t->row.second_entry && ledger_waits_for_writer(l, t, e);
    return writeback_has_writers(l->u, i) && (i->ledger_flags & LEDGER_UNFINALIZED || writeback_is_draft(l->u, i));
}

/*
 * Adds a queued inode to the list of unsaved changes. A moved or removed inode that is still in the inbox has no
 * entries yet for its former key and the keys below that, so it is listed in their place.
 */
static void list_item(struct listing *s, struct writeback_item *t)
{
    struct ledger *l = s->l;
    const struct meta_inode *i = &t->inode;
    const struct ledger_entry *e = ledger_item_entry(l, t);
    const struct ledger_entry *second = ledger_entry(l, (struct ledger_ref){i->id, t->row.second_entry});
    struct rec_writeback_entry shown = writeback_item_shown(t, is_open(l, t, e));
    if (!t->path.n && (e || t->row.known_key.n))
        shown.key = e ? e->row.key : t->row.known_key;
    shown.since_ns = min(shown.since_ns, e ? e->row.since_ns : UINT64_MAX);
    shown.since_ns = min(shown.since_ns, second ? second->row.since_ns : UINT64_MAX);
    shown.reason = i->writeback_flags & MARK_SPREADING && i->unrecorded_ns ? REASON_RENAME
                   : l->u->now_ns < t->row.fence_until_ns                  ? REASON_FENCE
                                                                           : 0;
    append(s, shown, i->uid, t->row.step ? NULL : e);
    const struct text left = e && !text_equal(e->row.key, shown.key) ? e->row.key : t->row.known_key;
    if (left.n && !text_equal(left, shown.key) && !writeback_is_paused(l->u, l->attachment))
        append(s,
               (struct rec_writeback_entry){i->id, left, WRITEBACK_WAITING, .removed = true, .since_ns = shown.since_ns,
                                            .reason = shown.reason},
               i->uid, NULL);
}

int ledger_list(struct run *u)
{
    const struct msg_writeback_list *msg = &u->q->message.writeback_list;
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, msg->attachment);
    struct listing s = {l, msg->reasons};
    struct writeback_place page[LEDGER_PAGE];
    if (!l)
        return -ENOMEM;
    l->horizon_ns = UINT64_MAX;
    const uint32_t count = ledger_keyspace_read(l, KEYSPACE_ITEM, (struct writeback_place){0, msg->from}, page);
    uint64_t end = count == ledger_page() ? page[count - 1].b + 1 : UINT64_MAX;
    int failure =
        l->error ?: ledger_each_entry(l, KINDS_NO_INODE, max(msg->from, (uint64_t)1), &end, list_entry_row, &s);
    for (uint32_t n = 0; n < count && page[n].b < end; n++) {
        ledger_begin(l);
        struct writeback_item *t = ledger_item(l, page[n].b);
        if (t && t->inode.writeback_due_ns && !(t->inode.writeback_flags & MARK_SAVED))
            list_item(&s, t);
        failure = failure ?: l->error;
    }
    u->q->response.writeback_list =
        (struct msg_writeback_list_response){wire_list_of(&u->q->data, s.count), end == UINT64_MAX ? 0 : end};
    return failure;
}

static void retry_entry(void *ledger, struct ledger_entry *e)
{
    struct ledger *l = ledger;
    if (!e->row.error || !ledger_ok(l, is_root(&l->u->q->caller) || l->u->q->caller.uid == e->row.uid ? 0 : -EPERM))
        return;
    e->row.error = 0;
    e->row.due_ns = l->u->now_ns;
    l->news = true;
    ledger_commit(l);
}

int ledger_hurry_log(struct run *u, uint32_t attachment, uint64_t inode)
{
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, attachment);
    if (!l)
        return -ENOMEM;
    struct writeback_item *t = ledger_item(l, inode);
    struct ledger_entry *e = t ? ledger_item_entry(l, t) : NULL;
    if (!e || !ledger_is_log(e) || !ledger_ok(l, subtree_check_inode(u, inode)))
        return l->error;
    e->row.flags |= ENTRY_AWAITED;
    ledger_wake(l, e->id);
    return ledger_commit(l);
}

int ledger_retry(struct run *u, uint32_t attachment, uint64_t inode)
{
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, attachment);
    return l ? ledger_each_entry(l, KINDS_NO_INODE, inode, &(uint64_t){inode + 1}, retry_entry, l) : -ENOMEM;
}
