/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out which process closes a descriptor. The kernel sends a FLUSH for each descriptor, also when a child execs or
 * exits. Only some of those finalize the file (client/core/client_finalize.h). Requests name threads, and /proc tells
 * their processes. Any thread.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* The state of one handle. All zero: each FLUSH counts as the opener's, as for a handle of an earlier daemon. */
struct cvfs_closer {
    uint32_t opener;
    bool follows_writers;    /* the last writer's close counts, too */
    _Atomic uint32_t writer; /* the thread that wrote last */
    _Atomic bool writer_is_other;
    _Atomic bool unflushed;
    _Atomic bool has_written;
    _Atomic bool truncated;        /* or created, through this handle */
    _Atomic bool is_program;       /* its syncs do not come from an NFS server */
    _Atomic bool closed, mapped;   /* the opener has flushed; a mapping has written since the last finalization */
    _Atomic uint64_t stretched_to; /* the end of its only write, if that was a STRETCH; else 0 */
};

/* STRETCH: a single byte after the start, through a descriptor that can be mapped. So NumPy gives a memmap its size. */
enum cvfs_write_kind { CVFS_WRITES_DATA, CVFS_WRITES_MAPPING, CVFS_WRITES_STRETCH };

void cvfs_closer_write(struct cvfs_closer *c, uint32_t thread, enum cvfs_write_kind kind, uint64_t end);
/* Returns enum client_closer. */
uint32_t cvfs_closer_flush(struct cvfs_closer *c, uint32_t thread, uint64_t inode);
/* Returns enum client_closer if this FSYNC finalizes the file, or 0. */
uint32_t cvfs_closer_sync(struct cvfs_closer *c, uint32_t thread);
/* The mount ends without the RELEASE, which an unmount can overtake. Does it look as if the program had finished? */
bool cvfs_closer_has_finished(const struct cvfs_closer *c);
