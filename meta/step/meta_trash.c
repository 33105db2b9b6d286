/* SPDX-License-Identifier: Apache-2.0 */
/* Moves inodes into the trash and out of it, and schedules their expiry (meta_trash.h). */
#include "meta/step/meta_trash.h"

#include "meta/meta_replica.h"
#include "meta/step/meta_quota.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"

#define MS_NS        1000000ull
#define SLACK_SHARE  16              /* entries expire in groups, late by up to their retention time divided by this */
#define SLACK_MAX_NS (60000 * MS_NS) /* an entry expires at most this late */

struct text trash_key(uint32_t attachment, uint64_t removed_ns, uint8_t key[TRASH_KEY_BYTES])
{
    meta_key_id(META_TABLE_trash, (uint64_t)attachment << 32, key);
    put_be64(key + TRASH_KEY_BYTES - sizeof(removed_ns), removed_ns);
    return key_of(key, TRASH_KEY_BYTES);
}

uint64_t trash_keep_ns(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    if (!k || !k->now)
        return 0;
    if (k->attachment.mode == ATTACHMENT_CACHE)
        return TRASH_KEEP_MAX_MS * MS_NS;
    return u->m->full ? 0 : k->attachment.trash_ms * MS_NS;
}

void trash_expect(struct run *u, uint32_t attachment, uint64_t removed_ns)
{
    uint64_t keep_ns = trash_keep_ns(u, attachment), slack_ns = min(keep_ns / SLACK_SHARE, SLACK_MAX_NS);
    u->m->trash.next_ns = min(u->m->trash.next_ns, removed_ns + keep_ns + slack_ns);
}

/* Must the file bypass the trash? It must if it has bytes in the store and the attachment has
 * ATTACHMENT_TRASH_IN_CACHE. To be kept, its object would need a staging key, which readers of the prefix would take
 * for data. */
static bool is_only_in_store(const struct run *u, const struct meta_inode *i)
{
    return i->base_bytes &&
           registry_find(&u->m->attachments, i->attachment)->attachment.flags & ATTACHMENT_TRASH_IN_CACHE;
}

static void put_entry(struct run *u, struct meta_inode *i, const struct meta_trash_row *row)
{
    uint8_t key[TRASH_KEY_BYTES], value[META_TRASH_MAX];
    const struct text encoded = key_of(value, meta_trash_encode(row, value));
    i->nlink = 0;
    i->flags |= INODE_ORPHAN;
    i->ctime_ns = inode_time(u);
    i->trashed_ns = u->now_ns++; /* the time is a unique key, and one request may remove several files */
    put_inode(u, i);
    put_row(u, META_TABLE_trash, trash_key(i->attachment, i->trashed_ns, key), encoded);
    if (row->has_blocks)
        put_row(u, META_TABLE_trash, trash_key(TRASH_WITH_BLOCKS, i->trashed_ns, key), encoded);
    u->m->trash.counted &= !row->has_blocks;
    quota_await_close(u, i);
    trash_expect(u, i->attachment, i->trashed_ns);
}

int trash_drop_link(struct run *u, struct meta_inode *i, uint64_t parent, struct text name)
{
    bool for_good = u->q->op->has_head && u->q->message.head.flags & OP_NO_TRASH;
    if (for_good || i->flags & INODE_STAGED || is_cached(u, i->attachment) || !trash_keep_ns(u, i->attachment) ||
        (i->nlink > 1 && !S_ISDIR(i->mode)) || is_only_in_store(u, i))
        return drop_link(u, i);
    bool may_be_open = handle_any(&u->m->sessions, i->id) || u->m->sessions.unreported;
    const struct meta_trash_row row = {
        .inode = i->id,
        .parent = parent,
        .removed_by = u->q->caller.uid,
        .has_blocks = S_ISREG(i->mode) && (i->flags & INODE_HAS_EXTENTS || may_be_open),
        .name = name,
    };
    put_entry(u, i, &row);
    return LINK_ORPHAN;
}

