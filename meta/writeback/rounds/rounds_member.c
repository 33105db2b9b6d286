/* SPDX-License-Identifier: Apache-2.0 */
/* One member of a round: its stage, which follows from its state, and its rows. The rules are those of rounds_round.h. */
#include "meta/writeback/rounds/rounds_round.h"

/* --- its round ------------------------------------------------------------------------------------------------------ */

bool writeback_has_rounds(const struct run *u, uint32_t attachment)
{
    return writeback_is_ordered(u, attachment) && !writeback_has_ledger(u, attachment);
}

void writeback_round_want(struct run *u, uint32_t attachment, uint64_t at_ns)
{
    struct meta_writeback_counters counters = writeback_counters(u, attachment);
    if (!writeback_has_rounds(u, attachment) || counters.round_wanted_ns)
        return;
    counters.round_wanted_ns = at_ns;
    writeback_counters_put(u, attachment, &counters);
}

void writeback_round_spoil(struct run *u, uint32_t attachment)
{
    struct meta_writeback_counters counters = writeback_counters(u, attachment);
    assert(counters.round_state != ROUND_IDLE);
    counters.round_spoiled = true;
    writeback_counters_put(u, attachment, &counters);
}

bool writeback_round_has_reached(const struct writeback_item *t, enum round_stage stage)
{
    const struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    return t->row.round_stage && counters.round_state == ROUND_SENDING && counters.round_from >> STAGE_SHIFT >= stage;
}

bool writeback_round_admits_late(const struct writeback_item *t)
{
    const uint64_t from = (uint64_t)STAGE_LATE << STAGE_SHIFT | (uint64_t)t->row.round_doubtful << DOUBTFUL_SHIFT;
    return writeback_round_has_reached(t, STAGE_LATE) &&
           writeback_counters(t->u, t->inode.attachment).round_from >= from;
}

/* --- its state ------------------------------------------------------------------------------------------------------ */

bool writeback_is_stuck(const struct meta_writeback_row *row)
{
    const bool refused = row->error == EACCES || row->error == EPERM || row->error == EROFS || row->error == ENOSPC;
    return row->error && (!row->step || refused || row->attempts >= WRITEBACK_BLOCKER_ATTEMPTS);
}

static bool is_reopened(const struct run *u, const struct meta_inode *i)
{
    handle_for_each (h, &u->m->sessions, i->id)
        if (h->reopened_ns > i->writeback_since_ns)
            return true;
    return false;
}

bool writeback_is_unfinished(const struct run *u, const struct meta_inode *i)
{
    return writeback_has_writers(u, i) && !(i->writeback_flags & MARK_REOPENED) && !is_reopened(u, i);
}

/* `mv latest latest.bak`: the next version is to overwrite that key. */
static bool is_renamed_marker(const struct writeback_item *t)
{
    return writeback_has_name(&t->inode) && !(t->inode.writeback_flags & MARK_CARRIED) &&
           writeback_item_is_marker(t, t->at.key);
}

bool writeback_keeps_old_key(const struct writeback_item *t)
{
    const struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    if (!writeback_has_rounds(t->u, t->inode.attachment) || text_equal(t->at.key, t->wanted) ||
        writeback_is_staging_key(t->at.key))
        return false;
    const bool named = counters.round_named_ns && t->inode.mtime_ns < (int64_t)counters.round_named_ns &&
                       t->row.round_changed_ns != counters.round_named_by_ns;
    return is_renamed_marker(t) || (named && writeback_is_member(&t->inode));
}

bool writeback_moves_object(const struct writeback_item *t)
{
    return !is_renamed_marker(t) && !S_ISDIR(t->inode.mode) && !writeback_is_unsaved(t) &&
           !text_equal(t->at.key, t->wanted) && !writeback_is_staging_key(t->at.key) &&
           attachment_has_directories(t->attachment->attachment.uri);
}

bool writeback_member_has_moved(const struct writeback_item *t)
{
    return writeback_is_member(&t->inode) && !text_equal(t->path, t->row.round_key);
}

bool writeback_member_is_outdated(const struct writeback_item *t)
{
    return writeback_is_member(&t->inode) && t->row.round_stamp != writeback_stamp(&t->inode) &&
           writeback_item_is_marker(t, t->row.round_key);
}

/* A file that has spilled since the cut needs its object. */
bool writeback_member_sends_copy(const struct writeback_item *t)
{
    return t->row.round_copied && !t->row.round_open && writeback_member_is_outdated(t) && !t->inode.base_bytes &&
           t->row.saved_stamp <= t->row.round_stamp && !(t->inode.writeback_flags & MARK_SPILLS);
}

