/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's table of workers: which there are, which respond, which take part in placement, and which blocks each
 * has to delete. The terms are:
 *
 *      register   a worker says who it is, to each new leader again; a worker known from stored rows counts as seen
 *                 when we began to lead, so a change of leader takes nobody's blocks away
 *      up         seen within worker_down_ms
 *      awaited    up and in by its stored row, and not registered yet: its space is unknown, which is not the same as full
 *      uncounted  it has not reported how much unsaved data it has: unknown, which is not the same as none
 *      in         takes part in placement: from the first registration; out after worker_out_ms without contact (or by
 *                 command), in again when it comes back
 *      map        all of that with a version that grows with every change, over leaders too (term in the high half)
 *      drops      blocks that nothing refers to since a commit: sent with heartbeats until acknowledged. Bounded;
 *                 blocks_check finds those that get lost here (a full queue, a change of leader, a worker that is down)
 *
 * Any thread; one lock, held for a copy or a walk over the workers. Times are clock_ns().
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "master/core/master_clock.h"
#include "master/core/master_options.h"
#include "master/workers/master_drops.h"
#include "master/workers/master_service.h"
#include "master/workers/master_symptoms.h"
#include "meta/meta.h"
#include "place/place.h"
#include "wire/message.h"
#include "wire/meta_flags.h"

struct master_workers;

#define MASTER_WORKERS_MAX 4096

/* Creates the table. options is borrowed, for worker_heartbeat_ms, worker_down_ms and worker_out_ms.
 * Errors: -ENOMEM. */
int master_workers_new(const struct master_options *options, struct master_workers **ret);
struct master_workers *master_workers_free(struct master_workers *w);
DEFINE_CLEANUP(struct master_workers *, master_workers_free)

/* Sets the cluster's clock, which is borrowed. Call it before any other function. Without one, the table uses this
 * host's clock. */
void master_workers_use_clock(struct master_workers *w, struct master_clock *clock);

/* Resets the table when this master begins to lead in this term: no worker has registered, and no deletions are
 * queued. */
void master_workers_lead(struct master_workers *w, uint64_t term);

/* Notes that this master no longer leads, so the workers' silence means nothing. */
void master_workers_follow(struct master_workers *w);

/* Sets which workers (REC node_info) are in maintenance. They stay in the placement however long they are down, but
 * readers and new data avoid them. */
void master_workers_set_absent(struct master_workers *w, const struct wire_list *nodes);

/* Adds a worker from its stored row, after master_workers_lead(). It counts as if it had registered, without contact
 * since. Errors: -EINVAL; -CV_BUSY; -ENOMEM. */
int master_workers_known(struct master_workers *w, const struct meta_worker_row *row, uint64_t now_ns);

/* Registers a worker. attachments_version is left to the caller. Errors: -EINVAL no id or address, texts too long;
 * -CV_BUSY too many workers; those of the message; -ENOMEM. */
int master_workers_register(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns,
                            struct msg_worker_register_response *ret);

/* Applies an administrator's committed order for a worker (its duty): a worker that drains takes no written data, and a
 * removed one is forgotten. */
void master_workers_set_duty(struct master_workers *w, uint64_t worker, enum worker_duty duty);

/* --- temporary workers (watch_temporary.c) --- */

int master_workers_temporary(struct master_workers *w, struct buf *ids); /* appends uint64_t. Errors: -ENOMEM */
/* Applies a record that marks the worker as temporary. Returns whether it is temporary, since its own registration
 * overrides the record. */
bool master_workers_recall_temporary(struct master_workers *w, uint64_t worker);

struct master_vanished {
    uint64_t worker; /* the id of the worker that has vanished; 0: none */
    uint64_t last_contact_ns;
    bool in;
};
/* Returns a temporary worker that is down, and whose blocks must be searched for. The last workers of a cluster are
 * never forgotten. */
struct master_vanished master_workers_next_vanished(struct master_workers *w, uint64_t preferred, uint64_t now_ns);
/* Records the result of the search for a vanished worker's blocks. needed: the worker has written or pinned data.
 * Otherwise its row is deleted next. Nothing happens if the worker has made contact since. */
void master_workers_judge_vanished(struct master_workers *w, struct master_vanished v, bool needed, uint64_t now_ns);

/* --- the workers' rows to be stored; the duty WORKER_REMOVED deletes the row --- */
struct master_worker_row {
    struct meta_worker_row row; /* the row's strings point into this struct */
    char address[256], socket[256], host[256], boot[256];
};

/* Gets the next worker's row that differs from the stored one. The row counts as stored from then on. Cheap when there
 * is none. */
bool master_workers_next_row(struct master_workers *w, struct master_worker_row *ret);
/* Marks all rows as not stored, because those from master_workers_next_row() may not have been committed. */
void master_workers_store_again(struct master_workers *w);

/* Handles a worker's heartbeat. The response's deletions are stored in texts. attachments_version is left to the
 * caller. Errors: -ENOMEM. */
int master_workers_heartbeat(struct master_workers *w, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             struct msg_worker_heartbeat_response *ret, struct buf *texts);

