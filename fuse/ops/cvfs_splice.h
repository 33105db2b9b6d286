/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Responds to a READ with the pages of a worker's file, through a pipe of the calling thread. That saves the copy to
 * the slot. A page that cannot be read fails on its way into the pipe, before the kernel has seen any of the response.
 */
#pragma once

#include <stdbool.h>

#include "client/cache/client_stamp.h"
#include "client/curvine.h"

bool cvfs_splice_fits(const struct curvine_piece *piece);

/* Responds to request `unique` on the FUSE device with a piece that fits. False: the caller has to copy it. */
bool cvfs_splice_respond(int device, uint64_t unique, const struct curvine_piece *piece, struct client_stamp stamp);

/* Close this thread's pipe, if it has one. */
void cvfs_splice_close(void);
