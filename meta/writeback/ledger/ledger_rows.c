/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads, scans and commits the ledger's database rows, in small transactions. A commit derives the indexes and counts
 * from the entries, so no rule can forget them. The keys of the two indexes are, after the keyspace:
 *
 *      KEYSPACE_ORDER      generation be32, kind, a hash for each directory (its top bit is set), 0, ~order_ns, ~number, inode
 *      KEYSPACE_ENTRY_DUE  generation be32, due_ns, ~number, inode
 *
 * A key of the store has a row only while the store may differ from the namespace there. Listings do not import such a
 * key. A directory is listed before its first change, so a single lookup never finds a removed name.
 */
#include "meta/writeback/ledger/ledger_rows.h"

#include "base/bound.h"

#define SCAN_PAGE  256u /* rows that one scan reads; the database still has the rows that were removed lately */
#define REF_BYTES  16u
#define ENTRY_ROWS 7u /* an entry's own row, and three index rows that each may move */
#define DUE_AT     (WRITEBACK_KEYSPACE_PREFIX + 4)

static_assert(WRITEBACK_KEYSPACE_PREFIX + 5 + 4 * LEDGER_DEPTH_MAX + 9 + REF_BYTES < META_KEY_MAX,
              "a row of KEYSPACE_ORDER");
static_assert(sizeof(((struct ledger *)0)->generations) == sizeof(((struct meta_ledger_counts *)0)->words), "counts");

static_assert(INLINE_MAX <= META_LEDGER_DATA_MAX, "a small marker fits its entry");

static const uint8_t no_value[] = {META_ROW_VERSION};

/* --- paths and index keys ---------------------------------------------------------------------------------------- */

static struct ledger_path path_up_to(struct text key, uint32_t end)
{
    struct ledger_path p = {};
    for (uint32_t at = 0, from = 0; at < end && p.depth < LEDGER_DEPTH_MAX; at++)
        if (at == key.n || key.p[at] == '/') {
            put_be32(p.hashes[p.depth++], (uint32_t)hash_bytes(0, key.p + from, at - from) | 1u << 31);
            from = at + 1;
        }
    return p;
}

struct ledger_path ledger_path_above(struct text key)
{
    return path_up_to(key, key.n);
}

struct ledger_path ledger_path_of(struct text directory)
{
    return path_up_to(directory, directory.n ? directory.n + 1 : 0);
}

/*
 * Returns the directory under which the entry is indexed. A marker is indexed by its scope. The entry stores the scope,
 * since the parameter `markers` can change.
 */
struct ledger_path ledger_entry_path(const struct meta_ledger_entry *e, enum ledger_kind kind)
{
    if (1u << kind & (KINDS_RENAME | KINDS_ARRIVAL))
        return ledger_path_of(1u << kind & KINDS_RENAME ? e->data : e->key);
    return path_up_to(e->key, kind == KIND_MARKER || kind == KIND_UNMARK ? e->scope_bytes : e->key.n);
}

static uint32_t index_prefix(const struct ledger *l, enum writeback_keyspace keyspace, uint32_t generation,
                             uint8_t out[META_KEY_MAX])
{
    writeback_key(l->attachment, keyspace, (struct writeback_place){(uint64_t)generation << 32, 0}, out);
    return DUE_AT;
}

static uint32_t order_prefix(const struct ledger *l, const struct ledger_range *range, uint8_t out[META_KEY_MAX])
{
    uint32_t n = index_prefix(l, KEYSPACE_ORDER, range->generation, out);
    out[n++] = (uint8_t)range->kind;
    memcpy(out + n, range->path.hashes, 4ul * range->path.depth);
    n += 4 * range->path.depth;
    out[n] = 0;
    return n + range->only_here;
}

static struct text index_end(uint8_t key[META_KEY_MAX], uint32_t n, uint64_t order, struct ledger_ref id)
{
    put_be64(key + n, order);
    put_be64(key + n + 8, ~id.number);
    put_be64(key + n + 16, id.inode);
    return key_of(key, n + 8 + REF_BYTES);
}

