/* SPDX-License-Identifier: Apache-2.0 */
/* A piece of a write, for client_piece.c and the two files below it. */
#pragma once

#include "client/write/client_writer.h"

enum piece_state { PIECE_NEW, PIECE_SENT, PIECE_PAUSED, PIECE_ARRIVED };

struct client_piece;
struct piece_send {
    struct client_transfer transfer;
    struct client_piece *piece;
    struct client_worker *worker;
    struct client_shared_slot slot; /* where the worker reads it */
    uint64_t boot;                  /* of the worker's host, when it took the data */
    uint64_t replica;
    int result;
};

struct client_piece {
    struct list link; /* client_inode.pieces */
    struct client_inode *in;
    struct client_io *io; /* NULL: the conversion */
    struct client_bytes *bytes;
    const uint8_t *data;
    uint8_t how; /* enum block_space: what is done instead of writing data; 0: nothing */
    uint32_t block, offset, n;
    enum piece_state state;
    bool early;            /* it was sent while it followed another */
    uint32_t stream_round; /* client_gather.round when it was sent */
    bool syncing;          /* the conversion's second round */
    bool recounts;         /* it may change the block's holes */
    unsigned outstanding, rounds, full_tries, mark_tries, expiries, send_count;
    uint64_t first_sent_ns, sent_ns; /* 0: never */
    int result;
    uint64_t deadline_ns, version, epoch;
    uint64_t refused; /* epoch that the worker took for an old one */
    uint64_t full_ns; /* when it first found no room; 0: never */
    uint64_t avoid;   /* a worker that was gone or full in this round; 0: none */
    struct loop_timer timer;
    struct piece_send sends[CLIENT_REPLICAS_MAX];
};

/* ---- client_grant.c ---- */

/* Does nothing if it cannot be asked for now. In done(), m->user is the inode, with a reference, and m->q.offset the handle. */
void client_grant_want(struct client_inode *in, uint32_t block, bool overwrites, uint64_t deadline_ns,
                       void (*done)(struct client_master_call *m, int result));
int client_grant_take(struct client_inode *in, const struct msg_write_grant_response *a);

/* ---- client_stream.c ---- */

bool client_stream_follows(const struct client_piece *p); /* it is of a stream, and not the first */
bool client_stream_lets_go(const struct client_piece *p,
                           const struct client_extent *x);   /* may such a piece be sent now? */
bool client_stream_is_current(const struct client_piece *p); /* it was sent in this round */
bool client_stream_is_given_up(const struct client_piece *p);
void client_stream_begin_round(struct client_inode *in);
void client_stream_watch_boot(const struct piece_send *s); /* it has a response; before client_touch() */
