/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the block store's data files (backing files, segments and bundles) in a table in memory, limits their open
 * descriptors, and creates, syncs and deletes them.
 */
#include "worker/block/state/block_file.h"

#include <fcntl.h>

#include "base/disk/file_view.h"
#include "base/hash.h"
#include "base/log.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"

#define CLOSE_CANDIDATES 16 /* descriptors that one search for a closable one checks */

static struct block_file **bucket(struct block_store *s, enum block_file_type type, uint64_t key)
{
    return &s->files[hash_u64(key * 2 + (type != BLOCK_FILE_BACKING)) & s->file_mask];
}

struct block_file *block_file_find(struct block_store *s, enum block_file_type type, uint64_t key)
{
    struct block_file *f = *bucket(s, type, key);
    while (f && (f->type != type || f->key != key))
        f = f->hash_next;
    return f;
}

static void leave_table(struct block_store *s, struct block_file *f)
{
    struct block_file **at = bucket(s, f->type, f->key);
    while (*at && *at != f)
        at = &(*at)->hash_next;
    if (*at)
        *at = f->hash_next;
    list_remove(&f->of_id);
}

static void note_id(struct block_store *s, struct block_file *f)
{
    list_remove(&f->of_id);
    list_push_back(&s->by_id[f->id % BLOCK_ID_LISTS], &f->of_id);
}

struct block_file *block_file_hold_id(struct block_store *s, uint64_t id)
{
    list_for_each (e, &s->by_id[id % BLOCK_ID_LISTS]) {
        struct block_file *f = list_entry(e, struct block_file, of_id);
        if (f->id == id) {
            f->refs++;
            return f;
        }
    }
    return NULL;
}

/* If nobody uses the file, move it to the list of files that are closed later, so that no close() happens under the
 * lock. */
static void forget_if_unused(struct block_store *s, struct block_file *f)
{
    if (f->refs || f->users || f->loading || f->busy)
        return;
    assert(!f->writers && !f->syncing && list_empty(&f->blocks) && list_empty(&f->unsynced) && list_empty(&f->flowing));
    leave_table(s, f);
    if (f->fd >= 0) {
        list_remove(&f->open);
        s->open_count--;
    }
    f->hash_next = s->graveyard;
    s->graveyard = f;
}

void block_files_bury(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    struct block_file *f = s->graveyard;
    s->graveyard = NULL;
    pthread_mutex_unlock(&s->lock);
    for (struct block_file *next; f; f = next) {
        next = f->hash_next;
        file_view_close(f->fd);
        pthread_mutex_lock(&s->lock);
        pool_release(&s->file_pool, f);
        pthread_mutex_unlock(&s->lock);
    }
}

static struct block_file *new_file(struct block_store *s, enum block_file_type type, uint64_t key)
{
    struct block_file *f = block_io_check(BLOCK_IO_ALLOC) ? NULL : pool_alloc(&s->file_pool);
    if (!f)
        return NULL;
    *f = (struct block_file){.key = key, .type = (uint8_t)type, .fd = -1, .loading = true, .refs = 1};
    list_init(&f->blocks);
    list_init(&f->trusted);
    list_init(&f->unsynced);
    list_init(&f->flowing);
    list_init(&f->open);
    list_init(&f->of_id);
    struct block_file **at = bucket(s, type, key);
    f->hash_next = *at;
    *at = f;
    return f;
}

