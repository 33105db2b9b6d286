/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Evicts whole files from scratch attachments that have the parameter evict. It deletes the least recently used files
 * above nine tenths of the limit, or when a worker is full, and files that have lost data. It deletes names, and no
 * worker evicts their blocks, so a name that exists can be read. The worker that deletes expired files does this too,
 * as an ordinary client. The master's part is in meta/step/meta_eviction.h. Any thread.
 */
#pragma once

#include "wire/message.h"
#include "worker/core/worker_core.h"

struct worker_eviction;

/* Both arguments are borrowed. Its thread starts with the first attachment that evicts. Errors: -ENOMEM. */
int worker_eviction_new(const struct worker_core *core, const char *masters, struct worker_eviction **ret);
struct worker_eviction *worker_eviction_free(struct worker_eviction *e); /* call it after the stop; NULL is fine */
void worker_eviction_stop(struct worker_eviction *e);

/* Pass the list of all attachments (REC attachment). */
void worker_eviction_set(struct worker_eviction *e, const struct wire_list *attachments);

uint64_t worker_eviction_files(const struct worker_eviction *e); /* counts the files deleted since the start */
