/* SPDX-License-Identifier: Apache-2.0 */
/* Decides who evaluates the condition of a step: the store, or a check of the key just before. abilities: ufs_abilities(). */
#pragma once

#include "wire/message.h"

/* Could a prior check let this step overwrite another program's commit? */
bool writeback_condition_is_atomic(const struct rec_writeback_task *w, unsigned abilities);
/* Is it worth more than one request to have the store evaluate the condition of the copy of this step? */
bool writeback_condition_guards_copy(const struct rec_writeback_task *w, unsigned abilities);
/* Returns why the store cannot run the step and what helps, or NULL if it can. */
const char *writeback_condition_refusal(const struct rec_writeback_task *w, unsigned abilities);
