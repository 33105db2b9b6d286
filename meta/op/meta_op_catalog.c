/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that fill the catalogs of clients with pages and single entries, and that renew directories and tickets.
 * No request here waits for a store.
 *
 * Pages leave out ETags, symlinks, escaped names, files that are unsaved or open for writing, and directories that the
 * caller may not read. They bring the inline content of saved files, 512 KiB at a time, while the catalog is less than
 * half full. A file that only a HEAD has found serves opens but not lookups, because a directory may have the same
 * name.
 */
#include "base/clock.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_forget.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_step.h"
#include "wire/catalog.h"
#include "wire/objects.h"
#include "attachment/object_growth.h"

#define FRESH_MAX_NS (3600 * NS_PER_S)
#define USES_MIN     4u   /* this many uses justify renewing the listing of a small directory */
#define NAMES_A_USE  250u /* a large directory needs one more use for every this many names */

static_assert(ATTR_INLINE == INODE_HAS_INLINE, "clients see the flags of the row");
static_assert(CATALOG_INLINE_INODES * INLINE_MAX <= CATALOG_INLINE_BYTES, "a run always fits");

struct directories {
    struct buf list; /* rec_catalog_directory */
    uint32_t count;
};

static void directories_fini(struct directories *d)
{
    buf_fini(&d->list);
}

/* ---- directories ---- */

/* Read a directory. Returns 1 if the caller may cache its names. */
static int read_readable(struct run *u, uint64_t id, struct meta_inode *ret)
{
    int r = read_inode(u, id, ret);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (!S_ISDIR(ret->mode) || !ret->nlink || !catalog_covers(u, ret->attachment) ||
        may(&u->q->caller, ret, MAY_READ | MAY_EXEC) < 0)
        return 0;
    return subtree_holds(u, id);
}

/*
 * Returns the longest time for which a catalog may keep the directory. Outside read-only attachments, a caller that is
 * confined to a subtree gets only one lease term, because a directory may leave the subtree without a notice about its
 * files.
 */
static uint64_t fresh_max_ns(const struct run *u, const struct meta_inode *dir)
{
    return u->q->rights.confined && !read_only(u, dir->attachment) ? LEASE_TERM_MS * NS_PER_MS : FRESH_MAX_NS;
}

static uint32_t use_listing(struct run *u, const struct meta_inode *dir, uint64_t child, uint64_t uses)
{
    const uint64_t left_ns = fresh_left_ns(u, dir, child);
    const struct meta_catalog_use use = {u->q->expiring, (uint32_t)min(uses, USES_MIN + dir->entries / NAMES_A_USE)};
    if (uses && use.listing.directory)
        (void)buf_append(&u->q->catalog_uses, &use, sizeof(use)); /* on failure a reader just waits for the listing */
    u->q->expiring.directory = 0;
    if (uses)
        forget_note_use(u, dir);
    return (uint32_t)(min(left_ns, fresh_max_ns(u, dir)) / NS_PER_MS);
}

static int add_if_fresh(struct run *u, struct directories *to, const struct meta_inode *dir, struct rec_catalog_use use)
{
    struct meta_inode parent;
    const int has_name = read_readable(u, dir->parent, &parent);
    if (has_name < 0)
        return has_name;
    const bool dated = is_dated(u, dir);
    struct rec_catalog_directory d = {.inode = dir->id};
    d.renew_ms = (uint32_t)(judge_names(u, dir->id, 0, min(max_staleness_ns(u, dir->attachment), fresh_max_ns(u, dir)))
                                .margin_ns /
                            NS_PER_MS);
    d.files_ms = use_listing(u, dir, 0, (uint64_t)use.files_uses + (dated ? use.own_uses : 0));
    d.own_ms = has_name ? use_listing(u, &parent, dir->id, use.own_uses) : 0;
    if (dated)
        d.own_ms = min(d.own_ms, d.files_ms);
    if (!d.files_ms && !d.own_ms)
        return 0;
    to->count++;
    return rec_catalog_directory_append(&to->list, &d);
}

