/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns an *early change* into an ordinary request. An early change is one that a program has seen succeed before it
 * was committed. It arrives inside another message: MSG changes has those of a delegation (meta_op_changes.c), and MSG
 * replay the provisional ones (meta_op_replay.c). The daemon has authenticated only the head of that outer message.
 */
#pragma once

#include "meta/meta_core.h"

enum early_log { EARLY_DELEGATED = 1, EARLY_PROVISIONAL = 2 };

struct early_kind {
    uint16_t type;
    unsigned logs; /* enum early_log: where such a change may occur */
    enum { EARLY_PLAIN, EARLY_MAKES_INODE, EARLY_BY_INODE } how;
    int (*run)(struct run *u);
};

/* The outer message. */
struct early_sender {
    enum early_log log;
    const struct rec_op_head *head; /* not the one in the request, which each change overwrites */
    uint64_t session;
};

/* Returns NULL if such a log never has a change of this type. */
const struct early_kind *early_kind_of(enum early_log log, uint16_t type);

/* Returns whether a new file may have blocks of this size. */
bool early_block_shift_fits(uint8_t shift);

/* Returns whether the error only stops the message, so that the client sends the change again. */
bool early_is_passing(int r);

/* Makes the change the message and the caller of u's request, and checks its identity and the key's subtree. The kind's
 * operation may run then. Errors: -CV_BAD_MESSAGE; -EPERM the sender may not act as the change's caller; those of
 * meta_request_squash() and subtree_check_message(). */
int early_admit(struct run *u, const struct early_sender *sender, const struct early_kind *kind, struct text body);
