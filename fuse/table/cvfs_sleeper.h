/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread that waits for our answer. The kernel acts on it only when that thread runs again, which takes long on a busy host or in a
 * throttled container. /proc shows when it has.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cvfs_sleeper {
    uint32_t tid;      /* 0: we cannot see it */
    uint64_t ran_ns;   /* its CPU time before the answer */
    uint64_t until_ns; /* we wait no longer; 0: nobody sleeps */
};

/* Before the answer is sent. tid: of the request; it is 0 outside our PID namespace. */
void cvfs_sleeper_begin(struct cvfs_sleeper *s, uint32_t tid, uint64_t now_ns);
/* After it: may the thread still not have acted on it? */
bool cvfs_sleeper_lags(struct cvfs_sleeper *s, uint64_t now_ns);
