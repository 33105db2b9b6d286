/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up single names in a store. The import does this while so few are wanted that a listing would cost more. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "attachment/attachment_commit.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "master/import/master_import_internal.h"
#include "ufs/ufs_directory.h"
#include "ufs/ufs_escape.h"
#include "ufs/ufs_write.h"

#define SEARCH_NS NS_PER_S        /* two missing names within this time count as one program's search */
#define LOOKUP_NS (10 * NS_PER_S) /* the time for retries, once no request waits */

static struct text name_of(const struct import_lookup *k)
{
    return (struct text){(const char *)k->name.p, (uint32_t)k->name.n};
}

static bool is_awaited(struct ufs_watch *watch)
{
    return !list_empty(&container_of(watch, struct import_lookup, watch)->waits);
}

struct import_lookup *import_lookup_new(struct import_directory *d, struct text name)
{
    struct import_lookup *k = calloc(1, sizeof(*k));
    if (!k || buf_append(&k->name, name.p, name.n) < 0) {
        free(k);
        return NULL;
    }
    k->of = d;
    k->requested_ns = clock_ns();
    k->watch.is_awaited = is_awaited;
    k->op = k->below = (struct ufs_op){
        .deadline_ns = k->requested_ns + LOOKUP_NS, .response_ms = IMPORT_RESPONSE_MS, .watch = &k->watch};
    k->below.seek = UFS_SEEK_DIRECTORY;
    k->below.result = -ENOENT;
    list_init(&k->waits);
    list_push_back(&d->lookups, &k->link);
    atomic_fetch_add(&d->import->active, 1);
    return k;
}

void import_lookup_end(struct import_lookup *k, int result)
{
    struct import_directory *d = k->of;
    struct master_import *m = d->import;
    import_waits_end(&k->waits, import_result_of(m, result));
    list_remove(&k->link);
    buf_fini(&k->name);
    buf_fini(&k->key);
    buf_fini(&k->extra);
    flat_page_free(k->preview);
    free(k);
    import_idle(d);
    atomic_fetch_sub(&m->active, 1);
}

void import_lookup_imported(struct import_lookup *k, int error)
{
    import_lookup_end(k, error ?: k->of_prefix ? -EINPROGRESS : k->other ? -ENOENT : 0);
}

static int lookup_add(struct master_import_batch *b, struct text component, bool beside, const struct ufs_entry *e)
{
    struct buf name = {};
    int r = import_name_of(component, beside, &name);
    if (r == 0)
        r = import_batch_add(b, (struct text){(const char *)name.p, (uint32_t)name.n}, component, e);
    buf_fini(&name);
    return r == -ENOTSUP ? -ENOENT : r;
}

/* Imports the found entry as one name, or as two if an object and a directory share it. */
static int lookup_import(struct import_lookup *k)
{
    static const struct ufs_entry directory = {.type = UFS_DIRECTORY};
    uint32_t prefix = (uint32_t)k->of->prefix.n;
    struct text component = {(const char *)k->key.p + prefix, (uint32_t)k->key.n - prefix};
    struct master_import_batch *b = import_batch_new(k->of, 3, k->requested_ns);
    if (!b)
        return -ENOMEM;
    b->lookup = k;
    int r = lookup_add(b, component, k->beside, &k->found);
    if (r == 0 && k->beside)
        r = lookup_add(b, component, false, &directory);
    if (r < 0) {
        import_batch_free(b);
        return r;
    }
    b->names[0].unchecked = k->head_only && !k->alone && k->found.type != UFS_DIRECTORY;
    const struct text wanted = name_of(k);
    k->other = true;
    import_batch_close(b);
    for (uint32_t i = 0; i < b->count; i++)
        k->other &= !text_equal(b->names[i].name, wanted);
    if (k->other && k->known && import_batch_add_gone(b, wanted) == 0)
        import_batch_close(b);
    import_batch_give(b);
    return 0;
}