/* Takes a client's report (report/reporter.h). peer: the client's address, as rpc_conn_peer() gives it. */
void master_workers_receive_client_report(struct master_workers *w, const char *peer, struct text report,
                                          uint64_t now_ns);
void master_workers_receive_worker_report(struct master_workers *w, uint64_t worker, struct text report,
                                          uint64_t now_ns);

/* Returns whether workers fail to read from this attachment's store while none succeeds. `out` then says how, and what
 * to do. */
bool master_workers_store_fails(struct master_workers *w, uint32_t attachment, char *out, size_t size);

/* Returns whether the worker has reported, since it registered, that it has checked all its blocks since the masters'
 * last recovery, which began this incarnation. Nobody waits for a worker that is unknown or out of the placement: its
 * blocks have an older epoch when it comes back. Any thread. */
bool master_workers_checked(struct master_workers *w, uint64_t worker, uint32_t incarnation);

/* Fills in the map of workers, without the parts that the requester has already. Errors: -ENOMEM. */
int master_workers_map(struct master_workers *w, const struct msg_workers *known, uint64_t now_ns,
                       struct msg_workers_response *ret, struct buf *texts);
uint64_t master_workers_version(struct master_workers *w, uint64_t now_ns);

/* Queues a deletion for all workers, after its commit: the inode's data beyond size (0: all of it) is no longer
 * referenced. */
void master_workers_drop(struct master_workers *w, uint64_t inode, uint64_t size, uint64_t epoch);
/* Notifies the workers, after the commit, that the store has the written blocks of the inode that are older than
 * base_version. */
void master_workers_saved(struct master_workers *w, uint64_t inode, uint64_t base_version);
void master_workers_fence(struct master_workers *w, uint64_t inode, uint64_t from_epoch, uint64_t to_epoch);

/* Chooses up to max workers for a block, best first, among those that are in, are up and have free space. `near` comes
 * first if it qualifies. Returns how many; 0 if no worker takes data, or if fewer than max do and another one has yet
 * to register with this leader. */
uint32_t master_workers_place(struct master_workers *w, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                              uint64_t now_ns, uint64_t *ret);

/* --- for replicas (struct meta_replicas). These do not refresh which workers are up. --- */

/* Chooses the workers for further replicas. Workers that have yet to register with this leader count too, because a
 * block would otherwise lack a replica. */
void master_workers_spread(struct master_workers *w, struct meta_spread *s);
unsigned master_workers_state(struct master_workers *w, uint64_t worker);
struct master_hosts {
    uint32_t known, serving; /* hosts with any worker; hosts with a worker that is in and does not drain */
    uint32_t workers;
    uint64_t drained;   /* a worker that runs and drains; 0: none */
    uint64_t signature; /* changes when a worker comes, goes or begins to drain */
};
struct master_hosts master_workers_hosts(struct master_workers *w);
/* Records that every written block has a replica on a worker that is up. That holds until master_hosts.signature
 * changes. */
void master_workers_set_covered(struct master_workers *w, uint64_t signature);
/* Appends a scrub_worker for each worker. Returns how many. */
uint32_t master_workers_scrubs(struct master_workers *w, struct buf *list);

/* Appends the workers and their problems to list, as nodes of cluster_status. Returns how many. */
uint32_t master_workers_nodes(struct master_workers *w, uint64_t now_ns, struct buf *list);
/* Counts the workers that are nearly full, and have more unsaved data of this attachment than of any other. */
uint32_t master_workers_filled_by(struct master_workers *w, uint32_t attachment, uint64_t now_ns);

/* Says how many bytes of the workers' scratch space, and of their data that waits for upload, are in the trash. */
void master_workers_set_trash(struct master_workers *w, uint64_t scratch, uint64_t upload);

struct master_workers_stats {
    uint32_t up, down, out;                  /* workers that are out count neither as up nor as down */
    uint32_t down_on_purpose;                /* workers that are down and in maintenance */
    uint32_t uncounted;                      /* workers, in any state, whose unsaved bytes are not known */
    uint64_t capacity, used, dirty;          /* bytes, summed over the workers that are up */
    uint64_t usable;                         /* the capacity that users see */
    uint64_t free_space;                     /* bytes that can still be written */
    uint64_t disk_capacity, disk_free_space; /* without the memory tiers of workers that have disks */
    struct rec_space space;                  /* the parts of `usable` */
    uint64_t wanted_bytes;                   /* the space that workers need soon, to evict no data in use */
    uint32_t disks_full;                     /* workers whose disks have little space for written data */
    /* The approximate capacity of the workers that have yet to register with this leader, which the sums above lack. */
    uint64_t awaited_bytes;
    uint64_t damaged_chunks, lost_blocks;
    struct master_symptom_counts symptoms;
    uint32_t verdicts[SERVICE_FAILING + 1]; /* workers, by enum service_verdict */
    /* The workers that cannot read from a store which others can read; and those that cannot read a store which nobody
     * can. */
    uint32_t without_store, failing_reads;
    uint64_t drops_waiting; /* deletions that all workers together have yet to carry out */
    uint64_t drops_lost;    /* deletions that were lost since the start, because the queue was full */
};
void master_workers_get_stats(struct master_workers *w, uint64_t now_ns, struct master_workers_stats *ret);
