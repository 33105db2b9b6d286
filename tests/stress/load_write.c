/* SPDX-License-Identifier: Apache-2.0 */
/* Files that many threads write and read: one row for each thing that may be done to one. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/stress/load_file.h"

#define DIRS           8
#define OTHERS_KNOW_MS 3000 /* names, attributes and layouts are believed for a second */

static struct file *files;

/* Where in a file, and how much: mostly small. */
static uint64_t some_place(struct actor *a, struct file *f)
{
    uint64_t size = content_size(&f->content);
    return load_chance(a, 10) ? size : load_below(a, size);
}

static size_t some_length(struct actor *a, uint64_t at)
{
    static const uint32_t scales[] = {64, 5000, 70000, LOAD_PIECE};
    uint64_t n = 1 + load_below(a, scales[load_below(a, 4)]), left = load.bytes > at ? load.bytes - at : 1;
    return n < left ? n : left;
}

/* Done by a new descriptor, which sees the file as somebody who comes now. */
static bool read_whole(struct actor *a, struct file *f)
{
    int fd = file_open(a, f, O_RDONLY | (load_chance(a, 20) ? O_DIRECT : 0));
    if (fd < 0)
        return false;
    if (load_chance(a, 50))
        posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    bool good = load_read_all(a, fd, &f->content);
    close(fd);
    return good;
}

static bool read_part(struct actor *a, struct file *f)
{
    int fd = f->fd >= 0 ? f->fd : file_open(a, f, O_RDONLY);
    if (fd < 0)
        return false;
    bool good = true;
    for (uint32_t i = 1 + load_below(a, 8); good && i > 0; i--) {
        uint64_t at = some_place(a, f);
        size_t n = some_length(a, 0);
        if (load_chance(a, 50))
            posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        good = load_chance(a, 25) ? load_read_map(a, fd, &f->content, at, n) : load_read(a, fd, &f->content, at, n);
    }
    if (fd != f->fd)
        close(fd);
    return good;
}

