/* SPDX-License-Identifier: Apache-2.0 */
/* Runs many metadata requests in parallel (a fan-out), for commands that work on trees. Up to FAN_WIDTH are in flight,
 * and the others wait. One thread submits them. Each request and its file name are stored in one slot of struct fan. */
#pragma once

#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "client/curvine.h"

#define FAN_WIDTH 64

struct fan_slot {
    struct curvine_request request;
    struct fan *fan;
    char name[256];
};

struct fan {
    struct curvine *cv;
    struct fan_slot slots[FAN_WIDTH];
    struct fan_slot *free[FAN_WIDTH]; /* used by the submitting thread */
    unsigned free_count;
    struct fan_slot *done[FAN_WIDTH]; /* written by the library's thread */
    _Atomic unsigned done_written;
    unsigned done_read;
    sem_t ended;
    unsigned in_flight;
    uint64_t ok, failed;
    int first_error; /* 0: none */
    char first_name[256];
    bool gone_is_good; /* a name that is already gone (tree_is_gone()) counts as success */
};

void fan_init(struct fan *fan, struct curvine *cv);
void fan_fini(struct fan *fan); /* no request may be in flight */

/* Returns a zeroed request with a copy of name, to pass to fan_start(). Waits for a free slot if all are busy. */
struct curvine_request *fan_next(struct fan *fan, struct curvine_text name);
void fan_start(struct fan *fan, struct curvine_request *q);

/* Waits until all requests have ended. Returns the first error. */
int fan_wait(struct fan *fan);
