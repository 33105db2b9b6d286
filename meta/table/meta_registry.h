/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the rows of small tables in the master's memory: attachments, their counter rows, and workers. Each row is kept
 * twice, with uncommitted changes (`now`) and as committed, so that undoing a batch need not read the database. Owner:
 * the apply thread; readers hold the shared lock.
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
    uint8_t *now, *committed; /* the row's value with and without uncommitted changes; NULL: no such row */
    uint32_t now_n, committed_n;
    uint32_t batch;                        /* low bits of the batch that wrote `now` */
    struct meta_attachment_row attachment; /* for an attachment: `now`, decoded */
    struct attachment_owner owner;         /* the attachment's uid, gid, umask, file_mode and dir_mode */
    uint64_t staleness_ns;                 /* the attachment's max_staleness; UINT64_MAX: never stale */
    bool shows_metadata;                   /* the attachment has attributes=metadata */
    struct attachment_writeback writeback;
    struct attachment_replicas replicas;
    /*
     * A time that the leader notes in memory. For a counter row: no queued inode is due earlier. For a worker: its last
     * poll for write-back tasks. For an attachment: the last progress of an upload.
     */
    uint64_t hint_ns;
    uint64_t awaited_ns; /* when a program last waited: for an attachment's store, or for space with a counter row */
    uint64_t served_ns;  /* for a counter row with a ledger: all inodes due before this time were visited */
    uint64_t swept;      /* for a counter row: the next queued inode to scan while a restored cluster is paused */
    uint64_t sweep_ns;   /* for a counter row: when the scan from `swept` continues */
    struct {
        uint64_t wanted_bytes, waited_ns, progress_ns;
        uint64_t large, large_bytes; /* the largest file's inode, and its size */
    } eviction;                      /* the state of step/meta_eviction.h */
};

struct registry {
    struct registry_row **rows; /* sorted by id */
    uint32_t count, capacity;
    uint32_t largest; /* bytes of the largest row ever */
    uint64_t version; /* counts committed changes */
};

void registry_fini(struct registry *k);
/* Finds a row, or returns NULL. The row's creation or removal may be uncommitted, so check `now` and `committed`. */
struct registry_row *registry_find(const struct registry *k, uint64_t id);
/* Sets the row's current, uncommitted value. If value.p is NULL, the row is removed. Errors: -ENOMEM. */
int registry_now(struct registry *k, uint64_t id, struct text value, uint32_t batch);
/* Resets the row's current value to the committed one, after its batch was undone. */
int registry_undone(struct registry *k, uint64_t id);
int registry_committed(struct registry *k, uint64_t id, struct text value);
void registry_forget_hints(struct registry *k);
