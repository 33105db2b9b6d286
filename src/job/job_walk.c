/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Walks the namespace or a store in the order of keys (job_walk.h). Without order=sorted, a walk first lists all keys
 * to check their order. It remembers only the first 320,000, so it lists the others a second time.
 */
#include "job/job_walk.h"

#include <assert.h>
#include <stdio.h>
#include <sys/stat.h>

#include "attachment/attachment_writeback.h"
#include "base/bound.h"
#include "base/error.h"
#include "client/rpc/client_thread.h"

#define KEPT_PAGES 64 /* pages that are kept while a listing's order is checked; later ones are listed twice */
/* How often we try a listing that times out. A later try can succeed, because the master goes on listing a huge
 * directory after our deadline. */
#define LIST_TRIES 20

/* ---- the namespace ---------------------------------------------------------------------------------------------- */

/* Sets w->name to a path of the tree walker without its leading '/'. A subdirectory's name gets a trailing '/'. Returns
 * whether the name fits. */
static bool set_name(struct job_walk *w, const char *path, bool directory)
{
    return (size_t)snprintf(w->name, sizeof(w->name), "%s%s", path + 1, directory && path[1] ? "/" : "") <
           sizeof(w->name);
}

static bool is_passed(const struct job_walk *w)
{
    return strncmp(w->name, w->after, strlen(w->name)) < 0 || strcmp(w->name, w->after) == 0;
}

static int take_entry(const struct tree_entry *e, void *arg)
{
    struct job_walk *w = arg;
    const bool directory = S_ISDIR(e->attr.mode), fits = set_name(w, e->path, directory);
    if (directory && e->depth && (is_passed(w) || job_excludes_directory(w->spec, w->name)))
        return TREE_SKIP;
    w->entry = job_entry_of_attr(&e->attr);
    w->is_read_only = e->attr.flags & CURVINE_READ_ONLY;
    w->found = fits ? !directory : -ENAMETOOLONG;
    return fits ? 0 : TREE_SKIP;
}

static int namespace_start(struct job_walk *w, uint64_t inode)
{
    bool excludes = false;
    rec_for_each (job_pattern, p, &w->spec->patterns)
        excludes |= p.exclude;
    const struct tree_walk how = {
        .cv = w->end->cv,
        .order = TREE_BY_PATH,
        .depth_max = UINT32_MAX,
        .each = take_entry,
        .arg = w,
        .top = &(struct curvine_attr){.inode = inode, .mode = S_IFDIR},
        .page_max = (uint32_t)bound(job_page),
        .lists_ahead = !excludes && client_thread.fresh_ms && w->spec->threads != 1,
    };
    return tree_walker_start(&w->tree, &how, "/");
}

/* Advances the walk of the namespace. Returns 1 if it has found a name. */
static int namespace_step(struct job_walk *w)
{
    int r = -CV_DEADLINE;
    w->found = 0;
    for (unsigned i = 0; (r == -CV_DEADLINE || r == -CV_SESSION_ENDED) && i < LIST_TRIES; i++)
        r = tree_walker_step(&w->tree);
    if (r == 0)
        return w->found;
    tree_walker_leave(&w->tree);
    set_name(w, (const char *)w->tree.path.p, true);
    return r;
}

/* ---- a store ---------------------------------------------------------------------------------------------------- */

/* Appends an entry to the page, which is a sequence of job_entry, each followed by its name and a zero. */
static int keep_object(const struct ufs_entry *e, void *arg)
{
    struct job_walk *w = arg;
    const struct job_entry entry = job_entry_of_object(e);
    const size_t prefix_n = strlen(w->prefix);
    if (e->key.n >= JOB_PATH_SIZE)
        return -ENAMETOOLONG;
    if (e->key.n <= prefix_n || entry.type == UFS_DIRECTORY || attachment_key_is_staging(e->key))
        return 0;
    const char *name = e->key.p + prefix_n;
    return buf_append(&w->page, &entry, sizeof(entry))
               ?: buf_append(&w->page, name, strnlen(name, e->key.n - prefix_n)) ?: buf_append(&w->page, "", 1);
}

