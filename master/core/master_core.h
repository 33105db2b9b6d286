/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state that all threads of a master share: the namespace with its lock, the database below it, and atomic fields
 * that say whether this master leads and which responses may leave. The leases and the clock are shared too, and
 * each has its own mutex.
 *
 *      network loops   read lock: look up, prepare            wait for `safe`
 *      applier         write lock: execute, commit, apply     advances `safe`
 *      writer          no lock: writes the frozen delta to the database
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "master/core/master_clock.h"
#include "master/core/master_leases.h"
#include "master/core/master_options.h"
#include "master/db/master_store.h"
#include "meta/meta.h"
#include "wire/message.h"

#define MASTER_ADDRESS_SIZE 128 /* "host:port" and the final zero */

enum master_disk { MASTER_DISK_OWN = 1, MASTER_DISK_JOURNAL = 2 };

#define MASTER_NEWS_SLOTS 256

struct master_core {
    struct meta *meta;
    struct master_store *store;
    struct meta_base base; /* the callbacks through which `meta` reads `store` */
    pthread_rwlock_t lock; /* the read lock [R] and write lock [W] of meta.h; a waiting writer goes first */
    struct master_leases leases;
    struct master_clock clock;

    /* The apply thread writes the following atomic fields, and any thread may read them. */
    _Atomic uint64_t leading;        /* the term in which this master leads and serves, or 0 */
    _Atomic uint64_t lease_until_ns; /* the end of the leader lease (CLOCK_BOOTTIME) */
    _Atomic uint64_t confirmed_ns;   /* a majority confirmed that we led in this term at this time, or later */
    _Atomic uint64_t requested_ns;   /* when the last confirmation was requested */
    /* For each ack mode, the last batch whose responses may leave. For ACK_QUORUM, that is the last committed batch. */
    _Atomic uint64_t safe[ACK_MODES];
    _Atomic uint64_t early; /* the last batch with an early acknowledgement: see MSG sync */
    /* Changes when early acknowledgements may have been lost: after an undo, and whenever a master begins to lead. The
     * term would not do, because a restarted master may lead in the same one. */
    _Atomic uint64_t generation;
    _Atomic bool acks_early; /* some ack mode in use acknowledges early */
    /* From this time on (clock_ns()), the modes of attachments count even if they are weaker than the cluster's. */
    _Atomic uint64_t attachment_acks_ns;
    _Atomic uint64_t released_index; /* the log index of the last released batch or applied entry; responses carry it */
    _Atomic uint64_t view;           /* counts how often unreleased batches were undone; changes under the write lock */
    _Atomic uint64_t writeback_news; /* counts the changes with META_EFFECT_WRITEBACK */
    /* How often write-back's counters have changed (META_EFFECT_COUNTERS): in all attachments, and for each attachment
     * at the index attachment % MASTER_NEWS_SLOTS. */
    _Atomic uint64_t counter_news, slot_news[MASTER_NEWS_SLOTS];
    _Atomic uint64_t led_since_ns; /* when this master began to lead */
    _Atomic uint64_t node;         /* our journal's id */
    _Atomic uint64_t leader;       /* the leading node according to the journal, or 0 */
    _Atomic uint32_t disks_low;    /* enum master_disk: the nearly full file systems; another master should then lead */
    _Atomic bool disk_held;        /* our file system is too full to write to */
    _Atomic bool refuses_new;      /* a disk is low and no other master can lead, so new data is refused */
    _Atomic uint64_t disk_free;    /* free bytes on our file system */
    _Atomic uint64_t names_max;    /* the limit on names, from the disk's size and the options */
    _Atomic uint64_t damaged_ns;   /* when a read of the database first failed (clock_ns()), or 0 */
    _Atomic uint32_t incarnation;  /* the cluster's incarnation */
    _Atomic uint32_t later;        /* a later incarnation that has replaced ours, according to a peer; or 0 */
    _Atomic bool left; /* our journal has left the cluster, since a later incarnation replaced ours; we serve no more */

    _Atomic uint64_t repair_wants_bytes; /* the space that missing replicas need; written by the repair */

