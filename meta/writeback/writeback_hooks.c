/* SPDX-License-Identifier: Apache-2.0 */
/* The hooks through which namespace operations queue changed inodes for upload, and query the state of write-back
 * (writeback.h). */
#include <fcntl.h>

#include "meta/writeback/writeback_inbox.h"
#include "meta/writeback/writeback_record.h"
#include "wire/meta_flags.h"

/* Uploads count as running for this long after a worker's last progress. */
#define UPLOADING_NS    (10000 * WRITEBACK_MS)
#define READER_WAITS_NS (3000 * WRITEBACK_MS)
/* A new leader's first scan of the orphans ends within this time. A later scan has another cause. */
#define FIRST_SCAN_NS (600000 * WRITEBACK_MS)
#define BACKLOG_MAX   128u /* writeback_backlog_read() examines this many inodes */

uint32_t writeback_attr_flags(const struct run *u, uint32_t attachment)
{
    if (!writeback_is_on(u, attachment) || read_only(u, attachment))
        return 0;
    return ATTR_PUBLISHES | (is_cached(u, attachment) ? ATTR_CLOSE_SAVES | ATTR_STORE_FIRST : 0) |
           (origin_is_bucket(u, attachment) ? ATTR_IN_BUCKET : 0) |
           (registry_find(&u->m->attachments, attachment)->writeback.fsync_bucket ? ATTR_FSYNC_SAVES : 0);
}

/*
 * Does the inode belong in the store? Pipes, sockets, devices and staged files do not, and the attachment's own
 * directory has no object. A ledger queues an overlayfs whiteout, but only to report it. Nothing of an attachment that
 * has become read-only belongs there, not even a change of attributes.
 */
bool writeback_has_place(const struct run *u, const struct meta_inode *i)
{
    return writeback_is_on(u, i->attachment) && !read_only(u, i->attachment) &&
           (S_ISREG(i->mode) || S_ISDIR(i->mode) || S_ISLNK(i->mode) || i->ledger_flags) &&
           !(i->flags & INODE_STAGED) && i->id != registry_find(&u->m->attachments, i->attachment)->attachment.inode;
}

/* --- changes ----------------------------------------------------------------------------------------------------- */

/* Queues the inode with these marks. An inode that is already queued keeps its place, so the oldest goes first. */
static void queue(struct run *u, struct meta_inode *i, uint32_t marks)
{
    if (!i->writeback_due_ns || i->writeback_flags & MARK_SAVED)
        i->writeback_since_ns = u->now_ns;
    if (!i->ledger_flags && writeback_has_ledger(u, i->attachment))
        writeback_inbox_adopt(u, i);
    if (!i->writeback_due_ns)
        i->writeback_due_ns =
            marks & MARK_CARRIED && is_cached(u, i->attachment) ? u->now_ns | 1 : u->now_ns + WRITEBACK_DELAY_NS;
    i->writeback_name = writeback_name_of(i);
    i->writeback_flags = (i->writeback_flags & ~(uint32_t)MARK_SAVED) | marks;
}

void writeback_mark(struct run *u, struct meta_inode *i, uint32_t marks)
{
    const struct meta_inode before = *i;
    queue(u, i, marks);
    writeback_account(u, &before, i);
}

/* New data is uploaded at once, so the first inode that enters an empty inbox wakes the workers. */
void writeback_notify_ledger(struct run *u, struct meta_inode *i, bool reorders)
{
    const struct meta_inode before = *i;
    if (!i->ledger_flags)
        return;
    writeback_inbox_add(u, i, reorders);
    writeback_account(u, &before, i);
    if (!before.unrecorded_ns && writeback_counters(u, i->attachment).unrecorded == 1 && put_reserve_ops(u, 1) == 0)
        put_op(u, REDO_writeback, i->id, 0, true);
}

void writeback_bring_forward(struct run *u, struct meta_inode *i, uint64_t due_ns)
{
    const struct meta_inode before = *i;
    if (i->writeback_due_ns <= due_ns || writeback_is_busy(i) || put_reserve_ops(u, 1) < 0)
        return;
    i->writeback_due_ns = due_ns;
    writeback_account(u, &before, i);
    put_op(u, REDO_writeback, i->id, 0, true);
}

