/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the changed extended attributes of an inode, and packs them into the upload tasks of workers.
 *
 * If an SDK overwrites a file and cannot copy all its attributes (it has hundreds), the overwrite waits until the store
 * has them. It fails with CV_SYNC_PAUSED or CV_DIRTY if they cannot be uploaded.
 *
 * A task carries at most 256 KiB of changed attributes, so that is the limit for a file. A store or a master before 0.4
 * may have given a file more. A program may then remove or shrink attributes, and set values of up to 8 KiB, until
 * 256 KiB of changes are unsaved. Above 4 MiB it may only remove or shrink them, in the order of their names.
 */
#include "meta/writeback/writeback_xattr.h"

#include <sys/stat.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/syntax/xattr_changes.h"

#define USER          TEXT("user.") /* other namespaces mean something to this cluster alone */
#define ANY_NAME      TEXT("")
#define SCAN_PAGE     64u
#define SCAN_PAGE_MAX 512u
/* A scan reads this many bytes of attributes: more than an inode can import from a store. */
#define SCAN_BYTES (4u << 20)
/* The most bytes of changed attributes in a task, and so the limit for all attributes of an inode. */
#define CHANGED_BYTES (256u << 10)
#define FRAME_BYTES   16u /* more than a task needs for an attribute, besides its name and value */
/* A task also carries up to this many bytes of unchanged attributes, in case the previous object is gone. No bucket
 * takes more. */
#define OTHER_BYTES 8192u

/* --- the row --- */

/* The format of the row of changed names, in its second byte, since all masters demand META_ROW_VERSION in the first.
 * In format 1 the names begin at the second byte, and no name begins with the byte FORMAT. */
#define FORMAT 2
enum { AT_FORMAT = 1, AT_INHERITED = 2, AT_DIGEST = 3, AT_STEP = 11, AT_SENT = 19, AT_NAMES = 23 };

struct changes {
    struct text names;   /* the changed attributes, the latest change last */
    uint64_t digest;     /* a hash of all attributes; 0: not known */
    uint64_t step_ns;    /* the start of the step that was running at the latest change */
    uint32_t sent_bytes; /* the length of the part of `names` that changed before that step */
    bool inherited;      /* the other attributes are copies from the object that the inode replaces */
    bool has_row, counts;
};

bool writeback_xattr_is_unsaved(const struct meta_inode *i)
{
    return i->writeback_flags & (MARK_CHANGES | MARK_ATTRIBUTES | MARK_BUSY) &&
           writeback_changes(i) & WRITEBACK_SET_XATTR;
}

static bool is_stored(const struct meta_inode *i)
{
    return i->ufs_at.n && !writeback_is_staging_key(writeback_object_of(i).key);
}

static int changes_decode(struct text row, struct changes *ret)
{
    if (row.n <= AT_FORMAT || row.p[0] != META_ROW_VERSION)
        return row.n && (uint8_t)row.p[0] > META_ROW_VERSION ? -CV_FORMAT_TOO_NEW : -CV_BAD_FORMAT;
    if (row.p[AT_FORMAT] != FORMAT) {
        *ret = (struct changes){.names = {row.p + 1, row.n - 1}};
        return 0;
    }
    if (row.n < AT_NAMES || get_le32(row.p + AT_SENT) > row.n - AT_NAMES)
        return -CV_BAD_FORMAT;
    *ret = (struct changes){.names = {row.p + AT_NAMES, row.n - AT_NAMES},
                            .digest = get_le64(row.p + AT_DIGEST),
                            .step_ns = get_le64(row.p + AT_STEP),
                            .sent_bytes = get_le32(row.p + AT_SENT),
                            .inherited = row.p[AT_INHERITED]};
    return 0;
}

static int changes_encode(const struct changes *c, struct buf *row)
{
    uint8_t head[AT_NAMES] = {META_ROW_VERSION, FORMAT, c->inherited};
    put_le64(head + AT_DIGEST, c->digest);
    put_le64(head + AT_STEP, c->step_ns);
    put_le32(head + AT_SENT, c->sent_bytes);
    return buf_append(row, head, sizeof(head)) ?: buf_append(row, c->names.p, c->names.n);
}

/* Reads the row that lists the changed attributes. The row is ignored if the inode's flags say that no attribute is
 * unsaved, since it can outlast those flags. */
