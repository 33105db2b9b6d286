/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When an inode was last compared with what its under file system has: a directory by a whole listing, anything by a look at
 * its own name. A table in memory only, which grows up to a limit: an inode that is not in it counts as never
 * compared, and the under file system is asked again.
 * Times are the daemon's clock_ns(); the core has no clock.
 *
 * An inode has its place in one of two sets of FRESH_WAYS slots; the one compared longest ago makes room.
 *
 * Owner: the apply thread; readers look under the shared lock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define FRESH_WAYS 8u

struct fresh_slot {
    uint64_t inode, requested_ns;
};

struct fresh {
    struct fresh_slot *slots;
    uint32_t sets, sets_max; /* powers of two */
    uint32_t count;
};

/* slots: the limit, rounded up to a power of two. Errors: -ENOMEM. */
int fresh_init(struct fresh *f, uint32_t slots);
void fresh_fini(struct fresh *f);

/* The under file system was asked at requested_ns, and the inode agrees with its response. */
void fresh_note(struct fresh *f, uint64_t inode, uint64_t requested_ns);
/* When that was; 0: not known. */
uint64_t fresh_at(const struct fresh *f, uint64_t inode);
/* Nothing is known any more: what was compared was taken back. */
void fresh_clear(struct fresh *f);
void fresh_forget(struct fresh *f, uint64_t inode);

/* Whether a response of a store may be shown (docs/internals/listings.md). */
struct fresh_facts {
    uint64_t requested_ns; /* when the store was asked; 0: never */
    uint64_t allowed_ns;   /* max_staleness, but not "never" */
    uint64_t now_ns;
    uint64_t age_ns;  /* of the call */
    uint64_t took_ns; /* what a listing of the directory takes; 0: little, or not known */
};

struct fresh_verdict {
    bool fresh;
    bool expiring;      /* it is within its margin: uses pay for the next listing */
    uint64_t oldest_ns; /* a response will do that was asked for at this time, or later */
    uint64_t left_ns;   /* for so long it is fresh for calls that begin later */
    uint64_t margin_ns; /* the end of allowed_ns, in which the next listing has to begin */
};

struct fresh_verdict fresh_judge(struct fresh_facts f);
