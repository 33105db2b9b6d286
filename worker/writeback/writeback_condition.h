/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the store itself must enforce the condition of a write, such as If-None-Match, or whether the worker
 * may check the key just before. `abilities` comes from ufs_abilities(). */
#pragma once

#include "wire/message.h"

/* Must the store enforce this step's condition atomically? It must if a check just before the write could let the step
 * overwrite another program's commit. */
bool writeback_condition_is_atomic(const struct rec_writeback_task *w, unsigned abilities);
/* Should the store enforce the condition of this step's copy, even if that takes more than one request? */
bool writeback_condition_guards_copy(const struct rec_writeback_task *w, unsigned abilities);
/* Returns why the store cannot run the step and what helps, or NULL if it can. */
const char *writeback_condition_refusal(const struct rec_writeback_task *w, unsigned abilities);
