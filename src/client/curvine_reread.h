/* SPDX-License-Identifier: Apache-2.0 */
/* Two flags of CURVINE_GET for programs that read the same files again and again. */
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
 * It gives the object as it was at the first read, for as long as the cache has that, even if the file has changed. So it suits the epochs
 * of one training run. A ticket that is empty, torn or outdated costs an ordinary read, which fills it anew.
 *
 * It is all zero at first, and may lie in shared memory.
 */
struct curvine_ticket {
    uint64_t opaque[6];
};

/* value is the ticket of this path. The library writes to it until done. If it was valid, attr has only inode, size, version and type. */
#define CURVINE_WITH_TICKET 0x20000000

#endif
