/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that list the trash and restore files from it. They also release its entries for good: on a user's purge,
 * when they expire, and when the cache is full. */
#include <dirent.h>

#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"

#define SPACE_NS 3000000000ull /* workers need this long to delete purged blocks, and to report that */

struct entry {
    uint64_t removed_ns;
    struct meta_trash_row row; /* the row's name is copied to `name` */
    char name[META_NAME_MAX];
};

/* Entries of one attachment, oldest first. */
struct page {
    uint32_t attachment, count;
    struct entry entries[TRASH_PAGE];
};

static int entry_decode(uint64_t removed_ns, struct text value, struct entry *ret)
{
    int r = meta_trash_decode(value, &ret->row);
    if (r < 0)
        return r;
    ret->removed_ns = removed_ns;
    ret->row.name.p = memcpy(ret->name, ret->row.name.p, ret->row.name.n);
    return 0;
}

static int entry_read(struct run *u, uint32_t attachment, uint64_t removed_ns, struct entry *ret)
{
    uint8_t key[TRASH_KEY_BYTES];
    struct text value;
    int r = attachment ? read_row(u, META_TABLE_trash, trash_key(attachment, removed_ns, key), &value) : -ENOENT;
    if (r < 0 || (r = entry_decode(removed_ns, value, ret)) < 0)
        return r;
    r = subtree_holds(u, ret->row.parent);
    return r == 0 ? -ENOENT : min(r, 0);
}

/*
 * Reads the inode of a trash entry. -ENOENT: the entry is left over from damage. Listings hide it, and it expires like
 * the others.
 */
static int entry_inode(struct run *u, const struct entry *e, struct meta_inode *ret)
{
    texts_release(u, 0);
    int r = read_inode(u, e->row.inode, ret);
    return r == -ENOENT || (r == 0 && ret->trashed_ns != e->removed_ns) ? -ENOENT : r;
}

static bool is_callers(const struct run *u, const struct entry *e, const struct meta_inode *i)
{
    const struct meta_caller *c = &u->q->caller;
    return is_root(c) || c->uid == i->uid || c->uid == e->row.removed_by;
}

