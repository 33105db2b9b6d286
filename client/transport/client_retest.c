/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests whether an avoided worker has recovered. It repeats the last slow or failed read there, and discards the data.
 * So no program waits to learn that the worker is still slow, and the leader keeps getting reports about it. The worker
 * fetches nothing from a store for this read.
 */
#include <stdlib.h>

#include "base/clock.h"
#include "client/transport/client_transport.h"

#define PAUSE_NS    (2 * NS_PER_S)
#define DEADLINE_NS (3 * NS_PER_S)

struct client_retest {
    struct client_transfer transfer;
    uint8_t data[];
};

static void on_done(struct client_transfer *t, int result)
{
    struct client_worker *w = t->worker;
    if (t->outcome == OUTCOME_FAST || t->outcome == OUTCOME_RESPONDED)
        client_pace_recovered(w);
    w->retest_ns = clock_ns() + PAUSE_NS;
    free(take(w->retest));
}

static void retest(struct client_worker *w)
{
    pthread_mutex_lock(&w->pace.lock);
    const struct msg_block_read bad = w->pace.sample;
    pthread_mutex_unlock(&w->pace.lock);
    const struct msg_block_read m = {
        .block = bad.block, .offset = bad.offset, .length = bad.length, .flags = BLOCK_NO_FILL};
    struct rpc_client *conn = m.length ? client_worker_conn(w, false) : NULL;
    if (!conn || !(w->retest = malloc(sizeof(*w->retest) + m.length)))
        return;
    w->retest->transfer = (struct client_transfer){.done = on_done};
    client_transfer_read(&w->retest->transfer, w, conn, &m, w->retest->data, clock_ns() + DEADLINE_NS);
}

void client_workers_retest(struct curvine *cv)
{
    for (unsigned i = 0; i < cv->content->worker_count; i++) {
        struct client_worker *w = cv->content->workers[i];
        if (w->up && !w->retest && (w->pace.avoided || w->avoid & WORKER_AVOID_SICK) && clock_ns() >= w->retest_ns)
            retest(w);
    }
}
