/* SPDX-License-Identifier: Apache-2.0 */
/* A group of loops that move bytes for one control loop. A further loop starts when all others have work. Owner: the
 * control loop. */
#pragma once

#include "io/loop.h"

#define LOOP_GROUP_MAX 64u

struct loop_group;

/* Up to count loops with these options, named NAME0, NAME1 and so on. Errors: -ENOMEM. */
int loop_group_new(struct loop *owner, const struct loop_options *options, uint32_t count, struct loop_group **ret);
/* Stops and frees the loops, after they have run what was posted. Call it when the owner has ended, before loop_free(). */
struct loop_group *loop_group_free(struct loop_group *g);

struct loop_choice {
    struct loop *loop;
    uint32_t index; /* 0: the owner itself; else 1 to LOOP_GROUP_MAX */
};

/* The loop with the fewest transfers gets one more. That is the owner itself if it has no group, or if no loop can start. */
struct loop_choice loop_group_take(struct loop *owner);
void loop_group_release(struct loop *owner, uint32_t index); /* any thread */

/* For short transfers, of which many are under way even at a low rate. Start `least` loops, and double their number when they are busy
 * for more than a quarter of their time. Returns how many run. */
uint32_t loop_group_grow(struct loop *owner, uint32_t least);
/* As loop_group_take(), among count running loops from number first on, and around. Equal loops are chosen round robin. */
struct loop_choice loop_group_take_among(struct loop *owner, uint32_t first, uint32_t count);