/* Read a page of entries. or_later: if this attachment has no more, read those of the next one that has some. */
static int page_read(struct run *u, uint32_t attachment, uint64_t from_ns, bool or_later, struct page *p)
{
    uint8_t from[TRASH_KEY_BYTES];
    struct scan s;
    struct text key, value;
    p->attachment = attachment;
    p->count = 0;
    int r = scan_init(&s, u, META_TABLE_trash, trash_key(attachment, from_ns, from),
                      or_later ? 1 : TRASH_ATTACHMENT_BYTES, TRASH_SCAN_ROWS, false);
    while (r == 0 && p->count < TRASH_PAGE && (r = scan_next(&s, &key, &value)) == 0) {
        if (p->count && get_be32(key.p + 1) != p->attachment)
            break;
        p->attachment = get_be32(key.p + 1);
        r = entry_decode(get_be64(key.p + TRASH_ATTACHMENT_BYTES), value, &p->entries[p->count++]);
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

/* Read all inodes of the page, so that the missing ones are fetched at once. */
static int page_read_inodes(struct run *u, const struct page *p)
{
    struct meta_inode i;
    int missing = 0;
    for (uint32_t k = 0; k < p->count; k++) {
        int r = entry_inode(u, &p->entries[k], &i);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && r != -ENOENT)
            return r;
    }
    return missing;
}

/* ---- listing and restoring ---- */

int op_trash_list(struct run *u)
{
    const struct msg_trash_list *msg = &u->q->message.trash_list;
    struct msg_trash_list_response *a = &u->q->response.trash_list;
    const struct registry_row *attachment = registry_find(&u->m->attachments, msg->attachment);
    struct page p;
    struct meta_inode i;
    if (!attachment || !attachment->now)
        return -ENOENT;
    int r = page_read(u, msg->attachment, msg->from_ns, false, &p);
    if (r == 0)
        r = page_read_inodes(u, &p);
    for (uint32_t k = 0; r == 0 && k < p.count; k++) {
        const struct entry *e = &p.entries[k];
        struct rec_trash_entry shown = {
            {}, e->removed_ns, id_shown(&u->q->rights, ID_USER, e->row.removed_by), e->row.parent, e->row.name};
        a->next_ns = p.count == TRASH_PAGE ? e->removed_ns + 1 : 0;
        int held = subtree_holds(u, e->row.parent);
        r = min(held, 0);
        if (held < 1 || entry_inode(u, e, &i) < 0 || !is_callers(u, e, &i))
            continue;
        attr_fill(u, &shown.attr, &i);
        r = rec_trash_entry_append(&u->q->data, &shown);
        a->entries = wire_list_of(&u->q->data, a->entries.count + 1);
    }
    a->keep_ms = attachment->attachment.trash_ms;
    return r;
}

static void put_restored(struct run *u, struct meta_inode *i, struct meta_inode *dir, struct text name)
{
    notice_inode(u, i);
    i->flags &= ~(uint32_t)INODE_ORPHAN;
    i->nlink = S_ISDIR(i->mode) ? 2 : 1;
    i->parent = dir->id;
    quota_follow(u, i, dir);
    i->ctime_ns = (int64_t)date_of(u);
    writeback_left(u, i, name);
    if (i->flags & INODE_DIRTY)
        writeback_restored(u, i);
    directory_changed(u, dir, 1, S_ISDIR(i->mode));
    put_inode(u, i);
    put_inode(u, dir);
    put_name(u, dir->id, name, i->id, (uint8_t)IFTODT(i->mode));
    put_op(u, REDO_link, i->id, dir->id, 0);
}

int op_trash_restore(struct run *u)
{
    const struct msg_trash_restore *msg = &u->q->message.trash_restore;
    struct entry e;
    struct meta_inode i, dir;
    char key[META_ORIGIN_KEY_MAX];
    int r = entry_read(u, msg->attachment, msg->removed_ns, &e);
    if (r == 0)
        r = entry_inode(u, &e, &i);
    if (r == 0)
        r = is_callers(u, &e, &i) ? read_new_name(u, msg->parent, msg->name, &dir) : -EPERM;
    if (r == 0)
        r = dir.attachment != i.attachment ? -EXDEV : S_ISDIR(i.mode) && dir.nlink >= META_NLINK_MAX ? -EMLINK : 0;
    if (r == 0)
        r = quota_check_link(u, &i, &dir) ?: writeback_check_name(u, &dir, msg->name, i.mode);
    if (r == 0)
        r = origin_pin(u, &i, key) ?: vacant_clear_name(u, &dir, msg->name);
    if (r != 0 || u->dry)
        return r;
    r = put_reserve(u, NEW_NODE_ROWS + TRASH_ROWS + 1, 2 * PUT_INODE_BYTES + PUT_NAME_BYTES + TRASH_BYTES);
    if (r < 0)
        return r;
    trash_take_out(u, &i, e.row.has_blocks);
    quota_await_no_more(u, &i);
    put_restored(u, &i, &dir, msg->name);
    return 0;
}

int op_trash_keep(struct run *u)
{
    const struct msg_trash_keep *msg = &u->q->message.trash_keep;
    const struct registry_row *k = registry_find(&u->m->attachments, msg->attachment);
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (!k || !k->now)
        return -ENOENT;
    if (k->attachment.mode == ATTACHMENT_CACHE || msg->keep_ms > TRASH_KEEP_MAX_MS)
        return -EINVAL;
    int r = u->dry ? 0 : put_reserve(u, 1, META_ATTACHMENT_MAX + META_KEY_MAX);
    if (r < 0 || u->dry)
        return r;
    struct meta_attachment_row row = k->attachment;
    row.trash_ms = msg->keep_ms;
    row.flags &= ~(uint32_t)ATTACHMENT_TRASH_IN_CACHE;
    put_op(u, REDO_attachment_set, row.inode, row.attachment, meta_attachment_ack(&row));
    put_attachment(u, &row);
    return 0;
}

/* ---- purging and expiry ---- */

/* Takes the entry out of the trash, so that its inode becomes an ordinary orphan. */
static int release(struct run *u, const struct entry *e, struct meta_inode *i)
{
    int r = put_reserve(u, TRASH_ROWS + DROP_LINK_ROWS, PUT_INODE_BYTES + PUT_NAME_BYTES + TRASH_BYTES);
    if (r < 0)
        return r;
    if (i->flags & INODE_HAS_EXTENTS)
        u->m->trash.space_until_ns = u->now_ns + SPACE_NS;
    trash_take_out(u, i, e->row.has_blocks);
    if (i->base_bytes) /* the file's object may be deleted now */
        writeback_left(u, i, TEXT(""));
    if (i->id)
        put_orphan(u, i, handle_any(&u->m->sessions, i->id));
    put_op(u, REDO_trash_purge, e->row.inode, 0, 0);
    return 0;
}

/* Releases the page's entries in order, and moves *from_ns past them. With `bytes`, it releases only entries with
 * blocks or open handles, until that many bytes are freed. A release may evict inodes from memory or fill the batch,
 * which ends the page early. */
static int page_release(struct run *u, const struct page *p, uint64_t *bytes, uint64_t *from_ns)
{
    struct meta_inode i;
    int r = page_read_inodes(u, p);
    for (uint32_t k = 0; r == 0 && !u->dry && k < p->count && (!bytes || *bytes); k++) {
        const struct entry *e = &p->entries[k];
        r = entry_inode(u, e, &i);
        if (r == -ENOENT) {
            i = (struct meta_inode){.attachment = p->attachment, .trashed_ns = e->removed_ns};
            r = 0;
        }
        /* Skip the file: its blocks would stay anyway, for a silent session. */
        bool kept = r == 0 && bytes && is_kept_for_silent(u->m, e->row.inode);
        u->m->trash.kept |= kept;
        if (r == 0 && !kept && (!bytes || i.flags & INODE_HAS_EXTENTS || handle_any(&u->m->sessions, i.id)))
            r = release(u, e, &i);
        if (r == 0 && !kept && bytes && i.flags & INODE_HAS_EXTENTS)
            *bytes -= min(*bytes, trash_bytes_of(u, &i));
        if (r == 0)
            *from_ns = e->removed_ns + 1;
    }
    return u->q->changed ? 0 : r;
}

int op_trash_purge(struct run *u)
{
    const struct msg_trash_purge *msg = &u->q->message.trash_purge;
    struct page p = {.attachment = msg->attachment};
    struct meta_inode i;
    uint64_t before_ns = 0, *next_ns = &u->q->response.trash_purge.next_ns;
    int missing = 0;
    if (msg->removed.n % sizeof(uint64_t) || msg->removed.n > TRASH_PAGE * sizeof(uint64_t))
        return -EINVAL;
    for (uint32_t at = 0; at < msg->removed.n; at += sizeof(uint64_t)) {
        struct entry *e = &p.entries[p.count];
        uint64_t removed_ns = get_le64(msg->removed.p + at);
        int r = removed_ns > before_ns ? entry_read(u, msg->attachment, removed_ns, e) : -EINVAL;
        if (r == 0)
            r = entry_inode(u, e, &i);
        if (r == 0 && !is_callers(u, e, &i))
            r = -EPERM;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && r != -ENOENT)
            return r;
        p.count += r == 0;
        before_ns = removed_ns;
    }
    *next_ns = before_ns + 1;
    return missing ? missing : page_release(u, &p, NULL, next_ns);
}