/* Removes a name from the namespace that the store no longer has. */
static int lookup_remove(struct import_lookup *k)
{
    struct master_import_batch *b = import_batch_new(k->of, 1, k->requested_ns);
    if (!b)
        return -ENOMEM;
    int r = import_batch_add_gone(b, name_of(k));
    if (r < 0) {
        import_batch_free(b);
        return r;
    }
    /* Keep a directory of this name, since the lookup may not have checked for one. */
    b->names[0].unchecked = !k->known;
    b->lookup = k;
    k->other = true;
    k->of->removed_ns = clock_ns();
    if (k->of->listing)
        k->of->listing->has_lost_name |= k->known || import_seen_has(&k->of->listing->seen, name_of(k));
    import_batch_close(b);
    import_batch_give(b);
    return 0;
}

static void lookup_continue(struct import_lookup *k, int r)
{
    if (r == 0)
        r = k->found.type == UFS_SYMLINK && !k->found.target.n ? -ENOENT : lookup_import(k);
    if (r == -ENOENT && (k->known || k->overtaken))
        r = lookup_remove(k);
    if (r < 0)
        import_lookup_end(k, r);
}

static int lookup_any(struct ufs_op *op, const struct ufs_entry *e)
{
    container_of(op, struct import_lookup, op)->beside = true;
    return 0;
}

static void lookup_listed(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    int r = import_said(op->result);
    if (r == 0) {
        r = k->beside ? 0 : -ENOENT;
        k->found.type = UFS_DIRECTORY;
        k->beside = false;
    }
    lookup_continue(k, r);
}

/* Looks up the empty name in the root, which exists if any key begins with a slash. */
static int lookup_directory(struct import_lookup *k)
{
    struct ufs *u;
    int r = buf_append(&k->key, "/", 1);
    if (r == 0)
        r = master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
    if (r < 0)
        return r;
    ufs_list(u, &k->op, (struct text){(const char *)k->key.p, (uint32_t)k->key.n}, (struct text){}, 1, false,
             lookup_any, lookup_listed);
    k->key.n--; /* the request has made its own copy of the key */
    return 0;
}

/* ---- attributes from the metadata of an object or a directory's marker ---- */

static int lookup_take_target(struct ufs_op *op, const void *p, size_t n)
{
    return buf_append(&container_of(op, struct import_lookup, op)->extra, p, n);
}

/* Maps the error of a request for attributes. As in a listing, an unreadable object is shown without its attributes. */
static int ignore_unreadable(int r)
{
    return r == -ENOENT || r == -EACCES || r == -CV_ARCHIVED || r == -CV_STALE_IDENTITY ? 0 : import_said(r);
}

static void lookup_target_read(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    if (op->result == 0 && !memchr(k->extra.p, 0, k->extra.n)) {
        k->found.type = UFS_SYMLINK;
        k->found.target = (struct text){(const char *)k->extra.p, (uint32_t)k->extra.n};
    }
    lookup_continue(k, ignore_unreadable(op->result));
}

static void lookup_described(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    struct ufs *u;
    const uint64_t size = k->found.identity.size;
    int r = ignore_unreadable(op->result);
    op->attributes = false;
    if (op->result < 0)
        return lookup_continue(k, r);
    ufs_entry_restore(&k->found, &op->entry.metadata);
    if (k->found.type == UFS_DIRECTORY && !op->entry.identity.size) /* the directory has a marker object */
        memcpy(k->found.identity.etag, op->entry.identity.etag, sizeof(k->found.identity.etag));
    if (op->entry.target.n && k->found.type == UFS_FILE) {
        op->result = lookup_take_target(op, op->entry.target.p, op->entry.target.n);
        return lookup_target_read(op);
    }
    if (S_ISLNK(k->found.mode) && size && size < PATH_MAX) {
        r = master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
        if (r == 0)
            return ufs_get(u, op, (struct text){(const char *)k->key.p, (uint32_t)k->key.n}, &k->found.identity, 0,
                           size, lookup_take_target, lookup_target_read);
    } else if (op->entry.xattrs.n && (r = buf_append(&k->extra, op->entry.xattrs.p, op->entry.xattrs.n)) == 0) {
        k->found.xattrs = (struct text){(const char *)k->extra.p, (uint32_t)k->extra.n};
    }
    lookup_continue(k, r);
}

