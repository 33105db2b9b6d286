/* SPDX-License-Identifier: Apache-2.0 */
/* Visits every name of a directory tree, and lists small directories ahead: see tree/tree_walk.h. */
#include "client/tree/tree_walk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/syntax/namespace_path.h"
#include "client/tree/client_listing.h"

/* A directory with fewer files and no subdirectory is small: listing it costs mostly the round trip. */
#define SMALL_NAMES 16u
#define AHEAD_MIN   8u /* after this many small directories in a row, as many more are listed in parallel */
#define AHEAD_MAX   32u

/*
 * A directory whose visit is postponed. The master sorts the directory "a" before the file "a.txt", but the path "a/x"
 * comes after that file. So TREE_BY_PATH holds a directory back until the next name is greater than its own with a '/'.
 * Each postponed name is a prefix of the later ones, so they form a stack.
 */
struct held_directory {
    struct curvine_attr attr;
    uint32_t name_n;
};

/* A directory that the walk is inside. */
struct tree_level {
    struct tree_level *up;
    struct tree_entry self; /* the directory's entry; the memory of its path and name may have moved */
    size_t path_n;
    struct client_listing listing;
    const struct curvine_dirent *next; /* the next entry of the listing, which is neither visited nor held back yet */
    bool ended;                        /* the listing has no more entries */
    struct buf held; /* a stack of subdirectories whose visit is postponed to keep the order of paths */
    char held_name[CLIENT_NAME_SIZE];
    uint64_t weight;                      /* the directory's names so far; a subdirectory counts as SMALL_NAMES */
    uint32_t small_in_a_row, ahead_count; /* counts of subdirectories: consecutive small ones; those listed ahead */
    struct client_listing *ahead;         /* listings of subdirectories that have begun before their visit */
};

/* Sets the walker's path to its first n bytes, followed by the name. */
static int set_path(struct tree_walker *w, size_t n, struct curvine_text name)
{
    w->path.n = n;
    int r = n > 1 && name.n ? buf_append(&w->path, "/", 1) : 0;
    r = r || !name.n ? r : buf_append(&w->path, name.p, name.n);
    r = r ? r : buf_append(&w->path, "", 1);
    w->path.n -= r == 0;
    return r;
}

static void truncate_path(struct tree_walker *w, size_t n)
{
    w->path.n = n;
    w->path.p[n] = '\0';
}

static int emit_entry(const struct tree_walker *w, struct tree_entry e)
{
    e.path = (const char *)w->path.p;
    e.name.p = e.path + w->path.n - e.name.n;
    return w->how.each(&e, w->how.arg);
}

static struct client_listing listing_of(const struct tree_walk *how, uint64_t inode)
{
    return (struct client_listing){.cv = how->cv, .caller = how->caller, .inode = inode, .page_max = how->page_max};
}

/* Starts the listings of the next subdirectories. The leader detects a walk only if the listings come in order. */
static void list_ahead(const struct tree_walk *how, struct tree_level *l, uint64_t first)
{
    if (!(l->ahead = l->ahead ?: calloc(AHEAD_MAX, sizeof(*l->ahead))))
        return;
    l->ahead[l->ahead_count++] = listing_of(how, first);
    for (uint32_t i = 0; i <= client_listing_at_hand(&l->listing) && i + 1 < l->small_in_a_row; i++)
        if (S_ISDIR(l->next[i].attr.mode))
            l->ahead[l->ahead_count++] = listing_of(how, l->next[i].attr.inode);
    for (uint32_t i = 0; i < l->ahead_count; i++)
        client_listing_begin(&l->ahead[i], 4 * SMALL_NAMES);
}

static struct client_listing take_listing(const struct tree_walk *how, struct tree_level *up, uint64_t inode)
{
    if (up && how->lists_ahead && up->next && !up->ahead_count && up->small_in_a_row >= AHEAD_MIN)
        list_ahead(how, up, inode);
    for (uint32_t i = 0; up && i < up->ahead_count; i++)
        if (up->ahead[i].inode == inode) {
            const struct client_listing found = up->ahead[i];
            up->ahead[i] = up->ahead[--up->ahead_count];
            return found;
        }
    return listing_of(how, inode);
}

static int visit_entry(struct tree_walker *w, struct tree_entry e)
{
    const struct tree_walk *how = &w->how;
    const bool descends = S_ISDIR(e.attr.mode) && e.depth < how->depth_max;
    int r = how->order != TREE_AFTER || !descends ? emit_entry(w, e) : 0;
    if (r != 0 || !descends)
        return r == TREE_SKIP ? 0 : r;
    struct tree_level *l = malloc(sizeof(*l));
    if (!l)
        return -ENOMEM;
    *l = (struct tree_level){
        .up = w->level,
        .self = e,
        .path_n = w->path.n,
        .listing = take_listing(how, w->level, e.attr.inode),
    };
    w->level = l;
    return 0;
}