static bool is_large_and_staged(const struct run *u, const struct meta_inode *i)
{
    return i->flags & INODE_STAGED && S_ISREG(i->mode) && i->size >= WRITEBACK_LARGE_BYTES && i->attachment;
}

void writeback_note_staged(struct run *u, const struct meta_inode *i, bool has_blocks)
{
    const struct writeback_place place = {0, i->id};
    if (!is_large_and_staged(u, i) || !i->nlink || !writeback_is_on(u, i->attachment))
        return;
    if (has_blocks)
        writeback_number_put(u, i->attachment, KEYSPACE_STAGED, place, 0);
    else
        writeback_keyspace_remove(u, i->attachment, KEYSPACE_STAGED, place);
}

/* Returns the bytes that the file adds to the unsaved total. A ledger counts no holes. */
static uint64_t bytes_to_send(const struct meta_inode *i)
{
    return i->ledger_flags ? min(i->size, content_allocated(i)) : i->size;
}

void writeback_made(struct run *u, struct meta_inode *i, struct text name)
{
    writeback_note_staged(u, i, true);
    const bool is_reported = writeback_is_whiteout(i) && writeback_has_ledger(u, i->attachment);
    if (!name.n || !(writeback_has_place(u, i) || is_reported))
        return;
    const struct meta_inode before = *i;
    i->writeback_name = name;
    i->flags |= INODE_LOCAL_ATTRS;
    /* An object that was uploaded before the file was published lacks the file's headers, so they must be sent. */
    const bool spilled = writeback_is_staging_key(writeback_object_of(i).key) || writeback_is_busy(i);
    queue(u, i, spilled && i->xattr_count && origin_is_bucket(u, i->attachment) ? MARK_DESCRIBED : 0);
    i->writeback_bytes = S_ISREG(i->mode) ? bytes_to_send(i) : 0;
    if (writeback_has_ledger(u, i->attachment))
        /* Count the file as unsaved only from now on. It may have been queued without a name when the ledger closed a
         * generation, and in that generation the name belongs to another file. */
        i->writeback_since_ns = u->now_ns;
    writeback_account(u, &before, i);
    if (!S_ISREG(i->mode))
        writeback_notify_ledger(u, i, true);
    else if (i->ledger_flags)
        i->ledger_flags |= LEDGER_UNFINALIZED | LEDGER_NEW;
}

void writeback_written(struct run *u, struct meta_inode *i)
{
    writeback_note_staged(u, i, true);
    const bool spills =
        i->writeback_flags & MARK_SPILLS && writeback_is_on(u, i->attachment) && writeback_is_draft(u, i);
    if (!spills && (!i->nlink || !writeback_has_place(u, i)))
        return;
    const struct meta_inode before = *i;
    queue(u, i, 0);
    if (is_cached(u, i->attachment)) /* with --rw: a conflict must be reported again, for this new write */
        i->writeback_flags &= ~(uint32_t)MARK_CONFLICT_REPORTED;
    i->writeback_bytes = bytes_to_send(i);
    writeback_account(u, &before, i);
}

/* Only a queued inode has writeback_flags. So a file that may yet get its first name (O_TMPFILE) is queued with nothing
 * to save, just to record the failure. */
void writeback_failed(struct run *u, struct meta_inode *i, bool failed)
{
    const struct meta_inode before = *i;
    if (!writeback_has_place(u, i) || failed == !!(i->writeback_flags & MARK_FAILED))
        return;
    if (!i->writeback_due_ns && (i->nlink || i->ufs_at.n || i->trashed_ns))
        return;
    if (!i->writeback_due_ns)
        queue(u, i, MARK_SAVED);
    i->writeback_flags ^= MARK_FAILED;
    if (!failed && !writeback_is_busy(i))
        i->writeback_due_ns = min(i->writeback_due_ns, u->now_ns);
    writeback_account(u, &before, i);
}

