/* SPDX-License-Identifier: Apache-2.0 */
/* Cached mappings of open files for mincore(2) (file_view.h). */
#include "base/disk/file_view.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "base/cleanup.h"

#define FDS_MAX       (1 << 17)
#define VIEWS_MAX     16384 /* the most cached mappings of a process: a quarter of the default vm.max_map_count */
#define QUESTIONS_MIN 16    /* queries of a file before it gets a cached mapping, or a larger one */
#define BYTES_MIN     (64ull << 20)

struct view {
    char *p;
    uint64_t bytes;
    struct view *older; /* the view that this one has replaced, which another thread may still use */
};

static struct descriptor {
    struct view *_Atomic view;
    atomic_uint questions;
    atomic_bool allowed;
} descriptors[FDS_MAX];

static atomic_uint view_count;
static _Atomic uint64_t view_bytes;

static struct descriptor *descriptor_of(int fd)
{
    return fd >= 0 && fd < FDS_MAX ? &descriptors[fd] : NULL;
}

/* Returns the most bytes of all cached mappings: an eighth of the address space. The address of a stack variable
 * approximates the size of that space. */
static uint64_t bytes_max(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_AS, &limit) < 0 ? 0 : min((uint64_t)limit.rlim_cur, (uint64_t)(uintptr_t)&limit) / 8;
}

static struct view *view_free(struct view *v)
{
    if (v->p != MAP_FAILED)
        munmap(v->p, v->bytes);
    view_bytes -= v->bytes;
    view_count--;
    free(v);
    return NULL;
}

static struct view *view_new(int fd, uint64_t bytes)
{
    struct view *v = malloc(sizeof(*v));
    if (!v)
        return NULL;
    const unsigned count = atomic_fetch_add(&view_count, 1);
    const bool fits = atomic_fetch_add(&view_bytes, bytes) + bytes <= bytes_max() && count < VIEWS_MAX;
    *v = (struct view){.p = fits ? mmap(NULL, bytes, PROT_NONE, MAP_PRIVATE, fd, 0) : MAP_FAILED, .bytes = bytes};
    return v->p == MAP_FAILED ? view_free(v) : v;
}

void file_view_allow(int fd)
{
    struct descriptor *d = descriptor_of(fd);
    if (!d)
        return;
    assert(!d->view); /* a mapping left from this descriptor number would be of another file */
    d->questions = 0;
    d->allowed = true;
}

const char *file_view_get(int fd, uint64_t end)
{
    struct descriptor *d = descriptor_of(fd);
    if (!d || !d->allowed)
        return NULL;
    struct view *v = d->view;
    if (v && end <= v->bytes)
        return v->p;
    if ((atomic_fetch_add(&d->questions, 1) + 1) % QUESTIONS_MIN || end > bytes_max())
        return NULL;
    v = view_new(fd, 2 * end + BYTES_MIN);
    if (!v)
        return NULL;
    v->older = atomic_exchange(&d->view, v);
    return v->p;
}

int file_view_close(int fd)
{
    struct descriptor *d = descriptor_of(fd);
    if (d) {
        d->allowed = false;
        for (struct view *v = atomic_exchange(&d->view, NULL), *older; v; v = older) {
            older = v->older;
            view_free(v);
        }
    }
    return close_fd(fd);
}
