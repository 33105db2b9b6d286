/* SPDX-License-Identifier: Apache-2.0 */
/* Flags of CURVINE_GET for programs that read the same files again and again. */
#ifndef CURVINE_REREAD_H
#define CURVINE_REREAD_H

#include <stdint.h>

/* Keep a file of up to 64 KiB in memory once it was read whole twice, as the kernel does for a mount. Each GET still opens the file, so it
 * sees every change. Such files take up to half of memory_bytes, in addition. */
#define CURVINE_KEEP_SMALL 0x40000000

/*
 * A ticket says where the cache has an object of an attachment. With it, any process of the same user reads that file again without a
 * request to the master. The workers still check its key.
 *
 * A ticket that is empty, torn or outdated costs an ordinary read, which fills it anew. It is all zero at first, and may lie in shared memory.
 */
struct curvine_ticket {
    uint64_t opaque[8];
};

/*
 * value is the ticket of this path, and name that of its directory, which all files in it share. The library writes to both until done.
 * If they were valid, attr has only inode, size, version and type.
 *
 * Such a read is as fresh as any other. With CURVINE_CACHE_NAMES, one request renews a directory's ticket for all processes.
 * Without a name, nothing is checked: it gives the object of the first read for as long as the cache has that.
 */
#define CURVINE_WITH_TICKET 0x20000000

/*
 * With CURVINE_WITH_TICKET: one request renews the tickets of many directories. They lie in a row, after a ticket
 * for the row itself. size is the place of name among them, from 0. path2 has their paths in that order. Each ends with
 * '/' and a zero byte, and an empty one follows the last. The library uses the row and path2 until done.
 */
#define CURVINE_IN_ROW  0x08000000
#define CURVINE_ROW_MAX 512u /* directories */

#endif
