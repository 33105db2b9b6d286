/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists directories (MSG readdir), and compares them with their store (MSG compare). A directory is listed a page at a
 * time, sorted by name. A page begins after a given name, which need not exist any more, so the order survives changes.
 * A small directory that is completely cached in memory is served from there. Any other needs a scan of the changed
 * rows and the database.
 */
#include <dirent.h>

#include "meta/attachment/meta_changes.h"
#include "meta/attachment/meta_freeze.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/early_page.h"
#include "wire/frame.h"
#include "wire/listed_layout.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"
#include "wire/prefix_page.h"

#define ENTRIES_MAX  4096u
#define ENTRIES_PAGE 1024u
#define BYTES_MAX    (FRAME_BODY_MAX - 4096u)
#define BYTES_PAGE   (256u << 10)
#define EXTENTS_MAX  256u /* the most extents in the layout of a listed file */
#define SCANS_MAX    128u /* one page scans the extents of at most this many files */
/* An *early* page shows imported names before the store's listing is complete. It needs at least this max_staleness.
 * With less, the call for the rest of the directory would often need a second listing. */
#define EARLY_STALENESS_NS 10000000000ull

struct listing {
    struct run *u;
    bool attrs, tags, layouts, missing, full;
    struct text prefix; /* the page ends before the first name that lacks it */
    bool is_past_prefix;
    const struct meta_inode *early; /* the directory, if the page is made without the whole listing */
    bool doubtful;                  /* such a page has a name that only the whole listing can confirm */
    const struct meta_inode *dir;   /* the directory; its strings are not valid */
    struct buf *due;                /* the subdirectories whose times must be searched */
    uint32_t scans;
    uint32_t count, entries_max, bytes_max, used; /* `used` is the size of the entries so far */
};

/*
 * Encodes a listed file's layout into `out`. layout_read() overwrites the response's data, so the entries are set aside
 * during that call.
 */
static int read_layout(struct listing *l, const struct meta_inode *i, struct buf *out)
{
    struct meta_request *q = l->u->q;
    const struct buf entries = q->data;
    struct rec_layout layout = {};
    q->data = (struct buf){};
    l->scans += (i->flags & INODE_HAS_EXTENTS) != 0;
    int r = layout_read(l->u, i, 0, EXTENTS_MAX, false, &layout);
    if (r == 0 && !layout.next_block && !layout.inline_data.n)
        r = wire_encode(rec_layout_desc(), &layout, out);
    buf_fini(&q->data);
    q->data = entries;
    return r;
}

static bool is_hidden(struct listing *l, uint64_t child, uint8_t type)
{
    struct meta_inode i;
    if (type != DT_DIR || !has_ufs(l->u, l->dir->attachment))
        return false;
    const int r = read_inode(l->u, child, &i);
    texts_release(l->u, 0);
    l->missing |= r == -CV_NOT_PREPARED;
    return r == 0 && is_vacant(&i);
}

/* Adds an entry to the page. After a missing row, later calls only request their own missing rows. `name` is invalid
 * afterwards, since requesting a row may move it. */
static int list_entry_add(struct listing *l, struct text name, uint64_t child, uint8_t type)
{
    struct rec_dir_entry e = {.inode = child, .type = type, .name = name};
    struct meta_inode i;
    uint32_t bytes = 4 + (uint32_t)wire_size(rec_dir_entry_desc(), &e);
    l->is_past_prefix = name.n < l->prefix.n || !text_equal((struct text){name.p, l->prefix.n}, l->prefix);
    if (l->is_past_prefix || l->count == l->entries_max || l->scans == SCANS_MAX ||
        l->used + bytes + (l->tags ? META_ETAG_MAX : 0) > l->bytes_max) {
        l->full = true;
        return 0;
    }
    char copy[META_NAME_MAX];
    e.name.p = memcpy(copy, name.p, name.n);
    if (is_hidden(l, child, type))
        return 0;
    l->used += bytes;
    l->count++;
    used_note(&l->u->m->forgetting.used, child);
    if (l->attrs) {
        char tag[META_ETAG_MAX];
        struct buf layout cleanup(buf_fini) = {};
        int r = read_inode(l->u, child, &i);
        if (r == 0 && l->early)
            l->doubtful |= i.flags & INODE_UNCHECKED || !fresh_left_ns(l->u, l->early, child);
        if (r == 0)
            delegation_listed(l->u, &i);
        if (r == 0)
            subtree_reached(l->u, l->u->q->message.readdir.inode, &i);
        if (r == 0 && !(l->u->q->message.readdir.flags & READDIR_OBJECTS) && date_is_due(l->u, l->dir, &i))
            r = due_dates_add(l->u, l->due, &i);
        if (r == 0 && l->tags && l->u->q->message.readdir.flags & READDIR_OBJECTS)
            r = read_object_tag(l->u, &i, tag, &e.tag);
        else if (r == 0 && l->tags && S_ISREG(i.mode) && !(i.flags & INODE_DIRTY) && i.ufs_etag.n)
            e.tag = (struct text){memcpy(tag, i.ufs_etag.p, i.ufs_etag.n), i.ufs_etag.n};
        if (r == 0 && l->layouts && S_ISREG(i.mode) && i.size >= LISTED_LAYOUT_FILE_BYTES)
            r = read_layout(l, &i, &layout);
        if (layout.n && l->used + layout.n <= BYTES_MAX)
            e.tag = key_of(layout.p, (uint32_t)layout.n);
        l->used += e.tag.n;
        const bool lacks_version = r == 0 && l->tags && freeze_lacks_version(l->u, &i);
        texts_release(l->u, 0);
        if (r == -CV_NOT_PREPARED) {
            l->missing = true;
            return 0;
        }
        if (r < 0)
            return r == -ENOENT ? -CV_BAD_FORMAT : r;
        attr_fill(l->u, &e.attr, &i);
        e.attr.flags |= lacks_version ? ATTR_LACKS_VERSION : 0;
        return l->missing ? 0 : rec_dir_entry_append(&l->u->q->data, &e);
    }
    return l->missing ? 0 : rec_dir_entry_append(&l->u->q->data, &e);
}

