/* SPDX-License-Identifier: Apache-2.0 */
/* What the master and the workers of client_rig.h keep, and what tests set to make them misbehave. */
#pragma once

#include "tests/unit/test_bytes.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/os/boot_id.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "client/curvine.h"
#include "client/rpc/client_query.h"
#include "place/place.h"
#include "rpc/rpc_server.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"
#include "wire/replica.h"

#ifndef RIG_SHIFT
#define RIG_SHIFT 21
#endif
#define RIG_BLOCK       (1u << RIG_SHIFT)
#define RIG_FILL        (1u << 20)
#define RIG_BLOCKS      1200 /* more than one commit can name */
#define RIG_FILES       16
#define RIG_FIRST_INODE 100
#define RIG_WORKERS     24

struct rig_file {
    bool there;
    uint64_t base_version, base_bytes, version, epoch, mtime_ns, ctime_ns;
    uint8_t inline_data[INLINE_MAX];
    _Atomic uint64_t size; /* these the tests look at, too */
    _Atomic uint32_t inline_n, opens;
    struct {
        bool there;
        uint64_t version, epoch, granted_to, before;
        uint32_t valid;
        uint64_t replicas[2];
        _Atomic uint64_t min_epoch;
        _Atomic bool unsettled, lone; /* lone: the second replica is stale */
    } rows[RIG_BLOCKS];
};

struct rig_block {
    uint64_t version, epoch;
    _Atomic uint64_t readable; /* tests take it away from their own thread */
    uint32_t valid;
};

#define RIG_MEMORIES 8

struct rig;
struct rig_worker {
    struct rig *rig;
    struct rpc_server *server;
    uint64_t id;
    char socket[128], tcp[64];
    bool local;
    int fds[RIG_FILES];
    struct rig_block blocks[RIG_FILES][RIG_BLOCKS];
    _Atomic uint32_t *_Atomic generations; /* all blocks have the first word; NULL: it has no table */
    int generations_fd;
    uint8_t *lent;
    _Atomic int trouble[0x40], error[0x40]; /* by the low byte of the message type */
    _Atomic int count[0x40];
    _Atomic int spaces[BLOCK_ZERO + 1]; /* block_space that were done, by how */
    _Atomic uint32_t full_from;         /* it allocates nothing from this block on; 0: it has room */
    _Atomic uint32_t holes;             /* what it says of each block: so much of it, at its start */
    _Atomic bool dead, out;
    _Atomic bool fetches;      /* it says that each read has waited for the store */
    _Atomic uint32_t delay_ms; /* of each read */
    _Atomic int retests;       /* reads with BLOCK_NO_FILL */
    _Atomic uint8_t avoid;     /* in the map */
    _Atomic bool hold_sync;    /* the next block_sync waits for rig_sync_go() */
    struct rpc_request *_Atomic held_sync;
    _Atomic int evictions;   /* so many block_open_whole find that the first chunk was evicted just before */
    _Atomic bool hold_holes; /* the next block_holes waits for rig_holes_go() */
    struct rpc_request *_Atomic held_holes;
    _Atomic uint64_t opened_by; /* session of the last block_open */
    _Atomic uint64_t boot;      /* of its host; 0: it does not say */
    _Atomic bool lends;         /* memory, for what is written */
    _Atomic uint64_t space;     /* that it says it has */
    _Atomic int memories, shared_writes, wholes;
    uint8_t *memory[RIG_MEMORIES]; /* the last one is that of new writes */
    _Atomic bool hold_write;       /* the next one waits for rig_write_go() */
    struct rpc_request *_Atomic held_write;
    uint8_t *held_memory;
    _Atomic uint64_t min_epoch; /* of the last write */
    _Atomic bool was_unsettled; /* its row at the master, when it came */
};

struct rig {
    struct loop *loop;
    struct rpc_server *master;
    char address[128];
    char boot[UUID_STRING], host[65];
    struct rig_file files[RIG_FILES];
    struct rig_worker workers[RIG_WORKERS];
    unsigned worker_count, replicas;
    _Atomic uint64_t sessions;
    uint64_t handles, map_version;
    void (*answer_map)(struct rpc_request *q); /* in place of rig_workers() */
    bool (*_Atomic intercepts)(
        struct rpc_request *q); /* sees each request to the master first; true: it has answered */
    _Atomic bool acks_early;
    _Atomic int durable_asked; /* sync: waits for a majority */
    _Atomic uint64_t generation;
    _Atomic bool reported[64];  /* handles of another leader that we were told of */
    _Atomic bool takes_handles; /* of the leader before, when they are told */
    _Atomic uint64_t log_index;
    _Atomic int requested[0x100]; /* of the master, by the low byte */
    _Atomic int refuse_commit;
    _Atomic int refuse_grants;  /* so many of the next ones find no worker */
    _Atomic bool moves_unasked; /* a grant moves an empty block, as after a request that its client had given up */
    _Atomic bool hold_commit;   /* the next one waits for rig_commit_go() */
    struct rpc_request *_Atomic held_commit;
    _Atomic bool hold_grant; /* the next one is given at once, and answered by rig_grant_go() */
    struct rpc_request *_Atomic held_grant;
    _Atomic bool hold_read;     /* the connection of the next block_read falls silent */
    _Atomic bool answers_pings; /* or only that read gets no answer */
    struct rpc_request *_Atomic held_read;
    _Atomic bool end_session, deaf_renew; /* the next renewal says so; gets no answer */
    _Atomic uint32_t session_timeout_ms;
    _Atomic bool deaf_layout; /* MSG layout gets no answer */
    struct rpc_request *deaf[64];
    unsigned deaf_count;
    int held_error;                /* of its answer: it is not executed then */
    _Atomic uint64_t handles_from; /* older handles are those of another leader */
    bool shared, read_only;
    uint32_t attr_flags; /* of each file */
    bool marks;          /* feature level 7, for two replicas */
    _Atomic bool refuses_marks;
    _Atomic uint32_t mark_flags;  /* of the last replica_stale */
    _Atomic uint32_t open_blocks; /* that the answer of an open describes; 0: all */
    bool counts;                  /* holes: feature level 3 */
    _Atomic uint32_t told_holes;  /* sum of what commits said */
};

static inline bool rig_knows(const struct rig *g, uint64_t handle)
{
    return handle >= g->handles_from || g->reported[handle % 64];
}

/* The content of the under file system. */
static inline void rig_base_fill(uint8_t *p, uint64_t inode, uint64_t offset, size_t n)
{
    test_bytes(inode, offset, p, n);
}
