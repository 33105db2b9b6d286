/* SPDX-License-Identifier: Apache-2.0 */
/* The target of a copy is usually the worker that runs it. With small files the round trips are most of the work, so these need none. */
#pragma once

#include "worker/core/worker_core.h"

/* As copy_peers.ask, for this worker. Returns false for all but plain success: then send the request. BLOCKING. */
bool copy_here(struct worker_core *c, uint16_t type, const void *message, const void *data, uint32_t n,
               struct buf *response);
