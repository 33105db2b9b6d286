/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks a cluster's *incarnation*, a number that prevents split brain after a forced recovery. cv-journal
 * force-new-cluster lets one survivor continue alone, as the next incarnation of its cluster. The other members may
 * come back later, even as a majority of the earlier one. The higher number counts: a program that has learned of a
 * later incarnation leaves the earlier one, and notifies its masters. It remembers that in a file, where it has a
 * directory.
 *
 *      journal    DIR/incarnation of journal.dir     it stops voting and refuses every master, until it has rejoined
 *      worker     that of its data directory         it registers with no master of an earlier one
 *      client     beside the masters' unix sockets   it opens no session there
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/uuid.h"

/* An incarnation number that is further ahead than this is treated as a mistake, since no cluster is recovered so
 * often. */
#define INCARNATIONS_AHEAD_MAX 1000u

/* Returns whether `theirs` is a later incarnation of the cluster than `own` (0: unknown), and not implausibly far
 * ahead. A cluster begins a new incarnation when it is recovered by force. */
static inline bool rpc_incarnation_is_later(uint32_t theirs, uint32_t own)
{
    return own && theirs > own && theirs - own <= INCARNATIONS_AHEAD_MAX;
}

struct rpc_incarnation {
    struct uuid cluster;
    uint32_t incarnation; /* the latest incarnation of this cluster; 0: unknown */
};

/* Returns the incarnation that is stored in dir, or all zero. */
struct rpc_incarnation rpc_incarnation_read(const char *dir);

/* Stores the incarnation durably. Errors: errno. */
int rpc_incarnation_write(const char *dir, const struct rpc_incarnation *latest);

/* Returns whether `latest` supersedes this incarnation of this cluster. */
static inline bool rpc_incarnation_is_left(const struct rpc_incarnation *latest, struct uuid cluster,
                                           uint32_t incarnation)
{
    return uuid_equal(latest->cluster, cluster) && rpc_incarnation_is_later(latest->incarnation, incarnation);
}
