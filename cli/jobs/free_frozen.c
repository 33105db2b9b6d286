/* SPDX-License-Identifier: Apache-2.0 */
/* cv free refuses to drop the only copy of a frozen file. */
#include <assert.h>

#include "base/error.h"
#include "cli/jobs/job_order.h"
#include "cli/rpc/frozen_copies.h"
#include "cli/rpc/paths.h"
#include "client/rpc/client_thread.h"
#include "wire/meta_flags.h"

#define SYMLINKS_MAX 40

struct check {
    struct frozen_search search;
    struct job_order *order;
    struct buf listed; /* const char *: the job's paths, sorted */
    char example[JOB_PATH_SIZE];
};

static int compare_paths(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Returns whether the file is one of the job's paths, or below one. */
static bool is_listed(const struct check *c, const char *file)
{
    char path[JOB_PATH_SIZE], *key = path;
    snprintf(path, sizeof(path), "%s", file);
    for (char *end = path + strlen(path); end; end = strrchr(path, '/')) {
        *end = '\0';
        if (bsearch(&key, c->listed.p, c->listed.n / sizeof(key), sizeof(key), compare_paths))
            return true;
    }
    return false;
}

static bool is_any(struct frozen_search *s, uint64_t worker)
{
    return true;
}

static int refuse_sole(struct frozen_search *s, const struct frozen_copy *files, unsigned count)
{
    struct check *c = container_of(s, struct check, search);
    for (const struct frozen_copy *f = files; f < files + count; f++)
        if (!f->is_pinned && is_listed(c, f->path) && frozen_copy_is_sole(s, f)) {
            snprintf(c->example, sizeof(c->example), "%s", f->path);
            return -CV_FROZEN;
        }
    return 0;
}

/* Resolves path from the directory `at` ("" is the root), and leaves the result there without ".", ".." or symlinks.
 * *links is how many symlinks may still be followed. */
static void walk(struct curvine *cv, char at[JOB_PATH_SIZE], const char *path, unsigned *links)
{
    char target[JOB_PATH_SIZE];
    if (*path == '/')
        *at = '\0';
    for (size_t n; *path; path += n + (path[n] == '/')) {
        const size_t end = strlen(at);
        n = strcspn(path, "/");
        if (n <= 2 && strspn(path, ".") == n) {
            if (n == 2 && end)
                *strrchr(at, '/') = '\0';
            continue;
        }
        snprintf(at + end, JOB_PATH_SIZE - end, "/%.*s", (int)n, path);
        if (*links && curvine_readlink(cv, at, target, sizeof(target)) >= 0) {
            --*links;
            at[end] = '\0';
            walk(cv, at, target, links);
        }
    }
}

/* Resolves ".", ".." and symlinks in the sorted paths, so that they match the paths that the search reports. A symlink
 * at the end of a path is not followed, since a job does not follow it either. */
static int resolve_paths(struct curvine *cv, char **paths, size_t count)
{
    char typed[JOB_PATH_SIZE] = "", directory[JOB_PATH_SIZE] = "", path[JOB_PATH_SIZE];
    for (char **p = paths; p < paths + count; p++) {
        char *slash = strrchr(*p, '/');
        *slash = '\0';
        if (strcmp(typed, *p) != 0) {
            snprintf(typed, sizeof(typed), "%s", *p);
            *directory = '\0';
            walk(cv, directory, typed, &(unsigned){SYMLINKS_MAX});
        }
        snprintf(path, sizeof(path), "%s", directory);
        walk(cv, path, slash + 1, &(unsigned){0});
        free(*p);
        if (!(*p = strdup(path)))
            return -ENOMEM;
    }
    return 0;
}

/* Finds a common directory of all paths, or the only path. */
static void find_top(char *const *paths, size_t count, char ret[JOB_PATH_SIZE])
{
    snprintf(ret, JOB_PATH_SIZE, "%s", paths[0]);
    for (size_t i = 1; i < count; i++)
        while (!path_is_within(text_of(paths[i]), text_of(ret)))
            *strrchr(ret, '/') = '\0';
}

static int read_paths(struct check *c, char ret_top[JOB_PATH_SIZE])
{
    char path[JOB_PATH_SIZE] = "";
    for (struct text paths = c->order->spec.paths; job_paths_next(&paths, path) > 0;) {
        char *copy = strdup(path);
        if (!copy || buf_append(&c->listed, &copy, sizeof(copy)) < 0) {
            free(copy);
            return -ENOMEM;
        }
    }
    char **all = (void *)c->listed.p;
    const size_t count = c->listed.n / sizeof(*all);
    const struct client_thread before = client_thread;
    assert(all);
    qsort(all, count, sizeof(*all), compare_paths);
    client_thread.head_flags |= OP_KNOWN; /* do not list any store: only imported names can be freed */
    const int r = resolve_paths(c->search.cv, all, count);
    client_thread = before;
    if (r < 0)
        return r;
    qsort(all, count, sizeof(*all), compare_paths);
    find_top(all, count, ret_top);
    return 0;
}

/* Returns 1 if the cluster has a frozen data set that does not use object versions. */
static int has_sets(struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    const int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return r;
    rec_for_each (attachment, m, &list.attachments)
        if (frozen_lacks_versions(&m))
            return 1;
    return 0;
}

int free_frozen_check(struct job_order *o, struct curvine *cv, const struct cluster_map *map)
{
    char top[JOB_PATH_SIZE] = "";
    struct check c = {{cv, map, top, is_any, refuse_sole, .skips_forbidden = true}, o};
    int r = has_sets(cv);
    if (r > 0)
        r = read_paths(&c, top) ?: frozen_search_run(&c.search);
    for (size_t i = 0; i < c.listed.n / sizeof(char *); i++)
        free(((char **)(void *)c.listed.p)[i]);
    buf_fini(&c.listed);
    if (r == -CV_FROZEN) {
        cli_say(o->cli,
                "cv free: nothing is freed: the cache may have the only copy of ':%s', whose object has changed since "
                "the freeze\n"
                "  try: cv freeze --check names all such files; --force drops them for good\n",
                c.example);
        return CLI_FAILED;
    }
    return r < 0 && r != -EACCES ? cli_fail(o->cli, r, "--force leaves out this check", "look for frozen files")
                                 : CLI_OK;
}
