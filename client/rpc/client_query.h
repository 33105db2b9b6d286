/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the library's private interface for cv, cv-fuse and the project's other programs: status and administration
 * messages to masters and workers, and settings of the handle. It is not part of the public library.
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

/* Sends a message and waits. The response's body is appended to *response; decoded texts borrow from it. It retries
 * until the deadline. Changes such as attachment_add, quota_set and upgrade get a slot of the session, so they are
 * executed once. timeout_ms 0: the handle's.
 * Errors: the response's, -CV_DEADLINE, -ENOMEM. */
int client_query(struct curvine *cv, uint16_t type, const struct wire_desc *desc, const void *record,
                 uint32_t timeout_ms, struct buf *response);

/* As curvine_submit() of a GETATTR, but attr becomes that of the directory above inode, without a lease. Errors: see
 * MSG parent. */
void client_submit_parent(struct curvine *cv, struct curvine_request *q);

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