static bool read_elsewhere(struct actor *a, struct file *f)
{
    if (!load.elsewhere || f->fd >= 0 || !f->names[0][0] || clock_ms() - f->changed_ms < OTHERS_KNOW_MS)
        return true;
    snprintf(a->path, sizeof(a->path), "%s/%s", load.elsewhere, f->names[0]);
    int fd = open(a->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return load_error(a, "open");
    bool good = load_read_all(a, fd, &f->content);
    close(fd);
    return good;
}

static bool look_at_size(struct actor *a, struct file *f)
{
    struct stat st;
    if (stat(file_path(a, f->names[!f->names[0][0]]), &st) < 0)
        return load_error(a, "stat");
    unsigned links = (f->names[0][0] != 0) + (f->names[1][0] != 0);
    if ((uint64_t)st.st_size == content_size(&f->content) && st.st_nlink == links)
        return true;
    load_fault(a, "size %lld and %u links, not %llu and %u", (long long)st.st_size, (unsigned)st.st_nlink,
               (unsigned long long)content_size(&f->content), links);
    return false;
}

static bool write_part(struct actor *a, struct file *f)
{
    int fd = file_keep(a, f);
    bool good = fd >= 0;
    for (uint32_t i = 1 + load_below(a, 4); good && i > 0; i--) {
        uint64_t at =
            load_chance(a, 15) ? load_below(a, load.bytes) : some_place(a, f); /* now and then behind its end */
        good = file_write(a, f, fd, at, some_length(a, at));
    }
    return good;
}

static bool write_direct(struct actor *a, struct file *f)
{
    int fd = file_open(a, f, O_RDWR | O_DIRECT | (load_chance(a, 30) ? O_DSYNC : 0));
    if (fd < 0)
        return false;
    uint64_t at = some_place(a, f) & ~4095ull;
    bool good = file_write(a, f, fd, at, (1 + load_below(a, 16)) * 4096ul);
    return (close(fd) == 0 || load_error(a, "close")) && good;
}

static bool append(struct actor *a, struct file *f)
{
    uint64_t size = content_size(&f->content);
    if (size >= load.bytes)
        return true;
    int fd = file_open(a, f, O_WRONLY | O_APPEND);
    if (fd < 0)
        return false;
    bool good = file_write(a, f, fd, size, some_length(a, size));
    return (close(fd) == 0 || load_error(a, "close")) && good;
}

static bool cut(struct actor *a, struct file *f)
{
    uint64_t size = load_below(a, load_chance(a, 70) ? content_size(&f->content) + 1 : load.bytes);
    load_note(a, "truncate", size, content_size(&f->content));
    int r = f->fd >= 0 && load_chance(a, 50) ? ftruncate(f->fd, (off_t)size)
                                             : truncate(file_path(a, f->names[!f->names[0][0]]), (off_t)size);
    if (r < 0)
        return load_error(a, "truncate");
    content_cut(&f->content, size);
    return true;
}

static bool write_map(struct actor *a, struct file *f)
{
    uint64_t size = content_size(&f->content), at = load_below(a, size) & ~4095ull;
    size_t n = some_length(a, 0);
    int fd = size ? file_keep(a, f) : -1;
    if (fd < 0)
        return size == 0;
    if (n > size - at)
        n = size - at;
    void *map = mmap(NULL, n, PROT_READ | PROT_WRITE, MAP_SHARED, fd, (off_t)at);
    if (map == MAP_FAILED)
        return load_error(a, "mmap");
    uint32_t version = content_next(&f->content);
    content_make(f->content.file, version, at, a->buf, n);
    load_note(a, "write by a mapping", at, at + n);
    bool good = pwrite(a->copy, a->buf, n, 0) == (ssize_t)n && pread(a->copy, map, n, 0) == (ssize_t)n;
    if (good) {
        content_wrote(&f->content, version, at, n);
        f->dirty = true;
    }
    if (good && load_chance(a, 50) && msync(map, n, MS_SYNC) < 0)
        good = false;
    if (!good)
        load_error(a, "write a mapping");
    munmap(map, n);
    return good;
}

static bool sync_it(struct actor *a, struct file *f)
{
    if (f->fd >= 0 && fsync(f->fd) < 0)
        return load_error(a, "fsync");
    f->dirty = false;
    return true;
}

static bool rename_it(struct actor *a, struct file *f)
{
    char from[512];
    int which = !f->names[0][0];
    file_new_name(a, f->maybe);
    snprintf(from, sizeof(from), "%s", file_path(a, f->names[which]));
    if (rename(from, file_path(a, f->maybe)) < 0)
        return load_error(a, "rename");
    memcpy(f->names[which], f->maybe, NAME_SIZE);
    f->maybe[0] = 0;
    return true;
}

/* Over another file, which loses that name. */
static bool rename_over(struct actor *a, struct file *f)
{
    struct file *g = &files[load_below(a, load.files)];
    if (load.forgive || g == f || pthread_rwlock_trywrlock(&g->lock) != 0)
        return true;
    bool good = true;
    if (g->names[0][0] && f->names[0][0]) {
        char from[512];
        snprintf(from, sizeof(from), "%s", file_path(a, f->names[0]));
        good = rename(from, file_path(a, g->names[0])) == 0 || load_error(a, "rename");
        if (good) {
            memcpy(f->names[0], g->names[0], NAME_SIZE);
            g->names[0][0] = 0;
            g->changed_ms = clock_ms();
            if (!file_there(g))
                good = file_close(a, g);
        }
    }
    pthread_rwlock_unlock(&g->lock);
    return good;
}

static bool link_it(struct actor *a, struct file *f)
{
    int free_name = f->names[0][0] != 0;
    if (load.no_links)
        return true;
    if (f->names[free_name][0]) { /* has two: one goes */
        if (unlink(file_path(a, f->names[0])) < 0)
            return load_error(a, "unlink");
        f->names[0][0] = 0;
        return true;
    }
    char from[512];
    file_new_name(a, f->maybe);
    snprintf(from, sizeof(from), "%s", file_path(a, f->names[!free_name]));
    if (link(from, file_path(a, f->maybe)) < 0)
        return load_error(a, "link");
    memcpy(f->names[free_name], f->maybe, NAME_SIZE);
    f->maybe[0] = 0;
    return true;
}

static bool read_by_symlink(struct actor *a, struct file *f)
{
    char target[NAME_SIZE + 8], name[NAME_SIZE];
    file_new_name(a, name);
    snprintf(target, sizeof(target), "../%s", f->names[!f->names[0][0]]);
    if (symlink(target, file_path(a, name)) < 0)
        return load_error(a, "symlink");
    int fd = open(a->path, O_RDONLY | O_CLOEXEC);
    bool good = fd >= 0 ? load_read_all(a, fd, &f->content) : load_error(a, "open");
    if (fd >= 0)
        close(fd);
    return (unlink(a->path) == 0 || load_error(a, "unlink")) && good;
}

/* A file without a name lives as long as it is open. */
static bool remove_it(struct actor *a, struct file *f)
{
    bool good = !load_chance(a, 50) || file_keep(a, f) >= 0;
    for (int i = 0; good && i < 2; i++) {
        if (f->names[i][0] && unlink(file_path(a, f->names[i])) < 0)
            return load_error(a, "unlink");
        f->names[i][0] = 0;
    }
    if (good && f->fd >= 0)
        good = write_part(a, f) && read_part(a, f);
    return file_close(a, f) && good;
}

/* Written from the start, in pieces of any size; the descriptor may stay open. */
static bool fill(struct actor *a, struct file *f, int fd)
{
    uint64_t size = load_chance(a, 25) ? load_below(a, 5000) : load_below(a, load.bytes) + 1;
    size_t n = 0;
    load_note(a, "begin anew", 0, size);
    content_cut(&f->content, 0);
    f->fd = fd;
    f->dirty = true; /* also when empty: it was made */
    bool good = true;
    for (uint64_t at = 0; good && at < size; at += n) {
        n = load_chance(a, 50) ? LOAD_PIECE : some_length(a, at);
        n = n < size - at ? n : size - at;
        good = file_write(a, f, fd, at, n);
    }
    return (load_chance(a, 30) || file_close(a, f)) && good;
}

static bool create(struct actor *a, struct file *f)
{
    file_new_name(a, f->names[0]);
    load_doing(a, "create", file_path(a, f->names[0]));
    int fd = open(a->path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    return fd < 0 ? load_error(a, "open") : fill(a, f, fd);
}

static bool write_anew(struct actor *a, struct file *f)
{
    if (!file_close(a, f))
        return false;
    int fd = file_open(a, f, O_RDWR | O_TRUNC);
    return fd >= 0 && fill(a, f, fd);
}

/* As editors save: another file, renamed over the first. */
static bool replace(struct actor *a, struct file *f)
{
    if (f->names[0][0] && f->names[1][0])
        return true;
    if (!file_close(a, f))
        return false;
    int which = !f->names[0][0];
    char to[512], from[512];
    file_new_name(a, f->maybe);
    snprintf(from, sizeof(from), "%s", file_path(a, f->maybe));
    int fd = open(from, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0)
        return load_error(a, "open");
    if (!fill(a, f, fd))
        return false;
    snprintf(to, sizeof(to), "%s", file_path(a, f->names[which]));
    if (rename(from, to) < 0)
        return load_error(a, "rename");
    f->maybe[0] = 0;
    return true;
}

static const struct deed {
    const char *name;
    uint32_t weight;
    bool alone; /* changes the file */
    bool (*run)(struct actor *a, struct file *f);
} deeds[] = {
    {"read all of", 18, false, read_whole},
    {"read parts of", 18, false, read_part},
    {"read by another mount", 6, false, read_elsewhere},
    {"stat", 4, false, look_at_size},
    {"write to", 14, true, write_part},
    {"write past the page cache to", 4, true, write_direct},
    {"append to", 8, true, append},
    {"truncate", 6, true, cut},
    {"write by a mapping to", 6, true, write_map},
    {"sync", 3, true, sync_it},
    {"close", 10, true, file_close},
    {"rename", 5, true, rename_it},
    {"rename over another", 3, true, rename_over},
    {"link", 4, true, link_it},
    {"read by a symbolic link", 2, true, read_by_symlink},
    {"write anew", 4, true, write_anew},
    {"replace", 4, true, replace},
    {"delete", 8, true, remove_it},
};

static const struct deed *pick_deed(struct actor *a)
{
    static const uint32_t n = sizeof(deeds) / sizeof(deeds[0]);
    uint32_t sum = 0, i = 0;
    for (i = 0; i < n; i++)
        sum += deeds[i].weight;
    uint32_t at = load_below(a, sum);
    for (i = 0; at >= deeds[i].weight; i++)
        at -= deeds[i].weight;
    return &deeds[i];
}

static void change(struct actor *a, struct file *f, const struct deed *deed)
{
    a->history = &f->history;
    if ((f->unsure || f->troubled) && !file_mend(a, f)) {
        usleep(20000);
        return;
    }
    if (!file_there(f)) {
        f->unsure = !create(a, f);
    } else {
        load_doing(a, deed->name, file_path(a, f->names[!f->names[0][0]]));
        load_note(a, deed->name, 0, content_size(&f->content));
        f->unsure = !file_settle(a, f) || !deed->run(a, f);
    }
    f->changed_ms = clock_ms();
}

static void look(struct actor *a, struct file *f, const struct deed *deed)
{
    a->history = &f->history;
    if (!file_there(f) || f->unsure || f->troubled)
        return;
    load_doing(a, deed->name, file_path(a, f->names[!f->names[0][0]]));
    if (!file_settle(a, f) || !deed->run(a, f))
        f->troubled = true;
}

int write_start(struct actor *a)
{
    if (mkdir(load.dir, 0755) < 0 && errno != EEXIST)
        return -errno;
    for (int i = 0; i < DIRS; i++) {
        char path[512];
        snprintf(path, sizeof(path), "%s/d%d", load.dir, i);
        if (mkdir(path, 0755) < 0)
            return -errno;
    }
    files = calloc(load.files, sizeof(*files));
    for (uint32_t i = 0; i < load.files; i++) {
        pthread_rwlock_init(&files[i].lock, NULL);
        files[i].content.file = load.first + i;
        files[i].fd = -1;
    }
    return 0;
}

void write_run(struct actor *a)
{
    while (!load_ended()) {
        const struct deed *deed = pick_deed(a);
        struct file *f = &files[load_below(a, load.files)];
        bool alone = deed->alone || !file_there(f) || f->unsure || f->troubled;
        if ((alone ? pthread_rwlock_trywrlock(&f->lock) : pthread_rwlock_tryrdlock(&f->lock)) != 0)
            continue;
        (alone ? change : look)(a, f, deed);
        pthread_rwlock_unlock(&f->lock);
        a->since_ms = 0;
    }
}

void write_end(struct actor *a, uint32_t thread)
{
    for (uint32_t i = thread; i < load.files; i += load.threads) {
        struct file *f = &files[i];
        a->history = &f->history;
        for (int tries = 0; tries < 500 && (f->unsure || f->troubled) && !file_mend(a, f); tries++)
            usleep(20000);
        if (load.faults == 0 && file_there(f)) {
            load_doing(a, "read at the end", file_path(a, f->names[!f->names[0][0]]));
            (void)(file_close(a, f) && read_whole(a, f));
        }
        a->since_ms = 0;
        if (f->fd >= 0)
            close(f->fd);
        content_fini(&f->content);
    }
}
