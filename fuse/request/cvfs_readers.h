/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how many threads read the kernel's requests. The kernel hands requests to its readers in turn, so each one
 * finds a cold thread on a sleeping core. For short requests one thread is up to twice as fast as two. So all threads
 * but one sleep until there is work for them.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct cvfs_readers {
    pthread_mutex_t lock;
    pthread_cond_t called;
    /* The threads that are in read(2), which the channel counts; the threads that sleep here. */
    _Atomic uint32_t reading, resting;
    _Atomic uint64_t needed_until_ns;
    _Atomic uint32_t last_pid;
    _Atomic bool stopping;
};

void cvfs_readers_init(struct cvfs_readers *c);

/* Call between two requests. Sleeps while another thread reads, unless cvfs_readers_call() was called lately. */
void cvfs_readers_rest(struct cvfs_readers *c);
bool cvfs_readers_may_rest(const struct cvfs_readers *c);
/* Wakes all threads to read for a while. Call it before this thread copies much, or may wait for a disk. */
void cvfs_readers_call(struct cvfs_readers *c, uint64_t now_ns);
/* Wakes all threads if the requests come from several calling threads. pid 0: the kernel itself. */
void cvfs_readers_note_caller(struct cvfs_readers *c, uint32_t pid);
void cvfs_readers_stop(struct cvfs_readers *c);
