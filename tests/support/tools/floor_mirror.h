/* SPDX-License-Identifier: Apache-2.0 */
/* The least that a cache on the local disk can cost behind FUSE: it shows a directory, and computes a CRC32C of what is read. */
#pragma once

#include "fuse/cvfs_proto.h"

void floor_mirror_init(const char *directory);

/* Any request but INIT. Writes the response to out, which holds a MiB. Returns its bytes, or an error. */
int floor_mirror_answer(const struct fuse_in_header *head, void *out);
