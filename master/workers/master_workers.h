/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The workers as the leader sees them: which there are, which answer, which take part in placement, and what each has
 * to drop.
 *
 *      register   a worker says who it is, to each new leader again; a worker known from stored rows counts as heard of
 *                 when we began to lead, so a change of leader takes nobody's blocks away
 *      up         heard of within worker_down_ms
 *      awaited    up and in by its stored row, and not registered yet: its space is unknown, which is not the same as full
 *      uncounted  it has not told this leader how much unsaved data it has: unknown, which is not the same as none
 *      in         takes part in placement: from the first registration; out after worker_out_ms without a word (or by
 *                 command), in again when it comes back
 *      map        all of that with a version that grows with every change, over leaders too (term in the high half)
 *      drops      blocks that nothing refers to since a commit: told in answers to heartbeats until acknowledged. Bounded;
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

struct master_workers; /* opaque */

#define MASTER_WORKERS_MAX 4096

/* options: worker_heartbeat_ms, worker_down_ms, worker_out_ms; borrowed. Errors: -ENOMEM. */
int master_workers_new(const struct master_options *options, struct master_workers **ret);
struct master_workers *master_workers_free(struct master_workers *w);
DEFINE_CLEANUP(struct master_workers *, master_workers_free)

/* Before any other call: the cluster's time, which is borrowed. Without one it is this host's. */
void master_workers_use_clock(struct master_workers *w, struct master_clock *clock);

/* We begin to lead in this term: nobody has registered, nothing is to be dropped. */
void master_workers_lead(struct master_workers *w, uint64_t term);

/* We lead no more, so their silence means nothing. */
void master_workers_follow(struct master_workers *w);

/* These (REC node_info), and no others, are in maintenance: they do not go out, and readers and new data avoid them. */
void master_workers_set_absent(struct master_workers *w, const struct wire_list *nodes);

/* Known from a stored row (after master_workers_lead): as if it had registered, without a word since. Errors: -EINVAL;
 * -CV_BUSY; -ENOMEM. */
int master_workers_known(struct master_workers *w, const struct meta_worker_row *row, uint64_t now_ns);

/* It says who it is. attachments_version is left to the caller.
 * Errors: -EINVAL no id or address, texts too long; -CV_BUSY too many workers; those of the message; -ENOMEM. */
int master_workers_register(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns,
                            struct msg_worker_register_response *ret);

/* Committed: a worker that drains has no room for written data, and a removed one is forgotten. */
void master_workers_set_duty(struct master_workers *w, uint64_t worker, enum worker_duty duty);

/* --- temporary workers (watch_temporary.c) --- */

int master_workers_temporary(struct master_workers *w, struct buf *ids); /* appends uint64_t. Errors: -ENOMEM */
/* A record says that it is temporary. Returns whether it is: a worker that has registered knows better. */
bool master_workers_recall_temporary(struct master_workers *w, uint64_t worker);

struct master_vanished {
    uint64_t worker; /* 0: none */
    uint64_t last_contact_ns;
    bool in;
};
/* One that is down, and whose blocks are to be looked for. The last workers of a cluster are never forgotten. */
struct master_vanished master_workers_next_vanished(struct master_workers *w, uint64_t preferred, uint64_t now_ns);
/* needed: it has written or pinned data. Otherwise its next row deletes it. Nothing happens if it was heard of meanwhile. */
void master_workers_judge_vanished(struct master_workers *w, struct master_vanished v, bool needed, uint64_t now_ns);

/* --- rows to be stored: who it is, weight, in; the duty WORKER_REMOVED deletes the row --- */
struct master_worker_row {
    struct meta_worker_row row; /* its texts are in here */
    char address[256], socket[256], host[256], boot[256];
};

/* The next row that differs from what is stored. It counts as stored from then on. Cheap when there is none. */
bool master_workers_next_row(struct master_workers *w, struct master_worker_row *ret);
/* What was taken out may not have been committed: all of it again. */
void master_workers_store_again(struct master_workers *w);

/* It lives. Drops told go into texts. attachments_version is left to the caller. Errors: -ENOMEM. */
int master_workers_heartbeat(struct master_workers *w, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             struct msg_worker_heartbeat_response *ret, struct buf *texts);

