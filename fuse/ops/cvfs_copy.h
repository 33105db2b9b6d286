/* SPDX-License-Identifier: Apache-2.0 */
/* Reads data from a worker's cache files, which may become unreadable at any time. */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"

/* Copies a piece; a file is read by its descriptor. Errors: -EIO: not all of the piece can be read. */
int cvfs_copy(void *to, const struct curvine_piece *piece);

/* Does a mapped piece have a hole (base/disk/hole.h), or a page that cannot be read? Copies nothing. Any thread that
 * does not block SIGBUS. */
bool cvfs_copy_finds_hole(const struct curvine_piece *piece);
