/* SPDX-License-Identifier: Apache-2.0 */
/* A node id is the address of a path, and lives for ever. The kernel keeps names for an hour, so each is looked up about once. */
#include "tests/support/tools/floor_mirror.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/hash.h"

#define VALID_S 3600

static const char *top;
static _Thread_local volatile uint32_t last_crc;

void floor_mirror_init(const char *directory)
{
    top = directory;
}

static int describe(const char *path, struct fuse_attr *ret)
{
    struct stat st;
    if (stat(path, &st) < 0)
        return -errno;
    *ret = (struct fuse_attr){.ino = st.st_ino, .size = (uint64_t)st.st_size, .mode = st.st_mode, .nlink = 1};
    return 0;
}

static int look_up(const char *parent, const char *name, struct fuse_entry_out *out)
{
    char *path;
    if (asprintf(&path, "%s/%s", parent, name) < 0)
        return -ENOMEM;
    *out = (struct fuse_entry_out){.nodeid = (uintptr_t)path, .entry_valid = VALID_S, .attr_valid = VALID_S};
    return describe(path, &out->attr) ?: (int)sizeof(*out);
}

/* One entry a request. */
static int list(const struct fuse_read_in *in, struct fuse_dirent *out)
{
    struct dirent64 e;
    const ssize_t n = lseek((int)in->fh, (off_t)in->offset, SEEK_SET) < 0 ? -1 : getdents64((int)in->fh, &e, sizeof(e));
    if (n <= 0)
        return n ? -errno : 0;
    *out = (struct fuse_dirent){e.d_ino, (uint64_t)e.d_off, (uint32_t)strlen(e.d_name), e.d_type};
    memcpy(out->name, e.d_name, out->namelen);
    return (int)FUSE_DIRENT_SIZE(out);
}

static int read_checked(const struct fuse_read_in *in, void *out)
{
    const ssize_t n = pread((int)in->fh, out, in->size, (off_t)in->offset);
    if (n < 0)
        return -errno;
    last_crc = crc32c(0, out, (size_t)n);
    return (int)n;
}

static int open_path(const char *path, struct fuse_open_out *out)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    *out = (struct fuse_open_out){.fh = (uint64_t)fd, .open_flags = CVFS_FOPEN_KEEP_CACHE | CVFS_FOPEN_NOFLUSH};
    return fd < 0 ? -errno : (int)sizeof(*out);
}

int floor_mirror_answer(const struct fuse_in_header *head, void *out)
{
    const char *path = head->nodeid == FUSE_ROOT_ID ? top : (const char *)(uintptr_t)head->nodeid;
    const void *arg = head + 1;
    struct fuse_attr_out *attr = out;
    switch (head->opcode) {
    case FUSE_LOOKUP: return look_up(path, arg, out);
    case FUSE_GETATTR:
        *attr = (struct fuse_attr_out){.attr_valid = VALID_S};
        return describe(path, &attr->attr) ?: (int)sizeof(*attr);
    case FUSE_OPEN:
    case FUSE_OPENDIR: return open_path(path, out);
    case FUSE_READ: return read_checked(arg, out);
    case FUSE_READDIR: return list(arg, out);
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR: return close((int)((const struct fuse_release_in *)arg)->fh) < 0 ? -errno : 0;
    default: return -ENOSYS;
    }
}
