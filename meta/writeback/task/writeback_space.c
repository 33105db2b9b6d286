/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frees space for a writer that has found the cache full, and tells it whether uploads will help.
 *
 * If no other file's upload will free space, the writer's own file *spills*: while the writer pauses, what it has
 * written is uploaded to a staging key and becomes cache. The file goes on from there like one that was opened in the
 * bucket. So it can grow beyond the cache, and still appears whole under its name.
 *
 *      1. The writer sends REQUESTER_WILLING, and gets OUTLOOK_THIS_FILE.
 *      2. It commits its writes, and sends REQUESTER_IDLE. The file gets MARK_FULL, and is uploaded.
 *      3. After the upload, the next REQUESTER_IDLE removes the file's extent rows, and gets OUTLOOK_SPILLED.
 *
 * The extent rows are removed only within a request of the idle writer. At any other time workers may have bytes that
 * the writer has not committed.
 *
 * The parts of multipart uploads lie in unpublished (staged) files, which are closed between requests. Those spill
 * first, for any writer. So does a closed file that is blocked because it is incomplete. It would otherwise keep the
 * cache full until a person removes it.
 */
#include "meta/step/meta_move.h"
#include "meta/meta_handlers.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/task/writeback_task.h"

/* A writer does not wait for uploads that are this many times smaller than its own file. */
#define LITTLE_SHARE      16
#define STAGED_SEEN_MAX   64u /* the most unpublished files of an attachment that one request examines */
#define STAGED_SPILLS_MAX 4u

static int read_others(struct run *u, uint64_t inode, struct writeback_backlog *sum)
{
    struct msg_writeback_room_response *a = &u->q->response.writeback_room;
    a->outlook = OUTLOOK_NONE;
    a->progress = 0;
    for (uint32_t n = 0; n < u->m->attachments.count; n++) {
        uint32_t attachment = (uint32_t)u->m->attachments.rows[n]->id;
        if (!writeback_is_on(u, attachment))
            continue;
        const struct meta_writeback_counters counters = writeback_counters(u, attachment);
        struct writeback_backlog b = {};
        int r = writeback_paused(u, &counters) ? 0 : writeback_backlog_read(u, attachment, inode, &b);
        if (r < 0)
            return r;
        sum->coming += b.coming;
        sum->spilling += b.spilling;
        sum->waste += b.waste;
        a->progress +=
            counters.uploaded + counters.sent_bytes + b.done_bytes + b.waste + u->m->attachments.rows[n]->hint_ns;
        a->outlook = OUTLOOK_PAST;
    }
    a->outlook = sum->coming || sum->spilling || sum->waste ? OUTLOOK_OTHERS : a->outlook;
    return 0;
}

static bool may_spill(const struct run *u, const struct meta_inode *i)
{
    bool alone = write_handle(u, u->q->message.writeback_room.handle, i->id) &&
                 !handle_shared(&u->m->sessions, i->id, u->q->caller.session);
    const bool is_draft =
        writeback_is_draft(u, i) && (!i->ufs_at.n || writeback_is_staging_key(writeback_object_of(i).key));
    return alone && (is_draft || (writeback_has_name(i) && i->nlink && i->writeback_due_ns)) &&
           writeback_is_on(u, i->attachment) && !writeback_is_paused(u, i->attachment) &&
           i->size >= WRITEBACK_LARGE_BYTES && (i->flags & (INODE_HAS_EXTENTS | INODE_HAS_INLINE)) == INODE_HAS_EXTENTS;
}

bool writeback_is_stranded(const struct run *u, const struct meta_inode *i)
{
    return writeback_has_name(i) && i->nlink && i->size >= WRITEBACK_LARGE_BYTES &&
           (i->flags & (INODE_HAS_EXTENTS | INODE_HAS_INLINE)) == INODE_HAS_EXTENTS && !writeback_has_writers(u, i) &&
           writeback_is_incomplete(u, i);
}

bool writeback_has_spilled_all(struct writeback_item *t)
{
    return t->inode.writeback_flags & MARK_SPILLS && t->inode.flags & INODE_DIRTY && !t->row.step &&
           writeback_is_stranded(t->u, &t->inode) && writeback_is_staged(t) && !writeback_is_unsaved(t);
}

