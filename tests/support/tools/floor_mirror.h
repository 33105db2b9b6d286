/* SPDX-License-Identifier: Apache-2.0 */
/* The least that a cache on the local disk can cost behind FUSE: it shows a directory, and computes a CRC32C of what is
 * read. */
#pragma once

#include <stdbool.h>

#include "fuse/cvfs_proto.h"

/* by_tcp: the content crosses the loopback, as if another host had the directory. */
void floor_mirror_init(const char *directory, bool by_tcp);

/* A bare copy of the files by TCP into memory, with a CRC32C and a connection for each core. Prints its GB/s. */
void floor_mirror_copy(char **files);

/* Any request but INIT. Writes the response to out, which holds a MiB. Returns its bytes, or an error. */
int floor_mirror_answer(const struct fuse_in_header *head, void *out);