static int changes_read(struct run *u, const struct meta_inode *i, struct changes *c)
{
    uint8_t key[META_KEY_MAX];
    struct text row;
    int r = i->xattr_count
                ? read_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, TEXT(XATTR_CHANGES), key)), &row)
                : -ENOENT;
    if (r != -ENOENT && (r < 0 || (r = changes_decode(row, c)) < 0))
        return r;
    if (r == 0 && (writeback_xattr_is_unsaved(i) || (c->inherited && !is_stored(i))))
        c->counts = true;
    /*
     * Without a valid row, all attributes of an unsaved inode count as changed (ANY_NAME), and none of a saved inode.
     */
    else
        *c = (struct changes){.names = {"", writeback_xattr_is_unsaved(i)}};
    c->has_row = r == 0;
    return 0;
}

void writeback_xattr_change_put(struct run *u, struct meta_inode *i, const struct writeback_xattr_change *c)
{
    uint8_t bytes[META_KEY_MAX];
    const struct text key = key_of(bytes, meta_key_xattr(i->id, TEXT(XATTR_CHANGES), bytes));
    if (c->row.n) {
        put_row(u, META_TABLE_xattr, key, key_of(c->row.p, (uint32_t)c->row.n));
        i->xattr_count += !c->had_row;
    } else if (c->all_saved && c->had_row) {
        put_no_row(u, META_TABLE_xattr, key);
        i->xattr_count--;
    }
    if (c->all_saved)
        i->writeback_flags &= ~((uint32_t)(WRITEBACK_SET_XATTR | WRITEBACK_REMOVED_XATTR) << MARK_CHANGES_SHIFT);
}

void writeback_xattr_change_fini(struct writeback_xattr_change *c)
{
    buf_fini(&c->row);
}

/* --- the attributes --- */

/* The inode's attributes in the namespace `user.`, up to SCAN_BYTES of them. */
struct xattrs {
    struct buf found; /* struct rec_writeback_xattr, sorted by name */
    bool has_more;
    struct text last; /* the last name that the scan has read */
    uint32_t bytes;   /* the space that the attributes need in a task */
};

static void xattrs_fini(struct xattrs *all)
{
    buf_fini(&all->found);
}

static uint64_t digest_of(struct text name, const struct text *value)
{
    return value ? hash_bytes(hash_bytes(0, name.p, name.n), value->p, value->n) << 1 : 0;
}

static uint32_t bytes_of(struct text name, const struct text *value)
{
    return value ? FRAME_BYTES + name.n + value->n : 0;
}

static bool xattrs_reach(const struct xattrs *all, struct text name)
{
    return !all->has_more || text_compare(name, all->last) <= 0;
}

/* Returns a hash of all attributes, or 0 if the scan has not reached all. */
static uint64_t xattrs_digest(const struct xattrs *all)
{
    const struct rec_writeback_xattr *x = (void *)all->found.p;
    uint64_t digest = !all->has_more;
    for (size_t n = 0; digest && n < all->found.n / sizeof(*x); n++)
        digest ^= digest_of(x[n].name, &x[n].value);
    return digest;
}

static int compare_name(const void *name, const void *x)
{
    return text_compare(*(const struct text *)name, ((const struct rec_writeback_xattr *)x)->name);
}

static struct rec_writeback_xattr *xattrs_find(const struct xattrs *all, struct text name)
{
    const size_t size = sizeof(struct rec_writeback_xattr);
    return all->found.n ? bsearch(&name, all->found.p, all->found.n / size, size, compare_name) : NULL;
}

static int xattrs_read(struct run *u, const struct meta_inode *i, struct xattrs *all)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, row;
    if (!i->xattr_count)
        return 0;
    const uint32_t name_at = meta_key_xattr(i->id, TEXT(""), key), n = meta_key_xattr(i->id, USER, key);
    int r = scan_init(&s, u, META_TABLE_xattr, key_of(key, n), n, SCAN_PAGE, false);
    for (uint32_t bytes = 0; r == 0 && (r = scan_next(&s, &k, &row)) == 0 && bytes < SCAN_BYTES; bytes += row.n) {
        if (!row.n)
            continue;
        const struct rec_writeback_xattr x = {{k.p + name_at, k.n - name_at}, {row.p + 1, row.n - 1}};
        all->bytes += bytes_of(x.name, &x.value);
        all->last = x.name;
        r = buf_append(&all->found, &x, sizeof(x));
        /* Grow the page, since the request runs again for each page that is fetched. */
        if (all->found.n / sizeof(x) >= s.page && s.page < SCAN_PAGE_MAX)
            s.page *= 2;
    }
    scan_fini(&s);
    all->has_more = r == 0;
    return r == -ENODATA ? 0 : r;
}

