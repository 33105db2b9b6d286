/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the blocking calls of curvine.h on open files, such as curvine_pwrite() and curvine_fsync(). */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"

#define COPY_BYTES ((uint64_t)4 << 20)

static int open_file(struct curvine *cv, struct curvine_request *q, struct curvine_file **ret)
{
    int r = curvine_run(cv, q);
    if (r == 0)
        *ret = q->file;
    return r;
}

int curvine_file_open(struct curvine *cv, const char *path, int flags, uint32_t mode, struct curvine_file **ret)
{
    struct curvine_request q = {.op = CURVINE_OPEN, .path = path, .flags = (uint32_t)flags, .mode = mode};
    return open_file(cv, &q, ret);
}

int curvine_file_open_unnamed(struct curvine *cv, const char *path, uint32_t mode, struct curvine_file **ret)
{
    struct curvine_request q = {
        .op = CURVINE_CREATE, .path = path, .path_flags = CURVINE_UNNAMED, .flags = O_RDWR, .mode = mode};
    return open_file(cv, &q, ret);
}

int curvine_publish(struct curvine_file *file, const char *path, enum curvine_condition condition,
                    const struct curvine_attr *same)
{
    if ((condition == CURVINE_IF_SAME) != (same != NULL))
        return -EINVAL;
    struct curvine_request q = {.op = CURVINE_PUBLISH,
                                .file = file,
                                .path = path,
                                .flags = condition,
                                .if_inode = same ? same->inode : 0,
                                .if_version = same ? same->version : 0};
    return curvine_run(file->cv, &q);
}

int curvine_advise(struct curvine_file *file, enum curvine_advice advice, uint64_t offset, uint64_t n)
{
    struct curvine_request q = {.op = CURVINE_ADVISE, .file = file, .flags = advice, .offset = offset, .size = n};
    return curvine_run(file->cv, &q);
}

int64_t curvine_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset)
{
    struct curvine_request q = {
        .op = CURVINE_WRITE, .file = file, .offset = offset, .value = {p, (uint32_t)min(n, 1u << 30)}};
    return curvine_run(file->cv, &q);
}

int64_t curvine_copy_range(struct curvine_file *from, uint64_t from_offset, struct curvine_file *to, uint64_t to_offset,
                           uint64_t n)
{
    uint64_t size = curvine_file_size(from), left = size - min(size, from_offset), done = 0;
    n = n ? min(n, left) : left;
    bool overlap = curvine_file_inode(from) == curvine_file_inode(to) &&
                   max(from_offset, to_offset) - min(from_offset, to_offset) < n;
    if (overlap || to->flags & O_APPEND)
        return -EINVAL;
    char *buffer cleanup(freep) = malloc(min(n, COPY_BYTES) + 1);
    if (!buffer)
        return -ENOMEM;
    while (done < n) {
        int64_t r = curvine_pread(from, buffer, min(n - done, COPY_BYTES), from_offset + done);
        if (r == 0)
            break;
        if (r > 0)
            r = curvine_pwrite(to, buffer, (size_t)r, to_offset + done);
        if (r < 0)
            return r;
        done += (uint64_t)r;
    }
    return (int64_t)done;
}

int curvine_allocate(struct curvine_file *file, uint32_t how, uint64_t offset, uint64_t n)
{
    struct curvine_request q = {.op = CURVINE_ALLOCATE, .file = file, .flags = how, .offset = offset, .size = n};
    return curvine_run(file->cv, &q);
}

int curvine_seek(struct curvine_file *file, enum curvine_whence whence, uint64_t *offset)
{
    struct curvine_request q = {.op = CURVINE_SEEK, .file = file, .flags = whence, .offset = *offset};
    int r = curvine_run(file->cv, &q);
    if (r == 0)
        *offset = q.offset;
    return r;
}

int curvine_fsync(struct curvine_file *file)
{
    struct curvine_request q = {.op = CURVINE_FSYNC, .file = file};
    return curvine_run(file->cv, &q);
}

int curvine_file_close(struct curvine_file *file)
{
    if (!file)
        return 0;
    struct curvine_request q = {.op = CURVINE_RELEASE, .file = file};
    return curvine_run(file->cv, &q);
}
