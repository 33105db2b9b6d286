/* SPDX-License-Identifier: Apache-2.0 */
/* Spreads the transfers of one event loop, the *owner* or control loop, over helper loops on other threads. A further
 * loop starts when all others have work. Only the owner may call. */
#pragma once

#include "io/loop.h"

#define LOOP_GROUP_MAX 64u

struct loop_group;

/* Creates a group of up to `count` loops with these options, named NAME0, NAME1 and so on. Errors: -ENOMEM. */
int loop_group_new(struct loop *owner, const struct loop_options *options, uint32_t count, struct loop_group **ret);
/* Stops and frees the loops, after they have run what was posted. Call it when the owner has ended, before
 * loop_free(). */
struct loop_group *loop_group_free(struct loop_group *g);

struct loop_choice {
    struct loop *loop;
    uint32_t index; /* 0: the owner itself; else 1 to LOOP_GROUP_MAX */
};

/* Chooses the loop with the fewest transfers, and counts one more for it. Chooses the owner itself if it has no
 * group, or if no loop can start. */
struct loop_choice loop_group_take(struct loop *owner);
void loop_group_release(struct loop *owner, uint32_t index); /* ends a transfer of loop_group_take(); any thread */

/* Sizes the group by CPU load, for short transfers, whose number says little about the load. Starts `least` loops, and
 * doubles their number when they are busy for more than a quarter of their time. Returns how many run. */
uint32_t loop_group_grow(struct loop *owner, uint32_t least);
/* Like loop_group_take(), but chooses among `count` running loops from number `first` on, wrapping around. Equal
 * loops are chosen round robin. */
struct loop_choice loop_group_take_among(struct loop *owner, uint32_t first, uint32_t count);
