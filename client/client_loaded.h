/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a mount end the load of a model with one copy of it in the page cache. During the load there are two: the file
 * of this host's worker, in which the model is gathered (read/client_ahead.c), and the mount's own pages.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"

/* The flags of a CURVINE_ADVISE for a file that was loaded. Both fail with -ENODATA if nothing was gathered. */
enum {
    /* It succeeds if this host's worker has all blocks, so that the caller may drop its own pages. */
    CLIENT_ADVISE_GATHERED = 0x1304a7d1,
    /* The caller keeps its pages, so the worker drops its own, in the background. It keeps those that other hosts read
     * from it. */
    CLIENT_ADVISE_DELIVERED,
};

/* Returns whether the file's readers have read nearly all of it, in jumps. Any thread. */
bool client_file_was_loaded(const struct curvine_file *file);

struct client_io;
void client_loaded_advise(struct client_io *io);
