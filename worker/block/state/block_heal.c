/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds a block store's damaged index. Written data is kept, and cached data is discarded. */
#include "worker/block/state/block_heal.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/log.h"
#include "worker/block/state/block_state.h"
#include "worker/block/disk/block_units.h"

#define NOTE        "index.damaged"
#define CACHE_BYTES (8u << 20)

struct healing {
    struct block_dir *dir;
    struct block_index *old; /* the damaged index; NULL: it is unreadable */
    struct block_index *fresh;
    struct block_batch *batch;
    uint64_t file_id, checksum_seq; /* above all numbers found so far */
    uint64_t retained, lost;
};

void block_heal_remember(struct block_dir *d)
{
    int fd cleanup(closep) = openat(d->fd, NOTE, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)fsync(d->fd);
}

bool block_heal_wanted(struct block_dir *d)
{
    return faccessat(d->fd, NOTE, F_OK, 0) == 0;
}

int block_heal_first_rows(struct block_index *x, const struct block_identity *d, uint64_t file_id,
                          uint64_t checksum_seq, bool all_in_doubt)
{
    struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
    if (!b)
        return -ENOMEM;
    struct block_row_key key = block_key_plain(BLOCK_ROW_STORE);
    struct block_row_store store = {.worker_id = d->worker_id};
    memcpy(store.cluster, d->cluster, 16);
    block_batch_put(b, &key, &store, sizeof(store));
    key = block_key_u32(BLOCK_ROW_DIR, d->directory_id);
    struct block_row_dir dir = {.synced_checksum_seq = checksum_seq - 1};
    if (all_in_doubt) {
        dir.doubt[0].first = 1;
        dir.doubt[0].last = checksum_seq - 1;
    }
    block_batch_put(b, &key, &dir, sizeof(dir));
    key = block_key_u32(BLOCK_ROW_LIMIT, d->directory_id);
    struct block_row_limit limit = {.file_id = file_id, .checksum_seq = checksum_seq};
    block_batch_put(b, &key, &limit, sizeof(limit));
    return block_index_write(x, b, true);
}

static void add_used(struct healing *h, uint32_t attachment, uint64_t bytes)
{
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, h->dir->identity.directory_id);
    block_batch_add(h->batch, &used, (int64_t)bytes);
    if (attachment) {
        struct block_row_key of_attachment = block_key_u32(BLOCK_ROW_ATTACHMENT, attachment);
        block_batch_add(h->batch, &of_attachment, (int64_t)bytes);
    }
}

/* ---- one written file ---- */

static int carry_chunks(struct healing *h, const struct block_row_key *block, uint32_t attachment)
{
    struct block_row_key prefix = *block, key;
    prefix.p[0] = BLOCK_ROW_CHUNK;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(h->old, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_chunk row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        h->checksum_seq = h->checksum_seq > row.checksum_seq ? h->checksum_seq : row.checksum_seq + 1;
        add_used(h, attachment, block_pages_charge(h->dir->identity.page_shift, row.pages));
        block_batch_put(h->batch, &key, &row, sizeof(row));
    }
    return r;
}

static int carry_row(struct healing *h, const struct block_row_key *block, enum block_row_kind kind, void *row,
                     size_t n)
{
    struct block_row_key key = *block;
    key.p[0] = (uint8_t)kind;
    int r = block_index_get(h->old, &key, false, row, n);
    if (r == 0)
        block_batch_put(h->batch, &key, row, n);
    return r == -ENOENT ? 0 : r;
}

/* Copy all rows of the file to the new index. Errors: -ENOENT the rows describe no written data; the errors of a
 * damaged index. */
