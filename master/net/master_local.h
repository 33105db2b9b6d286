/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests that the daemon serves itself, at once and on their network loop: the workers' registrations, heartbeats and
 * queries, the map of workers, and the cluster's state. None of them reads a row of the namespace from disk.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct master_net;
struct rpc_request;

bool master_local_serves(uint16_t type);

/* Responds to the request. Errors in the response: -CV_NOT_LEADER; -EPERM if only a worker may send it;
 * -CV_BAD_MESSAGE. */
void master_local_request(struct master_net *n, struct rpc_request *rpc);
