/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the library's private interface for open files, which cv and cv-fuse use: shortcuts for reading, and what a
 * mount knows about a close. It is not part of the public library.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"

/* Values for the flags of a request, each of which chooses a private path. No combination of public flags has one. */
enum client_shortcut {
    /* CURVINE_LOOKUP: the caller only wants to open a file (OP_WANTS_FILE). */
    CLIENT_LOOKUP_FOR_OPEN = 0x1304a7c1,
    /* CURVINE_READ, after client_file_needs_store(): it fetches all of a small file, so later reads need no request. */
    CLIENT_READ_FIRST,
    /* CURVINE_READ: it avoids a copy, since bytes may stay in the library's memory. See client_read_deliver(). */
    CLIENT_READ_IN_PLACE,
    /* CURVINE_ADVISE, for FUSE passthrough: it succeeds if a worker of this host has all of this read-only file in one
     * file of its own, which never changes, verified and in the page cache. The worker has half a second to respond.
     * After a success, the request's size is the worker's memory, and client_file_whole() returns that file's
     * descriptor, borrowed for as long as the file is open. */
    CLIENT_ADVISE_WHOLE,
    /* CURVINE_ADVISE: it gets the descriptor for the block whose index is in `offset`, for curvine_extents(). */
    CLIENT_ADVISE_DIRECT,
    /* CURVINE_ADVISE, after the load of a model: it succeeds if this host's worker has gathered all blocks, so that the
     * caller may drop its own pages. Errors: -ENODATA. */
    CLIENT_ADVISE_GATHERED,
    /* CURVINE_ADVISE, after the load of a model: the caller keeps its pages, so the worker drops its own, in the
     * background. It keeps those that other hosts read from it. Errors: -ENODATA nothing was gathered. */
    CLIENT_ADVISE_DELIVERED,
};

/* Returns whether the file's readers have read nearly all of it, in jumps. Any thread. */
bool client_file_was_loaded(const struct curvine_file *file);

/* Does the content of this file come from a store, with its beginning not cached here? Then the object may have changed
 * since its name was looked up, and the first read would fail with -CV_STALE_IDENTITY. So an open by name reads one
 * byte first, and after that error looks the name up again. Call in done() of CURVINE_OPEN. */
bool client_file_needs_store(const struct curvine_file *file);

/* Notes that the caller has read this piece through its mapping, so that its pages count against the limit. pin:
 * from the read, which must have returned only this piece. Any thread. */
void client_piece_touched(struct curvine *cv, void *pin, const struct curvine_piece *piece);

/* True: until this open, nobody had ever truncated the file or changed one of its bytes. False also if the master does
 * not count that. */
bool client_file_only_grew(const struct curvine_file *file);

/* As curvine_submit() of a request by inode, if it needs no control loop: it opens, reads or closes a small unchanged
 * object. Then done runs inside this call or on any thread of the library. False: nothing has happened. */
bool client_submit_anywhere(struct curvine *cv, struct curvine_request *q);
/* Counts of how many light files were opened, and how many of them needed the control loop later. Any thread. */
struct client_light_counts {
    uint64_t opens, promotions;
};
struct client_light_counts client_light_counts(const struct curvine *cv);

/* Returns, for the slow log, the worker whose call about this inode took longest, of the calls that have ended since
 * since_ns. 0: none took long. *ret_queried_store: the worker had to fetch from the store. Any thread. */
uint64_t client_waited_for(struct curvine *cv, uint64_t inode, uint64_t since_ns, bool *ret_queried_store);

#define CLIENT_WHOLE_BYTES_MIN (16u << 20) /* locking a smaller file for passthrough does not pay */
int client_file_whole(const struct curvine_file *file);

/* Flags of a mount's FLUSH, FSYNC and RELEASE, which decide whether it finalizes the file
 * (client/core/client_finalize.h). */
enum client_closer {
    CLIENT_FLUSH_BY_OPENER = 0x5ea10, /* a close by the process that opened the file */
    CLIENT_FLUSH_BY_WRITER,           /* a close by another process, which has written last */
    CLIENT_FLUSH_BY_OTHER,
    CLIENT_FSYNC_OF_MAPPING, /* an fsync of a mapping that has outlived the opener's descriptor */
    CLIENT_RELEASE_UNAWAITED,
    CLIENT_RELEASE_UNFINISHED, /* the mount ends while a program writes the file */
    CLIENT_FSYNC_OF_NFS,       /* an fsync by an NFS server, which may stand for its client's close */
    CLIENT_FLUSH_OF_LAST,      /* with --rw: the opener has written nothing, and closes its last descriptor */
};

/* Was a lock on this inode requested here since its open? Only then can a close have locks to release. Any thread. */
bool client_file_had_locks(const struct curvine_file *file);

/* The source of a file that is being copied. Pass it to client_file_copies() before the copy's first write. Each
 * write then gives the copy this mtime, unless that is 0, which saves a request. A worker may pack a write of the
 * whole file into a bundle with other small files. */
struct client_original {
    uint64_t size, mtime_ns;
};
void client_file_copies(struct curvine_file *file, struct client_original original);
