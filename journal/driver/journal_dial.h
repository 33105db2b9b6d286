/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects to another journal, in one attempt: looks up its name, connects, sends the hello and reads the response. The
 * result is a connection on the wanted channel that both ends have agreed on, or an error with a message.
 *
 *      IDLE --start--> RESOLVE --> CONNECT (each address in turn) --> HELLO --> IDLE + done(0)
 *                         |           |                                |
 *                         +-----------+--------- an error, too late ---+------> IDLE + done(error)
 *
 * Owner: the loop. done() runs exactly once for each start, never inside it.
 */
#pragma once

#include "io/net.h"
#include "journal/driver/journal_hello.h"
#include "raft/raft.h"
#include "rpc/rpc_conn.h"

enum { DIAL_REASON_SIZE = 200, DIAL_DIGEST_SIZE = 512 };

enum dial_state { DIAL_IDLE, DIAL_RESOLVE, DIAL_CONNECT, DIAL_HELLO };

struct journal_dial {
    /* The caller sets the following fields before each start. */
    struct loop *loop;
    const struct journal_self *self; /* borrowed while the connection attempt runs */
    enum peer_channel channel;
    uint64_t to;                     /* the id of the node that is expected at `address`; 0: any node */
    char address[RAFT_ADDRESS_SIZE]; /* "host:port" */
    uint32_t step_ms;                /* the timeout of a connect, and of the response */
    uint32_t silent_ms; /* the established connection ends when sent data is not acknowledged for so long */
    struct rpc_conn_limits limits;
    uint64_t from_index, to_index; /* PEER_IDENTIFY: request the digest of these entries; 0: none */
    /* With result 0 the owner takes conn, and must call rpc_conn_set_ops() and rpc_conn_set_max() before it returns.
     * Otherwise `reason` explains the error, and `refused` says whether it came from the other journal. */
    void (*done)(struct journal_dial *d, int result);

    /* The results of the attempt follow. */
    struct rpc_conn *conn;
    uint64_t node, features;
    bool refused;
    uint32_t later; /* the other end's incarnation, if that has replaced ours; else 0 */
    char reason[DIAL_REASON_SIZE];
    char digest[DIAL_DIGEST_SIZE]; /* JSON; "": not requested, or the other end is too old */

    /* The following fields are private to the implementation. */
    enum dial_state state;
    bool stopping;
    int fd, result;
    unsigned count, at;
    struct net_address where[NET_CANDIDATES_MAX];
    struct io_op op;
    struct loop_timer timer;
};

void journal_dial_start(struct journal_dial *d);

/* End the connection attempt early: done(-CV_STOPPING) follows, after a running name lookup has ended. Does nothing
 * when idle. */
void journal_dial_stop(struct journal_dial *d);

static inline bool journal_dial_busy(const struct journal_dial *d)
{
    return d->state != DIAL_IDLE;
}
