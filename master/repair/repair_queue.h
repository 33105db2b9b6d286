/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files that need repair, and their blocks that wait for a worker. It is a cache of what the extent rows say: a file that is done,
 * or has failed, is looked at again, and leaves when it needs nothing. No I/O, no clock and no lock: master_repair.c brings those.
 *
 *      added --due--> looked at --+--> needs nothing: gone
 *                ^                +--> held up: due again later, each time after a longer pause
 *                |                +--> tasks wait for their runner --taken--> finished
 *                +-------------------------------------------------------------+
 */
#pragma once

#include "base/error_text.h"
#include "base/link_table.h"
#include "base/list.h"
#include "wire/message.h"

#define REPAIR_WHY_SIZE (32 + ERROR_TEXT_SIZE) /* a worker's id, and its error */

struct repair_count {
    uint64_t blocks, bytes, short_blocks;
};

struct repair_queue {
    struct link_table files, runners;
    struct list all; /* files */
    uint64_t tasks;
    struct repair_count count; /* of all files */
};

int repair_queue_init(struct repair_queue *q); /* Errors: -ENOMEM */
void repair_queue_fini(struct repair_queue *q);
void repair_queue_clear(struct repair_queue *q);

/* Have the file looked at by then. Returns false when there is no room for it. */
bool repair_queue_add(struct repair_queue *q, uint64_t inode, uint64_t due_ns);
/* Up to max files to look at now. Returns how many. */
uint32_t repair_queue_due(struct repair_queue *q, uint64_t now_ns, uint64_t *inodes, uint32_t max);
/* What repair_scan says of a file that was due: all its rows. NULL: it could not be asked. */
void repair_queue_checked(struct repair_queue *q, uint64_t inode, const struct wire_list *rows, uint64_t now_ns);
/* Until the next look, none of its blocks counts as short. */
void repair_queue_not_short(struct repair_queue *q, uint64_t inode);
void repair_count_add(struct repair_count *c, const struct rec_repair_row *row);

/* The workers have changed: everything is due. The tasks of those that are not up are taken back. */
void repair_queue_retry(struct repair_queue *q, bool (*is_up)(void *arg, uint64_t worker), void *arg, uint64_t now_ns);
/* Forget the files that are held up, to make room for others. Their counts go into *left. */
void repair_queue_evict(struct repair_queue *q, struct repair_count *left);

bool repair_queue_has_work(const struct repair_queue *q, uint64_t worker);
/* MSG repair_take. The list borrows from texts. Errors: -ENOMEM. */
int repair_queue_take(struct repair_queue *q, const struct msg_repair_take *m, uint64_t now_ns, struct buf *texts,
                      struct wire_list *ret);
/* Bytes of the files that lack a replica because no worker has room. It walks the queue. */
uint64_t repair_queue_space_wanted(const struct repair_queue *q);
/* Why the file's repair is held up. Returns false when it is not. The text lasts until the queue changes. */
bool repair_queue_failure(const struct repair_queue *q, uint64_t inode, struct rec_repair_failure *ret);
