/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Formats, opens and closes the store. Opening finishes what a crash has interrupted.
 */
#include "worker/block/block_store.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/disk/file_view.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_reserve.h"
#include "worker/block/space/block_segment.h"
#include "worker/block/space/block_sweep.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_file.h"
#include "worker/block/state/block_heal.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_trust.h"
#include "worker/block/state/block_unpad.h"
#include "worker/block/state/block_use.h"
#include "worker/block/write/block_durable.h"
#include "worker/block/write/block_sync.h"

/* ---- format ---- */

int block_store_format(const char *path, const struct block_identity_options *o)
{
    struct block_dir d = BLOCK_DIR_NONE;
    struct block_index *x cleanup(block_index_free_p) = NULL;
    char index[4096];
    snprintf(index, sizeof(index), "%s/index", path);
    int r = block_dir_format(path, &d);
    if (r < 0)
        return r;
    block_dir_set_identity(&d, o);
    r = block_index_open(index, BLOCK_INDEX_CREATE, 8 << 20, &x);
    if (r == 0)
        r = block_heal_first_rows(x, &d.identity, block_first_file_id(o->directory_id), 1, false);
    if (r == 0)
        r = block_io_sync_dir(d.fd, ".");
    if (r == 0)
        r = block_dir_finish_format(&d);
    block_dir_close(&d);
    return r;
}

int block_store_erase(const char *path)
{
    static const char *const files[] = {"identity", "index.mark", "index.damaged", "mounted", "sync.failed", "lock"};
    static const char *const folders[] = {"files", "written", "segments", "bundles", "index", "index.new"};
    int fd cleanup(closep) = -1;
    int r = block_io_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, &fd);
    for (size_t i = 0; r == 0 && i < array_size(files); i++)
        r = block_io_unlink(fd, files[i]);
    for (size_t i = 0; r == 0 && i < array_size(folders); i++)
        r = block_io_remove_tree(fd, folders[i]);
    return r;
}

int block_store_identity(const char *path, struct block_identity_options *ret)
{
    struct block_identity id;
    int r = block_dir_identity(path, &id);
    if (r < 0)
        return r;
    *ret = (struct block_identity_options){
        .worker_id = id.worker_id, .directory_id = id.directory_id, .kind = (enum block_kind)id.kind};
    memcpy(ret->cluster, id.cluster, sizeof(ret->cluster));
    return 0;
}

/* ---- opening ---- */

static uint32_t default_files_max(void)
{
    descriptors_refresh();
    return (uint32_t)min(bound(block_files), (uint64_t)descriptors_share(DESCRIPTORS_CACHE_FILES));
}

static void set_defaults(struct block_store_options *o)
{
    uint64_t capacity = o->dirs[0].capacity_bytes;
    o->memory_bytes = min(o->memory_bytes ?: BLOCK_MEMORY_BYTES, bound(block_memory_bytes));
    if (!o->index_cache_bytes)
        o->index_cache_bytes = 64 << 20;
    if (!o->files_max)
        o->files_max = default_files_max();
    if (!o->segment_bytes)
        o->segment_bytes = block_segment_bytes_of(capacity);
}

static int make_tables(struct block_store *s)
{
    uint64_t most = max(s->options.memory_bytes / (sizeof(struct block) + sizeof(struct block_file) / 2 + 16), 64ull);
    uint32_t buckets = 1024; /* the table of evicted blocks has as many entries, and fewer would be too few */
    while (buckets < most && buckets < 1u << 30)
        buckets *= 2;
    s->blocks = block_io_alloc(buckets * sizeof(*s->blocks));
    s->files = block_io_alloc(buckets / 2 * sizeof(*s->files));
    s->ghosts = block_io_alloc(buckets * sizeof(*s->ghosts));
    s->block_mask = buckets - 1;
    s->file_mask = buckets / 2 - 1;
    pool_init(&s->block_pool, sizeof(struct block), 64 << 10, most);
    /* The pool of files needs no limit: there is at most one file for each block, plus those being appended to. */
    pool_init(&s->file_pool, sizeof(struct block_file), 64 << 10, 0);
    s->samples.taken = s->options.curve ? malloc(bound(block_samples) * sizeof(*s->samples.taken)) : NULL;
    return s->blocks && s->files && s->ghosts ? 0 : -ENOMEM;
}

static int check_index_owner(struct block_store *s)
{
    struct block_row_key key = block_key_plain(BLOCK_ROW_STORE);
    struct block_row_store row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_CHECKSUM : r;
    bool ours = memcmp(row.cluster, s->dir.identity.cluster, 16) == 0 && row.worker_id == s->dir.identity.worker_id;
    return ours ? 0 : -CV_WRONG_CLUSTER;
}