/* --- what no store gets --- */

/* Without these attributes, an overlay shows other files or other bytes. */
static const char *const missed[] = {"trusted.overlay.metacopy", "trusted.overlay.opaque", "trusted.overlay.redirect",
                                     "trusted.overlay.whiteout"};

static bool is_missed(struct text name)
{
    for (size_t n = 0; n < array_size(missed); n++)
        if (text_equal(name, text_of(missed[n])))
            return true;
    return false;
}

int writeback_xattr_any_missed(struct run *u, const struct meta_inode *i)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, row;
    if (!i->xattr_count)
        return 0;
    const uint32_t name_at = meta_key_xattr(i->id, TEXT(""), key), n = meta_key_xattr(i->id, TEXT("trusted."), key);
    int r = scan_init(&s, u, META_TABLE_xattr, key_of(key, n), n, SCAN_PAGE, true);
    while (r == 0 && (r = scan_next(&s, &k, &row)) == 0)
        r = is_missed((struct text){k.p + name_at, k.n - name_at});
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

/* --- changes --- */

static int add_name(struct buf *names, struct text name)
{
    return buf_append(names, name.p, name.n) ?: buf_append(names, "", 1);
}

static int read_running_step(struct run *u, const struct meta_inode *i, struct changes *c)
{
    struct meta_writeback_row row = {};
    int r = i->writeback_flags & MARK_BUSY ? writeback_row_read(u, i, &row) : 0;
    if (r == 0 && row.step && row.begun_ns != c->step_ns) {
        c->step_ns = row.begun_ns;
        c->sent_bytes = c->counts || !(i->writeback_flags & MARK_ATTRIBUTES) ? c->names.n : 0;
    }
    return r;
}

/* Moves the name to the end of the changed names. c->names then borrows from `names`. */
static int move_to_end(struct changes *c, struct text name, struct buf *names)
{
    struct text before = {c->names.p, 0}, after = c->names;
    for (struct text next; xattr_changes_next(&after, &next) && !text_equal(next, name);)
        before.n += next.n + 1;
    if (before.n < c->sent_bytes)
        c->sent_bytes -= name.n + 1;
    int r = buf_append(names, before.p, before.n) ?: buf_append(names, after.p, after.n) ?: add_name(names, name);
    c->names = key_of(names->p, (uint32_t)names->n);
    return r;
}

/*
 * Would all extended attributes still fit into a task after this change? An import or a master before 0.4 may have left
 * the inode above that limit. Then a value may still shrink, or be set to at most OTHER_BYTES, which version 0.3
 * uploaded, provided that all unsaved changes fit into one task.
 */
static bool has_space(const struct xattrs *all, struct text waiting, struct text name, const struct text *old,
                      const struct text *value)
{
    if (!xattrs_reach(all, name))
        return false;
    uint32_t in_task = bytes_of(name, value);
    const uint32_t total = all->bytes - bytes_of(name, old) + in_task;
    if (!value || total <= CHANGED_BYTES)
        return true;
    if (total > all->bytes && (all->bytes <= CHANGED_BYTES || value->n > OTHER_BYTES || total > SCAN_BYTES))
        return false;
    for (struct text next; xattr_changes_next(&waiting, &next);) {
        const struct rec_writeback_xattr *x = text_equal(next, name) ? NULL : xattrs_find(all, next);
        in_task += x ? bytes_of(next, &x->value) : 0;
    }
    return in_task <= CHANGED_BYTES;
}

static bool enlarges_task(struct text waiting, struct text name, const struct text *old, const struct text *value)
{
    return value && (!old || value->n > old->n || !xattr_changes_have(waiting, name));
}

