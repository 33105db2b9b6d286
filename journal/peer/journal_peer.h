/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries Raft's messages between the journals, and so implements journal_transport.h. It uses TCP and the frames of
 * wire/frame.h, and each connection begins with a hello (journal_hello.h).
 *
 *      core --send--> CONTROL connection: heartbeats, votes, replies          each node makes both connections to every
 *                     ENTRIES connection: APPEND, entries attached when       other node, so a heartbeat never waits
 *                     the wire can take them, from memory or, for a           behind entries
 *                     peer that is far behind, from disk by a file thread
 *      wire --------> decoded, from the node that said hello, of our cluster and incarnation --> journal_driver_message
 *
 * Each node dials every other member of its newest configuration, with backoff. It sends on its own connections. While
 * those are missing (an address does not work, or this node does not know the configuration yet), it responds on the
 * ones the other node made. The core knows only messages, not connections. A connection that breaks costs the messages
 * on it and nothing else.
 *
 * Bounds per peer: CONTROL 64 KiB queued, then messages are dropped; ENTRIES 256 messages waiting (fixed size), 1 MiB
 * queued and one message more, at most one read of 1 MiB from disk at a time (a single entry may be up to 8 MiB);
 * receiving 64 KiB a connection and one message of at most 8 MiB and 2 KiB. 32 peers, 16 connections that have not said
 * hello.
 *
 * A node listens once it has fellow members or waits to be added. A single voter opens no port, unless
 * force-new-cluster made it single: then the former members come back and must learn that the cluster continues without
 * them.
 *
 * Owner: the loop.
 */
#pragma once

#include "base/uuid.h"
#include "journal/driver/journal_dial.h"
#include "journal/driver/journal_driver.h"
#include "journal/driver/journal_transport.h"

enum {
    PEERS_MAX = 2 * RAFT_MEMBERS_MAX,
    PEER_CONTROL_QUEUE = 64 << 10,
    PEER_ENTRIES_QUEUE = 1 << 20,
    PEER_ENTRIES_BYTES = 1 << 20, /* the approximate size of one message with entries */
    PEER_WAITING_MAX = 256,       /* the most APPEND messages that wait for their entries */
};

struct journal_peers;

struct journal_peers_options {
    struct loop *loop;
    struct journal_self self; /* the field `address` need not be set */
    const char *listen;       /* the address to listen on, without a port */
    uint16_t port;            /* the port to listen on; 0: any free port */
    uint32_t election_ms;     /* a connection ends after twice this time without an acknowledgement, but at least 1 s */

    /* Takes a member's PEER_SNAPSHOT connection, and must set its ops. NULL: such connections are refused. */
    void (*snapshot)(void *arg, struct rpc_conn *conn, uint64_t node);
    void *snapshot_arg;

    /* Runs when the node at this address is a voter of a later incarnation of our cluster. It may run repeatedly. */
    void (*later)(void *arg, uint32_t incarnation, const char *address);
    void *later_arg;
    bool founded_again; /* force-new-cluster has run: former members may connect, so listen even as the only voter */
};

/* The callbacks for journal_driver_options.transport. Their argument is the struct journal_peers. */
extern const struct journal_transport_ops journal_peers_transport;

/* Create the network to the peers, without connecting. Errors: -ENOMEM; those of net_resolve() for listen. */
int journal_peers_new(const struct journal_peers_options *options, struct journal_peers **ret);

/* Free the network to the peers. Call it after journal_peers_stop() is done, or before the start. */
struct journal_peers *journal_peers_free(struct journal_peers *p);

/* Start connecting to the peers. Call it after the driver's start. Errors: -EADDRINUSE and others of net_listen(). */
int journal_peers_start(struct journal_peers *p, struct journal_driver *driver);

/* Stop sending and accepting Raft's messages, because the cluster continues without us as incarnation `later`. Nodes
 * that connect are notified of that. */
void journal_peers_leave(struct journal_peers *p, uint32_t later);

/* Nothing is sent or received from now on; stopped() runs when nothing is in flight. Call it before the driver's
 * stop. */
void journal_peers_stop(struct journal_peers *p, void (*stopped)(void *arg), void *arg);

/* Prepare a connection attempt to a member, for the caller's own use. It fills in every field but done. Errors: -ENOENT
 * not a member. */
int journal_peers_dial(struct journal_peers *p, uint64_t node, enum peer_channel channel, struct journal_dial *d);

/* The port we listen on; 0: none. */
uint16_t journal_peers_port(const struct journal_peers *p);

/* Append ,"transport":{...} for the status. Errors: -ENOMEM. */
int journal_peers_status(struct journal_peers *p, struct buf *out);

/* Any thread: fill in the gauges of the connections to peers. */
void journal_peers_gauges(const struct journal_peers *p, struct journal_gauges *ret);
