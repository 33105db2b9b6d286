/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rate-limits the workers' *sweeps*, in which they check their blocks with the leader (wire/sweep.h). A worker's
 * request reserves the next free time in a queue, and its first heartbeat from that time on gets the permission. So
 * each worker is served, and more workers only wait longer. Written blocks have their own queue, because writers may
 * wait for their space.
 *
 * A page of blocks takes more of the budget while the leader responds slowly. So sweeps yield to clients. The owner
 * does the locking.
 */
#pragma once

#include <stdint.h>

#include "wire/sweep.h"

#define MASTER_SWEEP_PAGES_PER_S         32
#define MASTER_SWEEP_WRITTEN_PAGES_PER_S 128

enum { MASTER_SWEEP_QUEUES = 2 };

/* The leader's time budget for the workers' checks of their blocks. A zeroed struct is unused. */
struct master_sweeps {
    uint64_t free_ns[MASTER_SWEEP_QUEUES]; /* for each queue: when the leader's unreserved time begins */
    uint64_t check_ns;                     /* the recent duration of a blocks_check */
};

/* The times and amounts that one worker has reserved for checking its blocks with the leader. */
struct master_sweeps_place {
    uint64_t due_ns[MASTER_SWEEP_QUEUES];
    uint32_t pages[MASTER_SWEEP_QUEUES]; /* the pages of blocks reserved in each queue; 0: none */
};

void master_sweeps_note_duration(struct master_sweeps *s, uint64_t check_ns);

/* Returns how many pages of blocks the worker may check now. heartbeat_ns is the time until its next request. */
uint32_t master_sweeps_grant(struct master_sweeps *s, struct master_sweeps_place *p, enum sweep_request request,
                             uint64_t now_ns, uint64_t heartbeat_ns);
