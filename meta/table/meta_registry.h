/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of small tables that are always in memory: attachments, their counter rows, workers. Each row is kept twice, as
 * executed (now) and as committed, so that undoing a batch need not read the base. Owner: the apply thread; readers
 * hold the shared lock.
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
    uint32_t batch;                        /* low bits of the batch that wrote `now` */
    struct meta_attachment_row attachment; /* of an attachment: `now`, decoded */
    struct attachment_owner owner;         /* its uid, gid and umask */
    uint64_t staleness_ns;                 /* its max_staleness; UINT64_MAX: never stale */
    bool shows_metadata;                   /* attributes=metadata was given */
    struct attachment_writeback writeback;
    struct attachment_replicas replicas;
    /* The leader's note. Of a counter row: no queued inode is due before it. Of a worker: when it last asked for
     * write-back work. Of an attachment: when an upload last made progress. */
    uint64_t hint_ns;
    uint64_t awaited_ns; /* of an attachment: when a program last waited for its store */
    uint64_t served_ns;  /* of a counter row with a ledger: all inodes due before it have been served */
    uint64_t swept;      /* of a counter row: the inode at which writeback_pass_sweep() continues */
    uint64_t sweep_ns;   /* and when it continues */
    struct {
        uint64_t wanted_bytes, waited_ns, progress_ns;
        uint64_t large, large_bytes; /* the largest file's inode, and its size */
    } eviction;                      /* step/meta_eviction.h */
};

struct registry {
    struct registry_row **rows; /* by id */
    uint32_t count, capacity;
    uint32_t largest; /* bytes of the largest row ever */
    uint64_t version; /* counts committed changes */
};

void registry_fini(struct registry *k);
/* Also finds a row that is only committed or only executed, so check `now` and `committed`. NULL: there is none. */
struct registry_row *registry_find(const struct registry *k, uint64_t id);
/* Set the executed value; value.p NULL: the row is removed. Errors: -ENOMEM. */
int registry_now(struct registry *k, uint64_t id, struct text value, uint32_t batch);
/* Reset the executed value to the committed one. */
int registry_undone(struct registry *k, uint64_t id);
int registry_committed(struct registry *k, uint64_t id, struct text value);
void registry_forget_hints(struct registry *k);
