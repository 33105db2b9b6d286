/* SPDX-License-Identifier: Apache-2.0 */
#include "job/job_walk.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/error.h"
#include "client/client_thread.h"
#include "wire/meta_flags.h"

#define NAME_SIZE  256
#define LIST_TRIES 20 /* the master goes on listing a huge directory of a bucket after our deadline */

/* ---- the namespace ------------------------------------------------------------------------------------------------------------ */

/*
 * The master sorts the directory "a" before the file "a.txt", but the path "a/x" comes after it. So a directory is held back until
 * the next name is greater than its own with a '/'. Each held name is a prefix of those held after it, so they form a stack.
 */
struct job_walk_level {
    struct job_walk_level *parent;
    uint64_t inode;
    size_t path_n; /* of its path in walk.name, with the final '/' */
    struct curvine_request page;
    uint32_t at;
    char held_name[NAME_SIZE];
    struct {
        uint64_t inode;
        uint32_t name_n;
    } held[NAME_SIZE];
    unsigned held_count;
};

static int level_push(struct job_walk *w, uint64_t inode)
{
    struct job_walk_level *l = calloc(1, sizeof(*l));
    if (!l)
        return -ENOMEM;
    l->parent = w->level;
    l->inode = inode;
    l->path_n = strlen(w->name);
    w->level = l;
    return 0;
}

static void level_pop(struct job_walk *w)
{
    struct job_walk_level *l = w->level;
    w->level = l->parent;
    curvine_request_free(&l->page);
    free(l);
}

static int level_read(struct job_walk *w, struct job_walk_level *l)
{
    struct curvine_request before = l->page;
    int r = -CV_DEADLINE;
    for (unsigned i = 0; (r == -CV_DEADLINE || r == -CV_SESSION_ENDED) && i < LIST_TRIES; i++) {
        l->page = (struct curvine_request){
            .op = CURVINE_READDIR, .inode = l->inode, .flags = READDIR_ATTR, .max = (uint32_t)bound(job_page)};
        if (l->at)
            l->page.name = before.entries[l->at - 1].name;
        r = curvine_run(w->end->cv, &l->page);
    }
    curvine_request_free(&before);
    l->at = 0;
    l->page.end |= !l->page.entry_count;
    return r == -ENOENT || r == -ESTALE ? 0 : r;
}

static int set_name(struct job_walk *w, const char *p, uint32_t n, const char *end)
{
    const size_t at = w->level->path_n, size = sizeof(w->name) - at;
    return n < NAME_SIZE && (size_t)snprintf(w->name + at, size, "%.*s%s", (int)n, p, end) < size ? 0 : -ENAMETOOLONG;
}

static bool precedes_held(const struct job_walk_level *l, struct curvine_text name)
{
    const uint32_t n = l->held[l->held_count - 1].name_n;
    return name.n > n && memcmp(name.p, l->held_name, n) == 0 && (unsigned char)name.p[n] < '/';
}

static int enter_held(struct job_walk *w, struct job_walk_level *l)
{
    l->held_count--;
    int r = set_name(w, l->held_name, l->held[l->held_count].name_n, "/");
    const bool passed = strncmp(w->name, w->after, strlen(w->name)) < 0 || strcmp(w->name, w->after) == 0;
    if (passed || job_excludes_directory(w->spec, w->name))
        return 0;
    return r ? r : level_push(w, l->held[l->held_count].inode);
}

/* Returns 1 if it has found a name. */
static int namespace_step(struct job_walk *w, struct job_walk_level *l)
{
    const struct curvine_dirent *e = l->at < l->page.entry_count ? &l->page.entries[l->at] : NULL;
    w->name[l->path_n] = '\0';
    if (!e && !l->page.end) {
        int r = level_read(w, l);
        if (r < 0)
            level_pop(w);
        return r;
    }
    if (l->held_count && !(e && precedes_held(l, e->name)))
        return enter_held(w, l);
    if (!e) {
        level_pop(w);
        return 0;
    }
    l->at++;
    int r = set_name(w, e->name.p, e->name.n, "");
    w->entry = job_entry_of_attr(&e->attr);
    if (r < 0 || w->entry.type != UFS_DIRECTORY)
        return r < 0 ? r : 1;
    memcpy(l->held_name, e->name.p, e->name.n);
    l->held[l->held_count].inode = e->inode;
    l->held[l->held_count++].name_n = e->name.n;
    return 0;
}

