/* SPDX-License-Identifier: Apache-2.0 */
/* The write-back rows: the lanes, the claims, and the tally of an attachment. */
#include "meta/writeback/writeback_item.h"

#include "base/bound.h"
#include "meta/writeback/writeback_index.h"
#include "wire/meta_flags.h"

#define SCAN_PAGE   1024u /* the base still has the rows that were removed lately */
#define PATH_HASHES 60u   /* deeper directories count as one */

bool writeback_is_on(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return k && k->now && k->attachment.flags & ATTACHMENT_WRITEBACK;
}

bool writeback_goes_first(const struct run *u, uint32_t attachment)
{
    return writeback_is_on(u, attachment) && is_cached(u, attachment) && u->m->level >= META_LEVEL_INTENTS;
}

bool writeback_judges(const struct run *u, uint32_t attachment)
{
    return writeback_goes_first(u, attachment) && u->m->level >= META_LEVEL_PUBLISH;
}

bool writeback_is_ordered(const struct run *u, uint32_t attachment)
{
    return writeback_is_on(u, attachment) && !is_cached(u, attachment) && u->m->level >= META_LEVEL_ROUNDS;
}

bool writeback_gets_ledger(const struct run *u, uint32_t attachment)
{
    return u->m->level >= META_LEVEL_LEDGER && writeback_is_ordered(u, attachment);
}

bool writeback_has_ledger(const struct run *u, uint32_t attachment)
{
    return writeback_gets_ledger(u, attachment) && writeback_tally(u, attachment).generation;
}

/* --- lanes ---------------------------------------------------------------------------------------------------------- */

struct text writeback_key(uint32_t attachment, enum writeback_lane lane, struct writeback_place p,
                          uint8_t out[META_KEY_MAX])
{
    out[0] = 'm';
    put_be32(out + 1, attachment);
    out[WRITEBACK_ATTACHMENT_PREFIX] = (uint8_t)lane;
    put_be64(out + WRITEBACK_LANE_PREFIX, p.a);
    put_be64(out + WRITEBACK_LANE_PREFIX + 8, p.b);
    return key_of(out, WRITEBACK_LANE_PREFIX + 16);
}

int writeback_lane_see(struct run *u, uint32_t attachment, enum writeback_lane lane, struct writeback_place from,
                       uint32_t most, struct writeback_place *ret)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_writeback, writeback_key(attachment, lane, from, key), WRITEBACK_LANE_PREFIX,
                      SCAN_PAGE, true);
    while (r == 0 && n < most && (r = scan_next(&s, &k, &value)) == 0)
        ret[n++] =
            (struct writeback_place){get_be64(k.p + WRITEBACK_LANE_PREFIX), get_be64(k.p + WRITEBACK_LANE_PREFIX + 8)};
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : (int)n;
}

/* The scan begins at the hint, and not among the many removed rows before it. */
int writeback_window_see(struct run *u, uint32_t attachment, struct writeback_window *ret)
{
    uint64_t hint_ns = registry_find(&u->m->tallies, attachment)->hint_ns;
    const struct writeback_place from = {writeback_scan_start(hint_ns), 0};
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_WINDOW);
    ret->count = writeback_lane_see(u, attachment, LANE_DUE, from, most, ret->due);
    ret->end_ns = ret->count == (int)most ? ret->due[most - 1].a : UINT64_MAX;
    return min(ret->count, 0);
}

static int number_see(struct run *u, struct text key, uint64_t *ret)
{
    struct text value;
    *ret = 0;
    int r = see_row(u, META_TABLE_writeback, key, &value);
    return r == 0 ? meta_limit_decode(value, ret) : r == -ENOENT ? 0 : r;
}

int writeback_number_see(struct run *u, uint32_t attachment, enum writeback_lane lane, struct writeback_place p,
                         uint64_t *ret)
{
    uint8_t key[META_KEY_MAX];
    return number_see(u, writeback_key(attachment, lane, p, key), ret);
}

void writeback_number_put(struct run *u, uint32_t attachment, enum writeback_lane lane, struct writeback_place p,
                          uint64_t number)
{
    uint8_t key[META_KEY_MAX], value[16];
    put_row(u, META_TABLE_writeback, writeback_key(attachment, lane, p, key),
            key_of(value, meta_limit_encode(number, value)));
}

void writeback_lane_remove(struct run *u, uint32_t attachment, enum writeback_lane lane, struct writeback_place p)
{
    uint8_t key[META_KEY_MAX];
    put_no_row(u, META_TABLE_writeback, writeback_key(attachment, lane, p, key));
}

void writeback_row_put(struct run *u, const struct meta_inode *i, const struct meta_writeback_row *row)
{
    uint8_t key[META_KEY_MAX], value[META_WRITEBACK_MAX];
    put_row(u, META_TABLE_writeback, writeback_key(i->attachment, LANE_ITEM, (struct writeback_place){0, i->id}, key),
            key_of(value, meta_writeback_encode(row, value)));
}

