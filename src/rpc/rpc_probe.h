/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the network from this process to daemons, for cv doctor: resolve, connect, send HELLO, time small pings, and
 * send one large ping. The large one is lost where a link carries less than its ends believe (an MTU black hole, RFC
 * 2923). A journal speaks only to its peers, so its probe ends with the connection.
 */
#pragma once

#include "rpc/rpc_server.h"
#include "wire/check.h"

/* Probes all targets at once, and appends the encoded net_probe_response. BLOCKING: for timeout_ms, and while a name
 * server hangs. Errors: -EINVAL too many targets; -ENOMEM. */
int rpc_probe(const struct msg_net_probe *m, struct buf *response);

/* Serves MSG net_probe on a file thread of the loop. A process runs one at a time. */
void rpc_probe_serve(struct loop *loop, struct rpc_request *q);
