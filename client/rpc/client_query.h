/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the library's private interface for cv, cv-fuse and the project's other programs: status and administration
 * messages to masters and workers, and special flags and queries for open files. It is not part of the public library.
 */
#pragma once

#include <stdbool.h>

#include "base/text.h"
#include "base/uuid.h"
#include "client/curvine.h"
#include "wire/message.h"

/* The id of the cluster that the handle is connected to. Any thread. */
struct uuid client_cluster(const struct curvine *cv);

/* Change the deadline of calls that name none, from the next one on (curvine_options.timeout_ms). */
void client_timeout_set(struct curvine *cv, uint32_t timeout_ms);
uint32_t client_timeout_ms(const struct curvine *cv);

/* Limits the handle's memory. Call before the first file is opened. write_bytes limits each of these: buffered
 * writes, writes in flight, and the memory shared with one worker. mapped_bytes limits the pages that
 * client_piece_touched() leaves in the process. */
void client_limit_memory(struct curvine *cv, uint64_t write_bytes, uint64_t mapped_bytes);

/* Notes that the caller has read this piece through its mapping, so that its pages count against the limit. pin:
 * from the read, which must have returned only this piece. Any thread. */
void client_piece_touched(struct curvine *cv, void *pin, const struct curvine_piece *piece);

/* Sends a message and waits. The response's body is appended to *response; decoded texts borrow from it. It retries
 * until the deadline. Changes such as attachment_add, quota_set and upgrade get a slot of the session, so they are
 * executed once. timeout_ms 0: the handle's.
 * Errors: the response's, -CV_DEADLINE, -ENOMEM. */
int client_query(struct curvine *cv, uint16_t type, const struct wire_desc *desc, const void *record,
                 uint32_t timeout_ms, struct buf *response);

/* Does the content of this file come from a store, with its beginning not cached here? Then the object may have changed
 * since its name was looked up, and the first read would fail with -CV_STALE_IDENTITY. So an open by name reads one
 * byte first, and after that error looks the name up again. Call in done() of CURVINE_OPEN. */
bool client_file_needs_store(const struct curvine_file *file);
/* A value for the flags of the CURVINE_READ that follows client_file_needs_store(). That read fetches all of a small
 * file, so later reads need no request. */
#define CLIENT_READ_FIRST 0x1305a7c1u

/* True: until this open, nobody had ever truncated the file or changed one of its bytes. False also if the master does not count that. */
bool client_file_only_grew(const struct curvine_file *file);

/* As curvine_submit() of a request by inode, if it needs no control loop: it opens, reads or closes a small unchanged object. Then done
 * runs inside this call or on any thread of the library. False: nothing has happened. */
bool client_submit_anywhere(struct curvine *cv, struct curvine_request *q);
/* Counts of how many light files were opened, and how many of them needed the control loop later. Any thread. */
struct client_light_counts {
    uint64_t opens, promotions;
};
struct client_light_counts client_light_counts(const struct curvine *cv);

/* Returns, for the slow log, the worker whose call about this inode took longest, of the calls that have ended since
 * since_ns. 0: none took long. *ret_queried_store: the worker had to fetch from the store. Any thread. */
uint64_t client_waited_for(struct curvine *cv, uint64_t inode, uint64_t since_ns, bool *ret_queried_store);

/* As curvine_submit() of a GETATTR, but attr becomes that of the directory above inode, without a lease. Errors: see MSG parent. */
void client_submit_parent(struct curvine *cv, struct curvine_request *q);

/* A value for the flags of a CURVINE_ADVISE, for FUSE passthrough. The request succeeds if a worker of this host has
 * all of this read-only file in one file of its own, which never changes, verified and in the page cache. The worker has half
 * a second to respond. After a success, the request's size is the worker's memory, and client_file_whole() returns that file's
 * descriptor, borrowed for as long as the file is open. */
#define CLIENT_ADVISE_WHOLE    0x1303u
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

/* From now on names are served as the master knows them, and no store is queried. Call while no request runs. */
void client_disable_store_queries(struct curvine *cv);

/* As client_query(), but sent to a worker, by its id from MSG workers. A worker on this host is reached over its unix
 * socket. data: is sent along, may be NULL. For block_read, *response gets the data, checked against its checksums.
 * Errors: as client_query; -CV_NO_WORKER the cluster has no such worker; -CV_UNREACHABLE. */
int client_query_worker(struct curvine *cv, uint64_t worker, uint16_t type, const struct wire_desc *desc,
                        const void *record, const void *data, uint32_t data_n, uint32_t timeout_ms,
                        struct buf *response);

/* Returns whether the leader accepts GROUP_KERNEL_CHECKED from this client, which says that the kernel has checked a
 * caller's groups. The leader says so when the session is opened. */
bool client_may_cite_kernel(const struct curvine *cv);

/* Returns how often a directory's fsync has returned -CV_ACK_LOST. Only one user of the handle gets each such error,
 * so the others can watch this count. Any thread. */
uint64_t client_losses_reported(const struct curvine *cv);