static int make_space(struct run *u)
{
    struct trash_state *t = &u->m->trash;
    struct page p;
    int r = page_read(u, TRASH_WITH_BLOCKS, t->blocks_from_ns, false, &p);
    if (r == 0 && !p.count && !u->dry)
        t->wanted_bytes = 0;
    return r < 0 ? r : page_release(u, &p, &t->wanted_bytes, &t->blocks_from_ns);
}

int op_trash_room(struct run *u)
{
    struct trash_state *t = &u->m->trash;
    struct page p;
    int r = page_read(u, TRASH_WITH_BLOCKS, t->blocks_from_ns, false, &p);
    if (r < 0 || u->dry)
        return r;
    if (p.count || t->kept) {
        t->wanted_bytes = max(t->wanted_bytes, u->q->message.trash_room.bytes);
        t->space_until_ns = u->now_ns + SPACE_NS;
    }
    u->q->response.trash_room.comes =
        u->now_ns < t->space_until_ns || eviction_want_space(u, u->q->message.trash_room.bytes);
    return 0;
}

/* Has a trash entry expired? It must have by both the namespace's time and the wall clock (struct meta_clock). If its
 * time of removal is ahead of the wall clock, only the namespace's time counts. */
static bool has_expired(const struct run *u, uint32_t attachment, uint64_t removed_ns)
{
    const struct meta_clock *c = &u->m->clock;
    const uint64_t now_ns = u->m->trash.now_ns, date_ns = now_ns - min(now_ns, c->ahead_ns);
    const uint64_t due_ns = removed_ns + trash_keep_ns(u, attachment);
    return due_ns + min(c->doubt_ns, c->before_ns - min(c->before_ns, removed_ns)) <= now_ns &&
           (due_ns <= date_ns || removed_ns > date_ns);
}

/* Releases one page of expired entries, as part of a pass over the trash of all attachments. */
static int expire(struct run *u)
{
    struct trash_state *t = &u->m->trash;
    struct page p;
    int r = page_read(u, t->attachment, t->from_ns, true, &p);
    if (r < 0)
        return r;
    uint32_t found = p.count;
    for (p.count = 0; p.count < found && has_expired(u, p.attachment, p.entries[p.count].removed_ns);)
        p.count++;
    if (!u->dry) {
        if (found && !p.count)
            trash_expect(u, p.attachment, p.entries[0].removed_ns);
        t->attachment = !found ? 0 : p.count ? p.attachment : p.attachment + 1;
        t->from_ns = p.count ? p.entries[0].removed_ns : 0;
    }
    return page_release(u, &p, NULL, &t->from_ns);
}

/* Adds one page of entries with blocks to the sums of the trash. */
static int count(struct run *u)
{
    struct trash_state *t = &u->m->trash;
    struct page p;
    struct meta_inode i;
    int r = page_read(u, TRASH_WITH_BLOCKS, t->counted_ns, false, &p) ?: page_read_inodes(u, &p);
    if (r < 0 || u->dry)
        return r;
    for (const struct entry *e = p.entries; e < p.entries + p.count; e++) {
        r = entry_inode(u, e, &i);
        if (r < 0 && r != -ENOENT)
            return r;
        trash_count(u, r == 0 ? &i : &(struct meta_inode){.trashed_ns = e->removed_ns});
    }
    t->counted = !p.count;
    t->counts = !t->counted;
    return 0;
}

int inner_trash(struct run *u)
{
    const struct trash_state *t = &u->m->trash;
    return t->wanted_bytes ? make_space(u) : t->counts ? count(u) : t->attachment ? expire(u) : 0;
}
