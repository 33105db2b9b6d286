/* SPDX-License-Identifier: Apache-2.0 */
/* Commits batches to the block store's index, allocates file ids and sequence numbers, and handles disk failures. */
#include "worker/block/state/block_commit.h"

#include "base/clock.h"
#include "base/log.h"
#include "worker/block/state/block_heal.h"

#define IDS_MIN                 64ull /* file ids reserved with one sync; more when many files are made */
#define IDS_MAX                 1024ull
#define CHECKSUM_SEQS_AT_A_TIME (1u << 16)
#define QUIET_NS                (10 * NS_PER_S) /* the least time between warnings of errors that fail only requests */

/* ---- failing ---- */

void block_store_stop_waiting(struct block_store *s)
{
    if (s->index)
        block_index_wait_for_space(s->index, false);
}

int block_store_fail(struct block_store *s, int r, const char *what)
{
    pthread_mutex_lock(&s->lock);
    bool first = !s->failed;
    if (first)
        s->failed = r;
    pthread_mutex_unlock(&s->lock);
    block_store_stop_waiting(s);
    if (first)
        log_error(r, "%s: data directory failed: accepting no new data in '%s'", what, s->options.dirs[0].path);
    return r;
}

int block_store_io_error(struct block_store *s, int r, const char *what)
{
    if (disk_error_condemns(r))
        return block_store_fail(s, r, what);
    const uint64_t now = clock_ns();
    pthread_mutex_lock(&s->lock);
    const bool logs = now >= s->quiet_until_ns;
    if (logs)
        s->quiet_until_ns = now + QUIET_NS;
    pthread_mutex_unlock(&s->lock);
    return logs ? log_warn(r, "%s in '%s', which stays in service", what, s->options.dirs[0].path) : r;
}

int block_store_fail_sync(struct block_store *s, int r, const char *what)
{
    pthread_mutex_lock(&s->lock);
    s->sync_failed = true;
    pthread_mutex_unlock(&s->lock);
    block_store_fail(s, r, what);
    block_generations_change_all(s->generations); /* makes readers with descriptors query the worker again */
    block_dir_note_failed_sync(&s->dir);
    return r;
}

/* Handle a failed write of the index. Memory may already have the batch's changes, so every error takes the store out
 * of service. If a sync has lost bytes, earlier batches may be lost too, so that counts as a failed sync. */
static int fail_index(struct block_store *s, int r, bool sync, const char *what)
{
    return sync && block_io_lost(r) ? block_store_fail_sync(s, r, what) : block_store_fail(s, r, what);
}

bool block_store_index_is_full(struct block_store *s)
{
    return block_index_is_full(s->index);
}

int block_store_check(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    int failed = s->failed;
    pthread_mutex_unlock(&s->lock);
    return failed ? -CV_STOPPING : block_index_is_full(s->index) ? -CV_NO_SPACE : 0;
}

int block_store_index_error(struct block_store *s, int r)
{
    if (r == -CV_BAD_CHECKSUM || r == -CV_BAD_FORMAT) {
        block_heal_remember(&s->dir);
        block_store_fail(s, -CV_BAD_CHECKSUM, "reading the index");
        return -CV_BAD_CHECKSUM;
    }
    return r;
}

int block_store_commit(struct block_store *s, struct block_batch *b, bool sync)
{
    int r = s->failed ? -CV_STOPPING : 0;
    if (r == 0) {
        r = block_index_write(s->index, b, sync);
        if (r == -CV_BAD_CHECKSUM)
            return block_store_index_error(s, r);
        if (r < 0)
            return fail_index(s, r, sync, "writing the index");
    }
    return r == 0 && sync ? block_store_mark(s, false) : r;
}

int block_store_commit_cleanup(struct block_store *s, struct block_batch *b, bool sync)
{
    return !s->is_open && block_index_is_full(s->index) ? block_index_defer(s->index, b)
                                                        : block_store_commit(s, b, sync);
}