static int request_upload(struct writeback_item *t)
{
    if ((t->row.step && !writeback_is_early(&t->row)) || t->inode.writeback_flags & MARK_FULL)
        return 0;
    int r = writeback_item_reserve(t->u, 0);
    if (r < 0)
        return r;
    writeback_mark(t->u, &t->inode, MARK_FULL | MARK_SPILLS);
    t->before = t->inode;
    t->inode.writeback_bytes = t->inode.size;
    attachment_written(t->u, t->inode.attachment);
    if (t->at.key.n && text_equal(t->at.key, t->path) &&
        !t->inode.ledger_flags) /* reserve the object's key, since the object is going to be obsolete */
        writeback_claim(t->u, &t->inode, t->at.key);
    writeback_item_hurry(t);
    return 0;
}

/* Makes the uploaded blocks clean. Workers are notified as for any upload that another worker made. */
static int make_clean(struct writeback_item *t, struct wire_list blocks)
{
    int r = writeback_item_reserve(t->u, blocks.count);
    if (r < 0)
        return r;
    writeback_clean_put(t, blocks);
    writeback_item_put(t, t->inode.writeback_due_ns, false);
    t->u->q->response.writeback_room.outlook = OUTLOOK_SPILLED;
    return 0;
}

static int spill(struct run *u, uint64_t inode, bool idle)
{
    struct writeback_item t;
    struct buf blocks cleanup(buf_fini) = {};
    int r = writeback_item_read_any(&t, u, inode);
    if (r < 0 || (t.row.error && t.row.error != CV_WRITE_FAILED) || t.row.intent)
        return r;
    r = writeback_content_has_unreported_writer(&t);
    if (r != 0)
        return min(r, 0);
    bool saved = !t.row.step && t.at.key.n && t.row.saved_stamp == writeback_stamp(&t.inode);
    if (!saved && t.inode.writeback_flags & MARK_FAILED && !writeback_may_stage(&t))
        return 0;
    u->q->response.writeback_room.outlook = OUTLOOK_THIS_FILE;
    if (!u->dry && writeback_is_fenced(&t)) /* report progress, since a fence outlasts the writer's deadline */
        u->q->response.writeback_room.progress += u->now_ns;
    int n = idle && saved ? writeback_clean_read(&t, &blocks) : 0;
    if (n < 0 || !idle || u->dry)
        return min(n, 0);
    /* End the writer's grants, so that its next write changes the file's version (writeback_stamp). A delayed duplicate
     * of this request then finds the file unsaved or a new grant, and cleans nothing. */
    bool granted = handle_granted(&u->m->sessions, inode, u->q->caller.session);
    handle_end_grants(&u->m->sessions, inode, 0);
    return !saved ? request_upload(&t) : granted ? 0 : make_clean(&t, wire_list_of(&blocks, (uint32_t)n));
}

/* --- closed files of others --- */

struct staged {
    uint64_t requester;
    bool put;
    uint32_t spilling, pending; /* closed files that are being uploaded, and files that will free space otherwise */
};

static int spill_staged_file(struct run *u, uint32_t attachment, struct writeback_place place, struct staged *s)
{
    struct writeback_item t;
    struct meta_inode i;
    int r = read_inode(u, place.b, &i);
    if (r < 0 && r != -ENOENT)
        return r;
    const uint32_t needed = INODE_STAGED | INODE_HAS_EXTENTS;
    if (r < 0 || !i.nlink || (i.flags & (needed | INODE_HAS_INLINE)) != needed) {
        if (s->put && writeback_item_reserve(u, 0) == 0) {
            writeback_keyspace_remove(u, attachment, KEYSPACE_STAGED, place);
            put_op(u, REDO_writeback, place.b, 0, 0);
        }
        /* Let the writer retry: this file's space is about to be free, or more files are left to examine. */
        s->pending++;
        return 0;
    }
    if (i.id == s->requester || i.writeback_flags & MARK_BLOCKED)
        return 0;
    if (writeback_has_writers(u, &i) || writeback_has_intent(&i)) {
        s->pending++;
        return 0;
    }
    r = writeback_item_read_any(&t, u, i.id);
    s->spilling++;
    return r == 0 && s->put && writeback_is_unsaved(&t) ? request_upload(&t) : r;
}

