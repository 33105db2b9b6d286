/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The changes that a mount has answered and that no majority has yet: a ring of encoded rec_change. It holds no pointers, so it can lie
 * in shared memory and outlive the process. A record counts from the moment that `tail` is stored. One writer.
 */
#pragma once

#include <stdatomic.h>

#include "wire/own.h"

#define OWN_ROOTS 8192u

/* A request's note of the change that was logged for it. It is written first, and counts if the log has reached the number. */
struct own_note {
    _Atomic uint64_t number; /* 0: none */
    uint64_t inode;          /* that the change made, or is about */
};

struct own_log {
    _Atomic uint64_t session;    /* 0: none */
    _Atomic uint64_t head, tail; /* count bytes, without wrapping */
    uint64_t capacity;
    _Atomic uint64_t last; /* number of the newest change; own_log_recover() corrects it */
    /* What the leader may count as ours and the log does not give back; 0: free. The first is the claim on its way. */
    _Atomic uint64_t roots[OWN_ROOTS];
    uint8_t bytes[];
};

size_t own_log_size(void);
void own_log_init(struct own_log *l); /* in own_log_size() bytes */
/* Forget everything and serve this session. Returns the number of changes that were still in the log. */
uint64_t own_log_reset(struct own_log *l, uint64_t session);
/* Its writer is gone, and was in this session. */
void own_log_recover(struct own_log *l, uint64_t session);

static inline uint64_t own_log_used(const struct own_log *l)
{
    return l->tail - l->head;
}

/* record: as an element of a list. The caller has checked that it fits. */
void own_log_add(struct own_log *l, const struct buf *record);
/* The oldest changes, as many as one message takes. The list lies in *to. Errors: -ENOMEM. */
int own_log_oldest(const struct own_log *l, struct buf *to, struct wire_list *ret);
/* The same, all of them, of a log of provisional changes (client_provisional.h). */
int own_log_all(const struct own_log *l, struct buf *to, struct wire_list *ret);
/* Forget the changes up to this number. Returns how many those were. */
uint64_t own_log_drop(struct own_log *l, uint64_t number);