/* Fetches the found entry's remaining attributes. The HEAD that found an object has returned all attributes except
 * xattrs and a symlink's target. An empty object may have a target. */
static int lookup_describe(struct import_lookup *k)
{
    struct ufs *u;
    struct ufs_entry *e = &k->found;
    if (e->type == UFS_FILE && e->identity.size && !e->has_xattrs && !S_ISLNK(e->metadata.mode)) {
        ufs_entry_restore(e, &e->metadata);
        return lookup_import(k);
    }
    int r = buf_append(&k->key, "/", 1);
    r = r ? r : master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
    if (r < 0)
        return r;
    k->key.n--;
    k->op.attributes = true;
    k->of->account.credit -= k->of->account.credit > 0;
    ufs_stat(u, &k->op, (struct text){(const char *)k->key.p, (uint32_t)k->key.n + (k->found.type == UFS_DIRECTORY)},
             lookup_described);
    return 0;
}

/* ---- previews ---- */

static int preview_add(struct ufs_op *op, const struct ufs_entry *e)
{
    return flat_page_add(container_of(op, struct import_lookup, below)->preview, e);
}

/* Prepares a page that caches the entries which the LIST `below` returns. Without memory, the LIST only proves that the
 * directory exists. */
static void preview_begin(struct import_lookup *k, struct text prefix)
{
    k->preview = flat_page_of_tree(k->of->attachment, prefix);
    if (!k->preview)
        return;
    k->preview->preview = true;
    k->preview->requested_ns = k->requested_ns;
    k->below.each = preview_add;
}

static void preview_keep(struct import_lookup *k)
{
    if (!k->preview || k->below.result < 0)
        return;
    k->preview->last = !k->below.more;
    k->preview->newest_ns = k->below.newest_ns;
    import_flat_keep(&k->of->import->flat, take(k->preview));
}

/* Returns whether the directory's cached first page has the name. Like a speculative listing, that page can confirm a
 * name but never deny one. as_prefix: the key with a final '/'. */
static bool preview_decides(struct import_lookup *k, struct text as_prefix, uint64_t oldest_ns)
{
    const struct flat_page *p = import_preview_of(k->of, oldest_ns);
    struct ufs_entry found = {.type = UFS_DIRECTORY};
    if (!p)
        return false;
    flat_page_note_lookup(p);
    const bool object = flat_page_find(p, import_text(&k->key), &found),
               directory = flat_page_find(p, as_prefix, &(struct ufs_entry){});
    k->alone |= object && !directory;
    if ((!object && !directory) || !import_is_plain(k->of) || import_marked_folder(k->of, name_of(k), &found).n)
        return false;
    k->head_only = false;
    k->found = found;
    k->beside = object && directory;
    k->requested_ns = p->requested_ns;
    return true;
}

static void on_preview_response(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, below);
    struct import_directory *d = k->of;
    /* Continue after EACCES too, because a bucket policy may allow listings only deeper in the tree. */
    const bool goes_on = op->result == 0 || op->result == -ENOENT || op->result == -EACCES;
    preview_keep(k);
    d->previewing = NULL;
    if (op->result == 0 && op->more) /* the directory is large, so the page replaces no LIST: charge it to the credit */
        d->account.credit -= min(d->account.credit, (uint64_t)IMPORT_PAGE_HEADS);
    if (!goes_on)
        master_ufs_note(d->import->ufs, d->attachment, op->result, op->message);
    for (struct list *e; goes_on && (e = list_pop_front(&k->waits));)
        import_lookup_name(d, list_entry(e, struct master_import_wait, link), true);
    import_lookup_end(k, import_said(op->result));
}

