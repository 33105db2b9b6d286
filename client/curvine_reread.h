/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine's interface for programs that read the same files in every epoch, such as data loaders. Its flags for
 * CURVINE_GET save requests: one keeps small files in memory, and the others read a file by a cached handle, a
 * ticket. */
#ifndef CURVINE_REREAD_H
#define CURVINE_REREAD_H

#include <stdint.h>

/* Keep a file of up to 64 KiB in memory once it was read whole twice, as the kernel does for a mount. Each GET still
 * opens the file, so it sees every change. Such files take up to half of memory_bytes, in addition. */
#define CURVINE_KEEP_SMALL 0x40000000

/*
 * A ticket says where the cache has an object of an attachment. With it, any process of the same user reads that file
 * again without a request to the master. The workers still check the process's key.
 *
 * A ticket that is empty, half written or outdated costs an ordinary read, which fills it anew. A ticket is all zero at
 * first, and may lie in shared memory.
 */
struct curvine_ticket {
    uint64_t opaque[8];
};

/*
 * Read by ticket. The request's `value` is the ticket of its path. `name` is the ticket of the directory, which all
 * files in it share. The library writes to both tickets until the request ends. If they were valid, attr has only
 * inode, size, version and type.
 *
 * A read by ticket is as fresh as any other. With CURVINE_CACHE_NAMES, one request renews a directory's ticket for all
 * processes. Without a directory's ticket, nothing is checked: the read gives the object of the first read for as long
 * as the cache has that.
 */
#define CURVINE_WITH_TICKET 0x20000000

/* With CURVINE_WITH_TICKET: fail with -EAGAIN if the tickets are not valid, or should be renewed now. The caller
 * should then fill the next few hundred tickets, with CURVINE_FILL_TICKETS. */
#define CURVINE_TICKET_ONLY 0x04000000

/*
 * Read nothing, but fill and renew the tickets of the files that come next, with one request to the master. It waits
 * for no store. path is "/". buffer is an array of `size` tickets, and name an array of struct curvine_sample. path2
 * has their paths in that order, each with a zero byte at its end. The library uses all three until done. One request
 * fills up to 1,024 tickets that need it.
 * Errors: -EINVAL an index is outside the array.
 */
#define CURVINE_FILL_TICKETS 0x02000000

#define CURVINE_NO_TICKET UINT32_MAX

struct curvine_sample {
    uint32_t ticket, directory; /* indexes into the array. The directory's may be CURVINE_NO_TICKET */
    uint32_t is_filled;         /* result. 0: read it without CURVINE_TICKET_ONLY, which also reports its error */
};

/* CURVINE_FILL_TICKETS replaces CURVINE_IN_ROW and CURVINE_ROW_MAX. A read with this flag is an ordinary read by
 * ticket. */
#define CURVINE_IN_ROW  0x08000000
#define CURVINE_ROW_MAX 512u

#endif
