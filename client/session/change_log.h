/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the changes that a mount has acknowledged and that no majority of masters has yet, in a ring of encoded
 * rec_change. The ring holds no pointers, so it can lie in shared memory and outlive the process. A record is valid
 * from the moment that `tail` is stored. It has one writer.
 */
#pragma once

#include <stdatomic.h>

#include "wire/delegation.h"

#define CHANGE_LOG_ROOTS 8192u

/* Tells a restarted daemon which change was logged for a request. The note is written before the change, and is
 * valid only if the log has reached its number. */
struct change_log_note {
    _Atomic uint64_t number; /* the change's number; 0: none */
    uint64_t inode;          /* the inode that the change made, or concerns */
};

struct change_log {
    _Atomic uint64_t session;    /* the session that the changes belong to; 0: none */
    _Atomic uint64_t head, tail; /* the ends of the ring, as byte counts that do not wrap */
    uint64_t capacity;
    _Atomic uint64_t last; /* number of the newest change; change_log_recover() corrects it */
    /* Directories that the leader may count as delegated to us, and for which no logged change returns the delegation;
     * 0: a free entry. Entry 0 is the directory whose delegation is being requested. */
    _Atomic uint64_t roots[CHANGE_LOG_ROOTS];
    uint8_t bytes[];
};

size_t change_log_size(void);
void change_log_init(struct change_log *l); /* l must have change_log_size() bytes */
/* Forget everything and serve this session. Returns the number of changes that were still in the log. */
uint64_t change_log_reset(struct change_log *l, uint64_t session);
/* Repairs a log whose writer has died in this session. */
void change_log_recover(struct change_log *l, uint64_t session);

static inline uint64_t change_log_used(const struct change_log *l)
{
    return l->tail - l->head;
}

/* Appends a record, encoded as an element of a list. The caller has checked that it fits. */
void change_log_add(struct change_log *l, const struct buf *record);
/* Copies the oldest changes, as many as one message takes, into *to. Errors: -ENOMEM. */
int change_log_oldest(const struct change_log *l, struct buf *to, struct wire_list *ret);
/* As change_log_oldest(), for all changes of a log of provisional changes (client_provisional.h). */
int change_log_all(const struct change_log *l, struct buf *to, struct wire_list *ret);
/* Forget the changes up to this number. Returns how many those were. */
uint64_t change_log_drop(struct change_log *l, uint64_t number);
