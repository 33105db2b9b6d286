/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads data from a worker's cache files, which may become unreadable at any time, because a sector is bad or the file
 * is truncated. In a mapping the processor reports that as SIGBUS; here it becomes an error.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"

/* Installs a handler of SIGBUS. A signal that does not come from cvfs_copy_finds_hole() still ends the process. */
int cvfs_copy_start(void);

/* Copies a piece; a file is read by its descriptor. Errors: -EIO: not all of the piece can be read. */
int cvfs_copy(void *to, const struct curvine_piece *piece);

/* Does a mapped piece have a hole (base/disk/hole.h), or a page that cannot be read? Copies nothing. Any thread that
 * does not block SIGBUS. */
bool cvfs_copy_finds_hole(const struct curvine_piece *piece);