/* Check that the index reaches the sequence number in index.mark, and so has lost no rows. */
static int check_mark(struct block_store *s)
{
    struct block_index_mark m;
    size_t n = 0;
    int r = block_io_open(s->dir.fd, "index.mark", O_RDWR | O_CREAT, &s->mark_fd);
    if (r == 0)
        r = block_io_read(s->mark_fd, &m, sizeof(m), 0, &n);
    if (r < 0 || n == 0)
        return r;
    if (n == sizeof(m))
        r = block_mark_check(&m);
    if (n != sizeof(m) || r == -CV_BAD_CHECKSUM || r == -CV_BAD_FORMAT)
        return 0; /* a mark that a power cut has damaged proves nothing */
    if (r == 0 && block_index_sequence(s->index) < m.sequence)
        return -CV_BAD_CHECKSUM;
    return r;
}

static int load_rows(struct block_store *s)
{
    uint32_t id = s->dir.identity.directory_id;
    struct block_row_key key = block_key_u32(BLOCK_ROW_LIMIT, id);
    struct block_row_limit limit;
    int r = block_index_get(s->index, &key, false, &limit, sizeof(limit));
    if (r == 0) {
        s->id_next = s->id_end = s->id_limit = limit.file_id;
        s->checksum_seq_next = s->checksum_seq_limit = limit.checksum_seq;
        key = block_key_u32(BLOCK_ROW_DIR, id);
        r = block_index_get(s->index, &key, false, &s->row, sizeof(s->row));
    }
    if (r == 0) {
        key = block_key_u32(BLOCK_ROW_USED, id);
        r = block_index_get_sum(s->index, &key, &s->used);
    }
    s->hand_inode = s->row.hand_inode;
    s->hand_segment = s->row.hand_segment;
    return r == -ENOENT ? -CV_BAD_CHECKSUM : r;
}

/* Remove a hard link in DIR/written if its file still has a `creating` row. That means that a power cut has lost the
 * file's first rows. */
static int recover_written_name(void *arg, uint64_t inode, uint64_t id, const char *name)
{
    struct block_store *s = arg;
    struct block_row_key key = block_key_u64(BLOCK_ROW_CREATING, id);
    struct block_row_creating row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    return r == 0 ? block_io_unlink(s->dir.fd, name) : r == -ENOENT ? 0 : r;
}

static bool has_second_name(const struct block_store *s, uint64_t id)
{
    char name[BLOCK_NAME_MAX];
    struct stat st;
    block_dir_name(BLOCK_FILE_BACKING, id, name);
    return fstatat(s->dir.fd, name, &st, 0) == 0 && st.st_nlink > 1;
}

/* Unlink the files whose creation or deletion a crash has interrupted. They still have a `creating` row, and nothing
 * else in the index refers to them. */
static int recover_names(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_CREATING), key;
    struct block_batch *done cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = done ? block_iter_new(s->index, &prefix, NULL, &i) : -ENOMEM;
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_creating row;
        char name[BLOCK_NAME_MAX];
        uint64_t id = get_be64(key.p + 1);
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        if (row.inode) {
            block_dir_written_name(row.inode, id, name);
            r = block_io_unlink(s->dir.fd, name);
        } else if (has_second_name(s, id)) { /* one search finds the links of all other files too */
            r = block_dir_each_written(&s->dir, recover_written_name, s);
        }
        for (int type = BLOCK_FILE_BACKING; r == 0 && type <= BLOCK_FILE_BUNDLE; type++) {
            block_dir_name((enum block_file_type)type, id, name);
            r = block_io_unlink(s->dir.fd, name);
        }
        block_batch_delete(done, &key);
    }
    if (r == 0 && block_batch_count(done))
        r = block_store_commit_cleanup(s, done, true);
    return r;
}

/* Count the space of unlinked files that clients may still have open. After a reboot no client has any, so their space
 * is freed, unless the index is full. */
static int recover_left(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_LEFT), key;
    struct block_batch *done cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    int r = done ? block_iter_new(s->index, &prefix, NULL, &i) : -ENOMEM;
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_left row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        if ((row.exported | BLOCK_EXPORT_ENDS) == s->boot || block_index_is_full(s->index)) {
            block_space_left(s, (int64_t)row.bytes);
            continue;
        }
        block_batch_delete(done, &key);
        block_batch_add(done, &used, -(int64_t)row.bytes);
        block_space_free(s, row.bytes);
    }
    if (r == 0 && block_batch_count(done))
        r = block_store_commit(s, done, true);
    return r;
}

