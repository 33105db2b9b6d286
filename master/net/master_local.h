/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests that the daemon answers itself, at once and on the network loop they came in on: workers (register,
 * heartbeat, questions), the map of workers, the state of the cluster. None of them reads a row of the namespace from
 * disk.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct master_net;
struct rpc_request;

bool master_local_serves(uint16_t type);

/* Answer it. Errors in the response: -CV_NOT_LEADER; -EPERM only a worker may ask that; -CV_BAD_MESSAGE. */
void master_local_request(struct master_net *n, struct rpc_request *rpc);
