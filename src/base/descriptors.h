/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a process divides its limit of open files. Each use that grows with the load gets a share of the soft limit, and keeps within it.
 * The rest is for what cannot wait or close: loops, listeners, logs, and the files of RocksDB. In the library, the rest is the program's.
 *
 * The counts are those of the whole process, whatever number of handles and loops it has. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum descriptor_use {
    DESCRIPTORS_CACHE_FILES, /* of a worker. Beyond the share, it closes the least recently used */
    DESCRIPTORS_PASSED_FILES, /* cache files that a local worker has passed. Beyond the share, a client reads by message */
    DESCRIPTORS_STORE_REQUESTS, /* further ones wait */
    DESCRIPTORS_STORE_IDLE,     /* connections to stores that wait for a request */
    DESCRIPTORS_WORKERS,        /* connections to workers: see rpc_client_options.pooled */
    DESCRIPTORS_ACCEPTED, /* connections of clients. Masters and workers refuse further ones, and the gateway lets them wait */
    DESCRIPTORS_USES
};

enum descriptor_program {
    DESCRIPTORS_OF_LIBRARY, /* until descriptors_raise_limit() */
    DESCRIPTORS_OF_CV,
    DESCRIPTORS_OF_MOUNT,
    DESCRIPTORS_OF_GATEWAY,
    DESCRIPTORS_OF_WORKER,
    DESCRIPTORS_OF_MASTER,
    DESCRIPTORS_OF_JOURNAL,
};

/* For main(), before it starts threads: raise the soft limit to the hard one, and take the shares of this program. */
void descriptors_raise_limit(enum descriptor_program program);

/* The soft limit before it was raised. Other programs get it back, since select() fails with descriptors from 1,024 on. */
uint64_t descriptors_original_limit(void);
void descriptors_restore_limit(void); /* between fork() and exec() */

/* At least 1. It follows the limit that descriptors_refresh() has read. */
uint32_t descriptors_share(enum descriptor_use use);
/* A program may change its limit while it uses the library. Call this before opening a descriptor: it makes a system call. */
void descriptors_refresh(void);

void descriptors_add(enum descriptor_use use, int count);
int64_t descriptors_left(enum descriptor_use use); /* of the share; below 0: it is exceeded */
void descriptors_reset_counts(void);               /* in a forked child, whose parent's handles are of no use */

/* For how long a connection may stay idle if its pool has space for so many more: a minute, a second if it is full, and 0 if it is
 * overfull. So busy connections replace idle ones, without a list that all loops would have to share. Check once in descriptors_idle_ns(0). */
uint64_t descriptors_idle_ns(int64_t space);

/* Is a new descriptor in the last eighth of the limit? The kernel gives the lowest free number, so then all below it are in use. */
bool descriptors_are_nearly_out(int new_fd);
