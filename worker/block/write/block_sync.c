/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Syncs the block store's data, and advances the sync mark: the checksum_seq up to which all chunks are on disk. The
 * list gives the order of writes and syncs that makes the store crash-safe. Each item names a step, what comes before
 * it, and why. Letters are kinds of index rows (enum block_row_kind).
 *
 * - Create a file. First: `c` row, synced (64 to 1,024 names at a time). Why: no file without a record: nothing to
 *   search for after a crash.
 * - First checksummed or open chunk in a new file. First: `f`, `b`, `k` rows and the end of `c` in one batch, not
 *   synced. Why: lost
 *   in a power cut together, then `c` removes the file.
 * - Checksum a filled chunk. First: `k` row with a rising checksum_seq, not synced. Why: readable at once; a kill loses
 *   nothing.
 * - Move the sync mark (each second). First: `fdatasync` of all files changed since, and of new folders; then the mark,
 *   synced. Why: after a power cut chunks above the mark are verified before they are served.
 * - Overwrite a checksummed chunk. First: `k` row "open", synced. Why: an old CRC never stands for new bytes.
 * - Overwrite all of a chunk that was never fetched. First: `k` row "open", then the bytes; only then do readers see
 *   the chunk. Why: they would get zeros in place of the object's bytes.
 * - First contact of a write epoch. First: `b` row, synced. Why: a lower epoch is refused for ever.
 * - The same for an empty block in a new file. First: `f`, `b` and `w` rows, not synced. Why: it has no past to
 *   protect. If a power cut takes the rows, `c` removes the file, and the block gives `-CV_DATA_DAMAGED` until it is
 *   truncated away, or written anew from its start.
 * - The same for an empty block after one that has a `w` row. First: `b` and `w` rows, not synced. Why: a stream must
 *   not wait for a busy disk. After a power cut the next start finds the earlier `w` row, and truncates what follows
 *   it without rows.
 * - Acknowledge an fsync. First: `fdatasync` of the file and its new folder; then the index. Why: what POSIX promises.
 * - Checksum written data. First: `fdatasync`, then `k` rows. Why: written data is never in doubt.
 * - Punch, truncate or unlink. First: rows gone, synced; a `p` row for a punch or truncation, a `c` row for an unlink.
 *   Why: no row for bytes that are not there; the next start finishes it.
 * - Unlink the file of a deleted inode. First: nothing; one sync follows all removals of a heartbeat. Why: nobody
 *   reads it again; the master repeats the removal until it is synced.
 * - Allocate a range. First: space in the disk's own allocation, `k` rows ("open"), then as an fsync. Why: the promise
 *   outlasts a power cut.
 * - Punch a range. First: as an overwrite; rows of chunks that are wholly zeros go after an `fdatasync`. Why: an
 *   absent chunk reads as zeros: no old bytes may be below.
 * - A truncation or punch leaves a hole at the end, beyond the length that is on disk. First: `fdatasync`, then the
 *   `b` row with that length. Why: after a kill, no open chunk would show how long the block is.
 * - Export a descriptor. First: `f` or `s` row "exported", not synced. Why: the file is never changed but by writes;
 *   it is only unlinked. No descriptor outlasts a power cut.
 * - Copy a written block in. First: `fdatasync`, then all its rows in one batch. Why: it appears whole or not at all.
 * - First write to a block since it was checksummed. First: `w` row, synced. Why: the next start checks these blocks.
 *   After a power cut the row stays until the master knows of it.
 * - Fill a gap below the length that is on disk. First: `w` row with that range, synced. Why: else what is lost of it
 *   would look like a hole.
 * - Move the mark, acknowledge an fsync. First: `fdatasync`; then the `b` row with the length that was acknowledged
 *   before it began. Why: what is on disk for certain.
 *
 * When 256 or more new files wait for the mark, one syncfs replaces their fdatasyncs (ext4 and XFS, Linux 5.17 or
 * later).
 */
#include "worker/block/write/block_sync.h"

#include "base/bytes.h"
#include "base/hash.h"
#include "base/log.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/write/block_durable.h"
#include "worker/block/state/block_file.h"
#include "worker/block/write/block_flow.h"

