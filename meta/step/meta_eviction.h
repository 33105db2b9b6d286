/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps scratch space with the parameter evict within its limit: it counts the bytes, tracks each file's last use, and
 * makes writers wait. One worker, the *deleter*, removes old files (worker/job/worker_eviction.h).
 *
 *      the bytes in use    a quota without a limit, made with the attachment
 *      the last use        atime, which each open moves
 *      at the limit        new names wait with -CV_BUSY
 *      on each worker      a part of the limit: worker/volume/volume_scratch.c
 *      a full worker       its writers wait, and the deleter learns how much space they want
 *
 * Nobody waits for a deleter that has deleted nothing for five seconds.
 *
 * A file that outgrows the limit cannot stay, so it must not displace all others first. But nobody knows how large a
 * file will become. So while it is written, the largest file counts only as a quarter of the limit. Once it exceeds the
 * limit, it counts as nothing while it is open. The rest of its bytes is the *surplus*.
 */
#pragma once

#include "meta/meta_core.h"
#include "meta/format/meta_evicts.h"

/* The attachment's limit in bytes; 0: it does not evict. */
uint64_t eviction_limit(const struct meta *m, uint32_t attachment);

bool eviction_is_used(const struct meta *m); /* Does any attachment evict? */
/* Returns whether a removed file's data must stay, because a session that has not yet reported to this leader may have
 * it open. Unlike is_kept_for_silent(), it is false in an attachment that evicts. There, new files take the place of
 * removed ones, so keeping both could fill the workers with twice the attachment's size limit. */
bool eviction_leaves_to_silent(const struct meta *m, const struct meta_inode *i);

/* Give a new attachment's directory the quota that counts its bytes. Reserve: one id and one row. */
void eviction_attach(struct run *u, uint64_t directory);

/* Call this before a name is created in dir. Errors: -CV_BUSY the attachment is at its limit, so wait for the
 * deleter. */
int eviction_check_new(struct run *u, const struct meta_inode *dir);
/* After a change of size: keep track of the attachment's largest file. */
void eviction_resized(struct run *u, const struct meta_inode *i);
/* Returns how many of the `used` bytes count against the limit. One large, open file may count less than its size. It
 * does not count at all if it exceeds the limit by itself. Otherwise it counts for at most a quarter of the limit while
 * it is open for writing. */
uint64_t eviction_counted(const struct meta *m, uint32_t attachment, uint64_t used);
/* After an open: advance the file's atime and put its row, unless the atime is recent. */
void eviction_opened(struct run *u, struct meta_inode *i);
/* Records that eviction has removed a name, so that writers keep waiting for it. */
void eviction_deleted(struct run *u, uint32_t attachment);
/* A worker has refused a write for lack of space. Returns whether eviction may free some. */
bool eviction_want_space(struct run *u, uint64_t bytes);
/* Returns the sum of the bytes that eviction_want_space() was called with under this leader. */
uint64_t eviction_wanted(const struct meta *m, uint32_t attachment);
