/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets another process continue a handle's session, with its open files, locks and unfinished changes. For cv-fuse; not
 * part of the public library. To that successor, a restart is much like a new leader: it reports its open files and its
 * locks.
 *
 *      each process     client_open_resumable(), client_file_track(), client_submit_once()
 *      a successor      client_open_resumable(), client_restore_*(), client_delegation_start(), client_resume()
 *
 *      client_resume():  log of delegations -> session_resume -> reassert, locks, give back -> reassert with `done`
 *
 * Requests may be submitted as soon as client_resume() has returned: they wait for the leader as always. If the session
 * cannot be continued, the handle opens a new one, as after any session that has ended.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"
#include "client/session/client_resume_format.h"

/* As curvine_open(), and keeps *state up to date. If that names a session, nothing is sent before client_resume().
 * state and log must outlive the handle. state->pid: the process that the cluster shows. */
int client_open_resumable(const struct curvine_options *options, struct resume_session *state, struct change_log *log,
                          struct curvine **ret);

/* Could this process continue that session? Changes nothing.
 * Errors: those of curvine_open(). */
int client_can_resume(const struct curvine_options *options, const struct resume_session *state);

/* Keeps *row up to date until the file is released. Call in done() of the request that opened the file. */
void client_file_track(struct curvine_file *file, struct resume_file *row, uint64_t number);

/* As curvine_submit() for a request by inode. A change takes place once, even if a successor submits it again with the
 * same record. */
void client_submit_once(struct curvine *cv, struct curvine_request *q, struct resume_change *record);

/* ---- the successor, before client_resume() ---- */

/* Opens a predecessor's file from its row, and tracks it in the same row. Errors: -ENOMEM. */
int client_restore_file(struct curvine *cv, struct resume_file *row, struct curvine_file **ret);
/* Restores the predecessor's locks. Call after all files are restored. file_of() may return NULL. Errors: -ENOMEM. */
int client_restore_locks(struct curvine *cv, struct curvine_file *(*file_of)(void *arg, uint64_t number), void *arg);
/* Restores the record of a predecessor's request, which the caller will submit again. opens: it is an OPEN or a
 * CREATE. */
void client_restore_change(struct curvine *cv, struct resume_change *record, bool opens);

/* Continues the session after everything is restored. shown_ms: for how long the kernel may still show what the
 * previous daemon gave it. */
void client_resume(struct curvine *cv, uint32_t shown_ms);
bool client_is_resuming(const struct curvine *cv); /* true until a leader has responded. Any thread */

/* ---- the predecessor ---- */

/* Begin to commit what was written. Returns the number of inodes that have uncommitted writes. */
unsigned client_commit_all(struct curvine *cv);

/* End the process while the library is between two steps, and leave the session open. */
_Noreturn void client_exit(struct curvine *cv, int status);
