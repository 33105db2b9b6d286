/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is known of an open file. Each line calls those below it.
 *
 *      client_state.c     readers of one state
 *      client_layout.c    what the master said                 client_replica.c   replicas that fail
 *      client_chunk.c     content of other hosts in memory     client_times.c     when it was written
 *      client_extent.c    written blocks and their owners
 */
#pragma once

#include "client/transport/client_transport.h"

/* ---- client_layout.c ---- */

/* The layout in a response; sent_ns: when it was asked for. whole: everything that is known changes (open, setattr). */
int client_layout_apply(struct client_inode *in, const struct rec_layout *l, bool whole);
void client_attr_apply(struct client_inode *in, const struct curvine_attr *attr, uint32_t lease_ms, uint64_t sent_ns);
void client_attr_patch(struct curvine *cv, struct curvine_attr *attr, uint64_t index);
bool client_layout_ready(struct client_inode *in, uint32_t block); /* known, and not too old */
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

/* Before the layout is used. sent_ns: when it was asked for; 0: it brings no lease. */
void client_overwrites_update(struct client_inode *in, const struct rec_layout *l, uint64_t sent_ns);
void client_overwrites_noticed(struct client_inode *in);
/* Put attributes of the call's answer into the view. False: they have no lease, or are outdated. */
bool client_attr_learn(const struct client_call *call, const struct curvine_attr *attr);
void client_attr_learn_from(struct client_master_call *m, const struct rec_attr *attr);

/* ---- client_extent.c ---- */

struct client_extent *client_extent_find(const struct client_inode *in, uint32_t block);
struct client_extent *client_extent_from(const struct client_inode *in,
                                         uint32_t block); /* it or the next; NULL: none */
bool client_extent_taken(const struct client_inode *in, const struct client_extent *e, const struct rec_extent *r,
                         bool granted);
int client_extent_put(struct client_inode *in, const struct rec_extent *e, bool granted);
/* Would a worker that lacks the block see from a request that it has lost it? e may be NULL. */
bool client_extent_shows_past(const struct client_inode *in, const struct client_extent *e);
bool client_extent_has(const struct client_extent *e, uint64_t worker);
/* Under the lock, or on the loop. */
bool client_extent_reads_from(const struct client_extent *e, uint64_t worker);
/* Under the lock: keep the replicas that the master still names, and take its word that they may differ. */
void client_extent_narrow(struct client_extent *e, const struct rec_extent *r);
void client_extents_drop(struct client_inode *in, const struct rec_layout *l, uint32_t first, uint32_t end);
void client_extents_drop_saved(struct client_inode *in); /* those that are older than the base */
uint32_t client_base_length(const struct client_inode *in, uint32_t block);
/* As messages to workers name it. */
void client_block_desc(const struct client_inode *in, uint32_t block, struct rec_block *ret);
/* On the loop: who may have it, best first. Other threads use client_worker_map_choose(). */
unsigned client_block_owners(struct client_inode *in, uint32_t block, uint64_t ret[CLIENT_OWNERS_MAX]);

/* ---- client_replica.c ---- */

/* Ask the master to mark workers stale (MSG replica_stale). The extents are as it says before done() runs. refused: it has not marked
 * them, for whatever reason. done may be NULL, and never runs from inside. Errors: -ENOMEM. */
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
/* The same for one block, in place of s.blocks. */
int client_replicas_mark_block(struct client_inode *in, uint32_t block, struct client_stale s);

/* ---- client_chunk.c ---- */

struct client_chunk *client_chunk_find(const struct client_inode *in, uint32_t block, uint32_t offset);
void client_chunks_drop(struct client_inode *in, uint32_t block, uint32_t offset, uint32_t n); /* they changed */
void client_chunks_drop_stale(struct client_inode *in); /* versions that are not the layout's */
/* An empty one around offset. large: it may have CLIENT_IO_MAX bytes. NULL: no room. */
struct client_chunk *client_chunk_new(struct client_inode *in, uint32_t block, uint32_t offset, bool large);
void client_chunk_free(struct client_chunk *c);
void client_chunks_free(struct client_inode *in);
/* Free the oldest chunks until n more bytes fit into what gathered writes leave of memory_bytes. Returns whether they do. */
bool client_chunks_make_space(struct curvine *cv, uint32_t n);

/* ---- client_state.c ---- */

void client_state_open(struct curvine_file *f, const struct rec_layout *l);
/* After bytes were copied. Any thread. Errors: -CV_FILE_CHANGED; -EAGAIN only the master can tell. */
int client_state_check(const struct curvine_file *f);
void client_state_finish(struct client_io *io, int result); /* client_io_finish() after that check */

/* ---- client_times.c ---- */

void client_times_written(const struct client_io *io);                                /* content changed here, now */
void client_times_set_here(struct client_inode *in, const struct curvine_request *q); /* a SETATTR for the commit */
void client_times_update(struct client_inode *in, const struct curvine_attr *attr);   /* the master says */
void client_times_set(struct client_inode *in, const struct curvine_attr *attr); /* as an operation of ours left them */
void client_times_on_setattr(struct curvine *cv, const struct curvine_request *q); /* a SETATTR has succeeded */
/* A commit that said mtime_ns was answered with these. */
void client_times_committed(struct client_inode *in, uint64_t mtime_ns, uint64_t response_mtime_ns,
                            uint64_t response_ctime_ns);
void client_times_patch(const struct client_inode *in, struct curvine_attr *attr); /* as they are, for the caller */
