/* SPDX-License-Identifier: Apache-2.0 */
/* The planner of --rw, and of mode fs below feature level 13. It answers the messages of write-back for those attachments. */
#pragma once

#include "meta/meta_core.h"

int rounds_take(struct run *u);
int rounds_report(struct run *u);
int rounds_list(struct run *u);