static int write_dir_row(struct block_store *s, const struct block_row_dir *row)
{
    struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
    if (!b)
        return -ENOMEM;
    struct block_row_key key = block_key_u32(BLOCK_ROW_DIR, s->dir.identity.directory_id);
    struct block_row_dir copy = *row;
    block_batch_put(b, &key, &copy, sizeof(copy));
    return block_store_commit_cleanup(s, b, true);
}

/* Record that chunks with a checksum_seq from first to last may not be on disk, so that they are verified before each
 * use. */
static void add_doubt(struct block_row_dir *row, uint64_t first, uint64_t last)
{
    if (first > last)
        return;
    int at = 0;
    while (at < BLOCK_DOUBTS - 1 && row->doubt[at].last)
        at++;
    if (row->doubt[at].last) /* all slots are in use: widen the last range */
        first = min(first, row->doubt[at].first);
    row->doubt[at].first = first;
    row->doubt[at].last = last;
}

/* Returns whether the file may have lost data. After any other error, its sync is only late. */
static bool is_loss(const struct block_store *s, int r)
{
    return r < 0 && (s->failed || block_io_lost(r));
}

static int sync_file(struct block_store *s, struct block_file *f)
{
    bool all = true;
    int r = block_file_use(s, f);
    if (r == -ENOENT)
        return 0; /* the file was deleted, or a reader will find it missing */
    if (r == 0) {
        r = block_durable_save(s, f, false, &all);
        block_file_unuse(s, f);
    }
    if (!all || (r < 0 && !is_loss(s, r))) {
        pthread_mutex_lock(&s->lock);
        block_store_unsynced(s, f);
        pthread_mutex_unlock(&s->lock);
    }
    return r;
}

/* Have the kernel write all files at once. The first fdatasync then commits the file system's journal for all of
 * them. */
static void begin_writing(struct block_store *s, struct list *files)
{
    struct list begun = LIST_INIT(begun);
    pthread_mutex_lock(&s->lock);
    for (struct list *e; (e = list_pop_front(files));) {
        struct block_file *f = list_entry(e, struct block_file, unsynced);
        list_push_back(&begun, e);
        if (f->fd < 0 || !f->fresh || f->changes == f->synced)
            continue;
        f->refs++;
        f->users++;
        pthread_mutex_unlock(&s->lock);
        (void)block_io_flow(f->fd, 0, 0); /* the fdatasync reports what fails */
        pthread_mutex_lock(&s->lock);
        block_file_unuse_locked(s, f);
        block_file_unhold_locked(s, f);
    }
    list_append_all(files, &begun);
    pthread_mutex_unlock(&s->lock);
}

/* Move the files that are to be synced now to `files`. Returns the checksum_seq up to which all data is on disk after
 * their sync. Lock held. */
static uint64_t take_unsynced(struct block_store *s, bool streams_too, struct list *files)
{
    list_for_each_safe (e, &s->unsynced)
        if (streams_too || !block_flow_defers(s, list_entry(e, struct block_file, unsynced))) {
            list_remove(e);
            list_push_back(files, e);
        }
    return list_empty(&s->unsynced) ? s->checksum_seq_next - 1 : s->row.synced_checksum_seq;
}

