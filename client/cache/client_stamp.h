/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a reader detect that a block on this host changed while it was read in place. A worker may punch holes into a
 * block whose file we have open: a replica that is not needed, a block that went to another disk, or the part after a
 * truncation. It changes the block's generation first (read/client_trust.c). So a reader notes the generation (a
 * *stamp*), reads, and checks it again. Any thread.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/uio.h>

#include "client/curvine.h"

/* The value that a block's change counter (generation) had at the start of a read. If the worker has changed the
 * counter since, the bytes are not to be trusted. It may be checked until curvine_pieces_done() releases the data. */
struct client_stamp {
    const _Atomic uint32_t *word; /* the block's current generation; NULL: no worker can remove these bytes */
    uint32_t generation;
    /* The worker may punch holes here, so a reader that cannot check afterwards must not read in place. */
    bool may_be_punched;
};

/* Returns whether the block is unchanged; call it after the read. False: the bytes may not be the file's content. */
static inline bool client_stamp_holds(struct client_stamp s)
{
    return !s.word || *s.word == s.generation;
}

/* As curvine_read_pieces(), but it never copies. For each piece it returns a stamp, which the caller checks after
 * reading. */
int64_t client_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                           struct client_stamp *stamps, unsigned limit, unsigned *ret_count, void **ret_pin);

/* Ends a read with CLIENT_READ_IN_PLACE, in its done function. After a success, use() gets all bytes as a vector, on
 * any thread. Some parts may point into the request's buffer. */
#define CLIENT_VECTOR_MAX 64
void client_read_deliver(struct curvine *cv, struct curvine_request *q,
                         void (*use)(struct curvine_request *q, const struct iovec *v, unsigned count));

/* Lets a data loop do the control loop's work, and so run done functions: see loop_help(). */
void client_allow_help(struct curvine *cv);