/* Load the blocks that were being written when the last process ended. A sync saves the lengths of resident blocks
 * only, so none may be left out. */
static int resume_writes(struct block_store *s)
{
    struct block_cursor at = {};
    int r = block_durable_resume(s, &at);
    for (struct block_cursor before = {}; r == -CV_BUSY && (at.inode != before.inode || at.index != before.index);) {
        before = at;
        r = block_store_sync(s) ?: block_durable_resume(s, &at);
    }
    return r;
}

static int open_index(struct block_store *s)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/index", s->options.dirs[0].path);
    int r = block_index_open(path, BLOCK_INDEX_OPEN, s->options.index_cache_bytes, &s->index);
    if (r == 0)
        r = check_index_owner(s);
    if (r == 0)
        r = check_mark(s);
    if (r == 0)
        r = load_rows(s);
    if (r == 0)
        r = block_sync_check_boot(s);
    if (r == 0)
        r = recover_names(s);
    if (r == 0)
        r = block_unpad_all(s);
    if (r == 0)
        r = recover_left(s);
    if (r == 0)
        r = block_segment_recover(s);
    if (r == 0)
        r = block_sweep_recover(s);
    if (r == 0)
        r = block_durable_recover(s);
    if (r == 0)
        r = block_drop_recover(s);
    if (r == 0)
        r = resume_writes(s);
    return r;
}

static struct block_store *make_store(const struct block_store_options *o)
{
    struct block_store *s = block_io_alloc(sizeof(*s));
    if (!s)
        return NULL;
    s->dir = BLOCK_DIR_NONE;
    s->mark_fd = -1;
    s->options = *o;
    set_defaults(&s->options);
    s->size = s->capacity = s->usable = s->writable = o->dirs[0].capacity_bytes;
    s->limit = UINT64_MAX;
    for (unsigned i = 0; i < BLOCK_ID_LISTS; i++)
        list_init(&s->by_id[i]);
    s->fills.reserve = block_reserve_space;
    s->policy = (struct block_policy){s->size, (uint32_t)(clock_wall_ns() / NS_PER_S),
                                      .now = s->size}; /* so what was cached before is older than new data */
    block_cohorts_init(&s->cohorts, 1, 0);
    list_init(&s->hot);
    list_init(&s->lru);
    list_init(&s->open_files);
    list_init(&s->opened);
    list_init(&s->unsynced);
    list_init(&s->flowing);
    list_init(&s->space_queue);
    pthread_mutex_init(&s->evict_lock, NULL);
    pthread_mutex_init(&s->mark_lock, NULL);
    pthread_mutex_init(&s->sync_lock, NULL);
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    pthread_cond_init(&s->flow_wanted, NULL);
    return s;
}

/* Open all parts of the store. The caller has locked the directory. */
static int try_open(const struct block_store_options *o, struct block_dir *dir, struct block_store **ret)
{
    struct block_store *s = make_store(o);
    if (!s)
        return -ENOMEM;
    s->dir = *dir;
    s->group_works = block_io_sync_all_works(dir->fd);
    int r = make_tables(s);
    if (r == 0)
        r = block_trust_init(s);
    if (r == 0)
        r = open_index(s);
    if (r == 0 && s->failed)
        r = s->failed;
    if (r == 0) {
        s->fs_file_bytes_max = block_io_file_bytes_max(s->mark_fd);
        block_cohorts_init(&s->cohorts, max(s->id_next, UINT64_C(1)), s->used);
        s->is_open = true;
        block_index_wait_for_space(s->index, true);
        *dir = BLOCK_DIR_NONE;
        *ret = s;
        return 0;
    }
    s->dir = BLOCK_DIR_NONE;
    s->failed = s->failed ? s->failed : r; /* a failed store closes without syncing */
    block_store_free(s);
    return r;
}

int block_store_open(const struct block_store_options *o, struct block_store **ret)
{
    if (o->dir_count != 1 || o->dirs[0].capacity_bytes == 0)
        return -EINVAL;
    struct block_dir dir = BLOCK_DIR_NONE;
    uint64_t lost = 0;
    int r = block_dir_open(o->dirs[0].path, o->cluster, o->worker_id, &dir);
    if (r < 0)
        return r;
    /* A cleanup program may have removed empty folders; after an error a write retries. */
    (void)block_dir_make_folders(&dir);
    bool heal = block_heal_wanted(&dir);
    r = heal ? 0 : try_open(o, &dir, ret);
    if (heal || r == -CV_BAD_CHECKSUM || r == -CV_BAD_FORMAT || r == -ENOENT) {
        r = block_heal(o->dirs[0].path, &dir, r, &lost);
        if (r == 0)
            r = try_open(o, &dir, ret);
        if (r == 0)
            (*ret)->stats.lost_blocks = lost;
    }
    block_dir_close(&dir);
    if (r == 0)
        block_space_refresh(*ret);
    return r;
}

