/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The log writer: the one thread that writes the log. It makes one batch of all queued writes, syncs it once, and
 * notifies the loop. The next group collects while that sync runs. So a lone write waits for nothing, many writes share
 * a sync, and the size of groups follows the speed of the disk.
 *
 *      loop:    journal_writer_push() ... push() ... push()             written(group)
 *                        |                                                 ^
 *      writer:           +--> add, add, add -> one synced write ----------+
 *
 * An error of the disk ends the process at once: nothing is retried and nothing is acknowledged after it.
 */
#pragma once

#include <stdatomic.h>

#include "io/loop.h"
#include "journal/driver/journal_metrics.h"
#include "journal/driver/journal_ring.h"

/* One write for the log writer. The loop owns it until the push, and again when it comes back in written(). */
struct journal_write {
    struct list link;
    uint64_t seq;           /* the Raft core's number of this write; 0 for a compaction */
    uint64_t compact_first; /* not 0: delete the entries below this index, and write nothing else */
    struct journal_unit unit;
    struct journal_install *install; /* a snapshot to install, or NULL; one allocation with all that it points to */
    /* The entries to write. They point into cached records, which the caller keeps pinned. */
    struct journal_entry *entries[RAFT_APPEND_ENTRIES_MAX];

    /* The log writer owns the following fields. */
    struct journal_writer *writer;
    uint64_t queued_ns;
    struct loop_job done; /* notifies the loop; used only in the first write of a group that shares one sync */
    struct list group;    /* in a group's first write: all writes that shared its sync, in order */
};

struct journal_writer;

struct journal_writer_options {
    struct loop *loop;
    struct journal_store *store; /* the writer thread alone writes to this store, until journal_writer_stop() */
    const char *dir;             /* the directory whose file system is watched for free space */
    struct metrics *metrics;     /* may be NULL */
    /* Runs on the loop when all writes on the list (of journal_write.link) are durable, in order. */
    void (*written)(void *arg, struct list *group);
    void *arg;
};

/* Start the log writer's thread. Errors: -ENOMEM, -EAGAIN. */
int journal_writer_start(const struct journal_writer_options *options, struct journal_writer **ret);

/* Stop the log writer, once all pushed writes have come back. The store's owner closes the log. */
struct journal_writer *journal_writer_stop(struct journal_writer *w);

/* On the loop: hand a write to the writer. */
void journal_writer_push(struct journal_writer *w, struct journal_write *write);

/* Return the log's size and the disk's free space. Any thread may call these. The values are about a second old. */
uint64_t journal_writer_log_bytes(const struct journal_writer *w);
uint64_t journal_writer_disk_free(const struct journal_writer *w);
