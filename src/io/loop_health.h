/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that the loops of this process still run. A daemon does that before it feeds the service manager's watchdog.
 * So a single thread that hangs, in a deadlock or a blocking call, also leads to a restart.
 *
 * Each check posts a job to every loop that loop_start() started, and the next check finds whether it has run. Nothing
 * happens between checks, so idle loops keep sleeping.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Checks all loops, from any thread but a loop's. Returns 0, or -ETIMEDOUT when a loop has not run its job for
 * patience_ms, with the loop's name in which (size bytes). */
int loops_healthy(uint32_t patience_ms, char *which, size_t size);

/* The processor time of each loop since loop_start(). It includes the kernel's work, and that of other threads in
 * loop_help(). Loops of one name count as one. */
struct loops_busy {
    struct loop_busy {
        char name[16];
        uint64_t ns;
    } loops[192];
    unsigned count;
};
void loops_busy(struct loops_busy *ret); /* fills *ret; any thread */