static int carry_file(struct healing *h, uint64_t inode, uint64_t id)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, inode), key;
    struct block_row_key file_key = block_key_file(inode, h->dir->identity.directory_id);
    struct block_row_file file;
    bool dirty = false;
    int r = block_index_get(h->old, &file_key, false, &file, sizeof(file));
    if (r == 0 && file.file_id != id)
        r = -ENOENT;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    if (r == 0)
        r = block_iter_new(h->old, &prefix, NULL, &i);
    while (r >= 0 && i && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        struct block_row_writing writing;
        struct block_row_torn torn;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0 || row.file_id != id)
            continue;
        dirty |= row.block_version != row.base_version;
        block_batch_put(h->batch, &key, &row, sizeof(row));
        r = carry_row(h, &key, BLOCK_ROW_WRITING, &writing, sizeof(writing));
        if (r == 0)
            r = carry_row(h, &key, BLOCK_ROW_TORN, &torn, sizeof(torn));
        if (r == 0)
            r = carry_chunks(h, &key, row.attachment);
    }
    if (r == 0 && !dirty && !file.lost)
        r = -ENOENT;
    if (r == 0) {
        struct block_row_padding padding;
        key = block_key_u64(BLOCK_ROW_PADDING, id);
        r = carry_row(h, &key, BLOCK_ROW_PADDING, &padding, sizeof(padding));
    }
    if (r == 0) {
        file.written = 1;
        h->lost += file.lost;
        block_batch_put(h->batch, &file_key, &file, sizeof(file));
    }
    return r;
}

static void mark_lost(struct healing *h, uint64_t inode, uint64_t id, const char *name)
{
    struct block_row_key key = block_key_file(inode, h->dir->identity.directory_id);
    struct block_row_file row = {.block_shift = 26, .written = 1, .lost = 1, .file_id = id};
    struct stat st;
    if (fstatat(h->dir->fd, name, &st, 0) == 0)
        add_used(h, 0, (uint64_t)st.st_blocks * 512);
    block_batch_put(h->batch, &key, &row, sizeof(row));
    h->lost++;
    log_warn(0, "written data of inode %" PRIu64 " was lost with the index: kept as %s; reading it gives an error",
             inode, name);
}

static int keep_file(void *arg, uint64_t inode, uint64_t id, const char *name)
{
    struct healing *h = arg;
    block_batch_clear(h->batch);
    int r = h->old ? carry_file(h, inode, id) : -ENOENT;
    if (r == -CV_FORMAT_TOO_NEW || r == -ENOMEM)
        return r;
    if (r < 0) {
        block_batch_clear(h->batch);
        mark_lost(h, inode, id, name);
    }
    h->retained++;
    h->file_id = h->file_id > id ? h->file_id : id + 1;
    return block_index_write(h->fresh, h->batch, false);
}

/* ---- bundles ---- */

static int keep_entry(struct healing *h, const struct block_row_key *key, struct block_row_block *row)
{
    struct block_row_key sum = block_key_u64(BLOCK_ROW_BUNDLED, row->file_id);
    block_batch_clear(h->batch);
    block_batch_put(h->batch, key, row, sizeof(*row));
    block_batch_add(h->batch, &sum, block_bundled_bytes(row->length));
    add_used(h, row->attachment, block_bundled_bytes(row->length));
    h->checksum_seq = max(h->checksum_seq, row->checksum_seq + 1);
    h->retained++;
    h->lost += (row->flags & BLOCK_FLAG_LOST) != 0;
    return block_index_write(h->fresh, h->batch, false);
}

/* Returns whether the entry's data matches its head. A deleted entry was punched, so it does not. */
static bool has_data(int fd, const struct block_entry_head *head)
{
    struct block_units u = {};
    void *data cleanup(freep) = block_io_alloc(head->length);
    size_t n = 0;
    if (!data || block_io_read(fd, data, head->length, head->offset, &n) < 0)
        return true;
    block_units_add(&u, 0, data, head->length);
    return u.crc[0] == head->crc[0] && u.crc[1] == head->crc[1];
}

/* Returns whether the inode has a lost backing file. A bundled entry may have moved to that file, and changed there. */
static bool has_lost_file(struct healing *h, uint64_t inode)
{
    struct block_row_key key = block_key_file(inode, h->dir->identity.directory_id);
    struct block_row_file row;
    return block_index_get(h->fresh, &key, false, &row, sizeof(row)) == 0 && row.lost;
}

