/* SPDX-License-Identifier: Apache-2.0 */
/* Records which inode has reserved (claimed) a key of the store or is moving to it, and when write-back last changed a
 * key. Planners and listings use this to leave such keys alone. */
#include "meta/writeback/writeback_item.h"

#define PATH_HASHES 60u /* a path key has hashes for at most this many directories */

/*
 * Writes the prefix of a row's key in KEYSPACE_BELOW or KEYSPACE_TARGET: a hash for each directory that ends within the
 * first `end` bytes of the store's `key`. The end of `key` counts as a '/'.
 */
static uint32_t path_prefix(uint32_t attachment, enum writeback_keyspace keyspace, struct text key, uint32_t end,
                            uint8_t out[META_KEY_MAX])
{
    uint32_t hashes = 0;
    writeback_key(attachment, keyspace, (struct writeback_place){}, out);
    for (uint32_t at = 0; at < end && hashes < PATH_HASHES; at++)
        if (at == key.n || key.p[at] == '/')
            put_be32(out + WRITEBACK_KEYSPACE_PREFIX + 4 * hashes++, (uint32_t)hash_bytes(0, key.p, at));
    return WRITEBACK_KEYSPACE_PREFIX + 4 * hashes;
}

static struct text path_key(uint32_t attachment, enum writeback_keyspace keyspace, struct text key, bool directory,
                            uint8_t out[META_KEY_MAX])
{
    const struct writeback_place p = writeback_claim_place(key, directory);
    uint32_t n = path_prefix(attachment, keyspace, key, key.n, out);
    put_be64(out + n, p.a);
    put_be64(out + n + 8, p.b);
    return key_of(out, n + 16);
}

static void path_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                     bool directory, uint64_t inode)
{
    uint8_t bytes[META_KEY_MAX], value[16];
    if (!writeback_goes_first(u, attachment))
        return;
    const struct text row = path_key(attachment, keyspace, key, directory, bytes);
    if (inode)
        put_row(u, META_TABLE_writeback, row, key_of(value, meta_limit_encode(inode, value)));
    else
        put_no_row(u, META_TABLE_writeback, row);
}

int writeback_each_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                         int (*each)(void *arg, uint64_t inode), void *arg)
{
    struct scan s;
    uint8_t prefix[META_KEY_MAX];
    struct text k, value;
    uint64_t inode;
    uint32_t n = path_prefix(attachment, keyspace, key, key.n + 1, prefix);
    int r = scan_init(&s, u, META_TABLE_writeback, key_of(prefix, n), n, WRITEBACK_SCAN_PAGE, false);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0 && (r = meta_limit_decode(value, &inode)) == 0)
        r = each(arg, inode);
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

static int take_first(void *ret, uint64_t inode)
{
    if (ret)
        *(uint64_t *)ret = inode;
    return 1;
}

int writeback_any_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                        uint64_t *ret)
{
    return writeback_each_below(u, attachment, keyspace, key, take_first, ret);
}

int writeback_target_read(struct run *u, uint32_t attachment, struct text key, uint64_t *ret)
{
    uint8_t bytes[META_KEY_MAX];
    *ret = 0;
    return writeback_goes_first(u, attachment)
               ? writeback_number_at(u, path_key(attachment, KEYSPACE_TARGET, key, false, bytes), ret)
               : 0;
}

void writeback_target_put(struct run *u, uint32_t attachment, struct text key, uint64_t inode)
{
    path_put(u, attachment, KEYSPACE_TARGET, key, false, inode);
}

void writeback_claim(struct run *u, const struct meta_inode *i, struct text key)
{
    writeback_number_put(u, i->attachment, KEYSPACE_CLAIM, writeback_claim_place(key, S_ISDIR(i->mode)), i->id);
    path_put(u, i->attachment, KEYSPACE_BELOW, key, S_ISDIR(i->mode), i->id);
}

uint64_t *writeback_changed_at(const struct run *u, struct text key)
{
    return &u->m->writeback_changed_ns[hash_bytes(0, key.p, key.n) % array_size(u->m->writeback_changed_ns)];
}

uint64_t *writeback_changed_below(const struct run *u, struct text key)
{
    return &u->m->writeback_changed_ns[hash_bytes('/', key.p, key.n) % array_size(u->m->writeback_changed_ns)];
}

int writeback_key_row_read(struct run *u, uint32_t attachment, struct text key, bool directory,
                           struct meta_ledger_key *ret)
{
    struct text value;
    if (!writeback_has_ledger(u, attachment))
        return 0;
    int r = writeback_value_read(u, attachment, KEYSPACE_KEY, writeback_claim_place(key, directory), &value);
    return r == -ENOENT ? 0 : r ?: meta_ledger_key_decode(value, ret) ?: 1;
}

void writeback_note_changed(const struct run *u, struct text key)
{
    *writeback_changed_at(u, key) = u->m->writeback_contact_ns;
    for (uint32_t at = 0; at < key.n; at++)
        if (key.p[at] == '/')
            *writeback_changed_below(u, (struct text){key.p, at}) = u->m->writeback_contact_ns;
}

void writeback_unclaim(struct run *u, const struct meta_inode *i, struct text key)
{
    writeback_note_changed(u, key);
    path_put(u, i->attachment, KEYSPACE_BELOW, key, S_ISDIR(i->mode), 0);
    writeback_keyspace_remove(u, i->attachment, KEYSPACE_CLAIM, writeback_claim_place(key, S_ISDIR(i->mode)));
}
