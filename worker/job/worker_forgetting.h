/* SPDX-License-Identifier: Apache-2.0 */
/*
 * While the masters have too many names, one worker reports to the leader which imported files no worker has blocks of.
 * The leader then forgets them (meta/op/meta_op_forget.c). It is the worker that deletes expired files. Any thread.
 */
#pragma once

#include "wire/message.h"
#include "worker/core/worker_core.h"

struct worker_forgetting;

/* Both arguments are borrowed. Its thread starts with the first attachment in mode cache. */
int worker_forgetting_new(const struct worker_core *core, const char *masters, struct worker_forgetting **ret);
/* Call it after the stop; NULL is fine. */
struct worker_forgetting *worker_forgetting_free(struct worker_forgetting *f);
void worker_forgetting_stop(struct worker_forgetting *f);

/* Pass the list of all attachments (REC attachment). */
void worker_forgetting_set(struct worker_forgetting *f, const struct wire_list *attachments);