int writeback_xattr_change_read(struct run *u, const struct meta_inode *i, struct text name, const struct text *old,
                                const struct text *value, struct writeback_xattr_change *change)
{
    struct xattrs all cleanup(xattrs_fini) = {};
    struct buf names cleanup(buf_fini) = {};
    struct changes c;
    if (!writeback_has_place(u, i))
        return 0;
    if (value && is_cached(u, i->attachment) && is_missed(name))
        return -EOPNOTSUPP;
    const bool of_user = name.n > USER.n && memcmp(name.p, USER.p, USER.n) == 0;
    int r = changes_read(u, i, &c);
    if (r == 0 && (!c.digest || (of_user && enlarges_task(c.names, name, old, value)))) {
        r = xattrs_read(u, i, &all);
        if (r == 0 && of_user && !has_space(&all, c.names, name, old, value))
            return -ENOSPC;
    }
    if (r < 0 || !i->nlink)
        return r;
    const bool is_new_file =
        S_ISREG(i->mode) && i->writeback_due_ns && !i->ufs_at.n && !(i->writeback_flags & MARK_BUSY);
    /* A new file needs no row of changed names, since its first upload sets all attributes. */
    if (is_new_file && !c.has_row && value && all.bytes <= CHANGED_BYTES)
        return 0;
    if ((r = read_running_step(u, i, &c)) < 0)
        return r;
    c.digest = c.counts ? c.digest : xattrs_digest(&all);
    if (of_user) {
        c.digest ^= c.digest ? digest_of(name, old) ^ digest_of(name, value) : 0;
        r = move_to_end(&c, name, &names);
    }
    change->had_row = c.has_row;
    return r < 0 ? r : c.names.n > META_XATTR_MAX + 1 ? -ENOSPC : changes_encode(&c, &change->row);
}

static int await_store(const struct run *u, const struct meta_inode *i)
{
    if (writeback_is_paused(u, i->attachment))
        return -CV_SYNC_PAUSED;
    return i->writeback_flags & MARK_BLOCKED ? -CV_DIRTY : -CV_BUSY;
}

/*
 * Does the inode's object already have all extended attributes that are not listed as changed? It may lack them if it
 * is the upload of a new file that only served to free a full cache. Returns 1 or 0.
 */
static int object_has_others(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    if (!i->ufs_at.n || is_stored(i) || !i->writeback_due_ns)
        return is_stored(i);
    int r = writeback_row_read(u, i, &row);
    return r < 0 ? r : !row.predecessor && (row.obsolete_key.n || !(i->writeback_flags & MARK_SPILLS));
}

int writeback_xattr_heir_read(struct run *u, const struct meta_inode *replaced, bool gets_all,
                              struct writeback_xattr_change *change)
{
    struct changes c;
    if (!writeback_has_place(u, replaced))
        return 0;
    if (!gets_all && (writeback_xattr_is_unsaved(replaced) || !is_stored(replaced)))
        return await_store(u, replaced);
    if (!replaced->xattr_count)
        return 0;
    const int has_others = object_has_others(u, replaced);
    int r = has_others < 0 ? has_others : changes_read(u, replaced, &c);
    if (r < 0 || !(has_others || c.inherited))
        return r;
    return changes_encode(&(struct changes){.names = c.names, .inherited = true}, &change->row);
}

/*
 * The list of changed attribute names is kept if a later step may need it again. That is so after a step to a staging
 * key or for an intent, since the inode can return to its previous object. It is also so if the inode has a new object
 * record, since each step then applies the changes to the attributes in that record.
 */
int writeback_xattr_saved_read(const struct writeback_item *t, struct writeback_xattr_change *change)
{
    struct changes c;
    if (t->row.step == WRITEBACK_DELETE || t->row.intent || writeback_is_staging_key(t->row.key) ||
        t->inode.writeback_flags & MARK_DESCRIBED)
        return 0;
    int r = changes_read(t->u, &t->inode, &c);
    if (r < 0)
        return r;
    change->had_row = c.has_row;
    change->all_saved = !(t->inode.writeback_flags & MARK_ATTRIBUTES);
    if (change->all_saved || !c.counts)
        return 0;
    const uint32_t sent = c.step_ns == t->row.begun_ns ? c.sent_bytes : c.names.n;
    const struct changes left = {.names = {c.names.p + sent, c.names.n - sent}, .digest = c.digest};
    return changes_encode(&left, &change->row);
}

/* --- tasks --- */

struct packing {
    struct buf *list, names;
    uint32_t count, left_out;
    bool sets_all, removes;
};

static void packing_fini(struct packing *p)
{
    buf_fini(&p->names);
}