/* ---- a store -------------------------------------------------------------------------------------------------------------------- */

/* The page is a row of job_entry, each followed by its name and a zero. */
static int keep_object(const struct ufs_entry *e, void *arg)
{
    struct job_walk *w = arg;
    const struct job_entry entry = job_entry_of_object(e);
    const size_t prefix_n = strlen(w->prefix);
    if (e->key.n >= JOB_PATH_SIZE)
        return -ENAMETOOLONG;
    if (e->key.n <= prefix_n)
        return 0;
    if (text_compare(e->key, text_of(w->last_key)) <= 0)
        return entry.type == UFS_DIRECTORY ? 0 : -EILSEQ;
    snprintf(w->last_key, sizeof(w->last_key), TEXT_FMT, TEXT_ARG(e->key));
    if (entry.type == UFS_DIRECTORY)
        return 0;
    int r = buf_append(&w->page, &entry, sizeof(entry));
    return r ? r : buf_append(&w->page, w->last_key + prefix_n, strlen(w->last_key + prefix_n) + 1);
}

static int store_step(struct job_walk *w)
{
    char after[JOB_PATH_SIZE];
    if (w->page_at < w->page.n) {
        memcpy(&w->entry, w->page.p + w->page_at, sizeof(w->entry));
        w->page_at += sizeof(w->entry);
        w->page_at += (size_t)snprintf(w->name, sizeof(w->name), "%s", (char *)w->page.p + w->page_at) + 1;
        return 1;
    }
    w->page.n = w->page_at = 0;
    w->name[0] = '\0';
    memcpy(after, w->last_key, sizeof(after));
    int r = job_end_list(w->end, w->prefix, after, (uint32_t)bound(job_page), keep_object, w, w->why);
    if (r == -EILSEQ || (r > 0 && strcmp(after, w->last_key) == 0)) { /* a copy would delete what it has not seen yet */
        snprintf(w->why, sizeof(w->why), "the store does not list its keys in order, after '%.300s'", w->last_key);
        r = -CV_UFS_FAILED;
    }
    w->more = r > 0;
    return min(r, 0);
}

/* ---- either ----------------------------------------------------------------------------------------------------------------------- */

int job_walk_init(struct job_walk *w, const struct job_end *end, const struct rec_job_spec *spec, const char *name,
                  uint64_t inode, const char *after)
{
    const char *slash = *name ? "/" : "";
    *w = (struct job_walk){.end = end, .spec = spec, .after = after, .more = end->ufs != NULL};
    if (!end->ufs)
        return level_push(w, inode);
    if (strlen(name) + 1 + strlen(after) >= JOB_PATH_SIZE)
        return -ENAMETOOLONG;
    snprintf(w->prefix, sizeof(w->prefix), "%s%s", name, slash);
    if (*after)
        snprintf(w->last_key, sizeof(w->last_key), "%s%s%s", name, slash, after);
    return 0;
}

void job_walk_fini(struct job_walk *w)
{
    while (w->level)
        level_pop(w);
    buf_fini(&w->page);
}

int job_walk_next(struct job_walk *w)
{
    while (w->level || w->more || w->page_at < w->page.n) {
        if (client_thread.give_up && *client_thread.give_up)
            return -ECANCELED;
        int r = w->level ? namespace_step(w, w->level) : store_step(w);
        if (r < 0 || (r > 0 && strcmp(w->name, w->after) > 0 && job_wants_name(w->spec, w->name)))
            return r;
    }
    return 0;
}
