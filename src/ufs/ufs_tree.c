/* SPDX-License-Identifier: Apache-2.0 */
/* Walks a store's directories in the order of keys, and pauses between pages (ufs_tree.h). */
#include "ufs/ufs_tree.h"

#include <errno.h>

#include "base/array.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/log.h"
#include "ufs/ufs_text.h"

#define PAUSED_MAX 4 /* the most listings that are kept in memory between two pages */
#define PAUSED_MS  60000

/* The position of a listing. */
struct ufs_paused {
    struct ufs_level *level; /* the directory that the listing is in; NULL: no listing is paused here */
    char *prefix, *after;
    bool recursive;
    uint64_t until_ns;
};

struct walk {
    struct ufs_op *op, read;
    struct io_op io;
    struct ufs_paused place;
    uint32_t max, given;
    uint64_t patience_ns; /* the time limit for each directory; 0: none */
    bool flat;            /* emulates a bucket's recursive listing, which has marker objects and no directories */
    bool cancelled;
};

int ufs_level_add(struct ufs_level *l, struct text name, const struct ufs_entry *entry)
{
    if (l->read && l->count % 16 == 0)
        ufs_progress(l->read);
    if (ufs_is_hidden(name))
        return 0;
    if (array_reserve(&l->entries, &l->capacity, l->count + 1, 64) < 0)
        return -ENOMEM;
    char *key = calloc(1, strlen(l->directory) + name.n + sizeof("/") + entry->target.n + 1 + entry->xattrs.n);
    if (!key)
        return -ENOMEM;
    char *end = mempcpy(stpcpy(key, l->directory), name.p, name.n);
    if (entry->type == UFS_DIRECTORY)
        *end++ = '/';
    if (entry->target.n)
        memcpy(end + 1, entry->target.p, entry->target.n);
    struct ufs_entry *e = &l->entries[l->count++];
    *e = *entry;
    e->key = (struct text){key, (uint32_t)(end - key)};
    e->target.p = end + 1;
    if (entry->xattrs.n)
        e->xattrs.p = memcpy(end + 1 + entry->target.n + 1, entry->xattrs.p, entry->xattrs.n);
    return 0;
}

int ufs_level_amend(struct ufs_entry *e, const struct ufs_entry *with)
{
    size_t target_at = e->key.n + sizeof("/"), xattrs_at = target_at + with->target.n + 1;
    char *key = calloc(1, xattrs_at + with->xattrs.n), *old = (char *)(uintptr_t)e->key.p;
    if (!key)
        return -ENOMEM;
    *e = *with;
    e->key.p = memcpy(key, old, e->key.n);
    e->target.p = with->target.n ? memcpy(key + target_at, with->target.p, with->target.n) : key + target_at;
    e->xattrs.p = with->xattrs.n ? memcpy(key + xattrs_at, with->xattrs.p, with->xattrs.n) : NULL;
    free(old);
    return 0;
}

void ufs_entry_make_directory(struct ufs_entry *e)
{
    e->type = UFS_DIRECTORY;
    ((char *)(uintptr_t)e->key.p)[e->key.n++] = '/'; /* every key has a spare byte for the '/' */
}

static int by_key(const void *a, const void *b)
{
    return text_compare(((const struct ufs_entry *)a)->key, ((const struct ufs_entry *)b)->key);
}

void ufs_level_sort(struct ufs_level *l)
{
    size_t unique = 0;
    if (l->count)
        qsort(l->entries, l->count, sizeof(*l->entries), by_key);
    for (size_t i = 0; i < l->count; i++) {
        if (unique && text_equal(l->entries[unique - 1].key, l->entries[i].key))
            free((void *)(uintptr_t)l->entries[i].key.p);
        else
            l->entries[unique++] = l->entries[i];
    }
    l->count = unique;
}

static struct ufs_level *level_free(struct ufs_level *l)
{
    struct ufs_level *up = l->up;
    for (size_t i = 0; i < l->count; i++)
        free((void *)(uintptr_t)l->entries[i].key.p);
    free(l->entries);
    free(l->directory);
    free(l);
    return up;
}

/* ---- paused listings ---- */

static void place_drop(struct ufs_paused *p)
{
    while (p->level)
        p->level = level_free(p->level);
    free(p->prefix);
    free(p->after);
    *p = (struct ufs_paused){};
}

void ufs_tree_forget(struct ufs *u)
{
    for (int i = 0; u->paused && i < PAUSED_MAX; i++)
        place_drop(&u->paused[i]);
    free(take(u->paused));
}

/* Keeps a listing's position and directories for the call that fetches its next page. Replaces the oldest kept listing.
 * Without memory nothing is kept, and that call reads the directories again. */
static void pause_walk(struct walk *w)
{
    struct ufs *u = w->op->ufs;
    if (!bound(ufs_listings) || (!u->paused && !(u->paused = calloc(PAUSED_MAX, sizeof(*u->paused)))))
        return;
    struct ufs_paused *to = u->paused;
    for (uint32_t i = 1; i < bound(ufs_listings); i++)
        if (u->paused[i].until_ns < to->until_ns)
            to = &u->paused[i];
    place_drop(to);
    *to = w->place;
    to->until_ns = clock_ns() + PAUSED_MS * NS_PER_MS;
    w->place = (struct ufs_paused){};
}

