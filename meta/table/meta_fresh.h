/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of when each inode was last compared with its under file system, by a whole listing or by a lookup of its
 * name. It is only in memory, and grows up to a limit. An inode without an entry counts as never compared, so the store
 * is queried again. Times are the daemon's clock_ns(); the core has no clock.
 *
 * An inode's entry is in one of two sets of FRESH_WAYS slots. A new entry evicts the oldest of those.
 *
 * Owner: the apply thread; readers hold the shared lock.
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
    uint32_t sets, sets_max; /* the current and the maximum number of sets; powers of two */
    uint32_t count;
};

/* Creates an empty table for up to `slots` entries, rounded up to a power of two. Errors: -ENOMEM. */
int fresh_init(struct fresh *f, uint32_t slots);
void fresh_fini(struct fresh *f);

/* Records that a query to the store, sent at requested_ns, has confirmed the inode. */
void fresh_note(struct fresh *f, uint64_t inode, uint64_t requested_ns);
/* The time of the inode's last query; 0: unknown. */
uint64_t fresh_at(const struct fresh *f, uint64_t inode);
/* Drop all entries, because imports were undone. */
void fresh_clear(struct fresh *f);
void fresh_forget(struct fresh *f, uint64_t inode);

/* The inputs of fresh_judge(), which decides whether a store's result may be shown (docs/internals/listings.md). */
struct fresh_facts {
    uint64_t requested_ns; /* when the store was queried; 0: never */
    uint64_t allowed_ns;   /* how old the result may be: the attachment's max_staleness, which must be finite */
    uint64_t now_ns;
    uint64_t age_ns;  /* how long before now_ns the client's call began */
    uint64_t took_ns; /* how long a listing of the directory takes; 0: little, or not known */
};

struct fresh_verdict {
    bool fresh;
    bool expiring;      /* the result is within margin_ns of expiring, so its uses count towards a new listing */
    uint64_t oldest_ns; /* a query of the store that began at this time or later is fresh enough */
    uint64_t left_ns;   /* how long the result stays fresh for calls that begin later */
    uint64_t margin_ns; /* the last part of allowed_ns, in which the next listing has to begin */
};

struct fresh_verdict fresh_judge(struct fresh_facts f);