static int visit_name(struct tree_walker *w, struct curvine_text name, const struct curvine_attr *attr)
{
    struct tree_level *l = w->level;
    l->weight += S_ISDIR(attr->mode) ? SMALL_NAMES : 1;
    const struct tree_entry e = {.depth = l->self.depth + 1, .parent = l->self.attr.inode, .name = name, .attr = *attr};
    int r = set_path(w, l->path_n, name);
    return r < 0 ? r : visit_entry(w, e);
}

/* Pops the last postponed directory if it is due. NULL: there is none, or the next name sorts before the paths in
 * it. */
static const struct held_directory *take_due(struct tree_level *l)
{
    if (!l->held.n)
        return NULL;
    const struct held_directory *h = (const struct held_directory *)(l->held.p + l->held.n) - 1;
    const struct curvine_text name = l->next ? l->next->name : (struct curvine_text){};
    if (name.n > h->name_n && memcmp(name.p, l->held_name, h->name_n) == 0 && (unsigned char)name.p[h->name_n] < '/')
        return NULL;
    l->held.n -= sizeof(*h);
    return h;
}

static int postpone_directory(struct tree_level *l, const struct curvine_dirent *e)
{
    memcpy(l->held_name, e->name.p, e->name.n);
    return buf_append(&l->held, &(struct held_directory){e->attr, e->name.n}, sizeof(struct held_directory));
}

void tree_walker_leave(struct tree_walker *w)
{
    struct tree_level *l = w->level;
    truncate_path(w, l->path_n);
    w->level = l->up;
    if (l->up)
        l->up->small_in_a_row = l->ended && l->weight < SMALL_NAMES ? min(l->up->small_in_a_row + 1, AHEAD_MAX) : 0;
    while (l->ahead_count)
        client_listing_fini(&l->ahead[--l->ahead_count]);
    free(l->ahead);
    client_listing_fini(&l->listing);
    buf_fini(&l->held);
    free(l);
}

static int list_next(struct tree_walker *w)
{
    struct tree_level *l = w->level;
    const int found = client_listing_next(&l->listing);
    if (found != -ENOSPC || !w->how.removes)
        return found;
    truncate_path(w, l->path_n);
    struct curvine_request q = {.op = CURVINE_REMOVE_CHECK, .caller = w->how.caller, .path = (const char *)w->path.p};
    return curvine_run(w->how.cv, &q) < 0 ? found : client_listing_next(&l->listing);
}

int tree_walker_step(struct tree_walker *w)
{
    struct tree_level *l = w->level;
    if (!l->next && !l->ended) {
        const int found = list_next(w);
        if (found < 0 && !tree_is_gone(found)) {
            truncate_path(w, l->path_n);
            return found;
        }
        l->ended = found <= 0;
        l->next = l->ended ? NULL : l->listing.entry;
    }
    const struct held_directory *due = take_due(l);
    if (due)
        return visit_name(w, (struct curvine_text){l->held_name, due->name_n}, &due->attr);
    const struct curvine_dirent *e = take(l->next);
    if (e)
        return w->how.order == TREE_BY_PATH && S_ISDIR(e->attr.mode) ? postpone_directory(l, e)
                                                                     : visit_name(w, e->name, &e->attr);
    const struct tree_entry self = l->self;
    tree_walker_leave(w);
    return w->how.order == TREE_AFTER ? emit_entry(w, self) : 0;
}

int tree_walker_start(struct tree_walker *w, const struct tree_walk *how, const char *path)
{
    struct curvine_request top = {.op = CURVINE_GETATTR, .caller = how->caller, .path = path};
    path = namespace_path(path);
    uint32_t n = (uint32_t)strlen(path);
    while (n > 1 && path[n - 1] == '/')
        n--;
    const char *slash = memrchr(path, '/', n);
    const struct curvine_text name = {.n = slash ? (uint32_t)(path + n - slash - 1) : n};
    w->how = *how;
    int r = how->top ? 0 : curvine_run(how->cv, &top);
    r = r ? r : set_path(w, 0, (struct curvine_text){path, n});
    return r ? r : visit_entry(w, (struct tree_entry){.name = name, .attr = how->top ? *how->top : top.attr});
}

void tree_walker_fini(struct tree_walker *w)
{
    while (w->level)
        tree_walker_leave(w);
    buf_fini(&w->path);
}

int tree_walk_run(const struct tree_walk *how, const char *path, char *error_path, size_t size)
{
    struct tree_walker w cleanup(tree_walker_fini) = {};
    int r = tree_walker_start(&w, how, path);
    while (r == 0 && w.level)
        r = tree_walker_step(&w);
    if (size && r < 0 && w.path.n)
        snprintf(error_path, size, "%.*s", (int)w.path.n, (const char *)w.path.p);
    else if (size)
        snprintf(error_path, size, "%s", r < 0 ? path : "");
    return r;
}
