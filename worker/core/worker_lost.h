/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the written blocks that this worker could not read, for the leader (master/records/master_lost.h). Several
 * heartbeats name each block, so that a change of leader loses none. Any thread.
 */
#pragma once

#include <pthread.h>

#include "wire/message.h"

struct worker_lost {
    pthread_mutex_t lock;
    struct buf entries, suspects;
};

void worker_lost_init(struct worker_lost *l);
void worker_lost_fini(struct worker_lost *l);

/* Report an unreadable block to the leader, and queue it for repair. */
void worker_lost_note(struct worker_lost *l, struct rec_lost_block block);
/* Report the block in heartbeats: the file is lost if this was its only replica. One block for each file counts. */
void worker_lost_report(struct worker_lost *l, struct rec_lost_block block);
/* Queue the block for the repair (worker/repair/worker_audit.h): another replica may mend it. */
void worker_lost_suspect(struct worker_lost *l, struct rec_lost_block block);
uint32_t worker_lost_take_suspects(struct worker_lost *l, struct rec_lost_block *out, uint32_t max);

/* Returns the blocks for the next heartbeat. The list borrows from *texts, which must be empty. */
struct wire_list worker_lost_next(struct worker_lost *l, struct buf *texts);
