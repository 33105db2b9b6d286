/* SPDX-License-Identifier: Apache-2.0 */
/* Reads small local files whole, and replaces them atomically. These calls wait for the disk. */
#pragma once

#include <fcntl.h>

#include "base/text.h"

/* Appends the rest of fd to *ret, and a zero that ret->n does not count. A regular file needs one allocation, so no
 * copy of a secret stays in freed memory. The caller frees *ret, also after an error. Errors: -EFBIG the file has more
 * than bytes_max. */
int file_read_fd(int fd, size_t bytes_max, struct buf *ret);
int file_read_whole(const char *path, size_t bytes_max, struct buf *ret);

struct file_content {
    const void *p;
    size_t n;
    mode_t mode;
    bool ignore_umask;
    const gid_t *group; /* the file's group; NULL: the default */
    bool shared_dir;    /* others create files in the directory, so the temporary name is random instead of NAME.new */
    bool exclusive;     /* fail with -EEXIST if the file exists */
};

/* Replaces the file's content atomically and durably. After a crash at any moment it has the old content or the new
 * one. As with openat(2), a relative path begins at dir_fd. */
[[nodiscard]] int file_replace(int dir_fd, const char *path, const struct file_content *content);
[[nodiscard]] int file_replace_in(const char *dir, const char *name, const struct file_content *content);

/* Removes a directory with all in it, as far as that is possible. It follows no symlink, and enters no mount. */
void file_remove_tree(const char *path);

/* Calls fsync() on a directory, so that its entries survive a power cut. */
[[nodiscard]] int file_sync_dir(const char *dir);
