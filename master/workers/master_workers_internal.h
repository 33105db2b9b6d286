/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the leader's table of workers (master_workers.h). Each file calls those below it:
 *
 *      master_workers_status.c   lists and sums for status, health and metrics
 *      master_workers_reports.c  takes what clients and workers say of workers and stores
 *      master_workers_place.c    chooses the workers for a block and its replicas
 *      master_workers_map.c      the map that clients and workers fetch
 *      master_workers_temporary.c  which workers to forget
 *      master_workers.c          the table: registration, heartbeats, stored rows and drops
 *
 * The caller of a function here holds the lock.
 */
#pragma once

#include <pthread.h>

#include "master/workers/master_sweeps.h"
#include "master/workers/master_workers.h"
#include "wire/space.h"
#include "wire/worker_map.h"

#define WEIGHT_SHIFT 30 /* a worker's weight is its size in GiB */

struct worker {
    uint64_t id;
    char address[256], socket[256], host[256], boot[256], version[80], trouble[160];
    bool in, up, registered; /* registered: with this leader, in this term */
    bool stored;             /* the worker's stored row is up to date */
    bool draining, repairs;
    bool failed;        /* the worker runs, but none of its disks works */
    bool absent;        /* the worker is in maintenance */
    uint64_t rack;      /* a hash of the rack's name; 0: none, or not registered */
    bool temporary;     /* worker.temporary is set, or a temporary worker has replaced this one */
    bool forgotten;     /* the worker's row is to be deleted */
    uint64_t needed_ns; /* when the worker, being down, was last found to have written data; 0: never */
    struct rec_scrub_state scrub;
    bool counted;     /* the worker has reported `dirty` to this leader */
    uint32_t fullest; /* the attachment with the most unsaved data on this worker */
    uint32_t weight;
    uint32_t checked; /* the incarnation in which the worker has checked all its blocks; 0: none */
    uint64_t last_contact_ns;
    uint64_t started_ns; /* the worker's start, by its own wall clock */
    /* The worker's configured size. Its weight follows this, so that other data on a disk does not move cached data
     * between workers. */
    uint64_t size;
    /* The capacity of the worker's block stores, which shrinks when a disk is full. Placement uses it to find free
     * space. */
    uint64_t capacity;
    uint64_t usable;   /* the capacity that users see: without other data and the reserve */
    uint64_t writable; /* `usable`, plus the reserve that written data may take */
    uint64_t used, dirty, damaged_chunks, lost_blocks;
    struct rec_space space; /* as in the last heartbeat */
    uint64_t wanted_bytes;
    uint64_t disk_capacity, disk_dirty; /* without the memory tier, which takes written data only on request */
    struct master_symptoms symptoms;
    struct master_service service;
    bool sick; /* the worker serves badly (master_service.h), so readers and new data avoid it */
    struct master_drops_place drops;
    struct master_sweeps_place sweeps;
};

struct master_workers {
    pthread_mutex_t lock; /* guards all below */
    const struct master_options *o;
    struct master_clock *clock; /* may be NULL */
    struct worker **list;       /* sorted by id */
    /* The candidates for placement, one for each worker; computed at the version members_version, and outdated if
     * members_old is set. */
    struct place_member *members;
    struct place_member *spares; /* the candidates for further replicas */
    struct place_member *roomy;  /* the candidates without the workers that are nearly full */
    uint64_t *host_hashes;       /* scratch array for counting the hosts */
    struct master_hosts hosts;   /* the hosts' counts, computed together with `members` */
    uint64_t covered;
    uint64_t members_version;
    bool members_old;
    uint32_t count;
    uint64_t version;
    bool following;
    uint64_t fresh_until_ns; /* the workers' states (up, in) need no refresh before this time */
    uint8_t digests[WORKER_MAP_DIGEST_BYTES];
    uint64_t digests_version;
    struct store_successes successes;
    struct master_sweeps sweeps;
    struct master_drops drops;
    uint64_t drops_lost;
    uint64_t trash_scratch, trash_upload; /* from master_workers_set_trash() */
    _Atomic bool to_store;                /* some workers' rows are not stored; any thread may read this */
};

/* Returns the space that writers may still use. Only unsaved data takes space from writers, because the worker can
 * evict all other data. A sixteenth stays for reads. */
static inline uint64_t worker_free_space_within(const struct worker *k, uint64_t capacity)
{
    uint64_t most = capacity - capacity / 16;
    return k->in && k->up && !k->draining && k->dirty < most ? most - k->dirty : 0;
}

static inline uint64_t worker_free_space(const struct worker *k)
{
    return worker_free_space_within(k, k->capacity);
}

static inline uint64_t worker_disk_free_space(const struct worker *k)
{
    uint64_t most = k->disk_capacity - k->disk_capacity / 16;
    return k->disk_capacity ? min(worker_free_space(k), most - min(most, k->disk_dirty)) : worker_free_space(k);
}

static inline struct rec_space worker_space(const struct worker *k)
{
    return space_complete(k->space, k->usable, k->used);
}

/* Returns the space of all workers that are up. */
struct rec_space workers_space(const struct master_workers *w);

static inline bool worker_is_awaited(const struct worker *k)
{
    return k->in && k->up && !k->registered;
}

/* Updates which workers are up, and which take part in placement, for this time. */
void workers_refresh(struct master_workers *w, uint64_t now_ns);
/* The index of the worker in the list, or the index at which it belongs. */
uint32_t workers_position(const struct master_workers *w, uint64_t id);
struct worker *workers_find(const struct master_workers *w, uint64_t id);
/* Recomputes which workers take written data. It does the work only after a worker's state has changed, not for each
 * block. */
void workers_update_members(struct master_workers *w);
/* Returns whether the worker is temporary and down, while another worker is up. It does not check whether the worker
 * has data. */
bool workers_may_forget(const struct master_workers *w, const struct worker *k);
