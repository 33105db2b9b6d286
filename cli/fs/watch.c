/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a tree with a copy of its names, and reports the changes, for cv fs watch (watch.h). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/hash.h"
#include "base/list.h"
#include "cli/fs/watch.h"

struct watched {
    struct link by_name, by_inode;
    struct watched *parent;
    struct list children, of_parent;
    struct curvine_attr attr;
    bool listed; /* the current listing has found this name */
    uint32_t name_bytes;
    char name[];
};

static int append_path(struct buf *path, const struct watched *e)
{
    int r = e->parent ? append_path(path, e->parent) : buf_printf(path, "%s", "");
    return r < 0 || !e->parent ? r : buf_printf(path, "/%.*s", (int)e->name_bytes, e->name);
}

static int report(struct watch *w, enum watch_event event, const struct watched *e)
{
    if (!w->report)
        return 0;
    w->path.n = 0;
    int r = append_path(&w->path, e);
    if (r == 0)
        r = buf_append(&w->path, "", 1);
    return r < 0 ? r : w->report(w, event, (const char *)w->path.p, &e->attr);
}

/* ---- the copy ---- */

static uint64_t name_key(const struct watched *parent, struct text name)
{
    return hash_bytes((uintptr_t)parent, name.p, name.n);
}

static struct watched *find(const struct watch *w, const struct watched *parent, struct text name)
{
    for (struct link *l = link_table_find(&w->by_name, name_key(parent, name)); l; l = link_table_next(l)) {
        struct watched *e = container_of(l, struct watched, by_name);
        if (e->parent == parent && text_equal((struct text){e->name, e->name_bytes}, name))
            return e;
    }
    return NULL;
}

static struct watched *add(struct watch *w, struct watched *parent, struct text name, const struct curvine_attr *attr)
{
    struct watched *e = malloc(sizeof(*e) + name.n);
    if (!e)
        return NULL;
    *e = (struct watched){.parent = parent, .attr = *attr, .name_bytes = name.n};
    memcpy(e->name, name.p, name.n);
    list_init(&e->children);
    list_init(&e->of_parent);
    if (parent)
        list_push_back(&parent->children, &e->of_parent);
    link_table_add(&w->by_name, &e->by_name, name_key(parent, name));
    link_table_add(&w->by_inode, &e->by_inode, attr->inode);
    return e;
}

static int drop(struct watch *w, struct watched *e)
{
    int r = 0;
    list_for_each_safe (child, &e->children) {
        int below = drop(w, list_entry(child, struct watched, of_parent));
        r = min(r, below);
    }
    if (r == 0)
        r = report(w, WATCH_DELETED, e);
    link_table_remove(&w->by_name, &e->by_name);
    link_table_remove(&w->by_inode, &e->by_inode);
    list_remove(&e->of_parent);
    free(e);
    return r;
}

/* Compares an entry with its current attributes, and reports a change. A directory's times are ignored, because they
 * change with its names, which have their own events. */
static int update(struct watch *w, struct watched *e, const struct curvine_attr *now)
{
    const struct curvine_attr was = e->attr;
    bool file = !S_ISDIR(now->mode);
    e->attr = *now;
    if (file && now->version != was.version)
        return report(w, WATCH_MODIFIED, e);
    bool changed =
        now->mode != was.mode || now->uid != was.uid || now->gid != was.gid || (file && now->mtime_ns != was.mtime_ns);
    return changed ? report(w, WATCH_ATTRIBUTES, e) : 0;
}

/* Records that the name now leads to this inode, and reports the resulting event. */
static int take_name(struct watch *w, struct watched *parent, struct text name, const struct curvine_attr *attr,
                     struct watched **ret)
{
    struct watched *e = *ret = find(w, parent, name);
    if (e && e->attr.inode == attr->inode)
        return update(w, e, attr);
    int r = e ? drop(w, e) : 0;
    *ret = add(w, parent, name, attr);
    return !*ret ? -ENOMEM : r < 0 ? r : report(w, WATCH_CREATED, *ret);
}

/* ---- querying the master ---- */

/* Turns the errors of a name that has vanished or become unreadable into 0. A separate event reports that change. */
static int unless_gone(int r)
{
    return r == -ESTALE || r == -ENOENT || r == -EACCES ? 0 : r;
}

static bool has_watched_names(const struct watch *w, const struct watched *e)
{
    return S_ISDIR(e->attr.mode) && (w->recursive || e == w->root);
}

struct listing {
    struct watch *watch;
    struct watched *directory;
};

static int take_entry(const struct curvine_dirent *entry, void *arg)
{
    const struct listing *l = arg;
    struct watched *e;
    int r = take_name(l->watch, l->directory, (struct text){entry->name.p, entry->name.n}, &entry->attr, &e);
    if (r == 0)
        e->listed = true;
    return r;
}

static int scan_below(struct watch *w, struct watched *directory)
{
    if (!has_watched_names(w, directory))
        return 0;
    list_for_each (child, &directory->children)
        list_entry(child, struct watched, of_parent)->listed = false;
    int r = curvine_list(w->cv, directory->attr.inode, take_entry, &(struct listing){w, directory});
    list_for_each_safe (child, &directory->children) {
        struct watched *e = list_entry(child, struct watched, of_parent);
        if (r == 0)
            r = e->listed ? scan_below(w, e) : drop(w, e);
    }
    return r == -EACCES && directory == w->root ? r : unless_gone(r);
}

int watch_check_inode(struct watch *w, uint64_t inode)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .inode = inode};
    struct link *l = link_table_find(&w->by_inode, inode);
    if (!l)
        return 0;
    int r = curvine_run(w->cv, &q);
    if (inode == w->root->attr.inode && (r == -ESTALE || (r == 0 && !q.attr.nlink)))
        return drop(w, take(w->root));
    for (; l && r == 0; l = link_table_next(l))
        r = update(w, container_of(l, struct watched, by_inode), &q.attr);
    return unless_gone(r);
}

int watch_check_name(struct watch *w, uint64_t directory, struct text name)
{
    struct link *l = link_table_find(&w->by_inode, directory);
    struct watched *parent = l ? container_of(l, struct watched, by_inode) : NULL;
    if (!parent || !has_watched_names(w, parent))
        return 0;
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = directory, .name = {name.p, name.n}};
    struct watched *e = find(w, parent, name);
    int r = curvine_run(w->cv, &q);
    if (r < 0)
        return r == -ENOENT && e ? drop(w, e) : unless_gone(r);
    r = take_name(w, parent, name, &q.attr, &e);
    return r < 0 ? r : scan_below(w, e);
}

int watch_check_all(struct watch *w)
{
    int r = w->root ? watch_check_inode(w, w->root->attr.inode) : 0;
    return r < 0 || !w->root ? r : scan_below(w, w->root);
}

int watch_init(struct watch *w, const struct curvine_attr *root)
{
    if (link_table_init(&w->by_name) < 0 || link_table_init(&w->by_inode) < 0)
        return -ENOMEM;
    w->root = add(w, NULL, TEXT(""), root);
    return w->root ? 0 : -ENOMEM;
}

void watch_fini(struct watch *w)
{
    w->report = NULL;
    if (w->root)
        drop(w, take(w->root));
    link_table_fini(&w->by_name);
    link_table_fini(&w->by_inode);
    buf_fini(&w->path);
}
