/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes the requests of the public header as messages to the master, and decodes the responses. Each operation is a
 * row in client_codec.c and a number in curvine.h.
 */
#pragma once

#include <stdbool.h>

#include "base/text.h"
#include "client/curvine.h"
#include "wire/message.h"

struct client_op {
    const char *name;
    uint16_t type; /* enum message_type; 0: no such operation */
    bool mutation; /* the operation needs a session slot, so that it is executed exactly once */
    /* Append the encoded message. head is filled by the caller. */
    int (*encode)(const struct curvine_request *q, const struct rec_op_head *head, struct buf *body);
    /* Fills the results from a successful response; texts and entries borrow from the body. NULL: no results. */
    int (*decode)(struct curvine_request *q, const void *body, size_t n);
};

/* Returns the table row of an operation, or NULL for a number that is no operation. */
const struct client_op *client_op_of(enum curvine_op op);

/* Writes the session, slot and sequence into the op_head with which an encoded request begins. They are known only
 * when it is sent. */
void client_head_patch(struct buf *body, uint64_t session, uint32_t slot, uint64_t sequence);
/* Stores the request's age in an encoded op_head. Only a head with OP_PATIENT gets an age. */
void client_head_set_age(struct buf *body, uint64_t age_ns);
void client_head_add_flags(struct buf *body, uint32_t flags);
void client_head_clear_flags(struct buf *body, uint32_t flags);

struct curvine_attr client_attr_of(const struct rec_attr *a);