static int spill_incomplete_file(struct run *u, uint64_t inode, struct staged *s)
{
    struct writeback_item t;
    struct meta_inode i;
    int r = read_inode(u, inode, &i);
    if (r < 0 || i.id == s->requester || !writeback_is_stranded(u, &i) ||
        (r = writeback_item_read_any(&t, u, inode)) < 0)
        return r == -ENOENT ? 0 : r;
    const bool is_blocked = t.row.error == CV_WRITE_FAILED;
    if ((!is_blocked && (t.row.error || !(i.writeback_flags & MARK_SPILLS))) || !writeback_may_stage(&t))
        return 0;
    s->spilling++;
    return s->put && is_blocked && writeback_is_unsaved(&t) ? request_upload(&t) : 0;
}

/* Uploads closed, incomplete files to staging keys, to free their blocks. This reads only the head of the queue, which
 * is enough: it runs when no other upload is coming, so the queue is short. */
static int spill_incomplete(struct run *u, uint32_t attachment, struct staged *s)
{
    struct writeback_place due[STAGED_SEEN_MAX];
    const struct writeback_place from = {writeback_scan_start(registry_find(&u->m->counter_rows, attachment)->hint_ns),
                                         0};
    const uint32_t mark = texts_mark(u);
    const int count = writeback_keyspace_read(u, attachment, KEYSPACE_DUE, from, STAGED_SEEN_MAX, due);
    int failure = min(count, 0);
    for (int k = 0; k < count && s->spilling < STAGED_SPILLS_MAX; k++) {
        int r = spill_incomplete_file(u, due[k].b, s);
        failure = failure ?: r == -CV_BAD_FORMAT ? 0 : r;
        texts_release(u, mark);
    }
    return failure;
}

static int spill_staged(struct run *u, struct staged *s)
{
    int failure = 0;
    for (uint32_t n = 0; n < u->m->attachments.count; n++) {
        const uint32_t attachment = (uint32_t)u->m->attachments.rows[n]->id, mark = texts_mark(u);
        struct writeback_place files[STAGED_SEEN_MAX];
        if (!writeback_is_on(u, attachment) || writeback_is_paused(u, attachment))
            continue;
        int count =
            writeback_keyspace_read(u, attachment, KEYSPACE_STAGED, (struct writeback_place){}, STAGED_SEEN_MAX, files);
        failure = failure ?: min(count, 0);
        for (int k = 0; k < count && s->spilling < STAGED_SPILLS_MAX; k++) {
            int r = spill_staged_file(u, attachment, files[k], s);
            failure = failure ?: r == -CV_BAD_FORMAT ? 0 : r;
            texts_release(u, mark);
        }
        const int r = spill_incomplete(u, attachment, s);
        failure = failure ?: r;
    }
    return failure;
}

/* --- the request --- */

int op_writeback_room(struct run *u)
{
    const struct msg_writeback_room *msg = &u->q->message.writeback_room;
    struct writeback_backlog others = {};
    struct meta_inode i;
    int r = read_target(u, msg->inode, &i);
    if (r == 0 && !u->dry && writeback_is_on(u, i.attachment))
        registry_find(&u->m->counter_rows, i.attachment)->awaited_ns = u->now_ns;
    if (r == 0)
        r = read_others(u, i.id, &others);
    if (r == 0 && (r = move_request(u, &i, msg)) > 0)
        u->q->response.writeback_room.outlook = (uint8_t)r;
    if (r != 0 || msg->requester == REQUESTER_MOVES)
        return min(r, 0);
    if (msg->requester == REQUESTER_IDLE)
        return may_spill(u, &i) ? spill(u, i.id, true) : 0;
    if (others.coming > i.size / LITTLE_SHARE)
        return 0;
    struct staged seen = {.requester = i.id};
    r = spill_staged(u, &seen);
    if (seen.spilling || seen.pending)
        u->q->response.writeback_room.outlook = OUTLOOK_OTHERS;
    if (r == 0 && !seen.spilling && msg->requester == REQUESTER_WILLING && may_spill(u, &i))
        r = spill(u, i.id, false);
    if (r == 0 && !u->dry) /* start the uploads; the writer's next request does the rest */
        (void)spill_staged(u, &(struct staged){.requester = i.id, .put = true});
    return r;
}
