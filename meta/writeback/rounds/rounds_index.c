/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/writeback/rounds/rounds_index.h"

#define PIECE_BYTES 240u
static_assert(WRITEBACK_KEYSPACE_PREFIX + 8 + PIECE_BYTES + 1 + 16 < META_KEY_MAX, "a piece fits a row's key");
static_assert(WRITEBACK_INDEX_ROWS * PIECE_BYTES >= META_UFS_AT_MAX, "put_reserve() allows for all pieces");

/* Below that level, daemons refuse long keys in the table. */
bool writeback_has_index(const struct run *u, uint32_t attachment)
{
    return !is_cached(u, attachment) && u->m->level >= META_LEVEL_INTENTS && !writeback_has_ledger(u, attachment);
}

/* The start of a row's key, with the piece that begins at `from`. Returns its length. */
static uint32_t index_prefix(uint32_t attachment, struct text directories, uint32_t from, uint8_t out[META_KEY_MAX])
{
    const uint32_t n = min(directories.n - from, PIECE_BYTES);
    writeback_key(attachment, KEYSPACE_INDEX, (struct writeback_place){hash_bytes(0, directories.p, from), 0}, out);
    memcpy(out + WRITEBACK_KEYSPACE_PREFIX + 8, directories.p + from, n);
    return WRITEBACK_KEYSPACE_PREFIX + 8 + n;
}

void rounds_index_put(struct run *u, const struct meta_inode *i, struct text key, bool claimed)
{
    const char *slash = key.n ? memrchr(key.p, '/', key.n) : NULL;
    if (!slash || !writeback_has_index(u, i->attachment))
        return;
    const struct text directories = {key.p, (uint32_t)(slash + 1 - key.p)};
    const struct writeback_place claim = writeback_claim_place(key, S_ISDIR(i->mode));
    for (uint32_t from = 0; from < directories.n; from += PIECE_BYTES) {
        uint8_t row[META_KEY_MAX], value[16];
        uint32_t n = index_prefix(i->attachment, directories, from, row);
        row[n++] = 0;
        put_be64(row + n, claim.a);
        put_be64(row + n + 8, claim.b);
        if (claimed)
            put_row(u, META_TABLE_writeback, key_of(row, n + 16), key_of(value, meta_limit_encode(0, value)));
        else
            put_no_row(u, META_TABLE_writeback, key_of(row, n + 16));
    }
}

int writeback_index_scan(struct scan *s, struct run *u, uint32_t attachment, struct text directory)
{
    uint8_t prefix[META_KEY_MAX];
    uint32_t n = index_prefix(attachment, directory, directory.n / PIECE_BYTES * PIECE_BYTES, prefix);
    prefix[n++] = '/';
    return scan_init(s, u, META_TABLE_writeback, key_of(prefix, n), n, WRITEBACK_SCAN_PAGE, true);
}

struct writeback_place writeback_index_claim(struct text row)
{
    return (struct writeback_place){get_be64(row.p + row.n - 16), get_be64(row.p + row.n - 8)};
}
