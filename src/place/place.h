/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placement decides which workers keep a block. Everybody who has the same map computes the same result, so the master
 * keeps no record of clean blocks. It uses weighted rendezvous hashing (Thaler and Ravishankar 1998; weights:
 * Mosko/Schindelhauer's logarithmic method): when a member joins or leaves, only that member's share of the blocks
 * moves. The arithmetic uses only integers, so it is the same on every machine. The functions are pure, and any thread
 * may call them.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct place_member {
    uint64_t worker; /* id, never reused */
    uint32_t weight; /* share of the blocks, e.g. capacity in GiB; 0 counts as 1 */
    bool in;         /* the member takes part in placement: changes rarely, by command or after a long absence */
    bool up; /* the member responds now. Callers may skip one that is down, but its blocks stay assigned to it */
    uint64_t host, rack; /* hashes of the host's and the rack's name, for place_another(); rack 0: not known */
};

/* Writes the ids of up to `max` workers for block `index` of an inode to `ret`, best first. Only members with the flag
 * `in` count. Returns their number. */
unsigned place_order(const struct place_member *members, unsigned count, uint64_t inode, uint32_t index, unsigned max,
                     uint64_t *ret);

/* Like place_order(), but members of a lower rank come before all of a higher one. rank() is called only for members
 * that may be among the first `max`. */
unsigned place_order_ranked(const struct place_member *members, unsigned count, uint64_t inode, uint32_t index,
                            unsigned (*rank)(const void *arg, unsigned member), const void *arg, unsigned max,
                            uint64_t *ret);

/* Chooses the worker for one more replica of a block, in addition to those in `have`. It has the flag `in`, and is on
 * another host than all of them. Another rack is preferred, and then the best score. Returns NULL if there is no such
 * worker. */
const struct place_member *place_another(const struct place_member *members, unsigned count, uint64_t inode,
                                         uint32_t index, const struct place_member *have, unsigned have_count);
