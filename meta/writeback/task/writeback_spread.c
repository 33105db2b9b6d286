/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queues everything below a renamed directory, a page at a time, because a store has to move each object. The rename
 * itself changes only one row. Here each inode records its full old key, reserves (claims) that key, and enters the
 * queue.
 *
 * The reservations are not complete until the last page. So with --rw, no step of a renamed inode begins before that.
 * In a ledger, only keys below the old prefix wait.
 */
#include "meta/step/meta_step.h"
#include "meta/writeback/task/writeback_task.h"

#include "base/bound.h"

#define PAGE_MAX        256u
#define DIRECTORIES_MAX 16

struct page {
    struct meta_inode dir;
    uint64_t children[PAGE_MAX];
    uint32_t count;
    bool last;
    uint8_t cursor[1 + META_NAME_MAX]; /* the row's value: version, name */
    uint32_t cursor_n;
};

static int read_page(struct run *u, uint32_t attachment, struct page *p)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d = {};
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX);
    int r = writeback_value_read(u, attachment, KEYSPACE_MOVE, (struct writeback_place){0, p->dir.id}, &value);
    if (r < 0 || !value.n || value.n > sizeof(p->cursor))
        return r < 0 ? r : -CV_BAD_FORMAT;
    uint32_t n = meta_key_dentry(p->dir.id, (struct text){value.p + 1, value.n - 1}, key);
    key[n++] = 0;
    r = scan_init(&s, u, META_TABLE_dentry, key_of(key, n), 8, PAGE_MAX, false);
    while (r == 0 && p->count < most && (r = scan_next(&s, &k, &value)) == 0) {
        r = meta_dentry_decode(value, &d);
        p->children[p->count++] = d.child;
        p->cursor_n = 1 + k.n - 8;
        memcpy(p->cursor + 1, k.p + 8, k.n - 8);
    }
    scan_fini(&s);
    p->last = r == -ENODATA;
    return p->last ? 0 : r;
}

/* Clears the error of a moved inode. The error was about another key, and a waiting rename must not take it for its
 * own. */
static int unblock(struct run *u, uint64_t inode, bool put)
{
    struct writeback_item t;
    int r = writeback_item_read(&t, u, inode);
    if (r == 0 && put && (r = writeback_item_reserve(u, 0)) == 0)
        writeback_item_hurry(&t);
    return r;
}

/* May the store have other objects in the directory than the cache? Then it is listed again before its names are
 * queued. */
static bool may_have_new_names(const struct run *u, const struct meta_inode *i)
{
    return S_ISDIR(i->mode) && !i->writeback_due_ns && !(i->flags & INODE_LISTING_UNKNOWN) && i->ufs_at.n &&
           writeback_goes_first(u, i->attachment) && max_staleness_ns(u, i->attachment) != UINT64_MAX && u->q->as_of_ns;
}

static int queue_child(struct run *u, struct meta_inode *dir, uint64_t child, bool put)
{
    char key[META_ORIGIN_KEY_MAX];
    struct meta_inode i;
    int r = read_inode(u, child, &i);
    if (r == 0 && i.writeback_flags & MARK_BLOCKED && (r = unblock(u, child, put)) == 0)
        r = read_inode(u, child, &i);
    if (r < 0 || (!S_ISREG(i.mode) && !S_ISDIR(i.mode) && !S_ISLNK(i.mode)) || i.flags & INODE_STAGED)
        return r == -ENOENT ? 0 : r;
    if (is_vacant(&i)) /* a vacant directory has no object, and its key follows its parent's */
        return 0;
    r = origin_pin(u, &i, key);
    if (r == -ENAMETOOLONG) {
        dir->writeback_flags |= MARK_TOO_DEEP;
        return 0;
    }
    if (r == 0 && put)
        r = put_reserve(u, 1, PUT_INODE_BYTES);
    if (r < 0 || !put)
        return r;
    if (may_have_new_names(u, &i))
        i.flags |= INODE_LISTING_PARTIAL;
    writeback_mark(u, &i, MARK_CARRIED);
    writeback_displace(u, &i, dir->writeback_moved_ns);
    i.writeback_since_ns = min(i.writeback_since_ns, dir->writeback_since_ns);
    put_inode_without_notice(u, &i);
    put_op(u, REDO_writeback, i.id, 0, 0);
    return 0;
}

/* Queues the children of a page. A page that stops halfway is done again: queuing an inode twice does no harm. */
static int queue_children(struct run *u, struct page *p, bool put)
{
    int missing = 0;
    for (uint32_t k = 0, mark = texts_mark(u); k < p->count; k++) {
        int r = queue_child(u, &p->dir, p->children[k], put);
        texts_release(u, mark);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
    }
    return missing;
}

int writeback_carry(struct run *u, uint64_t inode)
{
    struct meta_inode i;
    return read_inode(u, inode, &i) ?: read_inode(u, i.parent, &i) ?: queue_child(u, &i, inode, !u->dry);
}

int writeback_spread_page(struct run *u, uint32_t attachment, uint64_t directory)
{
    const struct writeback_place place = {0, directory};
    struct page p = {.cursor = {META_ROW_VERSION}};
    int r = read_inode(u, place.b, &p.dir);
    if (r == 0 && !p.dir.ledger_flags)
        r = require_listing(u, &p.dir, false);
    if (r == 0)
        r = read_page(u, attachment, &p);
    if (r == 0)
        r = queue_children(u, &p, false);
    if (r < 0 || u->dry)
        return r;
    r = queue_children(u, &p, true);
    if (r == 0)
        r = put_reserve(u, 2, PUT_INODE_BYTES + PUT_NAME_BYTES);
    if (r < 0)
        return r;
    const struct meta_inode before = p.dir;
    if (p.last) {
        p.dir.writeback_flags &= ~(uint32_t)MARK_SPREADING;
        if (p.dir.ledger_flags && !(p.dir.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN)))
            p.dir.ledger_flags |= LEDGER_EXPANDED;
    }
    writeback_value_put(u, attachment, KEYSPACE_MOVE, place, key_of(p.cursor, p.last ? 0 : p.cursor_n));
    writeback_account(u, &before, &p.dir);
    put_inode_without_notice(u, &p.dir);
    put_op(u, REDO_writeback, p.dir.id, 0, 0);
    return 0;
}

int writeback_spread(struct run *u, uint32_t attachment)
{
    struct writeback_place places[DIRECTORIES_MAX];
    int n = writeback_keyspace_read(u, attachment, KEYSPACE_MOVE, (struct writeback_place){}, DIRECTORIES_MAX, places),
        r = min(n, 0);
    for (int k = 0; k < n && r == 0; k++) {
        r = writeback_spread_page(u, attachment, places[k].b);
        texts_release(u, 0);
    }
    return r;
}
