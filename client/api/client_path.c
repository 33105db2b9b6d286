/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the blocking calls of curvine.h that take a path, such as curvine_stat() and curvine_mkdir(). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/syntax/namespace_path.h"
#include "base/text.h"
#include "client/api/client_api.h"
#include "client/api/client_walk.h"
#include "client/tree/client_listing.h"

static uint64_t path_flags_of(int flags)
{
    return (uint64_t)flags & (CURVINE_FOLLOW | CURVINE_NO_SYMLINKS);
}

int curvine_resolve(struct curvine *cv, const char *path, int flags, uint64_t *ret_inode, struct curvine_attr *ret_attr)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .path = path, .path_flags = path_flags_of(flags)};
    int r = curvine_run(cv, &q);
    if (r == 0 && ret_inode)
        *ret_inode = q.attr.inode;
    if (r == 0 && ret_attr)
        *ret_attr = q.attr;
    return r;
}

int curvine_resolve_parent(struct curvine *cv, const char *path, uint64_t *ret_inode, struct curvine_text *ret_name)
{
    struct text start;
    struct curvine_text name;
    int r = client_path_split(path, &start, &name);
    if (r < 0)
        return r;
    char *directory cleanup(freep) = strndup(path, (size_t)(name.p - path)); /* with its prefix */
    r = directory ? curvine_resolve(cv, directory, CURVINE_FOLLOW, ret_inode, NULL) : -ENOMEM;
    if (r == 0)
        *ret_name = name;
    return r;
}

int curvine_stat(struct curvine *cv, const char *path, int flags, struct curvine_attr *ret)
{
    return curvine_resolve(cv, path, flags, NULL, ret);
}

int curvine_mkdir(struct curvine *cv, const char *path, uint32_t mode)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_MKDIR, .path = path, .mode = mode});
}

/* Removes "." and ".." from the end of a path: "/a/b/../." needs the directories of "/a/b". */
static void drop_final_dots(char *path)
{
    struct text directory;
    struct curvine_text name;
    while (client_path_split(path, &directory, &name) == -EINVAL && namespace_path(path)[0] == '/')
        path[strlen(path) - 1] = '\0';
}

int curvine_mkdirs(struct curvine *cv, const char *path, uint32_t mode)
{
    struct curvine_attr attr;
    int r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr);
    if (r == 0)
        return S_ISDIR(attr.mode) ? 0 : -ENOTDIR;
    if (r != -ENOENT)
        return r;
    struct curvine_request q = {.op = CURVINE_MKDIR, .path_flags = CURVINE_PARENTS, .mode = mode};
    char *plain cleanup(freep) = strdup(path);
    if (!plain)
        return -ENOMEM;
    drop_final_dots(plain);
    q.path = plain;
    r = curvine_run(cv, &q);
    if (r < 0 && r != -EEXIST && r != -EBUSY)
        return r;
    r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr);
    return r < 0 ? r : S_ISDIR(attr.mode) ? 0 : -ENOTDIR;
}

int curvine_unlink(struct curvine *cv, const char *path)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_UNLINK, .path = path});
}

int curvine_rmdir(struct curvine *cv, const char *path)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_RMDIR, .path = path});
}

int curvine_symlink(struct curvine *cv, const char *target, const char *path)
{
    struct curvine_request q = {.op = CURVINE_SYMLINK, .path = path, .value = {target, (uint32_t)strlen(target)}};
    return curvine_run(cv, &q);
}

int curvine_rename(struct curvine *cv, const char *from, const char *to, uint32_t flags)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_RENAME, .path = from, .path2 = to, .flags = flags});
}

int curvine_link(struct curvine *cv, const char *existing, const char *path)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_LINK, .path = path, .path2 = existing});
}

static int set_attr(struct curvine *cv, const char *path, int flags, struct curvine_request *q)
{
    q->op = CURVINE_SETATTR;
    q->path = path;
    q->path_flags = path_flags_of(flags);
    return curvine_run(cv, q);
}

