/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out which process closes a descriptor. The kernel sends a FLUSH for each descriptor, also when a child execs or
 * exits. Only some of those finalize the file (client/core/client_finalize.h). Requests name threads, and /proc shows
 * their processes. Any thread.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* What is known about the processes that use one handle. If it is all zero, as for a handle of an earlier daemon, each
 * FLUSH counts as coming from the process that opened the file. */
struct cvfs_closer {
    uint32_t opener;
    bool follows_writers;    /* a close by the last writer finalizes the file, as the opener's does */
    _Atomic uint32_t writer; /* the thread that wrote last */
    _Atomic bool writer_is_other;
    _Atomic bool unflushed;
    _Atomic bool has_written;
    _Atomic bool truncated;  /* the file was truncated or created through this handle */
    _Atomic bool is_program; /* a sync of this handle came from an ordinary program, not from an NFS server */
    /* The opener has closed a descriptor; a mapping has written since the last finalization. */
    _Atomic bool closed, mapped;
    /* Where the handle's only write ended, if that write just set the size (CVFS_WRITES_STRETCH); else 0. */
    _Atomic uint64_t stretched_to;
};

/* The kinds of writes. STRETCH is a single byte after the start, through a descriptor that can be mapped: NumPy gives a
 * memmap its size that way. */
enum cvfs_write_kind { CVFS_WRITES_DATA, CVFS_WRITES_MAPPING, CVFS_WRITES_STRETCH };

void cvfs_closer_write(struct cvfs_closer *c, uint32_t thread, enum cvfs_write_kind kind, uint64_t end);
/* Classifies a FLUSH by the process that sends it. Returns an enum client_closer. */
uint32_t cvfs_closer_flush(struct cvfs_closer *c, uint32_t thread, uint64_t inode);
/* Returns enum client_closer if this FSYNC finalizes the file, or 0. */
uint32_t cvfs_closer_sync(struct cvfs_closer *c, uint32_t thread);
/* Returns whether the program seems to have finished the file. Call it if the mount ends without the RELEASE, which an
 * unmount can overtake. */
bool cvfs_closer_has_finished(const struct cvfs_closer *c);