static uint32_t queue_of(const struct meta_ledger_entry *e)
{
    return 1u << e->kind & KINDS_DELETION && !(e->flags & ENTRY_CLASHES) ? e->generation : 0;
}

enum index { INDEX_ORDER, INDEX_ARRIVAL, INDEX_DUE, INDEX_COUNT };

/* Returns the entry's key in an index, or an empty key if the entry is not in that index. A write is due when its inode
 * is. */
static struct text index_key(const struct ledger *l, struct ledger_ref id, const struct meta_ledger_entry *e,
                             enum index index, uint8_t out[META_KEY_MAX])
{
    static const uint32_t kinds[INDEX_COUNT] = {KINDS_RANKED, KINDS_RENAME, ~KINDS_WRITE};
    if (!e || !(1u << e->kind & kinds[index]))
        return TEXT("");
    if (index == INDEX_DUE)
        return index_end(out, index_prefix(l, KEYSPACE_ENTRY_DUE, queue_of(e), out), e->due_ns, id);
    const enum ledger_kind kind = e->kind + (index == INDEX_ARRIVAL ? KIND_ARRIVAL : 0);
    const struct ledger_range range = {e->generation, kind, ledger_entry_path(e, kind), .only_here = true};
    return index_end(out, order_prefix(l, &range, out), ~ledger_entry_order(e), id);
}

/* --- scans ------------------------------------------------------------------------------------------------------- */

uint32_t ledger_page(void)
{
    return (uint32_t)min(bound(writeback_page), (uint64_t)LEDGER_PAGE);
}

static uint32_t index_read(struct ledger *l, struct text from, uint32_t prefix_n, uint32_t most, struct ledger_ref *ret,
                           uint64_t *ret_order, uint32_t skips)
{
    const uint64_t passable = ~ledger_entry_order(&(struct meta_ledger_entry){.order_ns = LEDGER_PASSABLE});
    struct scan s;
    struct text key, value;
    uint32_t n = 0;
    int r = scan_init(&s, l->u, META_TABLE_writeback, from, prefix_n, SCAN_PAGE, true);
    while (r == 0 && n < most && (r = scan_next(&s, &key, &value)) == 0) {
        if (skips && get_be64(key.p + key.n - REF_BYTES - 8) == passable) {
            skips--;
            continue;
        }
        ret[n] = (struct ledger_ref){get_be64(key.p + key.n - 8), ~get_be64(key.p + key.n - REF_BYTES)};
        if (ret_order)
            ret_order[n] = get_be64(key.p + DUE_AT);
        n++;
    }
    scan_fini(&s);
    ledger_ok(l, r == -ENODATA ? 0 : r);
    return n;
}

uint32_t ledger_order_read(struct ledger *l, const struct ledger_range *range, uint32_t most, struct ledger_ref *ret)
{
    uint8_t key[META_KEY_MAX];
    uint32_t prefix_n = order_prefix(l, range, key), n = prefix_n;
    if (range->after) {
        n = index_key(l, range->after->id, &range->after->row, INDEX_ORDER, key).n;
        key[n++] = 0;
    } else if (range->only_clashes) {
        key[n++] = 0x80; /* skip to the deletions with ENTRY_CLASHES, whose index keys have the top bit set here */
    }
    return index_read(l, key_of(key, n), prefix_n, most, ret, NULL, range->skips_passable ? SCAN_PAGE : 0);
}

uint32_t ledger_due_read(struct ledger *l, uint32_t generation, uint64_t from_ns, struct ledger_ref ret[LEDGER_PAGE],
                         uint64_t ret_due_ns[LEDGER_PAGE])
{
    uint8_t key[META_KEY_MAX];
    put_be64(key + index_prefix(l, KEYSPACE_ENTRY_DUE, generation, key), from_ns);
    return index_read(l, key_of(key, DUE_AT + 8), DUE_AT, ledger_page(), ret, ret_due_ns, 0);
}

uint32_t ledger_keyspace_read(struct ledger *l, enum writeback_keyspace keyspace, struct writeback_place from,
                              struct writeback_place ret[LEDGER_PAGE])
{
    const int n = writeback_keyspace_read(l->u, l->attachment, keyspace, from, ledger_page(), ret);
    return ledger_ok(l, n) ? (uint32_t)n : 0;
}

