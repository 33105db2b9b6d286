/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the write path's entry points for the folders above it: writes, flushes, truncations and reopening. The
 * path's private state is in client_writer.h. */
#pragma once

#include "client/read/client_read.h"

/* ---- client_writer_life.c ---- */

int client_writer_new(struct client_inode *in); /* Errors: -ENOMEM */
void client_writer_free(struct client_inode *in);
/* Set up the write state of a new open file. Call either function before f joins the inode's open files. overtaken:
 * a notice about the file came before the response to q. */
void client_writer_open(struct client_inode *in, struct curvine_file *f, struct curvine_request *q,
                        const struct rec_layout *layout, bool overtaken);
void client_writer_restore(struct client_inode *in, struct curvine_file *f, const struct resume_file *row);
/* Resumes waiters after a write, a move of inline content or a commit has ended. */
void client_writer_advance(struct client_inode *in);
void client_writer_reopened(struct client_inode *in);
void client_writer_tick(struct client_inode *in, uint64_t now);
void client_writer_push(struct client_inode *in); /* sends the buffered writes, or commits if there are none */
/* Returns true if io has to wait for buffered writes that precede it. resume() is then called later. */
bool client_writer_holds_reader(struct client_io *io, void (*resume)(struct client_io *));
uint64_t client_writer_sequence(const struct client_inode *in); /* the sequence number of the next write */
/* The error of the newest loss of written data, reported or not; 0: none. */
int client_writer_error(const struct client_inode *in);

/* ---- client_writer.c ---- */

/* Records that written data is lost. As with a local file, each open file gets the error once, from its next fsync or
 * from a writer's flush. A file that is opened later gets the error only if nobody has got it yet. */
void client_error(struct client_inode *in, int error);

/* ---- client_flush.c ---- */

void client_file_free(struct curvine_file *f);
void client_flush(struct client_io *io);       /* runs a FLUSH, FSYNC or RELEASE */
void client_flush_leave(struct client_io *io); /* FSYNC stops waiting. io may be freed on return */
/* Starts a sync of our writes at the workers, although no FSYNC has requested one. The inode must have no sync
 * running. A failure is left for the next FSYNC. */
void client_sync_ahead(struct client_inode *in);
void client_sync_forget(struct client_inode *in);

/* ---- client_track.c ---- */

bool client_inode_uncommitted(const struct client_inode *in);
void client_file_note(struct curvine_file *f);

/* ---- client_holes.c ---- */

void client_allocate(struct client_io *io);
void client_seek(struct client_io *io);
void client_seek_cancel(struct client_io *io); /* io->error has the reason */

/* ---- client_write.c ---- */

void client_write(struct client_io *io);

/* ---- client_piece.c ---- */

void client_pieces_send(struct client_inode *in);
void client_pieces_cancel(struct client_io *io);

/* ---- client_barrier.c ---- */

/* True: the call must follow the file's writes, and is now queued or sent. */
bool client_barrier_hold(struct client_call *call);
void client_truncated(struct client_inode *in, const struct curvine_attr *attr, const struct rec_layout *l);

/* ---- client_gather.c ---- */

/* Copies a write's data into its buffers (io->fill), for the write's caller. Any thread. */
void client_gather_collect(struct client_io *io);
/* Sends buffered writes early; call it when the mtime is set. tar and cp -p set it after their last write, so the
 * worker can store the data while they set owner and mode. */
void client_gather_expect_close(struct client_inode *in); /* `in` may be NULL */

/* ---- client_write_lease.c ---- */

void client_write_lease_end(struct client_inode *in); /* later writes have to request the lease again */
void client_write_lease_called(struct client_inode *in, bool by_copy); /* handles a NOTICE_WRITE_LEASE */

/* ---- client_attr.c ---- */

bool client_attr_serve(struct client_call *call); /* true: served locally, and the call's results are set */

/* ---- client_reopen.c ---- */

void client_reopen_all(struct curvine *cv); /* call after reconnecting to a master */
void client_reopen_some(struct curvine *cv);
void client_reopen_one(struct curvine_file *f); /* the next client_reopen_some() reports its handle */
/* Requests handles from the leader at once, for the inode's files that were opened from the catalog without one. They
 * count in notices.recalled until they have them. */
void client_reopen_recalled(struct client_inode *in);
void client_reopen_tick(struct client_inode *in, uint64_t now); /* gets handles for files opened from the catalog */

/* ---- client_sync.c ---- */

/* True if a master may acknowledge changes early: fsync then sends MSG_sync. */
bool client_acks_early(const struct curvine *cv);
void client_changes_lost(struct curvine *cv); /* the next fsync reports the loss */
/* Records whether masters acknowledge early, from the response to a request that was sent at sent_ns. */
void client_acks_update(struct curvine *cv, bool early, uint64_t generation, uint64_t sent_ns);
/* Decodes the response to a directory's fsync. */
[[nodiscard]] int client_sync_decode(struct client_call *call, const void *body, uint32_t n);
