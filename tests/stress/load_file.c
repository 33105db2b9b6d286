/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/stress/load_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"

bool file_there(const struct file *f)
{
    return f->names[0][0] || f->names[1][0];
}

void file_new_name(struct actor *a, char *ret)
{
    static _Atomic uint32_t count;
    snprintf(ret, NAME_SIZE, "d%u/f%u", load_below(a, 8), ++count);
}

const char *file_path(struct actor *a, const char *name)
{
    snprintf(a->path, sizeof(a->path), "%s/%s", load.dir, name);
    return a->path;
}

int file_open(struct actor *a, struct file *f, int flags)
{
    int which = f->names[0][0] && f->names[1][0] ? (int)load_below(a, 2) : !f->names[0][0];
    int fd = open(file_path(a, f->names[which]), flags | O_CLOEXEC);
    if (fd < 0)
        load_error(a, "open");
    return fd;
}

int file_keep(struct actor *a, struct file *f)
{
    if (f->fd < 0)
        f->fd = file_open(a, f, O_RDWR);
    return f->fd;
}

bool file_close(struct actor *a, struct file *f)
{
    int fd = f->fd;
    f->fd = -1;
    if (fd >= 0)
        load_note(a, "close", 0, content_size(&f->content));
    if (fd >= 0 && close(fd) < 0)
        return load_error(a, "close");
    f->dirty = false;
    return true;
}

bool file_settle(struct actor *a, struct file *f)
{
    if (!load.forgive || !f->dirty)
        return true;
    if (fsync(f->fd) < 0)
        return load_error(a, "fsync");
    f->dirty = false;
    return true;
}

bool file_write(struct actor *a, struct file *f, int fd, uint64_t at, size_t n)
{
    uint32_t version = content_next(&f->content);
    content_make(f->content.file, version, at, a->buf, n);
    load_note(a, fd == f->fd ? "write" : "write by another descriptor", at, at + n);
    for (size_t done = 0; done < n;) { /* the kernel may cut it: then the rest says why */
        ssize_t wrote = pwrite(fd, a->buf + done, n - done, (off_t)(at + done));
        if (wrote <= 0)
            return load_error(a, "write");
        done += (size_t)wrote;
    }
    content_wrote(&f->content, version, at, n);
    if (fd == f->fd)
        f->dirty = true;
    return true;
}

/* The directories were made through the mount: where it is not, they are not. */
static bool mounted(void)
{
    char path[512];
    snprintf(path, sizeof(path), "%s/d0", load.dir);
    return access(path, F_OK) == 0;
}

/* What is there under this name is deleted, when each of its bytes could be there. */
static bool look_and_remove(struct actor *a, struct file *f, const char *name)
{
    if (!name[0])
        return true;
    load_doing(a, "look after a lost mount at", file_path(a, name));
    int fd = open(a->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT && mounted();
    ssize_t n = 0;
    for (uint64_t at = 0; (n = pread(fd, a->buf, a->capacity, (off_t)at)) > 0; at += (uint64_t)n) {
        char why[300];
        if (content_check_any(&f->content, at, a->buf, (size_t)n, why, sizeof(why)))
            continue;
        load_fault(a, "%s", why);
        break;
    }
    close(fd);
    return n == 0 && (unlink(a->path) == 0 || errno == ENOENT) && mounted();
}

bool file_mend(struct actor *a, struct file *f)
{
    if (!mounted())
        return false;
    if (f->fd >= 0)
        close(f->fd);
    f->fd = -1;
    f->unsure |= f->dirty;
    f->dirty = false;
    f->troubled = false;
    if (!f->unsure)
        return true;
    for (int i = 0; i < 2; i++) {
        if (!look_and_remove(a, f, f->names[i]))
            return false;
        f->names[i][0] = 0;
    }
    if (!look_and_remove(a, f, f->maybe))
        return false;
    f->maybe[0] = 0;
    f->unsure = false;
    content_cut(&f->content, 0);
    return true;
}
