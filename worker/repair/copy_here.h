/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves a block repair's requests to this same worker without the network. The target of a repair's copy is usually
 * the worker that runs it, and with small files the round trips are most of the work.
 */
#pragma once

#include "worker/core/worker_core.h"

/* As copy_peers.call, for this worker. Returns false for anything but plain success: the caller then sends the request.
 * BLOCKING. */
bool copy_here(struct worker_core *c, uint16_t type, const void *message, const void *data, uint32_t n,
               struct buf *response);
