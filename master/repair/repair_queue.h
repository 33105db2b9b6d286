/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queue of files that need repair, and of their blocks that wait for a worker. It is only a cache of what the
 * extent rows say: a file whose tasks have finished or failed is checked again, and leaves when it needs nothing. It
 * has no I/O, clock or lock, which master_repair.c supplies.
 *
 *      added --due--> checked ----+--> needs nothing: gone
 *                ^                +--> held up: due again later, each time after a longer pause
 *                |                +--> tasks wait for their runner --taken--> finished
 *                +-------------------------------------------------------------+
 */
#pragma once

#include "base/error_text.h"
#include "base/data/link_table.h"
#include "base/list.h"
#include "wire/message.h"

#define REPAIR_WHY_SIZE (32 + ERROR_TEXT_SIZE) /* space for a worker's id and its error */

struct repair_count {
    uint64_t blocks, bytes, short_blocks;
};

struct repair_queue {
    struct link_table files, runners;
    struct list all; /* all queued files */
    uint64_t tasks;
    struct repair_count count; /* the sums over all queued files */
};

int repair_queue_init(struct repair_queue *q); /* Errors: -ENOMEM */
void repair_queue_fini(struct repair_queue *q);
void repair_queue_clear(struct repair_queue *q);

/* Schedules a check of the file by due_ns. Returns false if the queue is full. */
bool repair_queue_add(struct repair_queue *q, uint64_t inode, uint64_t due_ns);
/* Finds up to max files that are due for a check. Returns how many. */
uint32_t repair_queue_due(struct repair_queue *q, uint64_t now_ns, uint64_t *inodes, uint32_t max);
/* Records the result of checking a file with MSG repair_scan. rows: all its rows, or NULL if the scan failed. */
void repair_queue_checked(struct repair_queue *q, uint64_t inode, const struct wire_list *rows, uint64_t now_ns);
/* Stops counting the file's blocks as lacking replicas, until the file's next check. */
void repair_queue_not_short(struct repair_queue *q, uint64_t inode);
void repair_count_add(struct repair_count *c, const struct rec_repair_row *row);

/* Makes all files due after a change of workers. The tasks of workers that are not up are withdrawn. */
void repair_queue_retry(struct repair_queue *q, bool (*is_up)(void *arg, uint64_t worker), void *arg, uint64_t now_ns);
/* Drops the files whose repair is blocked, to free slots for others. Their counts are added to *left. */
void repair_queue_evict(struct repair_queue *q, struct repair_count *left);

bool repair_queue_has_work(const struct repair_queue *q, uint64_t worker);
/* Serves MSG repair_take: gives the worker a batch of tasks. The list borrows from texts. Errors: -ENOMEM. */
int repair_queue_take(struct repair_queue *q, const struct msg_repair_take *m, uint64_t now_ns, struct buf *texts,
                      struct wire_list *ret);
/* Returns the bytes of the files that lack a replica because no worker has space. It walks the whole queue. */
uint64_t repair_queue_space_wanted(const struct repair_queue *q);
/* Reports why the file's repair is blocked, or returns false. The message is valid until the queue changes. */
bool repair_queue_failure(const struct repair_queue *q, uint64_t inode, struct rec_repair_failure *ret);
