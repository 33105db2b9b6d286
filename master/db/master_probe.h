/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the latency of the metadata database's disk: a thread writes a page there each second. The database's writes
 * are no measure, because they are rare, and a large one takes long even on a healthy disk.
 */
#pragma once

#include "base/thread.h"

#define MASTER_DISK_SLOW_MS 2000
#define MASTER_DISK_HUNG_MS 6000

/* The state of the latency measurement. A zeroed struct has not started. */
struct master_probe {
    const char *dir;
    struct thread thread;
    _Atomic uint64_t began_ns;           /* when the running write began; 0: there is none */
    _Atomic uint64_t worst_ns, ended_ns; /* the approximate duration of the slowest recent write, and its end */
};

/* Starts the thread that measures the disk of dir. The string is borrowed. */
int master_probe_start(struct master_probe *p, const char *dir);
void master_probe_stop(struct master_probe *p);

/* Any thread. Returns approximately the longest time that a test write took in the last 15 s. */
uint64_t master_probe_wait_ms(const struct master_probe *p);
