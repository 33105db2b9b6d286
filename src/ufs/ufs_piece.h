/* SPDX-License-Identifier: Apache-2.0 */
/* Buffers for bytes on their way from a source to a disk, with flow control. The control loop passes them on without a
 * copy. The source counts the pieces that the receiver has kept, and pauses while there are too many. So a slow disk
 * slows only its own sources. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

#define UFS_PIECE_BYTES (1u << 20)
#define UFS_SMALL_PIECE_BYTES                                                                                          \
    (256u << 10) /* the page cache makes its pages as large as the writes, and smaller ones are slower to read */
#define UFS_PIECES_KEPT 2u /* one piece is written while the next one arrives */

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

/* Lets the piece function of a get keep its bytes. They are copied only if the driver has not used ufs_flow_offer().
 * Returns NULL without memory. */
struct ufs_piece *ufs_piece_keep(const void *p, size_t n);

/* The pieces that one source has passed to its receiver. Owner: the receiver's loop. */
struct ufs_flow {
    struct list kept;
    unsigned count;
    void (*freed)(struct ufs_flow *flow); /* a piece was freed; must not call the receiver */
};

void ufs_flow_init(struct ufs_flow *flow, void (*freed)(struct ufs_flow *flow));
void ufs_flow_fini(struct ufs_flow *flow); /* kept pieces stay valid; accepts a zeroed flow */
void ufs_flow_add(struct ufs_flow *flow, struct ufs_piece *piece);

/* Call these around a piece function. The first adds the piece to the flow, and the second frees it unless it was kept. */
void ufs_flow_offer(struct ufs_flow *flow, struct ufs_piece *piece);
void ufs_flow_offer_end(void);