static int heal_entry(struct healing *h, int fd, uint64_t id, const struct block_entry_head *head)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, head->inode, 0);
    struct block_row_block row;
    int r = block_index_get(h->fresh, &key, false, &row, sizeof(row));
    if (r != -ENOENT)
        return r;
    if (has_lost_file(h, head->inode))
        return 0;
    r = h->old ? block_index_get(h->old, &key, false, &row, sizeof(row)) : -ENOENT;
    if (r == -CV_FORMAT_TOO_NEW || r == -ENOMEM)
        return r;
    if (r == 0 && row.block_version >= head->block_version)
        return row.file_id == id ? keep_entry(h, &key, &row) : 0;
    if (!has_data(fd, head))
        return 0;
    log_warn(0,
             "written data of inode %" PRIu64 " was lost with the index: kept in bundles/%016" PRIx64
             ", %u bytes from %u on; reading it gives an error",
             head->inode, id, head->length, head->offset);
    row = (struct block_row_block){
        .flags = BLOCK_FLAG_PACKED | BLOCK_FLAG_LOST,
        .attachment = head->attachment,
        .block_version = head->block_version,
        .epoch = head->epoch,
        .length = head->length,
        .file_id = id,
        .entry_offset = head->offset,
        .unit_crc = {head->crc[0], head->crc[1]},
    };
    return keep_entry(h, &key, &row);
}

static int keep_bundle(void *arg, uint64_t id)
{
    struct healing *h = arg;
    char name[BLOCK_NAME_MAX];
    int fd cleanup(closep) = -1;
    block_dir_name(BLOCK_FILE_BUNDLE, id, name);
    h->file_id = max(h->file_id, id + 1);
    int r = block_io_open(h->dir->fd, name, O_RDONLY, &fd);
    if (r < 0)
        return block_io_lost(r) ? 0 : r;
    for (uint32_t i = BLOCK_BUNDLE_ENTRIES; r == 0 && i-- > 0;) { /* the newest entry comes first */
        struct block_entry_head head = {};
        size_t n = 0;
        r = block_io_read(fd, &head, sizeof(head), i * sizeof(head), &n);
        if (block_io_lost(r))
            r = 0;
        else if (r == 0 && block_entry_head_check(&head) == 0 && head.length <= BLOCK_PACKED_MAX)
            r = heal_entry(h, fd, id, &head);
    }
    /* Add an empty garbage row, so that block_sweep.c deletes the bundle if it has no entries left. */
    struct block_row_key key = block_key_block(BLOCK_ROW_GARBAGE, id, 0);
    struct block_row_garbage garbage = {};
    block_batch_clear(h->batch);
    block_batch_put(h->batch, &key, &garbage, sizeof(garbage));
    return r < 0 ? r : block_index_write(h->fresh, h->batch, false);
}

/* Keep the bundled files whose entry header is damaged, by copying their rows from the old index as far as that can be
 * read. */
static int keep_headless(struct healing *h)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_BLOCK), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = 0;
    if (!h->old || h->dir->identity.version != BLOCK_FORMAT_BUNDLES || block_iter_new(h->old, &prefix, NULL, &i) < 0)
        return 0;
    while (r == 0 && block_iter_next(i, &key) == 1) {
        struct block_row_block row, carried;
        bool bundled = block_iter_row(i, &row, sizeof(row)) == 0 && row.flags & BLOCK_FLAG_PACKED &&
                       row.block_version != row.base_version;
        if (bundled && block_index_get(h->fresh, &key, false, &carried, sizeof(carried)) == -ENOENT &&
            !has_lost_file(h, get_be64(key.p + 1)))
            r = keep_entry(h, &key, &row);
    }
    return r;
}

/* Copy the rows that record moves between volumes (roles, block_move.h) to the new index. Without its row, a copy that
 * has moved away would be valid again. */
static int keep_roles(struct healing *h)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_ROLE), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    struct block_row_role row;
    if (!h->old || block_iter_new(h->old, &prefix, NULL, &i) < 0)
        return 0;
    block_batch_clear(h->batch);
    while (block_iter_next(i, &key) == 1)
        if (block_iter_row(i, &row, sizeof(row)) == 0)
            block_batch_put(h->batch, &key, &row, sizeof(row));
    return block_batch_count(h->batch) ? block_index_write(h->fresh, h->batch, false) : 0;
}

/* ---- the new index ---- */

static int read_limits(struct healing *h)
{
    struct block_row_key key = block_key_u32(BLOCK_ROW_LIMIT, h->dir->identity.directory_id);
    struct block_row_limit limit;
    h->file_id = block_first_file_id(h->dir->identity.directory_id);
    h->checksum_seq = 1;
    if (h->old && block_index_get(h->old, &key, false, &limit, sizeof(limit)) == 0) {
        h->file_id = limit.file_id;
        h->checksum_seq = limit.checksum_seq;
    }
    return 0;
}

