/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a written block's lineage: the earlier versions that had the same content as the present one. */
#include "worker/block/store/block_lineage.h"

#include "wire/data_flags.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/store/block_move.h"

int block_lineage_get(struct block_store *s, const struct block_key *key, struct rec_lineage *ret)
{
    const struct block_row_key at = block_key_block(BLOCK_ROW_LINEAGE, key->inode, key->index);
    struct block_row_lineage row;
    int r = block_index_get(s->index, &at, false, &row, sizeof(row));
    if (r < 0 && r != -ENOENT)
        return block_store_index_error(s, r);
    *ret = r == 0 && row.block_version == key->version ? (struct rec_lineage){row.since, row.until}
                                                       : (struct rec_lineage){};
    return 0;
}

int block_lineage_put(struct block_store *s, const struct block_key *key, struct rec_lineage lineage)
{
    const struct block_row_key at = block_key_block(BLOCK_ROW_LINEAGE, key->inode, key->index);
    struct block_row_lineage row = {.block_version = key->version, .since = lineage.since, .until = lineage.until};
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    block_batch_put(batch, &at, &row, sizeof(row));
    return block_store_commit(s, batch, false);
}

int block_lineage_extend(struct block_store *s, const struct block_key *next, struct rec_lineage *ret)
{
    struct block_found has;
    int r = block_move_find(s, next->inode, next->index, &has);
    if (r < 0)
        return r;
    const struct block_key key = {
        .inode = next->inode, .index = next->index, .version = has.written ? has.version : next->version};
    r = block_lineage_get(s, &key, ret);
    if (r < 0)
        return r;
    ret->since = ret->since ?: key.version;
    if (!ret->until && key.version / INCARNATION_STEP != next->version / INCARNATION_STEP)
        ret->until = key.version;
    return 0;
}

int block_lineage_copy(struct block_store *from, struct block_store *to, const struct block_key *key)
{
    struct rec_lineage lineage = {};
    int r = block_lineage_get(from, key, &lineage);
    return r < 0 || !lineage.since ? r : block_lineage_put(to, key, lineage);
}
