/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the network from this process to daemons, for cv doctor: resolve, connect, send HELLO, time small pings, and
 * send one large ping. The large ping is lost where a link's MTU is smaller than its ends believe (an MTU black hole,
 * RFC 2923). A journal speaks only to its peers, so its test ends once the connection is made.
 */
#pragma once

#include "rpc/rpc_server.h"
#include "wire/check.h"

/* Tests the network to all targets at once, and appends the encoded net_probe_response. BLOCKING: for up to timeout_ms,
 * or longer if a name server hangs. Errors: -EINVAL too many targets; -ENOMEM. */
int rpc_probe(const struct msg_net_probe *m, struct buf *response);

/* Serves MSG net_probe on a file thread of the loop. A process runs one such test at a time. */
void rpc_probe_serve(struct loop *loop, struct rpc_request *q);