uint64_t ledger_count(const struct ledger *l, uint32_t kinds, uint32_t generation)
{
    uint64_t sum = 0;
    for (uint32_t n = 0; n < l->generation_count && l->generations[n].number <= generation; n++)
        for (uint32_t left = kinds; left; left &= left - 1)
            sum += l->generations[n].counts[__builtin_ctz(left)];
    return sum;
}

/* --- loading ----------------------------------------------------------------------------------------------------- */

/* Copies a row's value to `out`, since a later read or put can move it. Returns its length, or 0 if there is no row. */
static uint32_t load(struct ledger *l, enum writeback_keyspace keyspace, struct writeback_place place, uint8_t *out,
                     size_t size)
{
    struct text value;
    int r = writeback_value_read(l->u, l->attachment, keyspace, place, &value);
    if (r == -ENOENT || !ledger_ok(l, r == 0 && value.n > size ? -CV_BAD_FORMAT : r))
        return 0;
    memcpy(out, value.p, value.n);
    return value.n;
}

void ledger_begin(struct ledger *l)
{
    uint8_t bytes[META_LEDGER_COUNTS_MAX];
    struct meta_ledger_counts counts;
    texts_release(l->u, 0);
    l->error = 0;
    l->reserved = l->news = false;
    l->temp_prefix = 0;
    l->key_count = l->entry_count = l->item_count = l->wake_count = 0;
    l->counters = writeback_counters(l->u, l->attachment);
    l->generations[0] = (struct ledger_generation){.due_from_ns = UINT64_MAX};
    l->generation_count = 1;
    const uint32_t n =
        l->counters.entries ? load(l, KEYSPACE_COUNTS, (struct writeback_place){}, bytes, sizeof(bytes)) : 0;
    if (n && ledger_ok(l, meta_ledger_counts_decode(key_of(bytes, n), &counts))) {
        memcpy(l->generations, counts.words, counts.word_count * sizeof(uint64_t));
        l->generation_count = counts.word_count * sizeof(uint64_t) / sizeof(l->generations[0]);
    }
}

struct ledger *ledger_new(struct run *u, uint32_t attachment)
{
    struct ledger *l = malloc(sizeof(*l)); /* the struct is large, so only the used fields are set */
    if (!l)
        return NULL;
    l->u = u;
    l->attachment = attachment;
    l->options = &registry_find(&u->m->attachments, attachment)->writeback;
    l->real = writeback_keeps_parents(u, attachment);
    l->horizon_ns = 0;
    l->offer = NULL;
    if (u->dry) /* only the apply thread knows the time, but an estimate is enough to fetch the right rows */
        u->now_ns = u->m->time_ns + 1;
    ledger_begin(l);
    return l;
}

struct ledger *ledger_free(struct ledger *l)
{
    free(l);
    return NULL;
}

bool ledger_key_peek(struct ledger *l, struct text key, bool directory, struct ledger_key *ret)
{
    ret->key = key;
    ret->directory = directory;
    ret->stored_n = load(l, KEYSPACE_KEY, writeback_claim_place(key, directory), ret->stored, sizeof(ret->stored));
    if (ret->stored_n && ledger_ok(l, meta_ledger_key_decode(key_of(ret->stored, ret->stored_n), &ret->row)))
        return true;
    ret->row = (struct meta_ledger_key){};
    return false;
}

struct ledger_key *ledger_key(struct ledger *l, struct text key, bool directory)
{
    struct ledger_key *k = l->keys;
    for (; k < l->keys + l->key_count; k++)
        if (k->directory == directory && text_equal(k->key, key))
            return k;
    assert(l->key_count < array_size(l->keys) && key.n && key.n < sizeof(k->key_bytes));
    l->key_count++;
    memcpy(k->key_bytes, key.p, key.n);
    ledger_key_peek(l, (struct text){k->key_bytes, key.n}, directory, k);
    return k;
}

