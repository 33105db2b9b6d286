/* SPDX-License-Identifier: Apache-2.0 */
/* Carries downloaded bytes from a store to a disk in buffers (*pieces*), with flow control. The worker's control loop
 * passes them on without a copy. A download counts the pieces that its receiver still holds, and pauses while there are
 * too many. So a slow disk slows only the downloads that write to it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

#define UFS_PIECE_BYTES (1u << 20)
#define UFS_SMALL_PIECE_BYTES                                                                                          \
    (256u << 10)           /* not smaller: the page cache sizes its pages by the writes, and small ones read slowly */
#define UFS_PIECES_KEPT 2u /* the pieces that a receiver may hold: one is written while the next arrives */

struct ufs_piece {
    struct list link; /* for the lists of the piece's holder */
    uint64_t at;      /* an offset, for the use of the piece's holder */
    const uint8_t *p; /* the piece's n bytes */
    uint32_t n, capacity;
    struct ufs_flow *flow;
    struct list of_flow;
    _Alignas(max_align_t) uint8_t bytes[];
};

/* Returns an empty piece, or NULL without memory. Any thread. */
struct ufs_piece *ufs_piece_new(uint32_t capacity);
/* Frees a piece. A piece that belongs to a flow must be freed on the flow's loop. Accepts NULL. */
void ufs_piece_free(struct ufs_piece *piece);
void ufs_pieces_free(struct list *pieces);

/* Lets the piece() callback of ufs_get() keep the bytes that it was given. They are copied only if the driver has not
 * used ufs_flow_offer(). Returns NULL without memory. */
struct ufs_piece *ufs_piece_keep(const void *p, size_t n);

/* Flow control for one download: the buffers that its receiver still holds. Owner: the receiver's loop. */
struct ufs_flow {
    struct list kept;
    unsigned count;
    void (*freed)(struct ufs_flow *flow); /* called when the receiver has freed a piece; must not call the receiver */
};

void ufs_flow_init(struct ufs_flow *flow, void (*freed)(struct ufs_flow *flow));
void ufs_flow_fini(struct ufs_flow *flow); /* kept pieces stay valid; accepts a zeroed flow */
void ufs_flow_add(struct ufs_flow *flow, struct ufs_piece *piece);

/* A driver calls these before and after the piece() callback of a get, so that the callback can keep the buffer without
 * a copy. The first adds the buffer to the flow, and the second frees it unless it was kept. */
void ufs_flow_offer(struct ufs_flow *flow, struct ufs_piece *piece);
void ufs_flow_offer_end(void);