/* Add a directory if it is readable and fresh. Returns the same as read_readable(). */
static int add_directory(struct run *u, struct directories *to, struct rec_catalog_use use)
{
    struct meta_inode dir;
    const uint32_t mark = texts_mark(u);
    int r = read_readable(u, use.directory, &dir);
    if (r > 0)
        r = add_if_fresh(u, to, &dir, use) ?: 1;
    texts_release(u, mark);
    return r;
}

/* Append the directories to the response's data. */
static int append_directories(struct run *u, const struct directories *d, struct wire_list *ret)
{
    struct buf *data = &u->q->data;
    int r = d->count ? buf_append(data, d->list.p, d->list.n) : 0;
    if (r == 0 && d->count)
        *ret = wire_list_of(&(struct buf){.p = data->p + data->n - d->list.n, .n = d->list.n}, d->count);
    return r;
}

/* ---- files ---- */

/* Returns the last component of the inode's key in the store. An inode does not store its name, but that component is
 * nearly always the name. */
static struct text name_by_key(const struct meta_inode *i)
{
    const char *slash = i->ufs_at.n ? memrchr(i->ufs_at.p, '/', i->ufs_at.n) : NULL;
    return slash ? (struct text){slash + 1, i->ufs_at.n - (uint32_t)(slash + 1 - i->ufs_at.p)} : i->ufs_at;
}

/* Does the master keep the file's content? It does for saved files of up to INLINE_MAX bytes. */
static bool is_inline(const struct meta_inode *i)
{
    return i->flags & INODE_HAS_INLINE && !i->base_bytes && i->size && i->size <= INLINE_MAX;
}

/* Is the caller a mount? A mount needs the modification time of each directory on a path, and other clients do not. */
static bool is_for_mount(const struct run *u)
{
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    return s && s->is_mount;
}

/*
 * Returns why catalog pages omit an inode, or CATALOG_HAS_IT. Pages have directories, and saved files that have one
 * name, no writer, and the same content as their object.
 */
static enum catalog_left_out left_out_reason(struct run *u, const struct meta_inode *i)
{
    const bool is_object = !(i->flags & INODE_HAS_INLINE) && i->base_bytes == i->size && !object_grows(i->ufs_version);
    if (i->writeback_due_ns || i->flags & INODE_DIRTY)
        return CATALOG_UNSAVED;
    if (i->flags & INODE_HAS_EXTENTS || !(S_ISDIR(i->mode) || (S_ISREG(i->mode) && (is_object || is_inline(i)))))
        return CATALOG_NOT_OBJECT;
    if (!i->nlink || i->flags & INODE_ORPHAN || (S_ISREG(i->mode) && i->nlink != 1) || check_name(name_by_key(i)) < 0)
        return CATALOG_OTHER_NAME;
    if (S_ISDIR(i->mode) && (is_vacant(i) || (is_for_mount(u) && date_is_lacking(u, i))))
        return CATALOG_OTHER_NAME;
    if (handle_shared(&u->m->sessions, i->id, 0) || delegation_may_exist(u, i))
        return CATALOG_IN_USE;
    return CATALOG_HAS_IT;
}

/* Fill in an entry. Returns 1, or 0 if the inline content is damaged. An open then reports the error. */
static int read_entry(struct run *u, const struct meta_inode *i, struct rec_catalog_entry *ret)
{
    struct text data;
    int r = inline_read(u, i, &data);
    if (r < 0 || (is_inline(i) && data.n != i->size))
        return r == -CV_NOT_PREPARED ? r : 0;
    struct rec_layout layout = {};
    if (S_ISREG(i->mode))
        layout_head(u, i, false, &layout);
    *ret = (struct rec_catalog_entry){.parent = i->parent,
                                      .name = name_by_key(i),
                                      .rights = rights_hash(i),
                                      .base_version = layout.base_version,
                                      .layout_flags = layout.flags,
                                      .block_shift = layout.block_shift,
                                      .overwrites = layout.overwrites,
                                      .inline_data = data};
    attr_fill(u, &ret->attr, i);
    return 1;
}