void import_lookup_preview(struct import_directory *d)
{
    const struct text prefix = import_prefix_of(d);
    struct ufs *u;
    assert(prefix.n != 1 && !d->previewing);
    if (master_ufs_of(d->import->ufs, d->attachment, &u) < 0 || !(d->previewing = import_lookup_new(d, TEXT(""))))
        return;
    d->account.previewed_ns = d->previewing->requested_ns;
    preview_begin(d->previewing, prefix);
    ufs_stat(u, &d->previewing->below, prefix.n ? (struct text){prefix.p, prefix.n - 1} : TEXT(""),
             on_preview_response);
}

/* ---- one name ---- */

/* Returns the combined result of the requests for an object and for a directory of the same name, which run
 * concurrently in a bucket. */
static int lookup_join(struct import_lookup *k)
{
    const int object = import_said(k->op.result), directory = import_said(k->below.result);
    k->beside = object == 0 && directory == 0;
    if (object == -ENOENT) {
        k->found = k->below.entry;
        return directory;
    }
    return object < 0 || directory == -ENOENT ? object : directory;
}

static void lookup_marker_statted(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    k->found = (struct ufs_entry){.type = UFS_DIRECTORY};
    lookup_continue(k, op->result == 0 && op->entry.identity.size ? -ENOENT : import_said(op->result));
}

/* Checks for Hadoop's marker of an empty directory, before the directory is removed from the namespace. */
static int lookup_marker(struct import_lookup *k)
{
    struct buf key cleanup(buf_fini) = {};
    struct ufs *u;
    int r = buf_printf(&key, TEXT_FMT IMPORT_FOLDER_SUFFIX, TEXT_ARG(import_text(&k->key)));
    r = r ?: master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
    if (r == 0)
        ufs_stat(u, &k->op, import_text(&key), lookup_marker_statted);
    return r;
}

static void lookup_below_statted(struct ufs_op *op);

static void lookup_below(struct import_lookup *k)
{
    struct ufs *u;
    const int r = master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
    if (r < 0)
        return import_lookup_end(k, r);
    k->head_only = false;
    k->questions = 1;
    ufs_stat(u, &k->below, import_text(&k->key), lookup_below_statted);
}

static void lookup_on_response(struct import_lookup *k);

static int take_object(struct ufs_op *op, const struct ufs_entry *e)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    if (text_equal(e->key, import_text(&k->key)))
        k->found = *e;
    else if (k->below.result < 0 && import_marked_folder(k->of, e->key, e).n == k->key.n)
        k->found.type = UFS_DIRECTORY;
    return 0;
}

/* Handles the listing that replaces a refused HEAD. An object sorts before all other keys that begin like it. */
static void object_listed(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    const bool is_absent = !op->more || ufs_abilities(op->ufs) & UFS_LISTS_SORTED || k->below.result == 0;
    op->entry = k->found;
    op->entry.key = (struct text){};
    if (op->result == -EOPNOTSUPP || (op->result == 0 && !k->found.type))
        op->result = op->result == 0 && is_absent ? -ENOENT : -EACCES;
    lookup_on_response(k);
}

/* Looks the name up by a LIST, after a refused HEAD. A policy may allow listing an object, but not reading it. Its name
 * then shows, as it does in a listing. */
static void lookup_by_list(struct import_lookup *k)
{
    struct ufs *u;
    const int r = master_ufs_of(k->of->import->ufs, k->of->attachment, &u);
    if (r < 0)
        return import_lookup_end(k, r);
    k->by_list = k->op.one_page = k->op.plain = true;
    k->questions = 1;
    ufs_list(u, &k->op, import_text(&k->key), TEXT(""), 1, true, take_object, object_listed);
}

/* Returns whether the result of a lone HEAD also needs a LIST. */
static bool needs_list(const struct import_lookup *k)
{
    if (import_name_is_beside(name_of(k)))
        return k->op.result == 0;
    if (k->op.result == -ENOENT)
        return k->sought != SOUGHT_OBJECT && !k->no_directory;
    return k->op.result == 0 && k->sought == SOUGHT_FILE && !k->alone && !k->op.entry.identity.size;
}

