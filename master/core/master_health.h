/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the master's heartbeat to its journal. A thread sends link_health every LINK_HEALTH_MS over a separate
 * connection. It shows that the process is not stopped, swapped out or frozen. A busy applier does not delay it.
 */
#pragma once

#include <stdint.h>

#include "io/net.h"

struct master_health;

/* Prepares the heartbeat to the journal that listens at `address`. Errors: -ENOMEM. */
int master_health_new(const struct net_address *address, uint64_t master, struct master_health **ret);

/* Ends the thread, if it was started. Accepts NULL. */
struct master_health *master_health_free(struct master_health *h);

int master_health_start(struct master_health *h);
