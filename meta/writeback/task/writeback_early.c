/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Begins the multipart upload of a large, growing file before its close, so that little is left to send afterwards.
 *
 * An *early* step is an upload whose stamp (the version of the file's content) is 0, which no real content has. Its
 * attempts add parts and never complete the upload, so they need no pause of the writers and no copy-on-write. An
 * ordinary upload to the same key takes over the step, and gives it the file's stamp. Any other step aborts the early
 * upload.
 *
 * If the file was only appended to, the parts stay as they are, so each byte is read once. Otherwise the worker reads
 * the whole file again, and keeps only the parts that match it. The leader keeps the other changes in a small table in
 * its memory. After a failover, or if two files share a slot, it assumes such a change.
 *
 * S3 takes an object's metadata with the first request. Only a copy could change it, and a versioned bucket would keep
 * both objects. So the object keeps the modification time that the file had at the first request, and the step is
 * aborted if a program sets an attribute.
 *
 * The upload begins when the file has one whole part. More parts go whenever the file has grown by
 * writeback_early_bytes (64 MiB). An attempt that runs at the close also sends the short last part. Otherwise the rest
 * goes a tenth of a second after the close.
 *
 * Downloaders give a file its size first, with fallocate or ftruncate, and fill it in any order. No attempt begins for
 * such a file, because its parts would hold zeros.
 *
 * If an attempt reports no parts, no further attempt follows. Errors are left to the ordinary upload.
 *
 * Markers and temporary names wait for their close. So does a private file in a directory that is not private, since cp
 * -p is probably writing it. With a KMS key, the bucket's ETags do not show what a part contains. The parts are then
 * sent again if the worker restarts, or another worker continues.
 *
 * A rename of the file starts its upload again, too.
 */
#include "attachment/early_upload.h"
#include "attachment/special_name.h"
#include "base/bound.h"
#include "meta/writeback/task/writeback_task.h"

#define DISTURBED (MARK_FULL | MARK_SPILLS | MARK_FAILED | MARK_INTENT | MARK_IN_THE_WAY | MARK_CONFLICT_REPORTED)
/* A growing file may have this many bytes of holes: a writer may skip a header, and fill it in last. */
#define HOLES_MAX (1u << 20)

/* A file with a temporary name gets no early upload. The parts of an upload are tied to its key, so a rename would
 * waste them. */
bool writeback_seems_temporary(struct text name)
{
    return !name.n || special_name_is(SPECIAL_TEMPORARY, name);
}

bool writeback_early_is_suited(const struct run *u, const struct meta_inode *i)
{
    if (i->writeback_bytes < early_upload_start(0) || !writeback_is_on(u, i->attachment))
        return false;
    const struct registry_row *k = registry_find(&u->m->attachments, i->attachment);
    return i->writeback_bytes >= early_upload_start(k->writeback.part_bytes) && S_ISREG(i->mode) && i->nlink &&
           !i->base_bytes && !(i->writeback_flags & (DISTURBED | MARK_BLOCKED)) && allows_prefetch(u, i->attachment) &&
           attachment_is_bucket(k->attachment.uri) && !writeback_seems_temporary(i->writeback_name);
}

static bool has_unwritten_space(const struct writeback_item *t)
{
    handle_for_each (h, &t->u->m->sessions, t->inode.id)
        if (h->preallocated)
            return true;
    return content_allocated(&t->inode) + HOLES_MAX < t->inode.size;
}

static uint64_t *patched_ns_of(struct meta *m, uint64_t inode)
{
    return &m->patched_ns[hash_u64(inode) % array_size(m->patched_ns)];
}

void writeback_patched(struct run *u, const struct meta_inode *i)
{
    if (i->writeback_due_ns && !(i->writeback_flags & MARK_SAVED))
        *patched_ns_of(u->m, i->id) = u->now_ns;
}

/* The time before the step counts too: a writer that has announced one overwrite makes further ones silently. */
bool writeback_was_only_appended(const struct writeback_item *t)
{
    struct meta *m = t->u->m;
    return max(*patched_ns_of(m, t->inode.id), m->inherited_ns) < min(t->inode.writeback_since_ns, t->row.begun_ns);
}

void writeback_committed(struct run *u, struct meta_inode *i, bool preallocated)
{
    if (!(u->q->message.head.flags & OP_ONLY_APPENDED))
        writeback_patched(u, i);
    if (preallocated)
        handle_for_each (h, &u->m->sessions, i->id)
            h->preallocated |= handle_writes(h);
    if (writeback_early_is_suited(u, i))
        writeback_bring_forward(u, i, u->now_ns + WRITEBACK_EARLY_NS / 2);
}

bool writeback_early_is_wasted(const struct writeback_item *t)
{
    return !text_equal(t->row.key, t->wanted) || t->inode.writeback_flags & (DISTURBED | MARK_ATTRIBUTES) ||
           t->below_intent || t->inode.size < t->row.done_bytes;
}

bool writeback_early_only_grows(const struct writeback_item *t)
{
    return writeback_early_is_suited(t->u, &t->inode) && writeback_waits_for_close(t) && !writeback_is_overdue(t) &&
           !(t->inode.writeback_flags & MARK_URGENT) && !t->below_intent;
}

/*
 * Is a program likely to set the file's attributes soon? cp -p, mv and tar keep a file private until they set its
 * attributes, which wastes the parts. Under a umask of 077, the directory is private too. Returns 1 or 0.
 */
static int awaits_attributes(const struct writeback_item *t)
{
    struct meta_inode parent;
    if (t->inode.mode & (S_IRWXG | S_IRWXO))
        return 0;
    int r = read_inode(t->u, t->inode.parent, &parent);
    return r == -ENOENT ? 1 : r < 0 ? r : (parent.mode & (S_IRWXG | S_IRWXO)) != 0;
}

/* Will the file's next upload copy its beginning from its object, as for an open log (writeback_extends_object)? Then
 * an early upload would only send those bytes again. */
static bool begins_with_object(const struct writeback_item *t)
{
    return t->row.in_ledger && t->row.saved_version_ns > LEDGER_NEVER_FINALIZED &&
           !(t->inode.ledger_flags & LEDGER_REPLACED) && t->at.size >= WRITEBACK_LARGE_BYTES;
}

int writeback_early_may_begin(const struct writeback_item *t)
{
    if (!writeback_early_only_grows(t) || has_unwritten_space(t) || begins_with_object(t) || t->row.predecessor ||
        writeback_item_is_marker(t, t->wanted))
        return 0;
    int r = awaits_attributes(t);
    return r < 0 ? r : !r;
}

bool writeback_early_has_grown(const struct writeback_item *t)
{
    return t->row.parts && t->inode.size >= t->row.done_bytes + bound(writeback_early_bytes) && !has_unwritten_space(t);
}

bool writeback_early_continues(const struct writeback_offer *o, const struct writeback_item *t)
{
    const struct meta_writeback_row *row = &t->row;
    return writeback_is_early(row) && row->upload_id.n && !row->task_id && row->worker == o->msg->worker;
}

void writeback_early_adopt(struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    assert(writeback_is_early(&t->row) && !t->row.running);
    t->row.stamp = writeback_stamp(i);
    i->writeback_flags &= ~(uint32_t)(MARK_URGENT | MARK_TRUNCATED);
    i->flags |= INODE_LOCAL_ATTRS; /* a listing must not bring the object's earlier time back */
}
