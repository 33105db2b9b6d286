/* SPDX-License-Identifier: Apache-2.0 */
/* MSG fsck_scan: returns a page of rows, each with the damage that a check of this row alone finds (meta_fsck.h). */
#include <dirent.h>

#include "base/bound.h"
#include "meta/step/meta_fsck.h"
#include "meta/op/meta_op.h"

/* A directory with more names is not compared with the master's name cache. That cache is unordered, so each page would
 * visit all names. */
#define TREE_NAMES_MAX 4096u

struct page {
    struct run *u;
    enum meta_table table;
    /* A copy of the current row's key, since requesting another row may move the fetched ones. */
    uint8_t key[META_KEY_MAX];
    uint32_t key_n;
    uint32_t count;            /* rows in the response */
    struct rec_fsck_row owner; /* the inode in the previous row's key */
    uint32_t in_tree;          /* the page's names that are also in the name cache */
    bool tree_differs;
};

static int add_row(struct page *p, const struct rec_fsck_row *row)
{
    p->count++;
    return rec_fsck_row_append(&p->u->q->data, row);
}

static struct text name_in(struct text key)
{
    return key.n > 8 ? (struct text){key.p + 8, key.n - 8} : TEXT("");
}

/* --- one directory ----------------------------------------------------------------------------------------------- */

static void compare_name(struct page *p, const struct rec_fsck_row *row, struct text value)
{
    const struct tree *t = &p->u->m->tree;
    const struct name *n = tree_name(t, row->parent, row->name, row_hash(p->table, key_of(p->key, p->key_n)));
    const struct node *directory = tree_node(t, row->parent);
    struct meta_dentry d;
    p->in_tree += n && name_child(n);
    if (meta_dentry_decode(value, &d) == 0)
        p->tree_differs |=
            n ? name_child(n) != d.child || n->object.type != d.type : directory && directory->flags & NODE_COMPLETE;
}

/* Does the name cache have more names of the directory than this page, between `after` and `last`? An empty `last`
 * means the end. */
static bool tree_has_more(const struct page *p, uint64_t id, struct text after, struct text last)
{
    const struct tree *t = &p->u->m->tree;
    const struct node *directory = tree_node(t, id);
    uint32_t count = 0;
    if (!directory || directory->object.kind != TREE_DIRECTORY || tree_names_of(t, id) > TREE_NAMES_MAX)
        return false;
    for (const struct name *n = tree_first(t, directory); n; n = tree_next(t, n))
        count += name_child(n) && text_compare(name_text(n), after) > 0 &&
                 (!last.n || text_compare(name_text(n), last) <= 0);
    return count > p->in_tree;
}

static int take_entry(struct page *p, struct text value)
{
    struct rec_fsck_row row = {.parent = get_be64(p->key), .name = name_in(key_of(p->key, p->key_n))};
    compare_name(p, &row, value);
    int r = fsck_judge_name(p->u, value, &row);
    return r < 0 ? r : add_row(p, &row);
}

/* --- whole tables ------------------------------------------------------------------------------------------------ */

static int take_name(struct page *p, struct text value)
{
    struct rec_fsck_row row = {.parent = get_be64(p->key), .name = name_in(key_of(p->key, p->key_n))};
    struct meta_dentry d;
    if (meta_dentry_decode(value, &d) == 0)
        row.inode = (struct rec_fsck_inode){.inode = d.child, .mode = DTTOIF(d.type)};
    int r = p->owner.inode.inode == row.parent ? 0 : fsck_read_inode(p->u, row.parent, &p->owner);
    if (!p->owner.damage && !S_ISDIR(p->owner.inode.mode))
        row.damage =
            p->owner.inode.mode || row.parent >= p->u->m->next_id ? DAMAGE_NAME_DANGLING : DAMAGE_DIRECTORY_MISSING;
    return r < 0 ? r : add_row(p, &row);
}

static int take_inode(struct page *p, struct text value)
{
    struct rec_fsck_row row = {};
    int r = fsck_judge_inode(p->u, get_be64(p->key), value, &row);
    return r < 0 ? r : add_row(p, &row);
}

static int take_owned(struct page *p, struct text value)
{
    uint64_t id = get_be64(p->key + (p->table != META_TABLE_extent));
    if (p->owner.inode.inode == id)
        return 0;
    int r = fsck_read_inode(p->u, id, &p->owner);
    if (r < 0 || !fsck_is_leftover(p->table, &p->owner))
        return r;
    return add_row(p, &(struct rec_fsck_row){.damage = DAMAGE_ROWS_STRAY, .inode = p->owner.inode});
}

static int take_keyed(struct page *p, struct text value)
{
    const struct fsck_keyed *keyed = fsck_keyed_by_table(p->table);
    struct rec_fsck_row row = {.damage = (uint8_t)keyed->damage, .name = key_of(p->key, p->key_n)};
    int r = keyed->is_damaged(p->u, row.name, value, &row.inode.inode);
    return r <= 0 ? r : add_row(p, &row);
}