/* --- the index ------------------------------------------------------------------------------------------------------ */

#define PIECE_BYTES 240u
static_assert(WRITEBACK_LANE_PREFIX + 8 + PIECE_BYTES + 1 + 16 < META_KEY_MAX, "a piece fits a row's key");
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
    writeback_key(attachment, LANE_INDEX, (struct writeback_place){hash_bytes(0, directories.p, from), 0}, out);
    memcpy(out + WRITEBACK_LANE_PREFIX + 8, directories.p + from, n);
    return WRITEBACK_LANE_PREFIX + 8 + n;
}

void writeback_index_put(struct run *u, const struct meta_inode *i, struct text key, bool claimed)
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
    return scan_init(s, u, META_TABLE_writeback, key_of(prefix, n), n, SCAN_PAGE, true);
}

struct writeback_place writeback_index_claim(struct text row)
{
    return (struct writeback_place){get_be64(row.p + row.n - 16), get_be64(row.p + row.n - 8)};
}

/* --- claims and targets --------------------------------------------------------------------------------------------- */

struct writeback_place writeback_claim_place(struct text key, bool directory)
{
    uint64_t first = hash_bytes(directory, key.p, key.n);
    return (struct writeback_place){first, hash_bytes(first, key.p, key.n)};
}

/* The start of a path key: the directories that end within the first `end` bytes. The key's own end counts as a '/'. */
static uint32_t path_prefix(uint32_t attachment, enum writeback_lane lane, struct text key, uint32_t end,
                            uint8_t out[META_KEY_MAX])
{
    uint32_t hashes = 0;
    writeback_key(attachment, lane, (struct writeback_place){0}, out);
    for (uint32_t at = 0; at < end && hashes < PATH_HASHES; at++)
        if (at == key.n || key.p[at] == '/')
            put_be32(out + WRITEBACK_LANE_PREFIX + 4 * hashes++, (uint32_t)hash_bytes(0, key.p, at));
    return WRITEBACK_LANE_PREFIX + 4 * hashes;
}

static struct text path_key(uint32_t attachment, enum writeback_lane lane, struct text key, bool directory,
                            uint8_t out[META_KEY_MAX])
{
    const struct writeback_place p = writeback_claim_place(key, directory);
    uint32_t n = path_prefix(attachment, lane, key, key.n, out);
    put_be64(out + n, p.a);
    put_be64(out + n + 8, p.b);
    return key_of(out, n + 16);
}

static void path_put(struct run *u, uint32_t attachment, enum writeback_lane lane, struct text key, bool directory,
                     uint64_t inode)
{
    uint8_t bytes[META_KEY_MAX], value[16];
    if (!writeback_goes_first(u, attachment))
        return;
    const struct text row = path_key(attachment, lane, key, directory, bytes);
    if (inode)
        put_row(u, META_TABLE_writeback, row, key_of(value, meta_limit_encode(inode, value)));
    else
        put_no_row(u, META_TABLE_writeback, row);
}

int writeback_each_below(struct run *u, uint32_t attachment, enum writeback_lane lane, struct text key,
                         int (*each)(void *arg, uint64_t inode), void *arg)
{
    struct scan s;
    uint8_t prefix[META_KEY_MAX];
    struct text k, value;
    uint64_t inode;
    uint32_t n = path_prefix(attachment, lane, key, key.n + 1, prefix);
    int r = scan_init(&s, u, META_TABLE_writeback, key_of(prefix, n), n, SCAN_PAGE, false);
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

int writeback_any_below(struct run *u, uint32_t attachment, enum writeback_lane lane, struct text key, uint64_t *ret)
{
    return writeback_each_below(u, attachment, lane, key, take_first, ret);
}

int writeback_target_see(struct run *u, uint32_t attachment, struct text key, uint64_t *ret)
{
    uint8_t bytes[META_KEY_MAX];
    *ret = 0;
    return writeback_goes_first(u, attachment)
               ? number_see(u, path_key(attachment, LANE_TARGET, key, false, bytes), ret)
               : 0;
}

void writeback_target_put(struct run *u, uint32_t attachment, struct text key, uint64_t inode)
{
    path_put(u, attachment, LANE_TARGET, key, false, inode);
}

void writeback_claim(struct run *u, const struct meta_inode *i, struct text key)
{
    writeback_number_put(u, i->attachment, LANE_CLAIM, writeback_claim_place(key, S_ISDIR(i->mode)), i->id);
    path_put(u, i->attachment, LANE_BELOW, key, S_ISDIR(i->mode), i->id);
    writeback_index_put(u, i, key, true);
}

uint64_t *writeback_changed_at(const struct run *u, struct text key)
{
    return &u->m->writeback_changed_ns[hash_bytes(0, key.p, key.n) % array_size(u->m->writeback_changed_ns)];
}

uint64_t *writeback_changed_below(const struct run *u, struct text key)
{
    return &u->m->writeback_changed_ns[hash_bytes('/', key.p, key.n) % array_size(u->m->writeback_changed_ns)];
}

int writeback_key_row_see(struct run *u, uint32_t attachment, struct text key, bool directory,
                          struct meta_ledger_key *ret)
{
    uint8_t bytes[META_KEY_MAX];
    struct text value;
    if (!writeback_has_ledger(u, attachment))
        return 0;
    int r = see_row(u, META_TABLE_writeback,
                    writeback_key(attachment, LANE_KEY, writeback_claim_place(key, directory), bytes), &value);
    return r == -ENOENT ? 0 : r ?: meta_ledger_key_decode(value, ret) ?: 1;
}

void writeback_note_changed(const struct run *u, struct text key)
{
    *writeback_changed_at(u, key) = u->m->writeback_heard_ns;
    for (uint32_t at = 0; at < key.n; at++)
        if (key.p[at] == '/')
            *writeback_changed_below(u, (struct text){key.p, at}) = u->m->writeback_heard_ns;
}

void writeback_unclaim(struct run *u, const struct meta_inode *i, struct text key)
{
    writeback_note_changed(u, key);
    path_put(u, i->attachment, LANE_BELOW, key, S_ISDIR(i->mode), 0);
    writeback_index_put(u, i, key, false);
    writeback_lane_remove(u, i->attachment, LANE_CLAIM, writeback_claim_place(key, S_ISDIR(i->mode)));
}

/* --- the tally ------------------------------------------------------------------------------------------------------ */

struct meta_writeback_tally writeback_tally(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->tallies, attachment);
    struct meta_writeback_tally tally;
    bool known = k && k->now && meta_writeback_tally_decode(key_of(k->now, k->now_n), &tally) == 0;
    return known ? tally : (struct meta_writeback_tally){0};
}