/*
 * Does the leader know which files the caller is writing? A new leader does not, until the session has reported them.
 */
static bool knows_writes_of_caller(const struct run *u, uint32_t attachment)
{
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    return read_only(u, attachment) || (s && s->reported);
}

static bool is_readable_object(struct run *u, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && catalog_covers(u, i->attachment) && knows_writes_of_caller(u, i->attachment) &&
           left_out_reason(u, i) == CATALOG_HAS_IT && may(&u->q->caller, i, MAY_READ) == 0;
}

/* A file that catalogs have needs a recall before its next change anyway, so leasing a further entry costs no more. */
int catalog_append_single(struct run *u, const struct meta_inode *i, enum catalog_single_use use, struct wire_list *ret)
{
    struct buf record cleanup(buf_fini) = {};
    struct rec_catalog_single single = {.attachment = i->attachment};
    if (use == SINGLE_NONE || !is_readable_object(u, i) ||
        (use == SINGLE_READ_ONLY && !read_only(u, i->attachment) && !catalog_has(u, i)))
        return 0;
    int r = u->q->message.head.flags & OP_AS_OBJECT ? object_record_show(u, i, &record) : -ENOTSUP;
    single.knows_record = r == -ENODATA || (r == 0 && record.n <= CATALOG_RECORD_MAX);
    if (single.knows_record)
        single.record = key_of(record.p, (uint32_t)record.n);
    if (r == -CV_NOT_PREPARED || (r = read_entry(u, i, &single.entry)) <= 0)
        return r;
    u->q->data.n = 0;
    if (catalog_grant_single(u, &single) && rec_catalog_single_append(&u->q->data, &single) == 0)
        *ret = wire_list_of(&u->q->data, 1);
    return 0;
}

/* ---- paths for tickets ---- */

/* Walks to a directory through the cached rows, without querying the store. The lease that is then granted takes their
 * age into account. */
static int walk_cached_path(struct run *u, struct rec_catalog_path use, struct catalog_path *p)
{
    struct meta_dentry next = {.child = META_ROOT};
    while (next.child) {
        struct meta_inode dir;
        struct text name;
        texts_release(u, 0);
        int r = read_directory(u, next.child, &dir) ?: may(&u->q->caller, &dir, MAY_EXEC);
        if (r < 0)
            return r;
        next.child = 0;
        if (next_component(&use.path, &name))
            r = check_name(name) ?: subtree_check_step(u, dir.id, name) ?: read_name(u, dir.id, name, &next);
        else
            r = subtree_holds(u, dir.id) ?: -CV_OUTSIDE_SUBTREE;
        catalog_path_add(u, p, &dir, max_staleness_in(u, &dir));
        if (r < 0 || p->refused)
            return r < 0 ? r : -ENOTSUP;
        if (use.uses)
            use_listing(u, &dir, next.child, use.uses);
    }
    return 0;
}

/*
 * Describes the object of a name for a ticket. *ret stays as it is for a file that can have no ticket. That includes a
 * hard link whose parent is another directory, which this directory's lease does not cover.
 */
static int read_object(struct run *u, uint64_t directory, struct text name, struct rec_catalog_object *ret)
{
    struct meta_dentry d;
    struct meta_inode i;
    struct rec_layout layout;
    int r = check_name(name) ?: read_name(u, directory, name, &d) ?: read_inode(u, d.child, &i);
    if (r < 0 || i.parent != directory || !i.base_bytes || !is_readable_object(u, &i))
        return r == -CV_NOT_PREPARED ? r : 0;
    forget_note_use(u, &i);
    layout_head(u, &i, false, &layout);
    *ret = (struct rec_catalog_object){.inode = i.id,
                                       .size = i.size,
                                       .version = i.change,
                                       .ctime_ns = (uint64_t)i.ctime_ns,
                                       .base_version = layout.base_version,
                                       .attachment = i.attachment,
                                       .layout_flags = layout.flags,
                                       .block_shift = layout.block_shift,
                                       .etag = u->q->message.catalog_renew.by_etag ? i.ufs_etag : TEXT("")};
    return 0;
}

