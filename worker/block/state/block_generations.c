/* SPDX-License-Identifier: Apache-2.0 */
/* A shared-memory table of change counters, by which local clients notice that a block's state has changed. */
#include "worker/block/state/block_generations.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/old_glibc.h"
#include "base/random.h"

int block_generations_new(struct block_generations **ret)
{
    struct block_generations *g cleanup(block_generations_free_p) = calloc(1, sizeof(*g));
    if (!g)
        return -ENOMEM;
    g->fd = memfd_create("cv-worker-generations", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (g->fd < 0 || ftruncate(g->fd, BLOCK_GENERATIONS_BYTES) < 0)
        return -errno;
    void *p = mmap(NULL, BLOCK_GENERATIONS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, g->fd, 0);
    if (p == MAP_FAILED)
        return -errno;
    g->words = p;
    if (fcntl(g->fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_FUTURE_WRITE | F_SEAL_SEAL) < 0)
        return -errno;
    uint32_t first = (uint32_t)random_u64() | 1; /* never 0, and not what an earlier process had */
    for (uint32_t i = 0; i < BLOCK_GENERATIONS; i++)
        g->words[i] = first;
    *ret = take(g);
    return 0;
}

struct block_generations *block_generations_free(struct block_generations *g)
{
    if (!g)
        return NULL;
    if (g->words)
        munmap((void *)g->words, BLOCK_GENERATIONS_BYTES);
    close_fd(g->fd);
    free(g);
    return NULL;
}

void block_generations_change_all(struct block_generations *g)
{
    for (uint32_t i = 0; i < BLOCK_GENERATIONS; i++)
        g->words[i] += 2;
}