/* Returns whether the error means that the old index is damaged. Giving up the old index loses all written data, so a
 * resource limit or a missing permission must not count as damage. */
static bool is_damage(int r)
{
    return r == -CV_BAD_CHECKSUM || r == -ENOENT || disk_error_condemns(r);
}

static int make_index(struct healing *h, const char *path)
{
    char old_path[4096], new_path[4096];
    snprintf(old_path, sizeof(old_path), "%s/index", path);
    snprintf(new_path, sizeof(new_path), "%s/index.new", path);
    int r = block_io_remove_tree(h->dir->fd, "index.new");
    if (r == 0)
        r = block_index_open(new_path, BLOCK_INDEX_CREATE, CACHE_BYTES, &h->fresh);
    if (r < 0)
        return r;
    r = block_index_open(old_path, BLOCK_INDEX_READ_ONLY, CACHE_BYTES, &h->old);
    if (is_damage(r))
        r = block_index_repair(old_path) ?: block_index_open(old_path, BLOCK_INDEX_READ_ONLY, CACHE_BYTES, &h->old);
    if (r < 0 && !is_damage(r))
        return r;
    h->batch = block_batch_new();
    r = h->batch ? read_limits(h) : -ENOMEM;
    if (r == 0)
        r = block_dir_each_written(h->dir, keep_file, h);
    if (r == 0)
        r = block_dir_each_bundle(h->dir, keep_bundle, h);
    if (r == 0)
        r = keep_headless(h);
    if (r == 0)
        r = keep_roles(h);
    if (r == 0)
        r = block_heal_first_rows(h->fresh, &h->dir->identity, h->file_id + (1u << 20), h->checksum_seq, true);
    return r;
}

/* ---- the files ---- */

static int link_back(void *arg, uint64_t inode, uint64_t id, const char *name)
{
    struct healing *h = arg;
    char to[BLOCK_NAME_MAX];
    block_dir_name(BLOCK_FILE_BACKING, id, to);
    return block_io_link(h->dir->fd, name, to);
}

static int remake_folders(struct healing *h)
{
    int r = block_io_remove_tree(h->dir->fd, "files");
    if (r == 0)
        r = block_io_remove_tree(h->dir->fd, "segments");
    if (r == 0)
        r = block_dir_make_folders(h->dir);
    if (r == 0)
        r = block_dir_each_written(h->dir, link_back, h);
    for (unsigned i = 0; r == 0 && h->retained && i < 256; i++) {
        char folder[BLOCK_NAME_MAX];
        block_dir_folder(BLOCK_FILE_BACKING, i, folder);
        r = block_io_sync_dir(h->dir->fd, folder);
    }
    return r;
}

static int swap_indexes(struct healing *h)
{
    int r = block_io_unlink(h->dir->fd, "index.mark");
    if (r < 0)
        return r;
    /* Exchange the two indexes atomically, so that a crash leaves either the old index to carry over from or the new
     * one. */
    if (renameat2(h->dir->fd, "index.new", h->dir->fd, "index", RENAME_EXCHANGE) < 0 &&
        (errno != ENOENT || renameat(h->dir->fd, "index.new", h->dir->fd, "index") < 0))
        return -errno;
    r = block_io_sync_dir(h->dir->fd, ".");
    if (r == 0)
        r = remake_folders(h);
    if (r == 0)
        r = block_io_remove_tree(h->dir->fd, "index.new");
    if (r == 0)
        r = block_io_unlink(h->dir->fd, NOTE);
    return r < 0 ? r : block_io_sync_dir(h->dir->fd, ".");
}

int block_heal(const char *path, struct block_dir *d, int why, uint64_t *ret_lost)
{
    struct healing h = {.dir = d};
    log_warn(why, "%s: the index is damaged; forgetting clean data, keeping what was written", path);
    block_heal_remember(d);
    int r = make_index(&h, path);
    block_batch_free(h.batch);
    h.old = block_index_free(h.old);
    h.fresh = block_index_free(h.fresh);
    if (r == 0)
        r = swap_indexes(&h);
    if (r < 0)
        return log_error(r, "%s: healing", path);
    log_info("%s: healed: %" PRIu64 " written files kept, %" PRIu64 " of them lost", path, h.retained, h.lost);
    *ret_lost = h.lost;
    return 0;
}
