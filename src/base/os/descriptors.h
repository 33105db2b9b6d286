/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Divides a process's limit of open files into budgets. Each use that grows with the load gets a *share* of the soft
 * limit, and stays within it. The rest is for descriptors that cannot wait or be closed: loops, listeners, logs, and
 * the files of RocksDB. In libcurvine, the rest is left to the application.
 *
 * The counts cover the whole process, however many handles and loops it has. Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum descriptor_use {
    DESCRIPTORS_CACHE_FILES, /* a worker's cache files. Beyond the share, it closes the least recently used */
    DESCRIPTORS_PASSED_FILES, /* cache files that a local worker has passed. Beyond the share, a client reads by message */
    DESCRIPTORS_STORE_REQUESTS, /* running requests to stores. Beyond the share, requests wait */
    DESCRIPTORS_STORE_IDLE,     /* connections to stores that wait for a request */
    DESCRIPTORS_WORKERS,        /* a client's pooled connections to workers (rpc_client_options.pooled) */
    DESCRIPTORS_ACCEPTED, /* connections of clients. Masters and workers refuse further ones, and the gateway lets them wait */
    DESCRIPTORS_USES
};

enum descriptor_program {
    /* A program that embeds the library; the default until descriptors_raise_limit() is called. */
    DESCRIPTORS_OF_LIBRARY,
    DESCRIPTORS_OF_CV,
    DESCRIPTORS_OF_MOUNT,
    DESCRIPTORS_OF_GATEWAY,
    DESCRIPTORS_OF_WORKER,
    DESCRIPTORS_OF_MASTER,
    DESCRIPTORS_OF_JOURNAL,
};

/* Raises the soft limit to the hard one, and selects the shares of this program. Call this in main(), before threads
 * start. */
void descriptors_raise_limit(enum descriptor_program program);

/* Returns the soft limit before it was raised. Child programs get it back, because select() fails with descriptors from
 * 1,024 on. */
uint64_t descriptors_original_limit(void);
void descriptors_restore_limit(void); /* restores the original limit; call it between fork() and exec() */

/* Returns how many descriptors this use may have, at least 1, by the limit that descriptors_refresh() last read. */
uint32_t descriptors_share(enum descriptor_use use);
/* Rereads the limit, which a program may change while it uses the library. This makes a system call, so call it only
 * before opening a descriptor. */
void descriptors_refresh(void);

void descriptors_add(enum descriptor_use use, int count);
/* Returns how many more descriptors this use may open; negative if it is over its budget. */
int64_t descriptors_left(enum descriptor_use use);
void descriptors_reset_counts(void); /* call it in a forked child, which cannot use its parent's handles */

/* Returns how long a connection may stay idle if its budget allows `space` more descriptors: a minute, a second if the
 * budget is used up, and 0 if it is exceeded. So busy connections replace idle ones, without a list that all loops
 * would have to share. Callers check once every descriptors_idle_ns(0). */
uint64_t descriptors_idle_ns(int64_t space);

/* Returns whether a new descriptor is in the last eighth of the limit. The kernel gives out the lowest free number, so
 * all lower ones are then in use. */
bool descriptors_are_nearly_out(int new_fd);
