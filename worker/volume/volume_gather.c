/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves all blocks of a cached file into one volume. A file's blocks are spread over all disks of their tier, but FUSE
 * passthrough needs them in one backing file. So a file that was opened that way moves to the volume of its first
 * block, if all of it is cached in that tier.
 */
#include <errno.h>

#include "worker/volume/volume.h"

#define FILES_MAX 1024 /* files that wait; others are gathered after a later open */

void worker_volumes_gather(struct worker_volumes *v, const struct rec_block *first)
{
    if (v->lone || first->file_bytes <= first->block_bytes)
        return;
    pthread_mutex_lock(&v->lock);
    const struct rec_block *files = (const void *)v->gathers.p;
    size_t count = v->gathers.n / sizeof(*files), i = 0;
    while (i < count && files[i].inode != first->inode)
        i++;
    if (i == count && count < FILES_MAX)
        (void)buf_append(&v->gathers, first, sizeof(*first));
    pthread_mutex_unlock(&v->lock);
}

static uint32_t length_of(const struct rec_block *b)
{
    return (uint32_t)min(b->file_bytes - min(b->file_bytes, (uint64_t)b->index * b->block_bytes),
                         (uint64_t)b->block_bytes);
}

/* Returns a new reference to the volume that has all of this clean block. NULL: none. */
static struct volume *holder_of(struct worker_volumes *v, const struct rec_block *b)
{
    struct volume *vol cleanup(volume_unholdp) = NULL;
    struct block_found found;
    const bool has = volume_lookup(v, b, &vol, &found) == 0 && !found.written && found.version == b->version &&
                     found.chunks * BLOCK_CHUNK_BYTES >= length_of(b);
    return has ? take(vol) : NULL;
}

static bool is_worth_it(struct volume *to, struct rec_block b)
{
    uint64_t bytes = 0;
    for (; length_of(&b); b.index++) {
        struct volume *from cleanup(volume_unholdp) = holder_of(to->all, &b);
        if (!from || from->tier != to->tier)
            return false;
        bytes += from == to ? 0 : length_of(&b);
    }
    return bytes && bytes < volume_free_space(to) && b.file_bytes <= block_export_whole_max(to->store);
}

/* Move one block to the volume of its file's first block. For block 0, only decide whether moving the file is
 * worthwhile. Returns 1 to continue with the next block. */
static int gather_block(struct worker_volumes *v, void *arg)
{
    const struct rec_block *b = arg;
    struct rec_block first = *b;
    first.index = 0;
    struct volume *to cleanup(volume_unholdp) = holder_of(v, &first), *from cleanup(volume_unholdp) = holder_of(v, b);
    if (!to || !from || to->state != VOLUME_SERVING)
        return 0;
    if (!b->index)
        return is_worth_it(to, first);
    struct volume_move move = {b->inode, b->index, to, .urgent = true};
    if (from != to)
        volume_move(from, &move, 1);
    return move.result == 0;
}

bool volume_gather(struct worker_volumes *v)
{
    struct rec_block b = {};
    pthread_mutex_lock(&v->lock);
    if (v->gathers.n)
        memcpy(&b, v->gathers.p, sizeof(b));
    pthread_mutex_unlock(&v->lock);
    if (!b.inode)
        return false;
    const bool goes_on = worker_volumes_work(v, gather_block, &b, sizeof(b)) == 1;
    b.index++;
    pthread_mutex_lock(&v->lock);
    memcpy(v->gathers.p, &b, sizeof(b));
    if (!goes_on || !length_of(&b)) {
        v->gathers.n -= sizeof(b);
        memmove(v->gathers.p, v->gathers.p + sizeof(b), v->gathers.n);
    }
    pthread_mutex_unlock(&v->lock);
    return true;
}
