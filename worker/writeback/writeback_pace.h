/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the uploads of one worker within worker.upload_rate: a leaky bucket, first come, first served. Owner: the
 * background loop. */
#pragma once

#include "base/data/rate.h"
#include "io/loop.h"
#include "worker/conf/worker_options.h"

struct writeback_pace {
    struct loop *loop;
    const struct worker_options *options;
    struct loop_timer timer;
    struct list waiting;
    struct rate rate;
};

struct writeback_waiter {
    struct list link;
    uint64_t bytes;
    bool at_once; /* the waiter does not wait, but its bytes still delay the others */
    void (*go)(struct writeback_waiter *waiter);
};

void writeback_pace_init(struct writeback_pace *p, struct loop *loop, const struct worker_options *options);
/* Calls waiter->go() once the bandwidth limit allows its bytes. The callback runs exactly once, inside this call or
 * later. The caller may set at_once during the wait. */
void writeback_pace_wait(struct writeback_pace *p, struct writeback_waiter *waiter);
