/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The other workers, as sources of cached data: the leader's map of them, and connections to those that are needed. A peer that has
 * kept a caller waiting in vain is left out for a while, longer each time. Owner: the background loop.
 */
#pragma once

#include "worker/core/worker_master.h"
#include "worker/fill/peer_link.h"

struct fill_peers;

int fill_peers_new(struct loop *loop, const struct worker_core *core, struct worker_master *master,
                   struct fill_peers **ret); /* Errors: -ENOMEM */
/* Call it after worker_master_stop(). All calls to peers end; then stopped() runs, perhaps from inside. */
void fill_peers_stop(struct fill_peers *p, void (*stopped)(void *arg), void *arg);
struct fill_peers *fill_peers_free(struct fill_peers *p);

/* Note the leader's version of the map, and fetch the map if ours differs. */
void fill_peers_note_version(struct fill_peers *p, uint64_t map_version);

/* A wait for the first map of workers. If fill_peers_wait() returns true, done() runs when that map's fetch has ended. */
struct peers_wait {
    void (*done)(struct peers_wait *w);
    struct list link;
};
bool fill_peers_wait(struct fill_peers *p, struct peers_wait *w);

/* Get the first responsive workers in a block's order, this one included; max is 8 at most. Workers that drain own
 * nothing, but still hold what they had. Only PEERS_ALL includes the holders that are avoided as slow. Returns their
 * number. */
enum peers_kind { PEERS_OWNING, PEERS_HOLDING, PEERS_ALL };
unsigned fill_peers_order(const struct fill_peers *p, uint64_t inode, uint32_t index, enum peers_kind kind,
                          unsigned max, uint64_t *ret);

/* The store is preferred to slow peers only while it works. A fetch that has skipped peers gives the store this long to
 * make progress. */
#define STORE_TRIAL_MS 2000
bool fill_peers_are_skipped(const struct fill_peers *p, const struct rec_block *b);
/* Note that the attachment's store has failed. For some seconds, no peer is skipped for it. */
void fill_peers_doubt_store(struct fill_peers *p, uint32_t attachment);

/* Returns the worker at this place among those that are up; 0: there are no more. */
uint64_t fill_peers_at(const struct fill_peers *p, unsigned place);
unsigned fill_peers_count(const struct fill_peers *p); /* counts the workers that are up, including this one */
bool fill_peers_are_up(const struct fill_peers *p);    /* whether all workers that are `in` are up */

/* Returns the fraction of all blocks in whose order this worker is first. 0: none, or there is no map yet. */
double fill_peers_own_fraction(const struct fill_peers *p);

/* Send a request to another worker. Errors: -CV_NO_WORKER it is down, or left out; then done() does not run. */
int fill_peers_call(struct fill_peers *p, uint64_t worker, struct peer_call *call, uint16_t type, const void *message,
                    uint64_t deadline_ns);