static int skip_object(const struct ufs_entry *e, void *arg)
{
    return 0;
}

/* Lists one page of the store. Returns 1 if more follows. */
static int list_page(struct job_walk *w, struct ufs_cursor *c, int (*each)(const struct ufs_entry *, void *))
{
    if (client_thread.give_up && *client_thread.give_up)
        return -ECANCELED;
    return job_end_list(w->end, w->prefix, w->start, c, (uint32_t)bound(job_page), each, w, w->why);
}

/* Lists the whole store once, to check that it returns its keys in order. A copy deletes the names that its source's
 * listing seems to have skipped. So the order must be known before the first name is used. */
static int list_and_check(struct job_walk *w)
{
    struct ufs_cursor rest cleanup(ufs_cursor_fini) = {};
    int r = 1;
    for (unsigned i = 0; r > 0 && i < KEPT_PAGES && !w->cursor.by_levels; i++)
        r = list_page(w, &w->cursor, keep_object);
    const bool more = r > 0;
    if (more && !w->cursor.by_levels) {
        r = buf_append(&rest.last, w->cursor.last.p, w->cursor.last.n)
                ?: buf_append(&rest.token, w->cursor.token.p, w->cursor.token.n) ?: 1;
        while (r > 0)
            r = list_page(w, &rest, skip_object);
    }
    w->sorted = true;
    if (r != -ERESTART)
        return r < 0 ? r : more;
    ufs_cursor_fini(&w->cursor);
    w->cursor.by_levels = true;
    w->page.n = 0;
    return 1;
}

static int store_step(struct job_walk *w)
{
    if (w->page_at < w->page.n) {
        assert(w->page.n - w->page_at > sizeof(w->entry));
        memcpy(&w->entry, w->page.p + w->page_at, sizeof(w->entry));
        w->page_at += sizeof(w->entry);
        w->page_at += (size_t)snprintf(w->name, sizeof(w->name), "%s", (char *)w->page.p + w->page_at) + 1;
        return 1;
    }
    w->page.n = w->page_at = 0;
    w->name[0] = '\0';
    const int r = w->sorted ? list_page(w, &w->cursor, keep_object) : list_and_check(w);
    w->more = r > 0;
    return r == -ERESTART ? -CV_UFS_FAILED : min(r, 0);
}

/* ---- both ---- */

int job_walk_init(struct job_walk *w, const struct job_end *end, const struct rec_job_spec *spec, const char *name,
                  uint64_t inode, const char *after)
{
    const char *slash = *name ? "/" : "";
    *w = (struct job_walk){.end = end, .spec = spec, .after = after, .more = end->ufs != NULL};
    if (!end->ufs)
        return namespace_start(w, inode);
    if (strlen(name) + 1 + strlen(after) >= JOB_PATH_SIZE)
        return -ENAMETOOLONG;
    snprintf(w->prefix, sizeof(w->prefix), "%s%s", name, slash);
    w->sorted = ufs_abilities(end->ufs) & UFS_LISTS_SORTED;
    if (*after && w->sorted)
        snprintf(w->start, sizeof(w->start), "%s%s%s", name, slash, after);
    return 0;
}

void job_walk_fini(struct job_walk *w)
{
    tree_walker_fini(&w->tree);
    ufs_cursor_fini(&w->cursor);
    buf_fini(&w->page);
}

int job_walk_next(struct job_walk *w)
{
    while (w->tree.level || w->more || w->page_at < w->page.n) {
        if (client_thread.give_up && *client_thread.give_up)
            return -ECANCELED;
        int r = w->tree.level ? namespace_step(w) : store_step(w);
        if (r < 0 || (r > 0 && strcmp(w->name, w->after) > 0 && job_wants_name(w->spec, w->name)))
            return r;
    }
    return 0;
}
