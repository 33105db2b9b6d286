/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares what the client knows of an open file: its size, blocks, cached chunks and times. Each file calls only those
 * below it.
 *
 *      client_state.c     CURVINE_ONE_STATE readers
 *      client_layout.c    layouts from the master              client_replica.c   marking replicas stale
 *      client_chunk.c     content of other hosts in memory     client_times.c     modification times
 *      client_extent.c    written blocks and their owners
 */
#pragma once

#include "client/transport/client_transport.h"

/* ---- client_layout.c ---- */

/* Apply the layout or the attributes of a response to the inode. sent_ns: when the request was sent. whole: the
 * layout replaces all that is known, as after an open or a setattr. */
int client_layout_apply(struct client_inode *in, const struct rec_layout *l, bool whole);
void client_attr_apply(struct client_inode *in, const struct curvine_attr *attr, uint32_t lease_ms, uint64_t sent_ns);
void client_attr_patch(struct curvine *cv, struct curvine_attr *attr, uint64_t index);
bool client_layout_ready(struct client_inode *in, uint32_t block); /* the block's layout is known and not expired */
void client_layout_want(struct client_inode *in, uint32_t block, uint64_t deadline_ns);

static inline void client_layout_set_missed(struct client_inode *in, bool missed)
{
    in->cv->notices.checks += missed - in->layout.missed;
    in->layout.missed = missed;
}

static inline void client_layout_expire(struct client_inode *in)
{
    in->layout.until_ns = 0;
}

/* Updates the counts of overwrites; call before the layout is used. sent_ns: when it was requested; 0: it brings no
 * lease. */
void client_overwrites_update(struct client_inode *in, const struct rec_layout *l, uint64_t sent_ns);
void client_overwrites_noticed(struct client_inode *in);
/* Puts attributes from the call's response into the name cache. False: they have no lease, or are outdated. */
bool client_attr_learn(const struct client_call *call, const struct curvine_attr *attr);
void client_attr_learn_from(struct client_master_call *m, const struct rec_attr *attr);

/* ---- client_extent.c ---- */

struct client_extent *client_extent_find(const struct client_inode *in, uint32_t block);
struct client_extent *client_extent_from(const struct client_inode *in,
                                         uint32_t block); /* the extent of that block, or else the next; NULL: none */
bool client_extent_taken(const struct client_inode *in, const struct client_extent *e, const struct rec_extent *r,
                         bool granted);
int client_extent_put(struct client_inode *in, const struct rec_extent *e, bool granted);
/* Returns whether our requests tell a worker that this block already has written data. Only then can a worker that
 * lacks the block detect that it has lost it. e may be NULL. */
bool client_extent_shows_past(const struct client_inode *in, const struct client_extent *e);
bool client_extent_has(const struct client_extent *e, uint64_t worker);
/* Returns whether the extent may be read from this worker. Call under the lock, or on the loop. */
bool client_extent_reads_from(const struct client_extent *e, uint64_t worker);
/* Under the lock: keeps only the replicas that the master still names, and adopts its `unsettled` flag. */
void client_extent_narrow(struct client_extent *e, const struct rec_extent *r);
void client_extents_drop(struct client_inode *in, const struct rec_layout *l, uint32_t first, uint32_t end);
/* Drops the extents of written blocks that are not newer than the file's object in the store, which therefore has their
 * data. */
void client_extents_drop_saved(struct client_inode *in);
uint32_t client_base_length(const struct client_inode *in, uint32_t block);
/* Describes the block for a message to a worker. */
void client_block_desc(const struct client_inode *in, uint32_t block, struct rec_block *ret);
/* On the loop: lists the workers that may have the block, best first. Other threads use client_worker_map_choose(). */
unsigned client_block_owners(struct client_inode *in, uint32_t block, uint64_t ret[CLIENT_OWNERS_MAX]);

/* ---- client_replica.c ---- */

/* A request that the master marks workers' replicas as stale (MSG replica_stale), for client_replicas_mark(). The
 * response is applied to the extents before done() runs. refused: the master has not marked them, for whatever
 * reason. done may be NULL, and never runs inside the call. Errors: -ENOMEM. */
struct client_stale {
    const uint64_t *workers;
    unsigned worker_count;
    struct wire_list blocks;
    uint8_t flags;
    uint64_t deadline_ns;
    void (*done)(struct client_inode *in, bool refused, void *user);
    void *user;
};

int client_replicas_mark(struct client_inode *in, const struct client_stale *s);
/* As client_replicas_mark(), for one block in place of s.blocks. */
int client_replicas_mark_block(struct client_inode *in, uint32_t block, struct client_stale s);

/* ---- client_chunk.c ---- */

struct client_chunk *client_chunk_find(const struct client_inode *in, uint32_t block, uint32_t offset);
/* Drops the cached chunks of a range whose bytes have changed. */
void client_chunks_drop(struct client_inode *in, uint32_t block, uint32_t offset, uint32_t n);
void client_chunks_drop_stale(struct client_inode *in); /* drops the chunks whose version differs from the layout's */
/* Makes an empty chunk that contains offset. large: it may have CLIENT_IO_MAX bytes. NULL: no memory. */
struct client_chunk *client_chunk_new(struct client_inode *in, uint32_t block, uint32_t offset, bool large);
void client_chunk_free(struct client_chunk *c);
void client_chunks_free(struct client_inode *in);
/* Frees the oldest chunks until n more bytes fit into memory_bytes, beside the write buffers. Returns whether they
 * fit. */
bool client_chunks_make_space(struct curvine *cv, uint32_t n);

/* ---- client_state.c ---- */

void client_state_open(struct curvine_file *f, const struct rec_layout *l);
/* Checks that a CURVINE_ONE_STATE file is unchanged; call after bytes were copied. Any thread. Errors:
 * -CV_FILE_CHANGED; -EAGAIN only the master knows. */
int client_state_check(const struct curvine_file *f);
void client_state_finish(struct client_io *io, int result); /* client_state_check(), and then client_io_finish() */

/* ---- client_times.c ---- */

void client_times_written(const struct client_io *io); /* call when we have just changed the content */
/* Stores the times that a SETATTR sets, for the next commit. */
void client_times_set_here(struct client_inode *in, const struct curvine_request *q);
/* Takes the times from a response of the master. */
void client_times_update(struct client_inode *in, const struct curvine_attr *attr);
/* Takes the times from the response to our own truncation or SETATTR. */
void client_times_set(struct client_inode *in, const struct curvine_attr *attr);
void client_times_on_setattr(struct curvine *cv, const struct curvine_request *q); /* call after a successful SETATTR */
/* Updates the times from the response to a commit that sent mtime_ns. */
void client_times_committed(struct client_inode *in, uint64_t mtime_ns, uint64_t response_mtime_ns,
                            uint64_t response_ctime_ns);
void client_times_patch(const struct client_inode *in, struct curvine_attr *attr); /* puts our times into attr */