static int load(struct block_store *s, struct block_file *f)
{
    int r;
    if (f->type == BLOCK_FILE_BACKING) {
        struct block_row_key key = block_key_file(f->key, s->dir.identity.directory_id);
        struct block_row_file row;
        r = block_index_get(s->index, &key, false, &row, sizeof(row));
        if (r == 0) {
            f->id = row.file_id;
            f->shift = row.block_shift;
            f->exported = row.exported;
            f->written = row.written;
            f->knows_size = !row.written;
            f->lost = row.lost;
        }
    } else if (f->type == BLOCK_FILE_BUNDLE) { /* a bundle has no row of its own */
        f->id = f->key;
        r = 0;
    } else {
        struct block_row_key key = block_key_u64(BLOCK_ROW_SEGMENT, f->key);
        struct block_row_segment row;
        r = block_index_get(s->index, &key, false, &row, sizeof(row));
        if (r == 0) {
            f->id = f->key;
            f->exported = row.exported;
        }
    }
    f->exists = r == 0;
    return r == -ENOENT ? 0 : r;
}

/* Check whether the clients released a newly loaded, exported file while it was not in memory. The index cannot find a
 * file by its id, so such a release is missed. If no client has the file now, it may be evicted like any other. But it
 * is never punched in this boot, because the worker may have lost its list of clients. Lock held, but released during
 * the check. */
static void catch_up_on_release(struct block_store *s, struct block_file *f)
{
    pthread_mutex_unlock(&s->lock);
    const bool held = s->options.is_held(s->options.arg, f->id);
    pthread_mutex_lock(&s->lock);
    if (!held && !f->busy && block_file_out(s, f)) /* busy: a release is in progress */
        f->exported = s->boot ^ BLOCK_EXPORT_ENDS ^ BLOCK_EXPORT_IDLE;
}

int block_file_hold(struct block_store *s, enum block_file_type type, uint64_t key, struct block_file **ret)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    struct block_file *f;
    while ((f = block_file_find(s, type, key)) && f->loading)
        pthread_cond_wait(&s->changed, &s->lock);
    if (f) {
        f->refs++;
    } else if (!(f = new_file(s, type, key))) {
        r = -ENOMEM;
    } else {
        pthread_mutex_unlock(&s->lock);
        r = load(s, f);
        pthread_mutex_lock(&s->lock);
        if (f->exists)
            note_id(s, f); /* from now on a release finds the file by its id */
        if (block_file_out(s, f) && s->options.is_held)
            catch_up_on_release(s, f);
        f->loading = false;
        pthread_cond_broadcast(&s->changed);
        if (r < 0)
            block_file_unhold_locked(s, f);
    }
    pthread_mutex_unlock(&s->lock);
    if (r < 0)
        return block_store_index_error(s, r);
    *ret = f;
    return 0;
}

void block_file_unhold_locked(struct block_store *s, struct block_file *f)
{
    assert(f->refs > 0);
    f->refs--;
    forget_if_unused(s, f);
}

void block_file_unhold(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    block_file_unhold_locked(s, f);
    pthread_mutex_unlock(&s->lock);
    block_files_bury(s);
}

void block_file_claim(struct block_store *s, struct block_file *f)
{
    while (f->busy)
        pthread_cond_wait(&s->changed, &s->lock);
    f->busy = true;
}

void block_file_unclaim(struct block_store *s, struct block_file *f)
{
    assert(f->busy);
    f->busy = false;
    pthread_cond_broadcast(&s->changed);
    forget_if_unused(s, f);
}

bool block_file_exported(const struct block_store *s, const struct block_file *f)
{
    return block_file_out(s, f) || f->exported == (s->boot ^ BLOCK_EXPORT_ENDS ^ BLOCK_EXPORT_IDLE);
}

bool block_file_out(const struct block_store *s, const struct block_file *f)
{
    return (f->exported | BLOCK_EXPORT_ENDS) == s->boot;
}

void block_file_count_held(struct block_store *s, struct block_file *f)
{
    s->held_bytes -= f->held_bytes;
    f->held_bytes = f->type == BLOCK_FILE_BACKING && f->exported == s->boot ? f->cold_bytes : 0;
    s->held_bytes += f->held_bytes;
}

/* ---- descriptors ---- */

/* If too many descriptors are open, remove an idle one from the table and return it for closing. Returns -1 if there is
 * none. Then *ret_sync is NULL, or a file that must be synced before it can be closed; the caller counts as its user.
 * Lock held. */
