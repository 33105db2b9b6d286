/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/table/cvfs_closer.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "client/client_ask.h"

/* False if we cannot tell: a thread is outside our pid namespace, or the earlier one has ended. */
static bool is_other_process(uint32_t thread, uint32_t earlier)
{
    char path[48];
    if (!thread || !earlier || thread == earlier)
        return false;
    snprintf(path, sizeof(path), "/proc/%u/task/%u", thread, earlier);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return false;
    snprintf(path, sizeof(path), "/proc/%u", earlier);
    return access(path, F_OK) == 0;
}

/* The writing thread may end before the next FLUSH, so we look at it now. */
void cvfs_closer_write(struct cvfs_closer *c, uint32_t thread, bool by_mapping)
{
    if (!by_mapping && !c->unflushed)
        c->unflushed = true;
    if (by_mapping)
        c->mapped = true;
    else if (c->follows_writers && atomic_exchange(&c->writer, thread) != thread)
        c->writer_is_other = is_other_process(thread, c->opener);
}

uint32_t cvfs_closer_flush(struct cvfs_closer *c, uint32_t thread)
{
    c->unflushed = false;
    if (is_other_process(thread, c->opener))
        return c->writer_is_other && !is_other_process(thread, c->writer) ? CLIENT_FLUSH_BY_WRITER
                                                                          : CLIENT_FLUSH_BY_OTHER;
    c->closed = true;
    c->mapped = false;
    return CLIENT_FLUSH_BY_OPENER;
}

bool cvfs_closer_sync(struct cvfs_closer *c)
{
    return (c->closed || !c->opener) && atomic_exchange(&c->mapped, false);
}

bool cvfs_closer_has_finished(const struct cvfs_closer *c)
{
    return c->closed && !c->unflushed;
}
