/* SPDX-License-Identifier: Apache-2.0 */
/* The frozen planner: for mode fs below META_LEVEL_LEDGER, and for --rw below META_LEVEL_INTENTS. */
#pragma once

#include "meta/writeback/writeback_item.h"

int rounds_take(struct run *u);
int rounds_report(struct writeback_item *t);
int rounds_list(struct run *u);