    /* [R] [W] The leader's address for clients, and its term, according to the journal. The address is empty if
     * unknown. */
    char leader_address[MASTER_ADDRESS_SIZE];
    uint64_t leader_term;
};

/* Builds the namespace from an open database, which the caller still owns. Errors: those of meta_new(). */
int master_core_init(struct master_core *c, const struct meta_options *options, struct master_store *store);
void master_core_fini(struct master_core *c);

static inline void master_core_read_lock(struct master_core *c)
{
    pthread_rwlock_rdlock(&c->lock);
}

static inline void master_core_write_lock(struct master_core *c)
{
    pthread_rwlock_wrlock(&c->lock);
}

static inline void master_core_unlock(struct master_core *c)
{
    pthread_rwlock_unlock(&c->lock);
}

/* The applier records the current leader, or 0 if none is known. */
void master_core_set_leader(struct master_core *c, uint64_t leader, uint64_t term, struct text address);

/* Any thread. Fills in the response that names the leader. `address` is the storage for the string in ret. */
void master_core_leader(struct master_core *c, char address[MASTER_ADDRESS_SIZE], struct msg_leader_response *ret);

/* Any thread. Records an incarnation of this cluster that a peer has reported. Returns true if it is later than ours
 * and was not known. */
bool master_core_note_incarnation(struct master_core *c, uint32_t incarnation);

/* The applier records whether a disk is nearly full, and whether new data is refused for that reason. Changes are
 * logged. */
void master_core_note_disk(struct master_core *c, enum master_disk disk, bool low);
void master_core_refuse_new(struct master_core *c, bool refuse);

/* Returns the access mode that the namespace stores, or ACCESS_UNSET. Call under the lock. */
enum access_mode master_core_access(const struct master_core *c);
/* Adopts the stored access mode, since this master's directory may be new or restored and lack it. Call under the lock,
 * before serving. */
void master_core_adopt_access(const struct master_core *c);
/* Returns whether the cluster is open without cv auth open or --open. It takes the read lock. */
bool master_core_is_open_undeclared(struct master_core *c);

/* Any thread. Records that a row cannot be read, and logs the first such error. Returns the error for the client:
 * -CV_BUSY while another master may be about to take over, and `error` afterwards. */
int master_core_damaged(struct master_core *c, int error);

/* Runs a read request as root, and leaves the response in q. It may block. Errors: the request's; -CV_NOT_LISTED; the
 * disk's. */
int master_core_read(struct master_core *c, struct meta_request *q, uint16_t type, const void *message);

/* The applier records that an attachment's write-back counters have changed. That ends the attachment's long polls when
 * the network loops next wake. */
static inline void master_core_note_counters(struct master_core *c, uint32_t attachment)
{
    c->slot_news[attachment % MASTER_NEWS_SLOTS]++;
    c->counter_news++;
}

/* Any thread. Returns whether this master believes that it leads, and so executes requests. master_core_certain()
 * decides whether a response may leave. */
static inline bool master_core_leads(const struct master_core *c)
{
    return atomic_load_explicit(&c->leading, memory_order_acquire) != 0;
}

/* Any thread. Checks that a read from memory, done in this term by executed_ns, was not a deposed leader's stale read.
 * The leader lease must still be valid now, or a majority must have confirmed the leadership after the read. A
 * committed change needs no such proof. Returns 0; -CV_BUSY if master_applier_confirm() has to request a confirmation;
 * -CV_NOT_LEADER. */
static inline int master_core_certain(const struct master_core *c, uint64_t term, uint64_t executed_ns, uint64_t now_ns)
{
    bool certain = now_ns < atomic_load_explicit(&c->lease_until_ns, memory_order_acquire) ||
                   executed_ns <= atomic_load_explicit(&c->confirmed_ns, memory_order_acquire);
    /* Read the term last: a later term writes lease_until_ns and confirmed_ns only after this term has ended. */
    if (atomic_load_explicit(&c->leading, memory_order_acquire) != term || !term)
        return -CV_NOT_LEADER;
    return certain ? 0 : -CV_BUSY;
}

struct rpc_request;
/* Responds with an error. If the client has reached the wrong master, the response names the leader. Call on the
 * request's loop. */
void master_core_refuse(struct master_core *c, struct rpc_request *rpc, int error);