bool ledger_entry_peek(struct ledger *l, struct ledger_ref id, struct ledger_entry *ret)
{
    const struct writeback_place place = {id.inode, id.number};
    ret->id = id;
    ret->stored_n = id.number ? load(l, KEYSPACE_ENTRY, place, ret->stored, sizeof(ret->stored)) : 0;
    ret->exists = ret->stored_n &&
                  ledger_ok(l, meta_ledger_entry_decode(key_of(ret->stored, ret->stored_n), &ret->row)) &&
                  ledger_ok(l, ret->row.kind < KIND_COUNT ? 0 : -CV_BAD_FORMAT);
    return ret->exists;
}

struct ledger_entry *ledger_entry(struct ledger *l, struct ledger_ref id)
{
    struct ledger_entry *e = l->entries;
    for (; e < l->entries + l->entry_count; e++)
        if (e->id.number == id.number)
            return e->exists ? e : NULL;
    assert(l->entry_count < array_size(l->entries));
    l->entry_count += ledger_entry_peek(l, id, e);
    return e->exists ? e : NULL;
}

struct ledger_entry *ledger_entry_new(struct ledger *l, enum ledger_kind kind, uint64_t inode, struct text key)
{
    assert(l->entry_count < array_size(l->entries));
    struct ledger_entry *e = &l->entries[l->entry_count++];
    const uint64_t now = l->u->now_ns;
    e->id = (struct ledger_ref){inode, ++l->u->now_ns};
    e->exists = true;
    e->stored_n = 0;
    e->row =
        (struct meta_ledger_entry){.kind = (uint8_t)kind, .key = key, .since_ns = now, .first_ns = now, .due_ns = now};
    e->row.generation = ledger_is(e, KINDS_RANKED) ? l->counters.generation : 0;
    return e;
}

void ledger_item_put(struct ledger *l, struct writeback_item *t, uint64_t due_ns)
{
    t->inode.writeback_due_ns = due_ns;
    l->items_changed[t - l->items] = true;
}

void ledger_wake_inode(struct ledger *l, uint64_t inode)
{
    const uint32_t mark = texts_mark(l->u);
    int r = read_inode(l->u, inode, &(struct meta_inode){});
    texts_release(l->u, mark);
    if (r != -ENOENT && r != -CV_BAD_FORMAT && ledger_ok(l, r) && l->wake_count < array_size(l->wakes))
        l->wakes[l->wake_count++] = inode;
}

/* --- committing -------------------------------------------------------------------------------------------------- */

static struct ledger_generation *generation_get(struct ledger *l, uint32_t number)
{
    struct ledger_generation *g = l->generations;
    for (; g < l->generations + l->generation_count; g++)
        if (g->number == number)
            return g;
    assert(l->generation_count < array_size(l->generations) && number == l->counters.generation);
    l->generation_count++;
    *g = (struct ledger_generation){.number = number, .due_from_ns = UINT64_MAX};
    return g;
}

static bool is_active(const struct meta_ledger_entry *e)
{
    return e && 1u << e->kind & KINDS_WRITE && e->kind != KIND_SPARSE && !(e->flags & ENTRY_IDLE);
}

static void count_entry(struct ledger *l, const struct meta_ledger_entry *e, int sign)
{
    const uint64_t one = (uint64_t)sign;
    const uint32_t kind = 1u << e->kind;
    struct ledger_generation *g = generation_get(l, e->generation), *queue = generation_get(l, queue_of(e));
    assert(sign > 0 || g->counts[e->kind]);
    g->counts[e->kind] += one;
    if (kind & KINDS_RENAME)
        g->counts[e->kind + KIND_ARRIVAL] += one;
    g->active += is_active(e) ? one : 0;
    if (sign > 0 && !(kind & KINDS_WRITE))
        queue->due_from_ns = min(queue->due_from_ns, e->due_ns);
    l->counters.entries += one;
    l->counters.entries_pending += kind & KINDS_NO_INODE ? one : 0;
    l->counters.entries_blocked += kind & KINDS_NO_INODE && e->error ? one : 0;
}

