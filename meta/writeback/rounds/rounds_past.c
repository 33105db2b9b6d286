/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What rounds must know about names that are gone (rounds_round.h). Names of the cut are rows. The times of removals lie in a hash
 * table in memory. A collision or a new leader only makes them seem later, and then a marker waits longer.
 * But among markers that all seem doubtful, the wrong one could go first. So once a round is wanted, doubts are rows, too.
 */
#include "meta/writeback/rounds/rounds_round.h"

int writeback_scope_read(struct run *u, const struct meta_inode *i, uint64_t *ret)
{
    const struct registry_row *k = registry_find(&u->m->attachments, i->attachment);
    const uint32_t mark = texts_mark(u);
    char bytes[MARKER_NAMES_MAX * (META_NAME_MAX + 1)], *at = bytes + sizeof(bytes);
    uint64_t parents[MARKER_NAMES_MAX] = {0};
    struct meta_inode n = *i;
    struct text scope;
    uint32_t count = 0;
    for (;;) {
        const struct text name = writeback_name_of(&n);
        *--at = '/';
        if (name.n && name.n <= META_NAME_MAX && name.p[0] != '/')
            memcpy(at -= name.n, name.p, name.n);
        parents[count++] = n.parent;
        texts_release(u, mark);
        if (count == MARKER_NAMES_MAX || n.parent == k->attachment.inode)
            break;
        int r = read_inode(u, n.parent, &n);
        if (r == -ENOENT && count > 1)
            break;
        if (r < 0)
            return r;
    }
    const struct text key = {at, (uint32_t)(bytes + sizeof(bytes) - 1 - at)};
    const bool is_marker = !S_ISDIR(i->mode) && attachment_key_is_marker(&k->writeback, key, &scope);
    for (uint32_t c = 0; is_marker && c < scope.n; c++)
        count -= scope.p[c] == '/' && count > 1;
    *ret = is_marker ? parents[count - 1] : 0;
    return 0;
}

static uint64_t *slot_of(const struct run *u, uint64_t directory, struct text name)
{
    return &u->m->writeback_removed_ns[hash_bytes(hash_u64(directory), name.p, name.n) % WRITEBACK_CHANGED_SLOTS];
}

static uint64_t removed_ns(const struct run *u, uint64_t directory, struct text name)
{
    const uint64_t unknown_ns = max(u->m->inherited_ns, u->m->writeback_removed_anywhere_ns);
    return max(*slot_of(u, directory, name), unknown_ns);
}

bool writeback_past_is_doubtful(const struct run *u, uint64_t scope, uint64_t written_ns)
{
    return removed_ns(u, scope, TEXT("")) > written_ns;
}

int writeback_past_read_doubt(struct run *u, uint32_t attachment, uint64_t scope, uint64_t written_ns)
{
    uint64_t stored_ns;
    const bool seems = writeback_past_is_doubtful(u, scope, written_ns);
    if (!seems || u->m->level < META_LEVEL_OLD_KEYS)
        return seems;
    if (*slot_of(u, scope, TEXT("")) > written_ns || u->m->writeback_removed_anywhere_ns > written_ns)
        return 1;
    int r = writeback_number_read(u, attachment, KEYSPACE_DOUBT, (struct writeback_place){0, scope}, &stored_ns);
    return r < 0 ? r : stored_ns > written_ns;
}

uint64_t writeback_past_removed_ns(const struct run *u, const struct meta_inode *i)
{
    return removed_ns(u, i->parent, i->writeback_name);
}

static void doubt(struct run *u, uint32_t attachment, uint64_t directory, uint32_t depth)
{
    const struct meta_writeback_counters counters = writeback_counters(u, attachment);
    *slot_of(u, directory, TEXT("")) = u->now_ns;
    if (u->m->level < META_LEVEL_OLD_KEYS || depth >= WRITEBACK_DOUBT_ROWS ||
        !(counters.round_wanted_ns || counters.round_state))
        return;
    writeback_number_put(u, attachment, KEYSPACE_DOUBT, (struct writeback_place){0, directory}, u->now_ns);
    writeback_round_want(u, attachment, u->now_ns + WRITEBACK_DELAY_NS);
}

