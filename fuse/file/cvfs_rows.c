/* SPDX-License-Identifier: Apache-2.0 */
/* Records open files and listings in the state file. A handle has the row of its index. */
#include <assert.h>
#include <errno.h>

#include "client/session/client_resume.h"
#include "fuse/cvfs_internal.h"

static_assert(CVFS_HANDLE_CHUNK * CVFS_HANDLE_CHUNKS == CVFS_HANDLES_MAX, "each handle has a row");

static struct cvfs_handle_row *row_of(struct cvfs *fs, uint64_t number)
{
    return &fs->state->handles[(uint32_t)number];
}

/* Records an open handle in the state file. The request's record names the handle first. So a successor that repeats
 * the request can close the handle, which the kernel has never seen. */
void cvfs_row_open(struct cvfs_request *r, uint64_t number, const struct cvfs_handle *h, uint32_t mode)
{
    struct cvfs_handle_row *row = row_of(r->fs, number);
    r->record->handle = number;
    cvfs_state_use(&r->fs->state->handles_used, (uint32_t)number);
    row->flags = h->flags;
    row->mode = mode;
    row->inode = h->inode;
    row->around_pages = h->around_pages;
    row->backing = h->backing;
    atomic_store_explicit(&row->append_error, 0, memory_order_relaxed);
    atomic_store_explicit(&row->place, 0, memory_order_relaxed);
    if (h->file)
        client_file_track(h->file, &row->file, number);
    atomic_store_explicit(&row->generation, (uint32_t)(number >> 32), memory_order_release);
}

void cvfs_row_forget_backing(struct cvfs *fs, uint64_t number)
{
    row_of(fs, number)->backing = 0;
}

int cvfs_row_swap_append_error(struct cvfs *fs, uint64_t number, int code)
{
    assert(code <= 0 && code >= INT16_MIN);
    return atomic_exchange(&row_of(fs, number)->append_error, (int16_t)code);
}

uint32_t cvfs_row_mark(const struct cvfs *fs, uint64_t number)
{
    uint32_t index = (uint32_t)number;
    return 1u + (index < CVFS_HANDLES_MAX ? fs->state->handles[index].file.dirty_changes : 0);
}

void cvfs_row_close(struct cvfs *fs, uint64_t number)
{
    uint32_t place = cvfs_handle_get(&fs->handles, number)->place;
    atomic_store_explicit(&row_of(fs, number)->generation, (uint32_t)(number >> 32) + 1, memory_order_release);
    cvfs_handle_release(&fs->handles, number);
    if (!place)
        return;
    pthread_mutex_lock(&fs->places.lock);
    /* Put the two records that saved this listing's position on the free list. If memory runs out, they are never used
     * again. */
    (void)buf_append(&fs->places.free, &(uint32_t){place - 1}, sizeof(uint32_t));
    pthread_mutex_unlock(&fs->places.lock);
}

/* ---- the positions of listings ---- */

static uint32_t take_pair(struct cvfs_places *s)
{
    uint32_t pair = UINT32_MAX;
    pthread_mutex_lock(&s->lock);
    if (s->free.n)
        memcpy(&pair, s->free.p + (s->free.n -= sizeof(pair)), sizeof(pair));
    else if (s->made < CVFS_PLACES_MAX)
        pair = s->made++;
    pthread_mutex_unlock(&s->lock);
    return pair;
}

struct cvfs_place *cvfs_place_next(struct cvfs *fs, uint64_t number, struct cvfs_handle *h)
{
    uint32_t now = row_of(fs, number)->place;
    if (!h->place)
        h->place = take_pair(&fs->places) + 1;
    return h->place ? &fs->state->places[now ? (now - 1) ^ 1 : 2 * (h->place - 1)] : NULL;
}

void cvfs_place_commit(struct cvfs *fs, uint64_t number, const struct cvfs_place *p)
{
    atomic_store_explicit(&row_of(fs, number)->place, (uint32_t)(p - fs->state->places) + 1, memory_order_release);
}

int cvfs_places_restore(struct cvfs *fs)
{
    bool *used cleanup(freep) = calloc(CVFS_PLACES_MAX, sizeof(*used));
    int r = used ? 0 : -ENOMEM;
    uint32_t position = 0;
    for (uint64_t number; r == 0 && cvfs_handle_next(&fs->handles, &position, &number);) {
        uint32_t place = cvfs_handle_get(&fs->handles, number)->place;
        if (place)
            used[place - 1] = true;
        fs->places.made = max(fs->places.made, place);
    }
    for (uint32_t pair = 0; r == 0 && pair < fs->places.made; pair++)
        if (!used[pair])
            r = buf_append(&fs->places.free, &pair, sizeof(pair));
    return r;
}
