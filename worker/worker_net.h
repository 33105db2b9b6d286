/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets up one of the worker's network loops, which takes requests from its connections and gives each to its handler.
 */
#pragma once

#include "worker/request/worker_request.h"

int worker_net_init(struct worker_net *n, uint32_t number, struct worker_core *core, enum loop_backend backend);
void worker_net_fini(struct worker_net *n);