static int compare_names(const void *a, const void *b)
{
    return text_compare(name_text(*(const struct name *const *)a), name_text(*(const struct name *const *)b));
}

static int list_tree(struct listing *l, const struct node *d, struct text after)
{
    const struct tree *t = &l->u->m->tree;
    uint32_t most = ((const struct directory *)d)->names, n = 0;
    const struct name **names cleanup(freep) = malloc((most + 1) * sizeof(*names));
    int r = 0;
    if (!names)
        return -ENOMEM;
    for (const struct name *e = tree_first(t, d); e; e = tree_next(t, e))
        if (name_child(e) && (after.n == 0 || text_compare(name_text(e), after) > 0))
            names[n++] = e;
    qsort(names, n, sizeof(*names), compare_names);
    for (uint32_t i = 0; i < n && r == 0 && !l->full; i++)
        r = list_entry_add(l, name_text(names[i]), name_child(names[i]), names[i]->object.type);
    return r;
}

static int list_layers(struct listing *l, const struct meta_inode *dir, struct text after)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    uint32_t n = meta_key_dentry(dir->id, after, key), whole = l->u->m->options.whole_dir_names;
    if (after.n)
        key[n++] = 0; /* an appended zero byte gives the smallest following name */
    uint32_t page = (dir->entries <= whole ? max(l->entries_max, whole) : l->entries_max) + 1;
    int r = scan_init(&s, l->u, META_TABLE_dentry, key_of(key, n), 8, page, false);
    while (r == 0 && !l->full && (r = scan_next(&s, &k, &value)) == 0) {
        r = meta_dentry_decode(value, &d);
        if (r == 0)
            r = list_entry_add(l, (struct text){k.p + 8, k.n - 8}, d.child, d.type);
    }
    if (r == -CV_NOT_PREPARED && l->count && !l->missing) {
        l->full = true; /* return the rows so far as a page */
        r = 0;
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

static int list_page(struct listing *l, const struct meta_inode *dir, struct text after)
{
    texts_release(l->u, 0);
    const struct node *d = tree_node(&l->u->m->tree, dir->id);
    const bool in_tree =
        d && d->flags & NODE_COMPLETE && ((const struct directory *)d)->names <= l->u->m->options.whole_dir_names;
    const int r = in_tree ? list_tree(l, d, after) : list_layers(l, dir, after);
    return r == 0 && l->missing ? -CV_NOT_PREPARED : r;
}

static bool may_list_early(const struct listing *l, const struct meta_inode *dir)
{
    const struct msg_readdir *msg = &l->u->q->message.readdir;
    return msg->flags & READDIR_EARLY_IMPORTED && l->attrs && !msg->after.n && dir->flags & ATTR_INCOMPLETE &&
           read_only(l->u, dir->attachment) && max_staleness_in(l->u, dir) >= EARLY_STALENESS_NS;
}

/* Lists a first page before the store's listing is complete. Errors: -ENODATA the whole listing is needed; *l is
 * unchanged. */
static int list_early_page(struct listing *l, struct meta_inode *dir)
{
    if (!may_list_early(l, dir))
        return -ENODATA;
    struct listing early = *l;
    early.early = dir;
    l->u->q->data.n = 0;
    const int r = list_page(&early, dir, TEXT(""));
    if (r == 0 && (early.doubtful || !early.count)) {
        l->u->q->data.n = 0;
        /* Read the directory again, since the page has overwritten its strings. */
        return read_inode(l->u, dir->id, dir) ?: -ENODATA;
    }
    *l = early;
    l->full = true;
    return r;
}

/* Lists the names with a prefix, for which the store has just been queried. Errors: -ENODATA as list_early_page(). */
static int list_prefix_page(struct listing *l, struct meta_inode *dir)
{
    struct listing part = *l;
    part.early = dir;
    l->u->q->data.n = 0;
    const int r = list_page(&part, dir, l->u->q->message.readdir.after);
    if (r == 0 && (part.doubtful || (part.full && !part.is_past_prefix)))
        return read_inode(l->u, dir->id, dir) ?: -ENODATA;
    *l = part;
    return r;
}

static int list_names(struct listing *l, struct meta_inode *dir)
{
    struct meta_request *q = l->u->q;
    const struct text after = q->message.readdir.after;
    const int r = require_listing(l->u, dir, !after.n || l->prefix.n);
    if (r != -CV_NOT_LISTED || !l->prefix.n || !has_response(q, q->unlisted.question, after))
        return r ?: list_page(l, dir, after);
    const int result = read_inode(l->u, dir->id, dir) ?: list_prefix_page(l, dir);
    return result == -ENODATA ? require_listing(l->u, dir, true) : result;
}

int op_readdir(struct run *u)
{
    const struct msg_readdir *msg = &u->q->message.readdir;
    struct msg_readdir_response *a = &u->q->response.readdir;
    struct meta_inode dir;
    struct buf due cleanup(buf_fini) = {};
    struct listing l = {
        .u = u,
        .dir = &dir,
        .due = &due,
        .attrs = msg->flags & READDIR_ATTR,
        .tags = msg->flags & READDIR_TAGS && msg->flags & READDIR_ATTR,
        .layouts = msg->flags & READDIR_LAYOUTS && !(msg->flags & READDIR_TAGS),
        .entries_max = msg->max_entries ? min(msg->max_entries, ENTRIES_MAX) : ENTRIES_PAGE,
        .bytes_max = msg->max_bytes ? min(msg->max_bytes, BYTES_MAX) : BYTES_PAGE,
    };
    int r = read_directory(u, msg->inode, &dir);
    if (r == 0)
        r = may(&u->q->caller, &dir, MAY_READ);
    if (r == 0 && (msg->after.n > META_NAME_MAX || l.bytes_max < (l.tags ? 1024u : 512u)))
        r = -EINVAL;
    if (r < 0)
        return r;
    char prefix[META_NAME_MAX];
    l.prefix = prefix_page_prefix(msg->flags & READDIR_PREFIX ? msg->after : TEXT(""), prefix);
    r = list_early_page(&l, &dir);
    if (r == -ENODATA)
        r = list_names(&l, &dir);
    r = r ?: require_dates(u, &dir, &due);
    if (r < 0)
        return r;
    a->entries = wire_list_of(&u->q->data, l.count);
    a->end = !l.full || l.is_past_prefix;
    a->parent = dir.parent;
    a->change = dir.change;
    a->lease_ms = lease_ms(u);
    attr_fill(u, &a->directory, &dir);
    return 0;
}

/* Compare a directory with its store. The first run returns -CV_NOT_LISTED. The daemon then lists the store, imports or
 * only compares the names, and runs the request again with the differences in q->changes. */
int op_compare(struct run *u)
{
    const struct msg_compare *msg = &u->q->message.compare;
    struct msg_compare_response *a = &u->q->response.compare;
    const struct meta_changes *c = u->q->changes;
    struct meta_inode dir;
    int r = read_directory(u, msg->inode, &dir);
    if (r == 0)
        r = may(&u->q->caller, &dir, MAY_READ);
    if (r == 0 && msg->flags & COMPARE_FORGET)
        r = u->q->rights.read_only ? -CV_KEY_TOO_WEAK : read_only(u, dir.attachment) ? 0 : -EOPNOTSUPP;
    if (r == 0 && msg->flags & (COMPARE_TAKE | COMPARE_FORGET) && freeze_is_closed(u, dir.attachment))
        r = -CV_FROZEN;
    if (r == 0 && writes_back(u, dir.attachment) && !writeback_is_on(u, dir.attachment))
        r = -EOPNOTSUPP; /* version 0.1 made the attachment, and did not track its changes */
    if (r == 0)
        r = require_comparison(u, &dir, msg->flags & COMPARE_KNOWN);
    *a = (struct msg_compare_response){.listed = r != -ENOENT && !(msg->flags & COMPARE_FORGET)};
    if (r == -ENOENT)
        return 0;
    if (r < 0 || !c)
        return r;
    if (c->error)
        return c->error;
    a->added = c->counts[STORE_ADDED];
    a->changed = c->counts[STORE_CHANGED];
    a->gone = c->counts[STORE_GONE];
    a->unsaved = c->counts[STORE_UNSAVED];
    a->left_out = c->counts[STORE_LEFT_OUT];
    a->newest_ns = c->newest_ns;
    a->changes = wire_list_of(&c->list, c->named);
    if (msg->flags & (COMPARE_TAKE | COMPARE_FORGET) && a->added + a->changed + a->gone)
        notice_repeated(u); /* wait for the notices, which the import has sent but not waited for */
    return 0;
}