int block_store_mark(struct block_store *s, bool at_once)
{
    uint64_t now = clock_ns();
    pthread_mutex_lock(&s->lock);
    bool due = at_once || now - s->mark_ns >= NS_PER_S;
    if (due)
        s->mark_ns = now;
    pthread_mutex_unlock(&s->lock);
    if (!due)
        return 0;
    struct block_index_mark m = {.sequence = block_index_sequence(s->index)};
    int r = block_index_sync(s->index); /* the sequence may be ahead of the batch that was synced */
    if (r < 0)
        return fail_index(s, r, true, "sync of the index");
    block_mark_finish(&m);
    pthread_mutex_lock(&s->sync_lock);
    r = block_io_write(s->mark_fd, &m, sizeof(m), 0);
    if (r == 0)
        r = block_io_sync(s->mark_fd);
    pthread_mutex_unlock(&s->sync_lock);
    if (r < 0)
        block_store_io_error(s, r, "writing the index mark");
    return disk_error_condemns(r) ? r : 0; /* after a harmless error, the old index.mark stays valid */
}

int block_store_sync_index(struct block_store *s)
{
    int r = block_index_sync(s->index);
    return r < 0 ? fail_index(s, r, true, "sync of the index") : block_store_mark(s, false);
}

/* ---- numbers ---- */

/* Reserve more file ids and checksum sequence numbers in the index, and write a `creating` row for each new id, so that
 * a start after a crash can unlink its file. Only the thread that has set limit_busy calls this. */
static int raise_limits(struct block_store *s, uint32_t ids, uint32_t seqs)
{
    struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
    if (!b)
        return -ENOMEM;
    uint64_t first = s->id_limit;
    for (uint32_t i = 0; i < ids; i++) {
        struct block_row_key key = block_key_u64(BLOCK_ROW_CREATING, first + i);
        struct block_row_creating row = {.directory_id = s->dir.identity.directory_id};
        block_batch_put(b, &key, &row, sizeof(row));
    }
    struct block_row_key key = block_key_u32(BLOCK_ROW_LIMIT, s->dir.identity.directory_id);
    struct block_row_limit limit = {.file_id = first + ids, .checksum_seq = s->checksum_seq_limit + seqs};
    block_batch_put(b, &key, &limit, sizeof(limit));
    return block_store_commit(s, b, ids > 0);
}

static int more_numbers(struct block_store *s, uint32_t ids, uint32_t seqs)
{
    s->limit_busy = true;
    pthread_mutex_unlock(&s->lock);
    int r = raise_limits(s, ids, seqs);
    pthread_mutex_lock(&s->lock);
    s->limit_busy = false;
    pthread_cond_broadcast(&s->changed);
    if (r < 0)
        return r;
    if (ids) {
        s->id_next = s->id_limit;
        s->id_end = s->id_limit += ids;
    }
    s->checksum_seq_limit += seqs;
    return 0;
}

int block_store_file_id(struct block_store *s, uint64_t *ret)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    while (r == 0 && s->id_next == s->id_end) {
        if (s->limit_busy)
            pthread_cond_wait(&s->changed, &s->lock);
        else
            r = more_numbers(s, (uint32_t)min(max(s->names, IDS_MIN), IDS_MAX), 0);
    }
    if (r == 0)
        *ret = s->id_next++;
    pthread_mutex_unlock(&s->lock);
    return r;
}

void block_store_unsynced(struct block_store *s, struct block_file *f)
{
    f->changes++;
    if (list_empty(&f->unsynced)) {
        list_push_back(&s->unsynced, &f->unsynced);
        f->refs++;
    }
}

int block_store_next_checksum_seq(struct block_store *s, struct block_file *f, uint64_t *ret)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    while (r == 0 && s->checksum_seq_next == s->checksum_seq_limit) {
        if (s->limit_busy)
            pthread_cond_wait(&s->changed, &s->lock);
        else
            r = more_numbers(s, 0, CHECKSUM_SEQS_AT_A_TIME);
    }
    if (r == 0) {
        *ret = s->checksum_seq_next++;
        if (f)
            block_store_unsynced(s, f);
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}