/* Adds the attribute to the task's list if it fits, and returns whether it did. This clears x->value, so that the
 * attribute is not added twice. */
static int pack(struct packing *p, struct rec_writeback_xattr *x, size_t limit)
{
    const bool fits = p->list->n + x->value.n <= limit;
    int r = fits ? rec_writeback_xattr_append(p->list, x) : 0;
    p->count += fits;
    x->value.p = NULL;
    return r < 0 ? r : fits;
}

static int pack_changed(struct packing *p, const struct xattrs *all, struct text names)
{
    for (struct text name; xattr_changes_next(&names, &name);) {
        struct rec_writeback_xattr *x = xattrs_find(all, name);
        if (!name.n || (x && !x->value.p))
            continue;
        int r = x ? pack(p, x, CHANGED_BYTES) : xattrs_reach(all, name);
        p->left_out += r == 0;
        p->removes |= !x && r > 0;
        if (r < 0 || (r > 0 && (r = add_name(&p->names, name)) < 0))
            return r;
    }
    return 0;
}

static int pack_others(struct packing *p, const struct xattrs *all)
{
    struct rec_writeback_xattr *x = (void *)all->found.p;
    const size_t limit = p->sets_all ? CHANGED_BYTES : p->list->n + OTHER_BYTES;
    for (size_t n = 0; n < all->found.n / sizeof(*x); n++) {
        int r = x[n].value.p ? pack(p, &x[n], limit) : 1;
        if (r < 0)
            return r;
        p->left_out += r == 0 && p->sets_all;
    }
    return 0;
}

/* Adds the list of changed attribute names to the task, as the value of the pseudo-attribute XATTR_CHANGES. That name
 * may also be put into the list, only so that the list is not empty. */
static int pack_names(struct packing *p, bool replaces_all)
{
    int r = add_name(&p->names, p->sets_all ? ANY_NAME : TEXT(XATTR_CHANGES));
    struct rec_writeback_xattr x = {TEXT(XATTR_CHANGES), key_of(p->names.p, replaces_all ? 0 : (uint32_t)p->names.n)};
    return r < 0 ? r : pack(p, &x, SIZE_MAX);
}

/* Will the new object inherit the extended attributes that the inode had before its listed changes, so that the task
 * need only send those changes? If not, the task must set all attributes. */
static bool builds_on_previous(const struct writeback_item *t, const struct rec_writeback_task *task,
                               const struct changes *c)
{
    if (!task->previous.key.n || (task->record.n && !is_stored(&t->inode) && !c->inherited) ||
        (task->flags & WRITEBACK_OVERWRITE && text_equal(task->key, task->previous.key)))
        return false;
    return c->inherited || text_equal(task->previous.key, t->at.key);
}

int writeback_xattr_task_read(const struct writeback_item *t, struct rec_writeback_task *task, struct buf *list)
{
    struct packing p cleanup(packing_fini) = {.list = list};
    struct xattrs all cleanup(xattrs_fini) = {};
    struct changes c;
    struct meta_inode i = t->inode;
    i.writeback_flags |= MARK_BUSY; /* the inode will be put with this mark */
    int r = changes_read(t->u, &i, &c);
    if (r < 0 || (r = xattrs_read(t->u, &i, &all)) < 0)
        return r;
    const bool removes = task->changed & WRITEBACK_REMOVED_XATTR;
    const bool is_put = removes && !task->record.n && !text_equal(task->previous.key, t->at.key);
    const bool is_outdated = c.digest && !all.has_more && c.digest != xattrs_digest(&all);
    p.sets_all = is_put || is_outdated || xattr_changes_have(c.names, ANY_NAME) || !builds_on_previous(t, task, &c);
    /* Count a removal as left out if a master before 0.4 made it, since that did not record the attribute's name. */
    p.left_out = removes && !is_put && (is_outdated || !c.counts);
    r = pack_changed(&p, &all, c.names) ?: pack_others(&p, &all);
    if (p.removes) /* the inode's flags miss a removal that version 0.2 queued, or that was inherited */
        task->changed |= WRITEBACK_SET_XATTR | WRITEBACK_REMOVED_XATTR;
    if (r == 0 && (i.xattr_count || removes))
        r = pack_names(&p, is_put);
    task->xattrs = wire_list_of(list, p.count);
    return r < 0 ? r : (int)p.left_out;
}
