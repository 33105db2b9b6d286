/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes what is older than the TTL of its scratch attachment: files by their last change, directories when they are
 * empty and as old. The leader chooses one worker for this, which walks each attachment as an ordinary client. Between
 * walks it rests for a tenth of the TTL or an hour, whichever is less, but for at least four times as long as the walk
 * took. It also owns the eviction (worker_eviction.h) and the forgetting of names (worker_forgetting.h). Any thread.
 */
#pragma once

#include "conf/common_options.h"
#include "wire/message.h"
#include "worker/core/worker_core.h"

struct worker_expiry;

/* Both arguments are borrowed. Its thread starts with the first attachment that has a TTL. */
int worker_expiry_new(const struct worker_core *core, const struct cluster_options *cluster,
                      struct worker_expiry **ret);
struct worker_expiry *worker_expiry_free(struct worker_expiry *e); /* call it after the stop; NULL is fine */
void worker_expiry_stop(struct worker_expiry *e);

/* Pass the list of all attachments (REC attachment). */
void worker_expiry_set(struct worker_expiry *e, const struct wire_list *attachments);

uint64_t worker_expiry_files(const struct worker_expiry *e); /* counts the files that have expired since the start */
/* Counts the files that were evicted since the start. */
uint64_t worker_expiry_evicted(const struct worker_expiry *e);
