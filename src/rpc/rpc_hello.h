/* SPDX-License-Identifier: Apache-2.0 */
/* HELLO, the first message, identifies both ends of a connection. A connection is refused, with a reason, if cluster,
 * incarnation or version do not match. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "wire/message.h"

#define RPC_VERSION_MIN 1
#define RPC_VERSION_MAX 1

/* The roles of a connection's ends. RPC_PROBE only pings, for a few seconds, and needs no key for that. */
enum rpc_role { RPC_CLIENT = 1, RPC_MASTER = 2, RPC_JOURNAL = 3, RPC_WORKER = 4, RPC_FUSE = 5, RPC_PROBE = 100 };

struct auth_ring;

/* The identity of one end. Texts are borrowed for as long as the server or client lives. */
struct rpc_self {
    enum rpc_role role;
    uint64_t node;          /* the node's id; 0: none */
    uint8_t cluster[16];    /* the cluster's id; all zero: not known yet, which matches every cluster */
    uint32_t incarnation;   /* the cluster's incarnation; 0: not known */
    const char *program;    /* "cv-master 0.3.0" */
    struct auth_ring *ring; /* this end's keys; NULL: auth_process_ring() */
};

/* Checks a client's HELLO. Returns 0, with the protocol version in response->version, or the code of the refusal, with
 * a static text in response->reason. Errors: -CV_WRONG_CLUSTER, -CV_WRONG_INCARNATION, -EPROTONOSUPPORT,
 * -CV_DAEMON_TOO_OLD. */
int rpc_hello_check(const struct rpc_self *self, const struct msg_hello *hello, struct msg_hello_response *response);

/* Checks the server's response to HELLO. Errors: those of rpc_hello_check(). */
int rpc_hello_accept(const struct rpc_self *self, const struct msg_hello_response *response);

/* Returns whether the error is a lasting refusal, which only a change of a key or of a version ends. */
bool rpc_hello_is_refusal(int error);

/* Returns when this process last refused a daemon with -CV_DAEMON_TOO_OLD, by clock_ns(); 0: never. Any thread. */
uint64_t rpc_hello_old_daemon_ns(void);

void rpc_hello_fill(const struct rpc_self *self, struct msg_hello *ret);

struct auth_ring *rpc_self_ring(const struct rpc_self *self);