void writeback_attributes(struct run *u, struct meta_inode *i, uint32_t changed)
{
    if (!i->nlink || !writeback_has_place(u, i))
        return;
    /* Keep the attribute changes that are still unsaved. If a leader before 0.3 did not record which they were, all
     * attributes count as changed. */
    if (i->writeback_flags & (MARK_ATTRIBUTES | MARK_BUSY))
        changed |= writeback_changes(i);
    writeback_mark(u, i, MARK_ATTRIBUTES | MARK_CHANGES | changed << MARK_CHANGES_SHIFT);
    /* With --rw, upload the directory's new rights at once, because changes below it wait for them. */
    if (writeback_has_new_rights(u, i) && writeback_goes_first(u, i->attachment))
        writeback_bring_forward(u, i, u->now_ns);
    if (!(i->ledger_flags & LEDGER_UNFINALIZED)) /* an unfinalized file's attributes go with its next version */
        writeback_notify_ledger(u, i, false);
}

static bool has_no_object(const struct meta_inode *dir)
{
    return text_equal(dir->ufs_etag, TEXT(TAG_IMPLICIT));
}

static void needs_object(struct run *u, struct meta_inode *dir)
{
    writeback_mark(u, dir, MARK_EMPTIED);
    writeback_notify_ledger(u, dir, false);
}

/*
 * Queues an emptied directory, so that it gets an object of its own and does not vanish from the bucket. A directory
 * that is in the queue gets that object anyway. A directory whose ufs_at is a full key was queued before, and has the
 * object.
 */
void writeback_emptied(struct run *u, struct meta_inode *dir)
{
    bool as_listed = dir->ufs_at.n && dir->ufs_at.p[0] != '/';
    if ((has_no_object(dir) || (as_listed && !dir->writeback_due_ns)) && writeback_has_place(u, dir))
        needs_object(u, dir);
}