static void free_tables(struct block_store *s)
{
    assert(s->failed || !s->reserved); /* reads, fills and writes have ended */
    while (!list_empty(&s->flowing)) {
        struct block_file *f = list_entry(list_pop_front(&s->flowing), struct block_file, flowing);
        block_file_unhold_locked(s, f);
    }
    while (!list_empty(&s->unsynced)) {
        struct block_file *f = list_entry(list_pop_front(&s->unsynced), struct block_file, unsynced);
        block_file_unhold_locked(s, f);
    }
    for (uint32_t i = 0; s->files && i <= s->file_mask; i++)
        for (struct block_file *f = s->files[i]; f; f = f->hash_next)
            f->fd = file_view_close(f->fd);
    for (struct block_file *f = s->graveyard; f; f = f->hash_next)
        f->fd = file_view_close(f->fd);
    free(s->blocks);
    free(s->files);
    free(s->ghosts);
    free(s->samples.taken);
    pool_fini(&s->block_pool);
    pool_fini(&s->file_pool);
}

struct block_store *block_store_free(struct block_store *s)
{
    if (!s)
        return NULL;
    if (!s->failed && s->index && !block_index_is_full(s->index)) {
        block_store_stop_waiting(s);
        (void)block_store_sync(s);
        (void)block_store_mark(s, true);
    }
    free_tables(s);
    free(s->interrupted);
    block_index_free(s->index);
    block_trust_fini(s);
    close_fd(s->mark_fd);
    block_dir_close(&s->dir);
    pthread_mutex_destroy(&s->evict_lock);
    pthread_mutex_destroy(&s->mark_lock);
    pthread_mutex_destroy(&s->sync_lock);
    pthread_mutex_destroy(&s->lock);
    pthread_cond_destroy(&s->changed);
    pthread_cond_destroy(&s->flow_wanted);
    free(s);
    return NULL;
}

/* ---- status ---- */

uint64_t block_store_boot(const struct block_store *s)
{
    return s->disk_boot; /* set at open, before there are other threads */
}

uint64_t block_store_changes(struct block_store *s)
{
    return block_index_sequence(s->index);
}

void block_store_status(struct block_store *s, struct block_store_status *ret)
{
    pthread_mutex_lock(&s->lock);
    *ret = s->stats;
    ret->capacity_bytes = s->capacity;
    ret->size_bytes = s->size;
    /* The value is never 0, because 0 means to cv that a worker has not reported yet. */
    ret->usable_bytes = min(s->capacity, max(s->usable, max(s->used, (uint64_t)BLOCK_PAGE)));
    ret->writable_bytes = min(s->capacity, max(s->writable, ret->usable_bytes));
    ret->used_bytes = s->used;
    ret->reserved_bytes = s->reserved;
    ret->left_bytes = (uint64_t)max(s->left, (int64_t)0);
    /* While programs loop over more data than fits (block_evict.h), eviction takes only the newest data. */
    if (block_policy_loops(&s->policy))
        ret->warm_bytes = s->used - min(s->used, ret->usable_bytes / 32);
    ret->resident_blocks = s->block_count;
    ret->open_files = s->open_count;
    ret->memory_bytes = pool_bytes(&s->block_pool) + pool_bytes(&s->file_pool) +
                        (s->block_mask + 1ull + s->file_mask + 1ull) * sizeof(void *) +
                        (s->block_mask + 1ull) * sizeof(*s->ghosts);
    ret->failed = s->failed;
    pthread_mutex_unlock(&s->lock);
}

int block_store_attachment_bytes(struct block_store *s, uint32_t attachment, uint64_t *ret)
{
    struct block_row_key key = block_key_u32(BLOCK_ROW_ATTACHMENT, attachment);
    return block_store_index_error(s, block_index_get_sum(s->index, &key, ret));
}

int block_store_failed(const struct block_store *s)
{
    return s->failed;
}

void block_store_set_neighbours(struct block_store *s, uint32_t stores)
{
    uint32_t share = max(default_files_max() / stores, 1u);
    pthread_mutex_lock(&s->lock);
    s->options.files_max = share;
    s->has_neighbours = stores > 1;
    pthread_mutex_unlock(&s->lock);
}