static void commit_entry(struct ledger *l, const struct ledger_entry *e)
{
    uint8_t value[META_LEDGER_ENTRY_MAX], old_bytes[META_KEY_MAX], new_bytes[META_KEY_MAX];
    struct meta_ledger_entry old;
    const struct text stored = key_of(e->stored, e->stored_n);
    const struct text row = key_of(value, e->exists ? meta_ledger_entry_encode(&e->row, value) : 0);
    if (text_equal(row, stored))
        return;
    const struct meta_ledger_entry *before = stored.n && meta_ledger_entry_decode(stored, &old) == 0 ? &old : NULL;
    const struct meta_ledger_entry *after = e->exists ? &e->row : NULL;
    writeback_value_put(l->u, l->attachment, KEYSPACE_ENTRY, (struct writeback_place){e->id.inode, e->id.number}, row);
    for (enum index index = 0; index < INDEX_COUNT; index++) {
        const struct text was = index_key(l, e->id, before, index, old_bytes);
        const struct text is = index_key(l, e->id, after, index, new_bytes);
        if (was.n && !text_equal(was, is))
            put_no_row(l->u, META_TABLE_writeback, was);
        if (is.n && !text_equal(was, is))
            put_row(l->u, META_TABLE_writeback, is, key_of(no_value, sizeof(no_value)));
    }
    if (before)
        count_entry(l, before, -1);
    if (after)
        count_entry(l, after, 1);
    if (before && ledger_is_closed(l, e) && (!after || after->kind != before->kind))
        l->counters.settled_ns = max(l->counters.checked_ns, l->u->now_ns);
}

/* Writes or removes the row of a key. An idle key whose object is still referenced by its inode needs no row. */
static void commit_key(struct ledger *l, const struct ledger_key *k)
{
    uint8_t value[META_LEDGER_KEY_MAX];
    struct meta_ledger_key before;
    const struct text stored = key_of(k->stored, k->stored_n);
    const bool stays = k->row.first_entry || k->row.writer || l->u->now_ns < k->row.fence_until_ns ||
                       (k->row.has_object && k->row.left);
    const struct text row = key_of(value, stays ? meta_ledger_key_encode(&k->row, value) : 0);
    assert(k->row.first_entry || !k->row.second_entry);
    if (text_equal(row, stored))
        return;
    writeback_value_put(l->u, l->attachment, KEYSPACE_KEY, writeback_claim_place(k->key, k->directory), row);
    l->counters.outdated -= stored.n && meta_ledger_key_decode(stored, &before) == 0 && before.second_entry;
    l->counters.outdated += k->row.second_entry != 0;
    if (!stays)
        writeback_note_changed(l->u, k->key);
}

static void commit_counts(struct ledger *l)
{
    static const uint64_t none[KIND_COUNT];
    uint8_t value[META_LEDGER_COUNTS_MAX];
    struct meta_ledger_counts counts;
    uint32_t kept = 1;
    for (uint32_t n = 1; n < l->generation_count; n++)
        if (memcmp(l->generations[n].counts, none, sizeof(none)) != 0)
            l->generations[kept++] = l->generations[n];
    l->generation_count = kept;
    counts.word_count = kept * sizeof(l->generations[0]) / sizeof(uint64_t);
    memcpy(counts.words, l->generations, kept * sizeof(l->generations[0]));
    writeback_value_put(l->u, l->attachment, KEYSPACE_COUNTS, (struct writeback_place){},
                        key_of(value, l->counters.entries ? meta_ledger_counts_encode(&counts, value) : 0));
    writeback_counters_put(l->u, l->attachment, &l->counters);
}

/* Writes the item. A rename or removal has reserved the object's old key (KEYSPACE_CLAIM), to hide it from listings.
 * Once the inode is recorded, the key's row hides it, so the reservation is removed. */
