/* SPDX-License-Identifier: Apache-2.0 */
/* Blocking wrappers of libcurvine calls that follow no symlink (files.h). */
#include "gateway/files.h"

#include <errno.h>
#include <fcntl.h>

#include "base/error.h"
#include "client/rpc/client_thread.h"
#include "wire/objects.h"

bool files_name_is_reserved(struct text name)
{
    return text_equal(name, TEXT(STAGING_NAME)) ||
           text_equal((struct text){name.p, min(name.n, TEXT(FILES_TEMPORARY).n)}, TEXT(FILES_TEMPORARY));
}

bool files_name_is_temporary(const char *name)
{
    if (!begins(name, FILES_TEMPORARY))
        return false;
    const char *number = name + strlen(FILES_TEMPORARY);
    const size_t digits = strspn(number, "0123456789abcdef");
    return !number[digits] && (digits == 16 || digits == 32);
}

const char *files_path_fault(struct text path)
{
    for (uint32_t at = 0; at <= path.n; at++) {
        struct text name = {path.p + at, 0};
        for (; at < path.n && path.p[at] != '/'; at++)
            name.n++;
        if (!name.n || text_equal(name, TEXT(".")) || text_equal(name, TEXT("..")))
            return "a part between slashes is empty, '.' or '..'";
        if (name.n > FILES_NAME_MAX)
            return "a part between slashes is longer than 255 bytes";
        if (files_name_is_reserved(name))
            return "the names " STAGING_NAME " and " FILES_TEMPORARY "* are reserved";
    }
    return NULL;
}

/* Returns whether the error means a missing name. ESTALE means that the inode was removed between two steps. */
bool files_is_missing(int r)
{
    return r == -ENOENT || r == -ENOTDIR || r == -ESTALE;
}

int files_run(struct curvine *cv, struct curvine_request *q)
{
    if (q->path)
        q->path_flags |= CURVINE_NO_SYMLINKS;
    if (q->path && !*q->path)
        q->path = "/";
    int r = curvine_run(cv, q);
    curvine_request_free(q);
    return r == -ELOOP ? -ENOTDIR : r;
}

int files_run_as(struct curvine *cv, uint32_t head_flags, struct curvine_request *q)
{
    const uint32_t before = client_thread.head_flags;
    client_thread.head_flags |= head_flags;
    int r = files_run(cv, q);
    client_thread.head_flags = before;
    return r;
}

int files_stat(struct curvine *cv, const char *path, struct curvine_attr *ret)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .path = path};
    int r = files_run_as(cv, OP_AS_OBJECT, &q);
    if (r == 0)
        *ret = q.attr;
    return r;
}

int files_fetch_time(struct curvine *cv, struct curvine_attr *attr)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .inode = attr->inode};
    if (!S_ISDIR(attr->mode) || !(attr->flags & (ATTR_IN_BUCKET | CURVINE_READ_ONLY)))
        return 0;
    int r = files_run(cv, &q);
    if (r == 0)
        *attr = q.attr;
    return r;
}

int files_open(struct curvine *cv, const char *path, uint32_t flags, struct curvine_file **ret,
               struct curvine_attr *ret_attr)
{
    struct curvine_request q = {.op = CURVINE_OPEN, .path = path, .flags = flags | O_NOFOLLOW};
    int r = files_run_as(cv, OP_AS_OBJECT, &q);
    if (r < 0)
        return r;
    *ret = q.file;
    if (ret_attr)
        *ret_attr = q.attr;
    return 0;
}

int files_open_unnamed(struct curvine *cv, const char *path, uint32_t mode, uint32_t umask, struct curvine_file **ret)
{
    return files_open_replacement(cv, path, 0, mode, umask, ret);
}

int files_open_replacement(struct curvine *cv, const char *path, uint64_t replaces, uint32_t mode, uint32_t umask,
                           struct curvine_file **ret)
{
    char *place cleanup(freep) = must_have(strdup(path));
    for (;;) {
        struct curvine_request q = {.op = CURVINE_CREATE,
                                    .path = place,
                                    .path_flags = CURVINE_UNNAMED | CURVINE_PREFIXES,
                                    .if_inode = replaces,
                                    .flags = O_RDWR,
                                    .mode = mode,
                                    .umask = umask};
        int r = files_run(cv, &q);
        char *slash = strrchr(place, '/');
        if (r == 0)
            *ret = q.file;
        if ((r != -ENOENT && r != -ESTALE) || !slash || slash == place)
            return r;
        *slash = '\0';
    }
}

int files_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        int64_t r = curvine_pwrite(file, (const char *)p + done, n - done, offset + done);
        if (r <= 0)
            return r < 0 ? (int)r : -EIO;
        done += (size_t)r;
    }
    return 0;
}

void files_close_p(struct curvine_file **file)
{
    (void)curvine_file_close(take(*file));
}

int files_sync(struct curvine *cv, uint64_t directory)
{
    return files_do(cv, .op = CURVINE_FSYNC, .inode = directory);
}