/* The entry lacks has_blocks, so a full cache does not find it. */
void trash_keep_conflicted(struct run *u, struct meta_inode *i, uint64_t parent, struct text name)
{
    put_entry(u, i, &(struct meta_trash_row){.inode = i->id, .parent = parent, .removed_by = i->uid, .name = name});
}

uint64_t trash_bytes_of(const struct run *u, const struct meta_inode *i)
{
    return i->flags & INODE_HAS_EXTENTS ? content_allocated(i) * replicas_possible(u->m, i) : 0;
}

static uint64_t *sum_of(struct run *u, const struct meta_inode *i)
{
    return writeback_is_on(u, i->attachment) ? &u->m->trash.bytes.upload : &u->m->trash.bytes.scratch;
}

void trash_count(struct run *u, const struct meta_inode *i)
{
    assert(i->trashed_ns >= u->m->trash.counted_ns);
    u->m->trash.counted_ns = i->trashed_ns + 1;
    u->m->trash.entries++;
    *sum_of(u, i) += trash_bytes_of(u, i);
}

/* An open file may have changed since it was counted. That error ends when the trash is empty. */
static void uncount(struct run *u, const struct meta_inode *i)
{
    struct trash_state *t = &u->m->trash;
    uint64_t *sum = sum_of(u, i);
    *sum -= min(*sum, trash_bytes_of(u, i));
    t->entries -= t->entries > 0;
    if (!t->entries)
        t->bytes = (struct meta_trash_bytes){};
}

struct meta_trash_bytes meta_trash_bytes(const struct meta *m)
{
    return m->trash.bytes;
}

void trash_take_out(struct run *u, struct meta_inode *i, bool has_blocks)
{
    uint8_t key[TRASH_KEY_BYTES];
    put_no_row(u, META_TABLE_trash, trash_key(i->attachment, i->trashed_ns, key));
    if (has_blocks)
        put_no_row(u, META_TABLE_trash, trash_key(TRASH_WITH_BLOCKS, i->trashed_ns, key));
    if (has_blocks && i->trashed_ns < u->m->trash.counted_ns)
        uncount(u, i);
    i->trashed_ns = 0;
}

int trash_has_entries(struct run *u, uint32_t attachment)
{
    uint8_t from[TRASH_KEY_BYTES];
    struct scan s;
    struct text key, value;
    int r = scan_init(&s, u, META_TABLE_trash, trash_key(attachment, 0, from), TRASH_ATTACHMENT_BYTES, TRASH_SCAN_ROWS,
                      true);
    if (r == 0)
        r = scan_next(&s, &key, &value);
    scan_fini(&s);
    return r == 0 ? 1 : r == -ENODATA ? 0 : r;
}

void meta_trash_tick(struct meta *m, uint64_t wall_ns, uint64_t wanted_bytes)
{
    struct trash_state *t = &m->trash;
    t->now_ns = max(wall_ns, m->time_ns);
    t->counts = !t->counted;
    /* Ignore new demands for space until space_until_ns, since the workers' figures lag behind the space that was
     * freed. */
    if (t->now_ns > t->space_until_ns)
        t->wanted_bytes = wanted_bytes;
    if (t->attachment || (t->now_ns < t->next_ns && t->attachments_version == m->attachments.version && !m->full))
        return;
    t->attachment = 1;
    t->from_ns = 0;
    t->next_ns = UINT64_MAX;
    t->attachments_version = m->attachments.version;
}

/* A replaced file that has an object bypasses the trash. Its object is overwritten in place, because readers of a
 * bucket must never find the key missing. */
int trash_drop_replaced(struct run *u, struct meta_inode *i, uint64_t parent, struct text name)
{
    return i->base_bytes && writeback_is_on(u, i->attachment) ? drop_link(u, i) : trash_drop_link(u, i, parent, name);
}

void meta_trash_stop_waiting(struct meta *m)
{
    if (m->space_first || m->purge_allowed || (!m->trash.wanted_bytes && !m->trash.kept))
        return;
    m->space_first = m->purge_scan = true;
    m->purge_cursor = m->trash.blocks_from_ns = 0;
    m->trash.kept = false;
}
