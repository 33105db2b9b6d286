/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker's table of write fences: epochs under which nobody may write any more, because their writer's session has
 * ended. The master names them in heartbeat responses. They are kept in memory only: a restart also ends the
 * connections on which late writes wait. Overwrites of clients after 0.3 do not depend on them, since they expire
 * (wire/write_clock.h). Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct worker_fences;

int worker_fences_new(struct worker_fences **ret); /* Errors: -ENOMEM */
struct worker_fences *worker_fences_free(struct worker_fences *t);

int worker_fences_add(struct worker_fences *t, uint64_t inode, uint64_t from, uint64_t to); /* Errors: -ENOMEM */
bool worker_fences_has(struct worker_fences *t, uint64_t inode, uint64_t epoch);

/* Returns the worker's clock for the expiry times of writes. A write that arrives after its expiry time is refused. */
uint64_t worker_fences_clock(const struct worker_fences *t);