static int add_state(struct run *u, uint32_t index, struct rec_catalog_path use)
{
    struct catalog_path p; /* The struct is not cleared, to save time: a request has hundreds of short paths. */
    uint8_t bytes[CATALOG_STATE_SIZE] = {};
    struct rec_catalog_path_state state = {index, key_of(bytes, sizeof(bytes))};
    p.refused = false;
    p.count = 0;
    int r = walk_cached_path(u, use, &p) ?: read_object(u, p.steps[p.count - 1].directory, use.name, &state.object);
    if (r < 0)
        return r;
    const struct catalog_state s = catalog_grant_directory(u, &p);
    catalog_state_encode(&s, bytes);
    state.renew_ms = s.renew_ms;
    return rec_catalog_path_state_append(&u->q->data, &state);
}

/* Leases the paths of a client's tickets again. A path that fails gets no state. The client's own walk will report the
 * error. */
static int renew_paths(struct run *u, const struct wire_list *paths, struct wire_list *ret)
{
    uint32_t index = 0, count = 0;
    int missing = 0;
    rec_for_each (catalog_path, use, paths) {
        int r = add_state(u, index++, use);
        if (r == -CV_OWNED || r == -ENOMEM)
            return missing ?: r;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        count += r == 0;
    }
    *ret = wire_list_of(&u->q->data, count);
    return missing;
}

/* ---- renewals ---- */

int op_catalog_renew(struct run *u)
{
    const struct msg_catalog_renew *msg = &u->q->message.catalog_renew;
    struct msg_catalog_renew_response *a = &u->q->response.catalog_renew;
    struct directories fresh cleanup(directories_fini) = {};
    int missing = 0;
    if (msg->directories.count > CATALOG_RENEW_MAX || msg->paths.count > CATALOG_RENEW_MAX)
        return -E2BIG;
    u->q->catalog_uses.n = 0;
    if (msg->paths.count)
        return renew_paths(u, &msg->paths, &a->states);
    rec_for_each (catalog_use, use, &msg->directories) {
        int r = add_directory(u, &fresh, use);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0)
            return r;
    }
    int r = missing ?: append_directories(u, &fresh, &a->directories);
    struct msg_catalog_page_response lease = {};
    if (r == 0)
        catalog_grant(u, &lease);
    a->holder = lease.holder;
    a->stamp = lease.stamp;
    return r;
}

/* ---- pages ---- */

struct page {
    struct directories *fresh;
    uint32_t attachment, count;
    uint32_t flags, inline_bytes; /* the request's flags, and the inline bytes that the page may still take */
    uint64_t parent;              /* the parent of the last inode */
    int readable;                 /* 1: the caller may cache the names of `parent` */
};

/* May the page have this inode? For a file with inline content, the caller needs the right to read it, since no worker
 * checks that access. */
static bool is_wanted(const struct run *u, const struct page *p, const struct meta_inode *i)
{
    return (!(i->flags & INODE_UNCHECKED) || p->flags & CATALOG_UNCHECKED) &&
           (!is_inline(i) || (i->size <= p->inline_bytes && may(&u->q->caller, i, MAY_READ) == 0));
}

static int add_entry(struct run *u, struct page *p, const struct meta_inode *i)
{
    struct rec_catalog_entry e;
    p->inline_bytes -= is_inline(i) ? (uint32_t)i->size : 0; /* subtract before the read, to limit the rows fetched */
    int r = read_entry(u, i, &e);
    if (r <= 0)
        return r;
    r = S_ISDIR(i->mode) ? add_directory(u, p->fresh, (struct rec_catalog_use){i->id}) : 0;
    p->count++;
    return r < 0 ? r : rec_catalog_entry_append(&u->q->data, &e);
}

