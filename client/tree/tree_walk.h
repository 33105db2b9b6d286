/* SPDX-License-Identifier: Apache-2.0 */
/* Walks a tree of the namespace, depth first. Memory grows with its depth, by two pages of names a level. Not on the
 * loop. */
#pragma once

#include <errno.h>
#include <stdbool.h>

#include "base/text.h"
#include "client/curvine.h"

struct tree_entry {
    const char *path;         /* the entry's path in the namespace, e.g. "/a/b" */
    unsigned depth;           /* the depth below the walk's start, which has 0 */
    uint64_t parent;          /* the parent's inode; 0 for the walk's start */
    struct curvine_text name; /* the last component; it points into path */
    struct curvine_attr attr;
};

enum tree_order {
    TREE_BEFORE, /* visit a directory before its content */
    TREE_AFTER,  /* visit a directory after its content */
    /* As TREE_BEFORE, with all paths in bytewise order, as a bucket lists its keys: "a.txt", "a", "a/x". */
    TREE_BY_PATH,
};

#define TREE_SKIP 1 /* a result of each() that skips this directory's content, except with TREE_AFTER */

/* Returns whether the error means that somebody else removed the name, or its directory. */
static inline bool tree_is_gone(int r)
{
    return r == -ENOENT || r == -ESTALE;
}

struct tree_walk {
    struct curvine *cv;
    const struct curvine_caller *caller; /* NULL: this thread's caller */
    enum tree_order order;
    unsigned depth_max; /* UINT32_MAX for no limit */
    int (*each)(const struct tree_entry *entry, void *arg);
    void *arg;
    const struct curvine_attr *top; /* the attributes of the walk's start; NULL: its path is looked up */
    uint32_t page_max;              /* see client_listing.h */
    bool lists_ahead; /* with TREE_BY_PATH: each() will skip nothing, so small directories are listed together */
    bool removes;     /* the walk removes the tree, so even a master that is out of space lists its directories */
};

/* Call each() for path and everything below it; negative results of each() end the walk. What disappears meanwhile is
 * left out. Errors: of each(), of listing; error_path says where, unless its size is 0. */
int tree_walk_run(const struct tree_walk *how, const char *path, char *error_path, size_t size);

/* The state of a walk that runs in steps. It is all zero before the start. Call tree_walker_fini() in every case. */
struct tree_walker {
    struct tree_walk how;
    struct tree_level *level; /* the deepest directory being walked; NULL: the walk has ended */
    struct buf path;          /* the path of the last entry or error, with a final zero after n */
};

/* Start or continue the walk. Both functions call each() once at most. A step that could not list may be repeated.
 * Errors: as tree_walk_run(). */
int tree_walker_start(struct tree_walker *w, const struct tree_walk *how, const char *path);
int tree_walker_step(struct tree_walker *w);
/* Give up the rest of the deepest directory. w->path becomes its path. */
void tree_walker_leave(struct tree_walker *w);
void tree_walker_fini(struct tree_walker *w);

/* client_tree.c: curvine_remove_tree() and curvine_tree_size(), with flags for the way to path (enum
 * curvine_path_flag). */
struct tree_size {
    uint64_t files, directories, bytes;
};
int tree_remove(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags);
int tree_measure(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags,
                 struct tree_size *ret);

static inline int tree_walk(struct curvine *cv, const char *path, enum tree_order order, unsigned depth_max,
                            int (*each)(const struct tree_entry *entry, void *arg), void *arg, char *error_path,
                            size_t size)
{
    return tree_walk_run(&(struct tree_walk){cv, NULL, order, depth_max, each, arg}, path, error_path, size);
}

/* Checks with CURVINE_REMOVE_CHECK whether a name may be removed.
 * Call it before removing several names. */
int tree_check_removal(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags,
                       struct curvine_attr *ret);

/* Checks whether the caller may remove each name in a tree; call it after tree_check_removal(). That takes a walk,
 * except for root. Errors: as tree_walk_run(). */
int tree_check_below(struct curvine *cv, const struct curvine_caller *caller, const char *path,
                     const struct curvine_attr *top, char *error_path, size_t size);

/* Have the master remove all below a directory. removed() is called after each step, and may be NULL. Returns 1 when
 * the directory is empty, and 0 if the rest has to be removed name by name. Errors: -CV_DEADLINE, -ECANCELED. */
int tree_remove_below(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                      void (*removed)(uint64_t names, void *arg), void *arg);
