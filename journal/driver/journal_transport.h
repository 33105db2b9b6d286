/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The interface between the driver and the network to the other voters. The driver passes a message on only when the
 * write that it depends on is durable. The transport attaches entries when the wire can take them, and passes on what
 * it receives. With one voter the driver's transport is NULL and nothing is sent.
 *
 *      driver                            transport
 *        send(message) -------------------> one queue a peer; heartbeats do not wait behind entries
 *        journal_driver_attach() <--------- the wire is free: an APPEND's entries from memory
 *        journal_driver_message() <-------- decoded, from the node it names, of our cluster and incarnation
 *        members(conf) -------------------> connect and disconnect
 *
 * Everything on the driver's loop.
 */
#pragma once

#include "base/text.h"
#include "raft/raft.h"

struct journal_transport_ops {
    /* Send a message now; it is borrowed for the call. The transport may lose it. */
    void (*send)(void *arg, const struct raft_message *message);
    /* Set the cluster's members, committed or not; conf is borrowed for the call. */
    void (*members)(void *arg, const struct raft_conf *conf);
    /* Append ,"transport":{...} to the status. May be NULL. Errors: -ENOMEM. */
    int (*status)(void *arg, struct buf *out);
};