static int add_inode(struct run *u, struct page *p, uint64_t id)
{
    struct meta_inode i;
    struct meta_dentry d;
    texts_release(u, 0);
    int r = read_inode(u, id, &i);
    if (r < 0 || i.attachment != p->attachment || left_out_reason(u, &i) != CATALOG_HAS_IT || !is_wanted(u, p, &i))
        return r;
    if (i.parent != p->parent)
        p->readable = add_directory(u, p->fresh, (struct rec_catalog_use){i.parent});
    p->parent = i.parent;
    if (p->readable <= 0)
        return p->readable;
    r = read_name(u, i.parent, name_by_key(&i), &d);
    return r < 0 || d.child != id ? r : add_entry(u, p, &i);
}

/* Why do pages lack this inode? Returns an enum catalog_left_out. */
static int explain_left_out(struct run *u, const struct meta_inode *i)
{
    struct meta_inode dir;
    struct meta_dentry d;
    const enum catalog_left_out verdict = catalog_covers(u, i->attachment) ? left_out_reason(u, i) : CATALOG_NO_STORE;
    if (verdict != CATALOG_HAS_IT)
        return (int)verdict;
    int r = read_readable(u, i->parent, &dir);
    if (r <= 0)
        return r ?: CATALOG_UNREADABLE;
    r = read_name(u, i->parent, name_by_key(i), &d);
    if (r < 0 || d.child != i->id)
        return r < 0 && r != -ENOENT ? r : CATALOG_OTHER_NAME;
    if (catalog_is_recalled(u, i))
        return CATALOG_RECALLED;
    return use_listing(u, &dir, 0, 0) ? CATALOG_HAS_IT : CATALOG_NOT_LISTED;
}

int op_catalog_page(struct run *u)
{
    const struct msg_catalog_page *msg = &u->q->message.catalog_page;
    struct msg_catalog_page_response *a = &u->q->response.catalog_page;
    struct directories fresh cleanup(directories_fini) = {};
    struct meta_inode wanted;
    int missing = 0, r = read_target(u, msg->inode, &wanted);
    if (r == 0 && msg->flags & CATALOG_EXPLAIN) {
        r = explain_left_out(u, &wanted);
        a->left_out = (uint8_t)max(r, 0);
        return min(r, 0);
    }
    if (r < 0 || !catalog_covers(u, wanted.attachment))
        return r ?: -EINVAL;
    if (!knows_writes_of_caller(u, wanted.attachment))
        return 0;
    /* Mark the response as one without ordinary leases, so that none is needed on each directory that the page touches.
     * catalog_grant() grants the leases for the page's entries. */
    u->q->barrier.refused = true;
    struct page p = {.fresh = &fresh,
                     .attachment = wanted.attachment,
                     .flags = msg->flags,
                     .inline_bytes = min(msg->inline_bytes, CATALOG_INLINE_BYTES)};
    const uint64_t first = wanted.id - wanted.id % CATALOG_PAGE_INODES;
    const uint64_t start = p.inline_bytes ? wanted.id - wanted.id % CATALOG_INLINE_INODES : 0;
    for (uint32_t k = 0; k < CATALOG_PAGE_INODES; k++) {
        const uint64_t id = first + (start + k) % CATALOG_PAGE_INODES;
        r = id && id < u->m->next_id ? add_inode(u, &p, id) : 0;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && r != -ENOENT)
            return r;
    }
    const size_t entries_n = u->q->data.n;
    r = missing ?: append_directories(u, &fresh, &a->directories);
    if (r < 0)
        return r;
    a->attachment = p.attachment;
    a->entries = wire_list_of(&(struct buf){.p = u->q->data.p, .n = entries_n}, p.count);
    catalog_grant(u, a);
    return 0;
}