/* Takes over the directories of a listing that paused at this position. Drops the paused listings that have expired. */
static void take_paused(struct ufs *u, struct ufs_paused *place)
{
    uint64_t now = clock_ns();
    for (int i = 0; u->paused && i < PAUSED_MAX; i++) {
        struct ufs_paused *p = &u->paused[i];
        if (!p->level)
            continue;
        bool its = p->recursive == place->recursive && strcmp(p->prefix, place->prefix) == 0 &&
                   strcmp(p->after, place->after) == 0;
        if (its && !place->level)
            place->level = take(p->level);
        if (its || now > p->until_ns)
            place_drop(p);
    }
}

/* ---- walking ---- */

static char *copy_of(struct text t)
{
    char *copy = strndup(t.n ? t.p : "", t.n);
    if (!copy)
        log_fatal(-ENOMEM, "list a directory");
    return copy;
}

static void on_read(struct ufs_op *read);

static void enter_directory(struct walk *w, struct text directory)
{
    struct ufs_level *l = malloc(sizeof(*l));
    if (!l)
        log_fatal(-ENOMEM, "list a directory");
    *l = (struct ufs_level){.up = w->place.level, .read = &w->read, .directory = copy_of(directory)};
    w->place.level = l;
    l->keeps_marker = w->flat && l->up;
    l->count_max = w->op->cursor && w->op->cursor->by_levels ? w->op->cursor->level_max : 0;
    w->read.deadline_ns = w->patience_ns ? clock_ns() + w->patience_ns : w->op->deadline_ns;
    w->read.response_ms = w->op->response_ms;
    w->read.watch = w->op->watch;
    w->read.attributes = w->op->attributes;
    w->read.as_of_ns = w->op->as_of_ns;
    ufs_catch_up(w->op);
    ufs_begin(w->op->ufs, &w->read, on_read);
    w->op->ufs->ops->read_level(w->op->ufs, &w->read, l);
}

/* Returns whether all keys in the directory precede `after`, so that the walk can skip it. */
static bool all_before(const char *directory, const char *after)
{
    return strcmp(directory, after) < 0 && strncmp(directory, after, strlen(directory)) != 0;
}

static int emit_entry(struct walk *w, const struct ufs_entry *e)
{
    if (++w->given == w->max) {
        free(w->place.after);
        w->place.after = copy_of(e->key);
    }
    int r = w->op->each(w->op, e);
    if (r >= 0 && w->op->cursor) {
        w->op->cursor->last.n = 0;
        ufs_print(&w->op->cursor->last, "%s", e->key.p);
    }
    return w->cancelled ? -ECANCELED : r;
}

/* Emits entries until the end, or until a directory must be read. Returns 1 if such a read has started. */
static int emit_entries(struct walk *w)
{
    for (struct ufs_level *l; (l = w->place.level);) {
        if (l->at == l->count) {
            w->place.level = level_free(l);
            continue;
        }
        const struct ufs_entry *e = &l->entries[l->at];
        bool wanted = e->type && !(w->flat && e->type == UFS_DIRECTORY) && strcmp(e->key.p, w->place.after) > 0;
        if (wanted && w->max && w->given >= w->max) {
            w->op->more = true;
            pause_walk(w);
            return 0;
        }
        l->at++;
        int r = wanted ? emit_entry(w, e) : 0;
        if (r < 0)
            return r;
        if (e->type == UFS_DIRECTORY && w->place.recursive && !all_before(e->key.p, w->place.after)) {
            enter_directory(w, e->key);
            return 1;
        }
    }
    return 0;
}

static void continue_walk(struct io_op *io, int result)
{
    struct walk *w = container_of(io, struct walk, io);
    struct ufs_op *op = w->op;
    int r = w->cancelled ? -ECANCELED : result < 0 ? result : emit_entries(w);
    if (r == 1)
        return;
    place_drop(&w->place);
    free(w);
    ufs_finish(op, r);
}

static void on_read(struct ufs_op *read)
{
    struct walk *w = container_of(read, struct walk, read);
    /* A subdirectory that was deleted during the walk counts as empty. */
    int r = read->result == -ENOENT && w->place.level->up ? 0 : read->result;
    w->op->transient = read->transient;
    if (r < 0)
        memcpy(w->op->message, read->message, sizeof(read->message));
    continue_walk(&w->io, r);
}

static int no_work(void *arg)
{
    return 0;
}

static void cancel(struct ufs_op *op)
{
    struct walk *w = op->state;
    w->cancelled = true;
    if (w->read.state)
        w->read.cancel(&w->read);
}

void ufs_tree_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max,
                   bool recursive)
{
    struct walk *w = malloc(sizeof(*w));
    if (!w)
        log_fatal(-ENOMEM, "list %s", u->uri);
    if (op->cursor && op->cursor->last.n)
        after = ufs_text(&op->cursor->last);
    *w = (struct walk){
        .op = op, .max = max, .place = {.prefix = copy_of(prefix), .after = copy_of(after), .recursive = recursive}};
    w->flat = recursive && op->cursor && op->cursor->by_levels;
    w->patience_ns = op->deadline_ns - min(op->deadline_ns, clock_ns());
    op->state = w;
    op->cancel = cancel;
    take_paused(u, &w->place);
    if (w->place.level)
        io_work(u->loop, &w->io, no_work, w, continue_walk);
    else
        enter_directory(w, prefix);
}
