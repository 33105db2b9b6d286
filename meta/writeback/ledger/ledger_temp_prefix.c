/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps one whole checkpoint in the store while a new one replaces it under the same name (rule W9). After `mv last
 * old; mv new last; rm -r old`, the new checkpoint would overwrite the only one that the store has. So the new
 * directory takes a *temporary prefix*: write-back renames it to .curvine-new-INODE-last, and back when its markers
 * have arrived there. Users see neither rename, since only the inode's writeback_name changes. All else follows from
 * the rules for renames.
 *
 * Until the rename back, a stalled rename entry stands at the real key. Markers above it and flushes wait for that
 * entry. A job that writes faster than the uploads removes each directory before the rename back, so a marker above
 * would never arrive. But the store then has an *obsolete copy*: the whole checkpoint of an earlier temporary prefix.
 * While that stays, the next directory goes straight to the real key.
 */
#include <inttypes.h>
#include <stdio.h>

#include "meta/writeback/ledger/ledger_rows.h"

#define POLL_NS (WRITEBACK_DELAY_NS / 4)

static struct text temp_prefix_of(uint64_t directory, char out[META_NAME_MAX + 1])
{
    return (struct text){out,
                         (uint32_t)snprintf(out, META_NAME_MAX + 1, WRITEBACK_TEMP_PREFIX "%" PRIu64 "-", directory)};
}

static struct text real_name(const struct meta_inode *dir)
{
    char prefix[META_NAME_MAX + 1];
    const uint32_t n = min(temp_prefix_of(dir->id, prefix).n, dir->writeback_name.n);
    return (struct text){dir->writeback_name.p + n, dir->writeback_name.n - n};
}

static struct text real_key(const struct writeback_item *dir, char out[META_UFS_AT_MAX])
{
    const struct text name = real_name(&dir->inode);
    const uint32_t above = dir->path.n - dir->inode.writeback_name.n;
    memcpy(mempcpy(out, dir->path.p, above), name.p, name.n);
    return (struct text){out, above + name.n};
}

static int rename_without_notice(struct run *u, struct meta_inode *dir, struct text name, uint64_t since_ns)
{
    char key[META_ORIGIN_KEY_MAX];
    int r = origin_pin(u, dir, key);
    if (r < 0 || u->dry || (r = writeback_item_reserve(u, 0)) < 0 || (r = put_reserve_ops(u, 2)) < 0)
        return r;
    dir->writeback_name = name;
    writeback_displace(u, dir, u->now_ns);
    dir->ledger_flags ^= LEDGER_TEMP_PREFIX;
    dir->writeback_since_ns = min(dir->writeback_since_ns, since_ns);
    put_inode_without_notice(u, dir);
    put_op(u, REDO_writeback, dir->id, 0, true);
    return 0;
}

/* Does the key lie directly in a temporary prefix (.curvine-new-*) beside `directory`? The rest of that prefix's name
 * is not compared, since the `old` of `mv last old` can get a temporary prefix too. */
static bool lies_in_temp_prefix(struct text key, struct text directory)
{
    const struct text above = ledger_parent(directory);
    const uint32_t at = above.n ? above.n + 1 : 0;
    return ledger_parent(key).n > at && text_equal(ledger_parent(ledger_parent(key)), above) &&
           writeback_key_begins((struct text){key.p + at, key.n - at}, TEXT(WRITEBACK_TEMP_PREFIX));
}

/* `obsolete` is the marker of a checkpoint that was left under a temporary prefix. Does the store have a newer marker
 * in the real `directory`? Then that old copy must not count as the store's complete checkpoint. */
static bool is_superseded(struct ledger *l, const struct ledger_key *obsolete, struct text directory)
{
    char key[2 * META_UFS_AT_MAX];
    struct ledger_key k;
    const uint32_t at = ledger_parent(obsolete->key).n;
    memcpy(mempcpy(key, directory.p, directory.n), obsolete->key.p + at, obsolete->key.n - at);
    return ledger_key_peek(l, (struct text){key, directory.n + obsolete->key.n - at}, false, &k) && k.row.has_object &&
           k.row.inode > obsolete->row.inode;
}

/*
 * Does the store still have a whole earlier checkpoint under a temporary prefix, while a marker such as `latest` waits
 * for `directory`? Then the new checkpoint can go straight to its real key. The deletion of that earlier copy must be
 * in the open generation, so that it waits for the new checkpoint's writes (rule W5).
 */
static bool obsolete_serves_marker(struct ledger *l, struct text directory)
{
    const struct ledger_range range = {l->counters.generation, KIND_UNMARK, ledger_path_above(directory)};
    struct ledger_ref ids[LEDGER_PAGE];
    struct ledger_entry found;
    struct ledger_key k;
    if (!ledger_has_marker(l, directory, UINT32_MAX))
        return false;
    for (uint32_t n = ledger_order_read(l, &range, LEDGER_PAGE, ids); n--;)
        if (ledger_entry_peek(l, ids[n], &found) && lies_in_temp_prefix(found.row.key, directory) &&
            !(found.row.flags & ENTRY_CLASHES) && !found.row.attempts && ledger_key_peek(l, found.row.key, false, &k) &&
            k.row.has_object && !k.row.task_id && k.row.first_entry == found.id.number &&
            !is_superseded(l, &k, directory))
            return true;
    return false;
}

/*
 * Must the marker's directory be uploaded under a temporary prefix, so that it does not overwrite the store's only
 * whole checkpoint? Not if the marker already has an object: then the store has the new checkpoint under its former
 * name, and keeps it there until the rename is done.
 */
