/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hello: what two journals say to each other before anything else on a connection, and who is refused.
 *
 *      dialer                                   acceptor
 *        peer_hello(channel, who, to whom) ------> journal_hello_check()
 *        journal_hello_accept() <----------------- peer_hello_response, an error in it ends the connection
 *
 * Between the two lies the handshake of all connections (rpc/rpc_handshake.h), in which both prove the cluster key.
 *
 * Refused: another cluster; another incarnation (one of the two is of an earlier incarnation); a
 * node that is not the one looked for; an unknown version. Membership is checked where it is known
 * (journal_peer.c). Pure functions; messages: wire/messages_peer.def.
 */
#pragma once

#include "base/uuid.h"
#include "wire/message.h"

#define PEER_VERSION_MIN 1
#define PEER_VERSION_MAX 1

/* What a connection is for; bulk never stands before what must be quick. Numbers are on the wire. */
enum peer_channel {
    PEER_CONTROL = 1,  /* every message of the core but APPEND: heartbeats, votes, answers */
    PEER_ENTRIES = 2,  /* APPEND */
    PEER_SNAPSHOT = 3, /* the files of a state */
    PEER_IDENTIFY = 4, /* only to ask for its id, or for the digest of a range of its log: answered, then closed */
};
#define PEER_CHANNELS 5

/* Bits of `features`, which older journals leave 0. */
enum peer_feature {
    /* The sender is in the configuration of its log. So its incarnation was founded, and is no number that somebody gave to an
     * empty log (cv-journal join --incarnation): only then does a node of an earlier incarnation give way. */
    PEER_IS_MEMBER = 1,
};

/* "control"; "unknown". Static storage. */
const char *peer_channel_name(uint8_t channel);

/* What one journal says of itself. */
struct journal_self {
    struct uuid cluster;
    uint64_t node;
    uint32_t incarnation;
    const char *address; /* where it listens; borrowed */
    uint64_t features;   /* enum peer_feature */
};

/* Borrows from self. to: the node looked for, 0 any. */
void journal_hello_fill(const struct journal_self *self, enum peer_channel channel, uint64_t to,
                        struct msg_peer_hello *ret);

/* May the sender of this hello stay? Fills answer in any case (borrows from self; reason is static text). Errors, also
 * in answer->error: -CV_WRONG_CLUSTER, -CV_WRONG_INCARNATION, -ENXIO, -EPROTONOSUPPORT, -CV_BAD_MESSAGE. */
int journal_hello_check(const struct journal_self *self, const struct msg_peer_hello *hello,
                        struct msg_peer_hello_response *response);

/* What the other end said of itself, in its hello or its response: is it of a later incarnation of our cluster, which continues
 * without us? Returns its number; 0: no. */
uint32_t journal_hello_later(const struct journal_self *self, struct text cluster, uint32_t incarnation,
                             uint64_t features);

/* Refuse with other words: membership, bounds. error: negative. */
void journal_hello_refuse(struct msg_peer_hello_response *response, int error, const char *reason);

/* The dialer's view of a response; *ret_reason is text for people on errors and borrows from answer or is static. Errors:
 * the acceptor's (-EPERM removed, ...), and those of journal_hello_check() as seen from here. */
int journal_hello_accept(const struct journal_self *self, uint64_t to, const struct msg_peer_hello_response *response,
                         struct text *ret_reason);
