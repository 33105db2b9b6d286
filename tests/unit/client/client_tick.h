/* SPDX-License-Identifier: Apache-2.0 */
/* A client's tick sends gathered writes after 100 ms and commits after a second. Tests that count such messages stop
 * it, with loop_call(). Opening another file starts it again. */
#pragma once

#include "client/core/client_files.h"

static inline int stop_tick(void *arg)
{
    struct curvine *cv = arg;
    loop_timer_stop(cv->loop, &cv->content->tick);
    return 0;
}

static inline int start_tick(void *cv)
{
    client_tick_start(cv);
    return 0;
}