static const struct range {
    enum meta_table table;
    uint32_t prefix_n; /* the length of the prefix that all keys of the range share */
    int (*take_row)(struct page *p, struct text value);
} ranges[] = {
    [FSCK_DIRECTORY] = {META_TABLE_dentry, 8, take_entry},
    [FSCK_NAMES] = {META_TABLE_dentry, 0, take_name},
    [FSCK_INODES] = {META_TABLE_inode, 0, take_inode},
    [FSCK_EXTENTS] = {META_TABLE_extent, 0, take_owned},
    [FSCK_XATTRS] = {META_TABLE_xattr, 1, take_owned},
    [FSCK_INLINE] = {META_TABLE_inline, 1, take_owned},
    [FSCK_ORPHANS] = {META_TABLE_orphan, 1, take_owned},
    [FSCK_TRASH] = {META_TABLE_trash, 1, take_keyed},
    [FSCK_WRITEBACK] = {META_TABLE_writeback, 1, take_keyed},
    [FSCK_COUNTER_ROWS] = {META_TABLE_counters, 1, take_keyed},
    [FSCK_JOBS] = {META_TABLE_record, 1, take_keyed},
};

/* Checks the newest version of a row. For a table that the deltas do not keep sorted, a scan misses the deltas' rows,
 * so this looks the key up there. */
static int take_newest(struct page *p, const struct range *range, struct text value)
{
    struct text key = key_of(p->key, p->key_n);
    if (!meta_key_fits(p->table, key))
        return 0;
    const struct row *newer =
        order_wants(p->table) ? NULL : layers_find(p->u->m, p->table, key, row_hash(p->table, key));
    return newer && newer->deleted ? 0 : range->take_row(p, newer ? row_value(newer) : value);
}

/* Checks one page of rows, and leaves its last key in p, or no key at the end of the range. It requests all missing
 * rows at once. */
static int take_page(struct page *p, const struct range *range, struct text from)
{
    struct scan s;
    struct text key, value;
    uint32_t left = (uint32_t)bound(meta_fsck_rows);
    bool missing = false;
    const bool keys_only = range->take_row == take_owned || p->table == META_TABLE_record;
    int r = scan_init_any(&s, p->u, p->table, from, range->prefix_n, left + 1, keys_only);
    while (r == 0 && left && (r = scan_next(&s, &key, &value)) == 0) {
        if (text_equal(key, from))
            continue;
        left--;
        memcpy(p->key, key.p, key.n);
        p->key_n = key.n;
        r = take_newest(p, range, value);
        missing |= r == -CV_NOT_PREPARED;
        r = r == -CV_NOT_PREPARED ? 0 : r;
    }
    scan_fini(&s);
    if (r < 0 && r != -ENODATA)
        return r;
    if (r == -ENODATA)
        p->key_n = 0;
    return missing ? -CV_NOT_PREPARED : 0;
}

static int scan_range(struct run *u, const struct msg_fsck_scan *msg, struct msg_fsck_scan_response *a)
{
    const struct range *range = &ranges[msg->range];
    struct page p = {.u = u, .table = range->table};
    struct buf *data = &u->q->data;
    uint8_t prefix[META_KEY_MAX];
    if (range->prefix_n == 1)
        meta_key_id(range->table, 0, prefix);
    else
        meta_key_inode(msg->inode, prefix);
    /* Begin at a zero byte by default: a scan needs a first key, and every id begins with a zero byte. */
    struct text from = msg->after.n ? msg->after : key_of(prefix, max(range->prefix_n, 1u));
    if (from.n < range->prefix_n || from.n > META_KEY_MAX || memcmp(from.p, prefix, range->prefix_n) != 0)
        return -EINVAL;
    int r = take_page(&p, range, from);
    uint32_t bytes = (uint32_t)data->n;
    if (r == 0)
        r = buf_append(data, p.key, p.key_n);
    if (r < 0)
        return r;
    a->rows = (struct wire_list){data->p, bytes, p.count};
    a->next = p.key_n ? key_of(data->p + bytes, p.key_n) : TEXT("");
    if (msg->range == FSCK_DIRECTORY &&
        (p.tree_differs || tree_has_more(&p, msg->inode, name_in(from), name_in(a->next))))
        a->self.damage = DAMAGE_MEMORY_DIFFERS;
    return 0;
}

int op_fsck_scan(struct run *u)
{
    const struct msg_fsck_scan *msg = &u->q->message.fsck_scan;
    struct msg_fsck_scan_response *a = &u->q->response.fsck_scan;
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (!msg->range || msg->range >= array_size(ranges) || msg->inode >= META_ID_LIMIT)
        return -EINVAL;
    int r = msg->range <= FSCK_DIRECTORY ? fsck_read_inode(u, msg->inode, &a->self) : 0;
    return r < 0 || msg->range == FSCK_ONE ? r : scan_range(u, msg, a);
}
