/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the unit in which the write path sends data. A piece is the part of a write that one message carries to
 * the replicas of one block. client_piece.c, client_grant.c and client_stream.c share this header. */
#pragma once

#include "client/write/client_writer.h"

enum piece_state { PIECE_NEW, PIECE_SENT, PIECE_PAUSED, PIECE_ARRIVED };

struct client_piece;
struct piece_send {
    struct client_transfer transfer;
    struct client_piece *piece;
    struct client_worker *worker;
    struct client_shared_slot slot; /* shared memory from which the worker reads the data */
    uint64_t boot;                  /* boot id of the worker's host when it took the data */
    uint64_t replica;
    int result;
};

struct client_piece {
    struct list link; /* the entry in the inode's list of pieces */
    struct client_inode *in;
    struct client_io *io; /* NULL: the piece moves inline content to block 0 */
    struct client_bytes *bytes;
    const uint8_t *data;
    uint8_t how; /* enum block_space: allocate, zero or punch the range; 0: write data */
    uint32_t block, offset, n;
    enum piece_state state;
    bool early;            /* the piece was pipelined: sent before the previous piece of its stream had ended */
    uint32_t stream_round; /* client_gather.round when the piece was sent */
    bool syncing;          /* this piece of inline content is being sent again, as a block_sync */
    bool recounts;         /* the piece may change the block's holes */
    unsigned outstanding, rounds, full_tries, mark_tries, expiries, send_count;
    uint64_t first_sent_ns, sent_ns; /* when the piece was first and last sent; 0: never */
    int result;
    uint64_t deadline_ns, version, epoch;
    uint64_t refused; /* the epoch that a worker refused as stale */
    uint64_t full_ns; /* when the piece first found no free space; 0: never */
    uint64_t avoid;   /* a worker that was gone or full in this attempt; 0: none */
    struct loop_timer timer;
    struct piece_send sends[CLIENT_REPLICAS_MAX];
};

/* ---- client_grant.c ---- */

/* Requests a grant for the block, or does nothing if that is not possible now. When done() runs, m->user is the
 * inode, with a reference, and m->q.offset is the file handle. */
void client_grant_want(struct client_inode *in, uint32_t block, bool overwrites, uint64_t deadline_ns,
                       void (*done)(struct client_master_call *m, int result));
int client_grant_take(struct client_inode *in, const struct msg_write_grant_response *a);

/* ---- client_stream.c ---- */

/* True: p is part of a stream of buffered writes, but not its first piece. */
bool client_stream_follows(const struct client_piece *p);
bool client_stream_lets_go(const struct client_piece *p,
                           const struct client_extent *x);   /* may p, which follows another piece, be sent now? */
bool client_stream_is_current(const struct client_piece *p); /* p was sent since the stream last restarted */
bool client_stream_is_given_up(const struct client_piece *p);
void client_stream_begin_round(struct client_inode *in);
void client_stream_watch_boot(const struct piece_send *s); /* call after a response, before client_touch() */
