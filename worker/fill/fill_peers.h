/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a worker fetch cached data from other workers (*peers*). It keeps the leader's map of them, and connects to
 * those that are needed. A peer whose call fails only after a long wait gets no calls for a while, longer each time.
 * Owner: the background loop.
 */
#pragma once

#include "worker/core/worker_master.h"
#include "worker/fill/peer_link.h"

struct fill_peers;

int fill_peers_new(struct loop *loop, const struct worker_core *core, struct worker_master *master,
                   struct fill_peers **ret); /* Errors: -ENOMEM */
/* Call it after worker_master_stop(). It ends all calls to peers. Then stopped() runs, perhaps before this function
 * returns. */
void fill_peers_stop(struct fill_peers *p, void (*stopped)(void *arg), void *arg);
struct fill_peers *fill_peers_free(struct fill_peers *p);

/* Note the leader's version of the map, and fetch the map if ours differs. */
void fill_peers_note_version(struct fill_peers *p, uint64_t map_version);

/* A wait for the first map of workers. If fill_peers_wait() returns true, done() runs when that map's fetch has
 * ended. */
struct peers_wait {
    void (*done)(struct peers_wait *w);
    struct list link;
};
bool fill_peers_wait(struct fill_peers *p, struct peers_wait *w);

/* Get up to `max` (at most 8) responsive workers in the order that the hash gives for the block, including this one.
 * Returns their number. PEERS_OWNING leaves out draining workers, which own nothing but still have their data. The
 * other kinds include those. Only PEERS_ALL includes the workers that are avoided as slow. */
enum peers_kind { PEERS_OWNING, PEERS_HOLDING, PEERS_ALL };
unsigned fill_peers_order(const struct fill_peers *p, uint64_t inode, uint32_t index, enum peers_kind kind,
                          unsigned max, uint64_t *ret);

/* A fetch skips slow peers and uses the store instead. If the store makes no progress for this long, the fetch queries
 * those peers after all. */
#define STORE_TRIAL_MS 2000
bool fill_peers_are_skipped(const struct fill_peers *p, const struct rec_block *b);
/* Note that the attachment's store has failed. For some seconds, its fetches then also query slow peers. */
void fill_peers_doubt_store(struct fill_peers *p, uint32_t attachment);

/* Returns the id of the worker with this index among those that are up; 0: there are no more. */
uint64_t fill_peers_at(const struct fill_peers *p, unsigned place);
unsigned fill_peers_count(const struct fill_peers *p); /* counts the workers that are up, including this one */
bool fill_peers_are_up(const struct fill_peers *p);    /* whether all workers in service are up */

/* Returns the fraction of all blocks that this worker owns. 0: none, or there is no map yet. */
double fill_peers_own_fraction(const struct fill_peers *p);

/* Send a request to another worker. Errors: -CV_NO_WORKER it is down, or gets no calls after a failure; then done()
 * does not run. */
int fill_peers_call(struct fill_peers *p, uint64_t worker, struct peer_call *call, uint16_t type, const void *message,
                    uint64_t deadline_ns);