static int closable_descriptor(struct block_store *s, struct block_file **ret_sync)
{
    *ret_sync = NULL;
    if (s->open_count <= s->options.files_max)
        return -1;
    for (int i = 0; i < CLOSE_CANDIDATES; i++) {
        struct block_file *f = list_entry(s->open_files.next, struct block_file, open);
        list_remove(&f->open);
        if (!f->users && !f->loading && (f->changes == f->synced || f->retired)) {
            *ret_sync = NULL;
            s->open_count--;
            return take_fd(f->fd);
        }
        list_push_back(&s->open_files, &f->open);
        if (!*ret_sync && !f->users && !f->loading)
            *ret_sync = f;
    }
    if (*ret_sync)
        (*ret_sync)->users++;
    return -1;
}

/* Close descriptors until there are not too many, or all others are in use. Lock not held, BLOCKING. */
static void close_excess_descriptors(struct block_store *s)
{
    for (int tries = 0; tries < CLOSE_CANDIDATES; tries++) { /* a file that is written again needs another sync */
        struct block_file *f;
        pthread_mutex_lock(&s->lock);
        int fd = closable_descriptor(s, &f);
        pthread_mutex_unlock(&s->lock);
        file_view_close(fd);
        if (f) {
            block_group_sync(s);
            int r = block_file_sync_changes(s, f);
            block_file_unuse(s, f);
            if (r < 0)
                return;
        } else if (fd < 0) {
            return;
        }
    }
}

static void add_descriptor(struct block_store *s, struct block_file *f, int fd)
{
    f->fd = fd;
    file_view_allow(fd);
    list_push_back(&s->open_files, &f->open);
    s->open_count++;
    s->stats.file_opens++;
}

int block_file_use(struct block_store *s, struct block_file *f)
{
    int r = 0;
    bool opens = false;
    pthread_mutex_lock(&s->lock);
    while (f->loading)
        pthread_cond_wait(&s->changed, &s->lock);
    if (f->fd < 0) {
        f->loading = true;
        pthread_mutex_unlock(&s->lock);
        char name[BLOCK_NAME_MAX];
        int fd = -1;
        block_dir_name((enum block_file_type)f->type, f->id, name);
        r = block_io_open(s->dir.fd, name, O_RDWR, &fd);
        pthread_mutex_lock(&s->lock);
        f->loading = false;
        pthread_cond_broadcast(&s->changed);
        f->missing = r == -ENOENT || block_io_lost(r);
        opens = r == 0;
        if (opens)
            add_descriptor(s, f, fd);
    }
    if (r == 0)
        f->users++;
    pthread_mutex_unlock(&s->lock);
    if (opens)
        close_excess_descriptors(s);
    return r;
}

void block_file_unuse_locked(struct block_store *s, struct block_file *f)
{
    assert(f->users > 0);
    f->users--;
    forget_if_unused(s, f);
}

void block_file_unuse(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    block_file_unuse_locked(s, f);
    pthread_mutex_unlock(&s->lock);
    block_files_bury(s);
}

void block_file_named(struct block_store *s, struct block_file *f)
{
    f->named = ++s->names;
    f->fresh = true;
}

/* Sync a folder of data files. One sync of a folder covers all names that it had by then. So of many new files, only
 * the first syncs the folder. */
