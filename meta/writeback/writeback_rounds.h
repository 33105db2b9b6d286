/* SPDX-License-Identifier: Apache-2.0 */
/* All that the shared code tells the frozen planner. rounds/ defines these. They do nothing in other attachments. */
#pragma once

#include "meta/writeback/writeback_item.h"

void rounds_attached(struct run *u, uint32_t attachment);
void rounds_queued(struct run *u, const struct meta_inode *i);
int rounds_read_leaving(struct run *u, const struct meta_inode *i);
void rounds_left(struct run *u, const struct meta_inode *i, bool removed);
void rounds_item_put(struct writeback_item *t);
/* Puts or removes at most WRITEBACK_INDEX_ROWS rows. */
void rounds_index_put(struct run *u, const struct meta_inode *i, struct text key, bool claimed);
bool rounds_is_at_cutoff(const struct run *u, const struct meta_writeback_counters *counters);
