/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread that keeps house in the store once a second, since that may take long. It also sums up how much data is
 * nowhere else, DIRTY_PAGES of the index a second, so the sum of a large store is some minutes old.
 */
#pragma once

#include "worker/worker_core.h"

struct worker_maintenance;

int worker_maintenance_start(struct worker_core *core, struct worker_maintenance **ret);

/* NULL is fine. */
struct worker_maintenance *worker_maintenance_stop(struct worker_maintenance *k);

/* Bytes that can be written when clean data makes room. An estimate: it counts what was written since the last pass as new, and
 * misses what was pinned since. Any thread. */
uint64_t worker_maintenance_room(const struct worker_core *core);
