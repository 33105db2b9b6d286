/* SPDX-License-Identifier: Apache-2.0 */
/* Maps a local worker's table of block generations into memory. The worker changes an entry there when readers may
 * no longer trust that block: read/client_trust.c. */
#include <errno.h>
#include <sys/mman.h>

#include "client/transport/client_transport.h"

/* Maps a worker's shared table of block generations: counters that the worker changes when a block that we read by
 * descriptor is no longer to be trusted. Other threads read the table at any time, so a new one is mapped at the old
 * address. fd -1: map zeros. */
int client_generations_map(struct client_worker *w, int fd)
{
    int how = (fd < 0 ? MAP_PRIVATE | MAP_ANONYMOUS : MAP_SHARED) | (w->generations ? MAP_FIXED : 0);
    void *p = mmap((void *)w->generations, BLOCK_GENERATIONS_BYTES, PROT_READ, how, fd, 0);
    if (p == MAP_FAILED)
        return -ENOMEM;
    w->generations = p;
    w->has_generations = fd >= 0;
    return 0;
}

void client_generations_forget(struct client_worker *w)
{
    if (w->has_generations)
        (void)client_generations_map(w, -1);
}

void client_generations_fini(struct client_worker *w)
{
    if (w->generations)
        munmap((void *)w->generations, BLOCK_GENERATIONS_BYTES);
}
