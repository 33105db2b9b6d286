/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Emulates multipart uploads in a file:// store. An upload is a hidden directory at the top of the store:
 *
 *      .curvine-upload-ID/key        a symlink whose text is the key
 *                         data       the file; each part is written at its place, so completing is a rename
 *                         N-SIZE     an empty file for each part that is on disk
 */
#include <dirent.h>
#include <inttypes.h>
#include <limits.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/error.h"
#include "base/clock.h"
#include "base/random.h"
#include "ufs/file/file_write.h"

#define ID_DIGITS 16

DEFINE_CLEANUP(DIR *, closedir)

static int each_name(int dir, int (*each)(int dir, const char *name, void *arg), void *arg)
{
    int fd = file_beneath(dir, "", O_RDONLY | O_DIRECTORY, 0), r = 0;
    DIR *d cleanup(closedir_p) = fd < 0 ? NULL : fdopendir(fd);
    if (!d) {
        close_fd(fd);
        return fd < 0 ? fd : -ENOMEM;
    }
    for (const struct dirent *e; r == 0 && (e = readdir(d));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            r = each(dir, e->d_name, arg);
    return r;
}

static int delete_name(int dir, const char *name, void *arg)
{
    return unlinkat(dir, name, 0) < 0 && errno != ENOENT ? -errno : 0;
}

static int require_hidden(int dir, const char *name, void *arg)
{
    return ufs_is_hidden(text_of(name)) ? 0 : -ENOTEMPTY;
}

static int delete_hidden(int dir, const char *name, void *arg)
{
    return ufs_is_hidden(text_of(name)) ? delete_name(dir, name, arg) : -ENOTEMPTY;
}

int file_sweep(int dir)
{
    int r = each_name(dir, require_hidden, NULL);
    return r < 0 ? r : each_name(dir, delete_hidden, NULL);
}

static int open_upload(int root, const char *id, char name[FILE_NAME_BYTES])
{
    if (strlen(id) != ID_DIGITS || strspn(id, "0123456789abcdef") != ID_DIGITS)
        return -CV_UPLOAD_GONE;
    snprintf(name, FILE_NAME_BYTES, UFS_HIDDEN "%.16s", id);
    int fd = file_beneath(root, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
    return fd == -ENOENT ? -CV_UPLOAD_GONE : fd;
}

int file_parts_begin(struct file_write *x)
{
    char name[FILE_NAME_BYTES];
    snprintf(name, sizeof(name), UFS_HIDDEN "%016" PRIx64, random_u64());
    if (mkdirat(x->root, name, 0700) < 0)
        return -errno;
    if ((x->upload = file_beneath(x->root, name, O_RDONLY | O_DIRECTORY, 0)) < 0)
        return x->upload;
    if (symlinkat(x->path, x->upload, "key") < 0 ||
        (x->fd = openat(x->upload, "data", O_CREAT | O_WRONLY | O_CLOEXEC, 0666)) < 0) {
        int r = -errno;
        unlinkat(x->upload, "key", 0);
        unlinkat(x->root, name, AT_REMOVEDIR);
        return r;
    }
    const char *id = name + strlen(UFS_HIDDEN);
    return buf_append(&x->found, id, strlen(id) + 1);
}

int file_parts_open(struct file_write *x)
{
    char name[FILE_NAME_BYTES];
    if ((x->upload = open_upload(x->root, x->w->upload_id.p, name)) < 0)
        return x->upload;
    x->position = x->w->offset;
    x->fd = file_beneath(x->upload, "data", O_RDWR, 0);
    return x->fd == -ENOENT ? -CV_UPLOAD_GONE : min(x->fd, 0);
}

int file_parts_record(struct file_write *x)
{
    char name[FILE_NAME_BYTES];
    snprintf(name, sizeof(name), "%u-%" PRIu64, x->w->number, x->w->size);
    if (fdatasync(x->fd) < 0 || fstat(x->fd, &x->st) < 0)
        return -errno;
    int fd cleanup(closep) = file_beneath(x->upload, name, O_CREAT | O_WRONLY, 0600);
    return fd == -ENOENT ? -CV_UPLOAD_GONE : min(fd, 0);
}

static int add_part(int dir, const char *name, void *found)
{
    struct ufs_part part = {.etag = "written"};
    return sscanf(name, "%" SCNu32 "-%" SCNu64, &part.number, &part.size) == 2 ? buf_append(found, &part, sizeof(part))
                                                                               : 0;
}

static int by_number(const void *a, const void *b)
{
    const struct ufs_part *p = a, *q = b;
    return (p->number > q->number) - (p->number < q->number);
}

int file_parts_list(struct file_write *x)
{
    int r = each_name(x->upload, add_part, &x->found);
    if (x->found.n)
        qsort(x->found.p, x->found.n / sizeof(struct ufs_part), sizeof(struct ufs_part), by_number);
    return r;
}

int file_parts_abort(struct file_write *x)
{
    char name[FILE_NAME_BYTES];
    int dir cleanup(closep) = open_upload(x->root, x->w->upload_id.p, name);
    if (dir < 0)
        return dir == -CV_UPLOAD_GONE ? 0 : dir;
    int r = delete_name(dir, "data", NULL); /* delete the data file first, so that no further part can begin */
    r = r ? r : each_name(dir, delete_name, NULL);
    return r == 0 && unlinkat(x->root, name, AT_REMOVEDIR) < 0 && errno != ENOENT ? -errno : r;
}

static int check_parts(const struct file_write *x)
{
    uint64_t size = 0;
    for (const struct ufs_part *p = x->w->parts; p < x->w->parts + x->w->part_count; p++) {
        char name[FILE_NAME_BYTES];
        snprintf(name, sizeof(name), "%u-%" PRIu64, p->number, p->size);
        if (faccessat(x->upload, name, F_OK, 0) < 0)
            return -EINVAL;
        size += p->size;
    }
    if (size != x->w->size)
        return -EINVAL;
    return ftruncate(x->fd, (off_t)size) < 0 ? -errno : 0;
}

/* Completes an upload by copying, for a key that is on another file system than the top of the store. */
static int complete_by_copy(struct file_write *x)
{
    int data cleanup(closep) = take_fd(x->fd);
    int r = file_open_aside(x);
    r = r ? r : file_copy_range(x, data, 0, x->w->size);
    return r ? r : file_publish(x);
}

int file_parts_complete(struct file_write *x)
{
    int r = file_check_key(x);
    r = r ? r : file_parts_open(x);
    r = r ? r : check_parts(x);
    r = r ? r : file_finish(x);
    r = r ? r : file_move_in(x, x->upload, "data");
    if (r == -EXDEV && x->fd >= 0)
        r = complete_by_copy(x);
    if (r == FILE_DONE)
        file_parts_abort(x);
    return r;
}

static int add_upload(int root, const char *name, void *arg)
{
    struct file_write *x = arg;
    char key[PATH_MAX] = "", same[FILE_NAME_BYTES];
    struct stat st;
    if (!ufs_is_hidden(text_of(name)))
        return 0;
    const char *id = name + strlen(UFS_HIDDEN);
    int dir cleanup(closep) = open_upload(root, id, same);
    if (dir < 0 || fstatat(dir, "key", &st, AT_SYMLINK_NOFOLLOW) < 0 ||
        readlinkat(dir, "key", key, sizeof(key) - 1) < 0 || strncmp(key, x->w->key.p, x->w->key.n) != 0)
        return 0;
    if (buf_reserve(&x->found, sizeof(struct file_upload)) < 0)
        return -ENOMEM;
    struct file_upload *upload = (void *)(x->found.p + x->found.n);
    *upload = (struct file_upload){.key = strdup(key), .begun_ns = (uint64_t)st.st_mtime * NS_PER_S};
    memcpy(upload->id, id, ID_DIGITS);
    x->found.n += sizeof(*upload);
    return upload->key ? 0 : -ENOMEM;
}

int file_parts_list_uploads(struct file_write *x)
{
    return each_name(x->root, add_upload, x);
}
