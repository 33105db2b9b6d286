/* SPDX-License-Identifier: Apache-2.0 */
/* The planner of --rw chooses the requests to the store for an attachment whose changes of names go to the store first.
 * These functions handle the write-back requests for such an attachment. rw_plan.h is the internal interface. */
#pragma once

#include "meta/writeback/writeback_item.h"

int rw_take(struct run *u);
int rw_report(struct writeback_item *t);
int rw_list(struct run *u);
