/* SPDX-License-Identifier: Apache-2.0 */
/* A tree that is made once, where the under file system has it, and read through mounts: both know sizes and bytes from
 * the seed. */
#include "tests/stress/load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/stress/content.h"

#define FILES_A_DIR 250

/* Many are small, some as large as may be. */
static uint64_t size_of(uint32_t i)
{
    struct prng rng = {.state = load.seed * 1000003 + i};
    switch (prng_below(&rng, 8)) {
    case 0: return prng_below(&rng, 5000);
    case 1: return load.bytes;
    case 2: return (prng_below(&rng, (uint32_t)(load.bytes / 4096)) + 1) * 4096ull;
    default: return prng_below(&rng, (uint32_t)load.bytes) + 1;
    }
}

/* What the file has is one version, written once. */
static struct content content_of(uint32_t i, struct stretch *stretch)
{
    *stretch = (struct stretch){.end = size_of(i), .version = 1};
    return (struct content){.file = load.first + i, .version = 1, .n = stretch->end > 0, .stretches = stretch};
}

static void path_of(char *ret, size_t size, const char *dir, uint32_t i)
{
    snprintf(ret, size, "%s/d%u/f%u", dir, i / FILES_A_DIR, i);
}

int tree_make(struct actor *a)
{
    char path[512];
    if (mkdir(load.dir, 0755) < 0 && errno != EEXIST)
        return -errno;
    for (uint32_t i = 0; i < load.files; i++) {
        snprintf(path, sizeof(path), "%s/d%u", load.dir, i / FILES_A_DIR);
        if (i % FILES_A_DIR == 0 && mkdir(path, 0755) < 0 && errno != EEXIST)
            return -errno;
        path_of(path, sizeof(path), load.dir, i);
        int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0644);
        if (fd < 0)
            return -errno;
        uint64_t size = size_of(i);
        for (uint64_t at = 0; at < size; at += a->capacity) {
            size_t n = size - at < a->capacity ? size - at : a->capacity;
            content_make(load.first + i, 1, at, a->buf, n);
            if (pwrite(fd, a->buf, n, (off_t)at) != (ssize_t)n) {
                close(fd);
                return -EIO;
            }
        }
        if (close(fd) < 0)
            return -errno;
    }
    return 0;
}

/* A file a thread has open. */
struct held {
    int fd;
    uint32_t file;
    uint64_t next; /* where it goes on to read */
};

static bool hold(struct actor *a, struct held *h, uint32_t file)
{
    path_of(a->path, sizeof(a->path), load.dir, file);
    load_doing(a, "open", a->path);
    h->fd = open(a->path, O_RDONLY | O_CLOEXEC | (load_chance(a, 25) ? O_DIRECT : 0));
    if (h->fd < 0)
        return load_error(a, "open");
    h->file = file;
    h->next = 0;
    return true;
}

static void let_go(struct held *h)
{
    if (h->fd >= 0)
        close(h->fd);
    h->fd = -1;
}

/* Given back and wanted again: the worker hears of the one about when it is asked for the other. */
static bool reopen(struct actor *a, struct held *h)
{
    uint32_t file = h->file;
    let_go(h);
    if (load_chance(a, 50))
        usleep(load_below(a, 150000));
    return hold(a, h, file);
}

/* All at once, as a job ends and the next begins with the same files. */
static void reopen_all(struct actor *a, struct held *held)
{
    for (uint32_t i = 0; i < load.keep; i++)
        let_go(&held[i]);
    usleep(load_below(a, 150000));
    for (uint32_t i = 0; i < load.keep; i++)
        hold(a, &held[i], held[i].file);
}

static bool read_some(struct actor *a, struct held *h)
{
    struct stretch stretch;
    struct content c = content_of(h->file, &stretch);
    path_of(a->path, sizeof(a->path), load.dir, h->file);
    load_doing(a, "read", a->path);
    uint64_t size = content_size(&c), at = load_below(a, size) & ~4095ull;
    size_t n = (1 + load_below(a, 64)) * 4096ul;
    if (load_chance(a, 60)) /* without the kernel's pages of it, or nobody is asked */
        posix_fadvise(h->fd, 0, 0, POSIX_FADV_DONTNEED);
    switch (load_below(a, 8)) {
    case 0: return load_read_all(a, h->fd, &c);
    case 1: return load_read_map(a, h->fd, &c, at, n);
    case 2:
    case 3: return load_read(a, h->fd, &c, at, n);
    default:
        if (h->next >= size)
            h->next = 0;
        n = load_chance(a, 50) ? 131072 : n;
        at = h->next;
        h->next += n;
        return load_read(a, h->fd, &c, at, n);
    }
}

void tree_read(struct actor *a)
{
    struct held *held = calloc(load.keep, sizeof(*held));
    for (uint32_t i = 0; i < load.keep; i++)
        held[i].fd = -1;
    while (!load_ended()) {
        struct held *h = &held[load_below(a, load.keep)];
        if (load_below(a, 20 * load.keep) == 0)
            reopen_all(a, held);
        if (h->fd >= 0 && load_chance(a, 15))
            let_go(h);
        if (h->fd >= 0 && load_chance(a, 10) && !reopen(a, h))
            continue;
        if (h->fd < 0 && !hold(a, h, load_below(a, load.files)))
            continue;
        if (!read_some(a, h))
            let_go(h);
    }
    for (uint32_t i = 0; i < load.keep; i++)
        let_go(&held[i]);
    free(held);
}
