/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts the queue of an attachment that was made below feature level 13, in any state that the old planner has left.
 * Each queued inode and each inode that has reserved a key enters the inbox, and ledger_item() takes over its keys.
 * Then the old planner's rows are deleted. All new entries join the open generation, and no request to the store begins
 * until the conversion has ended.
 *
 * The leader converts without a worker (op/meta_op_level.c). Only the children of renamed directories are queued during
 * a worker's poll, because the store may have to be listed for them.
 */
#include "meta/writeback/ledger/ledger.h"
#include "meta/writeback/ledger/ledger_rows.h"

/* The conversion visits these keyspaces from the last to the first. counters.converting counts down through them. */
static const enum writeback_keyspace keyspaces[] = {
    KEYSPACE_INBOX,  KEYSPACE_DOUBT, KEYSPACE_PAST,    KEYSPACE_COPY,  KEYSPACE_RESERVED,
    KEYSPACE_MEMBER, KEYSPACE_INDEX, KEYSPACE_BLOCKER, KEYSPACE_CLAIM, KEYSPACE_ITEM};

int ledger_begin_conversion(struct run *u, uint32_t attachment)
{
    struct meta_writeback_counters counters = writeback_counters(u, attachment);
    if (u->dry)
        return 0;
    int r = put_reserve(u, 1, META_COUNTERS_MAX);
    if (r < 0)
        return r;
    counters.generation = 1;
    counters.converting = array_size(keyspaces);
    counters.round_wanted_ns = counters.round_cutoff_ns = counters.round_named_ns = counters.round_state = 0;
    writeback_counters_put(u, attachment, &counters);
    put_op(u, REDO_writeback, 0, 0, 0);
    return 0;
}

/*
 * Moves one inode of the old queue into the inbox. KEYSPACE_CLAIM finds the removed inodes whose objects have to stay:
 * they have left the queue, but still reserve their keys. A reservation that the ledger made ends when the ledger
 * records its inode.
 */
static int convert_inode(struct ledger *l, enum writeback_keyspace keyspace, struct writeback_place place, bool is_next)
{
    uint64_t inode = place.b;
    ledger_begin(l);
    if (keyspace == KEYSPACE_CLAIM)
        ledger_ok(l, writeback_number_read(l->u, l->attachment, keyspace, place, &inode));
    struct writeback_item *t = inode ? ledger_item(l, inode) : NULL;
    if (l->error == -CV_BAD_FORMAT)
        ledger_begin(l), t = NULL;
    if (t && !t->inode.writeback_due_ns) {
        writeback_inbox_add(l->u, &t->inode, true);
        t->inode.ledger_flags |= LEDGER_CLAIMS;
        ledger_item_put(l, t, l->u->now_ns);
    }
    const bool stays = t && t->inode.ledger_flags & LEDGER_CLAIMS &&
                       writeback_claim_place(t->at.key, S_ISDIR(t->inode.mode)).a == place.a;
    if (!is_next)
        return l->error;
    if (keyspace == KEYSPACE_CLAIM && !stays && ledger_reserve(l, 1, PUT_NAME_BYTES))
        writeback_keyspace_remove(l->u, l->attachment, keyspace, place);
    l->counters.convert_from = (keyspace == KEYSPACE_CLAIM ? place.a : place.b) + 1;
    return ledger_commit(l);
}

/* convert_inodes() and delete_rows() handle one page, and return 1 if the keyspace may have more. */
static int convert_inodes(struct ledger *l, enum writeback_keyspace keyspace)
{
    struct writeback_place page[LEDGER_PAGE], from = {};
    *(keyspace == KEYSPACE_CLAIM ? &from.a : &from.b) = l->counters.convert_from;
    const uint32_t count = ledger_keyspace_read(l, keyspace, from, page);
    int failure = l->error;
    for (uint32_t n = 0; n < count && (!failure || writeback_may_read_ahead(l->u)); n++) {
        int r = convert_inode(l, keyspace, page[n], !failure);
        failure = failure ?: r;
    }
    return failure ?: count > 0;
}

static int delete_rows(struct ledger *l, enum writeback_keyspace keyspace)
{
    struct scan s;
    uint8_t from[META_KEY_MAX];
    struct text key, value;
    uint32_t count = 0;
    const bool put = ledger_reserve(l, LEDGER_PAGE, (uint64_t)LEDGER_PAGE * PUT_NAME_BYTES);
    writeback_key(l->attachment, keyspace, (struct writeback_place){l->counters.convert_from, 0}, from);
    int r = scan_init(&s, l->u, META_TABLE_writeback, key_of(from, WRITEBACK_KEYSPACE_PREFIX + 8),
                      WRITEBACK_KEYSPACE_PREFIX, 8 * LEDGER_PAGE, true);
    for (; r == 0 && count < LEDGER_PAGE && (r = scan_next(&s, &key, &value)) == 0; count++) {
        l->counters.convert_from = get_be64(key.p + WRITEBACK_KEYSPACE_PREFIX);
        if (put)
            put_no_row(l->u, META_TABLE_writeback, key);
    }
    scan_fini(&s);
    return count ? ledger_commit(l) ?: 1 : r == -ENODATA ? 0 : r;
}

/*
 * Runs the next part of converting a write-back queue of an older feature level into a ledger. That queue does not
 * record the former names of a directory. So the children of all renamed directories are queued before the ledger sends
 * its first request to the store.
 */
int ledger_convert(struct ledger *l)
{
    const enum writeback_keyspace keyspace = keyspaces[min((size_t)l->counters.converting, array_size(keyspaces)) - 1];
    int r = keyspace == KEYSPACE_INBOX
                ? l->horizon_ns <= l->counters.settled_ns || ledger_count(l, KIND(RENAME), UINT32_MAX)
            : keyspace == KEYSPACE_ITEM || keyspace == KEYSPACE_CLAIM ? convert_inodes(l, keyspace)
                                                                      : delete_rows(l, keyspace);
    if (r != 0)
        return min(r, 0);
    l->counters.converting--;
    l->counters.convert_from = 0;
    l->counters.settled_ns = l->u->now_ns;
    return ledger_commit(l);
}

int ledger_continue_conversion(struct run *u, uint32_t attachment)
{
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, attachment);
    if (!l || l->error)
        return l ? l->error : -ENOMEM;
    const int recorded = ledger_record(l);
    ledger_begin(l);
    const int converted = l->error ?: ledger_convert(l);
    if (u->dry)
        return ledger_dry_result(u);
    return min(recorded, 0) ?: converted;
}
