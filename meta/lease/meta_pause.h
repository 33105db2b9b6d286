/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader pauses the writers of a file by taking the write lease (op/meta_op_write_lease.c). They commit before they
 * yield, so the rows then describe all bytes that workers have. A copy of a block, the start of an upload and a
 * truncation need that. A pause ends by itself after 2.5 s.
 */
#pragma once

#include "meta/meta_core.h"

#define PAUSE_NS 2500000000ull
#define REST_NS  250000000ull   /* writers run at least this long between two pauses */
#define YIELD_NS 10000000000ull /* a truncation waits this long for a writer, which may itself wait for space */

enum pause_reason { PAUSE_COPY = 1, PAUSE_UPLOAD = 2, PAUSE_TRUNCATE = 4 };

/*
 * Requests the write lease back from the file's writers. Returns whether the file is paused. No pause begins within
 * REST_NS of the last one.
 */
bool pause_begin(struct run *u, uint64_t inode, enum pause_reason why);
void pause_end(struct run *u, uint64_t inode, enum pause_reason why);
bool pause_is_on(const struct run *u, uint64_t inode);
uint64_t pause_age_ns(const struct run *u, uint64_t inode); /* valid only during a pause */

/* Before a truncation, make other sessions yield the write lease, or they would append at the old end.
 * Errors: -CV_STORE_FIRST retry (-CV_BUSY would stall the apply thread). */
int pause_for_truncation(struct run *u, uint64_t inode);
/* Is a truncation waiting for the file's writers? Then new writers need the write lease. */
bool pause_awaits_truncation(const struct run *u, uint64_t inode);
/*
 * Call this when a request has ended, or has paused a file. If an earlier try has paused another file, that pause ends:
 * a retry may fail, or find that the name has left the file, and then no truncation follows.
 */
void pause_follow_request(struct run *u, struct slot *slot);

/* Give up the write lease. queue_position: the handle's place among the waiting writers, or 0. */
void handle_yield(struct handle *h, uint64_t queue_position);
/* Revoke the write lease. The session may still have uncommitted writes, which it could commit through any handle. */
void handle_lose_write_lease(struct handle *h);
bool handle_lacks_write_lease(const struct run *u, const struct handle *own);

/*
 * Restores the write lease of a handle that is reasserted or reopened. A new leader or session has no record of write
 * leases. So a handle with uncommitted writes keeps its lease only if nobody else has had it.
 */
void handle_returns(struct run *u, const struct meta_inode *i, uint64_t handle, const struct rec_write_base *base);

/* A write handle that has not yielded, and whose session has this reachability. NULL: there is none. */
const struct handle *active_writer(const struct run *u, uint64_t inode, enum reachability reachability);