bool ledger_needs_temp_prefix(struct ledger *l, const struct writeback_item *marker, const struct ledger_entry *e)
{
    const struct text directory = ledger_parent(e->row.key);
    if (l->u->m->level < META_LEVEL_TEMP_PREFIXES || !(e->row.flags & ENTRY_SWAPPED) || marker->at.key.n ||
        !directory.n || e->row.scope_bytes != directory.n + 1 || !text_equal(marker->path, e->row.key))
        return false;
    const struct ledger_key *k = ledger_key(l, e->row.key, false);
    const struct ledger_entry *first = ledger_entry(l, ledger_key_first(k));
    return (k->row.has_object || (first && first != e && first->row.kind == KIND_MARKER)) &&
           !obsolete_serves_marker(l, directory);
}

int ledger_temp_prefix_begin(struct ledger *l, uint64_t directory, uint64_t since_ns)
{
    char name[META_NAME_MAX + 1];
    struct meta_inode dir;
    int r = read_inode(l->u, directory, &dir);
    if (r < 0 || !dir.nlink || dir.ledger_flags & LEDGER_TEMP_PREFIX)
        return r;
    const struct text real = writeback_name_of(&dir), prefix = temp_prefix_of(directory, name);
    if (prefix.n + real.n > META_NAME_MAX || text_equal(real, TEXT("/")))
        return 0;
    memcpy(name + prefix.n, real.p, real.n);
    r = rename_without_notice(l->u, &dir, (struct text){name, prefix.n + real.n}, since_ns);
    return r == -ENAMETOOLONG ? 0 : r;
}

/*
 * Adds the entry that makes markers and flushes wait while a directory is under a temporary prefix. It has the form of
 * a stalled rename to the directory's real key. Its old prefix matches no key, so it delays no entry as the source of a
 * rename would (rule W2). The strings of an entry must last until the commit.
 */
void ledger_temp_prefix_record(struct ledger *l, const struct writeback_item *dir)
{
    char key[META_UFS_AT_MAX];
    if (!dir->path.n)
        return;
    struct ledger_entry *e =
        ledger_entry_new(l, KIND_RENAME_STALLED, dir->inode.id, ledger_key(l, real_key(dir, key), true)->key);
    e->row.flags = ENTRY_TEMP_PREFIX;
    e->row.data = TEXT(WRITEBACK_TEMP_PREFIX);
    e->row.uid = dir->inode.uid;
    e->row.order_ns = LEDGER_PASSABLE;
    e->row.since_ns = dir->inode.writeback_since_ns;
}

/*
 * Does the store have all markers of the directory under its temporary prefix? One version of each is enough, since a
 * job may keep rewriting them.
 */
static bool has_arrived(struct ledger *l, const struct writeback_item *dir)
{
    struct ledger_entry found;
    struct ledger_key k;
    struct ledger_ref ids[LEDGER_PAGE];
    const struct ledger_path path = ledger_path_of(dir->path);
    if (dir->inode.writeback_flags & MARK_SPREADING || ledger_find_below(l, NULL, KINDS_ARRIVAL, path, &found))
        return false;
    for (const struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++) {
        const struct ledger_range range = {(uint32_t)g->number, KIND_MARKER, path, .only_here = true};
        for (uint32_t n = g->counts[KIND_MARKER] ? ledger_order_read(l, &range, LEDGER_PAGE, ids) : 0; n--;)
            if (!ledger_entry_peek(l, ids[n], &found) || !ledger_key_peek(l, found.row.key, false, &k) ||
                !k.row.has_object)
                return false;
    }
    return true;
}

static bool prefix_is_in_use(const struct writeback_item *dir, const struct ledger_entry *e)
{
    char key[META_UFS_AT_MAX];
    return dir && dir->inode.ledger_flags & LEDGER_TEMP_PREFIX && dir->path.n &&
           text_equal(real_key(dir, key), e->row.key);
}

/*
 * The entry of a temporary prefix does not end while it and a marker that waits for it are in closed generations. The
 * rename back to the real key adds its entries to the later, open generation, so that marker would be uploaded before
 * its data. Reopening the generations ends this wait (rule G2).
 */
bool ledger_temp_prefix_is_over(struct ledger *l, const struct writeback_item *dir, const struct ledger_entry *e)
{
    const bool is_recorded =
        !dir || (!dir->inode.unrecorded_ns && (!dir->path.n || text_equal(dir->path, dir->row.known_key)));
    return !prefix_is_in_use(dir, e) && is_recorded &&
           !(ledger_is_closed(l, e) && ledger_has_marker(l, e->row.key, l->counters.generation - 1));
}

int ledger_advance_temp_prefix(struct ledger *l, struct writeback_item *dir, struct ledger_entry *e)
{
    char name[META_NAME_MAX];
    const bool returns = prefix_is_in_use(dir, e) && !dir->inode.unrecorded_ns &&
                         (has_arrived(l, dir) || (!ledger_is_closed(l, e) && obsolete_serves_marker(l, e->row.key)));
    e->row.due_ns = l->u->now_ns + (returns ? 0 : POLL_NS);
    int r = ledger_commit(l);
    if (r < 0 || !returns)
        return r;
    const struct text real = real_name(&dir->inode);
    memcpy(name, real.p, real.n);
    return rename_without_notice(l->u, &dir->inode, (struct text){name, real.n}, e->row.since_ns);
}