bool writeback_member_sends_staged(const struct writeback_item *t)
{
    return writeback_member_is_outdated(t) && writeback_is_staging_key(t->at.key) && !t->row.round_open &&
           t->row.saved_stamp == t->row.round_stamp && !(t->inode.writeback_flags & MARK_SPILLS);
}

/* --- its stage ------------------------------------------------------------------------------------------------------ */

static bool owns(const struct writeback_item *t, struct text key)
{
    return text_equal(t->at.key, key) || text_equal(t->row.obsolete_key, key) ||
           (t->row.step && text_equal(t->row.key, key));
}

/* A marker that has its name back keeps its key. So does one that has left the trash under another name: it moves in a later round. */
static enum round_stage stage_of_removed(const struct writeback_item *t)
{
    if (!owns(t, t->row.round_key))
        return STAGE_NONE;
    const bool restored = t->inode.nlink && text_equal(t->at.key, t->row.round_key);
    return restored || writeback_is_stuck(&t->row) || text_equal(t->path, t->row.round_key) ? STAGE_STUCK
                                                                                            : t->row.round_stage;
}

static bool has_arrived(const struct writeback_item *t)
{
    const bool saved = !writeback_is_unsaved(t) || t->row.saved_stamp >= t->row.round_stamp;
    return saved && !t->row.step && t->at.key.n && text_equal(t->at.key, t->row.round_key);
}

/* Rule 5. */
static bool was_open_at_cutoff(const struct writeback_item *t)
{
    if (!t->row.round_open)
        return false;
    if (writeback_member_is_outdated(t))
        return true;
    const bool open = writeback_item_is_marker(t, t->row.round_key) ? writeback_has_writers(t->u, &t->inode)
                                                                    : writeback_is_unfinished(t->u, &t->inode);
    return open && t->u->now_ns >= writeback_counters(t->u, t->inode.attachment).round_cutoff_ns + WRITEBACK_DELAY_NS;
}

enum round_stage writeback_member_stage(const struct writeback_item *t)
{
    const struct meta_writeback_row *row = &t->row;
    if (!row->round_stage || !t->inode.writeback_due_ns)
        return STAGE_NONE;
    if (row->round_removes)
        return stage_of_removed(t);
    if (has_arrived(t))
        return writeback_item_is_marker(t, row->obsolete_key) ? STAGE_UNMARK : STAGE_NONE;
    if (was_open_at_cutoff(t)) {
        const bool had_version = owns(t, row->round_key) || t->inode.writeback_flags & MARK_REOPENED;
        const bool needed = had_version && writeback_item_is_marker(t, row->round_key);
        return needed ? STAGE_STUCK : STAGE_NONE;
    }
    const bool on_its_way = (row->step && row->stamp == row->round_stamp) || writeback_member_sends_staged(t);
    const bool lost = writeback_member_is_outdated(t) && !writeback_member_sends_copy(t) && !on_its_way;
    if (lost || !row->round_key.n || writeback_is_stuck(row) || (row->conflict && writeback_member_has_moved(t)))
        return STAGE_STUCK;
    return row->round_stage;
}

/* --- its rows ------------------------------------------------------------------------------------------------------- */

static struct text copy_key(const struct writeback_item *t, uint8_t key[META_KEY_MAX])
{
    return writeback_key(t->inode.attachment, KEYSPACE_COPY, (struct writeback_place){0, t->inode.id}, key);
}

int writeback_member_copy_read(const struct writeback_item *t, struct text *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text value;
    int r = read_row(t->u, META_TABLE_writeback, copy_key(t, key), &value);
    if (r < 0 || !value.n)
        return r < 0 ? r : -CV_BAD_FORMAT;
    *ret = (struct text){value.p + 1, value.n - 1};
    return 0;
}

void writeback_member_copy_put(struct writeback_item *t, struct text bytes)
{
    uint8_t key[META_KEY_MAX], value[1 + INLINE_MAX] = {META_ROW_VERSION};
    assert(bytes.n <= INLINE_MAX);
    if (bytes.n)
        memcpy(value + 1, bytes.p, bytes.n);
    put_row(t->u, META_TABLE_writeback, copy_key(t, key), key_of(value, 1 + bytes.n));
    t->row.round_copied = true;
}

