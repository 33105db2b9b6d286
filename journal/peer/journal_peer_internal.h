/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the connections between journals (journal_peer.h). Each file calls those below it:
 *
 *      journal_peer.c        members, listening, stop      journal_peer_status.c
 *      journal_peer_in.c     incoming connections: accept, hello
 *      journal_peer_list.c   the list of peers
 *      journal_peer_out.c    the connections we make
 *      journal_peer_send.c   what waits for the wire, with entries from memory or disk
 *      journal_peer_frame.c  one frame, out or in; the end of all connections
 */
#pragma once

#include <stdatomic.h>

#include "journal/peer/journal_peer.h"

enum {
    PEER_REFUSED_MAX = 8,  /* the most refused nodes that the status lists */
    PEER_REMOVED_MAX = 64, /* the most remembered ids of members that were removed while we ran */
    PEER_NEW_MAX = 16,     /* the most connections that have not sent their hello */
    PEER_QUESTIONS_MAX = 4,
    PEER_HEAD_MAX = RAFT_MESSAGE_FIXED_MAX + RAFT_APPEND_ENTRIES_MAX * RAFT_ENTRY_HEADER_SIZE,
    PEER_BODY_MAX = PEER_HEAD_MAX + 64,
};

/* The connection we make to a peer, for one channel. */
struct peer_out {
    struct peer *peer;
    enum peer_channel channel;
    struct journal_dial dial;
    struct rpc_conn *conn; /* the established connection, or NULL */
    struct loop_timer retry;
    uint32_t failures;             /* failed attempts since the connection last worked */
    char reason[DIAL_REASON_SIZE]; /* why there is no connection */
    int error;
};

/* A connection that another journal has made to us. */
struct peer_in {
    struct list link; /* link in journal_peers.in */
    struct journal_peers *p;
    struct peer *peer; /* the peer at the other end; NULL until its hello arrives */
    enum peer_channel channel;
    struct rpc_conn *conn;
    uint64_t since_ns;
    struct peer_question *question; /* the connection's digest request that has no response yet */
};

struct peer_figures {
    uint64_t bytes_out, bytes_in, messages_out, messages_in, dropped, connects, disk_reads;
};

struct peer {
    struct list link; /* link in journal_peers.peers */
    struct journal_peers *p;
    uint64_t id;
    char address[RAFT_ADDRESS_SIZE]; /* empty: not known */
    bool member;
    uint64_t leave_ns;                  /* for a former member: when its connections end */
    struct peer_out out[PEER_SNAPSHOT]; /* the outgoing connections, by channel; index 0 is unused */
    struct peer_in *in[PEER_SNAPSHOT];

    /* The APPEND messages that wait for their entries to be attached, in order. */
    struct raft_message waiting[PEER_WAITING_MAX];
    uint32_t head, count;
    struct { /* reads old entries for the first waiting message */
        struct io_op op;
        bool busy;
        uint64_t from, to;
        struct journal_read read;
        int result;
    } disk;
    struct peer_figures figures;
};

/* A node that this journal has refused. */
struct peer_refused {
    uint64_t node, at_ns, count;
    int error;
    char from[NET_TEXT_MAX];
    const char *reason; /* a static string */
};

struct journal_peers {
    struct journal_peers_options options;
    struct journal_driver *driver;
    struct net_address listen;
    char address[NET_TEXT_MAX]; /* where we listen, for hellos */
    int fd;
    struct io_op accept;
    bool started, want_listen;
    uint32_t later;   /* the incarnation in which the cluster continues without us; 0: none */
    int listen_error; /* the error of listening that was logged last */
    struct loop_timer poll_timer;

    struct list peers, in;
    uint32_t peer_count, new_count, in_count, question_count;
    uint64_t removed[PEER_REMOVED_MAX]; /* a ring of the ids of removed members */
    uint32_t removed_count;
    struct peer_refused refused[PEER_REFUSED_MAX];
    uint32_t refused_count;

    _Atomic uint64_t connected, lag_entries; /* gauges that any thread may read */
    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* Report a later incarnation that journal_hello_later() has found at this address to the owner. */
static inline void peers_note_incarnation(const struct journal_peers *p, uint32_t later, const char *address)
{
    if (later && p->options.later)
        p->options.later(p->options.later_arg, later, address);
}

/* ---- journal_peer_in.c ---- */
void peers_start_accept(struct journal_peers *p);
void peers_close_late(struct journal_peers *p, uint64_t now);

/* ---- journal_peer_list.c ---- */
struct peer *peers_find(struct journal_peers *p, uint64_t id);
/* Find or create the peer. NULL: there are too many, or no memory. */
struct peer *peers_get(struct journal_peers *p, uint64_t id);
/* Mark the peer as a former member. Its connections stay for a while, so that it may still learn of its removal. */
void peers_leave(struct journal_peers *p, struct peer *peer);
void peers_forget_removed(struct journal_peers *p, uint64_t id);
bool peers_was_removed(const struct journal_peers *p, uint64_t id);
void peers_drop(struct peer *peer); /* the peer must be idle */

/* ---- journal_peer_out.c ---- */
void peer_out_init(struct peer *peer);
void peer_connect(struct peer *peer);
void peer_disconnect(struct peer *peer);
/* Prepare a connection attempt to this peer, as journal_peers_dial() does. */
int peer_fill_dial(struct peer *peer, enum peer_channel channel, struct journal_dial *d);

/* ---- journal_peer_send.c ---- */
void peer_send(struct peer *peer, const struct raft_message *m);
/* Send waiting APPENDs, as many as the connection can take. */
void peer_pump(struct peer *peer);

/* ---- journal_peer_frame.c ---- */
/* Returns the open connection for sending on this channel, or NULL. */
struct rpc_conn *peer_conn(const struct peer *peer, enum peer_channel channel);
/* Send a message with its entries. */
int peer_put(struct peer *peer, enum peer_channel channel, const struct raft_message *m,
             const struct journal_entry *const *entries);
void peer_dropped(struct peer *peer, uint32_t messages); /* counts dropped messages for the status and the metrics */
/* Decode a frame from the node `from`. The entries (RAFT_APPEND_ENTRIES_MAX of them) borrow from the frame. Errors:
 * -CV_BAD_MESSAGE, -CV_BAD_CHECKSUM the connection cannot be trusted; -CV_UNKNOWN_MESSAGE of a newer version. */
[[nodiscard]] int peer_decode(const struct journal_self *self, uint64_t from, const struct rpc_frame *f,
                              struct raft_entry *entries, struct raft_message *ret);
/* Handle a frame of a connection that has passed its hello. */
void peer_on_frame(struct peer *peer, enum peer_channel channel, struct rpc_conn *c, const struct rpc_frame *f);
uint32_t peers_silent_ms(const struct journal_peers *p); /* connections end after so long without an acknowledgement */
bool peer_is_idle(const struct peer *peer);              /* nothing is open or in flight */
/* Run stopped() if a stop has begun and nothing is in flight any more. Call it whenever an operation has ended. */
void peers_finish_stop(struct journal_peers *p);