static int sync_all(struct block_store *s, bool streams_too)
{
    struct list files = LIST_INIT(files);
    pthread_mutex_lock(&s->lock);
    uint64_t upto = take_unsynced(s, streams_too, &files);
    struct block_row_dir row = s->row;
    bool moved = !list_empty(&files) || upto > row.synced_checksum_seq || s->rounds.awaited > s->rounds.ended;
    s->rounds.begun++;
    pthread_mutex_unlock(&s->lock);
    block_group_sync(s);
    begin_writing(s, &files);
    int r = 0;
    for (;;) {
        pthread_mutex_lock(&s->lock);
        struct list *e = list_pop_front(&files); /* under the lock: others check whether f is on a list */
        pthread_mutex_unlock(&s->lock);
        if (!e)
            break;
        struct block_file *f = list_entry(e, struct block_file, unsynced);
        int r2 = sync_file(s, f);
        r = is_loss(s, r) || r2 == 0 ? r : r2;
        block_file_unhold(s, f);
    }
    if (r < 0 && !is_loss(s, r))
        return r; /* leave synced_checksum_seq unchanged, since the data may not be on disk */
    pthread_mutex_lock(&s->lock);
    row = s->row;
    if (r < 0)
        add_doubt(&row, row.synced_checksum_seq + 1, s->checksum_seq_next);
    else
        row.synced_checksum_seq = upto;
    s->row = row;
    pthread_mutex_unlock(&s->lock);
    if (r < 0) { /* the store has failed; still try to record which chunks may not be on disk */
        struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
        struct block_row_key key = block_key_u32(BLOCK_ROW_DIR, s->dir.identity.directory_id);
        if (b) {
            block_batch_put(b, &key, &row, sizeof(row));
            (void)block_index_write(s->index, b, true);
        }
        return r;
    }
    return moved ? write_dir_row(s, &row) : 0;
}

static int move_mark(struct block_store *s, bool streams_too)
{
    pthread_mutex_lock(&s->mark_lock);
    int r = block_store_check(s);
    if (r == 0)
        r = sync_all(s, streams_too);
    pthread_mutex_lock(&s->lock);
    s->rounds.ended = r == 0 ? s->rounds.begun : s->rounds.ended;
    pthread_mutex_unlock(&s->lock);
    pthread_mutex_unlock(&s->mark_lock);
    return r;
}

int block_store_sync(struct block_store *s)
{
    return move_mark(s, true);
}

int block_store_sync_most(struct block_store *s)
{
    return move_mark(s, false);
}

/* A syncfs reports a failure only once. So this one shares group_busy and group_works with block_group.c: after one
 * syncfs has failed, no later one proves that data is on disk. */
void block_sync_inherited(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    bool due = s->unloaded.inherited && s->has_neighbours; /* a worker's only volume never leaves service */
    pthread_mutex_unlock(&s->lock);
    if (!due)
        return;
    const bool reports = block_io_sync_all_works(s->dir.fd);
    pthread_mutex_lock(&s->lock);
    due = !s->group_busy && (s->group_works || !reports);
    s->group_busy |= due;
    pthread_mutex_unlock(&s->lock);
    if (!due)
        return;
    int r = block_io_sync_all(s->dir.fd);
    if (r < 0 && reports)
        log_warn(r, "sync the file system of the data directory: syncing each file by itself from now on");
    pthread_mutex_lock(&s->lock);
    s->unloaded.inherited = r < 0;
    s->group_works &= r == 0;
    s->group_busy = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

/* After a reboot, mark all chunks that the last boot did not sync, so that they are verified before use. The same holds
 * after a failed file system was mounted again, or after a failed sync, since those can lose as much. */
int block_sync_check_boot(struct block_store *s)
{
    int r = block_io_read_boot_id(s->boot_id);
    if (r < 0)
        return r;
    s->boot = hash_bytes(1, s->boot_id, 16) | BLOCK_EXPORT_ENDS;
    uint64_t remount;
    r = block_dir_remount_id(&s->dir, s->options.dirs[0].path, s->boot, &remount);
    if (r < 0)
        return r;
    put_le64(s->boot_id, get_le64(s->boot_id) ^ remount ^ block_dir_failed_sync_id(&s->dir));
    s->disk_boot = hash_bytes(1, s->boot_id, 16) | 1;
    if (memcmp(s->row.boot_id, s->boot_id, 16) == 0) {
        s->unloaded.inherited = s->dir.identity.version >= BLOCK_FORMAT_BUNDLES;
        return 0;
    }
    if (s->row.synced_checksum_seq + 1 < s->checksum_seq_next)
        add_doubt(&s->row, s->row.synced_checksum_seq + 1, s->checksum_seq_next - 1);
    memcpy(s->row.boot_id, s->boot_id, 16);
    return write_dir_row(s, &s->row);
}