/* A member is in the way at the same key, and as a file also at a key above it. */
int writeback_member_read_rival(const struct writeback_item *t, uint64_t *ret)
{
    const struct text key = t->wanted;
    const uint32_t attachment = t->inode.attachment;
    int failure = 0;
    *ret = 0;
    if (writeback_is_member(&t->inode) || !writeback_counters(t->u, attachment).round_moved)
        return 0;
    for (uint32_t end = 1; end <= key.n && !*ret; end++) {
        if (end < key.n && key.p[end] != '/')
            continue;
        int r = writeback_number_read(t->u, attachment, KEYSPACE_RESERVED,
                                      writeback_claim_place((struct text){key.p, end}, false), ret);
        failure = failure ? failure : r;
    }
    int r =
        *ret ? 0 : writeback_number_read(t->u, attachment, KEYSPACE_RESERVED, writeback_claim_place(key, true), ret);
    return failure ? failure : r;
}

static struct writeback_place place_at(const struct writeback_item *t, uint64_t stage, uint64_t doubtful)
{
    return (struct writeback_place){
        stage << STAGE_SHIFT | doubtful << DOUBTFUL_SHIFT | t->row.round_changed_ns >> (64 - STAGE_SHIFT), t->inode.id};
}

/* It has nothing more to write for the round. */
static void release(struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    uint8_t key[META_KEY_MAX];
    writeback_keyspace_remove(t->u, i->attachment, KEYSPACE_RESERVED,
                              writeback_claim_place(t->row.round_key, S_ISDIR(i->mode)));
    if (t->row.round_copied)
        put_no_row(t->u, META_TABLE_writeback, copy_key(t, key));
    i->writeback_flags &= ~(uint32_t)MARK_ROUND;
    i->writeback_bytes = i->nlink ? i->writeback_bytes : 0;
    t->wanted = t->path;
    t->row.round_key = t->row.obsolete_key;
    t->row.round_removes = true;
    t->row.round_copied = t->row.round_open = false;
}

/* Rule 9. */
static void note_late_marker(const struct writeback_item *t)
{
    struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    if (t->row.round_named_ns <= counters.round_named_ns)
        return;
    counters.round_named_ns = t->row.round_named_ns;
    counters.round_named_by_ns = t->row.round_changed_ns;
    writeback_counters_put(t->u, t->inode.attachment, &counters);
}

void rounds_item_put(struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    if (!writeback_has_rounds(t->u, i->attachment))
        return;
    if (is_reopened(t->u, i) && writeback_is_unsaved(t)) /* a new leader cannot tell that from the handles */
        i->writeback_flags |= MARK_REOPENED;
    const enum round_stage stage = writeback_member_stage(t);
    if (t->row.round_open && !writeback_has_writers(t->u, i) && !notice_inheriting(t->u))
        t->row.round_open = writeback_member_is_outdated(t);
    if (writeback_is_member(i) && (stage == STAGE_NONE || stage == STAGE_UNMARK))
        release(t);
    if (writeback_is_member(i) && !t->stage_before)
        writeback_number_put(t->u, i->attachment, KEYSPACE_RESERVED,
                             writeback_claim_place(t->row.round_key, S_ISDIR(i->mode)), i->id);
    if (stage == STAGE_LATE || stage == STAGE_STUCK)
        note_late_marker(t);
    t->row.round_doubtful &= stage == STAGE_LATE;
    const bool moves = stage != t->stage_before || t->row.round_doubtful != t->doubtful_before;
    if (moves && t->stage_before)
        writeback_keyspace_remove(t->u, i->attachment, KEYSPACE_MEMBER,
                                  place_at(t, t->stage_before, t->doubtful_before));
    if (moves && stage)
        writeback_number_put(t->u, i->attachment, KEYSPACE_MEMBER, place_at(t, stage, t->row.round_doubtful), 0);
    if (stage && stage < t->stage_before) { /* the round may have passed that place */
        assert(stage == STAGE_STUCK && t->row.round_removes);
        writeback_round_spoil(t->u, i->attachment);
    }
    t->row.round_stage = t->stage_before = (uint8_t)stage;
    t->doubtful_before = t->row.round_doubtful;
    i->writeback_flags &= ~(uint32_t)MARK_PLACED;
    if (text_equal(t->at.key, t->path) && !writeback_is_unsaved(t) && !t->row.step && t->row.obsolete_key.n &&
        !(i->writeback_flags & MARK_ATTRIBUTES))
        i->writeback_flags |= MARK_PLACED;
}