/* A report (report/reporter.h). peer: the client's, as rpc_conn_peer() gives it. */
void master_workers_receive_client_report(struct master_workers *w, const char *peer, struct text report,
                                          uint64_t now_ns);
void master_workers_receive_worker_report(struct master_workers *w, uint64_t worker, struct text report,
                                          uint64_t now_ns);

/* Do workers fail to read from this attachment's store, while none succeeds? Then out says how, and what to do. */
bool master_workers_store_fails(struct master_workers *w, uint32_t attachment, char *out, size_t size);

/* Whether the worker said, since it registered, that it has asked about all it holds in this incarnation. One that is out, or
 * not known, is not waited for: what it holds is of an older epoch when it comes back. Any thread. */
bool master_workers_checked(struct master_workers *w, uint64_t worker, uint32_t incarnation);

/* The map, less what the asker has already. Errors: -ENOMEM. */
int master_workers_map(struct master_workers *w, const struct msg_workers *known, uint64_t now_ns,
                       struct msg_workers_response *ret, struct buf *texts);
uint64_t master_workers_version(struct master_workers *w, uint64_t now_ns);

/* Committed: nothing refers to what the inode had after size any more (0: to all of it). */
void master_workers_drop(struct master_workers *w, uint64_t inode, uint64_t size, uint64_t epoch);
/* Committed: the store has the written blocks of the inode that are older than base_version. */
void master_workers_saved(struct master_workers *w, uint64_t inode, uint64_t base_version);
void master_workers_fence(struct master_workers *w, uint64_t inode, uint64_t from_epoch, uint64_t to_epoch);

/* Up to max workers for a block, best first: those that are in and up and have room; near (if it is one of them) before
 * the others. Returns how many, 0: nobody takes data, or fewer than max do and another one is awaited. */
uint32_t master_workers_place(struct master_workers *w, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                              uint64_t now_ns, uint64_t *ret);

/* --- for replicas (struct meta_replicas). These do not look at the time: who is up is as of the last call that did. --- */

/* Awaited workers take further replicas: a block would lack one otherwise. */
void master_workers_spread(struct master_workers *w, struct meta_spread *s);
unsigned master_workers_state(struct master_workers *w, uint64_t worker);
struct master_hosts {
    uint32_t known, serving; /* with any worker; with one that is in and does not drain */
    uint32_t workers;
    uint64_t drained;   /* a worker that runs and drains; 0: none */
    uint64_t signature; /* another one: a worker has come, gone or begun to drain */
};
struct master_hosts master_workers_hosts(struct master_workers *w);
/* While the signature is this one, every written block has a replica on a worker that is up. */
void master_workers_set_covered(struct master_workers *w, uint64_t signature);
/* Append a scrub_worker for each. Returns how many. */
uint32_t master_workers_scrubs(struct master_workers *w, struct buf *list);

/* Workers and their problems as nodes of cluster_status, appended to list. Returns how many. */
uint32_t master_workers_nodes(struct master_workers *w, uint64_t now_ns, struct buf *list);
/* How many workers are nearly full, and have more unsaved data of this attachment than of any other? */
uint32_t master_workers_filled_by(struct master_workers *w, uint32_t attachment, uint64_t now_ns);

struct master_workers_stats {
    uint32_t up, down, out;                  /* out ones are not counted in the others */
    uint32_t down_on_purpose;                /* of those that are down: in maintenance */
    uint32_t uncounted;                      /* in any state */
    uint64_t capacity, used, dirty;          /* bytes, of those that are up */
    uint64_t usable;                         /* the capacity that users see */
    uint64_t free_space;                     /* that can still be written */
    uint64_t disk_capacity, disk_free_space; /* without the memory tiers of those that have disks */
    uint32_t disks_full;                     /* workers whose disks have little room for written data */
    uint64_t awaited_bytes;                  /* about the capacity of awaited workers, which the sums above lack */
    uint64_t damaged_chunks, lost_blocks;
    struct master_symptom_counts symptoms;
    uint32_t verdicts[SERVICE_FAILING + 1]; /* workers, by enum service_verdict */
    uint32_t without_store, failing_reads;  /* workers that cannot read from a store: alone; like all others */
    uint64_t drops_waiting;                 /* of all workers together */
    uint64_t drops_queued, drops_lost;      /* since start; lost: the queue was full */
};
void master_workers_get_stats(struct master_workers *w, uint64_t now_ns, struct master_workers_stats *ret);
