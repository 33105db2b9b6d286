/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stamps detect that a local block changed during a read. A worker may punch a block whose file we have open: a replica
 * that is not needed, a block that went to another disk, or the part after a truncation. It changes the block's
 * generation first (read/client_trust.c). So a reader notes the generation, reads, and checks it again. Any thread.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/uio.h>

#include "client/curvine.h"

/* Valid while its piece is held. */
struct client_stamp {
    const _Atomic uint32_t *word; /* NULL: nothing takes these bytes away */
    uint32_t generation;
    /* The worker may punch holes here, so a reader that cannot check afterwards must not read in place. */
    bool may_be_punched;
};

/* Call after the read. False: the bytes may not be the file's content. */
static inline bool client_stamp_holds(struct client_stamp s)
{
    return !s.word || *s.word == s.generation;
}

/* As curvine_read_pieces(), but all in place, with a stamp for each piece. */
int64_t client_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                           struct client_stamp *stamps, unsigned limit, unsigned *ret_count, void **ret_pin);

/* Flags of a CURVINE_READ that may leave bytes where they are. Its done function must call client_read_deliver().
 * After a success use() gets all bytes, on any thread. Some of them may be in their place in the request's buffer. */
#define CLIENT_READ_IN_PLACE 0x1304a7c1u
#define CLIENT_VECTOR_MAX    64
void client_read_deliver(struct curvine *cv, struct curvine_request *q,
                         void (*use)(struct curvine_request *q, const struct iovec *v, unsigned count));

/* Done functions may run on a data loop that stands in for the control loop: see loop_help(). */
void client_allow_help(struct curvine *cv);