static void lookup_on_response(struct import_lookup *k)
{
    struct import_directory *d = k->of;
    if (--k->questions)
        return;
    if (k->op.result == -EACCES && !k->by_list && master_ufs_is_bucket(d->import->ufs, d->attachment))
        return lookup_by_list(k);
    if (k->head_only && needs_list(k))
        return lookup_below(k);
    if (k->sought == SOUGHT_OBJECT && k->head_only && k->op.result == -ENOENT)
        return import_lookup_end(k, -ENOENT);
    const bool needs_both = import_name_is_beside(name_of(k));
    preview_keep(k);
    const bool in_bucket = k->op.seek == UFS_SEEK_OBJECT;
    const struct ufs_op *deciding = in_bucket && k->op.result == -ENOENT ? &k->below : &k->op;
    master_ufs_note(d->import->ufs, d->attachment, deciding->result, deciding->message);
    k->found = k->op.entry;
    int r = in_bucket ? lookup_join(k) : import_said(k->op.result);
    if (r == 0 && !k->beside && import_marked_folder(d, name_of(k), &k->found).n)
        r = -ENOENT;
    else if (r == -ENOENT && k->known && !k->no_directory && !needs_both && !k->by_list && import_reads_markers(d) &&
             (r = lookup_marker(k)) == 0)
        return;
    if (r == -ENOENT) {
        d->missed_ns = clock_ns();
        d->missed_name = hash_bytes(0, k->name.p, k->name.n);
    }
    d->account.found_file = r == 0 && k->found.type == UFS_FILE;
    bool recorded = k->found.type == UFS_DIRECTORY || k->found.metadata.mode || k->found.metadata.mtime_ns;
    recorded |= k->found.has_xattrs;
    if (r < 0 || !in_bucket || !recorded || !master_ufs_restores(d->import->ufs, d->attachment))
        lookup_continue(k, r);
    else if ((r = lookup_describe(k)) < 0)
        import_lookup_end(k, r);
}

static void lookup_statted(struct ufs_op *op)
{
    lookup_on_response(container_of(op, struct import_lookup, op));
}

static void lookup_below_statted(struct ufs_op *op)
{
    lookup_on_response(container_of(op, struct import_lookup, below));
}

/* Builds the key for the lookup's name. Errors: -ENOENT if no key can have that name. */
static int lookup_key(struct import_lookup *k)
{
    const struct text name = {(const char *)k->name.p, (uint32_t)k->name.n};
    int r = buf_append(&k->key, k->of->prefix.p, k->of->prefix.n);
    if (r == 0)
        r = ufs_path_to_key(name, &k->key);
    return r == -EINVAL ? -ENOENT : r;
}

/* Returns whether a cached page or speculative listing may replace the LIST that checks for a directory of this name.
 * That needs import_is_plain(), and another missing name within SEARCH_NS before, as when a program searches for a
 * module or a library. The HEAD still finds a new object at once, and a program that polls for one name also finds a
 * new directory at once. */
static bool page_denies_directory(const struct import_lookup *k, const struct master_import_wait *w)
{
    const struct import_directory *d = k->of;
    if (k->requested_ns > d->missed_ns + SEARCH_NS || !import_is_plain(d) ||
        d->missed_name == hash_bytes(0, k->name.p, k->name.n))
        return false;
    if (w->guess_lacks_name)
        return true;
    const uint64_t oldest_ns = max(w->oldest_ns, import_flat_oldest_ns(d->import, d->attachment));
    const struct flat_page *p =
        import_flat_any(&d->import->flat, d->attachment, import_prefix_of(d), oldest_ns, k->requested_ns);
    /* True if the page has no directory, marker or object of that name. */
    return p && flat_page_count(p) && !flat_page_has_below(p, import_text(&k->key));
}