static bool casts_doubt(const struct run *u, const struct meta_inode *i)
{
    return writeback_is_lacking(i) || writeback_counters(u, i->attachment).spreading;
}

int writeback_past_prepare(struct run *u, const struct meta_inode *i)
{
    const uint64_t top = registry_find(&u->m->attachments, i->attachment)->attachment.inode;
    struct meta_inode dir = *i;
    int r = 0;
    if (S_ISDIR(i->mode) || !casts_doubt(u, i))
        return 0;
    for (uint32_t mark = texts_mark(u); r == 0 && dir.id != top && dir.id != META_ROOT; texts_release(u, mark))
        r = read_inode(u, dir.parent, &dir);
    return r == -CV_NOT_PREPARED ? r : 0;
}

/* The removal cannot fail any more, so a directory that is not in memory stands for all. */
static void note_removal(struct run *u, const struct meta_inode *i)
{
    const uint64_t top = registry_find(&u->m->attachments, i->attachment)->attachment.inode;
    struct meta_inode dir = *i;
    uint64_t scope;
    int r = writeback_scope_read(u, i, &scope);
    if (r == 0 && scope)
        *slot_of(u, i->parent, writeback_name_of(i)) = u->now_ns;
    const bool lacking = casts_doubt(u, i);
    for (uint32_t mark = texts_mark(u), depth = 0; r == 0 && lacking && dir.id != top && dir.id != META_ROOT;
         texts_release(u, mark)) {
        doubt(u, i->attachment, dir.parent, depth++);
        r = read_inode(u, dir.parent, &dir);
    }
    if (r < 0)
        u->m->writeback_removed_anywhere_ns = u->now_ns;
}

static struct text past_key(const struct meta_inode *i, uint8_t key[META_KEY_MAX])
{
    return writeback_key(i->attachment, KEYSPACE_PAST, (struct writeback_place){0, i->id}, key);
}

/* What comes back from the trash had no name. */
static void put_past(struct run *u, const struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX], value[META_WRITEBACK_PAST_MAX];
    const struct meta_writeback_past_row row = {.named = i->nlink && u->q->type != MSG_trash_restore,
                                                .parent = i->parent,
                                                .moved_ns = i->writeback_moved_ns,
                                                .ctime_ns = i->ctime_ns,
                                                .name = writeback_name_of(i)};
    put_row(u, META_TABLE_writeback, past_key(i, key), key_of(value, meta_writeback_past_encode(&row, value)));
}

void writeback_past_note(struct run *u, const struct meta_inode *i, bool removed)
{
    if (removed && i->nlink && !S_ISDIR(i->mode))
        note_removal(u, i);
    struct meta_writeback_counters counters = writeback_counters(u, i->attachment);
    const bool at_cutoff = counters.round_state == ROUND_CUTOFF;
    const bool matters = S_ISDIR(i->mode) || (i->writeback_due_ns && i->writeback_since_ns <= counters.round_cutoff_ns);
    if (at_cutoff && matters && i->writeback_moved_ns <= counters.round_cutoff_ns)
        put_past(u, i);
    if (counters.round_state && (matters || writeback_is_member(i)) && !counters.round_moved) {
        counters.round_moved = true;
        writeback_counters_put(u, i->attachment, &counters);
    }
}

int writeback_past_read(struct run *u, struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    struct meta_writeback_past_row row;
    struct text value;
    if (!i->writeback_moved_ns || i->writeback_moved_ns <= writeback_counters(u, i->attachment).round_cutoff_ns)
        return 0;
    int r = read_row(u, META_TABLE_writeback, past_key(i, key), &value);
    if (r == 0)
        r = meta_writeback_past_decode(value, &row);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    i->nlink = row.named;
    i->parent = row.parent;
    i->writeback_moved_ns = row.moved_ns;
    i->ctime_ns = row.ctime_ns;
    i->writeback_name = row.name;
    return 0;
}