void writeback_tally_put(struct run *u, uint32_t attachment, const struct meta_writeback_tally *tally)
{
    uint8_t key[META_KEY_MAX], value[META_TALLY_MAX];
    put_row(u, META_TABLE_tally, key_of(key, meta_key_id(META_TABLE_tally, attachment, key)),
            key_of(value, meta_writeback_tally_encode(tally, value)));
}

/* A restored namespace is older than its store. It must not act on the store unasked. */
uint8_t writeback_paused(const struct run *u, const struct meta_writeback_tally *tally)
{
    return tally->incarnation != u->m->incarnation ? WRITEBACK_RESTORED : tally->paused ? WRITEBACK_PAUSED : 0;
}

bool writeback_is_paused(const struct run *u, uint32_t attachment)
{
    const struct meta_writeback_tally tally = writeback_tally(u, attachment);
    return writeback_paused(u, &tally);
}

void writeback_tally_count(struct meta_writeback_tally *tally, const struct meta_inode *i, int sign)
{
    uint64_t one = (uint64_t)sign;
    if (!i->writeback_due_ns)
        return;
    tally->queued += one;
    tally->unrecorded += i->unrecorded_ns ? one : 0;
    tally->spreading += i->writeback_flags & MARK_SPREADING ? one : 0;
    if (i->writeback_flags & MARK_SAVED)
        return;
    tally->pending += one;
    tally->pending_bytes += one * i->writeback_bytes;
    if (i->writeback_flags & MARK_BLOCKED)
        tally->blocked += one;
    else if (i->writeback_moved_ns && !S_ISDIR(i->mode))
        tally->moving += one;
}

void writeback_account(struct run *u, const struct meta_inode *before, const struct meta_inode *after)
{
    struct meta_writeback_tally tally = writeback_tally(u, after->attachment);
    writeback_tally_count(&tally, before, -1);
    writeback_tally_count(&tally, after, 1);
    writeback_tally_put(u, after->attachment, &tally);
    if (before->unrecorded_ns && before->unrecorded_ns != after->unrecorded_ns)
        writeback_lane_remove(u, after->attachment, LANE_INBOX,
                              (struct writeback_place){before->unrecorded_ns, after->id});
    if (after->unrecorded_ns && before->unrecorded_ns != after->unrecorded_ns)
        writeback_number_put(u, after->attachment, LANE_INBOX,
                             (struct writeback_place){after->unrecorded_ns, after->id}, 0);
    if (before->writeback_due_ns == after->writeback_due_ns)
        return;
    if (before->writeback_due_ns)
        writeback_lane_remove(u, after->attachment, LANE_DUE,
                              (struct writeback_place){before->writeback_due_ns, after->id});
    else
        writeback_row_put(u, after, &(struct meta_writeback_row){0});
    if (!after->writeback_due_ns)
        return writeback_lane_remove(u, after->attachment, LANE_ITEM, (struct writeback_place){0, after->id});
    writeback_number_put(u, after->attachment, LANE_DUE, (struct writeback_place){after->writeback_due_ns, after->id},
                         0);
    struct registry_row *k = registry_find(&u->m->tallies, after->attachment);
    k->hint_ns = min(k->hint_ns, after->writeback_due_ns);
}
