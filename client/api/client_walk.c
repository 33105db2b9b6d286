/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves ".", ".." and symlinks in a path, without I/O: see client_walk.h. */
#include "client/api/client_walk.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/syntax/namespace_path.h"

#define SYMLINKS_MAX   40
#define PATH_BYTES_MAX (64u << 10) /* the longest path after symlinks are expanded */

int client_walk_begin(struct client_walk *w, struct text path, uint64_t flags)
{
    if (!path.n || path.p[0] != '/')
        return -EINVAL;
    if (path.n > PATH_BYTES_MAX)
        return -ENAMETOOLONG;
    *w = (struct client_walk){.done = w->done, .rest = w->rest, .flags = flags, .given = UINT32_MAX};
    w->done.n = w->rest.n = 0;
    w->wants_directory = path.p[path.n - 1] == '/';
    int r = buf_reserve(&w->done, path.n);
    return r < 0 ? r : buf_append(&w->rest, path.p, path.n);
}

void client_walk_fini(struct client_walk *w)
{
    buf_fini(&w->done);
    buf_fini(&w->rest);
}

static struct text skip_slashes(struct text t)
{
    while (t.n && *t.p == '/')
        t = (struct text){t.p + 1, t.n - 1};
    return t;
}

struct text client_first_component(struct text path)
{
    path = skip_slashes(path);
    uint32_t n = 0;
    while (n < path.n && path.p[n] != '/')
        n++;
    return (struct text){path.p, n};
}

static uint32_t count_components(struct text path)
{
    uint32_t count = 0;
    for (struct text c; (c = client_first_component(path)).n; count++)
        path = (struct text){c.p + c.n, (uint32_t)(path.p + path.n - (c.p + c.n))};
    return count;
}

static uint32_t count_rest(const struct client_walk *w)
{
    return count_components((struct text){(const char *)w->rest.p, (uint32_t)w->rest.n});
}

static void drop_last(struct buf *path)
{
    while (path->n && path->p[path->n - 1] != '/')
        path->n--;
    if (path->n)
        path->n--;
}

static int append_component(struct buf *path, struct text c)
{
    if (path->n + c.n + 1 > PATH_BYTES_MAX)
        return -ENAMETOOLONG;
    int r = path->n ? buf_append(path, "/", 1) : 0;
    return r ? r : buf_append(path, c.p, c.n);
}

/* Moves components from `rest` to `done`. "." is dropped. A ".." removes the last name of `done` if it comes first,
 * and otherwise ends the move, so that the names before it are looked up. */
int client_walk_next(struct client_walk *w)
{
    struct text left = {(const char *)w->rest.p, (uint32_t)w->rest.n};
    bool took = false;
    int r = 0;
    while (r == 0) {
        struct text c = client_first_component(left);
        bool up = text_equal(c, TEXT("..")), here = text_equal(c, TEXT("."));
        if (c.n == 0)
            left = c; /* consume the trailing slashes of the path */
        if (c.n == 0 || (up && took))
            break;
        if (up)
            drop_last(&w->done);
        else if (!here) {
            if (c.n > 255)
                return -ENAMETOOLONG;
            r = append_component(&w->done, c);
            took = true;
        }
        left = (struct text){c.p + c.n, (uint32_t)((const char *)w->rest.p + w->rest.n - (c.p + c.n))};
    }
    memmove(w->rest.p, left.p, left.n);
    w->rest.n = left.n;
    return r;
}

/* Replaces the symlink that ends `done`, before `unwalked`: its target goes in front of the rest of the path. */
static int follow(struct client_walk *w, struct curvine_text unwalked, struct curvine_text target)
{
    if (++w->symlinks > SYMLINKS_MAX || w->flags & CURVINE_NO_SYMLINKS)
        return -ELOOP;
    if (target.n == 0)
        return -ENOENT;
    w->given = min(w->given, count_components((struct text){unwalked.p, unwalked.n}) + count_rest(w));
    struct buf rest = {};
    int r = buf_append(&rest, target.p, target.n);
    r = r ? r : buf_append(&rest, "/", 1);
    r = r ? r : buf_append(&rest, unwalked.p, unwalked.n);
    r = r ? r : buf_append(&rest, "/", 1);
    r = r ? r : buf_append(&rest, w->rest.p, w->rest.n);
    if (r == 0 && rest.n > PATH_BYTES_MAX)
        r = -ENAMETOOLONG;
    if (r < 0) {
        buf_fini(&rest);
        return r;
    }
    uint32_t behind = unwalked.n ? unwalked.n + 1 : 0;
    w->done.n -= min((size_t)behind, w->done.n);
    drop_last(&w->done);
    if (target.p[0] == '/')
        w->done.n = 0;
    buf_fini(&w->rest);
    w->rest = rest;
    return 0;
}

bool client_walk_follows(const struct client_walk *w, uint32_t unwalked)
{
    return unwalked || w->rest.n || w->flags & CURVINE_FOLLOW || w->wants_directory;
}

int client_walk_found(struct client_walk *w, const struct curvine_attr *attr, struct curvine_text unwalked,
                      struct curvine_text target)
{
    if (S_ISLNK(attr->mode) && client_walk_follows(w, unwalked.n)) {
        int r = follow(w, unwalked, target);
        return r < 0 ? r : 1;
    }
    return (w->rest.n || w->wants_directory) && !S_ISDIR(attr->mode) ? -ENOTDIR : w->rest.n > 0;
}

bool client_walk_is_given(const struct client_walk *w, struct text unwalked)
{
    return count_components(unwalked) + count_rest(w) <= w->given;
}

int client_path_split(const char *path, struct text *ret_directory, struct curvine_text *ret_name)
{
    path = namespace_path(path);
    size_t n = strlen(path);
    while (n > 1 && path[n - 1] == '/')
        n--;
    size_t start = n;
    while (start > 0 && path[start - 1] != '/')
        start--;
    struct text name = {path + start, (uint32_t)(n - start)};
    if (path[0] != '/')
        return -EINVAL;
    if (name.n == 0)
        return -EBUSY;
    if (text_equal(name, TEXT(".")) || text_equal(name, TEXT("..")))
        return -EINVAL;
    if (name.n > 255 || start > PATH_BYTES_MAX)
        return -ENAMETOOLONG;
    *ret_directory = (struct text){path, (uint32_t)start};
    *ret_name = (struct curvine_text){name.p, name.n};
    return 0;
}