int curvine_chmod(struct curvine *cv, const char *path, uint32_t mode)
{
    return set_attr(cv, path, CURVINE_FOLLOW, &(struct curvine_request){.valid = CURVINE_SET_MODE, .mode = mode});
}

int curvine_chown(struct curvine *cv, const char *path, uint32_t uid, uint32_t gid, int flags)
{
    uint32_t valid = (uid != UINT32_MAX ? CURVINE_SET_UID : 0) | (gid != UINT32_MAX ? CURVINE_SET_GID : 0);
    return set_attr(cv, path, flags, &(struct curvine_request){.valid = valid, .uid = uid, .gid = gid});
}

int curvine_truncate(struct curvine *cv, const char *path, uint64_t size)
{
    return set_attr(cv, path, CURVINE_FOLLOW, &(struct curvine_request){.valid = CURVINE_SET_SIZE, .size = size});
}

int curvine_utimens(struct curvine *cv, const char *path, uint64_t atime_ns, uint64_t mtime_ns, int flags)
{
    struct curvine_request q = {
        .valid = CURVINE_SET_ATIME | CURVINE_SET_MTIME, .atime_ns = atime_ns, .mtime_ns = mtime_ns};
    return set_attr(cv, path, flags, &q);
}

int curvine_sync(struct curvine *cv, const char *directory)
{
    return curvine_run(cv,
                       &(struct curvine_request){.op = CURVINE_FSYNC, .path = directory, .path_flags = CURVINE_FOLLOW});
}

int64_t curvine_get(struct curvine *cv, const char *path, void *p, size_t n, uint64_t offset,
                    struct curvine_attr *ret_attr)
{
    struct curvine_request q = {
        .op = CURVINE_GET, .path = path, .offset = offset, .length = (uint32_t)min(n, (size_t)UINT32_MAX), .buffer = p};
    int r = curvine_run(cv, &q);
    if (r >= 0 && ret_attr)
        *ret_attr = q.attr;
    return r;
}

int curvine_readlink(struct curvine *cv, const char *path, char *out, size_t size)
{
    struct curvine_request q = {.op = CURVINE_READLINK, .path = path};
    int r = curvine_run(cv, &q);
    if (r == 0 && q.data.n >= size)
        r = -ENAMETOOLONG;
    if (r == 0) {
        memcpy(out, q.data.p, q.data.n);
        out[q.data.n] = '\0';
    }
    curvine_request_free(&q);
    return r;
}

/* Calls each() for the entries of a directory. if_removed: the result if the directory is gone. */
static int list(struct curvine *cv, const struct curvine_caller *caller, uint64_t inode, const char *after,
                int if_removed, int (*each)(const struct curvine_dirent *entry, void *arg), void *arg)
{
    struct client_listing l cleanup(client_listing_fini) = {.cv = cv, .caller = caller, .inode = inode};
    int r;
    strncpy(l.name, after, sizeof(l.name) - 1); /* truncating `after` is safe, since no name is longer */
    while ((r = client_listing_next(&l)) > 0)
        if ((r = each(l.entry, arg)) != 0)
            return min(r, 0);
    return r == -ESTALE ? if_removed : r;
}

int curvine_list(struct curvine *cv, uint64_t inode, int (*each)(const struct curvine_dirent *entry, void *arg),
                 void *arg)
{
    return list(cv, NULL, inode, "", -ESTALE, each, arg);
}

int curvine_list_path(struct curvine *cv, const struct curvine_caller *caller, const char *path, const char *after,
                      int (*each)(const struct curvine_dirent *entry, void *arg), void *arg)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .caller = caller, .path = path, .path_flags = CURVINE_FOLLOW};
    int r = curvine_run(cv, &q);
    return r < 0 ? r : list(cv, caller, q.attr.inode, after ? after : "", 0, each, arg);
}