static int sync_folder(struct block_store *s, unsigned number, const char *name, uint64_t named)
{
    pthread_mutex_lock(&s->lock);
    uint64_t upto = s->names;
    bool done = s->folder_synced[number] >= named;
    pthread_mutex_unlock(&s->lock);
    int r = done ? 0 : block_io_sync_dir(s->dir.fd, name);
    if (r < 0 || done)
        return r == -ENOENT ? 0 : r; /* an outside cleanup program has removed the empty folder */
    pthread_mutex_lock(&s->lock);
    s->folder_synced[number] = max(s->folder_synced[number], upto);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

/* Sync the file's data. On return all earlier writes to f are on disk, or the directory has left service. */
static int sync_data(struct block_store *s, struct block_file *f, bool always)
{
    pthread_mutex_lock(&s->lock);
    uint32_t wanted = f->changes;
    while (f->syncing)
        pthread_cond_wait(&s->changed, &s->lock);
    if (!always && !s->failed && wanted && (int32_t)(f->synced - wanted) >= 0) { /* another thread was faster */
        pthread_mutex_unlock(&s->lock);
        return 0;
    }
    f->syncing = true;
    /* Count an earlier process's writes to a bundle as one change, so that one sync serves all its entries. */
    f->changes += !f->changes && f->type == BLOCK_FILE_BUNDLE;
    uint32_t changes = f->changes;
    pthread_mutex_unlock(&s->lock);
    int r = block_io_sync(f->fd);
    if (r < 0)
        /* Fail the store before another thread syncs and gets no error. */
        block_store_fail_sync(s, r, "sync of a data file");
    pthread_mutex_lock(&s->lock);
    if (r == 0 && s->failed)
        r = -CV_STOPPING;
    if (r == 0)
        f->synced = changes;
    f->syncing = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return r;
}

static int sync_file(struct block_store *s, struct block_file *f, bool always)
{
    pthread_mutex_lock(&s->lock);
    assert(f->users > 0);
    bool fresh = f->fresh, written = f->written;
    uint64_t named = f->named;
    bool on_disk = !always && !s->failed && f->changes && f->changes == f->synced;
    pthread_mutex_unlock(&s->lock);
    int r = on_disk ? 0 : sync_data(s, f, always);
    if (r < 0)
        return r;
    if (fresh) {
        char folder[BLOCK_NAME_MAX];
        block_dir_folder((enum block_file_type)f->type, f->id, folder);
        unsigned shared = f->type == BLOCK_FILE_SEGMENT ? BLOCK_FOLDER_SEGMENTS : BLOCK_FOLDER_BUNDLES;
        r = sync_folder(s, f->type == BLOCK_FILE_BACKING ? f->id & 0xff : shared, folder, named);
        if (r == 0 && written)
            r = sync_folder(s, BLOCK_FOLDER_WRITTEN, "written", named);
        if (block_io_lost(r)) /* the next process would not know that the directory entry is unsynced */
            return block_store_fail_sync(s, r, "sync of a folder");
        if (r < 0)
            return block_store_io_error(s, r, "sync of a folder");
    }
    pthread_mutex_lock(&s->lock);
    f->fresh &= f->named != named; /* the folder needs another sync if the file got a hard link meanwhile */
    s->stats.file_syncs += !on_disk;
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_file_sync(struct block_store *s, struct block_file *f)
{
    return sync_file(s, f, true);
}

int block_file_sync_changes(struct block_store *s, struct block_file *f)
{
    return sync_file(s, f, false);
}

/* ---- creation ---- */

int block_file_create(struct block_store *s, struct block_file *f, uint64_t id, uint8_t shift)
{
    char name[BLOCK_NAME_MAX];
    int fd = -1;
    block_dir_name((enum block_file_type)f->type, id, name);
    int r = block_io_open(s->dir.fd, name, O_RDWR | O_CREAT | O_EXCL, &fd);
    if (r == -ENOENT) /* an outside cleanup program has removed the empty folder */
        r = block_dir_make_folders(&s->dir) ?: block_io_open(s->dir.fd, name, O_RDWR | O_CREAT | O_EXCL, &fd);
    if (r < 0)
        return block_space_write_error(s, r, "creating a data file");
    pthread_mutex_lock(&s->lock);
    f->id = id;
    note_id(s, f);
    f->shift = shift;
    f->exported = 0;
    f->exists = true;
    block_file_named(s, f);
    f->written = f->missing = false;
    f->lost = false;
    f->knows_size = true;
    add_descriptor(s, f, fd);
    f->users++;
    pthread_mutex_unlock(&s->lock);
    close_excess_descriptors(s);
    return 0;
}

int block_file_obtain(struct block_store *s, uint64_t inode, uint32_t block_bytes, struct block_file **ret)
{
    struct block_file *f;
    uint8_t shift = (uint8_t)__builtin_ctz(block_bytes);
    int r;
    for (;;) {
        r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
        if (r < 0)
            return r;
        pthread_mutex_lock(&s->lock);
        block_file_claim(s, f);
        bool retired = f->retired;
        if (retired)
            block_file_unclaim(s, f);
        pthread_mutex_unlock(&s->lock);
        if (!retired)
            break;
        block_file_unhold(s, f); /* the file was deleted while we waited: retry */
    }
    if (f->exists) {
        r = f->lost ? -CV_DATA_DAMAGED : f->shift != shift ? -EINVAL : block_file_use(s, f);
        if (r == -ENOENT || block_io_lost(r))
            r = -CV_BUSY; /* the missing file's chunks must be dropped first */
    } else {
        uint64_t id;
        r = block_store_file_id(s, &id) ?: block_file_create(s, f, id, shift);
    }
    if (r < 0) {
        pthread_mutex_lock(&s->lock);
        block_file_unclaim(s, f);
        pthread_mutex_unlock(&s->lock);
        block_file_unhold(s, f);
        return r;
    }
    *ret = f;
    return 0;
}

void block_file_put_row(struct block_store *s, struct block_batch *batch, const struct block_file *f)
{
    assert(f->type == BLOCK_FILE_BACKING);
    struct block_row_key key = block_key_file(f->key, s->dir.identity.directory_id);
    struct block_row_file row = {
        .block_shift = f->shift,
        .written = f->written,
        .lost = f->lost,
        .file_id = f->id,
        .exported = f->exported,
    };
    block_batch_put(batch, &key, &row, sizeof(row));
    struct block_row_key creating = block_key_u64(BLOCK_ROW_CREATING, f->id);
    /* Always delete the row that marks the file as being created: a sync may come before the file's first row. */
    block_batch_delete(batch, &creating);
}

static int link_written(struct block_store *s, struct block_file *f)
{
    assert(f->busy && f->type == BLOCK_FILE_BACKING);
    char name[BLOCK_NAME_MAX], written[BLOCK_NAME_MAX];
    if (f->linked)
        return 0;
    block_dir_name(BLOCK_FILE_BACKING, f->id, name);
    block_dir_written_name(f->key, f->id, written);
    int r = block_io_link(s->dir.fd, name, written);
    if (r == -ENOENT)
        r = block_dir_make_folders(&s->dir) ?: block_io_link(s->dir.fd, name, written);
    pthread_mutex_lock(&s->lock);
    f->linked = r == 0;
    f->link_due = r < 0;
    if (r == 0)
        block_file_named(s, f); /* the link's folder is synced with the data */
    pthread_mutex_unlock(&s->lock);
    return r < 0 ? block_space_write_error(s, r, "second name of a written file") : 0;
}

int block_file_link_written(struct block_store *s, struct block_file *f)
{
    const int r = link_written(s, f);
    return disk_error_condemns(r) ? r : 0;
}

int block_file_link_if_due(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    const bool due = f->link_due;
    if (due)
        block_file_claim(s, f);
    pthread_mutex_unlock(&s->lock);
    if (!due)
        return 0;
    const int r = f->exists && f->written ? link_written(s, f) : 0;
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    return r;
}

void block_file_let_go(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    block_file_unuse(s, f);
    block_file_unhold(s, f);
}

/* ---- deletion ---- */

void block_file_put_going(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t left)
{
    struct block_row_key row = f->type == BLOCK_FILE_BACKING ? block_key_file(f->key, s->dir.identity.directory_id)
                                                             : block_key_u64(BLOCK_ROW_SEGMENT, f->key);
    block_batch_delete(batch, &row);
    struct block_row_key key = block_key_u64(BLOCK_ROW_CREATING, f->id);
    struct block_row_creating creating = {
        .type = f->type,
        .directory_id = s->dir.identity.directory_id,
        .inode = f->written ? f->key : 0,
    };
    block_batch_put(batch, &key, &creating, sizeof(creating));
    if (block_file_out(s, f)) {
        struct block_row_key left_key = block_key_u64(BLOCK_ROW_LEFT, f->id);
        struct block_row_left left_row = {
            .type = f->type,
            .directory_id = s->dir.identity.directory_id,
            .bytes = left,
            .exported = f->exported,
        };
        block_batch_put(batch, &left_key, &left_row, sizeof(left_row));
    }
}

void block_file_gone(struct block_store *s, struct block_file *f)
{
    f->retired = true;
    f->exists = false;
    leave_table(s, f);
    if (!list_empty(&f->unsynced)) { /* a deleted file needs no sync */
        list_remove(&f->unsynced);
        block_file_unhold_locked(s, f);
    }
}

int block_file_unlink_names(struct block_store *s, const struct block_file *f)
{
    char name[BLOCK_NAME_MAX];
    int r = 0;
    if (f->written) {
        block_dir_written_name(f->key, f->id, name);
        r = block_io_unlink(s->dir.fd, name);
    }
    block_dir_name((enum block_file_type)f->type, f->id, name);
    if (r == 0)
        r = block_io_unlink(s->dir.fd, name);
    return r < 0 ? block_store_io_error(s, r, "unlink of a data file") : 0;
}

int block_file_unlink(struct block_store *s, struct block_file *f, uint64_t bytes)
{
    assert(f->busy);
    pthread_mutex_lock(&s->lock);
    block_file_gone(s, f);
    pthread_mutex_unlock(&s->lock);
    int r = block_file_unlink_names(s, f);
    if (r < 0)
        return r; /* BLOCK_ROW_CREATING stays in the index, so the next start unlinks the file */
    pthread_mutex_lock(&s->lock);
    if (block_file_out(s, f))
        block_space_left(s, (int64_t)bytes);
    else
        block_space_free(s, bytes);
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);

    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return 0; /* the next start deletes the row */
    struct block_row_key key = block_key_u64(BLOCK_ROW_CREATING, f->id);
    block_batch_delete(batch, &key);
    return block_store_commit(s, batch, false);
}

/* Returns 1 if the index has a block with data in f, else 0 or an error. */
static int in_use(struct block_store *s, struct block_file *f)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, f->key), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r == 0 && row.file_id == f->id)
            return 1;
    }
    return r;
}

static int reap(struct block_store *s, struct block_file *f, bool sync)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    block_file_claim(s, f);
    bool there = f->exists && !f->lost;
    pthread_mutex_unlock(&s->lock);
    if (there && (r = in_use(s, f)) == 0) {
        struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
        uint64_t bytes = f->condemned;
        r = batch ? 0 : -ENOMEM;
        if (r == 0) {
            block_file_put_going(s, batch, f, bytes);
            if (block_file_out(s, f)) { /* clients have the file open, so its bytes still count as used */
                struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
                block_batch_add(batch, &used, (int64_t)bytes);
            }
            r = block_store_commit(s, batch, sync);
        }
        if (r == 0) {
            f->condemned = 0;
            r = block_file_unlink(s, f, bytes);
        }
    } else if (r < 0) {
        r = block_store_index_error(s, r);
    }
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    return r < 0 ? r : 0;
}

int block_file_reap(struct block_store *s, struct block_file *f)
{
    return reap(s, f, true);
}

int block_file_reap_deleted(struct block_store *s, struct block_file *f)
{
    return reap(s, f, false);
}
