/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of small tables that are always in memory: attachments, their counter rows, workers. Each row is kept twice, as executed (now) and as
 * committed, so that undoing a batch need not ask the base. Owner: the apply thread; readers look under the shared lock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "meta/format/meta_format.h"
#include "attachment/attachment_writeback.h"
#include "attachment/attachment_owner.h"
#include "attachment/attachment_replicas.h"
#include "wire/replica.h"

struct registry_row {
    uint64_t id;
    uint8_t *now, *committed; /* values; NULL: there is no such row */
    uint32_t now_n, committed_n;
    uint32_t batch;                        /* low bits; of now */
    struct meta_attachment_row attachment; /* now, decoded, of an attachment */
    struct attachment_owner owner;         /* its uid, gid and umask */
    uint64_t staleness_ns;                 /* its max_staleness; UINT64_MAX: never asked again */
    bool shows_metadata;                   /* attributes=metadata was given */
    struct attachment_writeback writeback;
    struct attachment_replicas replicas;
    /* The leader's note. Of a counter row: no queued inode is due before it. Of a worker: when it last asked for write-back work.
     * Of an attachment: when an upload last made progress. */
    uint64_t hint_ns;
    uint64_t awaited_ns; /* of an attachment: when a program last waited for its store */
    uint64_t served_ns;  /* of a counter row with a ledger: all inodes that were due before it have had their turn */
    uint64_t swept;      /* of a counter row: the inode at which writeback_pass_sweep() continues */
    uint64_t sweep_ns;   /* and when */
    uint64_t indexed;    /* of a counter row: how far this leader has completed the index of rounds_index.h */
    struct {
        uint64_t wanted_bytes, waited_ns, progress_ns;
        uint64_t large, large_bytes; /* an inode, and its size */
    } eviction;                      /* step/meta_eviction.h */
};

struct registry {
    struct registry_row **rows; /* by id */
    uint32_t count, capacity;
    uint32_t largest; /* bytes of the largest row ever */
    uint64_t version; /* counts committed changes */
};

void registry_fini(struct registry *k);
/* Also one that only is committed, or only executed: look at now and committed. NULL: none. */
struct registry_row *registry_find(const struct registry *k, uint64_t id);
/* What was executed; p NULL: there is no row any more. Errors: -ENOMEM. */
int registry_now(struct registry *k, uint64_t id, struct text value, uint32_t batch);
/* What was executed is taken back: now is what is committed. */
int registry_undone(struct registry *k, uint64_t id);
int registry_committed(struct registry *k, uint64_t id, struct text value);
void registry_forget_hints(struct registry *k);