static int lookup_send(struct import_lookup *k, const struct master_import_wait *w, bool by_preview)
{
    struct buf as_prefix cleanup(buf_fini) = {};
    struct import_directory *d = k->of;
    struct ufs *u = NULL;
    int r = lookup_key(k);
    if (r == 0 && k->key.n == 0)
        return lookup_directory(k); /* no object has an empty key, but "/x" may exist */
    if (r == 0)
        r = master_ufs_of(d->import->ufs, d->attachment, &u);
    if (r < 0)
        return r;
    if (k->known && ufs_directory_of(u, import_prefix_of(d)) == UFS_UNLISTABLE &&
        ufs_directory_of(u, import_text(&k->key)) == UFS_FINAL) {
        k->found = (struct ufs_entry){.type = UFS_DIRECTORY, .identity.etag = FINAL_ETAG};
        return lookup_import(k);
    }
    if (by_preview && buf_printf(&as_prefix, TEXT_FMT "/", TEXT_ARG(import_text(&k->key))) == 0) {
        if (preview_decides(k, import_text(&as_prefix), w->oldest_ns))
            return lookup_import(k);
        preview_begin(k, import_text(&as_prefix));
    }
    const bool in_bucket = !(ufs_abilities(u) & UFS_HAS_TREE);
    k->op.attributes = !in_bucket && master_ufs_restores(d->import->ufs, d->attachment);
    k->op.seek = in_bucket ? UFS_SEEK_OBJECT : UFS_SEEK_ANY;
    k->no_directory = page_denies_directory(k, w);
    k->alone |= k->no_directory;
    k->head_only |= k->alone;
    /* The escaped form of a name may depend on whether a directory has the same name, so a HEAD without a LIST is not
     * enough for it. */
    k->head_only &= in_bucket && k->key.n == d->prefix.n + k->name.n;
    k->head_only |= in_bucket && import_name_is_beside(name_of(k));
    k->questions = 1 + (in_bucket && !k->head_only);
    ufs_stat(u, &k->op, import_text(&k->key), lookup_statted);
    if (k->questions == 2)
        ufs_stat(u, &k->below, import_text(&k->key), lookup_below_statted);
    return 0;
}

/* Finds a running lookup to share. One that has stopped retrying, because no request waited, is skipped. */
static struct import_lookup *lookup_find(const struct import_directory *d, struct text name, uint64_t oldest_ns)
{
    list_for_each (e, &d->lookups) {
        struct import_lookup *k = list_entry(e, struct import_lookup, link);
        if (k->requested_ns >= oldest_ns && !k->op.transient && !k->below.transient && text_equal(name_of(k), name))
            return k;
    }
    return NULL;
}

/* Returns whether the namespace may soon get the name from a request that has been sent already. */
static bool may_be_imported(const struct import_directory *d, struct text name)
{
    list_for_each (e, &d->lookups) {
        const struct import_lookup *k = list_entry(e, struct import_lookup, link);
        if (k->of_prefix || text_equal(name_of(k), name))
            return true;
    }
    return d->listing && d->listing->importing;
}

void import_lookup_name(struct import_directory *d, struct master_import_wait *w, bool by_preview)
{
    if (by_preview && d->previewing)
        return list_push_back(&d->previewing->waits, &w->link);
    struct import_lookup *k = lookup_find(d, w->name, w->oldest_ns);
    if (k && k->sought <= w->sought) {
        k->known |= w->known;
        list_push_back(&k->waits, &w->link);
        return;
    }
    const bool overtaken = may_be_imported(d, w->name);
    k = import_lookup_new(d, w->name);
    if (!k) {
        import_wait_end(w, -ENOMEM);
        return import_idle(d);
    }
    k->known = w->known;
    k->overtaken = overtaken;
    k->sought = import_name_is_beside(w->name) ? SOUGHT_ANY : w->sought;
    k->head_only = k->sought != SOUGHT_ANY;
    k->alone = import_has_unique_names(d);
    list_push_back(&k->waits, &w->link);
    atomic_fetch_add(&d->import->lookups, 1);
    int r = lookup_send(k, w, by_preview);
    if (r < 0)
        import_lookup_end(k, r);
}

void import_lookup_instead(struct import_directory *d, struct master_import_wait *w)
{
    assert(w->name.n && w->of_listing);
    w->of_listing = false;
    list_remove(&w->link);
    import_lookup_name(d, w, false);
}

void import_lookup_cancel(struct import_lookup *k)
{
    ufs_cancel(&k->op);
    ufs_cancel(&k->below);
}
