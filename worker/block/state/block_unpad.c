/* SPDX-License-Identifier: Apache-2.0 */
/* Migrates the backing files that a worker of 0.5 extended with a huge hole: truncates them to their true sizes. */
#include "worker/block/state/block_unpad.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "worker/block/state/block_commit.h"

/* Compute where the file ends, according to the index rows of its blocks. */
static int find_end_of_rows(struct block_store *s, uint64_t inode, const struct block_row_file *file, uint64_t *ret)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, inode), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    *ret = 0;
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0 || row.file_id != file->file_id || row.flags & BLOCK_FLAG_PACKED)
            continue;
        const uint32_t durable = max((uint32_t)row.length, (uint32_t)row.in_file);
        *ret = ((uint64_t)get_be32(key.p + prefix.n) << file->block_shift) + max(durable, (uint32_t)row.reach);
    }
    return r;
}

/* Truncate a file that 0.5 extended with a hole to its true size: `end`, or its last non-zero byte if unsynced writes
 * lie beyond that. If such writes ended in a zero, `end` includes them already (block_row_block.reach). The file only
 * shrinks, so one that another program has truncated stays too short. */
static int shrink(struct block_store *s, uint64_t file_id, uint64_t end)
{
    char name[BLOCK_NAME_MAX];
    struct stat st;
    int fd cleanup(closep) = -1;
    block_dir_name(BLOCK_FILE_BACKING, file_id, name);
    int r = block_io_open(s->dir.fd, name, O_RDWR, &fd);
    if (r == 0 && fstat(fd, &st) < 0)
        r = -errno;
    if (r < 0 || (uint64_t)st.st_size <= end)
        return r;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM); /* pages that are read ahead would pass for verified ones */
    r = block_io_last_byte(fd, end, (uint64_t)st.st_size, &end);
    return r ?: block_io_truncate(fd, end) ?: block_io_sync(fd);
}

static int unpad(struct block_store *s, uint64_t inode, uint64_t file_id)
{
    struct block_row_key key = block_key_file(inode, s->dir.identity.directory_id);
    struct block_row_file file;
    uint64_t end;
    int r = block_index_get(s->index, &key, false, &file, sizeof(file));
    if (r == 0 && file.file_id == file_id)
        r = find_end_of_rows(s, inode, &file, &end) ?: shrink(s, file_id, end);
    return r == -ENOENT ? 0 : r; /* the file was deleted, or its readers will find it missing */
}

int block_unpad_all(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_PADDING), key = block_key_plain(BLOCK_ROW_PADS);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    struct block_row_mark mark;
    int r = batch ? block_index_get(s->index, &key, false, &mark, sizeof(mark)) : -ENOMEM;
    if (r == 0)
        block_batch_delete(batch, &key);
    if (r == 0 || r == -ENOENT)
        r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_padding row;
        r = block_iter_row(i, &row, sizeof(row)) ?: unpad(s, row.inode, get_be64(key.p + 1));
        block_batch_delete(batch, &key);
    }
    return r == 0 && block_batch_count(batch) ? block_store_commit_cleanup(s, batch, true) : r;
}