static void commit_item(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    const struct text was_at = writeback_object_of(&t->before).key;
    if (i->ledger_flags & LEDGER_CLAIMS && (!i->unrecorded_ns || !text_equal(was_at, t->at.key))) {
        writeback_keyspace_remove(l->u, l->attachment, KEYSPACE_CLAIM, writeback_claim_place(was_at, S_ISDIR(i->mode)));
        i->ledger_flags &= ~(uint32_t)LEDGER_CLAIMS;
    }
    assert(i->writeback_due_ns || !(t->row.step || t->row.first_entry || i->unrecorded_ns));
    i->ledger_flags = (i->ledger_flags & ~(uint32_t)LEDGER_HAS_ENTRY) | (t->row.first_entry ? LEDGER_HAS_ENTRY : 0);
    writeback_item_put(t, i->writeback_due_ns, false);
}

/* Makes a queued inode due now, unless it waits for a lease, a fence or the pause after an error. */
static void commit_wake(struct ledger *l, uint64_t inode)
{
    struct meta_inode i;
    const uint32_t mark = texts_mark(l->u);
    if (read_inode(l->u, inode, &i) == 0 && i.writeback_due_ns > l->u->now_ns &&
        !(i.writeback_flags & (MARK_BUSY | MARK_BLOCKED))) {
        const struct meta_inode before = i;
        i.writeback_due_ns = max(registry_find(&l->u->m->counter_rows, l->attachment)->hint_ns, (uint64_t)1);
        writeback_account(l->u, &before, &i);
        put_inode_without_notice(l->u, &i);
    }
    texts_release(l->u, mark);
}

static uint32_t rows_at_most(const struct ledger *l)
{
    return 2 + l->key_count + ENTRY_ROWS * l->entry_count + 10 * (l->item_count + l->wake_count);
}

static uint64_t bytes_at_most(const struct ledger *l)
{
    return (uint64_t)rows_at_most(l) * PUT_NAME_BYTES + META_LEDGER_COUNTS_MAX +
           (uint64_t)l->key_count * META_LEDGER_KEY_MAX + (uint64_t)l->entry_count * META_LEDGER_ENTRY_MAX +
           (1ull + l->item_count + l->wake_count) * (PUT_INODE_BYTES + META_WRITEBACK_MAX + META_COUNTERS_MAX);
}

bool ledger_reserve(struct ledger *l, uint32_t rows, uint64_t bytes)
{
    l->reserved = !l->error && !l->u->dry &&
                  ledger_ok(l, put_reserve(l->u, rows + rows_at_most(l), bytes + bytes_at_most(l))) &&
                  ledger_ok(l, put_reserve_ops(l->u, 2 * array_size(l->items)));
    return l->reserved;
}

int ledger_commit(struct ledger *l)
{
    if (!l->reserved && !ledger_reserve(l, 0, 0))
        return l->error;
    for (uint32_t n = 0; n < l->entry_count; n++)
        commit_entry(l, &l->entries[n]);
    for (uint32_t n = 0; n < l->key_count; n++)
        commit_key(l, &l->keys[n]);
    commit_counts(l);
    for (uint32_t n = 0; n < l->item_count; n++)
        if (l->items_changed[n])
            commit_item(l, &l->items[n]);
    for (uint32_t n = 0; n < l->wake_count; n++)
        commit_wake(l, l->wakes[n]);
    put_op(l->u, REDO_writeback, 0, 0, l->news || l->wake_count);
    return 0;
}

int ledger_each_entry(struct ledger *l, uint32_t kinds, uint64_t from, uint64_t *end,
                      void (*each)(void *, struct ledger_entry *), void *arg)
{
    struct writeback_place page[LEDGER_PAGE], next = {from, 0};
    int failure = 0;
    for (uint32_t count = ledger_page(); count == ledger_page() && next.a < *end && l->counters.entries;) {
        ledger_begin(l);
        count = ledger_keyspace_read(l, KEYSPACE_ENTRY, next, page);
        failure = failure ?: l->error;
        for (uint32_t n = 0; n < count && page[n].a < *end; n++) {
            ledger_begin(l);
            struct ledger_entry *e = ledger_entry(l, (struct ledger_ref){page[n].a, page[n].b});
            if (e && ledger_is(e, kinds))
                each(arg, e);
            failure = failure ?: l->error;
        }
        if (count == ledger_page()) {
            next = (struct writeback_place){page[count - 1].a, page[count - 1].b + 1};
            *end = min(*end, next.a + 1);
        }
    }
    return failure;
}
