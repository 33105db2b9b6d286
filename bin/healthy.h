/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The health check (daemon_program.healthy) of all programs: true while their event loops make progress. Otherwise the
 * watchdog is not fed, and /healthz gives 503.
 */
#pragma once

#include "base/log.h"
#include "io/loop_health.h"

#define LOOP_PATIENCE_MS 5000

static inline int loops_are_running(void *arg)
{
    char which[32];
    int r = loops_healthy(LOOP_PATIENCE_MS, which, sizeof(which));
    return r < 0 ? log_error(r, "thread '%s' has been stuck for %d seconds", which, LOOP_PATIENCE_MS / 1000) : 0;
}
