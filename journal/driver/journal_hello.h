/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds and checks the hello, with which two journals identify each other on a new connection.
 *
 *      dialer                                   acceptor
 *        peer_hello(channel, who, to whom) ------> journal_hello_check()
 *        journal_hello_accept() <----------------- peer_hello_response, an error in it ends the connection
 *
 * Between the two lies the handshake of all connections (rpc/rpc_handshake.h), in which both prove the cluster key.
 *
 * Refused: another cluster; another incarnation (one of the two is of an earlier incarnation); a
 * node that is not the expected one; an unknown version. Membership is checked where it is known
 * (journal_peer.c). Pure functions; messages: wire/messages_peer.def.
 */
#pragma once

#include "base/uuid.h"
#include "wire/message.h"

#define PEER_VERSION_MIN 1
#define PEER_VERSION_MAX 1

/* The purpose of a connection. Channels keep bulk data from delaying urgent messages. Numbers are on the wire. */
enum peer_channel {
    PEER_CONTROL = 1,  /* every message of the core but APPEND: heartbeats, votes, responses */
    PEER_ENTRIES = 2,  /* the APPEND messages, which carry log entries */
    PEER_SNAPSHOT = 3, /* the files of a snapshot */
    PEER_IDENTIFY = 4, /* requests only the node's id, or a digest of its log; closed after the response */
};
#define PEER_CHANNELS 5

/* Bits of `features`. */
enum peer_feature {
    /* The sender is a member in its log's configuration. So its incarnation really exists, and is not just a number
     * that was given to an empty log (cv-journal join --incarnation). Only such a sender makes a node of an earlier
     * incarnation stop voting. */
    PEER_IS_MEMBER = 1,
};

/* Returns "control" and so on, or "unknown". Static storage. */
const char *peer_channel_name(uint8_t channel);

/* The identity that a journal sends in hellos. */
struct journal_self {
    struct uuid cluster;
    uint64_t node;
    uint32_t incarnation;
    const char *address; /* the address on which the journal listens; borrowed */
    uint64_t features;   /* enum peer_feature */
};

/* Fill in a hello, which borrows from self. to: the expected node; 0: any. */
void journal_hello_fill(const struct journal_self *self, enum peer_channel channel, uint64_t to,
                        struct msg_peer_hello *ret);

/* Check a hello, and fill in the response in any case. It borrows from self, and its reason is static text. Errors,
 * also in response->error: -CV_WRONG_CLUSTER, -CV_WRONG_INCARNATION, -ENXIO, -EPROTONOSUPPORT, -CV_BAD_MESSAGE. */
int journal_hello_check(const struct journal_self *self, const struct msg_peer_hello *hello,
                        struct msg_peer_hello_response *response);

/* Takes the fields of the other end's hello or response. Returns its incarnation if that is a later one of our cluster,
 * which continues without us; else 0. */
uint32_t journal_hello_later(const struct journal_self *self, struct text cluster, uint32_t incarnation,
                             uint64_t features);

/* Put a refusal into the response, for other reasons such as membership or bounds. error is negative. */
void journal_hello_refuse(struct msg_peer_hello_response *response, int error, const char *reason);

/* Check the response to our hello. After an error, *ret_reason explains it; it borrows from the response or is static.
 * Errors: the other journal's (-EPERM removed, ...), and those of journal_hello_check() as seen from here. */
int journal_hello_accept(const struct journal_self *self, uint64_t to, const struct msg_peer_hello_response *response,
                         struct text *ret_reason);