void writeback_displace(struct run *u, struct meta_inode *i, uint64_t moved_ns)
{
    const struct meta_inode before = *i;
    bool spreads = S_ISDIR(i->mode) && (i->entries || i->flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
    queue(u, i, spreads ? MARK_SPREADING : 0);
    i->writeback_flags &= ~(uint32_t)MARK_OVERWRITE; /* the user allowed an overwrite only at the old key */
    i->writeback_moved_ns = max(i->writeback_moved_ns, moved_ns);
    writeback_account(u, &before, i);
    writeback_notify_ledger(u, i, true);
    if (i->ledger_flags)
        i->ledger_flags |= LEDGER_MOVED | (i->ufs_at.n ? LEDGER_CLAIMS : 0);
    if (i->ufs_at.n)
        writeback_claim(u, i, writeback_object_of(i).key);
    if (spreads)
        writeback_move_begin(u, i);
}

int writeback_read_leaving(struct run *u, struct meta_inode *i, char key[META_ORIGIN_KEY_MAX])
{
    return writeback_has_place(u, i) ? origin_pin(u, i, key) : 0;
}

/*
 * Records the time of a removal or rename, after which the ledger waits for a pause in changes. If the file was written
 * a moment ago, the next new files may be temporary too, so their uploads are delayed.
 */
static void note_departure(struct run *u, struct meta_inode *i)
{
    struct meta_writeback_counters counters = writeback_counters(u, i->attachment);
    counters.removed_ns = max(counters.removed_ns, u->now_ns);
    if (i->flags & INODE_LOCAL_ATTRS && inode_time(u) < i->mtime_ns + (int64_t)WRITEBACK_DELAY_NS)
        counters.short_lived_ns = u->now_ns;
    writeback_counters_put(u, i->attachment, &counters);
    i->writeback_flags &= ~(uint32_t)MARK_CARRIED;
}

/* The replaced object is not deleted until the writer of `i` finalizes the new file. A flush that waits for `other` at
 * that key now waits for `i` (rule G3 of ledger_generation.c). */
void writeback_replaces(struct meta_inode *i, const struct meta_inode *other)
{
    if (i->ledger_flags & LEDGER_NEW)
        i->ledger_flags |= LEDGER_AWAITS_FINALIZATION;
    if (i->ledger_flags && other->unrecorded_ns)
        i->writeback_since_ns = min(i->writeback_since_ns, other->writeback_since_ns);
}

void writeback_name_taken(struct meta_inode *i)
{
    if (i->ledger_flags)
        i->ledger_flags |= LEDGER_NAME_TAKEN;
}

/*
 * A file that left the queue while it was in the trash has lost the record of its finalized version. It is finalized
 * again, or else its old object would count as its last version.
 */
void writeback_restored(struct run *u, struct meta_inode *i)
{
    writeback_written(u, i);
    if (S_ISREG(i->mode) && i->ledger_flags && !(i->ledger_flags & LEDGER_UNFINALIZED) && !i->finalized_ns) {
        writeback_finalize_now(u, i);
        i->ledger_flags |= LEDGER_REPLACED;
    }
}

void writeback_left(struct run *u, struct meta_inode *i, struct text new_name)
{
    writeback_note_staged(u, i, new_name.n);
    /* Queue an unpublished file that has an object, which it got because the cache was full. */
    if (i->flags & INODE_STAGED && i->ufs_at.n && writeback_is_on(u, i->attachment))
        writeback_mark(u, i, 0);
    if (!writeback_has_place(u, i))
        return;
    if (new_name.n && S_ISDIR(i->mode) && i->writeback_due_ns && writeback_goes_first(u, i->attachment)) {
        i->writeback_name = new_name; /* with --rw, the store has already moved everything below the directory */
        return;
    }
    const struct meta_inode before = *i;
    if (i->nlink && writeback_has_ledger(u, i->attachment))
        note_departure(u, i);
    if (new_name.n) {
        i->writeback_name = new_name;
        i->ledger_flags &= ~(uint32_t)LEDGER_TEMP_PREFIX;
    } else if (!writeback_keeps_name(i)) {
        i->writeback_bytes = 0;
        writeback_account(u, &before, i);
    }
    writeback_displace(u, i, u->now_ns);
}

bool writeback_has_intent(const struct meta_inode *i)
{
    return i->writeback_flags & MARK_INTENT;
}

/* A reader waits only READER_WAITS_NS for the upload that replaces the file. After that it opens the old file, and gets
 * ESTALE if the object goes, as after another program's write. */
int writeback_read_opening(struct run *u, const struct meta_inode *i, bool only_reads)
{
    struct meta_writeback_row row;
    if (!(i->writeback_flags & MARK_INTENT) || !writeback_is_on(u, i->attachment))
        return 0;
    int r = writeback_row_read(u, i, &row);
    if (r < 0 || !row.doomed || u->dry) /* only the apply thread knows the time */
        return r;
    if (only_reads && row.publishes && u->now_ns > i->writeback_moved_ns + READER_WAITS_NS)
        return 0;
    /* A directory that a rename is replacing stays locked: it is receiving the keys of the other directory's files. */
    bool is_filled = S_ISDIR(i->mode) && row.intent == INTENT_YIELD;
    return is_filled || !writeback_intent_is_over(u, &row) ? -CV_STORE_FIRST : 0;
}

int writeback_read_doomed(struct run *u, const struct meta_inode *i)
{
    return writeback_read_opening(u, i, false);
}

/* --- objects ----------------------------------------------------------------------------------------------------- */

bool writeback_is_implied(const struct run *u, const struct meta_inode *dir)
{
    const bool as_listed = dir->ufs_at.n == 1 || (dir->ufs_at.n && dir->ufs_at.p[0] != '/');
    if (dir->writeback_due_ns || !writeback_has_place(u, dir) || !origin_is_bucket(u, dir->attachment))
        return false;
    return has_no_object(dir) || (as_listed && !dir->ufs_etag.n && !writeback_keeps_parents(u, dir->attachment));
}

/* Every Azure store counts as having real directories, since its URI does not show whether the account has a
 * hierarchical namespace. */
bool writeback_keeps_parents(const struct run *u, uint32_t attachment)
{
    static const char *const azure[] = {"az:", "abfs", "wasb"};
    const struct text uri = registry_find(&u->m->attachments, attachment)->attachment.uri;
    for (size_t i = 0; i < array_size(azure); i++)
        if (uri.n >= strlen(azure[i]) && strncasecmp(uri.p, azure[i], strlen(azure[i])) == 0)
            return true;
    return attachment_has_directories(uri);
}

bool writeback_is_kept_parent(const struct run *u, const struct meta_inode *dir)
{
    return has_no_object(dir) && writeback_has_place(u, dir) && writeback_keeps_parents(u, dir->attachment);
}

bool writeback_may_imply(const struct run *u, const struct meta_inode *parent)
{
    if (!(writeback_attr_flags(u, parent->attachment) & ATTR_IN_BUCKET) || parent->flags & INODE_STAGED || u->logged)
        return false;
    return !writeback_has_place(u, parent) || (parent->ufs_at.n && !parent->writeback_due_ns);
}

int writeback_is_saved(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    if (!S_ISREG(i->mode) || !i->ufs_etag.n || writeback_is_staging_key(writeback_object_of(i).key))
        return 0;
    if (!(i->flags & INODE_DIRTY) || !i->writeback_due_ns || !writeback_is_on(u, i->attachment))
        return !(i->flags & INODE_DIRTY);
    int r = writeback_row_read(u, i, &row);
    return r < 0 ? (r == -CV_BAD_FORMAT ? 0 : r) : row.saved_stamp == writeback_stamp(i);
}

int writeback_has_obsolete_blocks(struct run *u, const struct meta_inode *i)
{
    const int r = i->nlink && i->flags & INODE_HAS_EXTENTS && i->flags & INODE_DIRTY ? writeback_is_saved(u, i) : 0;
    return r == -ENOENT ? 0 : r; /* ignore a missing row, which cv fsck reports */
}

void writeback_described(struct run *u, struct meta_inode *i, struct text record)
{
    if (S_ISDIR(i->mode) && writeback_is_implied(u, i) && record.n && record.p[0] != '\n' &&
        record.p[0] != TAG_IMPLICIT[0])
        needs_object(u, i); /* the directory needs an object to carry its record */
    if (!S_ISREG(i->mode) || !i->nlink || !writeback_has_place(u, i) || !origin_is_bucket(u, i->attachment))
        return;
    writeback_attributes(u, i, 0);
    i->writeback_flags |= MARK_DESCRIBED;
    writeback_record_owe(u, i);
}

bool writeback_record_is_unsaved(const struct meta_inode *i)
{
    return i->writeback_flags & (MARK_DESCRIBED | MARK_BUSY);
}

/* --- orphans and attachments ------------------------------------------------------------------------------------- */

bool writeback_may_open_removed(const struct session *s, const struct meta_inode *i)
{
    struct meta_session_row who;
    return writeback_keeps_name(i) && meta_session_decode(key_of(s->row, s->row_n), &who) == 0 &&
           text_equal(who.program, TEXT(WRITEBACK_PROGRAM));
}

bool writeback_is_at_cutoff(const struct run *u, uint32_t attachment)
{
    const struct meta_writeback_counters counters = writeback_counters(u, attachment);
    return !writeback_paused(u, &counters) && counters.cutoff_wanted_ns && !counters.outdated;
}

bool writeback_is_waste(const struct run *u, const struct meta_inode *i)
{
    return !i->nlink && !i->trashed_ns && i->flags & INODE_HAS_EXTENTS && writeback_has_ledger(u, i->attachment) &&
           !writeback_keeps_name(i) && !handle_any(&u->m->sessions, i->id) && !is_kept_for_silent(u->m, i->id);
}

/*
 * Makes a removed, queued inode due now, and returns 1. The planner rarely visits an inode that has waited for long,
 * but a writer may need the space of its blocks.
 */
static int recheck_soon(struct run *u, struct meta_inode *i)
{
    const struct meta_inode before = *i;
    if (u->dry || !(i->flags & INODE_HAS_EXTENTS) || i->writeback_flags & (MARK_BUSY | MARK_BLOCKED) ||
        i->writeback_due_ns <= u->now_ns + WRITEBACK_DELAY_NS || put_reserve(u, 1, PUT_INODE_BYTES) < 0)
        return 1;
    i->writeback_due_ns = u->now_ns;
    writeback_account(u, &before, i);
    put_inode_without_notice(u, i);
    put_op(u, REDO_writeback, i->id, 0, 0);
    return 1;
}

int writeback_keeps_orphan(struct run *u, struct meta_inode *i)
{
    uint64_t holder;
    if (!writeback_is_on(u, i->attachment) || (!i->writeback_due_ns && (!i->ufs_at.n || i->ufs_at.p[0] != '/')))
        return 0;
    if (i->writeback_due_ns)
        return recheck_soon(u, i);
    /* Delete the object only if the inode has reserved its key, which a removal by a user does. A listing drops inodes
     * too, and that must not delete anything. */
    struct writeback_place claim = writeback_claim_place(writeback_object_of(i).key, S_ISDIR(i->mode));
    int r = writeback_number_read(u, i->attachment, KEYSPACE_CLAIM, claim, &holder);
    const bool is_staged =
        writeback_is_staging_key(writeback_object_of(i).key) && writeback_has_ledger(u, i->attachment);
    if (r < 0 || (holder != i->id && !is_staged))
        return r;
    if (u->dry || handle_any(&u->m->sessions, i->id))
        return 1;
    r = put_reserve(u, 1, PUT_INODE_BYTES);
    if (r < 0)
        return r;
    writeback_displace(u, i, u->now_ns);
    put_inode_without_notice(u, i);
    put_op(u, REDO_writeback, i->id, 0, 0);
    return 1;
}

uint32_t writeback_leftovers(const struct run *u, const struct meta_inode *i, uint8_t key[META_KEY_MAX])
{
    bool may_have_rows = i->writeback_due_ns || (i->ufs_at.n && i->ufs_at.p[0] == '/') || is_large_and_staged(u, i) ||
                         (S_ISDIR(i->mode) && i->attachment && !registry_find(&u->m->attachments, i->attachment));
    if (!may_have_rows || has_ufs(u, i->attachment))
        return 0;
    writeback_key(i->attachment, KEYSPACE_ITEM, (struct writeback_place){}, key);
    return WRITEBACK_ATTACHMENT_PREFIX;
}

void writeback_attached(struct run *u, uint32_t attachment)
{
    if (!writeback_is_on(u, attachment))
        return;
    writeback_counters_put(u, attachment,
                           &(struct meta_writeback_counters){.incarnation = u->m->incarnation,
                                                             .generation = writeback_has_ledger(u, attachment)});
}

void writeback_detached(struct run *u, uint32_t attachment)
{
    uint8_t key[META_KEY_MAX];
    if (!writeback_is_on(u, attachment))
        return;
    put_no_row(u, META_TABLE_counters, key_of(key, meta_key_id(META_TABLE_counters, attachment, key)));
    u->m->purge_scan = true; /* purge the orphans that waited for write-back */
    u->m->purge_cursor = 0;
}

bool writeback_has_pending(const struct run *u, uint32_t attachment)
{
    const struct meta_writeback_counters counters = writeback_counters(u, attachment);
    return counters.pending || counters.entries_pending || counters.converting;
}

bool writeback_has_fences(const struct run *u, uint32_t attachment)
{
    return !u->dry && u->now_ns < writeback_counters(u, attachment).fence_until_ns;
}

/*
 * After a failover, the copies of removed files at staging keys stay until all sessions have reported their open files.
 * Then the first scan of the orphans finds the copies.
 */
bool writeback_may_keep_copies(const struct run *u, uint32_t attachment)
{
    const struct meta *m = u->m;
    return !u->dry && writeback_counters(u, attachment).copied && m->inherited_ids > META_FIRST_ID &&
           (!m->purge_allowed ||
            (m->purge_scan && m->purge_cursor < m->inherited_ids && u->now_ns < m->inherited_ns + FIRST_SCAN_NS));
}

static bool is_uploading(const struct run *u, const struct registry_row *attachment)
{
    return attachment->hint_ns && u->now_ns < attachment->hint_ns + UPLOADING_NS;
}

static int backlog_count(struct run *u, uint64_t inode, bool counts, struct writeback_backlog *b)
{
    struct meta_inode i;
    struct meta_writeback_row row = {};
    int r = read_inode(u, inode, &i);
    if (r == 0 && writeback_is_busy(&i))
        r = writeback_row_read(u, &i, &row);
    if (r < 0)
        return r;
    b->done_bytes += row.done_bytes;
    bool open = writeback_has_writers(u, &i), blocked = i.writeback_flags & MARK_BLOCKED;
    b->waste += !blocked && writeback_is_waste(u, &i);
    if (!counts || i.writeback_flags & MARK_SAVED || !(open || blocked))
        return 0;
    b->coming -= min(b->coming, i.writeback_bytes);
    b->open += open ? i.writeback_bytes : 0;
    if (!blocked && i.writeback_flags & MARK_SPILLS && i.writeback_flags & (MARK_FULL | MARK_BUSY))
        b->spilling += i.writeback_bytes;
    return 0;
}

int writeback_backlog_read(struct run *u, uint32_t attachment, uint64_t but, struct writeback_backlog *ret)
{
    struct writeback_backlog b = {.coming = writeback_counters(u, attachment).pending_bytes};
    struct writeback_place due[BACKLOG_MAX];
    struct meta_inode i = {};
    uint32_t mark = texts_mark(u);
    int r = but ? read_inode(u, but, &i) : 0;
    if (r == 0 && i.attachment == attachment && !(i.writeback_flags & MARK_SAVED))
        b.coming -= min(b.coming, i.writeback_bytes);
    const struct writeback_place from = {writeback_scan_start(registry_find(&u->m->counter_rows, attachment)->hint_ns),
                                         0};
    int count = writeback_keyspace_read(u, attachment, KEYSPACE_DUE, from, BACKLOG_MAX, due);
    int missing = count < 0 ? count : r == -CV_NOT_PREPARED ? r : 0;
    for (int n = 0; n < count; n++) { /* a damaged inode's bytes count in ret->coming */
        texts_release(u, mark);
        if (backlog_count(u, due[n].b, due[n].b != but, &b) == -CV_NOT_PREPARED)
            missing = -CV_NOT_PREPARED;
    }
    texts_release(u, mark);
    *ret = b;
    return missing;
}

static uint64_t unsaved_max(const struct run *u, const struct registry_row *attachment)
{
    return min(attachment->writeback.max_dirty_bytes, u->m->cache_bytes ? u->m->cache_bytes / 2 : UINT64_MAX);
}

/* A dry run does not know the time, so it assumes that uploads make progress. */
bool writeback_may_delay(const struct run *u, uint32_t attachment)
{
    if (!writeback_is_on(u, attachment))
        return false;
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    const struct meta_writeback_counters counters = writeback_counters(u, attachment);
    return counters.pending_bytes >= unsaved_max(u, k) && !writeback_paused(u, &counters) &&
           (u->dry || is_uploading(u, k));
}

/*
 * Clients of version 0.1 are never delayed, since they do not know how to wait. For a change from a delegated
 * directory, the delay only makes the mount return its delegation.
 */
int writeback_delays_open(struct run *u, uint32_t attachment, uint32_t flags)
{
    struct writeback_backlog b;
    if ((flags & O_ACCMODE) == O_RDONLY || !writeback_may_delay(u, attachment))
        return 0;
    int r = u->logged ? 0 : writeback_backlog_read(u, attachment, 0, &b);
    if (r < 0 || u->dry || notice_reachability(u, u->q->caller.session) == REACHABLE_NEVER)
        return r;
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    uint64_t all = writeback_counters(u, attachment).pending_bytes;
    return u->logged || b.coming >= unsaved_max(u, k) || all - min(all, b.open) >= k->writeback.max_dirty_bytes;
}

/* Only a file that has no written blocks yet is delayed. Files with blocks must be able to finish, or nothing would be
 * uploaded. */
int writeback_pushes_back(struct run *u, const struct meta_inode *i)
{
    struct writeback_backlog b = {};
    if (i->flags & INODE_HAS_EXTENTS || !writeback_has_place(u, i))
        return 0;
    const struct registry_row *k = registry_find(&u->m->attachments, i->attachment);
    uint64_t all = writeback_counters(u, i->attachment).pending_bytes;
    all -= min(all, i->writeback_bytes);
    if (all < k->writeback.max_dirty_bytes || (!u->dry && is_uploading(u, k)))
        return 0;
    int r = u->logged ? 0 : writeback_backlog_read(u, i->attachment, i->id, &b);
    return r < 0 || u->dry ? r : all - min(all, b.open) >= k->writeback.max_dirty_bytes;
}

void meta_set_cache_bytes(struct meta *m, uint64_t bytes)
{
    m->cache_bytes = bytes;
}

bool writeback_makes_space(const struct run *u, uint32_t attachment, uint64_t *ret_bytes)
{
    *ret_bytes = writeback_counters(u, attachment).pending_bytes;
    return writeback_is_on(u, attachment) && !writeback_is_paused(u, attachment);
}

bool writeback_spills(const struct meta_inode *i)
{
    return i->writeback_flags & MARK_SPILLS;
}

bool writeback_is_busy(const struct meta_inode *i)
{
    return i->writeback_flags & MARK_BUSY;
}

/* --- listings ---------------------------------------------------------------------------------------------------- */

bool writeback_is_settled(const struct run *u, const struct meta_inode *i, uint64_t requested_ns)
{
    if (!writeback_has_place(u, i))
        return true;
    return !i->writeback_due_ns && *writeback_changed_at(u, writeback_object_of(i).key) <= requested_ns;
}

bool writeback_is_idle(const struct run *u, uint32_t attachment, uint64_t requested_ns)
{
    return writeback_is_on(u, attachment) && !writeback_counters(u, attachment).queued &&
           !writeback_has_pending(u, attachment) && u->m->writeback_contact_ns <= requested_ns;
}

/*
 * Does a key that write-back is working on lie below this directory, or did one when the listing began? A bucket shows
 * a directory as long as any key lies below it. Returns 1 or 0.
 */
static int has_ours_below(struct run *u, uint32_t attachment, struct text key, uint64_t requested_ns)
{
    uint64_t coming;
    if (*writeback_changed_below(u, key) > requested_ns)
        return 1;
    int r = writeback_target_read(u, attachment, key, &coming);
    return r < 0 ? r : coming ? 1 : writeback_any_below(u, attachment, KEYSPACE_BELOW, key, NULL);
}

/* Is a file being moved or published to this key? A file that the store has refused does not count. Returns 1 or 0. */
static int is_target(struct run *u, uint32_t attachment, struct text key)
{
    struct meta_inode i;
    const uint32_t mark = texts_mark(u);
    int r = writeback_target_read(u, attachment, key, &i.id);
    if (r < 0 || !i.id)
        return r;
    r = read_inode(u, i.id, &i);
    texts_release(u, mark);
    return r == 0 ? S_ISREG(i.mode) && !(i.writeback_flags & MARK_BLOCKED) : r == -ENOENT ? 0 : r;
}

int writeback_hides(struct run *u, const struct meta_inode *dir, const struct meta_import_name *n,
                    uint64_t requested_ns)
{
    char prefix_bytes[META_ORIGIN_KEY_MAX], bytes[META_ORIGIN_KEY_MAX + META_NAME_MAX + 1];
    const struct text name = n->key.n ? n->key : n->name;
    struct text prefix;
    uint64_t holder;
    if (attachment_key_is_staging(name)) /* this also hides the staging keys of other attachments and clusters */
        return 1;
    if (!writeback_is_on(u, dir->attachment))
        return 0;
    const struct meta_attachment_row *attachment = &registry_find(&u->m->attachments, dir->attachment)->attachment;
    if (dir->id == attachment->inode && name.n > strlen(WRITEBACK_STAGING) && writeback_is_staging_key(name))
        return 1;
    if (!attachment->written)
        return 0;
    int r = origin_key(u, dir, prefix_bytes, &prefix);
    if (r < 0)
        return r == -ENODATA || r == -ENAMETOOLONG ? 1 : r;
    char *end = mempcpy(bytes, prefix.p, prefix.n);
    if (prefix.n)
        *end++ = '/';
    end = mempcpy(end, name.p, name.n);
    const struct text key = {bytes, (uint32_t)(end - bytes)};
    bool listed_before = !(dir->flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
    bool claims_missing = writeback_counters(u, dir->attachment).spreading;
    const bool is_temp_prefix =
        writeback_key_begins(name, TEXT(WRITEBACK_TEMP_PREFIX)) && writeback_has_pending(u, dir->attachment);
    if (listed_before && (claims_missing || is_temp_prefix || *writeback_changed_at(u, key) > requested_ns))
        return 1;
    if (listed_before && n->directory && (r = has_ours_below(u, dir->attachment, key, requested_ns)) != 0)
        return r;
    struct meta_ledger_key row = {};
    r = writeback_key_row_read(u, dir->attachment, key, n->directory, &row);
    /* Hide the name: a listing can still show the old prefix of a renamed directory. */
    if (r < 0 || (r > 0 && (listed_before || row.has_object)))
        return r;
    if (!n->directory && (r = is_target(u, dir->attachment, key)) != 0)
        return r;
    r = writeback_number_read(u, dir->attachment, KEYSPACE_CLAIM, writeback_claim_place(key, n->directory), &holder);
    return r < 0 ? r : holder != 0;
}
