/* SPDX-License-Identifier: Apache-2.0 */
/*
 * With --rw, an upload is conditional on the object that the leader knows, which may be max_staleness old. So the
 * leader checks the object when a program begins to write a file, or renames another file onto it. Then only a change
 * after that moment is a conflict.
 *
 * But the program may write what it has derived from outdated content, and would overwrite an update unseen. The leader
 * cannot tell which program uses a read. So the file keeps its old object, and the write conflicts, in these cases:
 *
 *      1. Somebody may be reading the file, or did so a moment ago. The read and the write may be one update.
 *      2. Somebody has read the file from the cache, and the new object is not clearly younger than that read.
 *
 * An append overwrites nothing, so it always goes to the new object. The functions do nothing without --rw.
 */
#pragma once

#include "meta/meta_core.h"

/* Call these before a file is opened with `flags`, before a new name is created, and before a file is renamed onto a
 * name (`old` may be NULL). Call them in the dry run, too. Errors: -CV_NOT_LISTED; -ESTALE another object has replaced
 * the file, so look its name up again; those of read_*. */
int writeback_rewrite_check_open(struct run *u, const struct meta_inode *i, uint32_t flags);
int writeback_rewrite_check_create(struct run *u, const struct meta_inode *dir, struct text name);
int writeback_rewrite_check_rename(struct run *u, const struct meta_inode *dir, struct text name,
                                   const struct meta_inode *old);

/* Call this before a handle is closed, also in the dry run. A saved file then leaves the queue at once, since a queued
 * file gets no check. Errors: -CV_NOT_PREPARED. */
int writeback_rewrite_settle(struct run *u, const struct handle *h);

/* These record what the checks rely on. Only writeback_rewrite_note_fetch() may run under the shared lock. */
void writeback_rewrite_note_open(struct run *u, const struct meta_inode *i, struct handle *h);
void writeback_rewrite_note_close(struct run *u, const struct handle *h);
void writeback_rewrite_note_fetch(struct run *u,
                                  const struct meta_inode *i); /* a worker is about to fetch the object */

/* Must an import that began at requested_ns leave the file alone, although it has found an object of this time (case
 * 2)? */
bool writeback_rewrite_keeps_object(const struct run *u, const struct meta_inode *i, uint64_t requested_ns,
                                    uint64_t mtime_ns);
