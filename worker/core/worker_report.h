/* SPDX-License-Identifier: Apache-2.0 */
/* The worker's report for cv top, which travels with each heartbeat. */
#pragma once

#include "report/reporter.h"
#include "worker/core/worker_core.h"

/* Build the next report. It is valid until the next call with this reporter. */
struct text worker_report_next(const struct worker_core *c, const struct block_store_status *store, struct reporter *r);
