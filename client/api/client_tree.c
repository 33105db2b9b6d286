/* SPDX-License-Identifier: Apache-2.0 */
/* Measures and removes whole trees. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/rpc/client_query.h"
#include "client/tree/tree_walk.h"

static int count(const struct tree_entry *entry, void *arg)
{
    struct tree_size *t = arg;
    t->directories += S_ISDIR(entry->attr.mode);
    t->files += !S_ISDIR(entry->attr.mode);
    t->bytes += S_ISREG(entry->attr.mode) ? entry->attr.size : 0;
    return 0;
}

int tree_measure(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags,
                 struct tree_size *ret)
{
    struct curvine_request top = {.op = CURVINE_GETATTR, .caller = caller, .path = path, .path_flags = path_flags};
    struct tree_size t = {};
    int r = curvine_run(cv, &top);
    if (r == 0)
        r = tree_walk_run(&(struct tree_walk){cv, caller, TREE_BEFORE, UINT32_MAX, count, &t, &top.attr}, path, NULL,
                          0);
    if (r == 0)
        *ret = t;
    return r;
}

int curvine_tree_size(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t *ret_files,
                      uint64_t *ret_directories, uint64_t *ret_bytes)
{
    struct tree_size t = {};
    int r = tree_measure(cv, caller, path, 0, &t);
    if (r < 0)
        return r;
    if (ret_files)
        *ret_files = t.files;
    if (ret_directories)
        *ret_directories = t.directories;
    if (ret_bytes)
        *ret_bytes = t.bytes;
    return 0;
}

static int remove_name(const struct tree_entry *entry, void *arg)
{
    const struct tree_walk *how = arg;
    struct curvine_request q = {.op = S_ISDIR(entry->attr.mode) ? CURVINE_RMDIR : CURVINE_UNLINK,
                                .caller = how->caller,
                                .inode = entry->parent,
                                .name = entry->name};
    int r = entry->depth ? curvine_run(how->cv, &q) : 0;
    return tree_is_gone(r) ? 0 : r;
}

int tree_check_removal(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags,
                       struct curvine_attr *ret)
{
    struct curvine_request q = {.op = CURVINE_REMOVE_CHECK, .caller = caller, .path = path, .path_flags = path_flags};
    int r = curvine_run(cv, &q);
    if (r == 0)
        *ret = q.attr;
    return r;
}

struct rights_check {
    struct tree_walk how;
    bool has_sticky; /* the walk has met a sticky directory, so from now on each file's owner is checked */
};

static bool needs_check(const struct rights_check *c, const struct curvine_attr *a)
{
    return S_ISDIR(a->mode) || c->has_sticky || a->flags & (CURVINE_IMMUTABLE | CURVINE_APPEND_ONLY);
}

static int check_name(const struct tree_entry *entry, void *arg)
{
    struct rights_check *c = arg;
    struct curvine_request q = {
        .op = CURVINE_REMOVE_CHECK, .caller = c->how.caller, .inode = entry->parent, .name = entry->name};
    int r = entry->depth && needs_check(c, &entry->attr) ? curvine_run(c->how.cv, &q) : 0;
    c->has_sticky |= S_ISDIR(entry->attr.mode) && entry->attr.mode & S_ISVTX;
    return tree_is_gone(r) ? 0 : r;
}

int tree_check_below(struct curvine *cv, const struct curvine_caller *caller, const char *path,
                     const struct curvine_attr *top, char *error_path, size_t size)
{
    struct rights_check c = {{cv, caller, TREE_BEFORE, UINT32_MAX, check_name, &c, top, .removes = true}};
    if (!S_ISDIR(top->mode) || (caller ? caller->uid : client_thread_head().uid) == 0)
        return 0;
    return tree_walk_run(&c.how, path, error_path, size);
}

int tree_remove_below(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                      void (*removed)(uint64_t names, void *arg), void *arg)
{
    for (;;) {
        struct curvine_request q = {.op = CURVINE_REMOVE_BELOW, .caller = caller, .inode = directory};
        int r = curvine_run(cv, &q);
        if (r < 0)
            return r == -CV_DEADLINE || r == -ECANCELED ? r : 0;
        if (removed)
            removed(q.offset, arg);
        if (q.end)
            return 1;
    }
}

static int run_on(struct curvine *cv, const struct curvine_request *at, enum curvine_op op)
{
    struct curvine_request q = {.op = op, .caller = at->caller, .path = at->path, .path_flags = at->path_flags};
    return curvine_run(cv, &q);
}

/* Removes a tree. It empties the inode that was checked, even if the path is renamed during the removal. */
int tree_remove(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t path_flags)
{
    struct curvine_request top = {.caller = caller, .path = path, .path_flags = path_flags};
    struct tree_walk how = {cv, caller, TREE_AFTER, UINT32_MAX, remove_name, &how, &top.attr, .removes = true};
    /* Try rmdir first: it refuses a name that may not be removed before anything below it is gone. */
    int r = run_on(cv, &top, CURVINE_RMDIR);
    if (r == -ENOTDIR)
        return run_on(cv, &top, CURVINE_UNLINK);
    if (r != -ENOTEMPTY)
        return r;
    r = tree_check_removal(cv, caller, path, path_flags, &top.attr);
    if (r == 0)
        r = tree_check_below(cv, caller, path, &top.attr, NULL, 0);
    if (r == 0)
        r = tree_remove_below(cv, caller, top.attr.inode, NULL, NULL);
    if (r == 0)
        r = tree_walk_run(&how, path, NULL, 0);
    return r < 0 ? r : run_on(cv, &top, CURVINE_RMDIR);
}

int curvine_remove_tree(struct curvine *cv, const struct curvine_caller *caller, const char *path)
{
    return tree_remove(cv, caller, path, 0);
}
