/* SPDX-License-Identifier: Apache-2.0 */
/* Writing, as the folders above see it. The state is private: client_writer.h. */
#pragma once

#include "client/read/client_read.h"

/* ---- client_writer_life.c ---- */

int client_writer_new(struct client_inode *in); /* Errors: -ENOMEM */
void client_writer_free(struct client_inode *in);
/* Both before f joins the open files. overtaken: a notice came before the response to q. */
void client_writer_open(struct client_inode *in, struct curvine_file *f, struct curvine_request *q,
                        const struct rec_layout *layout, bool overtaken);
void client_writer_restore(struct client_inode *in, struct curvine_file *f, const struct resume_file *row);
void client_writer_advance(struct client_inode *in); /* see client_inode_ops */
void client_writer_reopened(struct client_inode *in);
void client_writer_tick(struct client_inode *in, uint64_t now);
void client_writer_push(struct client_inode *in); /* send what is gathered, or else commit */
/* True: writes were gathered before io, and resume() follows. */
bool client_writer_holds_reader(struct client_io *io, void (*resume)(struct client_io *));
uint64_t client_writer_sequence(const struct client_inode *in); /* of the next write */
int client_writer_error(const struct client_inode *in);         /* the newest loss, told or not; 0: none */

/* ---- client_writer.c ---- */

/* What was written is lost. As with a local file, each open file is told once, by the next fsync, or flush of a writer;
 * who opens it later only if nobody was told yet. */
void client_error(struct client_inode *in, int error);

/* ---- client_flush.c ---- */

void client_file_free(struct curvine_file *f);
void client_flush(struct client_io *io);       /* FLUSH, FSYNC, RELEASE */
void client_flush_leave(struct client_io *io); /* FSYNC: do not wait any longer. io may be gone */
/* Sync what we wrote, unasked; none is under way. A failure is left for the next FSYNC to find. */
void client_sync_ahead(struct client_inode *in);
void client_sync_forget(struct client_inode *in);

/* ---- client_track.c ---- */

bool client_inode_uncommitted(const struct client_inode *in);
void client_file_note(struct curvine_file *f);

/* ---- client_holes.c ---- */

void client_allocate(struct client_io *io);
void client_seek(struct client_io *io);
void client_seek_cancel(struct client_io *io); /* io->error is why */

/* ---- client_write.c ---- */

void client_write(struct client_io *io);

/* ---- client_piece.c ---- */

void client_pieces_send(struct client_inode *in);
void client_pieces_cancel(struct client_io *io);

/* ---- client_barrier.c ---- */

bool client_barrier_hold(struct client_call *call); /* it waits, or is under way already */
void client_truncated(struct client_inode *in, const struct curvine_attr *attr, const struct rec_layout *l);

/* ---- client_gather.c ---- */

void client_gather_collect(struct client_io *io); /* any thread: make the copy that io->fill leaves to its caller */
/* The mtime is being set. tar and cp -p do that after their last write, so the worker can store while they set owner and mode. */
void client_gather_expect_close(struct client_inode *in); /* NULL is fine */

/* ---- client_write_lease.c ---- */

void client_write_lease_end(struct client_inode *in);                  /* later writes have to ask for it */
void client_write_lease_called(struct client_inode *in, bool by_copy); /* NOTICE_WRITE_LEASE */

/* ---- client_attr.c ---- */

bool client_attr_serve(struct client_call *call); /* true: its results are set, and the master need not be asked */

/* ---- client_reopen.c ---- */

void client_reopen_all(struct curvine *cv); /* connected to a master again */
void client_reopen_some(struct curvine *cv);
void client_reopen_one(struct curvine_file *f);       /* the next client_reopen_some() tells its handle */
void client_reopen_recalled(struct client_inode *in); /* as the next one, at once: counts in notices.recalled */
void client_reopen_tick(struct client_inode *in, uint64_t now); /* get handles for files from the catalog */

/* ---- client_sync.c ---- */

bool client_acks_early(const struct curvine *cv); /* may be: then fsync has to ask */
void client_changes_lost(struct curvine *cv);     /* the next fsync says so */
/* A master told, by what was sent at sent_ns. */
void client_acks_update(struct curvine *cv, bool early, uint64_t generation, uint64_t sent_ns);
int client_sync_decode(struct client_call *call, const void *body, uint32_t n); /* of a directory */
