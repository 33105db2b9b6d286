/* SPDX-License-Identifier: Apache-2.0 */
/* The planner of --rw, where writeback_goes_first(). It handles the messages of write-back. Inside: rw_plan.h. */
#pragma once

#include "meta/writeback/writeback_item.h"

int rw_take(struct run *u);
int rw_report(struct writeback_item *t);
int rw_list(struct run *u);
